"""Request and response types for audits, migration plans and migrations."""

from __future__ import annotations

from typing import Any, Literal

from msgspec import UNSET, Struct, UnsetType

from medmost.domain.record import Side
from medmost.features.audit.schemas import AuditFinding, KindCounts, Scope, VerifiedSlice
from medmost.features.status.schemas import SyncResult, is_in_sync
from medmost.files.output import OutputFile
from medmost.operations.base import LocalizedText, Request, Short, WriteOperation, operation
from medmost.operations.rights import Right

Lang = Literal["ru", "en"]
_REPORT_FILE = OutputFile("report", "MM-AUDIT-REPORT", existing="overwrite")


class RepairSummary(Struct, kw_only=True):
    """The result of a repair.

    `queued` objects will be delivered by the engine, and `listed` objects are now waiting for an operator.
    The findings in `left` are unchanged and must be fixed in the system that stores the record.
    """

    read: int = 0
    learned: int = 0  # records that contained new information
    queued: int = 0
    listed: int = 0
    released: int = 0  # pairs released from quarantine
    left: list[AuditFinding] = []


class UnsentKind(Struct):
    """A kind that has findings but is in a stage in which medmost does not write it."""

    kind: str
    title: str
    stage: str


class AuditResult(Struct, kw_only=True, forbid_unknown_fields=True):
    """The result of an audit. Its findings exclude differences that are already waiting for an operator.

    `totals` (counts by kind) and `lines` (the first findings) contain the same data, formatted for display.
    `unsent` lists the kinds with findings that medmost does not write yet, so a repair cannot fix them.
    `partial` lists the kinds of which only some slices were audited, and `slices` reports when each slice was
    last verified.
    """

    healthy: bool
    started: str
    finished: str
    mapping: str
    kinds: dict[str, KindCounts]
    findings: list[AuditFinding]
    foreign: list[AuditFinding]
    scope: Scope = "full"
    partial: list[str] = []
    slices: list[VerifiedSlice] = []
    repaired: RepairSummary | UnsetType = UNSET
    run: int
    totals: list[dict[str, str | int]]
    lines: list[list[str]]
    unsent: list[UnsentKind]
    report: str | UnsetType = UNSET


@operation("audit", Right.WORK)
class AuditNow(WriteOperation[AuditResult]):
    """Read both systems in full and compare them

    `repair` also repairs the findings. `report` is the path of a report file to write. `run` is the ID of the
    queued run that this request executes. `scope` selects an audit in slices instead.
    """

    output_file = _REPORT_FILE

    kind: str | None = None
    repair: bool = False
    report: str | None = None
    lang: Lang = "ru"
    run: int | None = None
    scope: Scope = "full"

    def exit_code(self, response: AuditResult) -> int:
        repaired = response.repaired if response.findings else None
        return int(bool(repaired.left) if repaired else not response.healthy)


class Period(Struct, kw_only=True):
    """Statistics for the audits in a period.

    `level_share` is the percentage of compared objects that were in sync, averaged over the audits, or None
    if no objects were compared. `found` is the sum of the findings of all audits, so a difference that
    persists is counted once per audit.
    """

    audits: int = 0
    healthy: int = 0  # audits without a finding
    objects: int = 0  # objects compared by the latest audit
    level_share: float | None = None
    found: int = 0
    repaired: int = 0
    by_what: dict[str, int] = {}
    by_kind: dict[str, int] = {}


class ComparedPeriods(Struct):
    """Audit statistics for the last `days` days and for the preceding period of the same length."""

    days: int
    present: Period
    former: Period
    report: str | UnsetType = UNSET


@operation("audit.period", Right.REPORTS)
class ShowPeriod(Request[ComparedPeriods]):
    """Compare the audits of recent days with those of the preceding period"""

    output_file = _REPORT_FILE

    days: int = 30
    report: str | None = None
    lang: Lang = "ru"


Fate = Literal[
    "link",
    "level",
    "create",
    "update",
    "delete",
    "differ",
    "refuse",
    "invalid",
    "foreign",
    "no_consent",
    "withheld",
    "alone",
    "unread",
]
"""The outcome that a migration would have for an object.

- `link`: two matching records are paired for the first time.
- `level`: the records were already paired and are in sync.
- `create`, `update`, `delete`: one system is written.
- `differ`: an operator has to resolve a conflict.
- `refuse`: the match is ambiguous, the patient differs, or a system rejected the write.
- `invalid`: a record does not match the mapping.
- `foreign`: the record exists only in a system where such records do not originate.
- `no_consent`: the patient has not given consent.
- `withheld`: the record must not be shown to the patient.
- `alone`: the record is valid in one system only, for example because the other rejected it.
- `unread`: a record has not been read yet.
"""


class SampleObject(Struct, frozen=True):
    """A sample object: its masked key, its references and each field's masked value in both systems."""

    key: str
    gosuslugi: str | None
    emias: str | None
    fields: list[tuple[str, str, str]] = []


class OutcomeGroup(Struct, kw_only=True):
    """The objects of one kind that have the same outcome.

    `side` is the system that would be written. `fields` maps a field name to the number of objects affected.
    """

    kind: str
    what: Fate
    side: Side | None = None
    count: int = 0
    decided: int = 0  # objects in which a field's owner overrides the other system's value
    fields: dict[str, int] = {}
    examples: list[SampleObject] = []


class PlannedMigration(Struct, kw_only=True):
    """The result of a migration dry run.

    `writes`, `read` and `minutes` are keyed by system. `kinds` contains object counts by kind and outcome.
    """

    run: int
    planned: int
    writes: dict[str, int]
    kinds: dict[str, dict[str, int]]
    read: dict[str, int]
    errors: dict[str, str]
    groups: list[OutcomeGroup]
    minutes: dict[str, int]
    warnings: list[dict[str, str]] = []  # about mapped fields that no record has, by language
    report: str | UnsetType = UNSET


class ComparedKinds(Struct):
    """The result of the audit at the end of a migration."""

    healthy: bool
    kinds: dict[str, dict[str, int]]
    findings: list[AuditFinding]


class MigrationResult(SyncResult, kw_only=True):
    """The result of a migration.

    `backup` is the path of the database backup from before the migration. `compared` is None if no kind is in
    the `full` stage yet. `recent_at` is the time at which the last 90 days were complete.
    """

    run: int
    resumed: bool
    backup: str | None
    recent_at: str | None = None
    compared: ComparedKinds | UnsetType | None = UNSET


@operation("migrate", Right.SETTINGS)
class Migrate(WriteOperation[MigrationResult | PlannedMigration]):
    """Perform the initial synchronization of both systems

    `dry_run` only reports the planned changes. `compare` runs an audit at the end. `run` is the ID of the
    queued run that this request executes.
    """

    output_file = _REPORT_FILE

    kind: str | None = None
    dry_run: bool = False
    compare: bool = True
    report: str | None = None
    lang: Lang = "ru"
    run: int | None = None

    def exit_code(self, response: MigrationResult | PlannedMigration) -> int:
        if response.errors or isinstance(response, PlannedMigration):
            return int(bool(response.errors))
        return int(
            not is_in_sync(response.status) or bool(response.compared and not response.compared.healthy)
        )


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


class ReportedRun(Run, kw_only=True):
    """A run with its report.

    `report` has the format of the release that stored it. It is None after the report has been purged.
    """

    report: dict[str, Any] | None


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
    """A recorded sign-off. `report` is the digest of the accepted summary and report."""

    run: int
    signed_by: str
    report: str


@operation("runs.sign", Right.SIGN)
class SignRun(WriteOperation[SignedRun]):
    """Sign off the result of a run

    `by` is the name of the signer, if different from the user who sends the request.
    """

    what: str
    id: int
    by: str = ""
