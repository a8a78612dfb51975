"""Keeps the requests that are claimed and those that are on the wire, and says which may leave next.

A commit takes as long as many a request does. So that no connection waits for one, requests are claimed ahead
(`SlotsSnapshot.room`), and each leaves as soon as its kind has a free connection.
"""

from __future__ import annotations

from collections import Counter, deque
from collections.abc import Iterable, Iterator

from medmost.domain.bulkheads import AT_HAND, Bulkheads, SlotsSnapshot
from medmost.sync.outbound.send import Request


class SendSlots:
    """Keeps the requests of one side: up to `number` in flight, and several times as many that lie ready."""

    def __init__(self, number: int) -> None:
        self._number = number
        self._places = Bulkheads(number)
        self._ready: dict[str, deque[Request]] = {}
        self._flying: dict[int, tuple[Request, float]] = {}  # pair -> what left, and when
        self._patients: Counter[bytes] = Counter()

    def __len__(self) -> int:
        return len(self._flying) + sum(map(len, self._ready.values()))

    def room(self) -> int:
        """Returns how many more requests to claim; 0 where they are too few to be worth a commit."""
        room = AT_HAND * self._number - len(self)
        return room if room >= self._number else 0

    def wire(self) -> SlotsSnapshot:
        """Returns a snapshot of the connections for a claim, which runs on another thread."""
        ready = {kind: len(flights) for kind, flights in self._ready.items()}
        return SlotsSnapshot(self._places.snapshot(), ready, dict(self._patients))

    def tokens(self) -> dict[int, int]:
        """Returns the pairs that have a request here, each with its token."""
        flying = [flight for flight, _ in self._flying.values()]
        return {
            flight.pair: flight.token for flights in (flying, *self._ready.values()) for flight in flights
        }

    def claimed(self, flights: Iterable[Request]) -> None:
        for flight in flights:
            self._ready.setdefault(flight.kind, deque()).append(flight)
            if flight.patient is not None:
                self._patients[flight.patient] += 1

    def leaving(self, now: float) -> Iterator[Request]:
        """Yields the requests that may leave now, and gives each its connection."""
        for kind in list(self._ready):
            flights, others = self._ready[kind], self._places.others(kind, self._ready)
            while flights and len(self._flying) < self._number and self._places.free(kind, others, now) > 0:
                flight = flights.popleft()
                self._places.leave(kind, now)
                self._flying[flight.pair] = flight, now
                yield flight
            if not flights:
                del self._ready[kind]

    def landed(self, flight: Request, now: float) -> None:
        _, left = self._flying.pop(flight.pair)
        self._places.land(flight.kind, left, now)
        self._forget(flight)

    def give_back(self, now: float, *, all_of_them: bool = False) -> list[Request]:
        """Returns requests that must not leave after all: their kind is slow now, others need room."""
        late = [kind for kind in self._ready if all_of_them or self._places.late(kind, now)]
        given = [flight for kind in late for flight in self._ready.pop(kind)]
        for flight in given:
            self._forget(flight)
        return given

    def _forget(self, flight: Request) -> None:
        if flight.patient is not None:
            self._patients[flight.patient] -= 1
            if not self._patients[flight.patient]:
                del self._patients[flight.patient]
