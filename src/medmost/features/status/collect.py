"""The state of everything in numbers and opaque ids. Nothing personal."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Any

from msgspec import structs, to_builtins

from medmost.domain.record import BOTH, Side
from medmost.domain.states import PairState
from medmost.features.brakes.schemas import Brake
from medmost.features.status.schemas import Deliveries, Drift, KindStatus, Status, SystemStatus
from medmost.store import settings
from medmost.store.controls import brakes, drift
from medmost.store.controls import stages as kind_stages
from medmost.store.records import conflicts, cursors, deliveries
from medmost.store.records import counts as state_counts
from medmost.store.transaction import Transaction
from medmost.systems.contract import Health

if TYPE_CHECKING:  # `medmost status` reads a state without loading what works on it
    from medmost.sync.engine.engine import Engine

STATES = tuple(state for state in PairState if state != PairState.CLOSED)
NAMED = (
    PairState.CONFLICT, PairState.INVALID, PairState.FOREIGN, PairState.REFUSED, PairState.AMBIGUOUS,
    PairState.QUARANTINED,
)  # fmt: skip
NAMED_LIMIT = 1000
FOR_CHECKS = ("environment", "overloaded", "trouble")
"""What only `medmost check` asks of a system's health."""


def kinds_status(
    tx: Transaction, kinds: Iterable[str], now: float, next_poll: Mapping[str, float]
) -> dict[str, KindStatus]:
    """Per kind: stage, counts by state, freshness, and the records that need a person, by wire id."""
    stages, passes = kind_stages.stages(tx), cursors.cycle_finish_times(tx)
    counts = state_counts.by_kind(tx, "pair")
    statuses: dict[str, KindStatus] = {}
    for kind in kinds:
        here = counts.get(kind, {})
        stage, brake, paused = stages[kind]
        ends = [passes.get((side.value, kind)) for side in BOTH]
        oldest = None if None in ends else min(end for end in ends if end is not None)
        statuses[kind] = KindStatus(
            stage=stage,
            pairs=sum(here.get(state, 0) for state in STATES),
            **{state.value: here.get(state, 0) for state in STATES},
            freshness_seconds=None if oldest is None else max(0, round(now - oldest)),
            next_poll_seconds=max(0, round(next_poll[kind] - now)) if kind in next_poll else None,
            brake=brake,
            paused=paused,
            read_again=kind in stages.read_again,
            named=_named(tx, kind),
            stale=[],
        )
    return statuses


def _named(tx: Transaction, kind: str) -> dict[str, list[dict[str, str | None]]]:
    found: dict[str, list[dict[str, str | None]]] = {}
    for state in NAMED:
        query = "SELECT g_ref, e_ref FROM pair WHERE kind = ? AND state = ? ORDER BY id LIMIT ?"
        rows = tx.execute(query, (kind, state, NAMED_LIMIT)).fetchall()
        if rows:
            found[state.value] = [{"gosuslugi": g, "emias": e} for g, e in rows]
    return found


def brakes_status(tx: Transaction) -> list[Brake]:
    """Returns the active brakes. An empty `kind` means all kinds."""
    return [
        Brake(brake.id, brake.code, brake.system, brake.kind, brake.detail, _iso(brake.opened_at))
        for brake in brakes.standing(tx)
    ]


def drift_status(tx: Transaction) -> list[Drift]:
    """Fields that are held because their system's shape has changed."""
    return [
        Drift(
            id=one.id, code=f"MM-DRIFT-{one.what.upper()}", system=one.system, kind=one.kind, field=one.field,
            at=one.at, moved_to=one.moved_to, since=_iso(one.found_at),
        )
        for one in drift.standing(tx)
        if one.risk == "breaking"
    ]  # fmt: skip


def _iso(at: float) -> str:
    return datetime.fromtimestamp(at, UTC).strftime("%Y-%m-%dT%H:%M:%SZ")


def state_status(
    tx: Transaction, kinds: Iterable[str], now: float, next_poll: Mapping[str, float]
) -> dict[str, Any]:
    """Returns the members of a `Status` that the state tells, and which systems are paused."""
    return {
        "kinds": kinds_status(tx, kinds, now, next_poll),
        "brakes": brakes_status(tx),
        "drift": drift_status(tx),
        "deliveries": Deliveries(**deliveries.pending(tx)),
        "decided_conflicts": conflicts.decided_count(tx),
        "paused": settings.paused_systems(tx),
        "oldest_delivery_seconds": _oldest(tx, now),
    }


async def status(engine: Engine) -> dict[str, Any]:
    """Returns `present_status` in plain values, for pages and metrics."""
    members: dict[str, Any] = to_builtins(await present_status(engine))
    return members


async def present_status(engine: Engine) -> Status:
    """Returns everything at once, as `whole_status` has it."""
    context = engine.context
    now = context.clock.now()
    next_poll: dict[str, float] = {}
    for (_, kind), at in engine.next_poll.items():
        next_poll[kind] = min(at, next_poll.get(kind, at))
    stale = engine.freshness.stale.copy()
    state = await engine.database.read(lambda tx: state_status(tx, context.mappings, now, next_poll))
    return whole_status(
        state,
        {side: system.health() for side, system in engine.systems.items()},
        away={side for side in BOTH if not engine.reachable[side]},
        maintenance={side for side in BOTH if context.in_maintenance(side)},
        stale=stale,
        queue=None if engine.relay is None else engine.relay.status(),
    )


def whole_status(
    state: dict[str, Any],
    systems: Mapping[Side, Health],
    *,
    maintenance: Collection[Side],
    away: Collection[Side] = (),
    stale: Collection[tuple[Side, str]] = (),
    queue: dict[str, str | None] | None = None,
) -> Status:
    """Puts together what the state (`state_status`) and the systems say.

    `healthy`: both systems answer, nothing is dead, no brake is on, no field is held.
    """
    for kind, numbers in state["kinds"].items():
        numbers.stale = sorted(side.value for side in BOTH if (side, kind) in stale)
    paused = state.pop("paused")
    ends = {}
    for side, health in systems.items():
        members = {name: value for name, value in structs.asdict(health).items() if name not in FOR_CHECKS}
        members["reachable"] = health.reachable and side not in away
        ends[side.value] = SystemStatus(
            **members, paused=side.value in paused, maintenance=side in maintenance
        )
    reachable = all(end.reachable for end in ends.values())
    return Status(
        healthy=reachable and not (state["deliveries"].dead or state["brakes"] or state["drift"]),
        systems=ends,
        queue=queue or {"broker": "embedded", "code": None},
        **state,
    )


def _oldest(tx: Transaction, now: float) -> int:
    row = tx.execute("SELECT MIN(first_at) FROM delivery").fetchone()
    return 0 if row[0] is None else max(0, round(now - row[0]))
