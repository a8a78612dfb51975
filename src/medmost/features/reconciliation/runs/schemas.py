"""Request and response types for the runs of audits, migration plans and migrations."""

from typing import Any, Literal

from msgspec import UNSET, Struct, UnsetType

from medmost.features.reconciliation.audit.schemas import (
    Lang,
)
from medmost.operations.base import LocalizedText, Request, Short, WriteOperation, operation
from medmost.operations.rights import Right


class Progress(Struct, kw_only=True):
    """The progress of a run.

    `steps` maps a step name to [done, total]. A total and `eta_seconds` are None if they are unknown.
    """

    steps: dict[str, list[int | None]] = {}
    eta_seconds: int | None = None
    per_minute: int | None = None


class Run(Struct, kw_only=True):
    """An audit, plan or migration. Times are in ISO 8601 format and UTC.

    `wish` contains the requested options, and `summary` contains the resulting counts.
    """

    id: int
    what: str
    state: str
    actor: str
    wish: dict[str, Any]
    asked_at: str | None
    started_at: str | None
    beat_at: str | None
    finished_at: str | None
    progress: Progress
    summary: dict[str, Any]
    signed_at: str | None
    signed_by: str | None
    stands_still: bool

    @property
    def totals(self) -> dict[str, int]:
        """The counts in the summary."""
        return {name: count for name, count in self.summary.items() if type(count) is int}

    @property
    def outcome(self) -> str:
        """The state to display, which is `read_only` for a migration whose stages allowed no writes."""
        return self.state if self.summary.get("writes_enabled", True) else "read_only"


class ReportedRun(Run, kw_only=True):
    """A run with its report.

    `report` has the format of the release that stored it. It is None after the report has been purged.
    `repaired` has the positions of its findings that were repaired, by the audit itself or later.
    """

    report: dict[str, Any] | None
    repaired: list[int] = []


@operation("runs.list", Right.STATE)
class ListRuns(Request[list[Run]]):
    """List runs, newest first, paginated with `before` and `limit`"""

    what: str = "audit"
    before: int | None = None
    limit: int = 50


@operation("runs.show", Right.REPORTS)
class ShowRun(Request[ReportedRun]):
    """Get a run and its report, with masked keys"""

    what: str
    id: int


class FieldValues(Struct):
    """The value of a field in both systems. `codes` maps coded values to their labels."""

    title: LocalizedText
    gosuslugi: Any
    emias: Any
    codes: dict[str, str]


@operation("runs.values", Right.VALUES)
class ShowFindingValues(Request[list[FieldValues]]):
    """Fetch the current values of an audit finding from both systems

    `number` is the zero-based index of the finding in the report.
    """

    what: str
    id: int
    number: int


@operation("findings.review", Right.VALUES)
class ReviewFindings(Request[dict[str, list[FieldValues]]]):
    """Fetch the current values of open findings from both systems"""

    ids: list[str]


class ReportFile(Struct):
    """The name and contents of an exported report."""

    name: str
    content: bytes


@operation("runs.report", Right.REPORTS)
class MakeReport(WriteOperation[ReportFile], kw_only=True):
    """Export the report of a run as a file, with masked keys"""

    what: str
    id: int
    format: Literal["html", "xlsx"] = "html"
    lang: Lang = "ru"


@operation("runs.ask", Right.STATE)
class StartRun(WriteOperation[dict[str, int]]):
    """Queue an audit, a plan or a migration and return its ID

    A migration requires the right to change stages. If `kind` is omitted, the run covers all data types.
    `repair` repairs the findings of an audit and has no effect on a plan.
    """

    what: str
    kind: Short | None = None
    repair: bool = False


class SignedRun(Struct):
    """A recorded sign-off. `report` is the digest of the accepted summary and report.

    `writes_enabled` is present, and false, for a migration whose stages allowed no writes.
    """

    run: int
    signed_by: str
    report: str
    writes_enabled: bool | UnsetType = UNSET


@operation("runs.sign", Right.SIGN)
class SignRun(WriteOperation[SignedRun]):
    """Sign off the result of a run

    `by` is the name of the signer, if different from the user who sends the request.
    """

    what: str
    id: int
    by: str = ""
