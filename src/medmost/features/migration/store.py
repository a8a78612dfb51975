"""The count of a migration's recent deliveries."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from medmost.domain.traffic.priorities import FIRST_HISTORY_RANK, Priority, last_rank
from medmost.domain.wait_reasons import DOCUMENT_WAIT_REASONS, TRIAL_WAIT_REASONS, WaitReason
from medmost.store.transaction import Transaction

_HELD: Final = (
    *TRIAL_WAIT_REASONS,
    WaitReason.HELD_FIELD,
    WaitReason.STOP,
    WaitReason.PARENT,
    WaitReason.PREVIOUS_HOLDER,
    *DOCUMENT_WAIT_REASONS,
)
"""The waits for a user or for another delivery. Like held records, they are not counted."""


def count_recent(tx: Transaction, kinds: Sequence[str], read_at: float) -> int:
    """Count the pending deliveries to Gosuslugi, except for old history and changes after `read_at`."""
    query = (
        "SELECT COUNT(*) FROM delivery WHERE state IN ('due', 'in_flight', 'waiting', 'awaiting_answer') "
        f"AND side = 'gosuslugi' AND kind IN ({','.join('?' * len(kinds))}) "
        "AND rank <= ? AND (rank >= ? OR first_at <= ?) "
        f"AND NOT (state = 'waiting' AND ({' OR '.join(['reason LIKE ?'] * len(_HELD))}))"
    )
    ranks = (last_rank(Priority.RECENT_HISTORY, read_at), FIRST_HISTORY_RANK)
    values = (*kinds, *ranks, read_at, *(f"{reason}%" for reason in _HELD))
    return int(tx.execute(query, values).fetchone()[0])
