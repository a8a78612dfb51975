"""The deliveries that wait because their patient has the maximum number of requests in flight.

Such a delivery is postponed once, and is made due when the patient has a free slot, so its cost does not
depend on the length of the patient's history. The queues exist only in memory. If the process exits, the
deliveries become due at their stored times, which are spread out.
"""

from collections import OrderedDict
from collections.abc import Callable, Iterable, Sequence
from itertools import islice
from typing import NamedTuple

from medmost.domain.wait_reasons import WaitReason
from medmost.store.transaction import Transaction, query_in


class Turn(NamedTuple):
    """A delivery that waits for a free slot of its patient."""

    patient: bytes
    pair: int
    is_history: bool


class PatientTurns:
    """A queue of pair IDs for each patient, with history last. A pair stays until a worker has claimed it."""

    def __init__(self) -> None:
        self._queues: dict[bytes, OrderedDict[int, bool]] = {}  # pair ID -> whether it is history
        self._patients: dict[int, bytes] = {}

    def lengths(self) -> dict[bytes, int]:
        return {patient: len(queue) for patient, queue in self._queues.items()}

    def next_pairs(
        self, free_slots: Callable[[bytes], int], free_current_slots: Callable[[bytes], int] = lambda _: 0
    ) -> list[int]:
        """Return the pairs whose turn has come. Current changes may have more free slots than history."""
        pairs: list[int] = []
        for patient, queue in self._queues.items():
            current_count = list(islice(queue.values(), free_current_slots(patient))).count(False)
            pairs += islice(queue, max(free_slots(patient), current_count))
        return pairs

    def update(self, claimed: Iterable[int], postponed: Iterable[Turn]) -> None:
        """Apply a committed claim. `claimed` includes the pairs that it postponed."""
        for pair in claimed:
            if (patient := self._patients.pop(pair, None)) is not None:
                del self._queues[patient][pair]
                if not self._queues[patient]:
                    del self._queues[patient]
        for patient, pair, is_history in postponed:
            self._queues.setdefault(patient, OrderedDict())[pair] = is_history
            self._queues[patient].move_to_end(pair, last=is_history)
            self._patients[pair] = patient


def start_turns(tx: Transaction, side: str, pairs: Sequence[int]) -> tuple[bool, set[int]]:
    """Make the deliveries of these pairs due if they still wait for their turn.

    Return whether any became due, and the pairs that no longer need a turn, such as those of another worker.
    """
    # The concatenations make SQLite look up the pairs instead of scanning all deliveries in a state.
    query = (
        "UPDATE delivery SET state = 'due' WHERE (pair, side) IN (SELECT pair, side FROM delivery "
        "WHERE side || '' = ? AND state || '' = 'waiting' AND reason = ? AND pair IN (?…) "
        "/*+ FOR UPDATE SKIP LOCKED */) RETURNING pair"
    )
    started = {pair for (pair,) in query_in(tx, query, (side, WaitReason.TURN), pairs)}
    others = set(pairs) - started
    query = "SELECT pair FROM delivery WHERE side || '' = ? AND state || '' = 'due' AND pair IN (?…)"
    return bool(started), others - {pair for (pair,) in query_in(tx, query, (side,), sorted(others))}
