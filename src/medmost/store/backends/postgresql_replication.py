"""Queries about a PostgreSQL server's identity and its standbys."""

from typing import NamedTuple

import psycopg

_IDENTITY = """SELECT concat_ws(':',
    (SELECT system_identifier FROM pg_control_system()),
    (SELECT oid FROM pg_database WHERE datname = current_database()),
    to_regclass('setting')::oid,
    substr(pg_walfile_name(pg_current_wal_lsn()), 1, 8))"""
# Without the role pg_read_all_stats, every column except the process ID and the names is null.
_STANDBYS = "FROM pg_stat_replication WHERE state IS DISTINCT FROM 'backup'"


class Replication(NamedTuple):
    """The number of connected standbys, and how commits relate to them.

    `synchronous`: `synchronous_standby_names` is set, so every commit waits for a standby. `observable`: the
    database user may read the standbys' progress.
    """

    standbys: int
    synchronous: bool
    observable: bool


def identity(connection: psycopg.Connection) -> str:
    """Return a value that changes with a promotion, a point-in-time recovery or a restored dump."""
    row = connection.execute(_IDENTITY).fetchone()
    assert row is not None
    return str(row[0])


def replication(connection: psycopg.Connection) -> Replication:
    row = connection.execute(
        "SELECT count(*), current_setting('synchronous_standby_names') != '', "
        f"pg_has_role('pg_read_all_stats', 'USAGE') {_STANDBYS}"
    ).fetchone()
    assert row is not None
    return Replication(*row)


def current_lsn(connection: psycopg.Connection) -> str:
    row = connection.execute("SELECT pg_current_wal_flush_lsn()::text").fetchone()
    assert row is not None
    return str(row[0])


def all_flushed(connection: psycopg.Connection, lsn: str) -> bool:
    """Return whether every connected standby has the write-ahead log up to `lsn` on its disk."""
    query = f"SELECT 1 {_STANDBYS} AND flush_lsn < %s::pg_lsn LIMIT 1"
    return connection.execute(query, (lsn,)).fetchone() is None


def lacks_standby(connection: psycopg.Connection) -> bool:
    """Return whether commits wait for a synchronous standby that is disconnected or does not respond."""
    query = (
        "SELECT 1 FROM pg_stat_activity WHERE wait_event = 'SyncRep' "
        "AND query_start < clock_timestamp() - interval '10s' LIMIT 1"
    )
    state = replication(connection)
    return state.synchronous and (not state.standbys or connection.execute(query).fetchone() is not None)
