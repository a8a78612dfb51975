"""An hour that a system holds for another visit is waited for, however long that takes."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from medmost.domain.record import Side
from medmost.sync.inbound.ingest import WEBHOOK, ingest_mapped
from medmost.sync.pairs.waits import MAX_TEMPORARY_ATTEMPTS
from medmost.systems.contract import Write
from medmost.systems.error_mapping import lost
from support.memory.app import HandClock, Town, mappings, town
from support.memory.visits import ANNA, anna_arrives, pass_minutes, visit

G, E = Side.GOSUSLUGI, Side.EMIAS
BORIS = "7756410834100002"


async def contested(here: Town, *linked: str) -> str:
    """One hour: EMIAS has given it to Anna, the portal to Boris. Returns the id of his visit."""
    for number in (ANNA, BORIS):
        example = {rule.name: rule.example for rule in mappings()["policy"].rule.fields}
        person = {"policy_number": number, "snils": None, "last_name": "Анна" if number == ANNA else "Борис"}
        here.emias.put("policy", mappings()["policy"].write(E, example | person, None))
    await here.settles()
    await here.links(*linked)
    here.emias.put("visit", visit(E, ANNA))
    his = here.gosuslugi.put("visit", visit(G, BORIS))

    def taken(doc: dict[str, Any]) -> bool:
        return doc["Номер полиса"] == ANNA and here.gosuslugi.doc("visit", his)["Статус записи"] == "Записан"

    here.gosuslugi.refuses("visit", "slot_taken", "Это время уже занято", taken)
    here.emias.refuses("visit", "SIM_SLOT_TAKEN", "Это время уже занято")
    await here.engine.poll_once()
    return his


def hers(here: Town) -> list[str]:
    docs = [here.gosuslugi.doc("visit", ref) for ref in here.gosuslugi.refs("visit")]
    return [doc["Статус записи"] for doc in docs if doc["Номер полиса"] == ANNA]


@pytest.mark.parametrize("minutes", [1, 20])
async def test_hour_is_had_once_its_holder_is_rejected(tmp_path: Path, minutes: int) -> None:
    """EMIAS is away for so long, so that it cannot say whose the hour is."""
    clock = HandClock()
    async with town(tmp_path, clock=clock) as here:
        his = await contested(here, ANNA, BORIS)
        await pass_minutes(here, clock, G, minutes)
        assert hers(here) == []
        assert (await here.states("visit")).get("refused", 0) == (minutes > 10)
        await pass_minutes(here, clock, E, 1)
        while await here.engine.deliverers[G]._run_once():
            pass
        assert here.gosuslugi.doc("visit", his)["Статус записи"] == "Отклонена"
        assert hers(here) == ["Записан"]
        assert await here.states("visit") == {"level": 2}


async def test_hour_is_had_once_a_stranger_cancels(tmp_path: Path) -> None:
    """Of a visit without consent no body is kept; that it is over is heard all the same."""
    clock = HandClock()
    async with town(tmp_path, clock=clock) as here:
        his = await contested(here, ANNA)
        await pass_minutes(here, clock, G, 20)
        assert await here.states("visit") == {"refused": 1, "no_consent": 1}
        here.gosuslugi.edit("visit", his, **{"Статус записи": "Отменена"})
        await here.engine.poll_once()
        while await here.engine.deliverers[G]._run_once():
            pass
        assert hers(here) == ["Записан"]
        assert await here.states("visit") == {"level": 1, "no_consent": 1}


async def test_hour_given_up_during_the_last_try_is_had(tmp_path: Path) -> None:
    """The refusal is on its way back when we hear that the hour is free."""
    clock = HandClock()
    async with town(tmp_path, clock=clock) as here:
        his = await contested(here, ANNA)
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
                here.gosuslugi.edit("visit", his, **{"Статус записи": "Отменена"})
                here.gosuslugi.write = send  # type: ignore[method-assign]
                await here.engine.pollers[G].poll_once("visit")

        here.gosuslugi.write = write  # type: ignore[method-assign]
        await pass_minutes(here, clock, G, 2)
        assert hers(here) == ["Записан"]


async def test_hour_booked_again_is_another_visit(tmp_path: Path) -> None:
    """Called off, and booked once more for the same patient:
    of that we hear before we hear that the first is over.
    """
    async with town(tmp_path) as here:
        await anna_arrives(here)
        first = here.emias.put("visit", visit(E, ANNA))
        await here.settles()
        here.emias.edit("visit", first, status="CANCELLED")
        again = await here.emias.read("visit", here.emias.put("visit", visit(E, ANNA)))
        assert again is not None
        heard = [here.context.map_observation(again)]
        await here.database.write(lambda tx: ingest_mapped(tx, here.context, heard, act=WEBHOOK))
        assert await here.states("visit") == {"level": 1, "ambiguous": 1}
        await here.settles()
        assert await here.states("visit") == {"level": 2}
        assert sorted(hers(here)) == ["Записан", "Отменена"]


async def test_hour_of_a_create_that_made_nothing_is_free(tmp_path: Path) -> None:
    """Booked and removed at the portal while EMIAS was silent;
    another visit of the patient moved to that hour.
    """
    clock = HandClock()
    async with town(tmp_path, clock=clock) as here:
        await anna_arrives(here)
        wanted = visit(E, ANNA)
        stays = here.emias.put("visit", wanted | {"startTime": "2031-05-05T08:00:00+03:00"})
        await here.settles()
        write = here.emias.write

        async def silent(_: Write) -> Any:
            raise lost(E, "no answer")

        here.emias.write = silent  # type: ignore[method-assign]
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


async def test_hour_of_a_removed_visit_is_free(tmp_path: Path) -> None:
    """Booked at both while neither answered;
    one visit moved to the hour of the other, which was then deleted.
    """
    clock = HandClock()
    async with town(tmp_path, clock=clock) as here:
        await anna_arrives(here)
        sends = {side: system.write for side, system in here.systems.items()}

        async def silent(_: Write) -> Any:
            raise lost(E, "no answer")

        for system in here.systems.values():
            system.write = silent  # type: ignore[method-assign]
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
        assert hers(here) == ["Записан"]


async def test_tries_lost_on_the_way_are_no_refusals(tmp_path: Path) -> None:
    """Nine answers were lost before the first refusal: it is waited for as long as any other."""
    clock = HandClock()
    async with town(tmp_path, clock=clock) as here:
        his = await contested(here, ANNA, BORIS)
        await here.database.write(lambda tx: tx.execute("UPDATE delivery SET attempts = 9").rowcount)
        while await here.engine.deliverers[G]._run_once():
            pass
        assert (await here.states("visit")).get("refused") is None
        assert his
