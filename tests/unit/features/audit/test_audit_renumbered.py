"""Audits of patients whose records still have a previous policy number."""

from __future__ import annotations

from pathlib import Path

import pytest

from medmost.features.audit import compare
from support.memory.app import ManualClock, memory_env
from support.memory.clinic import ANNA, FIRST, SECOND, Clinic
from support.memory.patients import result


async def test_previous_numbers_do_not_use_up_the_rechecks(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(compare, "MAX_RECHECKS", 3)
    clock = ManualClock()
    async with memory_env(tmp_path, clock=clock) as env:
        clinic = Clinic(env, clock)
        policy = await clinic.register(FIRST, ANNA)
        await clinic.link(FIRST)
        for number in range(10):
            env.emias.put("result", result(FIRST, f"r{number}"))
        await clinic.sync()
        await clinic.edit(policy, policy_number=SECOND)
        env.emias.put("result", result(SECOND, "not delivered"))
        reads = env.emias.calls["read"]
        report = await compare.audit(
            env.context, env.database, env.systems, ["policy", "result"], lambda *_: None, pauses=(0, 0)
        )
        assert env.emias.calls["read"] - reads > 10
    assert [finding.what for finding in report.findings] == ["missing_at_gosuslugi"]
