"""Lists identify the patient and the subject of a record, even if the record is invalid."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from medmost.domain.record import Side
from support.console.server import Office, office, policy
from support.memory.visits import visit


async def names(here: Office, state: str = "invalid") -> list[tuple[str, list[str]]]:
    _, rows = await here.does("pairs.list", state=state)
    _, named = await here.does("pairs.name", pairs=[row["pair"] for row in rows])
    return [(name["person"], name["about"]) for name in named]


@pytest.mark.parametrize(
    ("unfit", "name"),
    [
        ({"birthDate": "31.02.1980"}, "Рыбова А."),
        ({"policyNumber": "?"}, "Рыбова А."),
        ({"firstName": 7}, "Рыбова"),
    ],
)
async def test_new_invalid_record_is_named_from_its_valid_fields(
    tmp_path: Path, unfit: dict[str, Any], name: str
) -> None:
    async with office(tmp_path) as here:
        here.town.emias.put("policy", policy(1) | unfit)
        await here.town.settles()
        assert await names(here) == [(name, [])]


@pytest.mark.parametrize("side", list(Side))
async def test_invalid_field_is_named_from_its_previous_value(tmp_path: Path, side: Side) -> None:
    async with office(tmp_path) as here:
        here.town.emias.put("policy", policy(1))
        await here.town.settles()
        system = here.town.systems[side]
        (ref,) = system.refs("policy")
        surname = "lastName" if side is Side.EMIAS else "Фамилия"
        assert surname in system.doc("policy", ref)
        system.edit("policy", ref, **{surname: 7})
        await here.town.settles()
        assert await names(here) == [("Рыбова А.", [])]


async def test_cleared_field_of_a_valid_record_stays_empty(tmp_path: Path) -> None:
    async with office(tmp_path) as here:
        ref = here.town.emias.put("policy", policy(1) | {"secondName": "Львовна"})
        await here.town.settles()
        assert await names(here, "level") == [("Рыбова А. Л.", [])]
        here.town.emias.edit("policy", ref, secondName="")
        await here.town.settles()
        assert await names(here, "level") == [("Рыбова А.", [])]


async def test_invalid_visit_is_named_by_patient_and_specialty(tmp_path: Path) -> None:
    """The start time is invalid, but the patient's policy and the specialty are still available."""
    person = policy(1)
    async with office(tmp_path) as here:
        here.town.emias.put("policy", person)
        await here.town.links(person["policyNumber"])
        here.town.emias.put("visit", visit(Side.EMIAS, person["policyNumber"]) | {"startTime": "?"})
        await here.town.settles()
        ((name, about),) = await names(here)
        assert name == "Рыбова А."
        assert about == [visit(Side.EMIAS, "1")["specialityName"]]
        _, (row,) = await here.does("pairs.list", state="invalid")
        assert row["key"] == "77******0001"
