"""An index of the gaps in records. The gaps themselves are stored in the pairs' encrypted bodies."""

from collections.abc import Iterator, Sequence

from medmost.domain.pair import Pair
from medmost.domain.reasons import is_restricted
from medmost.domain.record import UNKNOWN_PARENT
from medmost.store.filters import NO_FILTER, RecordFilter
from medmost.store.transaction import Transaction, query_in


def entries_of(pair: Pair) -> tuple[tuple[str, str], ...]:
    """Return each field with a gap, and the key of the unknown parent or "" for any other gap."""
    is_unsent = pair.closed or is_restricted(pair) or pair.first_copy.awaits_clinic
    if not (pair.gosuslugi.gaps or pair.emias.gaps) or is_unsent:
        return ()
    parents = {
        gap.field: str(state.current.get(gap.field)) if gap.reason == UNKNOWN_PARENT else ""
        for state in (pair.gosuslugi, pair.emias)
        if state.current is not None
        for gap in state.gaps
    }
    return tuple(parents.items())


def replace_entries(tx: Transaction, pairs: Sequence[Pair]) -> None:
    """Index the current gaps of these pairs."""
    tx.executemany("DELETE FROM record_gap WHERE pair = ?", [(pair.id,) for pair in pairs])
    if entries := [(pair.id, pair.kind, *entry) for pair in pairs for entry in entries_of(pair)]:
        tx.executemany("INSERT INTO record_gap (pair, kind, field, parent) VALUES (?, ?, ?, ?)", entries)


def pair_ids(
    tx: Transaction, kinds: Sequence[str], limit: int, after: int = 0, record_filter: RecordFilter = NO_FILTER
) -> list[int]:
    """Return a page of the IDs of the pairs that have gaps."""
    where, values = record_filter.where("record_gap.pair")
    query = f"SELECT DISTINCT pair FROM record_gap WHERE kind = ? AND pair > ? {where} ORDER BY pair LIMIT ?"
    return sorted(row[0] for kind in kinds for row in tx.execute(query, (kind, after, *values, limit)))[
        :limit
    ]


def fields_of(tx: Transaction, ids: Sequence[int]) -> dict[int, set[str]]:
    """Return the fields with gaps by pair ID."""
    fields: dict[int, set[str]] = {}
    for pair, field in query_in(tx, "SELECT pair, field FROM record_gap WHERE pair IN (?…)", (), ids):
        fields.setdefault(pair, set()).add(field)
    return fields


def one_pair_per_parent(tx: Transaction) -> Iterator[tuple[str, int]]:
    """Yield each unknown parent's key with one pair that refers to it, without scanning the others."""
    query = "SELECT parent, pair FROM record_gap WHERE parent > ? ORDER BY parent, pair LIMIT 1"
    parent = ""
    while row := tx.execute(query, (parent,)).fetchone():
        parent = row[0]
        yield parent, row[1]


def referring_to(tx: Transaction, parent: str, limit: int) -> list[int]:
    """Return the IDs of the pairs that omit their reference to this parent."""
    query = "SELECT pair FROM record_gap WHERE parent = ? ORDER BY pair LIMIT ?"
    return [row[0] for row in tx.execute(query, (parent, limit))]
