"""On PostgreSQL, the cost of a page of changes does not grow with the size of the database.

The cost is the number of rows read, according to the server's statistics.
"""

from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Any

import psycopg
import pytest

from medmost.store.backends.postgresql import PostgresqlDatabase
from medmost.store.records import counts
from support.databases import FreshDatabase
from support.memory.app import memory_env
from support.memory.large_states import cost_of_passes, known_policies

pytestmark = pytest.mark.slow
ROWS_READ_QUERY = """
SELECT relname, COALESCE(seq_tup_read, 0) + COALESCE(idx_tup_fetch, 0) + COALESCE(entries, 0)
FROM pg_stat_user_tables
LEFT JOIN (SELECT relid, SUM(idx_tup_read) AS entries FROM pg_stat_user_indexes GROUP BY relid) AS used
USING (relid)
"""


class RowCounter:
    """A counter of the rows and index entries that the server reads."""

    def __init__(self, connection: psycopg.Connection, database: PostgresqlDatabase) -> None:
        self._connection = connection
        self._database = database
        self.by_table: dict[str, int] = {}

    async def measure(self, work: Callable[[], Awaitable[Any]]) -> int:
        before = await self._read()
        await work()
        after = await self._read()
        self.by_table = {name: number - before.get(name, 0) for name, number in after.items()}
        return sum(self.by_table.values())

    async def _read(self) -> dict[str, int]:
        """Return the counts by table, forcing the flush that otherwise happens after ten idle seconds."""
        for run in (self._database.write, self._database.read):
            await run(lambda tx: tx.execute("SELECT pg_stat_force_next_flush()").fetchall())
        self._connection.execute("SELECT pg_sleep(1.2)")
        return {name: int(number) for name, number in self._connection.execute(ROWS_READ_QUERY)}


def copy_pairs(connection: psycopg.Connection, number: int) -> None:
    names = [row[0] for row in connection.execute("SELECT * FROM pair LIMIT 0").description or ()]
    random_bytes = "decode(md5(random()::text), 'hex')"
    overrides = {
        "id": "id + number * 1000000",
        "key_index": random_bytes,
        "patient_index": random_bytes,
        "g_ref": "number || g_ref",
        "e_ref": "number || e_ref",
    }
    expressions = ", ".join(overrides.get(name, name) for name in names)
    copies_query = (
        f"SELECT {expressions} FROM generate_series(1, {number}) AS number, (SELECT * FROM pair) AS known"  # noqa: S608  # column names only
    )
    connection.execute(f"INSERT INTO pair ({', '.join(names)}) {copies_query}")
    for column, side in (("g_ref", "gosuslugi"), ("e_ref", "emias")):
        alias_query = f"SELECT kind, '{side}', {column}, id FROM pair"  # noqa: S608  # constants only
        connection.execute(f"INSERT INTO alias (kind, side, ref, pair) {alias_query} ON CONFLICT DO NOTHING")
    connection.execute("ANALYZE")


def stop_vacuuming(connection: psycopg.Connection) -> None:
    """Disable autovacuum, because the server can find vacuumed rows without reading or counting them."""
    tables = connection.execute("SELECT relname FROM pg_stat_user_tables WHERE relname != 'journal'")
    for (name,) in tables.fetchall():
        connection.execute(f'ALTER TABLE "{name}" SET (autovacuum_enabled = off)')


async def test_cost_per_record_is_independent_of_database_size(
    tmp_path: Path, fresh_postgresql: FreshDatabase
) -> None:
    costs = []
    for copies in (20, 200):
        (folder := tmp_path / str(copies)).mkdir()
        url = fresh_postgresql()
        with psycopg.connect(url, autocommit=True) as connection:
            async with memory_env(folder, database=await PostgresqlDatabase(url).open()) as app:
                stop_vacuuming(connection)
                refs = await known_policies(app)
                copy_pairs(connection, copies)
                await app.database.write(lambda tx: tx.execute(counts.COMPACT))  # normally periodic
                rows = RowCounter(connection, app.database)
                costs.append(await cost_of_passes(app, refs, rows.measure))
    small, large = costs
    # Sending reads 8,000 to 13,000 rows, depending on how the writes fall into batches. A single scan of the
    # larger database would add 20,000.
    assert all(large[operation] < 2 * small[operation] for operation in small), costs
