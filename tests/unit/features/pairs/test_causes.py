"""Records that could not be read: why, and the step that mends them, taken at the console."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

import pytest
from msgspec import structs

from medmost.domain.errors import Fatal
from medmost.domain.record import Side
from medmost.mapping import load_mappings
from medmost.mapping.amendments import Amendment, amended
from medmost.sync.engine.mapping_versions import check_mapping_versions
from support.console import server as console_office
from support.console.server import Office, policy


@asynccontextmanager
async def office(folder: Path, **settings: Any) -> AsyncIterator[Office]:
    """An office that has started as medmost does: with what people changed, and knowing its mappings."""
    async with console_office.office(folder, **settings) as here:
        await here.app.amended.look()
        await check_mapping_versions(here.town.context, here.town.database)
        yield here


async def unread(here: Office, count: int = 3) -> None:
    """Policies at EMIAS whose status no dictionary has, and one without a birth date that is a date."""
    for number in range(count):
        here.town.emias.put("policy", policy(number) | {"status": "PAUSED"})
    here.town.emias.put("policy", policy(count) | {"birthDate": "31.02.1980"})
    await here.town.settles()


async def test_causes_tell_what_came_and_how_often(tmp_path: Path) -> None:
    async with office(tmp_path) as here:
        await unread(here)
        _, (code, date) = await here.does("pairs.causes", values=True)
        assert (code["count"], code["field"], code["code"], code["side"]) == (3, "status", "PAUSED", "emias")
        assert "Действует" in code["codes"]
        assert len(code["refs"]) == 3
        assert (date["count"], date["field"], date["rows"][0]["value"]) == (1, "birth_date", "31.02.1980")
        assert "value" not in (await here.does("pairs.causes"))[1][1]["rows"][0]


async def agree(here: Office, **wish: str) -> None:
    """One person proposes what a code means, another agrees."""
    await here.does("mapping.amend", **wish, actor="vera")
    await here.does("mapping.apply", kind=wish["kind"], actor="gleb", alone=False)
    await here.town.settles()


async def test_a_code_that_is_added_lets_its_records_through(tmp_path: Path) -> None:
    """It holds after a restart, too; what it means is said in the other system's words."""
    async with office(tmp_path) as here:
        await unread(here)
        _, (code, _) = await here.does("pairs.causes")
        active = next(iter(code["codes"]))
        wish = {"kind": "policy", "field": "status", "side": "emias", "value": "PAUSED"}
        await here.does("mapping.amend", **wish, means=active, actor="vera")
        assert (await here.does("pairs.causes"))[1][0]["proposed"] == {"means": active, "by": "vera"}
        with pytest.raises(Fatal, match="MM-MAP-SAME"):
            await here.does("mapping.apply", kind="policy", actor="vera", alone=False)
        assert here.town.gosuslugi.refs("policy") == []
        assert (await here.does("mapping.apply", kind="policy", actor="gleb"))[1] == {"applied": ["policy"]}
        await here.town.settles()
        assert len(here.town.gosuslugi.refs("policy")) == 3
        assert [cause["field"] for cause in (await here.does("pairs.causes"))[1]] == ["birth_date"]
        assert (await here.does("stage.show"))[1]["policy"]["brake"] == ""
        with pytest.raises(Fatal, match="MM-MAP-AMEND"):
            await here.does("mapping.amend", **wish, means=list(code["codes"])[-1])
        systems = here.town.systems
    async with office(tmp_path, systems=systems) as here:
        here.town.emias.put("policy", policy(9) | {"status": "PAUSED"})
        await here.town.settles()
        assert len(here.town.gosuslugi.refs("policy")) == 4


async def test_a_code_that_neither_system_had_is_carried_both_ways(tmp_path: Path) -> None:
    """Gosuslugi has a word for it that no dictionary knows: it is in the list, as its records have it."""
    async with office(tmp_path) as here:
        await unread(here)
        there = here.town.context.mappings["policy"].rule.sample.gosuslugi
        here.town.gosuslugi.put("policy", there | {"Статус": "Приостановлен"})
        await here.town.settles()
        _, causes = await here.does("pairs.causes")
        code = next(cause for cause in causes if cause["code"] == "PAUSED")
        assert code["new_codes"] == ["Приостановлен"]
        await agree(here, kind="policy", field="status", side="emias", value="PAUSED", means="Приостановлен")
        shown = [
            here.town.gosuslugi.doc("policy", ref)["Статус"] for ref in here.town.gosuslugi.refs("policy")
        ]
        assert shown == ["Приостановлен"] * 4
        shown = [here.town.emias.doc("policy", ref).get("status") for ref in here.town.emias.refs("policy")]
        assert shown.count("PAUSED") == 4
        assert [cause["field"] for cause in (await here.does("pairs.causes"))[1]] == ["birth_date"]
        assert (await here.does("mapping.drift"))[1]["codes"] == []


def test_a_new_state_needs_its_place_among_the_others() -> None:
    mapping = load_mappings()["visit"]
    moved = Amendment(
        what="code", kind="visit", field="status", side=Side.EMIAS, value="MOVED", means="Перенесена"
    )
    with pytest.raises(Fatal, match="MM-MAP-AMEND"):
        amended(mapping, [moved])
    field = amended(mapping, [structs.replace(moved, after="Прибыл")]).kind.field("status")
    assert "moved" in field.order["booked"]
    assert "moved" in field.order["arrived"]
    assert set(field.order["moved"]) == set(mapping.kind.field("status").order["arrived"])


async def test_a_new_name_of_a_field_holds_once_a_second_person_agrees(tmp_path: Path) -> None:
    async with office(tmp_path) as here:
        ref = here.town.emias.put("policy", policy(1))
        await here.town.settles()
        (there,) = here.town.gosuslugi.refs("policy")
        async with here.browser("senior") as senior, here.browser("admin") as admin:
            amend = {"field": "phone", "side": "emias", "value": "phoneNumber"}
            assert (await senior.ask("POST", "/api/v1/mappings/policy/amend", amend))[0] == 200
            (waiting,) = (await here.does("mapping.diff"))[1]
            assert "phoneNumber" in str(waiting["words"]["ru"]["rules"])
            assert (await here.does("counts"))[1]["mappings"] == 1
            status, problem = await senior.ask("POST", "/api/v1/mappings/changes", {"kind": "policy"})
            assert (status, problem["code"]) == (403, "MM-MAP-SAME")
            status, agreed = await admin.ask("POST", "/api/v1/mappings/changes", {"kind": "policy"})
            assert (status, agreed) == (200, {"applied": ["policy"]})
        assert (await here.does("stage.show"))[1]["policy"]["brake"] == ""
        here.town.emias.edit("policy", ref, phoneNumber="+79161112233")
        await here.town.settles()
        assert here.town.gosuslugi.doc("policy", there)["Телефон"] == "+7(916)1112233"


async def test_a_rejected_name_leaves_the_mapping_as_it_was(tmp_path: Path) -> None:
    async with office(tmp_path) as here:
        here.town.emias.put("policy", policy(1))
        await here.town.settles()
        before = here.town.context.mappings["policy"].rule
        await here.does("mapping.amend", kind="policy", field="phone", side="emias", value="telefon")
        assert len((await here.does("mapping.diff"))[1]) == 1
        await here.does("mapping.reject", kind="policy")
        assert (await here.does("mapping.diff"))[1] == []
        assert here.town.context.mappings["policy"].rule == before
        with pytest.raises(Fatal, match="MM-MAP-NONE"):
            await here.does("mapping.reject", kind="policy")
