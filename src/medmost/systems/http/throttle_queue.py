"""The queue in which requests wait while their system is throttled (rules: ask-for-less, order-of-work)."""

import asyncio
import math
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from itertools import count
from operator import attrgetter
from typing import Final

from medmost.domain.traffic.throttle import Throttle
from medmost.systems.clock import Clock
from medmost.systems.http.pacing import Caller

HEAD_START_SECONDS: Final = 30.0
"""How long a request must have waited to go before one of the next higher priority, so that none starves."""
RECHECK_SECONDS: Final = 1.0


def position_of(caller: Caller, since: float, *, is_write: bool = False) -> float:
    """Return the position of a request that has waited since a time. The lowest goes first.

    A delivery that has started goes first, because its search or guard read would otherwise be wasted. Its
    write goes before all reads, because an edit after the guard read would be overwritten.
    """
    if caller.delivery is not None and caller.has_called:
        return -math.inf if is_write else since - 4 * HEAD_START_SECONDS
    return _position_by_priority(caller, since)


def _position_by_priority(caller: Caller, since: float) -> float:
    if caller.is_urgent:
        return since - 3 * HEAD_START_SECONDS
    return since if caller.is_history else since - HEAD_START_SECONDS


@dataclass(eq=False)
class _Waiter:
    position: float
    rank: tuple[float, int] | None  # see `Caller.rank`
    wakeup: asyncio.Event


class ThrottleQueue:
    """The waiting requests of one system. `used_slots` returns the number of admitted ones."""

    def __init__(self, throttle: Throttle, clock: Clock, used_slots: Callable[[], int]) -> None:
        self._throttle = throttle
        self._clock = clock
        self._used_slots = used_slots
        self._waiters: list[_Waiter] = []
        self._numbers = count()
        self._admitted_at = -math.inf

    @property
    def has_waiters(self) -> bool:
        return bool(self._waiters)

    async def take(self, caller: Caller, position: float, until: float) -> bool:
        """Wait for the request's turn. Return False if it does not come before the monotonic time `until`."""
        wakeup = asyncio.Event()
        if caller.delivery is not None and caller.rank is None:
            caller.rank = (_position_by_priority(caller, self._clock.monotonic()), next(self._numbers))
        waiter = _Waiter(position, caller.rank if position > -math.inf else None, wakeup)
        self._insert(waiter)
        try:
            if self._delay(wakeup) > 0:
                with caller.waiting():
                    if not await self._wait(caller, wakeup, until):
                        return False
            self._admitted_at = self._clock.monotonic()
            return True
        finally:
            self._waiters.remove(waiter)
            self.wake()

    def _insert(self, waiter: _Waiter) -> None:
        """Add a waiter, and let the deliveries exchange their positions so that they finish in order.

        If all advanced together, their searches would be minutes old at the time of their writes. Other
        requests keep their positions, and so do not wait for whole deliveries.
        """
        self._waiters.append(waiter)
        deliveries = sorted((other for other in self._waiters if other.rank), key=attrgetter("rank"))
        positions = sorted(other.position for other in deliveries)
        for delivery, position in zip(deliveries, positions, strict=True):
            delivery.position = position
        self._waiters.sort(key=lambda other: (other.position, other.rank or ()))
        self.wake()

    def wake(self) -> None:
        if self._waiters:
            self._waiters[0].wakeup.set()

    def _delay(self, wakeup: asyncio.Event) -> float:
        """Return the seconds until a waiter's turn, or infinity if that depends on other requests."""
        now = self._clock.monotonic()
        if self._waiters[0].wakeup is not wakeup or self._used_slots() >= self._throttle.concurrency(now):
            return math.inf
        return self._admitted_at + 1 / self._throttle.rate(now) - now

    async def _wait(self, caller: Caller, wakeup: asyncio.Event, until: float) -> bool:
        while (delay := self._delay(wakeup)) > 0:
            seconds = min(delay, RECHECK_SECONDS, until - self._clock.monotonic())
            if seconds <= 0:
                return False
            if delay < math.inf:
                await self._clock.sleep(max(seconds, 0.0001))
            else:
                wakeup.clear()
                with suppress(TimeoutError):
                    async with asyncio.timeout(seconds):
                        await wakeup.wait()
            await caller.renew_lease()
        return True
