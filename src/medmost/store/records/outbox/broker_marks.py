"""Track which due deliveries are in the message broker, and find those to claim without it.

A delivery is in the broker while it is due and its `relayed_until` is in the future. Any other state clears
that column, so it is published again the next time it becomes due. Rows are selected by state, never by "ID
greater than the last one", because a transaction that started earlier may commit later.
"""

from collections.abc import Iterable, Sequence
from itertools import product

from medmost.domain.traffic.priorities import FIRST_HISTORY_RANK, LAST_RANK, Lane
from medmost.store.records.outbox.deliveries import RELAY_SECONDS, Delivery, claim_where, query_first_ranks
from medmost.store.transaction import Transaction

OVERDUE_SECONDS = 5.0
"""Time after which an idle worker claims a due delivery directly from the database.

The relay or the broker may be down. A consumer may also have been killed, and Kafka does not redeliver its
messages until its session times out.
"""
_IS_DUE = "state || '' = 'due'"
"""State condition for queries by pair ID. A plain `state = 'due'` makes SQLite scan the entire backlog."""


def mark_published(tx: Transaction, side: str, kinds: Iterable[str], *, now: float, limit: int) -> list[int]:
    """Mark due deliveries as published and return their pair IDs, with history last.

    At most `limit` deliveries for a side are in the broker at a time.
    """
    names = list(kinds)
    due = query_first_ranks(tx, side, names)() if names else []
    capacity = limit - count_published(tx, side, now)
    unmarked = "side = ? AND kind = ? AND rank <= ? AND (relayed_until IS NULL OR relayed_until <= ?)"
    query = (
        f"UPDATE delivery SET relayed_until = ? WHERE {_IS_DUE} AND side = ? AND pair IN (SELECT pair "
        f"FROM delivery WHERE state = 'due' AND {unmarked} ORDER BY rank, pair LIMIT ?) "
        "AND (relayed_until IS NULL OR relayed_until <= ?) RETURNING rank, pair"
    )
    marked: list[int] = []
    for max_rank, (first_rank, kind) in product((FIRST_HISTORY_RANK - 1, LAST_RANK), due):
        if first_rank <= max_rank and len(marked) < capacity:
            values = (now + RELAY_SECONDS, side, side, kind, max_rank, now, capacity - len(marked), now)
            marked += [pair for _, pair in sorted(tx.execute(query, values).fetchall())]
    return marked


def unmark_published(tx: Transaction, side: str, pairs: Sequence[int]) -> None:
    """Clear the published mark of deliveries that did not reach the broker."""
    tx.executemany(
        "UPDATE delivery SET relayed_until = NULL WHERE pair = ? AND side = ?",
        [(pair, side) for pair in pairs],
    )


def count_published(tx: Transaction, side: str, now: float) -> int:
    query = "SELECT COUNT(*) FROM delivery WHERE side = ? AND relayed_until > ? AND state = 'due'"
    return int(tx.execute(query, (side, now)).fetchone()[0])


def has_unpublished(tx: Transaction, side: str, kinds: Iterable[str], now: float) -> bool:
    """Return whether a due delivery is unpublished or the wait of any delivery has expired."""
    query = (
        "SELECT 1 FROM delivery WHERE side = ? AND state = 'due' AND kind = ? AND "
        "(relayed_until IS NULL OR relayed_until <= ?) LIMIT 1"
    )
    if any(tx.execute(query, (side, kind, now)).fetchone() for kind in kinds):
        return True
    expired_waits_query = (
        "SELECT 1 FROM delivery WHERE state IN ('waiting', 'awaiting_answer') AND not_before <= ? LIMIT 1"
    )
    return tx.execute(expired_waits_query, (now,)).fetchone() is not None


def still_due(
    tx: Transaction, side: str, kinds: Iterable[str], pairs: Sequence[int]
) -> list[tuple[str, int, int]]:
    """Return the kind, rank and ID of each given pair that has a due delivery to `side`, by rank.

    This filters out duplicate and stale broker messages.
    """
    kind_names = list(kinds)
    if not kind_names or not pairs:
        return []
    query = (
        f"SELECT kind, rank, pair FROM delivery WHERE {_IS_DUE} AND side = ? "
        f"AND kind IN ({_placeholders(kind_names)}) AND pair IN ({_placeholders(pairs)}) ORDER BY rank, pair"
    )
    return [(row[0], row[1], row[2]) for row in tx.execute(query, (side, *kind_names, *pairs)).fetchall()]


def overdue_ids(tx: Transaction, side: str, lane: Lane, *, now: float, limit: int) -> list[int]:
    """Return the IDs of pairs in a lane whose delivery has been due for at least `OVERDUE_SECONDS`.

    If a wait ended early, `not_before` is still in the future and the time since then is unknown, so the
    delivery counts as overdue.
    """
    query = (
        "SELECT pair FROM delivery WHERE state = 'due' AND side = ? AND kind = ? AND rank BETWEEN ? AND ? "
        "AND (not_before <= ? OR not_before > ?) ORDER BY rank, pair LIMIT ?"
    )
    rows = tx.execute(
        query, (side, lane.kind, lane.first_rank, lane.last_rank, now - OVERDUE_SECONDS, now, limit)
    )
    return [row[0] for row in rows.fetchall()]


def claim_pairs(tx: Transaction, side: str, pairs: Sequence[int], *, until: float) -> list[Delivery]:
    """Claim the due deliveries of the given pairs. See `deliveries.claim_where`."""
    condition = (
        f"owed.{_IS_DUE} AND owed.side = ? AND owed.pair IN ({_placeholders(pairs)}) ORDER BY owed.pair"
    )
    return claim_where(tx, condition, (side, *pairs), until)


def _placeholders(values: Sequence[object]) -> str:
    return ",".join("?" * len(values))
