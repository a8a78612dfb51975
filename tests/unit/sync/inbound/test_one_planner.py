"""New records are planned by `replan`, like all others."""

from pathlib import Path

import pytest

from medmost.domain.pair import Pair
from medmost.domain.record import Side
from medmost.domain.states import Hold
from medmost.sync.pairs import replan
from support.memory.app import memory_env
from support.memory.patients import ANNA, register_patients, result, results


async def test_hold_that_replan_adds_stops_a_new_record(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def hold_one_result(pair: Pair) -> None:
        if pair.emias.ref == "held":
            pair.holds.add(Hold.QUARANTINED)

    monkeypatch.setattr(replan, "_end_obsolete_holds", hold_one_result)
    async with memory_env(tmp_path) as env:
        await register_patients(env)
        await env.synchronize()
        for ref in ("held", "sent"):
            env.emias.put("result", result(ANNA, ref), ref)
        await env.engine.poll_once()
        query = "SELECT COUNT(*) FROM delivery WHERE kind = 'result'"
        assert await env.database.read(lambda tx: tx.execute(query).fetchone()[0]) == 1
        await env.synchronize()
        assert results(env, Side.GOSUSLUGI) == [("sent", ANNA)]
        assert await env.states("result") == {"level": 1, "quarantined": 1}
