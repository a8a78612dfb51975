"""Open an incident for each stalled route, and close it again (see `domain.routes`)."""

from collections.abc import Collection
from functools import partial
from typing import Final

import structlog
from msgspec.structs import replace

from medmost.app import App
from medmost.domain import routes
from medmost.domain.record import BOTH, POLICY, Side
from medmost.domain.rollout.stages import Stage
from medmost.domain.routes import DELIVERY_ROUTES, INCOMING_ROUTES, Cause, Route, RouteName, Streak
from medmost.domain.states import DeliveryState
from medmost.domain.values.maintenance_windows import parse
from medmost.domain.wait_reasons import WaitReason
from medmost.store import settings
from medmost.store.controls import stages
from medmost.store.history import events, incidents, streaks
from medmost.store.records.outbox import deliveries
from medmost.store.records.outbox.deliveries import Delivery
from medmost.store.transaction import Transaction
from medmost.sync.outbound.route_progress import write_route

log = structlog.get_logger()
CHECK_SECONDS: Final = 10.0
LIMIT_SECONDS: Final = 900.0
LONG_LIMIT_SECONDS: Final = 3600.0
"""The limit for FERZL, and for the confirmation of an accepted write other than a document."""
RECENT_FAILURE_SECONDS: Final = 300.0
INCOMING_EXPIRY_SECONDS: Final = 3 * 86400.0
ACTIVE_REASONS: Final = (
    "",
    WaitReason.TURN,
    WaitReason.UNREACHABLE,
    WaitReason.RATE_LIMIT,
    WaitReason.UNANSWERED,
    WaitReason.ACCEPTED,
    WaitReason.AT_WORK,
    WaitReason.LATE,
    WaitReason.REGISTRY,
)
"""The reasons of a delivery that waits only for its route. An error code is such a reason too."""


async def review_routes(app: App) -> None:
    """Bring the incidents in line with the routes' streaks. Write only if something has changed."""
    database = app.database
    stored = await database.read(streaks.load)
    if stored:
        addresses = await app.notifier.queued_addresses()
        if await database.read(lambda tx: _Review(tx, app, addresses).has_changes()):
            await database.write(lambda tx: _Review(tx, app, addresses).apply())
    if any(await database.read(_incident_changes)):
        for cause in await database.write(partial(_emit_events, now=app.context.clock.now())):
            log.warning("a route keeps failing", route=cause.name.value, system=cause.system, code=cause.code)
        app.wakeup.notify("notify")


def _incident_changes(tx: Transaction) -> tuple[list[Cause], list[Cause]]:
    """Return the incidents that have ended, and those that have started."""
    current = {streak.cause for streak in streaks.stalled(tx) if streak.cause is not None}
    reported = {
        Cause(RouteName(incident.event), incident.system, incident.code)
        for incident in incidents.ongoing(tx, [name.value for name in RouteName])
    }
    return sorted(reported - current), sorted(current - reported)


def _emit_events(tx: Transaction, now: float) -> list[Cause]:
    ended, started = _incident_changes(tx)
    for cause in ended:
        events.add_event(tx, now, f"{cause.name}-ok", system=cause.system, code=cause.code)
    for cause in started:
        events.add_event(tx, now, cause.name.value, system=cause.system, code=cause.code)
    return started


class _Review:
    """One review of all streaks. `addresses` are the notification addresses that have queued messages."""

    def __init__(self, tx: Transaction, app: App, addresses: Collection[str]) -> None:
        self._tx = tx
        self._context = app.context
        self._config = app.config
        self._remd = app.config.systems.gosuslugi.remd
        self._addresses = addresses
        self._now = app.context.clock.now()
        self._stages = stages.stages(tx)
        self._streaks = streaks.load(tx)
        in_maintenance = {side.value for side in BOTH if app.context.in_maintenance(side)}
        self._unavailable = in_maintenance | incidents.unavailable_systems(tx)
        self._paused = in_maintenance | settings.paused_systems(tx)

    def has_changes(self) -> bool:
        return any(self._next_state(streak) != streak for streak in self._streaks.values())

    def apply(self) -> None:
        for route in sorted(self._streaks):
            streaks.update(self._tx, self._streaks[route], self._next_state)

    def _next_state(self, streak: Streak) -> Streak:
        route = streak.route
        if not self._is_configured(route):
            return Streak(route)
        if route.name in DELIVERY_ROUTES:
            return self._review_deliveries(streak)
        if not streak.failures or self._has_ended(streak):
            return Streak(route)
        has_repeated = streak.failures >= routes.MAX_COUNTED_FAILURES
        if route.name in INCOMING_ROUTES or route.name is RouteName.JOBS:
            is_stalled = has_repeated
        elif route.name is RouteName.OVERLOAD:
            is_stalled = streak.last_at - streak.since >= routes.OVERLOAD_SECONDS
        elif streak.may_be_bad_record and not has_repeated:  # FERZL has failed one query, and no other is due
            is_stalled = False
        else:
            is_stalled = streak.has_lasted(self._now, self._limit_seconds(route))
        return streak.stalled(streaks.stalled(self._tx)) if is_stalled else streak

    def _has_ended(self, streak: Streak) -> bool:
        """Return whether the failures of a route without deliveries no longer count."""
        route = streak.route
        if route.name is RouteName.NOTIFICATIONS:
            return route.address not in self._addresses
        if route.name is RouteName.JOBS:
            return abs(self._now - streak.last_at) > routes.JOB_EXPIRY_SECONDS
        if route.name is RouteName.OVERLOAD:
            return abs(self._now - streak.last_at) > routes.OVERLOAD_EXPIRY_SECONDS
        has_expired = route.name in INCOMING_ROUTES and self._now - streak.last_at > INCOMING_EXPIRY_SECONDS
        return has_expired or (streak.cause is None and self._is_explained(streak))

    def _review_deliveries(self, streak: Streak) -> Streak:
        route = streak.route
        for pair in self._confirmed_by_polling(route):
            streak = streak.confirmed(self._now, pair) if route.is_confirmation else streak.succeeded(pair)
        known = {*streak.pairs, *streak.accepted, *streak.isolated}
        queued = self._queued(route, known)
        streak = streak.without(known - queued.keys())
        if streak.cause is not None or not streak.failures:
            return streak
        active = [queued[pair] for pair in streak.pairs if self._is_active(queued[pair])]
        streak = streak.held(self._now, is_held=not active or self._is_explained(streak))
        # A delivery that failed once, and has since been queued behind others, does not keep failing.
        awaits_retry = any(
            row.state is DeliveryState.WAITING and row.not_before > self._now for row in active
        )
        has_just_failed = self._now - streak.last_at < RECENT_FAILURE_SECONDS
        keeps_failing = route.is_confirmation or awaits_retry or has_just_failed
        is_stalled = keeps_failing and streak.has_lasted(self._now, self._limit_seconds(route))
        return streak.stalled(streaks.stalled(self._tx)) if is_stalled else streak

    def _confirmed_by_polling(self, route: Route) -> list[int]:
        """Return the accepted writes whose deliveries have ended. Only REMD sends a result for them."""
        awaited = self._streaks.get(replace(route, address="", is_confirmation=True))
        if awaited is None or route.name is RouteName.REMD:
            return []
        queued = self._queued(route, awaited.pairs)
        return [pair for pair in awaited.pairs if pair not in queued]

    def _queued(self, route: Route, pairs: Collection[int]) -> dict[int, Delivery]:
        rows = deliveries.of_pairs(self._tx, pairs)
        return {pair: row for (pair, system), row in rows.items() if system == route.system}

    def _is_active(self, delivery: Delivery) -> bool:
        """Return whether medmost is trying to send a delivery, as opposed to holding it back."""
        kinds = [delivery.kind]
        may_pass_trial = delivery.replaces_copy and self._stages.trial_kinds(kinds)
        is_open = bool(self._stages.open_kinds(kinds) or may_pass_trial) and delivery.side not in self._paused
        return is_open and (delivery.reason in ACTIVE_REASONS or delivery.reason.startswith("MM-"))

    def _is_explained(self, streak: Streak) -> bool:
        """Return whether a reported failure or a maintenance window accounts for a route's failures."""
        route = streak.route
        stalled = {(other.route.name, other.route.system) for other in self._streaks.values() if other.cause}
        if streak.code == routes.REGISTRY_NOT_COMPARED:
            return (RouteName.REMD, Side.GOSUSLUGI) in stalled
        if route.is_confirmation and (route.name, route.system) in stalled:
            return True
        match route.name:
            case RouteName.WRITES | RouteName.SMEV | RouteName.BOOKINGS:
                return route.system in self._unavailable
            case RouteName.REMD:
                return self._remd.documents == "emias" and Side.EMIAS in self._unavailable
            case RouteName.SIGN_IN:
                return route == routes.CARD_LOOKUP and Side.EMIAS in self._unavailable
            case RouteName.AUDIT:
                return bool(self._unavailable)
            case _:
                return False

    def _limit_seconds(self, route: Route) -> float:
        if route.is_confirmation:
            return self._remd.patience if route.name is RouteName.REMD else LONG_LIMIT_SECONDS
        return {RouteName.FERZL: LONG_LIMIT_SECONDS, RouteName.AUDIT: 0.0}.get(route.name, LIMIT_SECONDS)

    def _is_configured(self, route: Route) -> bool:
        context = self._context
        if route.kind and route.kind not in context.mappings:
            return False
        is_write = route.kind and route.name is not RouteName.SIGNER
        if is_write and write_route(context, route.system, route.kind).name is not route.name:
            return False
        fer = self._config.systems.gosuslugi.fer
        uses_remd = "remd" in context.federal_services
        conditions = {
            RouteName.REMD: uses_remd,
            RouteName.SIGNER: uses_remd and self._remd.doctor_command,
            RouteName.BOOKINGS: context.booking_enabled,
            RouteName.HUB_ADDRESS: context.booking_enabled,
            RouteName.OVERLOAD: context.booking_enabled,
            RouteName.FORWARDING: context.booking_enabled and fer.forward,
            RouteName.FERZL: "ferzl" in context.federal_services
            and self._stages[POLICY].stage != Stage.STOPPED,
            RouteName.AUDIT: parse(self._config.audit.at),
        }
        return bool(conditions.get(route.name, True))
