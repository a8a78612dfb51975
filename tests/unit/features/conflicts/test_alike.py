"""Equivalent conflicts are grouped by their values, and are resolved and undone together."""

from __future__ import annotations

from pathlib import Path

import pytest

from medmost.features.bulk import service as bulk
from support.console.server import Office, office, policy


async def create_conflicts(here: Office, *names: tuple[str, str]) -> None:
    """Create a conflict on the last name for each (Gosuslugi, EMIAS) pair in `names`."""
    town = here.town
    refs = [town.emias.put("policy", policy(number)) for number in range(len(names))]
    await town.settles()
    gosuslugi_refs = {
        town.gosuslugi.doc("policy", ref)["Номер полиса"]: ref for ref in town.gosuslugi.refs("policy")
    }
    for number, (gosuslugi, emias) in enumerate(names):
        town.emias.edit("policy", refs[number], lastName=emias)
        town.gosuslugi.edit("policy", gosuslugi_refs[policy(number)["policyNumber"]], Фамилия=gosuslugi)
    await town.settles()


def gosuslugi_last_names(here: Office) -> list[str]:
    gosuslugi = here.town.gosuslugi
    return sorted(str(gosuslugi.doc("policy", ref)["Фамилия"]) for ref in gosuslugi.refs("policy"))


async def group_sizes(here: Office) -> list[int]:
    return [row["alike"] for row in (await here.does("conflicts.page", values=True))[1]["rows"]]


async def test_one_decision_resolves_all_equivalent_conflicts(tmp_path: Path) -> None:
    async with office(tmp_path, undo_seconds=10) as here:
        await create_conflicts(
            here, ("Семенов", "Семёнов"), ("Королев", "Королёв"), ("Ежова", "Чижова"), ("Ковалёв", "Ковалев")
        )
        assert await group_sizes(here) == [2, 2, 1, 1]
        rows = (await here.does("conflicts.page", values=True))[1]["rows"]
        assert [row["likely"] for row in rows] == ["emias", "emias", "", "gosuslugi"]
        assert {row["alike"] for row in (await here.does("conflicts.page"))[1]["rows"]} == {0}
        _, batch = await here.does("conflicts.resolve_alike", id=rows[0]["id"], take="emias", undo=True)
        assert (batch["state"], batch["result"]["done"], await group_sizes(here)) == ("done", 2, [1, 1])
        _, undone = await here.does("bulk.undo", id=batch["id"])
        assert (undone["result"]["undone"], await group_sizes(here)) == (2, [2, 2, 1, 1])
        await here.town.settles()
        assert gosuslugi_last_names(here) == ["Ежова", "Ковалёв", "Королев", "Семенов"]


async def test_bulk_undo_reverts_changes_that_were_already_sent(tmp_path: Path) -> None:
    async with office(tmp_path) as here:
        await create_conflicts(here, ("Семенов", "Семёнов"), ("Королев", "Королёв"))
        (first, _) = (await here.does("conflicts.page"))[1]["rows"]
        _, batch = await here.does("conflicts.resolve_alike", id=first["id"], take="emias")
        await here.town.settles()
        assert gosuslugi_last_names(here) == ["Королёв", "Семёнов"]
        await here.does("bulk.undo", id=batch["id"])
        await here.town.settles()
        assert gosuslugi_last_names(here) == ["Королев", "Семенов"]
        with pytest.raises(Exception, match="MM-BULK-OVER"):
            await here.does("bulk.undo", id=batch["id"])


async def test_large_group_needs_a_second_user(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(bulk, "BY_ONE", 1)
    async with office(tmp_path) as here:
        await here.disagree(2)
        (first, _) = (await here.does("conflicts.page"))[1]["rows"]
        _, batch = await here.does("conflicts.resolve_alike", id=first["id"], take="emias", actor="anna")
        assert (batch["state"], await group_sizes(here)) == ("proposed", [2, 2])
