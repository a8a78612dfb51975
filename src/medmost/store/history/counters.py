"""Counters of received, sent and rejected records by system and kind (the `books` table)."""

from collections.abc import Iterable
from zlib import crc32

from medmost.store.transaction import Transaction


def shard_of(writer: str) -> int:
    """Return the key of a writer's own rows, with which concurrent transactions never wait for each other."""
    return 0 if writer == "main" else crc32(writer.encode()) >> 1


def add_counts(tx: Transaction, counts: Iterable[tuple[str, str, str, int]], writer: str = "main") -> None:
    """Increment the counters by the (system, kind, account, count) tuples in `counts`."""
    shard = shard_of(writer)
    tx.executemany(
        "INSERT INTO books (system, kind, account, shard, count) VALUES (?,?,?,?,?) "
        "ON CONFLICT (system, kind, account, shard) DO UPDATE SET count = books.count + excluded.count",
        # A fixed order prevents deadlocks on a backend with row locks.
        [(*key, shard, count) for *key, count in sorted(counts)],
    )


def totals(tx: Transaction) -> dict[tuple[str, str, str], int]:
    query = (
        "SELECT system, kind, account, CAST(SUM(count) AS BIGINT) FROM books GROUP BY system, kind, account"
    )
    return {(system, kind, account): count for system, kind, account, count in tx.execute(query)}
