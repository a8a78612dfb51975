"""Count the pairs that their channel never sends (rule: unsent-records-are-quiet), without decryption."""

from collections import Counter
from collections.abc import Mapping
from typing import Final

from medmost.domain.kinds import Kind
from medmost.domain.record import Side
from medmost.domain.states import PairState, Presence
from medmost.store.records import pairs, refs
from medmost.store.records.indexes import causes
from medmost.store.transaction import Transaction

SAMPLE_SIZE: Final = 1000
"""Beyond this number of bookings, the share of those that are in sync is an estimate."""
MAX_COUNTED_BOOKINGS: Final = 50_000
"""Beyond this number, the share of bookings among the newest visits is taken for that among all."""


def count_unsent(tx: Transaction, kind: Kind, by_state: Mapping[str, int]) -> Counter[str]:
    """Return how many of a kind's pairs in each state are never sent, and need no operator."""
    unsent = count_unlisted(tx, kind, by_state)
    if kind.has_unsent_records and (in_sync := by_state.get(PairState.IN_SYNC, 0)):
        unsent[PairState.IN_SYNC] = max(in_sync - _count_copies(tx, kind, in_sync), 0)
    return unsent


def count_unlisted(tx: Transaction, kind: Kind, by_state: Mapping[str, int]) -> Counter[str]:
    """Return the number of a kind's held pairs that have no task, by state."""
    held = Counter[str]({state: by_state.get(state, 0) for state in causes.STATES})
    if not (kind.has_unsent_records and kind.personal and held.total()):
        return Counter()
    return held - Counter(causes.count_by_state(tx, kind.name))


def _count_copies(tx: Transaction, kind: Kind, in_sync: int) -> int:
    """Return how many of the pairs in sync are bookings.

    A migration or a new link stores many of the clinic's visits at once, so a sample of all visits is skewed.
    """
    if kind.channel == "none":
        return 0
    states = refs.first_states(tx, kind.name, Side.GOSUSLUGI.value, SAMPLE_SIZE)
    if len(states) < SAMPLE_SIZE:
        return states.count(PairState.IN_SYNC)
    bookings = refs.count_up_to(tx, kind.name, Side.GOSUSLUGI.value, MAX_COUNTED_BOOKINGS)
    copies = bookings * states.count(PairState.IN_SYNC) // SAMPLE_SIZE
    if bookings < MAX_COUNTED_BOOKINGS:
        return copies
    query = pairs.state_query("g_presence", "id > 0", SAMPLE_SIZE, newest_first=True)
    newest = tx.execute(query, (kind.name, PairState.IN_SYNC.value))
    booked = [presence for (presence,) in newest if presence != Presence.NEVER]
    return max(copies, in_sync * len(booked) // SAMPLE_SIZE)
