"""Collect the synchronization status. It contains counts and opaque IDs, and no personal data."""

from collections.abc import Collection, Mapping
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Any

from msgspec import structs

from medmost.domain.kinds import Kind
from medmost.domain.record import BOTH, Side
from medmost.domain.results.marks import RESULT
from medmost.domain.rollout.stages import Stage
from medmost.domain.routes import CALLED_ROUTES, SERVICES, RouteName, Streak
from medmost.domain.states import PairState
from medmost.domain.wait_reasons import TEMPLATE_ERROR
from medmost.features.daily_work.safety_stops.schemas import SafetyStop
from medmost.features.daily_work.status.schemas import (
    ChannelActivity,
    Deliveries,
    Drift,
    KindStatus,
    RejectedOrganization,
    StaleListStatus,
    StalledRoute,
    Status,
    SystemStatus,
    TemplateFailure,
)
from medmost.features.daily_work.status.unsent import count_unsent
from medmost.features.daily_work.tasks import snapshot
from medmost.features.daily_work.tasks.schemas import TaskCounts
from medmost.features.federal.documents import template_errors
from medmost.features.federal.documents.remd.blocked_organizations import active_blocks
from medmost.store import settings
from medmost.store.channels import documents
from medmost.store.controls import (
    clinic_connections,
    connection_scans,
    drift,
    hold_scopes,
    result_review,
    safety_stops,
    upgrade_steps,
)
from medmost.store.controls import stages as kind_stages
from medmost.store.database import Reader, reading_on
from medmost.store.history import channel_successes, incidents, stale_lists, streaks
from medmost.store.leader import count_leases
from medmost.store.records import audit_findings, conflicts, pair_queries
from medmost.store.records import counts as state_counts
from medmost.store.records.consents import backlog, link_counts
from medmost.store.records.indexes import unknown_keys
from medmost.store.records.outbox import deliveries, set_aside
from medmost.store.records.reads import cursors
from medmost.store.transaction import Transaction
from medmost.systems.contract import Health

if TYPE_CHECKING:  # `medmost status` reads the database without importing the engine
    from medmost.sync.engine.engine import Engine

STATES = tuple(state for state in PairState if state != PairState.CLOSED)
LISTED_STATES = (
    PairState.CONFLICT,
    PairState.INVALID,
    PairState.FOREIGN,
    PairState.REFUSED,
    PairState.AMBIGUOUS,
    PairState.QUARANTINED,
)
MAX_LISTED_RECORDS = 1000
MAX_LISTED_KEYS = 5
OMITTED_FIELDS = ("environment", "overloaded", "remote_time", "trouble", "client_certificate_days", "is_idle")
"""The fields of `Health` that the status omits."""


def kinds_status(
    tx: Transaction,
    kinds: Mapping[str, Kind],
    now: float,
    next_poll: Mapping[str, float],
    findings: Mapping[str, int],
    *,
    with_refs: bool,
) -> dict[str, KindStatus]:
    """Return each kind's stage, counts by state and freshness, and optionally its held records.

    `findings` counts the pairs that are in sync apart from an audit's finding.
    `not_connected` is expensive, so it is counted only together with the held records.
    """
    stages = kind_stages.stages(tx)
    cycle_finish_times = cursors.cycle_finish_times(tx)
    counts = _counts_by_kind(tx)
    statuses: dict[str, KindStatus] = {}
    systems = [side.value for side in BOTH if unknown_keys.exist(tx, side.value)]
    has_withheld = any(PairState.WITHHELD in by_state for by_state in counts.values())
    connections = (
        clinic_connections.load(tx) if has_withheld and with_refs else clinic_connections.Connections()
    )
    connecting = connection_scans.connecting_kinds(tx) if has_withheld else set()
    for kind, definition in kinds.items():
        by_state = counts.get(kind, {})
        unsent = count_unsent(tx, definition, by_state)
        stage, safety_stop, paused = stages[kind]
        if stage.compares and (ignored := set_aside.count_pairs(tx, kind)):
            by_state[PairState.BEHIND] = by_state.get(PairState.BEHIND, 0) - ignored
            by_state[PairState.IN_SYNC] = by_state.get(PairState.IN_SYNC, 0) + ignored
        finish_times = [cycle_finish_times.get((side.value, kind)) for side in BOTH]
        oldest = (
            None
            if None in finish_times
            else min(finished_at for finished_at in finish_times if finished_at is not None)
        )
        not_connected = clinic_connections.count_withheld(tx, kind, connections[kind])
        total = sum(by_state.get(state, 0) for state in STATES)
        by_state |= {state: by_state[state] - count for state, count in unsent.items()}
        by_state[PairState.IN_SYNC] = max(0, by_state.get(PairState.IN_SYNC, 0) - findings.get(kind, 0))
        statuses[kind] = KindStatus(
            stage=stage,
            pairs=total,
            **{state.value: by_state.get(state, 0) for state in STATES},
            freshness_seconds=None if oldest is None else max(0, round(now - oldest)),
            next_poll_seconds=max(0, round(next_poll[kind] - now)) if kind in next_poll else None,
            brake=safety_stop,
            paused=paused,
            read_again=kind in stages.read_again,
            rechecking=kind in stages.rechecking,
            named=_refs_by_state(tx, kind, by_state) if with_refs else {},
            not_connected=not_connected.value,
            not_connected_margin=not_connected.margin,
            connecting=kind in connecting,
            reviewed=result_review.count_reviewed(tx, total) if kind == RESULT else None,
            findings=findings.get(kind, 0),
            unsent=unsent.total(),
            stale=[],
            unreadable_keys={
                system: refs
                for system in systems
                if (refs := unknown_keys.refs(tx, system, kind, MAX_LISTED_KEYS))
            },
        )
    return statuses


def _counts_by_kind(tx: Transaction) -> dict[str, dict[str, int]]:
    """Count the pairs by kind and state. The unread records of a linked patient count as behind."""
    counts = state_counts.by_kind(tx, "pair")
    for kind, unread in backlog.count_by_kind(tx).items():
        by_state = counts.setdefault(kind, {})
        by_state[PairState.NO_CONSENT] = max(0, by_state.get(PairState.NO_CONSENT, 0) - unread)
        by_state[PairState.BEHIND] = by_state.get(PairState.BEHIND, 0) + unread
    return counts


def _refs_by_state(
    tx: Transaction, kind: str, counts: Mapping[str, int]
) -> dict[str, list[dict[str, str | None]]]:
    refs: dict[str, list[dict[str, str | None]]] = {}
    for state in filter(counts.get, LISTED_STATES):
        rows = pair_queries.refs_in_state(tx, kind, state, MAX_LISTED_RECORDS)
        if rows:
            refs[state.value] = [{"gosuslugi": g_ref, "emias": e_ref} for g_ref, e_ref in rows]
    return refs


def safety_stops_status(tx: Transaction) -> list[SafetyStop]:
    """Return the active safety stops. An empty `kind` means all kinds."""
    return [
        SafetyStop(
            id=safety_stop.id,
            code=safety_stop.code,
            system=safety_stop.system,
            kind=safety_stop.kind,
            why=safety_stop.detail,
            since=_iso(safety_stop.opened_at),
            holds=safety_stop.change_type or "all",
            clinics=safety_stop.held_clinics,
        )
        for safety_stop in safety_stops.active(tx)
    ]


def drift_status(tx: Transaction) -> list[Drift]:
    """Return the fields that are held because a system's schema has changed."""
    return [
        Drift(
            id=change.id,
            code=f"MM-DRIFT-{change.what.upper()}",
            system=change.system,
            kind=change.kind,
            field=change.field,
            at=change.at,
            moved_to=change.moved_to,
            since=_iso(change.found_at),
            clinics=hold_scopes.held_clinics(tx, [change]),
        )
        for change in drift.active(tx)
        if change.risk == "breaking"
    ]


def stale_lists_status(tx: Transaction, kinds: Collection[str], now: float) -> list[StaleListStatus]:
    """Return the lists that the service reports as stale, if it is running and has not read them since."""
    reported = stale_lists.load(tx)
    if not reported or not count_leases(tx, "schedule", now):
        return []
    stages = kind_stages.stages(tx)
    finish_times = cursors.cycle_finish_times(tx)

    def is_current(entry: stale_lists.StaleList) -> bool:
        was_polled = (finish_times.get((entry.system, entry.kind)) or 0.0) > entry.read_at
        is_read = entry.kind in kinds and stages[entry.kind].stage != Stage.STOPPED
        return is_read and not (entry.code == stale_lists.STALE and was_polled)

    return [
        StaleListStatus(
            system=entry.system,
            kind=entry.kind,
            code=entry.code,
            age_seconds=max(0, round(now - entry.read_at)),
            last_error=entry.last_error or None,
        )
        for entry in filter(is_current, reported)
    ]


def stalled_routes(tx: Transaction) -> list[StalledRoute]:
    """Return the stalled routes. A data type's writes have one entry, for the operation that failed first."""
    stalled = streaks.stalled(tx)
    writes = [
        streak
        for streak in stalled
        if streak.route.name is RouteName.WRITES and not streak.route.is_confirmation
    ]
    first = dict[tuple[str, str], Streak]()
    for streak in sorted(writes, key=lambda streak: streak.since):
        first.setdefault((streak.route.system, streak.route.kind), streak)
    return [
        StalledRoute(
            route=streak.route.name.value,
            system=streak.route.system,
            kind=streak.route.kind,
            code=streak.code,
            since=_iso(streak.since),
        )
        for streak in stalled
        if streak not in writes or streak in first.values()
    ]


def _channel_activity(
    tx: Transaction, engine: Engine, kinds: Mapping[str, KindStatus]
) -> dict[str, ChannelActivity]:
    context = engine.context
    activity = {}
    failing = streaks.failing_since(tx) if context.federal_services else {}
    for service in context.federal_services:
        last_ok = channel_successes.last(tx, service)
        # No call follows a citizen's failed request, so only its incident can say that a route still fails.
        failures = [failing[name] for name in SERVICES[service] if name in failing and name in CALLED_ROUTES]
        queues = [
            kind.behind for name, kind in kinds.items() if context.declared_kind(name).channel == service
        ]
        activity[service] = ChannelActivity(
            last_ok=None if last_ok is None else _iso(last_ok),
            failing_since=_iso(min(failures)) if failures else None,
            queued=sum(queues) if queues else None,
        )
    return activity


def is_reachable(engine: Engine, side: Side) -> bool:
    """Return whether a system responds. In a service, the health checks decide, and not the last request."""
    health = engine.systems[side].health()
    is_monitored = engine.running and health.last_ok is not None
    return engine.reachable[side] and (health.reachable or is_monitored)


def _iso(at: float) -> str:
    return datetime.fromtimestamp(at, UTC).strftime("%Y-%m-%dT%H:%M:%SZ")


def stored_status(
    tx: Transaction,
    kinds: Mapping[str, Kind],
    now: float,
    next_poll: Mapping[str, float],
    *,
    with_refs: bool,
    task_counts: TaskCounts,
) -> dict[str, Any]:
    """Return the stored `Status` fields, and the `paused`, `rate_limited` and `denied` systems."""
    paused, rate_limited = settings.paused_and_rate_limited(tx, now)
    findings = audit_findings.count_opened(tx)
    in_sync = {kind: pairs for kind, (__, pairs) in findings.items()}
    return {
        "kinds": kinds_status(tx, kinds, now, next_poll, in_sync, with_refs=with_refs),
        "tasks": task_counts,
        "brakes": safety_stops_status(tx),
        "stale_lists": stale_lists_status(tx, kinds, now),
        "stalled_routes": stalled_routes(tx),
        "template_errors": [
            TemplateFailure(kind=kind, code=TEMPLATE_ERROR, why=message.as_dict())
            for kind, message in template_errors.current(tx, kinds).items()
        ],
        "rejected_organizations": [
            RejectedOrganization(organization=organization, code=block.code, since=_iso(block.since))
            for organization, block in active_blocks(tx).items()
        ],
        "denied": {incident.system: incident.code for incident in incidents.ongoing(tx, ["token"])},
        "drift": drift_status(tx),
        "deliveries": Deliveries(**deliveries.pending(tx)),
        "decided_conflicts": conflicts.decided_count(tx),
        "unsigned": documents.count_unsigned(tx) if with_refs else 0,  # pages have it in the menu
        "not_final": deliveries.count_not_final(tx) if with_refs else 0,  # it decides only the exit code
        "open_findings": sum(count for count, __ in findings.values()),
        "upgrade_steps": upgrade_steps.count_unfinished(tx) if with_refs else 0,  # no page shows it
        "linked_citizens": link_counts.linked_citizens(tx),
        "paused": paused,
        "rate_limited": rate_limited,
        "oldest_delivery_seconds": _oldest_delivery_age(tx, now),
    }


async def status(engine: Engine) -> Status:
    """Return the status for pages and metrics: with recent task counts, and no references of held records."""
    with reading_on(Reader.OPERATIONS):
        return await current_status(engine, complete=False)


async def current_status(
    engine: Engine, *, complete: bool = True, denied: Mapping[str, str] | None = None
) -> Status:
    """Return the current status of an engine (see `build_status`).

    `denied` has the systems that have just denied access, with their error codes, if the caller has checked.
    """
    context = engine.context
    now = context.clock.now()
    next_poll: dict[str, float] = {}
    for (_, kind), at in engine.next_poll.items():
        next_poll[kind] = min(at, next_poll.get(kind, at))
    read_tasks = snapshot.take if complete else snapshot.recent

    def read(tx: Transaction) -> dict[str, Any]:
        task_counts = read_tasks(tx, engine).counts
        kinds = {name: mapping.kind for name, mapping in context.mappings.items()}
        stored = stored_status(tx, kinds, now, next_poll, with_refs=complete, task_counts=task_counts)
        return stored | {"channel_activity": _channel_activity(tx, engine, stored["kinds"])}

    state = await engine.database.read(read)
    state["channels"] = context.federal_services
    state["channels_without_address"] = context.channels_without_address
    if denied is not None:
        state["denied"] = denied
    return build_status(
        state,
        {side: system.health() for side, system in engine.systems.items()},
        away={side for side in BOTH if not is_reachable(engine, side)},
        unused=() if context.uses_exchange else (Side.GOSUSLUGI,),
        maintenance={side for side in BOTH if context.in_maintenance(side)},
        queue=None if engine.relay is None else engine.relay.status(),
        commits_stalled=engine.database.stalled,
    )


def build_status(
    state: dict[str, Any],
    systems: Mapping[Side, Health],
    *,
    maintenance: Collection[Side],
    away: Collection[Side] = (),
    unused: Collection[Side] = (),
    queue: dict[str, str | None] | None = None,
    commits_stalled: str | None = None,
) -> Status:
    """Combine the result of `stored_status` with the health of the systems.

    The status is `healthy` if both systems are reachable and grant access, commits complete and there are no
    stalled routes, failed deliveries, safety stops, held fields, failing templates, organizations that
    REMD rejects or lists that polling cannot read.
    """
    denied = state.pop("denied")
    explained = {*maintenance, *denied}
    state["stale_lists"] = [entry for entry in state["stale_lists"] if entry.system not in explained]
    unpolled = [entry for entry in state["stale_lists"] if entry.code == stale_lists.STALE]
    for kind, kind_status in state["kinds"].items():
        kind_status.stale = sorted(entry.system for entry in unpolled if entry.kind == kind)
    paused = state.pop("paused")
    rate_limited = state.pop("rate_limited")
    system_statuses = {}
    for side, health in systems.items():
        fields = {name: value for name, value in structs.asdict(health).items() if name not in OMITTED_FIELDS}
        fields["reachable"] = side not in away
        fields["denied"] = denied.get(side.value)
        fields["in_use"] = side not in unused
        fields["rate_limited"] = health.rate_limited or side.value in rate_limited
        fields["certificate_days"] = health.days_to_first_expiry
        system_statuses[side.value] = SystemStatus(
            **fields, paused=side.value in paused, maintenance=side in maintenance
        )
    reachable = all(system.reachable for system in system_statuses.values())
    is_blocked = commits_stalled or state["deliveries"].dead or state["brakes"] or state["drift"]
    failures = ("stalled_routes", "template_errors", "rejected_organizations")
    is_failing = denied or unpolled or any(state[name] for name in failures)
    return Status(
        healthy=reachable and not is_blocked and not is_failing,
        systems=system_statuses,
        queue=queue or {"broker": "embedded", "code": None},
        commits_stalled=commits_stalled,
        **state,
    )


def _oldest_delivery_age(tx: Transaction, now: float) -> int:
    queued_at = deliveries.oldest_at(tx)
    return 0 if queued_at is None else max(0, round(now - queued_at))
