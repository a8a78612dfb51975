"""An upgrade does not deadlock with a running process, stop it or wait for it forever."""

from __future__ import annotations

import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from itertools import cycle, islice
from types import SimpleNamespace

import psycopg
import pytest
from alembic import command
from structlog.testing import capture_logs

from medmost.store.key_ring import VERSION_QUERY
from medmost.store.records.deliveries import IS_FAILED
from medmost.store.schema import migration_locks
from medmost.store.schema.migration_locks import ALTERED_TABLES
from medmost.store.schema.upgrade import (
    WRITE_LOCK,
    _migrate,
    _versions,
    newest,
    server_revision,
    upgrade_server,
)

pytestmark = pytest.mark.slow
WAITING = "SELECT 1 FROM pg_locks WHERE NOT granted AND relation = %s::regclass"
IS_BLOCKED_BY = "SELECT %s = ANY(pg_blocking_pids(%s))"
TRY_WRITE_LOCK = f"SELECT pg_try_advisory_xact_lock_shared({WRITE_LOCK})"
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


def start_read(connection, table):
    """Start a unit of work that reads `table`. Return False if it is blocked."""
    try:
        connection.execute("SET LOCAL lock_timeout = '50ms'")
        connection.execute(VERSION_QUERY)
        connection.execute(f"SELECT 1 FROM {table}")  # noqa: S608  # constants
    except psycopg.errors.LockNotAvailable:
        connection.rollback()
        return False
    return True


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


def test_no_table_is_locked_for_a_migration_that_is_applied_or_postponed(fresh_postgresql):
    url = fresh_postgresql()
    with database_at(url, "0052") as upgrader, psycopg.connect(url) as reader:
        reader.execute("SELECT 1 FROM setting, link, pair_cause")  # altered by 0052 and 0057
        upgrader.execute("SET statement_timeout = '2s'")  # fail instead of waiting
        _migrate(None, "0052", upgrader, "0056")
        assert server_revision(upgrader) == "0056"


@pytest.mark.parametrize(("revision", "target"), [("0052", "0053"), ("0056", "0057")])
def test_writers_are_locked_out_during_the_migration(fresh_postgresql, monkeypatch, revision, target):
    url = fresh_postgresql()
    seen = []
    with database_at(url, revision) as upgrader, psycopg.connect(url, autocommit=True) as writer:

        def observe(*_):
            seen.extend(writer.execute(TRY_WRITE_LOCK).fetchone())
            seen.extend(upgrader.execute("SHOW lock_timeout").fetchone())

        monkeypatch.setattr(command, "upgrade", observe)
        _migrate(None, revision, upgrader, target)
    assert seen == [False, "0"]


def test_overlapping_reads_do_not_starve_the_upgrade(fresh_postgresql):
    """Each read ends only after the next one has started, so one of the altered tables is always in use."""
    url = fresh_postgresql()
    with database_at(url, "0056") as upgrader, psycopg.connect(url, autocommit=True) as observer:
        upgrader.autocommit = True
        with ThreadPoolExecutor(1) as pool, psycopg.connect(url) as one, psycopg.connect(url) as other:
            reads = cycle([(one, "delivery"), (other, "pair_cause")])
            previous, table = next(reads)
            start_read(previous, table)
            upgrade = pool.submit(upgrade_server, upgrader)
            for reader, table in islice(reads, 10):
                pids = (previous.info.backend_pid, upgrader.info.backend_pid)
                while not (upgrade.done() or observer.execute(IS_BLOCKED_BY, pids).fetchone()[0]):
                    time.sleep(0.01)
                if not start_read(reader, table):
                    break
                previous.commit()
                previous = reader
            else:
                pytest.fail("the upgrade never blocks new reads")
        upgrade.result()
        assert server_revision(observer) == newest()


def test_other_processes_work_while_the_upgrade_waits_for_a_long_read(fresh_postgresql, monkeypatch):
    url = fresh_postgresql()
    may_write = []
    with database_at(url, "0056") as upgrader, psycopg.connect(url) as dump:
        upgrader.autocommit = True
        dump.execute("SELECT 1 FROM setting, delivery, pair_cause")

        def pause(_seconds):
            with psycopg.connect(url) as worker:
                may_write.extend(worker.execute(TRY_WRITE_LOCK).fetchone())
                assert start_read(worker, "delivery")
            if len(may_write) == 2:
                dump.commit()

        monkeypatch.setattr(migration_locks, "LOCK_TIMEOUT_SECONDS", 0.05)
        monkeypatch.setattr(migration_locks, "time", SimpleNamespace(sleep=pause))
        with capture_logs() as lines:
            upgrade_server(upgrader)
        assert may_write == [True, True]
        assert "waiting for a long read" in lines[0]["event"]
        assert server_revision(upgrader) == newest()


def test_a_canceled_wait_ends_the_upgrade(fresh_postgresql):
    url = fresh_postgresql()
    with database_at(url, "0056") as upgrader, psycopg.connect(url, autocommit=True) as operator:
        upgrader.autocommit = True
        with ThreadPoolExecutor(1) as pool, psycopg.connect(url) as reader:
            start_read(reader, "delivery")
            upgrade = pool.submit(upgrade_server, upgrader)
            while not (upgrade.done() or operator.execute(WAITING, ("delivery",)).fetchone()):
                time.sleep(0.01)
            upgrader.cancel()
            assert isinstance(upgrade.exception(timeout=30), psycopg.errors.QueryCanceled)
        assert server_revision(operator) == "0056"


def test_failed_deliveries_are_listed_without_a_scan_right_after_the_upgrade(fresh_postgresql):
    with database_at(fresh_postgresql(), "0062") as connection:
        connection.autocommit = True
        connection.execute("ALTER TABLE delivery DISABLE TRIGGER USER, SET (autovacuum_enabled = off)")
        connection.execute(
            "INSERT INTO delivery (pair, side, kind, rank, state, token, attempts, first_at, not_before, "
            "reason, correlation) SELECT n, 'gosuslugi', 'result', n, 'due', 0, 0, 0, 0, '', '' "
            "FROM generate_series(1, 30000) AS n"
        )
        connection.execute("ANALYZE delivery")
        upgrade_server(connection)
        query = f"EXPLAIN SELECT * FROM delivery WHERE {IS_FAILED} ORDER BY pair, side LIMIT 1"  # noqa: S608
        assert "delivery_keeps_failing" in str(connection.execute(query).fetchall())
