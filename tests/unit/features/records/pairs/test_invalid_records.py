"""Tests for listing the causes of invalid records and fixing them with mapping amendments."""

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
from medmost.sync.remapping.mapping_versions import check_mapping_versions
from support.console import server as console_server
from support.console.server import ConsoleEnv, policy


@asynccontextmanager
async def open_console(directory: Path, **settings: Any) -> AsyncIterator[ConsoleEnv]:
    """Yield a test console after the startup steps that load amendments and check mapping versions."""
    async with console_server.console_env(directory, **settings) as env:
        await env.app.amended_mappings.check()
        await check_mapping_versions(env.backend.context, env.backend.database)
        yield env


async def add_invalid_policies(env: ConsoleEnv, count: int = 3) -> None:
    """Add `count` policies with an unknown status to EMIAS, and one with an invalid birth date."""
    for number in range(count):
        env.backend.emias.put("policy", policy(number) | {"status": "PAUSED"})
    env.backend.emias.put("policy", policy(count) | {"birthDate": "31.02.1980"})
    await env.backend.synchronize()


async def test_causes_report_the_invalid_value_and_its_count(tmp_path: Path) -> None:
    async with open_console(tmp_path) as env:
        await add_invalid_policies(env)
        _, (code, date) = await env.operate("pairs.causes", values=True)
        assert (code["count"], code["field"], code["code"], code["side"]) == (3, "status", "PAUSED", "emias")
        assert "Действует" in code["codes"]
        assert len(code["refs"]) == 3
        assert (date["count"], date["field"], date["rows"][0]["value"]) == (1, "birth_date", "31.02.1980")
        assert "value" not in (await env.operate("pairs.causes"))[1][1]["rows"][0]


async def amend_and_approve(env: ConsoleEnv, **amendment: str) -> None:
    """Propose an amendment as one user and approve it as another."""
    await env.operate("mapping.amend", **amendment, actor="vera")
    await env.operate("mapping.apply", kind=amendment["kind"], actor="gleb", alone=False)
    await env.backend.synchronize()


async def test_added_code_unblocks_its_records(tmp_path: Path) -> None:
    """The new code is defined by the other system's equivalent, and it survives a restart."""
    async with open_console(tmp_path) as env:
        await add_invalid_policies(env)
        _, (code, _) = await env.operate("pairs.causes")
        active = next(iter(code["codes"]))
        amendment = {"kind": "policy", "field": "status", "side": "emias", "value": "PAUSED"}
        await env.operate("mapping.amend", **amendment, means=active, actor="vera")
        assert (await env.operate("pairs.causes"))[1][0]["proposed"] == {"means": active, "by": "vera"}
        with pytest.raises(Fatal, match="MM-MAP-SAME"):
            await env.operate("mapping.apply", kind="policy", actor="vera", alone=False)
        assert env.backend.gosuslugi.refs("policy") == []
        assert (await env.operate("mapping.apply", kind="policy", actor="gleb"))[1] == {"applied": ["policy"]}
        await env.backend.synchronize()
        assert len(env.backend.gosuslugi.refs("policy")) == 3
        assert [cause["field"] for cause in (await env.operate("pairs.causes"))[1]] == ["birth_date"]
        assert (await env.operate("stage.show"))[1]["policy"]["brake"] == ""
        with pytest.raises(Fatal, match="MM-MAP-AMEND"):
            await env.operate("mapping.amend", **amendment, means=list(code["codes"])[-1])
        systems = env.backend.systems
    async with open_console(tmp_path, systems=systems) as env:
        env.backend.emias.put("policy", policy(9) | {"status": "PAUSED"})
        await env.backend.synchronize()
        assert len(env.backend.gosuslugi.refs("policy")) == 4


async def test_code_new_to_both_systems_is_synchronized_both_ways(tmp_path: Path) -> None:
    """The Gosuslugi equivalent is also unmapped, so it is suggested from the records that contain it."""
    async with open_console(tmp_path) as env:
        await add_invalid_policies(env)
        sample = env.backend.context.mappings["policy"].rule.sample.gosuslugi
        env.backend.gosuslugi.put("policy", sample | {"Статус": "Приостановлен"})
        await env.backend.synchronize()
        _, causes = await env.operate("pairs.causes")
        code = next(cause for cause in causes if cause["code"] == "PAUSED")
        assert code["new_codes"] == ["Приостановлен"]
        await amend_and_approve(
            env, kind="policy", field="status", side="emias", value="PAUSED", means="Приостановлен"
        )
        statuses = [
            env.backend.gosuslugi.doc("policy", ref)["Статус"] for ref in env.backend.gosuslugi.refs("policy")
        ]
        assert statuses == ["Приостановлен"] * 4
        statuses = [
            env.backend.emias.doc("policy", ref).get("status") for ref in env.backend.emias.refs("policy")
        ]
        assert statuses.count("PAUSED") == 4
        assert [cause["field"] for cause in (await env.operate("pairs.causes"))[1]] == ["birth_date"]
        assert (await env.operate("mapping.drift"))[1]["codes"] == []


def test_new_status_needs_a_position_in_the_status_order() -> None:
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


async def test_field_rename_applies_after_a_second_user_approves(tmp_path: Path) -> None:
    async with open_console(tmp_path) as env:
        ref = env.backend.emias.put("policy", policy(1))
        await env.backend.synchronize()
        (gosuslugi_ref,) = env.backend.gosuslugi.refs("policy")
        async with env.browser("senior") as senior, env.browser("admin") as admin:
            amend = {"field": "phone", "side": "emias", "value": "phoneNumber"}
            assert (await senior.request("POST", "/api/v1/mappings/policy/amend", amend))[0] == 200
            (pending,) = (await env.operate("mapping.diff"))[1]
            assert "phoneNumber" in str(pending["words"]["ru"]["rules"])
            assert (await env.operate("counts"))[1]["mappings"] == 1
            status, problem = await senior.request("POST", "/api/v1/mappings/changes", {"kind": "policy"})
            assert (status, problem["code"]) == (403, "MM-MAP-SAME")
            status, result = await admin.request("POST", "/api/v1/mappings/changes", {"kind": "policy"})
            assert (status, result) == (200, {"applied": ["policy"]})
        assert (await env.operate("stage.show"))[1]["policy"]["brake"] == ""
        env.backend.emias.edit("policy", ref, phoneNumber="+79161112233")
        await env.backend.synchronize()
        assert env.backend.gosuslugi.doc("policy", gosuslugi_ref)["Телефон"] == "+7(916)1112233"


async def test_rejected_rename_leaves_the_mapping_unchanged(tmp_path: Path) -> None:
    async with open_console(tmp_path) as env:
        env.backend.emias.put("policy", policy(1))
        await env.backend.synchronize()
        before = env.backend.context.mappings["policy"].rule
        await env.operate("mapping.amend", kind="policy", field="phone", side="emias", value="telefon")
        assert len((await env.operate("mapping.diff"))[1]) == 1
        await env.operate("mapping.reject", kind="policy")
        assert (await env.operate("mapping.diff"))[1] == []
        assert env.backend.context.mappings["policy"].rule == before
        with pytest.raises(Fatal, match="MM-MAP-NONE"):
            await env.operate("mapping.reject", kind="policy")
