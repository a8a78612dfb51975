"""The queue of single records that must be read from their system, with or without the patient's consent."""

from collections.abc import Collection, Iterable

from medmost.store.transaction import Transaction, query_in

BATCH_SIZE = 500


def add(tx: Transaction, records: Iterable[tuple[str, str, str]]) -> None:
    """Request reads, each specified by its kind, side and ID."""
    query = "INSERT INTO pending_read (kind, side, ref) VALUES (?,?,?) ON CONFLICT DO NOTHING"
    tx.executemany(query, sorted(records))


def next_batch(tx: Transaction, side: str, kinds: Iterable[str]) -> list[tuple[str, str]]:
    """Return the kind and ID of the next records to read from `side`, in the order of `kinds`."""
    query = "SELECT kind, ref FROM pending_read WHERE side = ? AND kind = ? ORDER BY ref LIMIT ?"
    results = [tx.execute(query, (side, kind, BATCH_SIZE)) for kind in kinds]
    return [(kind, ref) for rows in results for kind, ref in rows]


def finish(tx: Transaction, side: str, records: Collection[tuple[str, str]]) -> None:
    """Delete pending reads, each specified by its kind and ID."""
    for kind in sorted({kind for kind, _ in records}):
        refs = sorted(ref for other, ref in records if other == kind)
        query_in(
            tx, "DELETE FROM pending_read WHERE side = ? AND kind = ? AND ref IN (?…)", (side, kind), refs
        )
