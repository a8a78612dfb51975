"""How much room the state takes, table by table: what retention is judged by."""

from __future__ import annotations

import sqlite3

import msgspec

from medmost.store.transaction import Transaction

WHOLE = "all"


class Size(msgspec.Struct, frozen=True):
    """`rows` are an estimate on a server; `bytes` include indexes."""

    rows: int
    bytes: int


def sizes(tx: Transaction) -> dict[str, Size]:
    """Every table, the largest first. On a file every page of it is read."""
    from medmost.store.schema.tables import metadata  # SQLAlchemy: not for those who only look at the whole

    tables = metadata.tables
    if isinstance(tx, sqlite3.Connection):
        owner = (
            "SELECT COALESCE(tbl_name, stat.name), SUM(stat.pgsize) FROM dbstat AS stat LEFT "
            "JOIN sqlite_master "
        )
        room = dict(
            tx.execute(f"{owner} ON sqlite_master.name = stat.name WHERE aggregate = TRUE GROUP BY 1")
        )
        found = {
            name: Size(tx.execute(f"SELECT COUNT(*) FROM {name}").fetchone()[0], room.get(name, 0))  # noqa: S608  # own names
            for name in tables
        }
    else:
        query = (
            "SELECT relname, CAST(GREATEST(reltuples, 0) AS BIGINT), "
            "pg_total_relation_size(oid) FROM pg_class "
            "WHERE relkind = 'r' AND relnamespace = CAST(current_schema() AS regnamespace)"
        )
        found = {name: Size(rows, room) for name, rows, room in tx.execute(query) if name in tables}
    return dict(sorted(found.items(), key=lambda one: (-one[1].bytes, one[0])))


def at_a_glance(tx: Transaction) -> dict[str, int]:
    """Bytes for the metrics, which may be asked for all the time: of a file only the whole."""
    if isinstance(tx, sqlite3.Connection):
        pages, size = (tx.execute(f"PRAGMA {name}").fetchone()[0] for name in ("page_count", "page_size"))
        return {WHOLE: pages * size}
    return {name: size.bytes for name, size in sizes(tx).items()}
