"""A visit waits for a time slot that another visit occupies, however long that takes."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from medmost.domain.record import Side
from medmost.sync.inbound.ingest import WEBHOOK, ingest_mapped
from medmost.sync.pairs.waits import MAX_TEMPORARY_ATTEMPTS
from medmost.systems.contract import Write
from medmost.systems.error_mapping import lost_response_error
from support.memory.app import HandClock, Town, mappings, town
from support.memory.visits import ANNA, anna_arrives, pass_minutes, visit

G, E = Side.GOSUSLUGI, Side.EMIAS
BORIS = "7756410834100002"


async def contested(here: Town, *linked: str) -> str:
    """Book one slot for Anna in EMIAS and for Boris in the portal. Return the ID of Boris's visit."""
    for number in (ANNA, BORIS):
        example = {rule.name: rule.example for rule in mappings()["policy"].rule.fields}
        person = {"policy_number": number, "snils": None, "last_name": "Анна" if number == ANNA else "Борис"}
        here.emias.put("policy", mappings()["policy"].write(E, example | person, None))
    await here.settles()
    await here.links(*linked)
    here.emias.put("visit", visit(E, ANNA))
    boris_ref = here.gosuslugi.put("visit", visit(G, BORIS))

    def taken(doc: dict[str, Any]) -> bool:
        return (
            doc["Номер полиса"] == ANNA
            and here.gosuslugi.doc("visit", boris_ref)["Статус записи"] == "Записан"
        )

    here.gosuslugi.refuses("visit", "slot_taken", "Это время уже занято", taken)
    here.emias.refuses("visit", "SIM_SLOT_TAKEN", "Это время уже занято")
    await here.engine.poll_once()
    return boris_ref


def anna_statuses(here: Town) -> list[str]:
    docs = [here.gosuslugi.doc("visit", ref) for ref in here.gosuslugi.refs("visit")]
    return [doc["Статус записи"] for doc in docs if doc["Номер полиса"] == ANNA]


@pytest.mark.parametrize("minutes", [1, 20])
async def test_slot_is_acquired_once_its_holder_is_rejected(tmp_path: Path, minutes: int) -> None:
    """EMIAS is unavailable for `minutes`, so it cannot decide who gets the slot."""
    clock = HandClock()
    async with town(tmp_path, clock=clock) as here:
        boris_ref = await contested(here, ANNA, BORIS)
        await pass_minutes(here, clock, G, minutes)
        assert anna_statuses(here) == []
        assert (await here.states("visit")).get("refused", 0) == (minutes > 10)
        await pass_minutes(here, clock, E, 1)
        while await here.engine.deliverers[G]._run_once():
            pass
        assert here.gosuslugi.doc("visit", boris_ref)["Статус записи"] == "Отклонена"
        assert anna_statuses(here) == ["Записан"]
        assert await here.states("visit") == {"level": 2}


async def test_slot_is_acquired_once_unlinked_patient_cancels(tmp_path: Path) -> None:
    """No body is stored for a visit without consent, but its cancellation is still detected."""
    clock = HandClock()
    async with town(tmp_path, clock=clock) as here:
        boris_ref = await contested(here, ANNA)
        await pass_minutes(here, clock, G, 20)
        assert await here.states("visit") == {"refused": 1, "no_consent": 1}
        here.gosuslugi.edit("visit", boris_ref, **{"Статус записи": "Отменена"})
        await here.engine.poll_once()
        while await here.engine.deliverers[G]._run_once():
            pass
        assert anna_statuses(here) == ["Записан"]
        assert await here.states("visit") == {"level": 1, "no_consent": 1}


async def test_slot_freed_during_last_attempt_is_acquired(tmp_path: Path) -> None:
    """The slot is reported as free while the rejection is still in flight."""
    clock = HandClock()
    async with town(tmp_path, clock=clock) as here:
        boris_ref = await contested(here, ANNA)
        deliverer, send = here.engine.deliverers[G], here.gosuslugi.write
        while await deliverer._run_once():
            pass
        await here.database.write(
            lambda tx: tx.execute("UPDATE delivery SET attempts = ?", (MAX_TEMPORARY_ATTEMPTS - 1,))
        )

        async def write(asked: Write) -> Any:
            try:
                return await send(asked)
            finally:
                here.gosuslugi.edit("visit", boris_ref, **{"Статус записи": "Отменена"})
                here.gosuslugi.write = send  # type: ignore[method-assign]
                await here.engine.pollers[G].poll_once("visit")

        here.gosuslugi.write = write  # type: ignore[method-assign]
        await pass_minutes(here, clock, G, 2)
        assert anna_statuses(here) == ["Записан"]


async def test_rebooked_slot_is_a_separate_visit(tmp_path: Path) -> None:
    """A patient cancels and books the same slot again. The new booking arrives before the cancellation."""
    async with town(tmp_path) as here:
        await anna_arrives(here)
        first = here.emias.put("visit", visit(E, ANNA))
        await here.settles()
        here.emias.edit("visit", first, status="CANCELLED")
        rebooked = await here.emias.read("visit", here.emias.put("visit", visit(E, ANNA)))
        assert rebooked is not None
        mapped = [here.context.map_observation(rebooked)]
        await here.database.write(lambda tx: ingest_mapped(tx, here.context, mapped, act=WEBHOOK))
        assert await here.states("visit") == {"level": 1, "ambiguous": 1}
        await here.settles()
        assert await here.states("visit") == {"level": 2}
        assert sorted(anna_statuses(here)) == ["Записан", "Отменена"]


async def test_slot_of_unapplied_create_is_free(tmp_path: Path) -> None:
    """A visit is booked and deleted in the portal while EMIAS is not responding.

    Another visit of the same patient moves to that slot.
    """
    clock = HandClock()
    async with town(tmp_path, clock=clock) as here:
        await anna_arrives(here)
        wanted = visit(E, ANNA)
        stays = here.emias.put("visit", wanted | {"startTime": "2031-05-05T08:00:00+03:00"})
        await here.settles()
        write = here.emias.write

        async def no_response(_: Write) -> Any:
            raise lost_response_error(E, "no answer")

        here.emias.write = no_response  # type: ignore[method-assign]
        removed = here.gosuslugi.put("visit", visit(G, ANNA))
        await here.engine.poll_once()
        await here.engine.deliverers[E]._commit_and_dispatch()
        await here.engine.deliverers[E].drain()
        here.gosuslugi.remove("visit", removed)
        here.emias.edit("visit", stays, startTime=wanted["startTime"])
        await here.engine.poll_once()
        assert await here.states("visit") == {"ambiguous": 2}
        here.emias.write = write  # type: ignore[method-assign]
        await pass_minutes(here, clock, E, 5)
        await pass_minutes(here, clock, G, 1)
        assert await here.states("visit") == {"level": 1}


async def test_slot_of_deleted_visit_is_free(tmp_path: Path) -> None:
    """Neither system responds. One visit moves to the slot of another, which is then deleted."""
    clock = HandClock()
    async with town(tmp_path, clock=clock) as here:
        await anna_arrives(here)
        sends = {side: system.write for side, system in here.systems.items()}

        async def no_response(_: Write) -> Any:
            raise lost_response_error(E, "no answer")

        for system in here.systems.values():
            system.write = no_response  # type: ignore[method-assign]
        wanted = visit(E, ANNA)
        stays = here.emias.put("visit", wanted | {"startTime": "2031-05-05T08:00:00+03:00"})
        removed = here.gosuslugi.put("visit", visit(G, ANNA))
        await here.engine.poll_once()
        for side in (G, E):
            await here.engine.deliverers[side]._commit_and_dispatch()
            await here.engine.deliverers[side].drain()
        here.emias.edit("visit", stays, startTime=wanted["startTime"])
        await here.engine.poll_once()
        assert await here.states("visit") == {"ambiguous": 2}
        here.gosuslugi.remove("visit", removed)
        await here.engine.poll_once()
        for side, system in here.systems.items():
            system.write = sends[side]  # type: ignore[method-assign]
        for _ in range(2):
            await pass_minutes(here, clock, E, 5)
            await pass_minutes(here, clock, G, 5)
        assert await here.states("visit") == {"level": 1}
        assert anna_statuses(here) == ["Записан"]


async def test_lost_attempts_do_not_count_as_rejections(tmp_path: Path) -> None:
    """Nine lost responses before the first rejection do not shorten the wait."""
    clock = HandClock()
    async with town(tmp_path, clock=clock) as here:
        boris_ref = await contested(here, ANNA, BORIS)
        await here.database.write(lambda tx: tx.execute("UPDATE delivery SET attempts = 9").rowcount)
        while await here.engine.deliverers[G]._run_once():
            pass
        assert (await here.states("visit")).get("refused") is None
        assert boris_ref
