"""Conflicts that are the same question: found by their values, decided and taken back together."""

from __future__ import annotations

from pathlib import Path

import pytest

from medmost.features.bulk import service as bulk
from support.console.server import Office, office, policy


async def disagreeing(here: Office, *names: tuple[str, str]) -> None:
    """People whose family name is one at Gosuslugi and another at EMIAS."""
    both = here.town
    refs = [both.emias.put("policy", policy(number)) for number in range(len(names))]
    await both.settles()
    there = {both.gosuslugi.doc("policy", ref)["Номер полиса"]: ref for ref in both.gosuslugi.refs("policy")}
    for number, (gosuslugi, emias) in enumerate(names):
        both.emias.edit("policy", refs[number], lastName=emias)
        both.gosuslugi.edit("policy", there[policy(number)["policyNumber"]], Фамилия=gosuslugi)
    await both.settles()


def shown(here: Office) -> list[str]:
    gosuslugi = here.town.gosuslugi
    return sorted(str(gosuslugi.doc("policy", ref)["Фамилия"]) for ref in gosuslugi.refs("policy"))


async def counts(here: Office) -> list[int]:
    return [row["alike"] for row in (await here.does("conflicts.page", values=True))[1]["rows"]]


async def test_one_answer_decides_all_that_are_the_same_question(tmp_path: Path) -> None:
    async with office(tmp_path, undo_seconds=10) as here:
        await disagreeing(
            here, ("Семенов", "Семёнов"), ("Королев", "Королёв"), ("Ежова", "Чижова"), ("Ковалёв", "Ковалев")
        )
        assert await counts(here) == [2, 2, 1, 1]
        rows = (await here.does("conflicts.page", values=True))[1]["rows"]
        assert [row["likely"] for row in rows] == ["emias", "emias", "", "gosuslugi"]
        assert {row["alike"] for row in (await here.does("conflicts.page"))[1]["rows"]} == {0}
        _, done = await here.does("conflicts.resolve_alike", id=rows[0]["id"], take="emias", undo=True)
        assert (done["state"], done["result"]["done"], await counts(here)) == ("done", 2, [1, 1])
        _, undone = await here.does("bulk.undo", id=done["id"])
        assert (undone["result"]["undone"], await counts(here)) == (2, [2, 2, 1, 1])
        await here.town.settles()
        assert shown(here) == ["Ежова", "Ковалёв", "Королев", "Семенов"]


async def test_what_was_sent_is_brought_back_together(tmp_path: Path) -> None:
    async with office(tmp_path) as here:
        await disagreeing(here, ("Семенов", "Семёнов"), ("Королев", "Королёв"))
        (first, _) = (await here.does("conflicts.page"))[1]["rows"]
        _, done = await here.does("conflicts.resolve_alike", id=first["id"], take="emias")
        await here.town.settles()
        assert shown(here) == ["Королёв", "Семёнов"]
        await here.does("bulk.undo", id=done["id"])
        await here.town.settles()
        assert shown(here) == ["Королев", "Семенов"]
        with pytest.raises(Exception, match="MM-BULK-OVER"):
            await here.does("bulk.undo", id=done["id"])


async def test_very_many_wait_for_a_second_person(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(bulk, "BY_ONE", 1)
    async with office(tmp_path) as here:
        await here.disagree(2)
        (first, _) = (await here.does("conflicts.page"))[1]["rows"]
        _, asked = await here.does("conflicts.resolve_alike", id=first["id"], take="emias", actor="anna")
        assert (asked["state"], await counts(here)) == ("proposed", [2, 2])
