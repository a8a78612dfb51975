"""The causes that hold a record for a review, and a reviewer's decision (rule: doubts-get-a-review)."""

from enum import StrEnum, auto
from typing import Final, NamedTuple

import msgspec


class DoubtCause(StrEnum):
    """A record with several causes is listed under the first. The values are stored."""

    OTHER_PATIENT = auto()
    ORDER = auto()  # it names an HIV test
    MENTION = auto()  # a text names it
    CHANGED = auto()  # since a reviewer withheld the record
    UNREADABLE = auto()
    # The server refuses every resource of this type.
    NO_ORDERS = "ServiceRequest"
    NO_ENCOUNTERS = "Encounter"
    NO_EPISODES = "EpisodeOfCare"


UNREADABLE_TYPES: Final = (DoubtCause.NO_ORDERS, DoubtCause.NO_ENCOUNTERS, DoubtCause.NO_EPISODES)
UNREADABLE: Final = (DoubtCause.UNREADABLE, *UNREADABLE_TYPES)


class Doubt(NamedTuple):
    cause: DoubtCause
    subject: str  # the text, the order's name or code, or the reference
    is_sentence: bool = False  # other results can have the same one


class Review(msgspec.Struct, frozen=True, array_like=True):
    """A reviewer's decision about the version that was shown."""

    is_released: bool
    version: str  # a keyed hash of its rows, texts and `Doubt` subjects
    by: str
    at: float
    seen: frozenset[bytes] = frozenset()  # the digests of each, because a release outlasts the loss of any
