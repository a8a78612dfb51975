"""Storage size of each table, as a basis for choosing retention periods."""

import sqlite3
from typing import Literal

import msgspec

from medmost.store.transaction import Transaction

TOTAL = "all"
Accuracy = Literal["exact", "estimated", "unknown"]


class Size(msgspec.Struct, frozen=True):
    """The size of a table. `bytes` includes its indexes. `accuracy` describes `rows`.

    PostgreSQL estimates the rows from its statistics, which a table lacks until it is first analyzed.
    """

    rows: int
    bytes: int
    accuracy: Accuracy = "exact"


def sizes(tx: Transaction) -> dict[str, Size]:
    """Return the size of every table, largest first. On SQLite, this reads every page of the file."""
    # Import lazily so that callers that need only the total size do not load SQLAlchemy.
    from medmost.store.schema.tables import metadata

    tables = metadata.tables
    if isinstance(tx, sqlite3.Connection):
        select = (
            "SELECT COALESCE(tbl_name, stat.name), SUM(stat.pgsize) FROM dbstat AS stat LEFT "
            "JOIN sqlite_master "
        )
        bytes_by_table = dict(
            tx.execute(f"{select} ON sqlite_master.name = stat.name WHERE aggregate = TRUE GROUP BY 1")
        )
        table_sizes = {
            name: Size(tx.execute(f"SELECT COUNT(*) FROM {name}").fetchone()[0], bytes_by_table.get(name, 0))
            for name in tables
        }
    else:
        query = (
            "SELECT whole.relname, CAST(SUM(GREATEST(part.reltuples, 0)) AS BIGINT), "
            "CAST(COALESCE(SUM(pg_total_relation_size(part.oid)), 0) AS BIGINT), "
            "BOOL_OR(part.relpages = 0 AND pg_relation_size(part.oid) > 0) FROM pg_class AS part "
            "JOIN pg_class AS whole ON whole.oid = COALESCE(pg_partition_root(part.oid), part.oid) "
            "WHERE part.relkind = 'r' AND part.relnamespace = CAST(current_schema() AS regnamespace) "
            "GROUP BY 1"
        )
        table_sizes = {
            name: Size(rows, size, "unknown" if lacks_statistics else "estimated")
            for name, rows, size, lacks_statistics in tx.execute(query)
            if name in tables
        }
    return dict(sorted(table_sizes.items(), key=lambda item: (-item[1].bytes, item[0])))


def size_metrics(tx: Transaction) -> dict[str, int]:
    """Return sizes in bytes, cheaply enough for frequent metrics scrapes.

    On SQLite, the result contains only the total size.
    """
    if isinstance(tx, sqlite3.Connection):
        pages, size = (tx.execute(f"PRAGMA {name}").fetchone()[0] for name in ("page_count", "page_size"))
        return {TOTAL: pages * size}
    return {name: size.bytes for name, size in sizes(tx).items()}
