"""Load shedding for one process: new sessions are rejected so that the admitted citizens can finish.

The process is overloaded while several of the hub's requests wait too long for the database. That signal
alone comes too late, because citizens book long after their first request. So after an overload, sessions
are also admitted no faster than their bookings were seen to start.
"""

from __future__ import annotations

import asyncio
import math
from collections import deque
from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager
from typing import Final, TypeVar

from medmost.systems.soap.envelope import IncomingCall

T = TypeVar("T")
SLOW_TIME_FRACTION: Final = 1 / 5
"""A request is slow if it has waited for the database for this fraction of its response time."""
MIN_SLOW_REQUESTS: Final = 5
"""Fewer slow requests are no overload, so a quiet service rejects nothing while its database stalls."""
MAX_STARTING_CALLS: Final = 8
"""The calls that may queue for the write connection. The outcome of a call then waits for only these."""
MIN_SAMPLES: Final = 8
MAX_SAMPLES: Final = 64
ADMITTED_SHARE: Final = 0.85
"""The share of the measured capacity that is admitted right after an overload."""
SHARE_GROWTH_PER_SECOND: Final = 0.002
BURST_SECONDS: Final = 2.0
COUNT_DECAY_SECONDS: Final = 300.0
"""The period over which the number of sessions for each call is averaged. Many sessions book nothing."""


class Admission:
    """A queue for bookings and cancellations, and a token bucket for sessions that follows its capacity."""

    def __init__(self) -> None:
        self._slow_at: dict[object, float] = {}  # when each waiting request becomes slow, oldest first
        self._turns = asyncio.Semaphore(MAX_STARTING_CALLS)
        self._samples: deque[tuple[float, bool]] = deque(maxlen=MAX_SAMPLES)  # seconds, and whether served
        self._overloaded_at: float | None = None
        self._updated_at = -math.inf
        self._tokens = 0.0
        self._sessions = 0.0
        self._calls = 0.0

    def admit(self) -> bool:
        """Return whether a new session may start, and count it if so."""
        now = _now()
        elapsed = now - self._updated_at
        self._updated_at = now
        decay = math.exp(-elapsed / COUNT_DECAY_SECONDS)
        self._sessions *= decay
        self._calls *= decay
        if sum(at <= now for at in self._slow_at.values()) >= MIN_SLOW_REQUESTS:
            self._overloaded_at = now
            return False
        if (rate := self._sessions_per_second(now)) is not None:
            self._tokens = min(self._tokens + elapsed * rate, max(MAX_STARTING_CALLS, BURST_SECONDS * rate))
            if self._tokens < 1:
                return False
            self._tokens -= 1
        self._sessions += 1
        return True

    @contextmanager
    def waiting(self, call: IncomingCall) -> Iterator[None]:
        """Count a request as waiting for the database. A slow EMIAS is no overload."""
        key = object()
        self._slow_at[key] = _now() + SLOW_TIME_FRACTION * (call.until - call.since)
        try:
            yield
        finally:
            del self._slow_at[key]

    async def in_turn(
        self, call: IncomingCall, start: Callable[[], Awaitable[T]], is_served: Callable[[T], bool]
    ) -> T:
        """Start a booking or cancellation in its turn. Only a full queue reveals the capacity."""
        self._calls += 1
        is_full = self._turns.locked()
        with self.waiting(call):
            async with self._turns:
                started_at = _now()
                result = await start()
        if is_full:
            self._samples.append((_now() - started_at, is_served(result)))
        return result

    def _sessions_per_second(self, now: float) -> float | None:
        """Return the limit for new sessions, or None if no overload has shown what the process can serve."""
        served = sum(is_served for _, is_served in self._samples)
        seconds = sum(seconds for seconds, _ in self._samples)
        if self._overloaded_at is None or served < MIN_SAMPLES or not seconds or self._calls < 1:
            return None
        calls_per_second = MAX_STARTING_CALLS * served / seconds  # Little's law
        share = ADMITTED_SHARE + SHARE_GROWTH_PER_SECOND * (now - self._overloaded_at)
        return share * calls_per_second * max(1.0, self._sessions) / self._calls


def _now() -> float:
    return asyncio.get_running_loop().time()
