"""The statements and row writes that links and results need on PostgreSQL."""

import asyncio
from collections import Counter
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Any

import psycopg
import pytest

from medmost.domain.record import Side
from medmost.store.backends.postgresql import PostgresqlDatabase
from medmost.store.history import clinic_activity
from medmost.store.records.outbox import deliveries
from medmost.store.transaction import Transaction
from support.memory.app import ManualClock, memory_env
from support.memory.bulk_links import link_all, register_many
from support.memory.clinic import Clinic
from support.memory.patients import result, results


async def cost(work: Awaitable[object]) -> Counter[str]:
    """Count the statements that the driver sends during `work`, and the rows that they write."""
    sent: list[tuple[str, int, psycopg.Cursor]] = []
    execute = psycopg.Cursor.execute
    executemany = psycopg.Cursor.executemany

    def record_one(cursor: psycopg.Cursor, query: Any, *args: Any, **options: Any) -> Any:
        sent.append((str(query), 1, cursor))
        return execute(cursor, query, *args, **options)

    def record_many(cursor: psycopg.Cursor, query: Any, rows: Any) -> None:
        sent.append((str(query), len(rows), cursor))
        executemany(cursor, query, rows)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(psycopg.Cursor, "execute", record_one)
        patch.setattr(psycopg.Cursor, "executemany", record_many)
        await work
    writes = [cursor for query, _, cursor in sent if query.startswith(("INSERT", "UPDATE", "DELETE"))]
    return Counter(statements=sum(n for _, n, _ in sent), rows=sum(cursor.rowcount for cursor in writes))


@pytest.mark.parametrize("count", [70, 700])
async def test_cost_per_link_and_per_result(
    tmp_path: Path, fresh_postgresql: Callable[[], str], count: int
) -> None:
    """Another patient's policy has been renumbered. The fixed cost of a polling cycle is subtracted."""
    clock = ManualClock()
    database = await PostgresqlDatabase(fresh_postgresql()).open()
    async with memory_env(tmp_path, clock=clock, database=database) as env:
        clinic = Clinic(env, clock)
        numbers = await register_many(clinic, count)

        async def cost_of_results(name: str, patients: list[str]) -> Counter[str]:
            for index, number in enumerate(patients):
                env.emias.put("result", result(number, f"{name}{index}"))
            return await cost(clinic.sync())

        links = await cost(link_all(clinic, numbers))
        await clinic.sync()
        single = await cost_of_results("single", numbers[:1])
        spread = await cost_of_results("spread", numbers) - single
        history = await cost_of_results("history", numbers[-1:] * count) - single
        assert len(results(env, Side.GOSUSLUGI)) == 1 + 2 * count
    assert 0 < links["statements"] <= count
    assert 0 < spread["statements"] <= 1.2 * count
    assert count < history["rows"] <= 1.5 * spread["rows"]


async def test_counters_of_700_clinics_need_one_statement(
    tmp_path: Path, fresh_postgresql: Callable[[], str]
) -> None:
    database = await PostgresqlDatabase(fresh_postgresql()).open()
    delete = "DELETE FROM clinic_activity"
    changes = [clinic_activity.Change(f"1.2.{number}", 1e9, True) for number in range(700)]
    async with memory_env(tmp_path, database=database):
        await database.write(lambda tx: tx.execute(delete).rowcount)  # loads the keys
        one_statement = await cost(database.write(lambda tx: tx.execute(delete)))
        counted = await cost(database.write(lambda tx: clinic_activity.add(tx, changes, 1e9, "main")))
    assert counted - one_statement == {"rows": 700}


async def test_claims_do_not_revisit_completed_deliveries(fresh_postgresql: Callable[[], str]) -> None:
    add = (
        "INSERT INTO delivery (pair, side, kind, rank, state, token, attempts, first_at, not_before, reason, "
        "correlation) SELECT n, ?, 'slot', 1, ?, 0, 0, 0, 0, '', '' FROM generate_series(1, 3000) AS n"
    )

    def entries_read_by_wake(tx: Transaction) -> int:
        counter = "SELECT pg_stat_get_xact_tuples_returned('delivery_claim'::regclass)"
        (before,) = tx.execute(counter).fetchone()
        deliveries.wake(tx, 1.0)
        return tx.execute(counter).fetchone()[0] - before

    database = await PostgresqlDatabase(fresh_postgresql()).open()
    try:
        for statement in (
            ("ALTER TABLE delivery SET (autovacuum_enabled = off)",),
            (add, ("emias", "due")),
            ("ANALYZE delivery",),
            (add, ("gosuslugi", "in_flight")),
            ("DELETE FROM delivery WHERE side || '' = 'gosuslugi'",),
        ):
            await database.write(lambda tx, statement=statement: tx.execute(*statement).rowcount)
        assert await database.write(entries_read_by_wake) == 3000
        async with asyncio.timeout(60):  # an open transaction of another test can delay the marking
            while await database.write(entries_read_by_wake):
                await asyncio.sleep(0.1)
    finally:
        await database.close()
