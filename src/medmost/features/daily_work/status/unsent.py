"""Count the pairs that their channel never sends (rule: unsent-records-are-quiet), without decryption."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping
from typing import Final

from medmost.domain.kinds import Kind
from medmost.domain.states import PairState, Presence
from medmost.store.records import causes, pairs
from medmost.store.transaction import Transaction

SAMPLE_SIZE: Final = 1000
"""Beyond this number of visits in sync, the share of those that the clinic has booked is an estimate."""


def count_unsent(tx: Transaction, kind: Kind, by_state: Mapping[str, int]) -> Counter[str]:
    """Return how many of a kind's pairs in each state are never sent, and need no operator."""
    unsent = count_unlisted(tx, kind, by_state)
    if kind.has_unsent_records and (in_sync := by_state.get(PairState.IN_SYNC, 0)):
        unsent[PairState.IN_SYNC] = round(in_sync * _share_without_copy(tx, kind))
    return unsent


def count_unlisted(tx: Transaction, kind: Kind, by_state: Mapping[str, int]) -> Counter[str]:
    """Return the number of a kind's held pairs that have no task, by state."""
    held = Counter[str]({state: by_state.get(state, 0) for state in causes.STATES})
    if not (kind.has_unsent_records and kind.personal and held.total()):
        return Counter()
    return held - Counter(causes.count_by_state(tx, kind.name))


def _share_without_copy(tx: Transaction, kind: Kind) -> float:
    if kind.channel == "none":
        return 1.0
    query = pairs.state_query("g_presence", "id > 0", SAMPLE_SIZE, newest_first=True)
    copies = [presence for (presence,) in tx.execute(query, (kind.name, PairState.IN_SYNC.value))]
    return copies.count(Presence.NEVER) / len(copies) if copies else 0.0
