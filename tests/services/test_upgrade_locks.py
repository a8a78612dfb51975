"""The upgrade from 0.5.0 does not deadlock with the reads of a running process."""

from __future__ import annotations

import time
from concurrent.futures import ThreadPoolExecutor

import psycopg
import pytest

from medmost.store.schema.upgrade import _migrate, newest, server_revision, upgrade_server

pytestmark = pytest.mark.slow
WAITING = "SELECT 1 FROM pg_locks WHERE NOT granted AND relation = %s::regclass"


@pytest.mark.parametrize(("first", "second"), [("pair_cause", "delivery"), ("delivery", "pair_cause")])
def test_a_read_of_two_altered_tables_completes(fresh_postgresql, first, second):
    url = fresh_postgresql()
    with psycopg.connect(url, autocommit=True) as upgrader:
        upgrader.execute("DROP SCHEMA public CASCADE; CREATE SCHEMA public")
        upgrader.autocommit = False
        _migrate(None, None, upgrader, "0056")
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
