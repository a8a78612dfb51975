"""An upgrade does not deadlock with the reads of a running process."""

from __future__ import annotations

import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import psycopg
import pytest
from alembic import command

from medmost.store.schema.migration_locks import ALTERED_TABLES
from medmost.store.schema.upgrade import _migrate, _versions, newest, server_revision, upgrade_server

pytestmark = pytest.mark.slow
WAITING = "SELECT 1 FROM pg_locks WHERE NOT granted AND relation = %s::regclass"
TABLES = "SELECT oid, relname FROM pg_class WHERE relkind IN ('r', 'p') AND NOT relispartition"
EXCLUSIVE = """
SELECT COALESCE(indrelid, relation) FROM pg_locks LEFT JOIN pg_index ON indexrelid = relation
WHERE pid = pg_backend_pid() AND mode = 'AccessExclusiveLock'
"""


@contextmanager
def database_at(url, revision):
    with psycopg.connect(url, autocommit=True) as connection:
        connection.execute("DROP SCHEMA public CASCADE; CREATE SCHEMA public")
        connection.autocommit = False
        _migrate(None, None, connection, revision)
        yield connection


@pytest.mark.parametrize(
    ("revision", "first", "second"),
    [
        ("0056", "pair_cause", "delivery"),
        ("0056", "delivery", "pair_cause"),
        ("0052", "pair_cause", "brake"),
        ("0034", "delivery", "pair"),
        ("0034", "pair", "account"),
    ],
)
def test_a_read_of_two_altered_tables_completes(fresh_postgresql, revision, first, second):
    url = fresh_postgresql()
    with database_at(url, revision) as upgrader:
        upgrader.autocommit = True
        with ThreadPoolExecutor(1) as pool, psycopg.connect(url) as reader:
            reader.execute(f"SELECT 1 FROM {first}")  # noqa: S608  # constants
            upgrade = pool.submit(upgrade_server, upgrader)
            while not upgrade.done() and not reader.execute(WAITING, (first,)).fetchone():
                time.sleep(0.01)
            reader.execute(f"SELECT 1 FROM {second}")  # noqa: S608  # constants
            reader.commit()
            upgrade.result()
        assert server_revision(upgrader) == newest()


def test_every_table_that_a_migration_alters_is_declared(fresh_postgresql, monkeypatch):
    current, *later = (revision for revision, _ in _versions())
    run_migrations = command.upgrade
    altered = {}
    with database_at(fresh_postgresql(), current) as connection:

        def record_locks(config, target):
            existing = dict(connection.execute(TABLES).fetchall())
            run_migrations(config, target)
            if tables := {existing[oid] for (oid,) in connection.execute(EXCLUSIVE) if oid in existing}:
                altered[target] = tuple(sorted(tables))

        monkeypatch.setattr(command, "upgrade", record_locks)
        monkeypatch.setattr("medmost.store.schema.migration_locks.ALTERED_TABLES", {})
        for revision in later:
            _migrate(None, current, connection, revision)
            current = revision
    assert altered == ALTERED_TABLES
