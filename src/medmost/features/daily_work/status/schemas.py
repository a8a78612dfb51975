"""Request and response types for the status, traffic statistics and the shift report."""

from typing import Annotated

from msgspec import Meta, Struct, field, structs

from medmost.domain.states import PairState
from medmost.features.daily_work.safety_stops.schemas import SafetyStop
from medmost.features.daily_work.tasks.schemas import TaskCounts
from medmost.operations.base import LocalizedText, Request, operation
from medmost.operations.results import DisconnectedClinics
from medmost.operations.rights import Right

BLOCKING = (PairState.REFUSED, PairState.AMBIGUOUS, PairState.QUARANTINED)


class SystemStatus(Struct, kw_only=True):
    """The health of one system. A value is None if it is unknown.

    `last_ok` is an ISO 8601 time in UTC. `warning` is a message that should be displayed in red.
    """

    reachable: bool
    breaker: str
    token_seconds: int | None
    certificate_days: int | None
    calls_per_minute: int
    last_ok: str | None
    skew_seconds: float | None
    signer: str | None
    warning: str | None
    warning_en: str | None
    retries_per_minute: int
    retries_held_back: int
    paused: bool
    maintenance: bool
    rate_limited: bool = False  # the system has recently returned status 429
    denied: str | None = None  # the error code, while the system denies access
    in_use: bool = True  # false for Gosuslugi if no data type uses its exchange API


class KindStatus(Struct, kw_only=True):
    """The status of one kind, including the number of pairs in each state.

    `named` contains the references of the records that need an operator, by state. `stale` lists the systems
    whose last successful poll is too old. `unreadable_keys` contains the first references of the records
    that make every create in their system search for a duplicate first. `not_connected` is the part of
    `withheld` whose clinic is not connected. If `not_connected_margin` is not 0, that number is an estimate
    with this likely error. `connecting` means that `withheld` may still include a connected clinic's records.
    `reviewed` is the number of `pairs` that an unfinished review after an upgrade has checked.
    `rechecking` means that a changed mapping is being applied to the stored records, while writes continue.
    `findings` counts the pairs that are not in `level` only because an audit has found a difference.
    `unsent` counts the pairs that the channel never sends and that need no operator. No state includes them.
    Beyond 1,000 bookings through КУ ФЭР, the division of visits between it and `level` is an estimate.
    """

    stage: str
    pairs: int
    level: int
    behind: int
    conflict: int
    invalid: int
    ambiguous: int
    quarantined: int
    refused: int
    no_consent: int
    foreign: int
    withheld: int
    freshness_seconds: float | None
    next_poll_seconds: float | None
    brake: str
    paused: bool
    read_again: bool
    named: dict[str, list[dict[str, str | None]]]
    stale: list[str]
    unreadable_keys: dict[str, list[str]] = {}
    not_connected: int = 0
    not_connected_margin: int = 0
    connecting: bool = False
    reviewed: int | None = None
    rechecking: bool = False
    findings: int = 0
    unsent: int = 0

    @property
    def is_scanning(self) -> bool:
        """Whether a background pass may still change the counts."""
        return self.connecting or self.rechecking or self.reviewed is not None


class Deliveries(Struct, kw_only=True):
    """The number of pending deliveries in each state."""

    due: int
    in_flight: int
    waiting: int
    awaiting_answer: int
    dead: int


class Drift(Struct, kw_only=True):
    """A field that is no longer synchronized because the system's format for it differs from the mapping.

    `clinics` contains the OIDs of the clinics that the hold covers. An empty list means all clinics.
    """

    id: int
    code: str
    system: str
    kind: str
    field: str
    at: str
    moved_to: str
    since: str
    clinics: list[str] = []


class StaleListStatus(Struct, kw_only=True):
    """A list that polling (`MM-STALE`) or verification (`MM-UNVERIFIED`) has not read to its end in time."""

    system: str
    kind: str
    code: str
    age_seconds: int
    last_error: str | None


class StalledRoute(Struct, kw_only=True):
    """A route whose work keeps failing, with the time of its first failure and the code of its last one."""

    route: str
    system: str
    kind: str
    code: str
    since: str


class TemplateFailure(Struct, kw_only=True):
    """An error in a document template for which a data type's records wait. `why` has the file and line."""

    kind: str
    code: str
    why: LocalizedText


class RejectedOrganization(Struct, kw_only=True):
    """An organization (OID) whose signature or registration REMD rejects, with the first error."""

    organization: str
    code: str
    since: str


class ChannelActivity(Struct, kw_only=True):
    """The last successful exchange with a federal service, and the queued records of its data types.

    `last_ok` is an ISO 8601 time in UTC, accurate to a minute. `failing_since` is set while calls fail, even
    before they open an incident. `queued` is None for FERZL.
    """

    last_ok: str | None = None
    failing_since: str | None = None
    queued: int | None = None


class Status(Struct, kw_only=True):
    """The output of `medmost status --json`."""

    healthy: bool
    systems: dict[str, SystemStatus]
    kinds: dict[str, KindStatus]
    brakes: list[SafetyStop]
    drift: list[Drift]
    deliveries: Deliveries
    decided_conflicts: int
    oldest_delivery_seconds: int
    queue: dict[str, str | None]
    tasks: TaskCounts = field(default_factory=TaskCounts)
    commits_stalled: str | None = None  # the error code of the cause
    stale_lists: list[StaleListStatus] = []
    stalled_routes: list[StalledRoute] = []
    template_errors: list[TemplateFailure] = []
    rejected_organizations: list[RejectedOrganization] = []
    unsigned: int = 0  # the documents that await a doctor's signature
    not_final: int = 0  # the waiting deliveries whose records the clinic has not finalized
    open_findings: int = 0  # the differences that an audit has found and nobody has repaired
    linked_citizens: int | None = None  # with a consent in force; None until counted after an upgrade
    upgrade_steps: int = 0  # the unfinished ones
    channels: list[str] = []  # the federal services in use
    channels_without_address: list[str] = []
    channel_activity: dict[str, ChannelActivity] = {}


def is_in_sync(status: Status) -> bool:
    """Return whether no delivery, connection or review is pending, and no pair is out of date or blocked.

    Conflicts, invalid records and foreign records are ignored, because they are expected to wait for an
    operator. So are preliminary results, because a laboratory nearly always has some.
    """
    kinds = status.kinds.values()
    if any(kind.is_scanning or any(getattr(kind, state) for state in BLOCKING) for kind in kinds):
        return False
    pending = max(sum(structs.astuple(status.deliveries)), sum(kind.behind for kind in kinds))
    return pending <= status.not_final


@operation("status", Right.OPEN)
class ShowStatus(Request[Status]):
    """Get the synchronization status"""

    def exit_code(self, response: Status) -> int:
        needs_action = not response.healthy or response.stale_lists or response.open_findings
        return 1 if needs_action or not is_in_sync(response) else 0


class SyncResult(Struct, kw_only=True):
    """The result of a synchronization.

    `read` is the number of records read. `errors` maps a kind and system to the error that stopped polling.
    `skipped` is the number of each kind's rows that could not be read.
    """

    read: int
    errors: dict[str, str]
    status: Status
    skipped: dict[str, int] = {}


@operation("sync", Right.WORK)
class SyncNow(Request[SyncResult]):
    """Poll both systems now and deliver the pending changes"""

    kind: str | None = None

    def exit_code(self, response: SyncResult) -> int:
        return 0 if is_in_sync(response.status) and not response.errors else 1


@operation("counts", Right.STATE)
class ShowCounts(Request[dict[str, int]]):
    """Count the items that need an operator, by list

    `organization` restricts the tasks and double entry to one clinic. If it is empty, all are counted.
    `doctor` is a SNILS, and adds the number of that doctor's unsigned documents as `signing`. `role` counts
    only the tasks on which that role can act.
    """

    organization: str = ""
    doctor: str = ""
    role: str = ""


@operation("mark", Right.STATE)
class ShowMark(Request[str]):
    """Get a fingerprint that changes when a list (conflicts, waiting, dead) or the record `pair` changes"""

    of: str = ""
    pair: int | str | None = None


class Carried(Struct):
    """The number of delivered records, and their p50 (`half`) and p95 (`most`) latency in seconds.

    `errors` is the number of failed writes and polls, and `backlog` is the peak number of queued deliveries.
    """

    carried: int
    half: float | None
    most: float | None
    errors: int
    backlog: int


class SystemTraffic(Struct, kw_only=True):
    """The statistics of one system for each step, and for the entire span in `whole`.

    The latencies are None for a step without deliveries.
    """

    carried: list[int]
    half: list[float | None]
    most: list[float | None]
    whole: Carried
    errors: list[int]
    backlog: list[int]


class Outage(Struct):
    """A period in which a system was unreachable, in Unix time. `until` is None while it is ongoing."""

    system: str
    since: float
    until: float | None


class Traffic(Struct, kw_only=True):
    """Traffic statistics. `at` is the Unix time at which each step starts, and `step` is in seconds."""

    span: str
    step: int
    at: list[int]
    gosuslugi: SystemTraffic
    emias: SystemTraffic
    outages: list[Outage]


@operation("traffic", Right.OPEN)
class ShowTraffic(Request[Traffic]):
    """Get delivery counts, latency, backlog, errors and outages for a `span`: hour, day, week or month"""

    span: str | None = None


class ShiftTrouble(Struct, kw_only=True):
    """An incident in the shift report. Times are Unix timestamps.

    `until` is None while the incident is ongoing. `count` is the number of occurrences.
    """

    event: str
    system: str
    kind: str
    kind_title: LocalizedText
    code: str
    since: float
    until: float | None
    count: int


class PersonsActs(Struct, kw_only=True):
    """The number of times that a user took an action, and the time of the latest one."""

    actor: str
    act: str
    count: int
    last: float


class DeliveredRecords(Struct):
    """The number of confirmed writes of one kind: new records, changes and deletions."""

    kind: str
    count: int


class SystemTotals(Struct, kw_only=True):
    """A month's deliveries to one system, and its outages. The delays are upper bounds."""

    delivered: int | None = None
    kinds: list[DeliveredRecords] = []
    median_delay_seconds: float | None = None
    p95_delay_seconds: float | None = None
    outages: int | None = None
    outage_seconds: int | None = None


class MonthTotals(Struct, kw_only=True):
    """The totals of the whole installation for a calendar month. A figure that was not recorded is null.

    They cover the time from `counted_since`, which is after the month's start if medmost was installed or
    upgraded in that month. The linked citizens and the open and urgent tasks are those at the month's end.
    """

    month: str
    counted_since: float | None = None
    linked_citizens: int | None = None
    new_links: int | None = None
    withdrawals: int | None = None
    registered_documents: int | None = None
    hidden_documents: int | None = None  # registered in an edition that Gosuslugi does not show
    rejected_documents: int | None = None
    remd_outage_seconds: int | None = None
    bookings: int | None = None
    cancellations: int | None = None
    open_tasks: int | None = None
    urgent_tasks: int | None = None
    peak_tasks: int | None = None
    systems: dict[str, SystemTotals]


class ShiftReport(Struct, kw_only=True):
    """The incidents and user actions of a period. `more` is true if either list was truncated.

    `expired` is true if incidents of the period may have been deleted. `disconnected` describes the present,
    and is null for a month or if every clinic is connected. Only a month has `totals`.
    """

    since: float
    until: float
    troubles: list[ShiftTrouble]
    acts: list[PersonsActs]
    more: bool
    expired: bool = False
    disconnected: DisconnectedClinics | None = None
    totals: MonthTotals | None = None


@operation("shift.show", Right.STATE)
class ShowShift(Request[ShiftReport]):
    """Get incidents, user actions and monthly totals

    `month` is YYYY-MM in Moscow time, and replaces `hours`.
    """

    hours: Annotated[float, Meta(gt=0, le=744)] = 12.0
    month: str | None = None
