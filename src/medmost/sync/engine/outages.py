"""Is each system there?

An outage begins and ends with one event each, and at its end what waited goes on at once.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping

import structlog

from medmost.domain.errors import Fatal, MedmostError, Refused, Stale, Transient
from medmost.domain.record import BOTH, Side
from medmost.domain.wait_reasons import WaitReason
from medmost.queue.embedded import Doorbell
from medmost.store.controls import trials
from medmost.store.database import Database
from medmost.store.history import events
from medmost.store.records import wakeups
from medmost.store.transaction import Transaction
from medmost.sync.pairs.context import Context
from medmost.systems.contract import System

log = structlog.get_logger()
PROBE_SECONDS, PROBE_AWAY_SECONDS = 5.0, 2.0
"""A system to which nothing is sent is asked so often whether it is there; one that is away, more often."""
FAILED = ("MM-SYS-DOWN", "MM-SYS-LOST")
"""Errors by which writes wait that met an outage: they may have had their effect."""
ANSWERED = (
    "MM-SYS-PAGE",
    "MM-SYS-LIMIT",
    "MM-SYS-WAIT",
    "MM-SYS-BUSY",
    "MM-SYS-TOKEN",
    "MM-SYS-CREDENTIALS",
    "MM-SYS-DENIED",
)
"""Troubles of a system that is there: a bad page, a limit (its or ours), a token it does not take."""

Subscribe = Callable[[System], Awaitable[None]]
"""Asks a system for its webhooks."""


class OutageWatch:
    """`back` goes on with what waited for a system. `subscribe` is asked again after each outage."""

    def __init__(
        self,
        context: Context,
        database: Database,
        systems: Mapping[Side, System],
        bell: Doorbell,
        back: Callable[[Side], Awaitable[None]],
        subscribe: Subscribe | None = None,
    ) -> None:
        self._context, self._database, self._systems, self._bell = context, database, systems, bell
        self._back, self._subscribe = back, subscribe
        self.reachable: dict[Side, bool] = dict.fromkeys(BOTH, True)
        self._there_since: dict[Side, float] = dict.fromkeys(BOTH, context.clock.now())
        self._probed: dict[Side, float] = {}
        self._subscribed: set[Side] = set()
        self._refused: set[Side] = set()
        self._rested: set[Side] = set()
        self._page_errors: set[tuple[Side, str]] = set()

    def since(self) -> dict[Side, float | None]:
        """Since when each system has been there to be read; None where it is not."""
        away = {
            side
            for side in BOTH
            if not self.reachable[side] or self._context.in_maintenance(side) or side in self._rested
        }
        return {side: None if side in away else self._there_since[side] for side in BOTH}

    def subscribe_again(self, side: Side) -> None:
        """The system is asked for its webhooks at the next look, as after an outage."""
        self._subscribed.discard(side)

    async def look(self, side: Side) -> None:
        """Notices an outage though nothing is being sent, and the end of one at once."""
        now = self._context.clock.now()
        if side in self._rested and not self._context.in_maintenance(side):
            await self._after_rest(side)
        last = self._probed.get(side, 0.0)
        if now < last or now - last >= (PROBE_SECONDS if self.reachable[side] else PROBE_AWAY_SECONDS):
            await self._noticed(side, await self._probe(side))
        if self._subscribe is not None and side not in self._subscribed and self.reachable[side]:
            await self._ask_for_webhooks(side, self._subscribe)

    async def _probe(self, side: Side) -> MedmostError | None:
        """Asks the system whether it is there; returns what is wrong with it."""
        self._probed[side] = self._context.clock.now()
        health = await self._systems[side].probe()
        return health.trouble or (None if health.reachable else _silent(side))

    async def _noticed(self, side: Side, error: MedmostError | None) -> None:
        """What came of speaking to a system. In a maintenance window nothing is an outage."""
        if self._context.in_maintenance(side):
            self._rested.add(side)
            return
        up = error is None or not _is_outage(error)
        if isinstance(error, Fatal):
            self._refused.add(side)
            await self._tell("token", side, "", error.code)
        elif error is None and side in self._refused:
            self._refused.discard(side)
            await self._tell("token-ok", side)
        if up == self.reachable[side]:
            return
        self.reachable[side] = up
        await self._tell("reachable" if up else "unreachable", side, "", "" if error is None else error.code)
        if up:
            await self._is_back(side)

    async def after_pass(self, side: Side, kind: str, error: MedmostError | None) -> None:
        """What came of a pass over a kind: a list that cannot be read is told of, and when it can be again.

        One list that fails does not make an outage: whether the system is away is for its probe to say.
        """
        if error is not None and (error.code == "MM-SYS-PAGE" or isinstance(error, Refused | Stale)):
            self._page_errors.add((side, kind))
            await self._tell("page", side, kind, error.code)
        elif error is None and (side, kind) in self._page_errors:
            self._page_errors.discard((side, kind))
            await self._tell("page-ok", side, kind)
        if error is not None and _is_outage(error) and self.reachable[side]:
            error = await self._probe(side)
        await self._noticed(side, error)

    async def _after_rest(self, side: Side) -> None:
        """A maintenance window is over: what waited goes on.

        A system that is still away is an outage from now on.
        """
        self._rested.discard(side)
        self.reachable[side] = True
        await self._is_back(side)

    async def _is_back(self, side: Side) -> None:
        self._there_since[side] = self._context.clock.now()
        self._subscribed.discard(side)
        await self._database.write(lambda tx: _outage_over(tx, side))
        await self._back(side)

    async def _ask_for_webhooks(self, side: Side, subscribe: Subscribe) -> None:
        try:
            await subscribe(self._systems[side])
        except MedmostError as error:
            log.warning("webhooks not subscribed yet", system=side.value, code=error.code)
            return
        self._subscribed.add(side)

    async def _tell(self, event: str, side: Side, kind: str = "", code: str = "") -> None:
        now = self._context.clock.now()
        await self._database.write(lambda tx: events.add_event(tx, now, event, side.value, kind, code))
        self._bell.ring("notify")


def _is_outage(error: MedmostError) -> bool:
    return isinstance(error, Transient) and error.code not in ANSWERED


def _silent(side: Side) -> Transient:
    return Transient("MM-SYS-DOWN", f"Система {side} не отвечает", f"{side} does not answer", arrived=False)


def _outage_over(tx: Transaction, side: Side) -> None:
    """What waited for the system is due, and kinds on trial have lived through one outage more."""
    wakeups.end(tx, side.value, [WaitReason.UNREACHABLE, *FAILED])
    trials.count_outage(tx, side)
