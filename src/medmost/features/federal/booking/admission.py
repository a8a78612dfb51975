"""Load shedding for one process: new sessions are rejected so that the admitted citizens can finish.

The process is overloaded while several of the hub's requests wait too long for the database. That signal
alone comes too late, because citizens book long after their first request. So after an overload, sessions
are also admitted no faster than their requests were seen to be served.

The same applies while the connections to EMIAS are full of bookings that complete.
"""

import asyncio
import math
from collections import deque
from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from statistics import fmean
from typing import Final

from medmost.features.federal.booking.connections import Connections
from medmost.systems.soap.envelope import IncomingCall

SLOW_TIME_FRACTION: Final = 1 / 5
"""A request is slow if it has waited for the database for this fraction of its response time."""
STALL_SECONDS: Final = 0.75
"""A connection that finishes no request for this long has stalled. One stall is no overload."""
MIN_SLOW_REQUESTS: Final = 5
"""Fewer slow requests are no overload, so a quiet service rejects nothing while its database is slow."""
MAX_RUNNING_QUERIES: Final = 3
"""The queries that may queue for the read connection. A booking's own reads then wait for only these."""
MAX_STARTING_CALLS: Final = 8
"""The calls that may queue for the write connection. The outcome of a call then waits for only these."""
MIN_SAMPLES: Final = 8
MAX_SAMPLES: Final = 100
RECOVERY_SECONDS: Final = 30.0
"""The time after an overload in which the admitted citizens have yet to bring the load back."""
RECENT_REQUESTS: Final = 20
MAX_CONTENTION: Final = 2.0
"""A request is assumed to take at most this many times as long in a full queue as the recent ones took."""
ADMITTED_SHARE: Final = 0.85
"""The share of the measured capacity that is admitted right after an overload."""
CONNECTIONS_SHARE: Final = 0.9
"""The share of the capacity of full connections that is admitted, so that few bookings find none free."""
NEW_SESSION_SECONDS: Final = 10.0
"""The age below which a session has had no time to book, so that it does not count as booking nothing."""
SHARE_GROWTH_PER_SECOND: Final = 0.002
BURST_SECONDS: Final = 2.0
COUNT_DECAY_SECONDS: Final = 300.0
"""The period over which the requests of a session are averaged. Many sessions book nothing."""


@dataclass(eq=False)
class _Wait:
    since: float
    slow_after: float
    longest_stall: float = 0.0


class _Waits:
    """The requests that are waiting for one database connection."""

    def __init__(self) -> None:
        self._waits: set[_Wait] = set()
        self._finished_at = -math.inf

    @contextmanager
    def of(self, call: IncomingCall) -> Iterator[None]:
        """Count a request as waiting. A slow EMIAS is no overload, so the block must not include it."""
        self._waits.add(own := _Wait(_now(), SLOW_TIME_FRACTION * (call.until - call.since)))
        try:
            yield
        finally:
            self._waits.remove(own)
            now = _now()
            for wait in self._waits:
                wait.longest_stall = self._longest_stall(wait, now)
            self._finished_at = now

    def count_slow(self, now: float) -> int:
        return sum(
            now - wait.since - self._longest_stall(wait, now) >= wait.slow_after for wait in self._waits
        )

    def _longest_stall(self, wait: _Wait, now: float) -> float:
        seconds = now - max(wait.since, self._finished_at)
        return max(wait.longest_stall, seconds if seconds >= STALL_SECONDS else 0.0)


class _Queue:
    """A concurrency limit that measures its own capacity whenever it is full."""

    def __init__(self, slots: int) -> None:
        self._slots = slots
        self._turns = asyncio.Semaphore(slots)
        self._samples: deque[tuple[float, bool]] = deque(maxlen=MAX_SAMPLES)  # seconds, and whether served
        self._recent: deque[float] = deque(maxlen=RECENT_REQUESTS)  # seconds, without the time in the queue
        self._finished_at = -math.inf
        self.arrivals = 0.0

    async def run[T](self, work: Callable[[], Awaitable[T]], is_served: Callable[[T], bool]) -> T:
        self.arrivals += 1
        is_full = self._turns.locked()
        async with self._turns:
            started_at = _now()
            result = await work()
        now = _now()
        if is_full:
            self._samples.append((now - started_at, is_served(result)))
        if is_served(result):
            self._recent.append(now - max(started_at, self._finished_at))
            self._finished_at = now
        return result

    def seconds_for_arrivals(self, may_have_recovered: bool) -> float:
        """Return the time that all counted arrivals take by Little's law, or 0 if it is unknown.

        A queue that is no longer full takes no samples, so the recent requests limit the result. Otherwise,
        the capacity of a database that was slow for a while would stay in force after it has recovered.
        """
        served = sum(is_served for _, is_served in self._samples)
        if served < MIN_SAMPLES:
            return 0.0
        each = sum(seconds for seconds, _ in self._samples) / served / self._slots
        if may_have_recovered:
            each = min(each, MAX_CONTENTION * fmean(self._recent))
        return self.arrivals * each


class Admission:
    """Queues for the hub's requests, and a token bucket for sessions that follows their capacity."""

    def __init__(self, connections: int) -> None:
        self.connections = Connections(connections)
        self._queries = _Queue(MAX_RUNNING_QUERIES)
        self._calls = _Queue(MAX_STARTING_CALLS)
        self.reads = _Waits()
        self.writes = _Waits()
        self._overloaded_at: float | None = None
        self._updated_at = -math.inf
        self._tokens = 0.0
        self._sessions = 0.0
        self._new_sessions = 0.0

    def admit(self) -> bool:
        """Return whether a new session may start, and count it if so."""
        now = _now()
        elapsed = now - self._updated_at
        self._updated_at = now
        decay = math.exp(-elapsed / COUNT_DECAY_SECONDS)
        self._sessions *= decay
        self._new_sessions *= math.exp(-elapsed / NEW_SESSION_SECONDS)
        self._queries.arrivals *= decay
        self._calls.arrivals *= decay
        if self.reads.count_slow(now) + self.writes.count_slow(now) >= MIN_SLOW_REQUESTS:
            self._overloaded_at = now
            return False
        rate = min(self._database_limit(now), self._connections_limit())
        if rate == math.inf:
            self._tokens = MAX_STARTING_CALLS
        else:
            self._tokens = min(self._tokens + elapsed * rate, max(MAX_STARTING_CALLS, BURST_SECONDS * rate))
            if self._tokens < 1:
                return False
            self._tokens -= 1
        self._sessions += 1
        self._new_sessions += 1
        return True

    async def query[T](self, call: IncomingCall, read: Callable[[], Awaitable[T]]) -> T:
        """Run a read in its turn."""
        with self.reads.of(call):
            return await self._queries.run(read, lambda _: True)

    async def start_call[T](
        self, call: IncomingCall, start: Callable[[], Awaitable[T]], is_served: Callable[[T], bool]
    ) -> T:
        """Start a booking or cancellation in its turn. One that came too late is not served."""
        with self.writes.of(call):
            return await self._calls.run(start, is_served)

    def _connections_limit(self) -> float:
        """Return the sessions per second that the connections allow. It is infinite unless they are full."""
        seconds = self._calls.arrivals * self.connections.seconds_per_booking()
        sessions = max(1.0, self._sessions - self._new_sessions, min(self._sessions, self._calls.arrivals))
        return CONNECTIONS_SHARE * sessions / seconds if seconds else math.inf

    def _database_limit(self, now: float) -> float:
        """Return the sessions per second that the database allows. It is infinite before an overload."""
        if self._overloaded_at is None:
            return math.inf
        elapsed = now - self._overloaded_at
        queues = self._queries, self._calls
        seconds = max(queue.seconds_for_arrivals(elapsed > RECOVERY_SECONDS) for queue in queues)
        share = ADMITTED_SHARE + SHARE_GROWTH_PER_SECOND * elapsed
        return share * max(1.0, self._sessions) / seconds if seconds else math.inf


def _now() -> float:
    return asyncio.get_running_loop().time()
