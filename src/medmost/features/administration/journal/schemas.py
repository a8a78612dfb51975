"""Requests and responses for listing, exporting and verifying the journal."""

from typing import Any

from msgspec import Struct

from medmost.files.output import OutputFile
from medmost.operations.base import Request, WriteOperation, operation
from medmost.operations.rights import Right

JournalEntry = dict[str, Any]
"""A stored entry, with `act`, `actor`, `at` and additional keys that depend on the action."""


class JournalPage(Struct):
    """A page of journal entries, newest first. Pass `more` as `before` to fetch the next page."""

    rows: list[JournalEntry]
    more: float | None


@operation("journal.page", Right.JOURNAL)
class ListJournal(Request[JournalPage]):
    """List journal entries, newest first, filtered by action, actor or correlation ID.

    `since` is a Unix timestamp. If `by_people` is true, only user actions are returned. `patient` is a pair
    ID, and selects the views of that patient's records. `viewed` then omits other patients' records.
    """

    act: str | None = None
    actor: str | None = None
    way: str | None = None
    before: float | None = None
    since: float | None = None
    by_people: bool = False
    limit: int = 50
    patient: int | None = None


class Verified(Struct):
    """The integrity errors in English and Russian. Both lists are empty if the journal is intact."""

    broken: list[str]
    broken_ru: list[str]


class ExportedJournal(Struct):
    file: str
    entries: int


@operation("journal.write", Right.JOURNAL)
class WriteJournal(WriteOperation[ExportedJournal]):
    """Export the journal and its signed checkpoints to a file that third parties can verify.

    `file` must be an absolute path. If `month` (YYYY-MM, in UTC) is given, only that month is archived.
    """

    output_file = OutputFile("file", "MM-CLI-FILE", existing="replace")

    file: str
    month: str = ""


@operation("journal.key", Right.JOURNAL)
class ShowJournalKey(Request[str]):
    """Get the public key for verifying journal checkpoints, as PEM."""


@operation("journal.verify", Right.JOURNAL)
class VerifyJournal(Request[Verified]):
    """Verify the integrity of the journal."""

    def exit_code(self, response: Verified) -> int:
        return 1 if response.broken else 0
