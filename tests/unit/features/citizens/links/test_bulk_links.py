"""Links and their records are processed in sets, with the same result as one by one."""

from pathlib import Path
from typing import Any

import pytest
from msgspec.structs import replace

from medmost.domain.record import Side
from medmost.features.citizens.links import bulk_import_service
from support.memory.app import ManualClock, memory_env
from support.memory.bulk_links import link_all, register_many
from support.memory.clinic import FIRST, SECOND, THIRD, ZOYA, Clinic
from support.memory.patients import result, results
from support.stored_links import all_links

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("count", [20, 200])
async def test_queries_per_link_and_per_result(tmp_path: Path, count: int) -> None:
    """SQLite traces each row of a bulk insert, so only the queries are counted."""
    clock = ManualClock()
    statements = list[str]()
    async with memory_env(tmp_path, clock=clock) as env:
        clinic = Clinic(env, clock)
        numbers = await register_many(clinic, count)
        await env.database.write(lambda tx: tx.set_trace_callback(statements.append))
        assert await link_all(clinic, numbers) == []
        assert 0 < sum(not text.startswith("INSERT") for text in statements) <= 60
        statements.clear()
        for number in numbers:
            env.emias.put("result", result(number, f"r{number}"))
        await clinic.sync()
        assert len(results(env, Side.GOSUSLUGI)) == count
        assert sum("former_patient" in text for text in statements) <= 40 + count // 2


async def test_set_based_import_stores_the_same_links(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def outcome(directory: Path) -> Any:
        directory.mkdir()
        clock = ManualClock()
        async with memory_env(directory, clock=clock) as env:
            clinic = Clinic(env, clock)
            numbers = await register_many(clinic, 8)
            for number in (THIRD, "200000000"):  # two policies of one person
                await clinic.register(number, ZOYA)
            rejected = await link_all(clinic, [*numbers, numbers[3], FIRST, SECOND, THIRD, "200000000"])
            stored = await env.database.read(lambda tx: all_links(tx, env.context.cipher))
            tables = await env.database.read(
                lambda tx: [
                    sorted(tx.execute(query))
                    for query in (
                        "SELECT * FROM known_snils",
                        "SELECT * FROM record_clinic",
                        "SELECT * FROM person_policy",
                    )
                ]
            )
            assert len(stored) >= 10
            return rejected, {link.account: replace(link, id=0) for link in stored}, tables

    in_sets = await outcome(tmp_path / "sets")
    monkeypatch.setattr(bulk_import_service, "open_first_links", lambda *_: {})
    assert in_sets == await outcome(tmp_path / "rows")
