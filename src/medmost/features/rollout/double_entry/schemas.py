"""Requests and responses for reviewing double-entry and shadow comparisons."""

from collections.abc import Sequence
from typing import Annotated, Literal

from msgspec import UNSET, Meta, Struct, UnsetType

from medmost.domain.record import Fields
from medmost.features.records.pairs.schemas import RecordName
from medmost.files.output import OutputFile
from medmost.operations.base import LocalizedText, Request, Short, WriteOperation, operation
from medmost.operations.rights import Right


class EntryLine(Struct, kw_only=True):
    """A comparison in a list, with the differing fields, the masked record key and the verdict."""

    id: int
    kind: str
    pair: int
    verdict: str
    operation: str
    entered_first: str
    compared_at: str
    key: str
    fields: list[str]
    titles: dict[str, LocalizedText]
    organization: str
    since: float
    judged_by: str | None
    judged_at: float | None
    mended_at: float | None


class EntryPage(Struct):
    """A page of comparisons.

    Pass `more` as `after` to fetch the next page. `counts` contains the totals by kind and verdict.
    """

    rows: list[EntryLine]
    more: int | None
    counts: dict[str, dict[str, int]]


@operation("entries.list", Right.RECORDS)
class ListEntries(Request[EntryPage]):
    """List double-entry comparisons, filtered by kind, verdict or organization."""

    kind: str | None = None
    verdict: str | None = None
    organization: str | None = None
    after: int | None = None
    limit: int = 50

    def exit_code(self, response: EntryPage) -> int:
        return 1 if response.rows and not self.verdict else 0


class Entry(EntryLine, kw_only=True):
    """A comparison with details. `answers` lists the available verdicts.

    `would_write` (medmost's values) and `entered` (the user's values) are only included for users who are
    allowed to review the comparison. They are empty if they are `withheld` because of the user's role or a
    missing consent. `document` contains the title and the lines of each section of the document that РЭМД
    would get now.
    """

    answers: dict[str, LocalizedText]
    would_write: Fields | UnsetType | None = UNSET
    entered: Fields | UnsetType | None = UNSET
    reason: str | UnsetType = UNSET
    document: list[tuple[str, list[str]]] = []
    codes: dict[str, dict[str, str]]
    withheld: bool = False


@operation("entries.show", Right.RECORDS)
class ShowEntry(Request[Entry]):
    """Get a comparison, with its values if the user is allowed to review it."""

    id: int
    values: bool = False
    organization: str | None = None


class Verdict(Struct, forbid_unknown_fields=True, kw_only=True):
    """A clerk's verdict: medmost, gosuslugi, emias or both-fine. The shadow stage also allows right."""

    verdict: Annotated[str, Meta(pattern="^(medmost|gosuslugi|emias|both-fine|right)$")]
    reason: Short = ""


class Judged(Struct):
    judged: list[int]
    verdict: str


@operation("entries.judge", Right.JUDGE)
class JudgeEntries(WriteOperation[Judged]):
    """Record a verdict on comparisons."""

    ids: list[int]
    verdict: str
    reason: str = ""
    organization: str = ""


class Correction(EntryLine, kw_only=True):
    """An entry that must be corrected. `correct_at` is the system that contains the error."""

    correct_at: str


class Corrections(Struct):
    """A list of required corrections.

    `file` is the name of the workbook, if one was requested. If the request has a `limit`, pass `more` as
    `after` to fetch the next page.
    """

    rows: list[Correction]
    file: str | None
    more: int | UnsetType = UNSET


@operation("entries.corrections", Right.RECORDS)
class ListCorrections(Request[Corrections]):
    """List the entries that users must correct.

    `limit` is the number of comparisons to check. Those that now match are omitted.
    """

    output_file = OutputFile("file", "MM-ENTRY-FILE", existing="replace")

    kind: str | None = None
    organization: str | None = None
    file: str | None = None
    lang: Literal["ru", "en"] = "ru"
    after: int | None = None
    limit: int | None = None

    def exit_code(self, response: Corrections) -> int:
        return 1 if response.rows else 0


@operation("entries.name", Right.JUDGE)
class NameEntries(WriteOperation[list[RecordName]]):
    """Get the patient name and a summary for the policies, visits and requests that have a difference."""

    pairs: Annotated[list[Annotated[int, Meta(ge=0, le=2**53)]], Meta(max_length=50)]
    organization: str | None = None


PendingAction = Literal["book", "move", "cancel"]


class PortalValue(Struct):
    """A value exactly as Gosuslugi returned it. An identifier names a clinic, a schedule or a doctor."""

    title: LocalizedText
    value: str
    is_identifier: bool = False


class PendingEntry(Struct, kw_only=True):
    """A citizen's request that awaits an entry in EMIAS.

    `about` describes the appointment to book or cancel, and `moved_from` the one that a move replaces.
    """

    pair: int
    action: PendingAction
    person: str
    about: list[str]
    clinic: str
    moved_from: list[str]
    values: list[PortalValue]


class PendingPage(Struct):
    """A page of requests, soonest appointment first. Pass `more` as `after` to fetch the next page."""

    rows: list[PendingEntry]
    total: int
    more: int | None


@operation("entries.pending", Right.JUDGE)
class ListPending(WriteOperation[PendingPage]):
    """List the citizens' bookings, moves and cancellations that await an entry in EMIAS."""

    kind: str | None = None
    organization: str | None = None
    after: int | None = None
    limit: int = 20


@operation("entries.needed", Right.RECORDS)
class ShowNeeded(Request[dict[str, str]]):
    """Check whether a policy's records must still be entered in both systems."""

    policy_number: Short


class EntryCounts(Struct, kw_only=True):
    """The number of comparisons in a group, and the number of errors by source.

    The first fields are the grouping keys requested in `by`. `medmost_rate` includes undecided comparisons.
    """

    kind: str | UnsetType = UNSET
    day: str | UnsetType = UNSET
    operation: str | UnsetType = UNSET
    organization: str | UnsetType = UNSET
    field: str | UnsetType = UNSET
    compared: int
    undecided: int
    medmost: int
    gosuslugi: int
    emias: int
    both_fine: int
    medmost_rate: float
    people_rate: float


@operation("entries.numbers", Right.STATE)
class CountEntries(Request[list[EntryCounts]]):
    """Get comparison statistics, grouped by kind, day, operation, organization or field."""

    kind: str | None = None
    by: Sequence[str] = ("kind",)
    days: int = 0
