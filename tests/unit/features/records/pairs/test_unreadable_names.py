"""Lists identify the patient and the subject of a record, even if the record is invalid."""

from pathlib import Path
from typing import Any

import pytest

from medmost.domain.record import Side
from support.console.server import ConsoleEnv, console_env, policy
from support.memory.visits import visit


async def names(env: ConsoleEnv, state: str = "invalid") -> list[tuple[str, list[str]]]:
    _, rows = await env.operate("pairs.list", state=state)
    _, result = await env.operate("pairs.name", pairs=[row["pair"] for row in rows])
    return [(name["person"], name["about"]) for name in result]


@pytest.mark.parametrize(
    ("invalid", "name"),
    [
        ({"birthDate": "31.02.1980"}, "Рыбова А."),
        ({"policyNumber": "?"}, "Рыбова А."),
        ({"firstName": 7}, "Рыбова"),
    ],
)
async def test_new_invalid_record_is_named_from_its_valid_fields(
    tmp_path: Path, invalid: dict[str, Any], name: str
) -> None:
    async with console_env(tmp_path) as env:
        env.backend.emias.put("policy", policy(1) | invalid)
        await env.backend.synchronize()
        assert await names(env) == [(name, [])]


@pytest.mark.parametrize("side", list(Side))
async def test_invalid_field_is_named_from_its_previous_value(tmp_path: Path, side: Side) -> None:
    async with console_env(tmp_path) as env:
        env.backend.emias.put("policy", policy(1))
        await env.backend.synchronize()
        system = env.backend.systems[side]
        (ref,) = system.refs("policy")
        surname = "lastName" if side is Side.EMIAS else "Фамилия"
        assert surname in system.doc("policy", ref)
        system.edit("policy", ref, **{surname: 7})
        await env.backend.synchronize()
        assert await names(env) == [("Рыбова А.", [])]


async def test_cleared_field_of_a_valid_record_stays_empty(tmp_path: Path) -> None:
    async with console_env(tmp_path) as env:
        ref = env.backend.emias.put("policy", policy(1) | {"secondName": "Львовна"})
        await env.backend.synchronize()
        assert await names(env, "level") == [("Рыбова А. Л.", [])]
        env.backend.emias.edit("policy", ref, secondName="")
        await env.backend.synchronize()
        assert await names(env, "level") == [("Рыбова А.", [])]


async def test_invalid_visit_is_named_by_patient_and_specialty(tmp_path: Path) -> None:
    """The start time is invalid, but the patient's policy and the specialty are still available."""
    person = policy(1)
    async with console_env(tmp_path) as env:
        env.backend.emias.put("policy", person)
        await env.backend.link(person["policyNumber"])
        env.backend.emias.put("visit", visit(Side.EMIAS, person["policyNumber"]) | {"startTime": "?"})
        await env.backend.synchronize()
        ((name, description),) = await names(env)
        assert name == "Рыбова А."
        assert description == [visit(Side.EMIAS, "1")["specialityName"]]
        _, (row,) = await env.operate("pairs.list", state="invalid")
        assert row["key"] == "77******0001"
