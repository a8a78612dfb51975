"""A create with a lost response produces one record, whether or not the system is idempotent.

A single run waits until the outcome is known.
"""

import asyncio
from pathlib import Path

import pytest

from medmost.domain.record import Side
from medmost.domain.traffic.priorities import lane_of
from medmost.mapping import load_mappings
from medmost.store.records.outbox import deliveries
from medmost.store.transaction import Transaction
from medmost.systems.error_mapping import rate_limit_error
from support.memory.app import ManualClock, MemoryEnv, memory_env

ORGANIZATION = {rule.name: rule.example for rule in load_mappings()["organization"].rule.fields}


@pytest.mark.parametrize("idempotent", [True, False], ids=["idempotent", "not idempotent"])
async def test_lost_response_and_crash_produce_one_record(tmp_path: Path, idempotent: bool) -> None:
    clock = ManualClock()
    async with memory_env(tmp_path, clock=clock) as env:
        fields = {**ORGANIZATION, "parent_oid": None}
        env.emias.put("organization", env.context.mappings["organization"].write(Side.EMIAS, fields, None))
        env.gosuslugi.drop_responses()
        await env.engine.poll_once()
        await env.engine.deliverers[Side.GOSUSLUGI].run_until_idle(0.0)
        assert await env.states("organization") != {"level": 1}
        systems = env.systems
    if not idempotent:
        systems[Side.GOSUSLUGI]._responses.clear()
    clock.at += 3600
    async with memory_env(tmp_path, clock=clock, systems=systems) as restarted:
        await restarted.engine.poll_once()
        await restarted.engine.deliverers[Side.GOSUSLUGI].run_until_idle(0.0)
        assert await restarted.states("organization") == {"level": 1}
        assert len(restarted.gosuslugi.written("organization")) == 1


# ---------------------------------------------------------------- how long a single run waits
@pytest.fixture
def clock(monkeypatch: pytest.MonkeyPatch) -> ManualClock:
    """Return a clock that advances immediately by the duration of each sleep."""
    clock = ManualClock()
    pause = asyncio.sleep

    async def move(seconds: float) -> None:
        clock.at += seconds
        await pause(0)

    monkeypatch.setattr(asyncio, "sleep", move)
    return clock


def put_organizations(env: MemoryEnv, number: int) -> list[str]:
    refs = []
    for index in range(number):
        fields = {**ORGANIZATION, "parent_oid": None, "oid": f"{ORGANIZATION['oid']}.{index}"}
        document = env.context.mappings["organization"].write(Side.EMIAS, fields, None)
        refs.append(env.emias.put("organization", document))
    return refs


async def test_single_run_resolves_request_of_killed_process(tmp_path: Path, clock: ManualClock) -> None:
    async with memory_env(tmp_path, clock=clock, lease=65.0) as killed:
        [ref] = put_organizations(killed, 1)
        await killed.synchronize()
        killed.emias.edit("organization", ref, nameFull="Поликлиника № 2")
        killed.gosuslugi.drop_requests()
        await killed.engine.poll_once()
        await killed.engine.run_until_idle(0.0)
        assert await killed.states("organization") == {"behind": 1}
        systems = killed.systems
    async with memory_env(tmp_path, clock=clock, lease=65.0, systems=systems) as env:
        await env.engine.run_until_idle()
        assert await env.states("organization") == {"level": 1}


async def test_failed_request_is_retried_however_long_others_took(tmp_path: Path, clock: ManualClock) -> None:
    def take_long() -> None:
        clock.at += 4
        writes.append(clock.at)
        if len(writes) == 20:
            raise rate_limit_error(Side.GOSUSLUGI, 5.0)

    writes: list[float] = []
    async with memory_env(tmp_path, clock=clock, in_flight=1) as env:
        put_organizations(env, 20)
        env.gosuslugi.before_call("write", take_long, times=20)
        await env.engine.poll_once()
        await env.engine.run_until_idle()
        assert await env.states("organization") == {"level": 20}


async def test_single_run_does_not_wait_for_other_process(tmp_path: Path, clock: ManualClock) -> None:
    """With a shared database, some process nearly always has a request in flight."""
    async with memory_env(tmp_path, clock=clock, lease=65.0) as env:
        put_organizations(env, 1)
        await env.engine.poll_once()

        def claim_elsewhere(tx: Transaction) -> None:
            first = lane_of(env.context.kind_order("organization"), "organization", clock.at)
            deliveries.save(tx, deliveries.claim(tx, "gosuslugi", first, limit=1, until=clock.at + 65.0))

        await env.database.write(claim_elsewhere)
        assert (await env.database.read(deliveries.pending))["in_flight"] == 1
        await asyncio.wait_for(env.engine.run_until_idle(0.0), 10)
        assert env.gosuslugi.written() == []
