"""The index of the pairs whose clinic record has an open suspicion (`domain.reads.rereads`)."""

from collections.abc import Iterable, Sequence
from typing import NamedTuple

from medmost.store.records.pairs import PairRow
from medmost.store.transaction import Transaction, query_in

_COLUMNS = "pair, kind, due_at, opened_at, stated_seconds, is_listed"
# A cross join makes SQLite start with the small table.
_WITH_PAIRS = "pair_suspicion CROSS JOIN pair WHERE pair.id = pair_suspicion.pair"


class Entry(NamedTuple):
    pair: int
    ref: str
    opened_at: float


def index(tx: Transaction, rows: Iterable[PairRow]) -> None:
    """Update the index before pairs are saved. Unchanged suspicions cost no statement."""
    changed = [row for row in rows if row.pair.reads.suspicion != row.indexed_suspicion]
    if not changed:
        return
    delete(tx, [row.pair.id for row in changed])
    values = [
        (
            row.pair.id,
            row.pair.kind,
            suspicion.due_at,
            suspicion.opened_at,
            suspicion.stated_seconds,
            int(suspicion.is_listed),
        )
        for row in changed
        if (suspicion := row.pair.reads.suspicion) is not None
    ]
    if values:
        tx.executemany(f"INSERT INTO pair_suspicion ({_COLUMNS}) VALUES (?,?,?,?,?,?)", values)
    for row in changed:
        row.indexed_suspicion = row.pair.reads.suspicion


def delete(tx: Transaction, ids: Sequence[int]) -> None:
    query_in(tx, "DELETE FROM pair_suspicion WHERE pair IN (?…)", (), ids)


def among(tx: Transaction, ids: Sequence[int]) -> set[int]:
    """Return those of the pairs that have an open suspicion."""
    return {id_ for (id_,) in query_in(tx, "SELECT pair FROM pair_suspicion WHERE pair IN (?…)", (), ids)}


def due(tx: Transaction, now: float | None) -> dict[str, list[Entry]]:
    """Return the suspicions that are due at `now`, or all of them, by kind.

    A suspicion that seems to have been opened in the future is due, because the clock was set back.
    """
    query = f"SELECT pair.kind, pair.id, pair.e_ref, opened_at FROM {_WITH_PAIRS} "
    if now is None:
        rows = tx.execute(query + "ORDER BY pair.id")
    else:
        rows = tx.execute(query + "AND (due_at <= ? OR opened_at > ?) ORDER BY pair.id", (now, now))
    by_kind: dict[str, list[Entry]] = {}
    for kind, *entry in rows:
        by_kind.setdefault(kind, []).append(Entry(*entry))
    return by_kind


def oldest_unlisted(tx: Transaction, kind: str, stated_seconds: float) -> float | None:
    """Return when the oldest suspicion without a task was opened, among those with at most this time."""
    query = (
        f"SELECT MIN(opened_at) FROM {_WITH_PAIRS} "
        "AND pair_suspicion.kind = ? AND stated_seconds <= ? AND is_listed = 0"
    )
    opened_at: float | None = tx.execute(query, (kind, stated_seconds)).fetchone()[0]
    return opened_at
