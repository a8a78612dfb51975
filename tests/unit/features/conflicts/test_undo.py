"""A decision waits some seconds before anything is sent, and can be taken back until then."""

from __future__ import annotations

import asyncio
from pathlib import Path

import pytest

from medmost.domain.errors import Fatal
from support.console.server import Office, office, policy


def names(here: Office) -> list[tuple[str, str]]:
    gosuslugi, emias = here.town.gosuslugi, here.town.emias
    found = [str(gosuslugi.doc("policy", ref)["Фамилия"]) for ref in gosuslugi.refs("policy")]
    there = [str(emias.doc("policy", ref)["lastName"]) for ref in emias.refs("policy")]
    return list(zip(found, there, strict=True))


async def asked(here: Office) -> list[int]:
    return [row["id"] for row in (await here.does("conflicts.page"))[1]["rows"]]


@pytest.mark.parametrize(
    "answer", [{"take": "emias"}, {"field": "last_name", "value": "Новикова"}, {"leave": True}]
)
async def test_a_decision_that_was_taken_back_leaves_no_trace(
    tmp_path: Path, answer: dict[str, object]
) -> None:
    async with office(tmp_path, undo_seconds=10) as here:
        await here.disagree(1)
        (id_,), before = await asked(here), names(here)
        await here.does("conflicts.resolve", id=id_, actor="anna", undo=True, **answer)
        assert await asked(here) == []
        await here.town.settles()
        assert names(here) == before
        assert (await here.does("conflicts.show", id=id_))[1]["undo_until"] > here.town.context.clock.now()
        await here.does("conflicts.undo", id=id_, actor="anna")
        assert await asked(here) == [id_]
        await here.does("conflicts.resolve", id=id_, take="gosuslugi", actor="anna")
        await here.town.settles()
        assert names(here) == [("Чижова", "Чижова")]


async def test_a_restart_loses_neither_the_decision_nor_the_way_back(tmp_path: Path) -> None:
    """Whoever had the state before was killed: all that counts lies in it."""
    async with office(tmp_path, undo_seconds=10) as here:
        await here.disagree(2)
        kept, undone = await asked(here)
        for id_ in (kept, undone):
            await here.does("conflicts.resolve", id=id_, take="emias", undo=True)
        systems = here.town.systems
    async with office(tmp_path, undo_seconds=10, systems=systems) as here:
        await here.does("conflicts.undo", id=undone)
        assert await asked(here) == [undone]
        await here.town.database.write(
            lambda tx: tx.execute("UPDATE delivery SET not_before = 0, state = 'due'")
        )
        await here.town.settles()
        assert names(here) == [("Чижова", "Ежова")] * 2  # woken too early, it waits again


async def test_it_is_sent_when_the_time_is_over(tmp_path: Path) -> None:
    async with office(tmp_path, undo_seconds=1) as here:
        await here.disagree(1)
        (id_,) = await asked(here)
        await here.does("conflicts.resolve", id=id_, take="emias", undo=True)
        await asyncio.sleep(1.1)
        with pytest.raises(Fatal, match="MM-CONFLICT-OVER"):
            await here.does("conflicts.undo", id=id_)
        await here.town.settles()
        assert names(here) == [("Ежова", "Ежова")]


async def test_a_record_deleted_at_one_side_can_be_asked_about_again(tmp_path: Path) -> None:
    async with office(tmp_path, undo_seconds=10) as here:
        ref = here.town.emias.put("policy", policy(1))
        await here.town.settles()
        here.town.emias.remove("policy", ref)
        (there,) = here.town.gosuslugi.refs("policy")
        here.town.gosuslugi.edit("policy", there, Телефон="+7(916)1112233")
        await here.town.settles()
        (id_,) = await asked(here)
        for take in ("gosuslugi", "emias"):
            await here.does("conflicts.resolve", id=id_, take=take, undo=True)
            await here.does("conflicts.undo", id=id_)
            assert await asked(here) == [id_]
        await here.does("conflicts.resolve", id=id_, take="emias")
        await here.town.settles()
        assert here.town.gosuslugi.refs("policy") == []
