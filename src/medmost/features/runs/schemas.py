"""Audits, plans and migrations: begun, followed, their reports accepted."""

from __future__ import annotations

from typing import Any, Literal

from msgspec import UNSET, Struct, UnsetType

from medmost.domain.record import Side
from medmost.features.runs.audit.schemas import Finding, KindCounts
from medmost.features.status.schemas import Synced, is_level
from medmost.operations.base import Act, Request, Short, Words, operation
from medmost.operations.rights import Right

Lang = Literal["ru", "en"]


class Repaired(Struct):
    """What came of a repair.

    `queued` objects are delivered by the engine, `listed` ones are on an operator's list now; `left` ones are
    as they were, and have to be put right where they are kept.
    """

    read: int = 0
    learned: int = 0  # records of which something new was learned
    queued: int = 0
    listed: int = 0
    released: int = 0  # quarantined pairs that go on
    left: list[Finding] = []


class UnsentKind(Struct):
    kind: str
    title: str
    stage: str


class Audited(Struct, kw_only=True, forbid_unknown_fields=True):
    """What an audit found that no person has on the list already.

    `totals` and `lines` say the same for people: numbers by kind, and the first findings. `unsent`: kinds
    with findings of which medmost writes nothing yet, so that a repair mends nothing either.
    """

    healthy: bool
    started: str
    finished: str
    mapping: str
    kinds: dict[str, KindCounts]
    findings: list[Finding]
    foreign: list[Finding]
    repaired: Repaired | UnsetType = UNSET
    run: int
    totals: list[dict[str, str | int]]
    lines: list[list[str]]
    unsent: list[UnsentKind]
    report: str | UnsetType = UNSET


@operation("audit", Right.WORK)
class AuditNow(Act[Audited]):
    """Compare both systems afresh

    `repair`: mends what it finds. `report`: a file. `run`: one that was asked for, which this carries out.
    """

    kind: str | None = None
    repair: bool = False
    report: str | None = None
    lang: Lang = "ru"
    run: int | None = None

    def exit_code(self, answer: Audited) -> int:
        repaired = answer.repaired if answer.findings else None
        return int(bool(repaired.left) if repaired else not answer.healthy)


class Period(Struct, kw_only=True):
    """`level_share`: of all objects judged, a mean over the audits, in per cent; None without any.

    `found` counts every finding of every audit: one that stays for a week is found by each of that week.
    """

    audits: int = 0
    healthy: int = 0  # audits without a finding
    objects: int = 0  # judged by the last one
    level_share: float | None = None
    found: int = 0
    repaired: int = 0
    by_what: dict[str, int] = {}
    by_kind: dict[str, int] = {}


class ComparedPeriods(Struct):
    days: int
    present: Period
    former: Period
    report: str | UnsetType = UNSET


@operation("audit.period", Right.REPORTS)
class ShowPeriod(Request[ComparedPeriods]):
    """The audits of the last days beside those of the same time before"""

    days: int = 30
    report: str | None = None
    lang: Lang = "ru"


Fate = Literal[
    "link", "level", "create", "update", "delete", "differ", "refuse", "invalid", "foreign", "no_consent",
    "alone", "unread",
]  # fmt: skip
"""`link`: two records are one object and agree; `level`: they were tied before.

`create`, `update`, `delete`: one system is written. `differ`: a person decides. `refuse`: two records for one
place, another patient, or a refusal of the system's. `foreign`: only where such a record is not made.
`alone`: refused there, and level where it is.
"""


class Example(Struct, frozen=True):
    """One object: masked key, references, and per field the shape of what each system shows."""

    key: str
    gosuslugi: str | None
    emias: str | None
    fields: list[tuple[str, str, str]] = []


class Group(Struct, kw_only=True):
    """Objects of one kind that meet the same fate.

    `side`: the system that would be written. `fields`: in how many.
    """

    kind: str
    what: Fate
    side: Side | None = None
    count: int = 0
    decided: int = 0  # of these, the ones where a field's owner rules over another value
    fields: dict[str, int] = {}
    examples: list[Example] = []


class PlannedMigration(Struct, kw_only=True):
    """What a migration would do. `writes`, `read`, `minutes`: by system; `kinds`: kind -> fate -> objects."""

    run: int
    planned: int
    writes: dict[str, int]
    kinds: dict[str, dict[str, int]]
    read: dict[str, int]
    errors: dict[str, str]
    groups: list[Group]
    minutes: dict[str, int]
    report: str | UnsetType = UNSET


class ComparedKinds(Struct):
    healthy: bool
    kinds: dict[str, dict[str, int]]
    findings: list[Finding]


class Migrated(Synced, kw_only=True):
    """`backup`: the state as it was. `compared`: None where no kind is exchanged in full yet."""

    run: int
    resumed: bool
    backup: str | None
    compared: ComparedKinds | UnsetType | None = UNSET


@operation("migrate", Right.SETTINGS)
class Migrate(Act[Migrated | PlannedMigration]):
    """Bring the two systems level

    `dry_run`: only says what would be done. `compare`: an audit at the end. `run`: as of an audit.
    """

    kind: str | None = None
    dry_run: bool = False
    compare: bool = True
    report: str | None = None
    lang: Lang = "ru"
    run: int | None = None

    def exit_code(self, answer: Migrated | PlannedMigration) -> int:
        if answer.errors or isinstance(answer, PlannedMigration):
            return int(bool(answer.errors))
        return int(not is_level(answer.status) or bool(answer.compared and not answer.compared.healthy))


class Progress(Struct, kw_only=True):
    """`steps`: name -> [done, of how many; None where nobody knows].

    Seconds to the end as far as can be told.
    """

    steps: dict[str, list[int | None]] = {}
    eta_seconds: int | None = None
    per_minute: int | None = None


class Run(Struct, kw_only=True):
    """Times are UTC, ISO. `wish`: what was asked for; `summary`: the numbers that it came to."""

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
    """`report`: as it was kept, in the shape of that time; None once it has been forgotten."""

    report: dict[str, Any] | None


@operation("runs.list", Right.STATE)
class ListRuns(Request[list[Run]]):
    """Newest first: before, limit"""

    what: str = "audit"
    before: int | None = None
    limit: int = 50


@operation("runs.show", Right.REPORTS)
class ShowRun(Request[ReportedRun]):
    """One run with its report, keys masked"""

    what: str
    id: int


class FieldValues(Struct):
    """What both systems show in a field. `codes`: how its values read."""

    title: Words
    gosuslugi: Any
    emias: Any
    codes: dict[str, str]


@operation("runs.values", Right.VALUES)
class ShowFindingValues(Request[list[FieldValues]]):
    """What both systems show now where an audit has found a difference

    `number`: its place in the report's list, from 0.
    """

    what: str
    id: int
    number: int


class ReportFile(Struct):
    name: str
    content: bytes


@operation("runs.report", Right.REPORTS)
class MakeReport(Act[ReportFile], kw_only=True):
    """The report of a run as a file, keys masked"""

    what: str
    id: int
    format: Literal["html", "xlsx"] = "html"
    lang: Lang = "ru"


@operation("runs.ask", Right.STATE)
class AskRun(Act[dict[str, int]]):
    """Have an audit run, a migration planned, or, by who may open stages, carried out; its id

    Without a kind: all of them. `repair`: mend what an audit finds; a plan mends nothing.
    """

    what: str
    kind: Short | None = None
    repair: bool = False


class SignedRun(Struct):
    """`report`: the digest of what was accepted."""

    run: int
    signed_by: str
    report: str


@operation("runs.sign", Right.SIGN)
class SignRun(Act[SignedRun]):
    """Take what a run came to

    `by`: who accepts it, where that is not who asks.
    """

    what: str
    id: int
    by: str = ""
