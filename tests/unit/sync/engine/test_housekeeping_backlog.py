"""A large purge neither delays the periodic checks nor waits for them."""

import asyncio

import pytest

from medmost.store import retention
from medmost.store.controls import task_notes
from medmost.sync.engine import engine, housekeeping
from support.memory.app import memory_env


@pytest.mark.parametrize(("interval", "expected_checks"), [(0, [1, 2, 3]), (3600, [1])])
async def test_purge_continues_until_the_checks_are_due(tmp_path, monkeypatch, interval, expected_checks):
    stop = asyncio.Event()
    batches = []
    checks = []
    last_steps = []

    def endless_purge(*_):
        batches.append(None)
        assert len(batches) <= 3
        if len(batches) == 3:
            stop.set()
        return 1

    async def check(_):
        checks.append(len(batches))

    monkeypatch.setattr(housekeeping, "STEP_SECONDS", 0)
    monkeypatch.setattr(engine, "CHECKPOINT_SECONDS", interval)
    monkeypatch.setattr(task_notes, "purge", endless_purge)
    monkeypatch.setattr(retention, "purge_checkpoints", lambda *_: last_steps.append(None))
    async with memory_env(tmp_path) as env, asyncio.timeout(60):
        monkeypatch.setattr(env.engine.freshness, "check", check)
        await env.engine._housekeeping_loop(stop, may_lead=True)
        assert checks == expected_checks
        assert last_steps, "the later steps have run too"
