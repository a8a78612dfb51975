"""A visit waits for a time slot that another visit occupies, however long that takes."""

from pathlib import Path
from typing import Any

import pytest

from medmost.domain.reads.read_purposes import WEBHOOK
from medmost.domain.record import Side
from medmost.sync.inbound.ingest import ingest_mapped
from medmost.sync.waits.postpone import MAX_TEMPORARY_ATTEMPTS
from medmost.systems.contract import Write
from medmost.systems.error_mapping import lost_response_error
from support.memory.app import ManualClock, MemoryEnv, mappings, memory_env
from support.memory.visits import ANNA, pass_minutes, register_anna, visit

pytestmark = pytest.mark.slow

BORIS = "7756410834100002"


async def contested(env: MemoryEnv, *linked: str) -> str:
    """Book one slot for Anna in EMIAS and for Boris in the portal. Return the ID of Boris's visit."""
    for number in (ANNA, BORIS):
        example = {rule.name: rule.example for rule in mappings()["policy"].rule.fields}
        person = {"policy_number": number, "snils": None, "last_name": "Анна" if number == ANNA else "Борис"}
        env.emias.put("policy", mappings()["policy"].write(Side.EMIAS, example | person, None))
    await env.synchronize()
    await env.link(*linked)
    env.emias.put("visit", visit(Side.EMIAS, ANNA))
    boris_ref = env.gosuslugi.put("visit", visit(Side.GOSUSLUGI, BORIS))

    def taken(doc: dict[str, Any]) -> bool:
        return (
            doc["Номер полиса"] == ANNA
            and env.gosuslugi.doc("visit", boris_ref)["Статус записи"] == "Записан"
        )

    env.gosuslugi.reject_writes("visit", "slot_taken", "Это время уже занято", taken)
    env.emias.reject_writes("visit", "SIM_SLOT_TAKEN", "Это время уже занято")
    await env.engine.poll_once()
    return boris_ref


def anna_statuses(env: MemoryEnv) -> list[str]:
    docs = [env.gosuslugi.doc("visit", ref) for ref in env.gosuslugi.refs("visit")]
    return [doc["Статус записи"] for doc in docs if doc["Номер полиса"] == ANNA]


@pytest.mark.parametrize("minutes", [1, 20])
async def test_slot_is_acquired_once_its_holder_is_rejected(tmp_path: Path, minutes: int) -> None:
    """EMIAS is unavailable for `minutes`, so it cannot decide who gets the slot."""
    clock = ManualClock()
    async with memory_env(tmp_path, clock=clock) as env:
        boris_ref = await contested(env, ANNA, BORIS)
        await pass_minutes(env, clock, Side.GOSUSLUGI, minutes)
        assert anna_statuses(env) == []
        assert (await env.states("visit")).get("refused", 0) == (minutes > 10)
        await pass_minutes(env, clock, Side.EMIAS, 1)
        while await env.engine.deliverers[Side.GOSUSLUGI]._run_once():
            pass
        assert env.gosuslugi.doc("visit", boris_ref)["Статус записи"] == "Отклонена"
        assert anna_statuses(env) == ["Записан"]
        assert await env.states("visit") == {"level": 2}


async def test_slot_is_acquired_once_unlinked_patient_cancels(tmp_path: Path) -> None:
    """No body is stored for a visit without consent, but its cancellation is still detected."""
    clock = ManualClock()
    async with memory_env(tmp_path, clock=clock) as env:
        boris_ref = await contested(env, ANNA)
        await pass_minutes(env, clock, Side.GOSUSLUGI, 20)
        assert await env.states("visit") == {"refused": 1, "no_consent": 1}
        env.gosuslugi.edit("visit", boris_ref, **{"Статус записи": "Отменена"})
        await env.engine.poll_once()
        while await env.engine.deliverers[Side.GOSUSLUGI]._run_once():
            pass
        assert anna_statuses(env) == ["Записан"]
        assert await env.states("visit") == {"level": 1, "no_consent": 1}


async def test_slot_freed_during_last_attempt_is_acquired(tmp_path: Path) -> None:
    """The slot is reported as free while the rejection is still in flight."""
    clock = ManualClock()
    async with memory_env(tmp_path, clock=clock) as env:
        boris_ref = await contested(env, ANNA)
        deliverer = env.engine.deliverers[Side.GOSUSLUGI]
        send = env.gosuslugi.write
        while await deliverer._run_once():
            pass
        await env.database.write(
            lambda tx: tx.execute("UPDATE delivery SET attempts = ?", (MAX_TEMPORARY_ATTEMPTS - 1,))
        )

        async def write(request: Write) -> Any:
            try:
                return await send(request)
            finally:
                env.gosuslugi.edit("visit", boris_ref, **{"Статус записи": "Отменена"})
                env.gosuslugi.write = send  # type: ignore[method-assign]
                await env.engine.pollers[Side.GOSUSLUGI].poll_once("visit")

        env.gosuslugi.write = write  # type: ignore[method-assign]
        await pass_minutes(env, clock, Side.GOSUSLUGI, 2)
        assert anna_statuses(env) == ["Записан"]


async def test_rebooked_slot_is_a_separate_visit(tmp_path: Path) -> None:
    """A patient cancels and books the same slot again. The new booking arrives before the cancellation."""
    async with memory_env(tmp_path) as env:
        await register_anna(env)
        first = env.emias.put("visit", visit(Side.EMIAS, ANNA))
        await env.synchronize()
        env.emias.edit("visit", first, status="CANCELLED")
        rebooked = await env.emias.read("visit", env.emias.put("visit", visit(Side.EMIAS, ANNA)))
        assert rebooked is not None
        mapped = [env.context.map_observation(rebooked)]
        await env.database.write(lambda tx: ingest_mapped(tx, env.context, mapped, purpose=WEBHOOK))
        assert await env.states("visit") == {"level": 1, "ambiguous": 1}
        await env.synchronize()
        assert await env.states("visit") == {"level": 2}
        assert sorted(anna_statuses(env)) == ["Записан", "Отменена"]


async def test_slot_of_unapplied_create_is_free(tmp_path: Path) -> None:
    """A visit is booked and deleted in the portal while EMIAS is not responding.

    Another visit of the same patient moves to that slot.
    """
    clock = ManualClock()
    async with memory_env(tmp_path, clock=clock) as env:
        await register_anna(env)
        wanted = visit(Side.EMIAS, ANNA)
        stays = env.emias.put("visit", wanted | {"startTime": "2031-05-05T08:00:00+03:00"})
        await env.synchronize()
        write = env.emias.write

        async def no_response(_: Write) -> Any:
            raise lost_response_error(Side.EMIAS, "no answer")

        env.emias.write = no_response  # type: ignore[method-assign]
        removed = env.gosuslugi.put("visit", visit(Side.GOSUSLUGI, ANNA))
        await env.engine.poll_once()
        await env.engine.deliverers[Side.EMIAS]._commit_and_dispatch()
        await env.engine.deliverers[Side.EMIAS].drain()
        env.gosuslugi.remove("visit", removed)
        env.emias.edit("visit", stays, startTime=wanted["startTime"])
        await env.engine.poll_once()
        assert await env.states("visit") == {"ambiguous": 2}
        env.emias.write = write  # type: ignore[method-assign]
        await pass_minutes(env, clock, Side.EMIAS, 5)
        await pass_minutes(env, clock, Side.GOSUSLUGI, 1)
        assert await env.states("visit") == {"level": 1}


async def test_slot_of_deleted_visit_is_free(tmp_path: Path) -> None:
    """Neither system responds. One visit moves to the slot of another, which is then deleted."""
    clock = ManualClock()
    async with memory_env(tmp_path, clock=clock) as env:
        await register_anna(env)
        sends = {side: system.write for side, system in env.systems.items()}

        async def no_response(_: Write) -> Any:
            raise lost_response_error(Side.EMIAS, "no answer")

        for system in env.systems.values():
            system.write = no_response  # type: ignore[method-assign]
        wanted = visit(Side.EMIAS, ANNA)
        stays = env.emias.put("visit", wanted | {"startTime": "2031-05-05T08:00:00+03:00"})
        removed = env.gosuslugi.put("visit", visit(Side.GOSUSLUGI, ANNA))
        await env.engine.poll_once()
        for side in (Side.GOSUSLUGI, Side.EMIAS):
            await env.engine.deliverers[side]._commit_and_dispatch()
            await env.engine.deliverers[side].drain()
        env.emias.edit("visit", stays, startTime=wanted["startTime"])
        await env.engine.poll_once()
        assert await env.states("visit") == {"ambiguous": 2}
        env.gosuslugi.remove("visit", removed)
        await env.engine.poll_once()
        for side, system in env.systems.items():
            system.write = sends[side]  # type: ignore[method-assign]
        for _ in range(2):
            await pass_minutes(env, clock, Side.EMIAS, 5)
            await pass_minutes(env, clock, Side.GOSUSLUGI, 5)
        assert await env.states("visit") == {"level": 1}
        assert anna_statuses(env) == ["Записан"]


async def test_lost_attempts_do_not_count_as_rejections(tmp_path: Path) -> None:
    """Nine lost responses before the first rejection do not shorten the wait."""
    clock = ManualClock()
    async with memory_env(tmp_path, clock=clock) as env:
        boris_ref = await contested(env, ANNA, BORIS)
        await env.database.write(lambda tx: tx.execute("UPDATE delivery SET attempts = 9").rowcount)
        while await env.engine.deliverers[Side.GOSUSLUGI]._run_once():
            pass
        assert (await env.states("visit")).get("refused") is None
        assert boris_ref
