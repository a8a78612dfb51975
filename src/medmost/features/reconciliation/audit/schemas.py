"""The requests for audits, and their results."""

from collections.abc import Iterable
from hashlib import sha256
from typing import Annotated, Any, Final, Literal, get_args

import msgspec
from msgspec import UNSET, Struct, UnsetType

from medmost.domain.record import Side
from medmost.files.output import OutputFile
from medmost.operations.base import LocalizedText, Request, Short, WriteOperation, operation
from medmost.operations.rights import Right

What = Literal[
    "missing_at_gosuslugi",
    "missing_at_emias",
    "differing",
    "neither_changed",
    "duplicate",
    "invalid",
    "orphan",
    "document_lost",
    "document_unknown",
    "document_erased",
    "slot_leaked",
    "outdated_copy",
    "misplaced_copy",
    "changed_at_restore",
    "lost_at_restore",
]
"""The type of a finding.

- `neither_changed`: the records differ although neither has changed since they were last in sync.
- `orphan`: the record refers to an object that does not exist in its own system.
- `document_lost`: РЭМД no longer has a document that it registered for medmost.
- `document_unknown`: РЭМД has a document under the same sender that medmost did not submit. It is listed as
  foreign.
- `document_erased`: РЭМД has a document of a patient whom medmost has erased. It is only counted.
- `slot_leaked`: medmost has reserved a slot that no visit uses.
- `outdated_copy`: Gosuslugi shows a held, unlinked or pruned record that the clinic has changed or deleted.
- `misplaced_copy`: Gosuslugi shows a record that is another person's or is restricted.
- `changed_at_restore`: a copy was deleted or replaced around the restore of a system. It is only listed.
- `lost_at_restore`: the clinic has lost a record, or a change to it, since the stated time of its backup.
"""
Scope = Literal["full", "sliced", "nightly"]
"""The records that an audit covers.

- `full`: all records, compared in one process.
- `sliced`: all records, in slices that any worker can execute.
- `nightly`: recent changes and a rotating share of the other records, in slices.
"""
LETTER: Final = "person letter"
"""The plan for a document that only the operator of РЭМД can withdraw."""
WRONG_COPIES: Final = frozenset(("outdated_copy", "misplaced_copy"))
FOR_INFORMATION: Final = frozenset(("document_unknown", "changed_at_restore", "lost_at_restore"))
"""The types in `AuditReport.foreign` that are displayed together with the findings."""
NON_RECORD_CATEGORIES: Final = (
    WRONG_COPIES | FOR_INFORMATION | frozenset(("orphan", "document_lost", "document_erased", "slot_leaked"))
)
"""The finding types that are excluded from the object total, because their objects have another category."""
MISSING_AT: dict[Side, What] = {Side.GOSUSLUGI: "missing_at_gosuslugi", Side.EMIAS: "missing_at_emias"}
MAX_LISTED = 10_000
"""The maximum number of findings listed in a report. Additional findings are only counted."""
MAX_DISPLAYED_FINDINGS = 50
"""The maximum number of findings that are formatted for display. The report contains the full list."""


class AuditFinding(msgspec.Struct, kw_only=True):
    """A difference in one object, identified by its references and masked key. It contains no values."""

    kind: str
    what: What
    refs: dict[str, str | None]
    key: str = ""
    fields: list[str] = []
    others: list[str] = []  # for a duplicate, the other references on the same side
    plan: str = ""  # the planned repair (see `audit.repair`)
    is_level: bool = False  # a wrong copy whose fields equal its source's, so the count `level` includes it
    awaits_stage: bool = False  # a trial holds the write that would remove the difference

    @property
    def identity(self) -> tuple[object, ...]:
        """A value that is equal for the same difference, whichever system's record revealed it."""
        return self.kind, self.what, frozenset((*self.refs.items(), *self.others))

    @property
    def id(self) -> str:
        """The ID under which the finding is stored. It is the same in every audit."""
        refs = sorted(f"{side} {ref}" for side, ref in self.refs.items() if ref)
        return sha256(repr((self.kind, self.what, refs, sorted(self.others))).encode()).hexdigest()[:20]


class VerifiedSlice(msgspec.Struct, kw_only=True):
    """A range of modification times in one system's list, and when its records were last audited.

    `since` is None for the start of the list, and `verified_at` is None if the range was never audited.
    """

    kind: str
    system: str
    since: str | None
    until: str
    verified_at: str | None


REGISTRY_REMARKS = ("registry_unavailable", "registry_unsearchable")

UNSENT: Final = "unsent"
"""The category of the records that their channel never sends."""


class KindCounts(msgspec.Struct, kw_only=True):
    """The number of objects of one kind in each category.

    `gosuslugi`, `emias`, `no_consent`, `expired`, `recalled` and `from_list` count records, not objects.

    Three counts are keyed by system. `said` is the total that the system reports, `listed` is the number of
    records that it returned, including tombstones, and `held` is the number of its live records in medmost's
    database.
    """

    gosuslugi: int = 0
    emias: int = 0
    level: int = 0
    # Rejected by the other system and marked accordingly, such as a visit for a slot that is already booked.
    rejected: int = 0
    missing_at_gosuslugi: int = 0
    missing_at_emias: int = 0
    differing: int = 0
    neither_changed: int = 0
    duplicate: int = 0
    invalid: int = 0
    orphan: int = 0
    document_lost: int = 0
    document_unknown: int = 0
    document_erased: int = 0
    slot_leaked: int = 0
    outdated_copy: int = 0
    misplaced_copy: int = 0
    changed_at_restore: int = 0
    lost_at_restore: int = 0
    foreign: int = 0
    former: int = 0  # records that another record replaced
    moving: int = 0  # changed between all reads, so the result is inconclusive
    no_consent: int = 0
    unsent: int = 0  # the channel never sends them
    expired: int = 0
    recalled: int = 0  # identical to the last audit, so not mapped again
    from_list: int = 0  # details not fetched, because the listed version matches the stored version
    unlisted: int = 0  # records included in a system's total but not returned
    skipped: int = 0  # rows of a list that could not be read
    registry_unavailable: int = 0  # 1 if a temporary failure prevented the comparison with the registry
    registry_unsearchable: int = 0  # 1 if the registry rejects searches
    by_field: dict[str, int] = {}  # the number of differing objects by field, including known differences
    said: dict[str, int | None] = {}
    listed: dict[str, int] = {}
    held: dict[str, int] = {}
    # Missing, differing, duplicate and invalid objects that are already waiting for an operator, by state.
    known: dict[str, int] = {}
    findings: int = 0

    @property
    def objects(self) -> int:
        """The total number of objects compared."""
        return (
            self.level
            + self.rejected
            + self.moving
            + self.foreign
            + sum(int(getattr(self, what)) for what in get_args(What) if what not in NON_RECORD_CATEGORIES)
        )

    def increment(self, account: str, number: int = 1) -> None:
        """Add `number` to the count of a category."""
        setattr(self, account, getattr(self, account) + number)

    def add(self, other: KindCounts) -> None:
        """Add the counts of another slice."""
        for name in self.__struct_fields__:
            own = getattr(self, name)
            added = getattr(other, name)
            if isinstance(own, int):
                setattr(self, name, own + added)
            else:
                own.update({key: own[key] + n if key in own else n for key, n in added.items()})

    def differ_in(self, fields: Iterable[str]) -> None:
        """Count one difference in each of these fields."""
        for name in fields:
            self.by_field[name] = self.by_field.get(name, 0) + 1

    def enter_known(self, account: str, state: str) -> None:
        """Count a difference that an open pair state explains."""
        if state == UNSENT:
            self.unsent += 1
            return
        self.increment(account)
        self.known = {**self.known, state: self.known.get(state, 0) + 1}


class AuditReport(msgspec.Struct, kw_only=True):
    """The result of reading and comparing both systems. Times are in ISO 8601 format and UTC."""

    started: str
    finished: str = ""
    mapping: str = ""  # the hash of the mappings that the audit used
    kinds: dict[str, KindCounts] = {}
    findings: list[AuditFinding] = []
    # For information only: objects that exist only where they do not originate.
    foreign: list[AuditFinding] = []
    scope: Scope = "full"
    partial: list[str] = []  # the kinds of which only some slices were audited
    slices: list[VerifiedSlice] = []  # empty if the scope is `full`
    connecting: list[str] = []  # the kinds whose withheld records may include those of a connected clinic

    @property
    def healthy(self) -> bool:
        return not (self.has_differences or self.connecting) and not any(
            counts.registry_unavailable for counts in self.kinds.values()
        )

    @property
    def has_differences(self) -> bool:
        return any(counts.findings or counts.unlisted or counts.skipped for counts in self.kinds.values())

    def find(self, finding: AuditFinding) -> None:
        """Count and list a newly found difference."""
        counts = self.kinds[finding.kind]
        counts.increment(finding.what)
        counts.findings += 1
        self._list(finding)

    def _list(self, finding: AuditFinding) -> None:
        """List a finding if there is room. A trial's backlog must leave room for unexplained differences."""
        if len(self.findings) < (MAX_LISTED // 2 if finding.awaits_stage else MAX_LISTED):
            self.findings.append(finding)

    def list_foreign(self, finding: AuditFinding) -> None:
        """Count and list a foreign object."""
        self.kinds[finding.kind].foreign += 1
        if len(self.foreign) < MAX_LISTED:
            self.foreign.append(finding)

    def add(self, other: AuditReport) -> None:
        """Add the report of a slice. A difference that the slices of both systems found is counted once."""
        for kind, counts in other.kinds.items():
            self.kinds[kind].add(counts)
        known = {finding.identity for finding in self.findings} if other.findings else set()
        for finding in other.findings:
            if finding.identity in known:
                self.kinds[finding.kind].increment(finding.what, -1)
                self.kinds[finding.kind].findings -= 1
                if self.scope == "sliced":  # one slice has subtracted the pair from those in sync
                    self.kinds[finding.kind].level += 1
            else:
                self._list(finding)
        self.foreign += other.foreign[: MAX_LISTED - len(self.foreign)]

    def summary(self) -> dict[str, Any]:
        """Return only the counts, which are stored for the trend."""
        kinds = {
            kind: {
                "objects": counts.objects,
                "level": counts.level + counts.rejected,
                "findings": counts.findings,
            }
            | {
                what: count
                for what in (*get_args(What), "skipped", *REGISTRY_REMARKS)
                if (count := getattr(counts, what))
            }
            for kind, counts in self.kinds.items()
        }
        totals = {
            name: sum(kind_summary[name] for kind_summary in kinds.values())
            for name in ("objects", "level", "findings")
        }
        return {"healthy": self.healthy, **totals, "kinds": kinds}

    def as_json(self) -> dict[str, Any]:
        """Return the report as built-in types, for `medmost audit --json` and JSON report files."""
        fields: dict[str, Any] = msgspec.to_builtins(self)
        return {"healthy": self.healthy, **fields}


Lang = Literal["ru", "en"]
REPORT_FILE = OutputFile("report", "MM-AUDIT-REPORT", existing="overwrite")


class RepairSummary(Struct, kw_only=True):
    """The result of a repair.

    `queued` objects will be delivered by the engine, and `listed` objects are now waiting for an operator or
    a signature. `held` lists them, with the reason as their `plan`. The findings in `left` are unchanged and
    must be fixed in the system that stores the record. `pending` lists the queued findings that were not
    delivered, for example because of the stage or a pause.
    """

    read: int = 0
    learned: int = 0  # records that contained new information
    queued: int = 0
    listed: int = 0
    released: int = 0  # pairs released from quarantine
    left: list[AuditFinding] = []
    pending: list[AuditFinding] = []
    held: list[AuditFinding] = []

    @property
    def written(self) -> int:
        """The number of findings that were repaired."""
        return self.queued - len(self.pending)

    def hold(self, finding: AuditFinding, reason: str) -> None:
        """Count a finding that was not written, because its record now waits for a person."""
        self.listed += 1
        self.held.append(msgspec.structs.replace(finding, plan=f"person {reason}"))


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
    last verified. `connecting` lists the kinds in which a connected clinic's records were still being queued.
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
    connecting: list[str] = []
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
    queued run that this request executes. `scope` selects an audit in slices instead. `emias_restored_to` is
    the time of the backup from which the clinic's system was restored, in ISO 8601 format.
    """

    output_file = REPORT_FILE

    kind: str | None = None
    repair: bool = False
    report: str | None = None
    lang: Lang = "ru"
    run: int | None = None
    scope: Scope = "full"
    emias_restored_to: str | None = None

    def exit_code(self, response: AuditResult) -> int:
        if response.connecting or any(counts.registry_unavailable for counts in response.kinds.values()):
            return 1
        if not self.repair and any(counts.lost_at_restore for counts in response.kinds.values()):
            return 1
        repaired = response.repaired if response.findings else None
        return int(bool(repaired.left or repaired.pending) if repaired else not response.healthy)


MAX_OPEN_FINDINGS: Final = 50
"""The maximum number of findings in a list, and in one repair while a user waits."""


class OpenFinding(Struct, kw_only=True):
    """A finding that is neither repaired nor gone. `pair` is None if medmost has not stored its record.

    `repair` describes the plan, and is empty until the repair has been planned.
    """

    id: str
    pair: int | None
    finding: AuditFinding
    repair: LocalizedText
    is_repairable: bool
    since: float


@operation("findings.list", Right.RECORDS)
class ListFindings(Request[list[OpenFinding]]):
    """List the open findings of audits, with their planned repairs

    Without `pair`, the list contains the first 50 findings that have a task.
    """

    kind: str | None = None
    what: str | None = None
    clinic: str | None = None
    pair: int | None = None
    ids: list[str] | None = None


@operation("findings.repair", Right.BULK)
class RepairFindings(WriteOperation[RepairSummary]):
    """Repair up to 50 open findings

    Their records are read again first. A finding that has ended is skipped.
    """

    ids: Annotated[list[Short], msgspec.Meta(max_length=MAX_OPEN_FINDINGS)]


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

    output_file = REPORT_FILE

    days: int = 30
    report: str | None = None
    lang: Lang = "ru"
