"""Tests for restoring a value that a conflict resolution replaced, unless the field has changed since."""

from __future__ import annotations

from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest

from medmost.domain.errors import Fatal
from support.console.server import Office, office


@pytest.fixture
async def here(tmp_path: Path) -> AsyncIterator[Office]:
    async with office(tmp_path) as server:
        await server.disagree(1)
        yield server


async def get_conflict(here: Office) -> dict[str, Any]:
    _, conflict = await here.does("conflicts.show", id=1, values=True)
    return dict(conflict)


def last_names(here: Office) -> set[str]:
    """Return the distinct last names in the two systems."""
    town = here.town
    return {town.gosuslugi.doc("policy", ref)["Фамилия"] for ref in town.gosuslugi.refs("policy")} | {
        town.emias.doc("policy", ref)["lastName"] for ref in town.emias.refs("policy")
    }


@pytest.mark.parametrize("answer", [{"take": "emias"}, {"field": "last_name", "value": "Стрижова"}])
async def test_replaced_value_is_restored_in_both_systems(here: Office, answer: dict[str, str]) -> None:
    await here.does("conflicts.resolve", id=1, actor="anna", **answer)
    await here.town.settles()
    assert last_names(here) == {"Ежова" if "take" in answer else "Стрижова"}
    assert "gosuslugi" in (await get_conflict(here))["former"]
    await here.does("conflicts.restore", id=1, take="gosuslugi", actor="boris", reason="звонок пациента")
    await here.town.settles()
    assert last_names(here) == {"Чижова"}
    conflict = await get_conflict(here)
    assert (conflict["decided_by"], conflict["how"], conflict["reason"]) == (
        "boris",
        "gosuslugi",
        "звонок пациента",
    )
    assert conflict["former"] == ["emias"]
    _, journal = await here.does("journal.page", act="conflict.restore")
    assert [row["actor"] for row in journal["rows"]] == ["boris"]


async def test_resolution_can_be_changed_before_delivery(here: Office) -> None:
    await here.does("pause", kind="policy", paused=True, reason="сверка", actor="anna")
    await here.does("conflicts.resolve", id=1, take="emias", actor="anna")
    await here.does("conflicts.restore", id=1, take="gosuslugi", actor="anna")
    await here.does("pause", kind="policy", paused=False, actor="anna")
    await here.town.settles()
    assert last_names(here) == {"Чижова"}


async def test_values_left_different_can_be_synchronized_later(here: Office) -> None:
    await here.does("conflicts.resolve", id=1, leave=True)
    assert (await get_conflict(here))["former"] == ["gosuslugi", "emias"]
    await here.does("conflicts.restore", id=1, take="emias")
    await here.town.settles()
    assert last_names(here) == {"Ежова"}


async def test_restore_does_not_overwrite_newer_change(here: Office) -> None:
    town = here.town
    await here.does("conflicts.resolve", id=1, take="emias")
    await town.settles()
    (ref,) = town.emias.refs("policy")
    town.emias.edit("policy", ref, lastName="Новая")
    await town.settles()
    assert (await get_conflict(here))["former"] == []
    with pytest.raises(Fatal) as raised:
        await here.does("conflicts.restore", id=1, take="gosuslugi")
    assert raised.value.code == "MM-CONFLICT-STALE"
    assert last_names(here) == {"Новая"}


async def test_open_or_unknown_conflict_cannot_be_restored(here: Office) -> None:
    for id_ in (1, 404):
        with pytest.raises(Fatal) as raised:
            await here.does("conflicts.restore", id=id_, take="gosuslugi")
        assert raised.value.code == "MM-CONFLICT-GONE"
