"""Share one process's connections to EMIAS among the bookings of all clinics.

A booking holds a connection for all of its calls. It starts immediately if a connection is free. Otherwise,
it waits only as long as it can still finish, because EMIAS would create a visit for a rejected citizen.
"""

import asyncio
import math
from collections import Counter, deque
from collections.abc import Awaitable, Callable, Iterable
from dataclasses import dataclass, field
from itertools import islice
from typing import Final

from medmost.domain.traffic.bulkheads import BASE_SHARE_DIVISOR

MEMORY_SECONDS: Final = 60.0
"""The time after a clinic's last booking for which its response times are used."""
CLINIC_SAMPLES: Final = 3
SHARED_SAMPLES: Final = 8
"""The latest bookings of one clinic, and of all clinics, from which the next one's duration is predicted."""
SAFETY_FACTOR: Final = 4 / 3
MIN_TIMEOUTS: Final = 3
"""A clinic hangs if this many consecutive bookings got no response in time."""
FULL_SECONDS: Final = 8.0
"""The time for which the connections count as full after a booking has completed while they were."""
STILL_FULL_SHARE: Final = 3 / 4
"""The share of full connections that must stay in use. Rejecting sessions frees some of them."""


@dataclass
class _Clinic:
    durations: deque[float] = field(default_factory=lambda: deque(maxlen=CLINIC_SAMPLES))
    timeouts: int = 0
    seen_at: float = 0.0


@dataclass(eq=False)
class Turn:
    """A request for a connection. `clinic` is None for a cancellation, which never waits."""

    clinic: str | None
    until: float
    is_granted: bool = False
    decided: asyncio.Event = field(default_factory=asyncio.Event)


class Connections:
    """A concurrency limit with a bulkhead for each clinic. Times are on the event loop's clock.

    A clinic that hangs gets a fifth of the connections. Any other clinic may use all of them, but leaves a
    fifth if citizens are also booking elsewhere. A released connection goes to the clinic that has fewest.
    """

    def __init__(self, count: int) -> None:
        self.count = count
        self._reserve = max(1, count // BASE_SHARE_DIVISOR)
        self._used: Counter[str | None] = Counter()
        self._waiting: list[Turn] = []
        self._clinics: dict[str, _Clinic] = {}  # the least recently seen comes first
        self._completed: deque[tuple[str, float]] = deque(maxlen=2 * max(count, SHARED_SAMPLES))
        self._completed_at = -math.inf
        self._full_at = -math.inf

    async def take(self, clinic: str | None, seconds_left: float) -> Turn:
        """Wait for a connection. The turn is not granted if the booking could not finish in time."""
        turn = Turn(clinic, _now() + seconds_left)
        if clinic is not None:
            self._touch(clinic)
        if clinic is None or self._has_room(clinic):
            self._grant(turn)
            return turn
        self._waiting.append(turn)
        try:
            async with asyncio.timeout_at(self._last_start(turn)):
                await turn.decided.wait()
        except TimeoutError:
            pass
        except asyncio.CancelledError:
            self.release(turn)
            raise
        finally:
            self._waiting.remove(turn)
        return turn

    def release(self, turn: Turn) -> None:
        """Pass a turn's connection on, if it still has one."""
        turn.decided.set()
        if not turn.is_granted:
            return
        turn.is_granted = False
        self._used -= Counter([turn.clinic])
        while ready := [w for w in self._waiting if not w.decided.is_set() and self._has_room(w.clinic)]:
            first = min(ready, key=lambda waiting: self._used[waiting.clinic])
            if _now() < self._last_start(first):
                self._grant(first)
            first.decided.set()

    async def send[T](self, turn: Turn, calls: Awaitable[T], has_responded: Callable[[T], bool]) -> T:
        """Make the calls of a granted turn, measure them, and release its connection."""
        started_at = _now()
        try:
            result = await calls
            self._record(turn, started_at, has_responded=has_responded(result))
            return result
        finally:
            self.release(turn)

    def is_responding(self, clinic: str) -> bool:
        """Return whether bookings complete, so that a lack of connections is an overload and no outage."""
        return _now() - self._completed_at <= FULL_SECONDS and not self._is_hanging(clinic)

    def expected_seconds(self, clinic: str | None) -> float:
        """Predict the duration of a booking. Slow responses of two clinics are expected of all clinics."""
        if clinic is None:
            return 0.0
        slowest: dict[str, float] = {}
        for name, seconds in islice(reversed(self._completed), SHARED_SAMPLES):
            slowest[name] = max(seconds, slowest.get(name, 0.0))
        own = self._clinics.get(clinic, _Clinic()).durations
        return max([0.0, *own, *sorted(slowest.values())[-2:-1]])

    def seconds_per_booking(self) -> float:
        """Return the time that an average booking takes of all connections, or 0 unless they are full."""
        if _now() - self._full_at > FULL_SECONDS or self._used.total() < self.count / 2:
            return 0.0
        by_clinic: dict[str, float] = {}
        for clinic, seconds in self._completed:
            by_clinic[clinic] = by_clinic.get(clinic, 0.0) + seconds
        return _leveled_sum(by_clinic.values()) / len(self._completed) / self.count

    def _is_hanging(self, clinic: str | None) -> bool:
        return clinic in self._clinics and self._clinics[clinic].timeouts >= MIN_TIMEOUTS

    def _has_room(self, clinic: str | None) -> bool:
        if self._is_hanging(clinic):
            limit = self._reserve
        else:
            limit = self.count if len(self._clinics) == 1 else max(1, self.count - self._reserve)
        return self._used.total() < self.count and self._used[clinic] < limit

    def _last_start(self, turn: Turn) -> float:
        return turn.until - SAFETY_FACTOR * self.expected_seconds(turn.clinic)

    def _grant(self, turn: Turn) -> None:
        turn.is_granted = True
        self._used[turn.clinic] += 1

    def _record(self, turn: Turn, started_at: float, *, has_responded: bool) -> None:
        """Record a booking's duration. A quick failure, as in an outage, holds no connection for long."""
        now = _now()
        seconds = now - started_at
        if turn.clinic is None or not (has_responded or seconds >= (turn.until - started_at) / 2):
            return
        clinic = self._touch(turn.clinic)
        clinic.durations.append(seconds)
        clinic.timeouts = 0 if has_responded else clinic.timeouts + 1
        if has_responded:
            self._completed_at = now
            self._completed.append((turn.clinic, seconds))
            share = STILL_FULL_SHARE if now - self._full_at <= FULL_SECONDS else 1
            is_shared = _leveled_sum(self._used.values()) >= STILL_FULL_SHARE * self.count
            if is_shared and self._used.total() >= share * self.count:
                self._full_at = now

    def _touch(self, name: str) -> _Clinic:
        """Return a clinic's state, and evict the clinics without recent bookings."""
        now = _now()
        while (oldest := next(iter(self._clinics), None)) is not None:
            if now - self._clinics[oldest].seen_at <= MEMORY_SECONDS:
                break
            del self._clinics[oldest]
        if not self._clinics:
            self._completed.clear()
            self._full_at = -math.inf
        clinic = self._clinics[name] = self._clinics.pop(name, _Clinic())
        clinic.seen_at = now
        return clinic


def _leveled_sum(amounts: Iterable[float]) -> float:
    """Add up what the clinics use. The largest counts like the next one, so that it alone limits no other."""
    others = sorted(amounts)[:-1]
    return sum(others + others[-1:])


def _now() -> float:
    return asyncio.get_running_loop().time()
