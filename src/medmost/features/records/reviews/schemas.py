"""Requests and responses for the review of suspect records."""

from typing import Annotated, Final, Literal

from msgspec import Meta, Struct

from medmost.operations.base import LocalizedText, Request, Short, WriteOperation, operation
from medmost.operations.rights import Right

PAGE_SIZE: Final = 20
ReviewList = Literal["open", "released", "withheld"]


class ReviewedField(Struct):
    """A field's lines or rows, each with whether it mentions HIV."""

    title: LocalizedText
    lines: list[tuple[str, bool]]


class ReviewedRecord(Struct, kw_only=True):
    """A complete record with the causes of its review.

    Attributes:
        version: A keyed hash of what is shown here. A decision must quote it.
        reference: The record's name in the journal, whose readers must not learn which record it is.
        doubts: The cause and the subject of each.
        sentence: The sentence that is the only cause, as a keyed hash and as a text.
        statements: Each text, and each row with its value. A release of several records shows these.
    """

    pair: int
    version: str
    reference: str
    state: ReviewList
    is_shown: bool
    fields: list[ReviewedField]
    doubts: list[tuple[str, str]]
    sentence: tuple[str, str] | None
    statements: list[tuple[str, str]]
    decided_by: str
    decided_at: float | None


class ReviewPage(Struct):
    records: list[ReviewedRecord]
    more: int | None
    standard_sentences: tuple[str, ...]  # of the current settings


@operation("reviews.list", Right.VALUES)
class ListReviews(Request[ReviewPage]):
    """List the records that await a review, or have had one"""

    state: ReviewList = "open"
    task: Short = ""  # the detail of a task
    after: int | None = None


@operation("reviews.decide", Right.VALUES)
class DecideReview(WriteOperation[None]):
    """Release or withhold the versions that were shown

    Several results can be released together if one sentence is all that holds them.
    """

    versions: Annotated[list[Short], Meta(min_length=1, max_length=PAGE_SIZE)]
    act: Literal["release", "withhold"]
