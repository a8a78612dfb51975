"""Audits of patients whose records still have a previous policy number."""

from pathlib import Path

import pytest

from medmost.domain.record import Side
from medmost.features.reconciliation.audit import compare
from medmost.features.reconciliation.audit.confirmation import RECENT_CHANGE_SECONDS
from medmost.features.reconciliation.audit.known_state import under_previous_numbers
from support.memory.app import ManualClock, memory_env
from support.memory.clinic import ANNA, FIRST, SECOND, Clinic
from support.memory.patients import result

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("count", [10, 100])
async def test_previous_numbers_cost_no_requests(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, count: int
) -> None:
    monkeypatch.setattr(compare, "MAX_CANDIDATES", 3)
    clock = ManualClock()
    async with memory_env(tmp_path, clock=clock) as env:
        clinic = Clinic(env, clock)
        policy = await clinic.register(FIRST, ANNA)
        await clinic.link(FIRST)
        for number in range(count):
            env.emias.put("result", result(FIRST, f"r{number}"))
        await clinic.sync()
        await clinic.edit(policy, policy_number=SECOND)
        env.emias.put("result", result(SECOND, "not delivered"))
        clock.at += RECENT_CHANGE_SECONDS + 1  # a recent change is read in every round
        reads = env.emias.calls["read"]
        report = await compare.audit(
            env.context, env.database, env.systems, ["policy", "result"], lambda *_: None, pauses=(0, 0)
        )
        assert env.emias.calls["read"] - reads == 1  # the undelivered result
    assert [finding.what for finding in report.findings] == ["missing_at_gosuslugi"]


async def test_only_the_stored_version_is_explained_by_a_previous_number(tmp_path: Path) -> None:
    clock = ManualClock()
    async with memory_env(tmp_path, clock=clock) as env:
        clinic = Clinic(env, clock)
        policy = await clinic.register(FIRST, ANNA)
        await clinic.link(FIRST)
        ref = env.emias.put("result", result(FIRST, "r1"))
        await clinic.sync()

        async def is_explained(version: int) -> bool:
            listed = {(Side.EMIAS, ref): version}
            return bool(await env.database.read(lambda tx: under_previous_numbers(tx, "result", listed)))

        assert not await is_explained(1)
        await clinic.edit(policy, policy_number=SECOND)
        assert (await is_explained(1), await is_explained(2)) == (True, False)
