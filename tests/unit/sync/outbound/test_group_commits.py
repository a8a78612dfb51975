"""Results are committed in groups while the queue is full. The clock is virtual."""

import asyncio
from itertools import count
from random import Random
from types import SimpleNamespace

import pytest

from medmost.domain.errors import Refused
from medmost.domain.record import Side
from simulation.loop import SimLoop
from support.memory.app import ManualClock, memory_env
from support.memory.patients import document

pytestmark = pytest.mark.slow

RECORDS = 600
LATENCY = 0.2


class LoopClock(ManualClock):
    def now(self):
        return self.at + asyncio.get_running_loop().time()


@pytest.fixture
def run():
    loop = SimLoop(Random(0), shuffles=False)
    yield loop.run_until_complete
    loop.close_tasks()
    loop.close()


async def with_backlog(env, records, slow_every=10**9):
    """Queue new organizations, and return the log of their writes and commits."""
    for number in range(records):
        env.emias.put(
            "organization",
            document(
                "organization", Side.EMIAS, oid=f"1.2.643.5.1.13.13.12.2.77.{number + 1}", parent_oid=None
            ),
        )
    await env.engine.poll_once()
    log = SimpleNamespace(starts=[], commits=[])
    write = env.gosuslugi.write
    numbers = count(1)
    chance = Random(0)
    time = asyncio.get_running_loop().time

    async def write_slowly(request):
        log.starts.append(time())
        await asyncio.sleep(LATENCY * chance.uniform(0.9, 1.1) if next(numbers) % slow_every else 2.0)
        return await write(request)

    env.gosuslugi.write = write_slowly
    env.engine.deliverers[Side.GOSUSLUGI]._on_results = lambda results: log.commits.append(
        (time(), len(results))
    )
    return log


@pytest.mark.parametrize(("slow_every", "factor"), [(10**9, 1.0), (50, 1.18)])
def test_backlog_keeps_its_connections_busy_with_few_commits(run, tmp_path, slow_every, factor):
    async def scenario():
        async with memory_env(tmp_path, clock=LoopClock(), in_flight=32) as env:
            log = await with_backlog(env, RECORDS, slow_every)
            assert await env.engine.deliverers[Side.GOSUSLUGI].run_until_idle()
            return log

    log = run(scenario())
    assert len(log.starts) == RECORDS
    assert log.starts[-1] - log.starts[0] < 1.15 * factor * RECORDS * LATENCY / 26
    assert sum(size for _, size in log.commits if size >= 20) > 0.7 * RECORDS


def test_single_change_is_committed_at_once(run, tmp_path):
    async def scenario():
        async with memory_env(tmp_path, clock=LoopClock(), in_flight=32) as env:
            log = await with_backlog(env, 1)
            await env.engine.deliverers[Side.GOSUSLUGI].run_until_idle()
            assert log.commits[0][0] - log.starts[0] < 1.2 * LATENCY

    run(scenario())


def test_crash_before_a_group_is_committed_causes_no_duplicate(run, tmp_path):
    async def scenario():
        clock = LoopClock()
        async with memory_env(tmp_path, clock=clock, in_flight=32) as env:
            await with_backlog(env, 300)
            deliverer = env.engine.deliverers[Side.GOSUSLUGI]
            delivering = asyncio.create_task(deliverer.run_until_idle())
            while len(deliverer._results) < 30:
                assert not delivering.done()
                await asyncio.sleep(0.01)
            deliverer._draining = True
            for task in (delivering, *deliverer._in_flight):
                task.cancel()
        env.gosuslugi._responses.clear()  # so that idempotency keys hide no duplicate
        clock.at += 600
        async with memory_env(tmp_path, clock=clock, systems=env.systems) as env:
            await env.engine.run_until_idle()
            assert (len(env.gosuslugi.refs("organization")), await env.states("organization")) == (
                300,
                {"level": 300},
            )

    run(scenario())


def test_rejection_does_not_wait_for_a_group(run, tmp_path):
    async def scenario():
        async with memory_env(tmp_path, clock=LoopClock(), in_flight=32) as env:
            log = await with_backlog(env, 300)
            deliverer = env.engine.deliverers[Side.GOSUSLUGI]
            write = env.gosuslugi.write
            rejected_at = []

            async def reject_one(request):
                if not rejected_at and len(deliverer._slots) > 150:
                    rejected_at.append(asyncio.get_running_loop().time())
                    raise Refused("MM-SYS-REFUSED", "отклонено", "rejected")
                return await write(request)

            env.gosuslugi.write = reject_one
            await deliverer.run_until_idle(0)
            assert rejected_at[0] in [moment for moment, _ in log.commits]

    run(scenario())
