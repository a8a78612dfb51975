"""Compatibility with releases 0.1.0 and 0.2.0, which may share a PostgreSQL database during an upgrade.

These releases cannot read compressed bodies or indexes that were converted in batches, and they rely on the
global lock for creates. The newer formats are therefore written only after the database's minimum revision
has been raised, which makes those releases refuse to start (see `store.schema.upgrade`).
"""

from __future__ import annotations

from typing import Final, NamedTuple

import psycopg

from medmost.store.schema.upgrade import COMPACT_MIN_REVISION, REVISION_LOCK_CLASS
from medmost.store.transaction import Transaction

CHECK_INTERVAL_SECONDS: Final = 1.0
"""A process needs longer than this between connecting and its first write of a record."""
_ALLOWED = f"SELECT obj_description('alembic_version'::regclass) < '{COMPACT_MIN_REVISION}'"
_CONNECTED = (
    f"SELECT 1 FROM pg_locks WHERE locktype = 'advisory' AND classid = {REVISION_LOCK_CLASS} "
    f"AND objid < {int(COMPACT_MIN_REVISION)} "
    "AND database = (SELECT oid FROM pg_database WHERE datname = current_database())"
)


class OldReleases(NamedTuple):
    """Whether those releases can open the database, and whether one of their processes is connected."""

    allowed: bool = False
    connected: bool = False


def check(connection: psycopg.Connection) -> OldReleases:
    if connection.execute(_ALLOWED).fetchone() == (False,):
        return OldReleases()
    return OldReleases(allowed=True, connected=connection.execute(_CONNECTED).fetchone() is not None)


def exclude(tx: Transaction) -> bool:
    """Prevent those releases from opening the database. Return False if one of their processes is connected.

    A process locks its revision before it reads the minimum revision, so it cannot start in between.
    """
    if not tx.execute(_ALLOWED).fetchone()[0]:
        return True
    lock = f"pg_try_advisory_xact_lock({REVISION_LOCK_CLASS}, revision)"
    query = f"SELECT bool_and({lock}) FROM generate_series(1, {int(COMPACT_MIN_REVISION) - 1}) AS revision"
    if not tx.execute(query).fetchone()[0]:
        return False
    tx.execute(f"COMMENT ON TABLE alembic_version IS '{COMPACT_MIN_REVISION}'")
    return True
