"""Request and response types for list exports."""

from typing import Any, Literal

from msgspec import Struct

from medmost.operations.base import Request, WriteOperation, operation
from medmost.operations.rights import Right


class ExportResult(Struct):
    """Exported rows. `more` is true if the list was truncated at the export limit."""

    columns: tuple[str, ...]
    rows: list[list[Any]]
    more: bool


@operation("export.print", Right.RECORDS)
class NotePrint(WriteOperation[None], kw_only=True):
    """Record in the journal that `count` rows of a list were opened for printing"""

    what: str
    count: int


@operation("export", Right.STATE)
class Export(Request[ExportResult]):
    """Export conflicts, waiting, dead, corrections, journal, links or users

    The filters are the same as for the list. `by` is the user who requests the export. `actor` limits the
    journal to the actions of one user. In the review list, `lang` is the language of the reasons, and
    `labels` replaces column names and codes with labels. `names` adds the patients to the corrections.
    """

    what: str
    kind: str | None = None
    state: str | None = None
    act: str | None = None
    actor: str | None = None
    way: str | None = None
    since: float | None = None
    before: float | None = None
    by_people: bool = False
    organization: str | None = None
    field: str | None = None
    clinic: str | None = None
    older: float | None = None
    assigned_to: str | None = None
    patient: int | None = None
    task: str | None = None
    by: str = "operator"
    lang: Literal["ru", "en"] = "ru"
    labels: bool = False
    names: bool = False
