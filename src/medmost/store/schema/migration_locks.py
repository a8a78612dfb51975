"""Lock the tables that a PostgreSQL upgrade alters, without a deadlock with the running processes.

A running process reads tables in any order, and stops if its read is chosen to end a deadlock. An upgrade
therefore never waits for one table while it holds another.
"""

from __future__ import annotations

from sqlalchemy import Connection
from sqlalchemy.exc import OperationalError

ALTERED_TABLES = {
    "0034": ("account", "brake", "comparison", "conflict", "cursor", "delivery", "link"),
    "0035": ("account",),
    "0036": ("pair",),
    "0037": ("link", "person_policy"),
    "0038": ("link",),
    "0040": ("comparison", "conflict", "document", "former_key", "journal", "known_snils", "link", "pair"),
    "0041": ("citizen_report", "conflict", "document"),
    "0042": ("journal",),
    "0044": ("pair",),
    "0045": ("alias",),
    "0047": ("cursor",),
    "0050": ("pruned_ref",),
    "0052": ("citizen_report", "link"),
    "0054": ("brake", "delivery"),
    "0057": ("delivery", "pair_cause"),
}
"""The existing tables whose reads a migration blocks, by revision."""
LOCK_NOT_AVAILABLE = "55P03"


def lock_altered_tables(connection: Connection, current: str, target: str) -> None:
    """Lock the tables that the migrations after `current` and up to `target` alter, until the commit."""
    altered = {
        table
        for revision, tables in ALTERED_TABLES.items()
        if current < revision <= target
        for table in tables
    }
    exists = "SELECT to_regclass(%s) IS NOT NULL"
    tables = [table for table in sorted(altered) if connection.exec_driver_sql(exists, (table,)).scalar()]
    busy = next(iter(tables), None)
    while busy is not None:
        busy = _try_to_lock(connection, busy, tables)


def _try_to_lock(connection: Connection, first: str, tables: list[str]) -> str | None:
    """Wait for `first`, then lock all tables. If one is in use, release all locks and return its name."""
    table = first
    try:
        with connection.begin_nested():
            connection.exec_driver_sql(f"LOCK TABLE {first}")
            for table in tables:
                connection.exec_driver_sql(f"LOCK TABLE {table} NOWAIT")
    except OperationalError as error:
        if getattr(error.orig, "sqlstate", None) != LOCK_NOT_AVAILABLE:
            raise
        return table
    return None
