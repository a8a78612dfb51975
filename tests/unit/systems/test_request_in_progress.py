"""Tests that a 409 for an idempotency key that is still being processed is retried."""

from pathlib import Path

import pytest

from medmost.domain.errors import Transient
from medmost.domain.record import Side
from medmost.store.records.outbox import deliveries
from medmost.systems.adapter.definition.load import shipped
from medmost.systems.error_mapping import error_for_status
from support.memory.app import ManualClock, MemoryEnv, mappings, memory_env

POLICY = {rule.name: rule.example for rule in mappings()["policy"].rule.fields}


def fail_as_in_progress(env: MemoryEnv, times: int) -> None:
    """Make the next `times` writes to EMIAS fail because the first request is still in progress."""

    def fail() -> None:
        if times > 1:
            fail_as_in_progress(env, times - 1)
        raise error_for_status(
            Side.EMIAS,
            409,
            shipped("emias").errors.parse_rejection(409, {"error": {"code": "REQUEST_IN_PROGRESS"}}),
            None,
        )

    env.emias.before_call("write", fail)


@pytest.mark.parametrize("side", [Side.GOSUSLUGI, Side.EMIAS])
def test_locked_record_is_transient_error(side: Side) -> None:
    error = error_for_status(
        side, 423, shipped(side.value).errors.parse_rejection(423, {"code": "OPEN"}), 60.0
    )
    assert isinstance(error, Transient)
    assert (error.code, error.retry_after) == ("MM-SYS-WAIT", 60.0)


async def delivers(env: MemoryEnv, clock: ManualClock, seconds: int) -> None:
    for _ in range(seconds):
        while await env.engine.deliverers[Side.EMIAS]._run_once():
            pass
        clock.at += 1.0


async def test_create_is_retried_until_first_request_finishes(tmp_path: Path) -> None:
    clock = ManualClock()
    async with memory_env(tmp_path, clock=clock) as env:
        env.gosuslugi.put("policy", mappings()["policy"].write(Side.GOSUSLUGI, POLICY, None))
        env.emias.drop_requests()
        fail_as_in_progress(env, 3)
        await env.engine.poll_once()
        await delivers(env, clock, 60)
        await env.synchronize()
        assert await env.states("policy") == {"level": 1}
        assert len({effect.key for effect in env.emias.written()}) == len(env.emias.refs("policy")) == 1


async def test_update_is_retried_until_first_request_finishes(tmp_path: Path) -> None:
    clock = ManualClock()
    async with memory_env(tmp_path, clock=clock) as env:
        ref = env.gosuslugi.put("policy", mappings()["policy"].write(Side.GOSUSLUGI, POLICY, None))
        await env.synchronize()
        env.gosuslugi.edit("policy", ref, Телефон="+7(910)7654321")
        fail_as_in_progress(env, 2)
        await env.engine.poll_once()
        await delivers(env, clock, 60)
        assert await env.states("policy") == {"level": 1}
        assert env.emias.doc("policy", env.emias.refs("policy")[0])["phone"] == "+79107654321"


async def test_persistent_409_is_held_for_review(tmp_path: Path) -> None:
    clock = ManualClock()
    async with memory_env(tmp_path, clock=clock) as env:
        env.gosuslugi.put("policy", mappings()["policy"].write(Side.GOSUSLUGI, POLICY, None))
        fail_as_in_progress(env, 1000)
        await env.engine.poll_once()
        await delivers(env, clock, 180)
        assert await env.states("policy") == {"refused": 1}
        assert env.emias.calls["write"] < 10
        assert (await env.database.read(deliveries.pending))["waiting"] == 0
