"""Which due rows lie in the broker, and which of them are taken straight because it keeps silent.

A row is in the broker while it is due and `relayed_until` lies ahead. Whoever claims it clears the mark, so
that it is published anew when it falls due again. Rows are found by their state, never by "number greater
than the last one": a transaction that began earlier may commit later.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from medmost.store.records.deliveries import RELAY_SECONDS, Delivery, claim_where
from medmost.store.transaction import Transaction

OVERDUE_SECONDS = 5.0
"""A row due for so long is taken straight by who has nothing else to do: there may be no relay and no broker,
or the broker's reader was killed, and Kafka gives what that one read to nobody else before its session has
run out.
"""
_IS_DUE = "state || '' = 'due'"
"""For deliveries of known pairs. Written plainly, `state = 'due'` has SQLite read the whole backlog."""


def mark(tx: Transaction, side: str, kinds: Iterable[str], *, now: float, most: int) -> list[int]:
    """Pairs to be published, marked as in the broker: parents first, at most `most` at a time there."""
    room = most - in_broker(tx, side, now)
    chosen: list[int] = []
    for kind in kinds:
        if room <= len(chosen):
            break
        unmarked = "side = ? AND kind = ? AND (relayed_until IS NULL OR relayed_until <= ?)"
        query = (
            f"UPDATE delivery SET relayed_until = ? WHERE {_IS_DUE} AND {unmarked} AND pair IN (SELECT pair "  # noqa: S608  # constants
            f"FROM delivery WHERE state = 'due' AND {unmarked} ORDER BY rank, pair LIMIT ?) RETURNING pair"
        )
        values = (now + RELAY_SECONDS, side, kind, now, side, kind, now, room - len(chosen))
        chosen += sorted(row[0] for row in tx.execute(query, values).fetchall())
    return chosen


def unmark(tx: Transaction, side: str, pairs: Sequence[int]) -> None:
    """They did not get there."""
    tx.executemany(
        "UPDATE delivery SET relayed_until = NULL WHERE pair = ? AND side = ?",
        [(pair, side) for pair in pairs],
    )


def in_broker(tx: Transaction, side: str, now: float) -> int:
    query = "SELECT COUNT(*) FROM delivery WHERE side = ? AND relayed_until > ? AND state = 'due'"
    return int(tx.execute(query, (side, now)).fetchone()[0])


def to_publish(tx: Transaction, side: str, kinds: Iterable[str], now: float) -> bool:
    """Is there anything that `mark` would choose, or rows whose wait is over?"""
    query = (
        "SELECT 1 FROM delivery WHERE side = ? AND state = 'due' AND kind = ? AND "
        "(relayed_until IS NULL OR relayed_until <= ?) LIMIT 1"
    )
    if any(tx.execute(query, (side, kind, now)).fetchone() for kind in kinds):
        return True
    waits = "SELECT 1 FROM delivery WHERE state IN ('waiting', 'awaiting_answer') AND not_before <= ? LIMIT 1"
    return tx.execute(waits, (now,)).fetchone() is not None


def still_due(
    tx: Transaction, side: str, kinds: Iterable[str], pairs: Sequence[int]
) -> list[tuple[str, int]]:
    """Kind and pair of those that this side is behind for now, parents first.

    A doubled or old reference names none.
    """
    names = list(kinds)
    if not names or not pairs:
        return []
    query = (
        f"SELECT kind, pair FROM delivery WHERE {_IS_DUE} AND side = ? "  # noqa: S608  # only marks
        f"AND kind IN ({_marks(names)}) AND pair IN ({_marks(pairs)}) ORDER BY rank, pair"
    )
    return [(row[0], row[1]) for row in tx.execute(query, (side, *names, *pairs)).fetchall()]


def left_over(tx: Transaction, side: str, kind: str, *, now: float, limit: int) -> list[int]:
    """Due rows of a kind that the broker had time enough for."""
    if not limit:
        return []
    query = (
        "SELECT pair FROM delivery WHERE state = 'due' AND side = ? AND kind = ? AND not_before <= ? "
        "ORDER BY rank, pair LIMIT ?"
    )
    found = tx.execute(query, (side, kind, now - OVERDUE_SECONDS, limit))
    return [row[0] for row in found.fetchall()]


def take(tx: Transaction, side: str, pairs: Sequence[int], *, until: float) -> list[Delivery]:
    """Claims due rows of these pairs, as `deliveries.claim_where` does."""
    chosen = f"owed.{_IS_DUE} AND owed.side = ? AND owed.pair IN ({_marks(pairs)}) ORDER BY owed.pair"
    return claim_where(tx, chosen, (side, *pairs), until)


def _marks(values: Sequence[object]) -> str:
    return ",".join("?" * len(values))
