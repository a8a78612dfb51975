"""Setting the local clock back extends no wait and causes no endless polling.

See rule: own-clock-prolongs-nothing.
"""

import asyncio
from pathlib import Path

import pytest

from medmost.domain.record import Side
from medmost.mapping import load_mappings
from medmost.store.leader import Leaders
from medmost.store.records.outbox import deliveries
from medmost.sync.engine.housekeeping import ClockMonitor
from medmost.systems.contract import Accepted
from support.memory.app import ManualClock, MemoryEnv, memory_env

POLICY = {rule.name: rule.example for rule in load_mappings()["policy"].rule.fields}
HOUR = 3600.0


def clock_monitor(env: MemoryEnv) -> ClockMonitor:
    leader = Leaders(env.context.clock, env.context.writer, env.database).leader_for("clock")
    return ClockMonitor(env.context, env.database, leader, lambda seconds: None)


async def seconds_until_due(env: MemoryEnv) -> float:
    """Return the number of seconds until the only delivery is due."""
    return (await env.database.read(deliveries.next_wake) or 0.0) - env.context.clock.now()


async def changed_at_emias(env: MemoryEnv) -> str:
    """Synchronize a policy, then change it in EMIAS so that Gosuslugi is out of date."""
    ref = env.emias.put(
        "policy", env.context.mappings["policy"].write(Side.EMIAS, {**POLICY, "snils": None}, None)
    )
    await env.synchronize()
    env.emias.edit("policy", ref, phone="+79160000001")
    await env.engine.pollers[Side.EMIAS].poll_once("policy")
    return ref


async def test_unconfirmed_write_is_resolved_after_clock_moves_back(tmp_path: Path) -> None:
    clock = ManualClock()
    async with memory_env(tmp_path, clock=clock) as env:
        await changed_at_emias(env)
        deliverer = env.engine.deliverers[Side.GOSUSLUGI]
        env.gosuslugi.drop_requests()
        await deliverer.run_until_idle(0.0)
        clock.at -= 3 * HOUR
        reads_before = env.gosuslugi.calls["read"]
        for _ in range(4):
            clock.at += env.context.lease + 1
            await deliverer.run_until_idle(0.0)
        assert await env.states("policy") == {"level": 1}
        assert env.gosuslugi.calls["read"] - reads_before <= 4


@pytest.mark.parametrize("wrote_since", [False, True])
async def test_clock_set_back_while_stopped_extends_no_wait(tmp_path: Path, wrote_since: bool) -> None:
    clock = ManualClock()
    async with memory_env(tmp_path, clock=clock) as env:
        await changed_at_emias(env)
        env.gosuslugi.start_outage(1)
        await env.engine.deliverers[Side.GOSUSLUGI].run_until_idle(0.0)
        wait = (await env.database.read(deliveries.next_wake) or 0.0) - clock.at
        assert 0 < wait < 60
        clock.at -= HOUR
        if wrote_since:  # and was killed before it checked the clock
            env.emias.put(
                "policy", env.context.mappings["policy"].write(Side.EMIAS, {**POLICY, "snils": None}, None)
            )
            await env.engine.pollers[Side.EMIAS].poll_once("policy")
    async with memory_env(tmp_path, clock=clock, systems=env.systems) as restarted:
        await clock_monitor(restarted).check()
        assert (await restarted.database.read(deliveries.next_wake) or 0.0) - clock.at <= wait


@pytest.mark.parametrize("steps", [(-HOUR,), (-1800.0, -1800.0), (-8 * HOUR,), (HOUR, -HOUR), (-HOUR, HOUR)])
async def test_write_accepted_after_clock_change_is_not_retried_early(
    tmp_path: Path, steps: tuple[float, ...]
) -> None:
    clock = ManualClock()
    async with memory_env(tmp_path, clock=clock) as env:
        monitor = clock_monitor(env)
        await monitor.check()
        await changed_at_emias(env)
        for step in steps:
            clock.at += step
        env.gosuslugi.defer_responses()
        await env.engine.deliverers[Side.GOSUSLUGI].run_until_idle(0.0)
        await monitor.check()
        assert await seconds_until_due(env) == pytest.approx(Accepted().patience)


@pytest.mark.parametrize("restarts", [False, True])
async def test_repeated_clock_changes_do_not_extend_accepted_write_timeout(
    tmp_path: Path, restarts: bool
) -> None:
    clock = ManualClock()
    async with memory_env(tmp_path, clock=clock) as env:
        monitor = clock_monitor(env)
        await monitor.check()
        await changed_at_emias(env)
        env.gosuslugi.defer_responses()
        await env.engine.deliverers[Side.GOSUSLUGI].run_until_idle(0.0)
        for _ in range(2):
            clock.at -= HOUR
            await monitor.check()
            assert await seconds_until_due(env) == pytest.approx(Accepted().patience, abs=1.0)
        clock.at -= HOUR if restarts else 0.0
    async with memory_env(tmp_path, clock=clock, systems=env.systems) as restarted:
        await clock_monitor(restarted).check()
        assert await seconds_until_due(restarted) == pytest.approx(Accepted().patience, abs=1.0)


async def test_clock_set_forward_and_back_leaves_wait_unchanged(tmp_path: Path) -> None:
    clock = ManualClock()
    async with memory_env(tmp_path, clock=clock) as env:
        monitor = clock_monitor(env)
        await monitor.check()
        await changed_at_emias(env)
        env.gosuslugi.defer_responses()
        await env.engine.deliverers[Side.GOSUSLUGI].run_until_idle(0.0)
        for step in (1800.0, -1800.0):
            clock.at += step
            await monitor.check()
        assert await seconds_until_due(env) == pytest.approx(Accepted().patience)


async def test_startup_with_clock_set_back_extends_no_wait(tmp_path: Path) -> None:
    """The engine checks the clock before it stores anything."""
    clock = ManualClock()
    async with memory_env(tmp_path, clock=clock) as env:
        await changed_at_emias(env)
        env.gosuslugi.defer_responses()
        await env.engine.deliverers[Side.GOSUSLUGI].run_until_idle(0.0)
        clock.at -= HOUR
        stop = asyncio.Event()
        stop.set()
        await env.engine.run(stop, roles=())
        assert await seconds_until_due(env) == pytest.approx(Accepted().patience, abs=1.0)
