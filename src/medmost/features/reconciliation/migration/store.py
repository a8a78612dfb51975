"""The count of a migration's recent deliveries."""

from collections.abc import Sequence
from typing import Final

from medmost.domain.traffic.priorities import FIRST_HISTORY_RANK, Priority, last_rank
from medmost.domain.wait_reasons import (
    CONSENT_WAIT_REASONS,
    TRIAL_WAIT_REASONS,
    WaitReason,
)
from medmost.store.transaction import Transaction

PAGE_SIZE: Final = 4000
_MIN_RANK: Final = -(2**62)
_PENDING: Final = ("due", "in_flight", "waiting", "awaiting_answer")
_HELD: Final = (
    *TRIAL_WAIT_REASONS,
    *CONSENT_WAIT_REASONS,
    WaitReason.HELD_FIELD,
    WaitReason.STOP,
    WaitReason.PARENT,
    WaitReason.PREVIOUS_HOLDER,
    WaitReason.FINAL,
)
"""The waits for a user or for another delivery. Like held records, they are not counted.

A document that awaits a signature or REMD is counted, because it is the ordinary way of every result.
"""


def count_recent(tx: Transaction, kinds: Sequence[str], read_at: float) -> int:
    """Count the pending deliveries to Gosuslugi, except for old history and changes after `read_at`."""
    return sum(_count_in_state(tx, kind, state, read_at) for kind in set(kinds) for state in _PENDING)


def _count_in_state(tx: Transaction, kind: str, state: str, read_at: float) -> int:
    """Count in pages, because a city's recent deliveries are too many for one statement."""
    following = (
        "FROM delivery WHERE state = ? AND side = 'gosuslugi' AND kind = ? AND rank <= ? "
        "AND (rank, pair) > (?, ?) ORDER BY rank, pair"
    )
    count_query = (
        f"SELECT COUNT(*) FROM (SELECT state, rank, first_at, reason, keeps_failing {following} "
        f"LIMIT {PAGE_SIZE}) AS page WHERE keeps_failing = 0 AND (rank >= ? OR first_at <= ?) "
        f"AND NOT (state = 'waiting' AND ({' OR '.join(['reason LIKE ?'] * len(_HELD))}))"
    )
    end_query = f"SELECT rank, pair {following} LIMIT 1 OFFSET {PAGE_SIZE - 1}"
    counted = (FIRST_HISTORY_RANK, read_at, *(f"{reason}%" for reason in _HELD))
    total = 0
    position: Sequence[int] | None = (_MIN_RANK, 0)
    while position is not None:
        page = (state, kind, last_rank(Priority.RECENT_HISTORY, read_at), *position)
        count = tx.execute(count_query, (*page, *counted))
        position = tx.execute(end_query, page).fetchone()
        total += count.fetchone()[0]
    return total
