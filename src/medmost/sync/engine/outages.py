"""Track the availability of each system.

The start and the end of an outage each produce one event. When an outage ends, postponed work resumes
immediately.
"""

from collections.abc import Awaitable, Callable, Mapping
from datetime import datetime
from functools import partial

import structlog

from medmost import failures
from medmost.domain.errors import Fatal, MedmostError, Refused, Stale, Transient
from medmost.domain.placeholders import RECORD_FAILED
from medmost.domain.record import BOTH, Side
from medmost.domain.wait_reasons import WaitReason
from medmost.queue.embedded import Wakeup
from medmost.store.controls import trials
from medmost.store.database import Database
from medmost.store.history import events, incidents
from medmost.store.records.outbox import wakeups
from medmost.store.transaction import Transaction
from medmost.sync.pairs.context import Context
from medmost.systems.channels import EXCHANGE_CHANNELS
from medmost.systems.contract import System
from medmost.systems.error_mapping import RESPONSE_TOO_LARGE, GatewayError
from medmost.translation import gettext as _

log = structlog.get_logger()
PROBE_SECONDS = 5.0
OUTAGE_PROBE_SECONDS = 2.0
"""The intervals between health checks of a system whose requests fail or hang, and during an outage."""
HEALTHY_PROBE_SECONDS = 60.0
"""The interval for any other system. A write does not show the system's time, or that lists work."""
TOKEN_REJECTION_SECONDS = 30.0
"""How long a system must reject new tokens before that counts as denied access."""
CONFIRM_SECONDS = 60.0
ABANDONED_SECONDS = 300.0
"""How often a worker confirms its incident, and the time without that after which another worker ends it."""
CLOSING_EVENTS = {"unreachable": "reachable", "token": "token-ok"}
INTERRUPTED_WRITE_CODES = ("MM-SYS-DOWN", "MM-SYS-LOST")
"""The error codes of writes that were interrupted by an outage and may have been applied."""
LIST_ERROR_CODES = ("MM-SYS-PAGE", RESPONSE_TOO_LARGE, RECORD_FAILED, failures.INTERNAL)
"""The error codes of a list that cannot be read although its system responds."""
NON_OUTAGE_CODES = (
    *LIST_ERROR_CODES,
    "MM-SYS-LIMIT",
    "MM-SYS-WAIT",
    "MM-SYS-BUSY",
    "MM-SYS-TOKEN",
    "MM-SYS-CREDENTIALS",
    "MM-SYS-DENIED",
)
"""Error codes that do not indicate an outage: an invalid page, a rate limit or rejected credentials."""

Subscribe = Callable[[System], Awaitable[None]]
"""A function that subscribes to the webhooks of a system."""


class OutageMonitor:
    """An availability monitor for both systems.

    `on_recovery` resumes the work that was waiting for a system. `subscribe` is called again after each
    outage.
    """

    def __init__(
        self,
        context: Context,
        database: Database,
        systems: Mapping[Side, System],
        wakeup: Wakeup,
        on_recovery: Callable[[Side], Awaitable[None]],
        *,
        subscribe: Subscribe | None = None,
    ) -> None:
        self._context = context
        self._database = database
        self._systems = systems
        self._wakeup = wakeup
        self._on_recovery = on_recovery
        self._subscribe = subscribe
        self.reachable: dict[Side, bool] = dict.fromkeys(BOTH, True)
        self._started_at = context.clock.now()
        self._probed_at: dict[Side, float] = {}
        self._check_requested_at: dict[Side, float] = {}
        self._tokens_rejected_at: dict[Side, float] = {}
        self._reviewed_at: dict[Side, float] = {}
        self._has_worked: set[Side] = set()
        self._subscribed: set[Side] = set()
        self._auth_failed: set[Side] = set()
        self._in_maintenance: set[Side] = set()
        self._is_list_failing: dict[tuple[Side, str], bool] = {}

    def available_since(self) -> dict[Side, float | None]:
        """Return the start of this process for each system that can be polled now, and None for another."""
        unavailable = {
            side
            for side in BOTH
            if not self.reachable[side] or self._context.in_maintenance(side) or side in self._in_maintenance
        }
        return {side: None if side in unavailable else self._started_at for side in BOTH}

    def subscribe_again(self, side: Side) -> None:
        """Renew the webhook subscription at the next check, as after an outage."""
        self._subscribed.discard(side)

    def check_now(self, side: Side) -> None:
        """Make a health check due, so that the repeats of a request do not delay the report of an outage."""
        now = self._context.clock.now()
        was_just_requested = 0 <= now - self._check_requested_at.get(side, 0.0) < PROBE_SECONDS
        if self.reachable[side] and not was_just_requested:
            self._check_requested_at[side] = now
            self._probed_at.pop(side, None)
            self._wakeup.notify(f"watch.{side}")

    async def check(self, side: Side) -> None:
        """Probe the system if a health check is due, and subscribe to its webhooks if necessary.

        The probe detects the start and the end of an outage even if no other requests are being sent.
        """
        if side in self._in_maintenance and not self._context.in_maintenance(side):
            await self._after_maintenance(side)
        if self._is_probe_due(side):
            await self._update_availability(side, await self._probe(side))
        if self._subscribe is not None and side not in self._subscribed and self.reachable[side]:
            await self._subscribe_webhooks(side, self._subscribe)

    async def check_silently(self, side: Side) -> None:
        """Update `reachable` without events, which the process that polls emits."""
        if self._is_probe_due(side):
            error = await self._probe(side)
            self.reachable[side] = error is None or not _is_outage(error)

    def _is_probe_due(self, side: Side) -> bool:
        now = self._context.clock.now()
        interval = PROBE_SECONDS if self.reachable[side] else OUTAGE_PROBE_SECONDS
        was_just_probed = 0 <= now - self._probed_at.get(side, 0.0) < interval
        return not was_just_probed and not self._is_healthy(side, now)

    def _is_healthy(self, side: Side, now: float) -> bool:
        """Return whether a system has passed a recent health check, and is idle or has just responded."""
        was_probed = side in self._probed_at and 0 <= now - self._probed_at[side] < HEALTHY_PROBE_SECONDS
        was_healthy = was_probed and self.reachable[side] and side not in self._auth_failed
        if not was_healthy or self._context.in_maintenance(side):
            return False
        try:
            health = self._systems[side].health()
            age = now - datetime.fromisoformat(health.last_ok or "").timestamp()
        except Exception:  # no time is known, or a custom class has failed, which the probe reports
            return False
        return (
            health.reachable and health.breaker == "closed" and (health.is_idle or 0 <= age < PROBE_SECONDS)
        )

    async def _probe(self, side: Side) -> MedmostError | None:
        """Run a health check. Return its error, unless other requests show that the system works."""
        served_before = self._last_served_at(side)
        error = await self._probe_once(side)
        if error is None or not _is_outage(error):
            return error
        if self._last_served_at(side) > served_before:
            return None
        has_just_served = 0 <= self._context.clock.now() - served_before < PROBE_SECONDS
        return await self._probe_once(side) if has_just_served and self.reachable[side] else error

    def _last_served_at(self, side: Side) -> float:
        try:
            return datetime.fromisoformat(self._systems[side].health().last_ok or "").timestamp()
        except Exception:  # no time is known, or a custom class has failed, which the probe reports
            return 0.0

    async def _probe_once(self, side: Side) -> MedmostError | None:
        self._probed_at[side] = self._context.clock.now()
        try:
            health = await self._systems[side].probe()
        except Exception as error:
            return failures.contained(error, "a health check failed", system=side.value)
        return health.trouble or (None if health.reachable else _no_response_error(side))

    async def _update_availability(self, side: Side, error: MedmostError | None) -> None:
        """Update the availability from the result of a call. Ignore failures during a maintenance window."""
        if self._context.in_maintenance(side):
            self._in_maintenance.add(side)
            return
        is_reachable = error is None or not _is_outage(error)
        if error is None:
            self._tokens_rejected_at.pop(side, None)
            await self._end_earlier_incidents(side)
        if error is not None and self._denies_access(side, error):
            self._auth_failed.add(side)
            await self._emit_event("token", side, "", error.code)
        elif error is None and side in self._auth_failed:
            self._auth_failed.discard(side)
            await self._emit_event("token-ok", side)
        if is_reachable == self.reachable[side]:
            await self._review_shared_incidents(side, works=error is None)
            return
        self.reachable[side] = is_reachable
        code = "" if error is None or is_reachable else error.code  # a recovery ends an outage of any code
        await self._emit_event("reachable" if is_reachable else "unreachable", side, "", code)
        if is_reachable:
            await self._handle_recovery(side)

    def _denies_access(self, side: Side, error: MedmostError) -> bool:
        if error.code != "MM-SYS-TOKEN":
            return isinstance(error, Fatal)
        now = self._context.clock.now()
        return now - self._tokens_rejected_at.setdefault(side, now) >= TOKEN_REJECTION_SECONDS

    async def _end_earlier_incidents(self, side: Side) -> None:
        """At the first success, end the incidents that an earlier process has left open."""
        if side in self._has_worked:
            return
        self._has_worked.add(side)
        for incident in await self._database.read(partial(_open_incidents, side=side)):
            await self._emit_event(CLOSING_EVENTS[incident.event], side)

    async def _review_shared_incidents(self, side: Side, *, works: bool) -> None:
        """Confirm this worker's incident, or end those of a worker that has stopped.

        Nothing else would end them, and an open one suppresses the alerts about stale lists and writes.
        """
        now = self._context.clock.now()
        if not self._database.shared or 0 <= now - self._reviewed_at.get(side, 0.0) < CONFIRM_SECONDS:
            return
        self._reviewed_at[side] = now
        if side in self._auth_failed or not self.reachable[side]:
            await self._database.write(partial(incidents.confirm_unavailable, system=side.value, now=now))
        elif works:
            for incident in await self._database.read(partial(_open_incidents, side=side)):
                confirmed_at = await self._database.read(
                    partial(incidents.last_confirmed_at, incident=incident)
                )
                if abs(now - confirmed_at) >= ABANDONED_SECONDS:
                    await self._emit_event(CLOSING_EVENTS[incident.event], side)

    async def after_poll(self, side: Side, kind: str, error: MedmostError | None) -> None:
        """Process the result of a polling cycle, emitting an event if a list fails or recovers.

        A single failing list is not an outage. Only a health check decides that the system is unreachable,
        that status 403 applies to the entire system, and that access is granted again.
        """
        # The poll of a federal channel sends no request to the system.
        is_request = side is Side.EMIAS or self._context.declared_kind(kind).channel in EXCHANGE_CHANNELS
        outage = error
        is_denied = error is not None and error.code == "MM-SYS-DENIED"
        may_start_outage = error is not None and _is_outage(error) and self.reachable[side]
        may_end_denial = error is None and side in self._auth_failed
        if is_request and (is_denied or may_start_outage or may_end_denial):
            outage = await self._probe(side)
        is_only_this_list = (is_denied or isinstance(error, GatewayError)) and outage is None
        if error is None:
            await self._end_list_incident(side, kind)
        elif error.code in LIST_ERROR_CODES or isinstance(error, Refused | Stale) or is_only_this_list:
            self._is_list_failing[side, kind] = True
            await self._emit_event("page", side, kind, error.code)
        if is_request:
            await self._update_availability(side, outage)

    async def _end_list_incident(self, side: Side, kind: str) -> None:
        was_failing = self._is_list_failing.get((side, kind))
        if was_failing is None:  # the service may have been restarted with a new key
            ongoing = await self._database.read(partial(incidents.ongoing, events=("page",)))
            was_failing = any((incident.system, incident.kind) == (side, kind) for incident in ongoing)
        self._is_list_failing[side, kind] = False
        if was_failing:
            await self._emit_event("page-ok", side, kind)

    async def _after_maintenance(self, side: Side) -> None:
        """Resume postponed work after a maintenance window.

        If the system is still unreachable, the next failure counts as an outage.
        """
        self._in_maintenance.discard(side)
        self._has_worked.discard(side)
        self.reachable[side] = True
        await self._handle_recovery(side)

    async def _handle_recovery(self, side: Side) -> None:
        self._subscribed.discard(side)
        await self._database.write(lambda tx: _end_outage(tx, side))
        await self._on_recovery(side)

    async def _subscribe_webhooks(self, side: Side, subscribe: Subscribe) -> None:
        try:
            await subscribe(self._systems[side])
        except Exception as error:
            code = failures.contained(error, "webhook subscription failed", system=side.value).code
            log.warning("webhook subscription failed, will retry", system=side.value, code=code)
            return
        self._subscribed.add(side)

    async def _emit_event(self, event: str, side: Side, kind: str = "", code: str = "") -> None:
        now = self._context.clock.now()
        await self._database.write(
            lambda tx: events.add_event(tx, now, event, system=side.value, kind=kind, code=code)
        )
        self._wakeup.notify("notify")


def _open_incidents(tx: Transaction, side: Side) -> list[incidents.StoredIncident]:
    return [incident for incident in incidents.ongoing(tx, CLOSING_EVENTS) if incident.system == side]


def _is_outage(error: MedmostError) -> bool:
    return isinstance(error, Transient) and error.code not in NON_OUTAGE_CODES


def _no_response_error(side: Side) -> Transient:
    return Transient("MM-SYS-DOWN", _(t"{side} is not responding"), arrived=False)


def _end_outage(tx: Transaction, side: Side) -> None:
    """Make the deliveries that waited for the system due, and count the outage for kinds on trial."""
    wakeups.release(tx, side.value, [WaitReason.UNREACHABLE, *INTERRUPTED_WRITE_CODES])
    trials.count_outage(tx, side)
