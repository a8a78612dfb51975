"""What the next shift has to know: what went wrong since when, and what people did about it."""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta, Struct, structs

from medmost.domain.states import PairState
from medmost.features.brakes.schemas import Brake
from medmost.operations.base import Request, Words, operation
from medmost.operations.rights import Right

BLOCKING = (PairState.BEHIND, PairState.REFUSED, PairState.AMBIGUOUS, PairState.QUARANTINED)


class SystemStatus(Struct, kw_only=True):
    """One end. `last_ok`: UTC, ISO; None where a number is not known. `warning`: to be shown in red."""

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


class KindStatus(Struct, kw_only=True):
    """Pairs of one kind by state; freshness and next poll in seconds.

    `named`: by state, the references of records that need a person. `stale`: systems not read in time.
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
    freshness_seconds: float | None
    next_poll_seconds: float | None
    brake: str
    paused: bool
    read_again: bool
    named: dict[str, list[dict[str, str | None]]]
    stale: list[str]


class Deliveries(Struct, kw_only=True):
    due: int
    in_flight: int
    waiting: int
    awaiting_answer: int
    dead: int


class Drift(Struct, kw_only=True):
    """A field that is carried no more, because its system shows it in another way than the mapping says."""

    id: int
    code: str
    system: str
    kind: str
    field: str
    at: str
    moved_to: str
    since: str


class Status(Struct, kw_only=True):
    """What `medmost status --json` prints."""

    healthy: bool
    systems: dict[str, SystemStatus]
    kinds: dict[str, KindStatus]
    brakes: list[Brake]
    drift: list[Drift]
    deliveries: Deliveries
    decided_conflicts: int
    oldest_delivery_seconds: int
    queue: dict[str, str | None]


def is_level(status: Status) -> bool:
    """Tells whether nothing is behind or parked.

    Conflicts, invalid and foreign records wait for a person by their nature.
    """
    quiet = not any(structs.astuple(status.deliveries))
    return quiet and not any(getattr(kind, state) for kind in status.kinds.values() for state in BLOCKING)


@operation("status", Right.OPEN)
class ShowStatus(Request[Status]):
    """The state of the exchange"""

    def exit_code(self, answer: Status) -> int:
        return 0 if answer.healthy and is_level(answer) else 1


class Synced(Struct, kw_only=True):
    """How many records were read. `errors`: kind and system -> why reading stopped there."""

    read: int
    errors: dict[str, str]
    status: Status


@operation("sync", Right.WORK)
class SyncNow(Request[Synced]):
    """Read both systems now and deliver until quiet"""

    kind: str | None = None

    def exit_code(self, answer: Synced) -> int:
        return 0 if is_level(answer.status) and not answer.errors else 1


@operation("counts", Right.STATE)
class ShowCounts(Request[dict[str, int]]):
    """How much waits for a person, by list

    `organization`: whose double entry is counted; empty: all.
    """

    organization: str = ""


@operation("mark", Right.STATE)
class ShowMark(Request[str]):
    """Another word as soon as a list (conflicts, waiting, dead) or the record `pair` has changed"""

    of: str = ""
    pair: int | str | None = None


class Carried(Struct):
    """How many records, and below how many seconds 50 and 95 of 100 took."""

    carried: int
    half: float | None
    most: float | None


class SystemTraffic(Struct):
    """The same for each step, and for the `whole` span. A step without a delivery has no seconds."""

    carried: list[int]
    half: list[float | None]
    most: list[float | None]
    whole: Carried


class Traffic(Struct):
    """`at`: when each step begins, in UTC seconds. `step`: how many seconds it has."""

    span: str
    step: int
    at: list[int]
    gosuslugi: SystemTraffic
    emias: SystemTraffic


@operation("traffic", Right.OPEN)
class ShowTraffic(Request[Traffic]):
    """Records carried and how fast, over `span`: hour, day, week, month"""

    span: str | None = None


class ShiftTrouble(Struct, kw_only=True):
    """Times are seconds since 1970.

    `until`: None while it lasts; `count`: how many of its sort there were.
    """

    event: str
    system: str
    kind: str
    kind_title: Words
    code: str
    since: float
    until: float | None
    count: int


class PersonsActs(Struct, kw_only=True):
    """How often somebody did the same, and when for the last time."""

    actor: str
    act: str
    count: int
    last: float


class ShiftReport(Struct, kw_only=True):
    """`more`: there was more than the report lists."""

    since: float
    until: float
    troubles: list[ShiftTrouble]
    acts: list[PersonsActs]
    more: bool


@operation("shift.show", Right.STATE)
class ShowShift(Request[ShiftReport]):
    """Troubles and people's acts of the last hours"""

    hours: Annotated[float, Meta(gt=0, le=744)] = 12.0
