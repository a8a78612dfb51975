"""A record that medmost created for a pair belongs to it, even if another record was adopted meanwhile."""

from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Any

import msgspec
import pytest

from medmost.domain.reads.read_purposes import WEBHOOK
from medmost.domain.record import Observation, Side
from medmost.sync.inbound.ingest import ingest_mapped
from medmost.systems.contract import Write
from medmost.systems.error_mapping import lost_response_error
from support.memory.app import ManualClock, MemoryEnv, memory_env
from support.memory.visits import ANNA, pass_minutes, register_anna, visit

pytestmark = pytest.mark.slow

STATUS = {Side.GOSUSLUGI: "Статус записи", Side.EMIAS: "status"}
CANCELLED = {Side.GOSUSLUGI: "Отменена", Side.EMIAS: "CANCELLED"}
BOOKED = {Side.GOSUSLUGI: "Записан", Side.EMIAS: "BOOKED"}
both_sides = pytest.mark.parametrize("side", [Side.GOSUSLUGI, Side.EMIAS])


def first_write(env: MemoryEnv, side: Side, then: Callable[[Write, Any], Awaitable[Any]]) -> None:
    """Call `then` after the next write to `side` takes effect, and return its result as the response."""
    system = env.systems[side]
    send = system.write

    async def write(request: Write) -> Any:
        system.write = send  # type: ignore[method-assign]
        return await then(request, await send(request))

    system.write = write  # type: ignore[method-assign]


async def run_until_stable(env: MemoryEnv, clock: ManualClock) -> None:
    for _ in range(4):
        await env.engine.poll_once()
        for side in (Side.EMIAS, Side.GOSUSLUGI):
            await pass_minutes(env, clock, side, 2)


def statuses(env: MemoryEnv, side: Side) -> list[str]:
    system = env.systems[side]
    return sorted(system.doc("visit", ref)[STATUS[side]] for ref in system.refs("visit"))


async def receive_webhook(env: MemoryEnv, observation: Observation) -> None:
    """Ingest an observation as if it came from a webhook."""
    await env.database.write(
        lambda tx: ingest_mapped(tx, env.context, [env.context.map_observation(observation)], purpose=WEBHOOK)
    )


async def both_show_two_visits(env: MemoryEnv) -> None:
    assert await env.states("visit") == {"level": 2}
    for side in (Side.GOSUSLUGI, Side.EMIAS):
        assert statuses(env, side) == sorted([BOOKED[side], CANCELLED[side]])


@both_sides
@pytest.mark.parametrize("response_arrives", [True, False])
async def test_slot_rebooked_before_create_response(
    tmp_path: Path, side: Side, response_arrives: bool
) -> None:
    """The copy is canceled and its slot rebooked. The new visit arrives first, and both are synchronized."""
    clock = ManualClock()
    async with memory_env(tmp_path, clock=clock) as env:
        await register_anna(env)
        system = env.systems[side]

        async def cancel(_: Write, response: Any) -> Any:
            system.edit("visit", response.ref, **{STATUS[side]: CANCELLED[side]})
            rebooked = system.observation("visit", system.put("visit", visit(side, ANNA)))
            await receive_webhook(env, rebooked)
            if not response_arrives:
                raise lost_response_error(side, "no answer")
            return response

        first_write(env, side, cancel)
        env.systems[side.other].put("visit", visit(side.other, ANNA))
        await run_until_stable(env, clock)
        await both_show_two_visits(env)


@both_sides
async def test_slot_booked_by_other_system_before_canceled_copy_is_known(tmp_path: Path, side: Side) -> None:
    """A visit is booked and canceled immediately. Its canceled copy coexists with the system's own visit."""
    clock = ManualClock()
    async with memory_env(tmp_path, clock=clock) as env:
        await register_anna(env)
        system = env.systems[side]
        before = system.now()

        async def booked(_: Write, response: Any) -> Any:
            own = system.observation("visit", system.put("visit", visit(side, ANNA), at=before))
            await receive_webhook(env, own)
            return response

        first_write(env, side, booked)
        other = env.systems[side.other]
        other.put("visit", visit(side.other, ANNA) | {STATUS[side.other]: CANCELLED[side.other]})
        await run_until_stable(env, clock)
        await both_show_two_visits(env)


@both_sides
async def test_canceled_visit_mistaken_for_copy_does_not_wait(tmp_path: Path, side: Side) -> None:
    """The system's own visit is canceled during the create, so it has already released the slot."""
    clock = ManualClock()
    async with memory_env(tmp_path, clock=clock) as env:
        await register_anna(env)
        system = env.systems[side]

        async def cancel(_: Write, response: Any) -> Any:
            own = system.observation(
                "visit", system.put("visit", visit(side, ANNA) | {STATUS[side]: CANCELLED[side]})
            )
            await receive_webhook(env, own)
            return response

        first_write(env, side, cancel)
        env.systems[side.other].put("visit", visit(side.other, ANNA))
        await run_until_stable(env, clock)
        await both_show_two_visits(env)


@both_sides
async def test_record_created_twice_requires_review(tmp_path: Path, side: Side) -> None:
    """The system ignored the idempotency key. The data does not determine which record to retain."""
    clock = ManualClock()
    async with memory_env(tmp_path, clock=clock) as env:
        await register_anna(env)

        async def twice(request: Write, response: Any) -> Any:
            await env.systems[side].write(msgspec.structs.replace(request, key="forgotten"))
            return response

        first_write(env, side, twice)
        env.systems[side.other].put("visit", visit(side.other, ANNA))
        await run_until_stable(env, clock)
        assert await env.states("visit") == {"ambiguous": 1}
        assert (len(statuses(env, side)), len(statuses(env, side.other))) == (2, 1)
