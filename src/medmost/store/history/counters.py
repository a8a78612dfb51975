"""The books of the exchange: how many records were met, sent and refused, by system and kind."""

from __future__ import annotations

from collections.abc import Iterable

from medmost.store.transaction import Transaction


def add_to_books(tx: Transaction, counts: Iterable[tuple[str, str, str, int]]) -> None:
    """Adds (system, kind, account, count) to the books."""
    tx.executemany(
        "INSERT INTO books (system, kind, account, shard, count) VALUES (?,?,?,?,?) "
        "ON CONFLICT (system, kind, account, shard) DO UPDATE SET count = books.count + excluded.count",
        # In one order, so that an engine with row locks cannot deadlock.
        [(*name, 0, number) for *name, number in sorted(counts)],
    )


def books(tx: Transaction) -> dict[tuple[str, str, str], int]:
    query = (
        "SELECT system, kind, account, CAST(SUM(count) AS BIGINT) FROM books GROUP BY system, kind, account"
    )
    return {(system, kind, account): count for system, kind, account, count in tx.execute(query)}
