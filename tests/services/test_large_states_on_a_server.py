"""What a page of changes costs does not grow with the state on PostgreSQL, either.

The server itself counts the rows that it looks at.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Any

import psycopg
import pytest

from medmost.store.backends.postgresql import PostgresqlDatabase
from medmost.store.records import counts
from support.databases import FreshDatabase
from support.memory.app import town
from unit.store.test_large_states import cost_of_passes, known_policies

pytestmark = pytest.mark.slow
READ = """
SELECT relname, COALESCE(seq_tup_read, 0) + COALESCE(idx_tup_fetch, 0) + COALESCE(entries, 0)
FROM pg_stat_user_tables
LEFT JOIN (SELECT relid, SUM(idx_tup_read) AS entries FROM pg_stat_user_indexes GROUP BY relid) AS used
USING (relid)
"""


class Rows:
    """Counts the rows and index entries that the server reads."""

    def __init__(self, connection: psycopg.Connection, database: PostgresqlDatabase) -> None:
        self._connection, self._database = connection, database
        self.by_table: dict[str, int] = {}

    async def of(self, work: Callable[[], Awaitable[Any]]) -> int:
        before = await self._read()
        await work()
        now = await self._read()
        self.by_table = {name: number - before.get(name, 0) for name, number in now.items()}
        return sum(self.by_table.values())

    async def _read(self) -> dict[str, int]:
        """Other connections hand in their counts after ten idle seconds, unless they are told to."""
        for ask in (self._database.write, self._database.read):
            await ask(lambda tx: tx.execute("SELECT pg_stat_force_next_flush()").fetchall())
        self._connection.execute("SELECT pg_sleep(1.2)")
        return {name: int(number) for name, number in self._connection.execute(READ)}


def copy_pairs(connection: psycopg.Connection, number: int) -> None:
    names = [row[0] for row in connection.execute("SELECT * FROM pair LIMIT 0").description or ()]
    fresh = "decode(md5(random()::text), 'hex')"
    own = {
        "id": "id + number * 1000", "key_index": fresh, "patient_index": fresh,
        "g_ref": "number || g_ref", "e_ref": "number || e_ref",
    }  # fmt: skip
    chosen = ", ".join(own.get(name, name) for name in names)
    many = f"SELECT {chosen} FROM generate_series(1, {number}) AS number, (SELECT * FROM pair) AS known"  # noqa: S608  # columns
    connection.execute(f"INSERT INTO pair ({', '.join(names)}) {many}")
    for column, side in (("g_ref", "gosuslugi"), ("e_ref", "emias")):
        every = f"SELECT kind, '{side}', {column}, id FROM pair"  # noqa: S608  # constants
        connection.execute(f"INSERT INTO alias (kind, side, ref, pair) {every} ON CONFLICT DO NOTHING")
    connection.execute("ANALYZE")


def stop_vacuuming(connection: psycopg.Connection) -> None:
    """Rows that the server has vacuumed are found without a look at them, and not counted."""
    tables = connection.execute("SELECT relname FROM pg_stat_user_tables").fetchall()
    for (name,) in tables:
        connection.execute(f'ALTER TABLE "{name}" SET (autovacuum_enabled = off)')


async def test_a_record_costs_the_same_in_a_state_of_any_size(
    tmp_path: Path, fresh_postgresql: FreshDatabase
) -> None:
    costs = []
    for copies in (20, 200):
        (folder := tmp_path / str(copies)).mkdir()
        url = fresh_postgresql()
        with psycopg.connect(url, autocommit=True) as connection:
            async with town(folder, database=await PostgresqlDatabase(url).open()) as here:
                stop_vacuuming(connection)
                refs = await known_policies(here)
                copy_pairs(connection, copies)
                await here.database.write(counts.compact)  # as every minute
                rows = Rows(connection, here.database)
                costs.append(await cost_of_passes(here, refs, rows.of))
    small, large = costs
    assert all(large[what] < 1.3 * small[what] for what in small), costs
