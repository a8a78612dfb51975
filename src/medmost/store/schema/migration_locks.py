"""Lock the tables that a PostgreSQL upgrade alters, without a deadlock with the running processes.

A running process reads tables in any order, and stops if its read is chosen to end a deadlock. An upgrade
therefore never waits for one table while it holds another. A running process also stops if its writes are
blocked for about a minute, so an upgrade releases its locks from time to time during a long read.
"""

from __future__ import annotations

import time
from itertools import cycle

import structlog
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
    "0061": ("drift", "missing_value"),
    "0062": ("booking", "document", "journal", "pair", "policy_check"),
    "0063": ("delivery", "membership"),
}
"""The existing tables whose reads a migration blocks, by revision."""
FIRST_READ_TABLE = "setting"
"""The table that every unit of work reads first, in all releases (`key_ring.VERSION_QUERY`).

Its lock waits for the reads in progress, and blocks new reads before they hold any other table.
"""
LOCK_TIMEOUT_SECONDS = 5.0
"""How long an upgrade blocks the running processes while it waits for a table."""
PAUSE_SECONDS = 5.0
"""How long those processes can work before the next attempt."""
LOCK_NOT_AVAILABLE = "55P03"
log = structlog.get_logger()


def lock_for_upgrade(connection: Connection, write_lock: int, current: str, target: str) -> None:
    """Lock out writers, and lock the tables that the migrations after `current` and up to `target` alter.

    The locks are held until the commit. `write_lock` is the advisory lock that all writers share.
    """
    altered = {
        table
        for revision, tables in ALTERED_TABLES.items()
        if current < revision <= target
        for table in tables
    }
    exists = "SELECT to_regclass(%s) IS NOT NULL"
    tables = [table for table in sorted(altered) if connection.exec_driver_sql(exists, (table,)).scalar()]
    if not tables:
        _wait_for_writers(connection, write_lock)
    # Under a steady load some table is always in use, unless new reads are blocked. Waiting for each table in
    # turn covers other sessions, such as autovacuum, and needs no lock that an unrelated long read holds.
    for first in cycle(name for table in tables for name in (table, FIRST_READ_TABLE)):
        busy = _try_to_lock(connection, write_lock, first, tables)
        if busy is None:
            return
        if busy == first:
            log.warning("the database migration is waiting for a long read, such as a backup", table=busy)
            time.sleep(PAUSE_SECONDS)


def _wait_for_writers(connection: Connection, write_lock: int) -> None:
    """Wait for running writers. They lock tables in any order, which could deadlock the migration."""
    connection.exec_driver_sql(f"SELECT pg_advisory_xact_lock({write_lock})")


def _try_to_lock(connection: Connection, write_lock: int, first: str, tables: list[str]) -> str | None:
    """Wait for `first`, then lock all tables. If one is in use, release all locks and return its name."""
    table = first
    try:
        with connection.begin_nested():
            _wait_for_writers(connection, write_lock)
            connection.exec_driver_sql(f"SET LOCAL lock_timeout = {round(LOCK_TIMEOUT_SECONDS * 1000)}")
            connection.exec_driver_sql(f"LOCK TABLE {first}")
            for table in tables:
                connection.exec_driver_sql(f"LOCK TABLE {table} NOWAIT")
            connection.exec_driver_sql("SET LOCAL lock_timeout = 0")
    except OperationalError as error:
        if getattr(error.orig, "sqlstate", None) != LOCK_NOT_AVAILABLE:
            raise
        return table
    return None
