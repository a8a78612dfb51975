"""The order of work: retractions and bookings, then current changes, then history (rule: order-of-work).

Each delivery stores a *rank*, and a lower rank is sent first. The due deliveries of one kind and priority
form a *lane*. A claim takes deliveries from one lane, and `Rotation` selects that lane.
"""

from collections.abc import Collection, Iterable, Mapping, Sequence
from enum import IntEnum
from typing import Final, NamedTuple

from medmost.domain.horizon import DAY_SECONDS

RECENT_DAYS: Final = 90
"""The age of the history that is read and delivered before the rest."""
URGENT_RANK: Final = -1
FIRST_HISTORY_RANK: Final = 1000
"""A current change has the position of its kind as its rank, which is below this value."""
LAST_RANK: Final = 1_000_000
SHARED_CLAIM_INTERVAL: Final = 5
"""Every fifth claim goes to the lane that has waited longest, whatever its priority."""


class Priority(IntEnum):
    """The class of a delivery. The lowest value is sent first."""

    URGENT = 0
    CURRENT = 1
    RECENT_HISTORY = 2
    OLD_HISTORY = 3

    @property
    def is_history(self) -> bool:
        return self > Priority.CURRENT


def history_rank(at: float) -> int:
    """Return the rank of history from a Unix time. Each earlier day has a higher rank."""
    return max(FIRST_HISTORY_RANK, LAST_RANK - max(0, int(at // DAY_SECONDS)))


def last_rank(priority: Priority, now: float) -> int:
    """Return the highest rank that has a priority at the time `now`."""
    recent = history_rank(now - RECENT_DAYS * DAY_SECONDS)
    return (URGENT_RANK, FIRST_HISTORY_RANK - 1, recent, LAST_RANK)[priority]


def priority_of(rank: int, now: float) -> Priority:
    return next((priority for priority in Priority if rank <= last_rank(priority, now)), Priority.OLD_HISTORY)


class Lane(NamedTuple):
    """The due deliveries of one kind and priority, with the range of their ranks."""

    priority: Priority
    kind: str
    first_rank: int
    last_rank: int

    def contains(self, kind: str, rank: int) -> bool:
        return kind == self.kind and self.first_rank <= rank <= self.last_rank


def lane_of(rank: int, kind: str, now: float) -> Lane:
    """Return the lane that starts with a delivery."""
    priority = priority_of(rank, now)
    return Lane(priority, kind, rank, last_rank(priority, now))


class Rotation:
    """A round-robin scheduler with priorities, in which no lane starves."""

    def __init__(self) -> None:
        self._claim_count = 0
        self._waiting_since: dict[tuple[Priority, str], int] = {}  # the number of claims at that time

    @property
    def is_shared_claim(self) -> bool:
        """Whether the next claim ignores priorities."""
        return (self._claim_count + 1) % SHARED_CLAIM_INTERVAL == 0

    def order(self, lanes: Sequence[Lane], parents: Mapping[str, Collection[str]]) -> list[Lane]:
        """Sort lanes for the next claim. Lanes that have waited equally long retain their order.

        `parents` has the kinds that each kind refers to. They inherit its priority (rule: parents-first).
        """

        def key(lane: Lane) -> tuple[int, int]:
            if self.is_shared_claim:
                return self._since(lane), 0
            children = (other.priority for other in lanes if lane.kind in parents[other.kind])
            return min([lane.priority, *children]), self._since(lane)

        return sorted(lanes, key=key)

    def record(self, claimed: Lane, lanes: Iterable[Lane]) -> None:
        """Record a committed claim, and the lanes that were due."""
        history = {key: since for key, since in self._waiting_since.items() if key[0].is_history}
        self._waiting_since = history | {(lane.priority, lane.kind): self._since(lane) for lane in lanes}
        self._claim_count += 1
        self._waiting_since[claimed.priority, claimed.kind] = self._claim_count

    def _since(self, lane: Lane) -> int:
        """Return since when a lane has waited. History may have been hidden behind its kind's other lanes."""
        default = 0 if lane.priority.is_history else self._claim_count
        return self._waiting_since.get((lane.priority, lane.kind), default)
