"""What a decision has replaced can be brought back, as long as nobody has changed the field since."""

from __future__ import annotations

from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest

from medmost.domain.errors import Fatal
from support.console.server import Office, office


@pytest.fixture
async def here(tmp_path: Path) -> AsyncIterator[Office]:
    async with office(tmp_path) as made:
        await made.disagree(1)
        yield made


async def shown(here: Office) -> dict[str, Any]:
    _, conflict = await here.does("conflicts.show", id=1, values=True)
    return dict(conflict)


def names(here: Office) -> set[str]:
    """The family name in both systems."""
    both = here.town
    return {both.gosuslugi.doc("policy", ref)["Фамилия"] for ref in both.gosuslugi.refs("policy")} | {
        both.emias.doc("policy", ref)["lastName"] for ref in both.emias.refs("policy")
    }


@pytest.mark.parametrize("answer", [{"take": "emias"}, {"field": "last_name", "value": "Стрижова"}])
async def test_a_replaced_value_comes_back_to_both_systems(here: Office, answer: dict[str, str]) -> None:
    await here.does("conflicts.resolve", id=1, actor="anna", **answer)
    await here.town.settles()
    assert names(here) == {"Ежова" if "take" in answer else "Стрижова"}
    assert "gosuslugi" in (await shown(here))["former"]
    await here.does("conflicts.restore", id=1, take="gosuslugi", actor="boris", reason="звонок пациента")
    await here.town.settles()
    assert names(here) == {"Чижова"}
    again = await shown(here)
    assert (again["decided_by"], again["how"], again["reason"]) == ("boris", "gosuslugi", "звонок пациента")
    assert again["former"] == ["emias"]
    _, journal = await here.does("journal.page", act="conflict.restore")
    assert [row["actor"] for row in journal["rows"]] == ["boris"]


async def test_a_decision_can_change_before_it_is_sent(here: Office) -> None:
    await here.does("pause", kind="policy", paused=True, reason="сверка", actor="anna")
    await here.does("conflicts.resolve", id=1, take="emias", actor="anna")
    await here.does("conflicts.restore", id=1, take="gosuslugi", actor="anna")
    await here.does("pause", kind="policy", paused=False, actor="anna")
    await here.town.settles()
    assert names(here) == {"Чижова"}


async def test_sides_left_apart_can_be_brought_together(here: Office) -> None:
    await here.does("conflicts.resolve", id=1, leave=True)
    assert (await shown(here))["former"] == ["gosuslugi", "emias"]
    await here.does("conflicts.restore", id=1, take="emias")
    await here.town.settles()
    assert names(here) == {"Ежова"}


async def test_a_newer_change_is_not_replaced(here: Office) -> None:
    both = here.town
    await here.does("conflicts.resolve", id=1, take="emias")
    await both.settles()
    (ref,) = both.emias.refs("policy")
    both.emias.edit("policy", ref, lastName="Новая")
    await both.settles()
    assert (await shown(here))["former"] == []
    with pytest.raises(Fatal) as refused:
        await here.does("conflicts.restore", id=1, take="gosuslugi")
    assert refused.value.code == "MM-CONFLICT-STALE"
    assert names(here) == {"Новая"}


async def test_an_open_conflict_has_nothing_to_bring_back(here: Office) -> None:
    for id_ in (1, 404):
        with pytest.raises(Fatal) as refused:
            await here.does("conflicts.restore", id=id_, take="gosuslugi")
        assert refused.value.code == "MM-CONFLICT-GONE"
