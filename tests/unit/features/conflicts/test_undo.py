"""A conflict decision is sent after a short delay and can be undone until then."""

from __future__ import annotations

import asyncio
from pathlib import Path

import pytest

from medmost.domain.errors import Fatal
from support.console.server import Office, office, policy


def last_names(here: Office) -> list[tuple[str, str]]:
    gosuslugi, emias = here.town.gosuslugi, here.town.emias
    gosuslugi_names = [str(gosuslugi.doc("policy", ref)["Фамилия"]) for ref in gosuslugi.refs("policy")]
    emias_names = [str(emias.doc("policy", ref)["lastName"]) for ref in emias.refs("policy")]
    return list(zip(gosuslugi_names, emias_names, strict=True))


async def open_conflicts(here: Office) -> list[int]:
    return [row["id"] for row in (await here.does("conflicts.page"))[1]["rows"]]


@pytest.mark.parametrize(
    "answer", [{"take": "emias"}, {"field": "last_name", "value": "Новикова"}, {"leave": True}]
)
async def test_undone_decision_has_no_effect(tmp_path: Path, answer: dict[str, object]) -> None:
    async with office(tmp_path, undo_seconds=10) as here:
        await here.disagree(1)
        (id_,), before = await open_conflicts(here), last_names(here)
        await here.does("conflicts.resolve", id=id_, actor="anna", undo=True, **answer)
        assert await open_conflicts(here) == []
        await here.town.settles()
        assert last_names(here) == before
        assert (await here.does("conflicts.show", id=id_))[1]["undo_until"] > here.town.context.clock.now()
        await here.does("conflicts.undo", id=id_, actor="anna")
        assert await open_conflicts(here) == [id_]
        await here.does("conflicts.resolve", id=id_, take="gosuslugi", actor="anna")
        await here.town.settles()
        assert last_names(here) == [("Чижова", "Чижова")]


async def test_decision_and_undo_survive_a_restart(tmp_path: Path) -> None:
    """The database contains everything that a new process needs to delay or undo a decision."""
    async with office(tmp_path, undo_seconds=10) as here:
        await here.disagree(2)
        decided, undone = await open_conflicts(here)
        for id_ in (decided, undone):
            await here.does("conflicts.resolve", id=id_, take="emias", undo=True)
        systems = here.town.systems
    async with office(tmp_path, undo_seconds=10, systems=systems) as here:
        await here.does("conflicts.undo", id=undone)
        assert await open_conflicts(here) == [undone]
        await here.town.database.write(
            lambda tx: tx.execute("UPDATE delivery SET not_before = 0, state = 'due'")
        )
        await here.town.settles()
        assert last_names(here) == [("Чижова", "Ежова")] * 2  # an early delivery is postponed again


async def test_decision_is_sent_after_the_undo_period(tmp_path: Path) -> None:
    async with office(tmp_path, undo_seconds=1) as here:
        await here.disagree(1)
        (id_,) = await open_conflicts(here)
        await here.does("conflicts.resolve", id=id_, take="emias", undo=True)
        await asyncio.sleep(1.1)
        with pytest.raises(Fatal, match="MM-CONFLICT-OVER"):
            await here.does("conflicts.undo", id=id_)
        await here.town.settles()
        assert last_names(here) == [("Ежова", "Ежова")]


async def test_decision_on_a_delete_conflict_can_be_undone(tmp_path: Path) -> None:
    async with office(tmp_path, undo_seconds=10) as here:
        ref = here.town.emias.put("policy", policy(1))
        await here.town.settles()
        here.town.emias.remove("policy", ref)
        (gosuslugi_ref,) = here.town.gosuslugi.refs("policy")
        here.town.gosuslugi.edit("policy", gosuslugi_ref, Телефон="+7(916)1112233")
        await here.town.settles()
        (id_,) = await open_conflicts(here)
        for take in ("gosuslugi", "emias"):
            await here.does("conflicts.resolve", id=id_, take=take, undo=True)
            await here.does("conflicts.undo", id=id_)
            assert await open_conflicts(here) == [id_]
        await here.does("conflicts.resolve", id=id_, take="emias")
        await here.town.settles()
        assert here.town.gosuslugi.refs("policy") == []
