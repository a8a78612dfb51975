"""The statements and row writes that links and results need on PostgreSQL."""

from __future__ import annotations

from collections import Counter
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Any

import psycopg
import pytest

from medmost.domain.record import Side
from medmost.store.backends.postgresql import PostgresqlDatabase
from support.memory.app import ManualClock, memory_env
from support.memory.clinic import Clinic
from support.memory.patients import result, results
from unit.features.links.test_bulk_links import link_all, register_many


async def cost(work: Awaitable[object]) -> Counter[str]:
    """Count the statements that the driver sends during `work`, and the rows that they write."""
    sent: list[tuple[str, int, psycopg.Cursor]] = []
    execute, executemany = psycopg.Cursor.execute, psycopg.Cursor.executemany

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
    clock, database = ManualClock(), await PostgresqlDatabase(fresh_postgresql()).open()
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
