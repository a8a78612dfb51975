"""The cost of a record does not depend on the length of its patient's history."""

import asyncio
from pathlib import Path
from typing import Any

import pytest

from medmost.domain.record import Side
from support.memory.app import ManualClock, memory_env
from support.memory.citizen import citizen_pages, session_of
from support.memory.clinic import ANNA, FIRST, Clinic
from support.memory.patients import result, results


@pytest.mark.parametrize("count", [30, 300])
async def test_each_result_is_postponed_at_most_once(tmp_path: Path, count: int) -> None:
    clock = ManualClock()
    statements = list[str]()
    async with memory_env(tmp_path, clock=clock) as env:
        clinic = Clinic(env, clock)
        await clinic.register(FIRST, ANNA)
        await clinic.link(FIRST)
        for number in range(count):
            env.emias.put("result", result(FIRST, f"r{number}"))
        await env.database.write(lambda tx: tx.set_trace_callback(statements.append))
        await clinic.sync()  # the clock stands still, so only a free slot can end a wait
        assert len(results(env, Side.GOSUSLUGI)) == count
    postponed = sum(text.startswith("INSERT INTO delivery") and "'waiting'" in text for text in statements)
    assert 0 < postponed <= count
    # Gosuslugi has no place for some fields, which must not cause a schema check for each result.
    assert sum(" drift " in text or " shape " in text for text in statements) <= 15 + count // 5


async def test_link_is_confirmed_before_the_history_is_read(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    clock = ManualClock()
    async with memory_env(tmp_path, clock=clock) as env, asyncio.timeout(60):
        clinic = Clinic(env, clock)
        pages = citizen_pages(env)
        await clinic.register(FIRST, ANNA)
        assert not await clinic.sends(FIRST, "earlier")
        session = session_of(env, FIRST, "1")
        respond = asyncio.Event()
        read = env.emias.read

        async def read_later(kind: str, ref: str) -> Any:
            await respond.wait()
            return await read(kind, ref)

        monkeypatch.setattr(env.emias, "read", read_later)
        monkeypatch.setattr(env.engine, "running", True)
        await pages.accept_consent(session, 0, pages.document("ru").sha256, "ru")
        assert (await pages.choices(session))[0].progress == (0, 1)
        respond.set()
        await asyncio.gather(*pages._backlog_reads)
        assert (await pages.choices(session))[0].progress is None
        await env.engine.run_until_idle(0.0)
        assert clinic.has_sent("earlier")
