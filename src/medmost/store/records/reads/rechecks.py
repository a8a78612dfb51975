"""The pairs that must be planned or read again at a certain time, even if neither record changes."""

from collections.abc import Sequence
from typing import Final

from medmost.store.transaction import Transaction

BATCH_SIZE: Final = 200


def add(tx: Transaction, pair: int, due_at: float, *, read: str = "") -> None:
    """Schedule a new plan for a pair or, if `read` names a side, a new read of its record there."""
    query = (
        "INSERT INTO pair_recheck (pair, side, due_at) VALUES (?,?,?) "
        "ON CONFLICT (pair, side) DO UPDATE SET due_at = excluded.due_at"
    )
    tx.execute(query, (pair, read, due_at))


def add_with_cause(tx: Transaction, kind: str, cause: str) -> None:
    """Schedule an immediate new plan for the pairs that are listed with a cause."""
    query = (
        "INSERT INTO pair_recheck (pair, side, due_at) SELECT pair, '', 0 FROM pair_cause "
        "WHERE kind = ? AND cause = ? ON CONFLICT (pair, side) DO UPDATE SET due_at = 0"
    )
    tx.execute(query, (kind, str(cause)))


def add_free_slots(tx: Transaction, spans: Sequence[tuple[str, int, int]]) -> None:
    """Schedule an immediate new plan for the free slots of each schedule between two Unix times."""
    query = (
        "INSERT INTO pair_recheck (pair, side, due_at) SELECT pair, '', 0 FROM offer "
        "WHERE kind = 'slot' AND under = ? AND at >= ? AND at < ? "
        "ON CONFLICT (pair, side) DO UPDATE SET due_at = 0"
    )
    tx.executemany(query, spans)


def take_due(tx: Transaction, now: float) -> list[tuple[int, str]]:
    """Delete the next batch of due entries, and return the pair ID and the side to read of each."""
    query = "SELECT pair, side FROM pair_recheck WHERE due_at <= ? ORDER BY due_at, pair LIMIT ?"
    entries = [(pair, side) for pair, side in tx.execute(query, (now, BATCH_SIZE))]
    if entries:
        tx.executemany("DELETE FROM pair_recheck WHERE pair = ? AND side = ?", entries)
    return entries
