"""Requests and responses for the operator's handling of citizens' reports."""

from typing import Annotated, Final

from msgspec import Meta, Struct

from medmost.operations.base import Request, WriteOperation, operation
from medmost.operations.rights import Right

STATES: Final = ("open", "confirmed", "rejected")
MAX_TEXT_LENGTH: Final = 1000


class CitizenReport(Struct, kw_only=True):
    """A citizen's report about a record.

    `topic` is `not_mine` or `error`, and `state` is `open`, `confirmed` or `rejected`. `text` is the
    citizen's own input, so clients must treat it as plain text. `filed_by` is the operator who entered a
    caller's report. `is_shown` is true if Gosuslugi still displays a record that this report blocks.
    `record_date` is the date under which the citizen saw the record. `is_author_excluded` is true if a
    parent filed the report and no longer represents the patient, so that the reply is not shown.
    """

    id: int
    pair: int
    kind: str
    topic: str
    state: str
    text: str
    reply: str
    created_at: float
    decided_at: float | None
    decided_by: str | None
    filed_by: str = ""
    is_shown: bool = False
    record_date: str = ""
    is_author_excluded: bool = False


@operation("report.list", Right.VALUES)
class ListReports(Request[list[CitizenReport]]):
    """List citizens' reports about their records, oldest first"""

    state: str = "open"
    after: int | None = None
    limit: int | None = None


@operation("report.of_record", Right.INCIDENTS)
class ListRecordReports(Request[list[CitizenReport]]):
    """List citizens' reports about one record

    A report of an error is likely to quote medical data, so only users who may view values receive it.
    """

    pair: int
    values: bool = False


@operation("report.file", Right.WORK)
class FileReport(WriteOperation[CitizenReport]):
    """Report for a caller that a record is not theirs

    This blocks the record like the citizen's own report. If one blocks it already, that report is returned.
    """

    pair: int
    text: Annotated[str, Meta(max_length=2 * MAX_TEXT_LENGTH)] = ""


@operation("report.decide", Right.WORK)
class DecideReport(WriteOperation[CitizenReport]):
    """Confirm or reject a citizen's report

    The citizen sees `reply`. A record that was reported as another person's stays blocked if the report is
    confirmed, and is sent and shown again if it is rejected.
    """

    id: int
    confirmed: bool
    reply: Annotated[str, Meta(max_length=2 * MAX_TEXT_LENGTH)]
