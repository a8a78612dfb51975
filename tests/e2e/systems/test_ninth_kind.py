"""Tests for a custom kind and for a field that the simulated EMIAS renames at run time."""

from __future__ import annotations

import re
import shutil
from pathlib import Path
from typing import Any

import pytest

from support.e2e.processes import STAMPS, Body, Systems, command, link_everyone, stand
from support.paths import ROOT

pytestmark = pytest.mark.slow
EXAMPLES = ROOT / "docs" / "examples"


async def told(systems: Systems, *words: str) -> Any:
    return (await command(systems, *words, "--json", within=120)).json()


async def by_number(systems: Systems, system: str) -> dict[str, Body]:
    name = {"emias": "prescriptionNumber", "gosuslugi": "Номер рецепта"}[system]
    return {
        record[name]: record
        for record in (await systems.export(system, "prescriptions")).values()
        if name in record
    }


async def test_custom_kind_and_renamed_field_synchronize(tmp_path: Path) -> None:
    """Define the kind only in `kinds/` and a simulator file. Both scenarios share one environment."""
    kinds = tmp_path / "medmost" / "kinds"
    kinds.mkdir(parents=True)
    shutil.copyfile(EXAMPLES / "kinds" / "prescription.yaml", kinds / "prescription.yaml")
    code = [
        path for path in (ROOT / "src" / "medmost").rglob("*.*") if path.suffix in (".py", ".yaml", ".html")
    ]
    assert not [
        path for path in code if re.search(r"\bprescription", path.read_text(encoding="utf-8").lower())
    ]
    async with stand(tmp_path, people=70, seed=5, arguments=("--collections", str(EXAMPLES))) as systems:
        await link_everyone(systems)
        first = (await told(systems, "migrate"))["status"]["kinds"]["prescription"]
        assert first["stage"] == "full"
        assert (first["level"] > 5, first["behind"]) == (True, 0)
        await prescriptions_go_both_ways(systems)
        await renamed_key_is_held_and_mended(systems)


async def prescriptions_go_both_ways(systems: Systems) -> None:
    at_emias, at_gosuslugi = await by_number(systems, "emias"), await by_number(systems, "gosuslugi")
    number = next(
        record for record in at_emias if record in at_gosuslugi and at_emias[record]["status"] == "ACTIVE"
    )
    await systems.change(
        "gosuslugi", "prescriptions", at_gosuslugi[number]["id"], **{"Комментарий пациента": "Получу сам"}
    )
    await systems.change(
        "emias", "prescriptions", at_emias[number]["id"], dosageInstruction="по схеме", status="COMPLETED"
    )
    fresh = {name: value for name, value in at_emias[number].items() if name not in STAMPS}
    new_record = fresh | {"prescriptionNumber": "77Р-9999999", "status": "ACTIVE"}
    await systems.act("emias", "POST", "prescriptions", new_record)
    await told(systems, "sync")
    at_emias, at_gosuslugi = await by_number(systems, "emias"), await by_number(systems, "gosuslugi")
    assert at_emias[number]["patientComment"] == "Получу сам"
    assert (at_gosuslugi[number]["Способ применения"], at_gosuslugi[number]["Статус"]) == (
        "по схеме",
        "Отпущен",
    )
    assert at_gosuslugi["77Р-9999999"]["Препарат"] == at_emias["77Р-9999999"]["medication"]["name"]
    audited = await told(systems, "audit", "--kind", "prescription")
    assert audited["healthy"], audited["findings"]


async def renamed_key_is_held_and_mended(systems: Systems) -> None:
    """Rename `policyNumber` to `omsNumber` in EMIAS, then check the hold and apply the proposed patch."""
    fault = {"effect": "field-renamed", "collection": "policies", "count": 1_000_000}
    await systems.faults("emias", fault | {"field": "policyNumber", "to": "omsNumber"})
    portal_numbers = {
        record.get("Номер полиса") for record in (await systems.export("gosuslugi", "policies")).values()
    }
    emias_policies = (await systems.export("emias", "policies")).values()
    chosen = [
        record
        for record in emias_policies
        if record.get("phone") and record.get("policyNumber") in portal_numbers
    ][:6]
    for index, record in enumerate(chosen):
        await systems.change("emias", "policies", record["id"], phone=f"+7999000{index:04}")
    before = (await told(systems, "sync"))["status"]
    (held,) = before["drift"]
    assert (held["field"], held["at"], held["moved_to"]) == ("policy_number", "policyNumber", "omsNumber")
    phones = {
        record.get("Номер полиса"): record.get("Телефон")
        for record in (await systems.export("gosuslugi", "policies")).values()
    }
    assert [phones[record["policyNumber"]] for record in chosen[:6]] == [
        f"+7(999)000{index:04}" for index in range(6)
    ]
    proposed = await command(systems, "mapping", "drift", "--patch", str(systems.folder / "kinds"), "--json")
    assert "at: omsNumber" in proposed.json()["patches"]["policy"]
    assert (await command(systems, "mapping", "apply")).code == 0
    end = (await told(systems, "sync"))["status"]
    assert (end["kinds"]["policy"]["behind"], end["kinds"]["policy"]["brake"], end["drift"]) == (0, "", [])
    assert end["kinds"]["policy"]["level"] >= before["kinds"]["policy"]["level"]


@pytest.mark.full
async def test_field_renamed_at_run_time(tmp_path: Path) -> None:
    """Rename `policyNumber` to `omsNumber` in EMIAS, then check the hold and apply the proposed patch."""
    async with stand(tmp_path, people=90, seed=6) as systems:
        await told(systems, "migrate", "--kind", "policy")
        fault = {"effect": "field-renamed", "collection": "policies", "count": 1_000_000}
        await systems.faults("emias", fault | {"field": "policyNumber", "to": "omsNumber"})
        before = await told(systems, "status")
        assert before["drift"] == []
        emias_policies = [
            record for record in (await systems.export("emias", "policies")).values() if "phone" in record
        ]
        changed = {
            record["policyNumber"]: f"+7999000{index:04}" for index, record in enumerate(emias_policies[:6])
        }
        for record in emias_policies[:6]:
            await systems.change("emias", "policies", record["id"], phone=changed[record["policyNumber"]])
        after = (await told(systems, "sync"))["status"]
        (held,) = after["drift"]
        assert (held["field"], held["at"], held["moved_to"]) == ("policy_number", "policyNumber", "omsNumber")
        assert not after["healthy"]
        portal_policies = {
            record.get("Номер полиса"): record
            for record in (await systems.export("gosuslugi", "policies")).values()
        }
        digits = {
            number: "".join(filter(str.isdigit, portal_policies[number]["Телефон"]))
            for number in changed
            if number in portal_policies
        }
        assert len(digits) >= 5
        assert all(digits[number] == changed[number].lstrip("+") for number in digits)
        proposed = await command(
            systems, "mapping", "drift", "--patch", str(systems.folder / "kinds"), "--json"
        )
        assert proposed.code == 1
        assert "at: omsNumber" in proposed.json()["patches"]["policy"]
        assert (await command(systems, "mapping", "check")).code == 0
        (waiting,) = await told(systems, "mapping", "diff")
        assert waiting["kind"] == "policy"
        standing = await told(systems, "status")
        assert standing["drift"] == []
        assert standing["kinds"]["policy"]["brake"]
        checked = await told(systems, "check")
        assert "MM-CHECK-MAPPING" in {finding["code"] for finding in checked["findings"]}
        assert (await command(systems, "mapping", "apply")).code == 0
        end = (await told(systems, "sync"))["status"]
        assert (end["kinds"]["policy"]["behind"], end["kinds"]["policy"]["brake"], end["drift"]) == (
            0,
            "",
            [],
        )
        assert end["kinds"]["policy"]["level"] >= before["kinds"]["policy"]["level"]
