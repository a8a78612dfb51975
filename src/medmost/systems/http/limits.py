"""Whether and when a call may leave: breaker, calls a minute, calls on the wire, a wished pause."""

from __future__ import annotations

import asyncio
import math
from collections.abc import Callable, Mapping
from contextlib import AbstractContextManager
from contextvars import ContextVar
from typing import Literal

from medmost.domain.rate_limits import (
    Breaker,
    BreakerRules,
    BreakerState,
    CallWindow,
    Purpose,
    SharedWindow,
    Traffic,
)
from medmost.domain.record import Side
from medmost.systems.clock import Clock
from medmost.systems.error_mapping import crowded, limited, paused
from medmost.systems.http.context_vars import holding

Operation = Literal["read", "write", "auth", "orders"]
"""Classes of calls that fail on their own: a dead token or write service must not close reading."""

PURPOSE: ContextVar[Purpose] = ContextVar("purpose", default="sync")
"""What the calls of this task are for; whoever starts them says so.

One retry layer: only a delivery repeats.
"""
LAST_MOMENT: ContextVar[float] = ContextVar("last_moment", default=math.inf)
"""Calls of this task end by this monotonic moment: nobody waits for them any longer."""
BARE_LIMIT_CAP = 60.0
"""Seconds: 429 without Retry-After doubles the pause up to this."""
OPERATIONS: tuple[Operation, ...] = ("read", "write", "auth", "orders")


def calling_for(purpose: Purpose) -> AbstractContextManager[None]:
    """Calls of this task are for `purpose` until the block ends."""
    return holding(PURPOSE, purpose)


def ending_by(moment: float) -> AbstractContextManager[None]:
    """Calls of this task end by `moment` (monotonic). One that has not left by then does not leave."""
    return holding(LAST_MOMENT, moment)


class CallLimits:
    """All limits of one system. `per_operation` adds a limit per minute to one class of calls.

    `among`: how many processes have the limit per minute in common; each keeps to its share. `kept`: so many
    of the calls at once are for those for which a person waits, so that a backlog of slow ones holds up
    nobody.
    """

    def __init__(
        self,
        side: Side,
        clock: Clock,
        *,
        per_minute: int,
        in_flight: int,
        per_operation: Mapping[Operation, int] | None = None,
        rules: BreakerRules | None = None,
        among: Callable[[], int] = lambda: 1,
        kept: int = 0,
    ) -> None:
        self._side = side
        self._clock = clock
        self._breakers = {operation: Breaker(rules) for operation in OPERATIONS}
        self._calls, self._per_minute, self._among = SharedWindow(per_minute), per_minute, among
        self._bare: dict[Operation, float] = {}
        self.traffic = Traffic()
        self._per_operation = dict(per_operation or {})
        self._windows = {name: CallWindow(limit) for name, limit in self._per_operation.items()}
        self._slots = asyncio.Semaphore(in_flight)
        self._ordinary = asyncio.Semaphore(max(1, in_flight - kept)) if kept else None
        self._later: dict[Operation, float] = {}

    async def enter(self, operation: Operation, until: float) -> Breaker:
        """Room for one call before the monotonic moment `until`;
        raises a Transient that did not arrive without it.

        The caller records the call's end at the breaker it gets, and gives the room back by `leave`.
        """
        self._heed(operation)
        now = self._clock.monotonic()
        breaker = self._breakers[operation]
        if PURPOSE.get() == "retry" and not self.traffic.may_retry(now):
            raise crowded(self._side)
        if not breaker.allow(now):
            raise paused(self._side, breaker.pause_left(now))
        try:
            await self.room(operation, until)
            await self._slot(until)
            try:
                await self._turn(operation, until)
                self._heed(operation)  # the system may have said "later" while this call waited its turn
            except BaseException:
                self.leave()
                raise
        except BaseException:
            breaker.forget()
            raise
        return breaker

    async def room(self, operation: Operation, until: float = math.inf) -> None:
        """Waits until the limit that this class of calls has for itself lets one more pass.

        A call that waits here takes no place on the wire from the other classes. Raises a Transient where
        that lasts beyond `until`.
        """
        own = self._own_window(operation)
        while own is not None and (wait := own.wait(now := self._clock.monotonic())) > 0:
            if now + wait >= until:
                raise crowded(self._side)
            await self._clock.sleep(wait)

    def _own_window(self, operation: Operation) -> CallWindow | None:
        own = self._windows.get(operation)
        if own is not None:
            own.limit = max(1, self._per_operation[operation] // self._among())
        return own

    def leave(self) -> None:
        """A call that entered is off the wire."""
        self._slots.release()
        if self._ordinary is not None and PURPOSE.get() != "interactive":
            self._ordinary.release()

    def _heed(self, operation: Operation) -> None:
        """Raises a Transient while the system wants to hear nothing of this class."""
        now = self._clock.monotonic()
        if (wait := self._later.get(operation, now) - now) > 0:
            raise limited(self._side, wait)

    def recovered(self) -> None:
        """One class of calls came back after its breaker had opened: the others need not wait any longer."""
        now = self._clock.monotonic()
        self.traffic.forget()
        for breaker in self._breakers.values():
            breaker.allow_probe(now)

    def ended(self, operation: Operation, ok: bool) -> None:
        """A call that was sent has ended, well or not."""
        self.traffic.note(self._clock.monotonic(), ok, PURPOSE.get() == "retry")
        if ok:
            self._bare.pop(operation, None)

    def overloaded(self) -> bool:
        """Tells whether more than one call in twenty fails."""
        calls, failures, _ = self.traffic.last_minute(self._clock.monotonic())
        return calls >= Traffic.LEAST and failures > 0.05 * calls

    def put_off(self, operation: Operation, seconds: float | None) -> None:
        """The system said 429: this class of calls waits, so that each of them need not hear it.

        Without a time of the system's own each further refusal doubles the pause.
        """
        if seconds is None:
            seconds = self._bare[operation] = min(2 * self._bare.get(operation, 0.5), BARE_LIMIT_CAP)
        until = self._clock.monotonic() + seconds
        self._later[operation] = max(until, self._later.get(operation, until))  # answers overtake one another

    def allow(self, per_minute: int) -> None:
        """So many calls a minute from now on."""
        self._per_minute = per_minute

    def calls_per_minute(self) -> int:
        return self._calls.calls(self._clock.monotonic())

    def repeats_per_minute(self) -> int:
        return self.traffic.last_minute(self._clock.monotonic())[2]

    def state(self) -> BreakerState:
        """The worst state among the breakers."""
        now = self._clock.monotonic()
        states = {breaker.state(now) for breaker in self._breakers.values()}
        return "open" if "open" in states else "half-open" if "half-open" in states else "closed"

    async def _slot(self, until: float) -> None:
        """Waits for a place on the wire. Raises a Transient where none gets free in time."""
        ordinary = self._ordinary if PURPOSE.get() != "interactive" else None
        if ordinary is not None:
            await self._place(ordinary, until)
        try:
            await self._place(self._slots, until)
        except BaseException:
            if ordinary is not None:
                ordinary.release()
            raise

    async def _place(self, places: asyncio.Semaphore, until: float) -> None:
        if not places.locked():  # a timer for each call that need not wait costs a tenth of the call
            await places.acquire()
            return
        try:
            async with asyncio.timeout(max(until - self._clock.monotonic(), 0.0)):
                await places.acquire()
        except TimeoutError:
            raise crowded(self._side) from None

    async def _turn(self, operation: Operation, until: float) -> None:
        own, purpose = self._own_window(operation), PURPOSE.get()
        self._calls.limit = max(1, self._per_minute // self._among())
        while True:
            now = self._clock.monotonic()
            wait = max(self._calls.wait(purpose, now), own.wait(now) if own is not None else 0.0)
            if wait <= 0:
                break
            if now + wait >= until:
                raise crowded(self._side)
            await self._clock.sleep(wait)
        self._calls.take(purpose, now)
        if own is not None:
            own.take(now)
