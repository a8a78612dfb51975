"""Tests for a custom kind and for a field that the simulated EMIAS renames at run time."""

import re
import shutil
from pathlib import Path
from typing import Any

import pytest

from support.e2e.processes import SERVER_FIELDS, Body, Systems, command, link_all_citizens, simulator_process
from support.paths import ROOT

pytestmark = pytest.mark.slow
EXAMPLES = ROOT / "docs" / "examples"


async def run_json(systems: Systems, *arguments: str) -> Any:
    return (await command(systems, *arguments, "--json", within=120)).json()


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
    async with simulator_process(
        tmp_path, people=70, seed=5, arguments=("--collections", str(EXAMPLES))
    ) as systems:
        await link_all_citizens(systems)
        first = (await run_json(systems, "migrate"))["status"]["kinds"]["prescription"]
        assert first["stage"] == "full"
        assert (first["level"] > 5, first["behind"]) == (True, 0)
        await prescriptions_go_both_ways(systems)
        await check_renamed_key(systems)


async def prescriptions_go_both_ways(systems: Systems) -> None:
    emias_records = await by_number(systems, "emias")
    gosuslugi_records = await by_number(systems, "gosuslugi")
    number = next(
        record
        for record in emias_records
        if record in gosuslugi_records and emias_records[record]["status"] == "ACTIVE"
    )
    await systems.change(
        "gosuslugi",
        "prescriptions",
        gosuslugi_records[number]["id"],
        **{"Комментарий пациента": "Получу сам"},
    )
    await systems.change(
        "emias",
        "prescriptions",
        emias_records[number]["id"],
        dosageInstruction="по схеме",
        status="COMPLETED",
    )
    fresh = {name: value for name, value in emias_records[number].items() if name not in SERVER_FIELDS}
    new_record = fresh | {"prescriptionNumber": "77Р-9999999", "status": "ACTIVE"}
    await systems.as_user("emias", "POST", "prescriptions", new_record)
    await run_json(systems, "sync")
    emias_records = await by_number(systems, "emias")
    gosuslugi_records = await by_number(systems, "gosuslugi")
    assert emias_records[number]["patientComment"] == "Получу сам"
    assert (gosuslugi_records[number]["Способ применения"], gosuslugi_records[number]["Статус"]) == (
        "по схеме",
        "Отпущен",
    )
    assert gosuslugi_records["77Р-9999999"]["Препарат"] == emias_records["77Р-9999999"]["medication"]["name"]
    audited = await run_json(systems, "audit", "--kind", "prescription")
    assert audited["healthy"], audited["findings"]


async def check_renamed_key(systems: Systems) -> None:
    """Rename `policyNumber` to `omsNumber` in EMIAS, then check the hold and apply the proposed patch."""
    fault = {"effect": "field-renamed", "collection": "policies", "count": 1_000_000}
    await systems.faults("emias", fault | {"field": "policyNumber", "to": "omsNumber"})
    portal_numbers = {
        record.get("Номер полиса") for record in (await systems.export("gosuslugi", "policies")).values()
    }
    emias_policies = (await systems.export("emias", "policies")).values()
    selected = [
        record
        for record in emias_policies
        if record.get("phone") and record.get("policyNumber") in portal_numbers
    ][:6]
    for index, record in enumerate(selected):
        await systems.change("emias", "policies", record["id"], phone=f"+7999000{index:04}")
    before = (await run_json(systems, "sync"))["status"]
    (finding,) = before["drift"]
    assert (finding["field"], finding["at"], finding["moved_to"]) == (
        "policy_number",
        "policyNumber",
        "omsNumber",
    )
    phones = {
        record.get("Номер полиса"): record.get("Телефон")
        for record in (await systems.export("gosuslugi", "policies")).values()
    }
    assert [phones[record["policyNumber"]] for record in selected[:6]] == [
        f"+7(999)000{index:04}" for index in range(6)
    ]
    proposed = await command(systems, "mapping", "drift", "--patch", str(systems.folder / "kinds"), "--json")
    assert "at: omsNumber" in proposed.json()["patches"]["policy"]
    assert (await command(systems, "mapping", "apply")).code == 0
    final_status = (await run_json(systems, "sync"))["status"]
    assert (
        final_status["kinds"]["policy"]["behind"],
        final_status["kinds"]["policy"]["brake"],
        final_status["drift"],
    ) == (0, "", [])
    assert final_status["kinds"]["policy"]["level"] >= before["kinds"]["policy"]["level"]


@pytest.mark.full
async def test_field_renamed_at_run_time(tmp_path: Path) -> None:
    """Rename `policyNumber` to `omsNumber` in EMIAS, then check the hold and apply the proposed patch."""
    async with simulator_process(tmp_path, people=90, seed=6) as systems:
        await run_json(systems, "migrate", "--kind", "policy")
        fault = {"effect": "field-renamed", "collection": "policies", "count": 1_000_000}
        await systems.faults("emias", fault | {"field": "policyNumber", "to": "omsNumber"})
        before = await run_json(systems, "status")
        assert before["drift"] == []
        emias_policies = [
            record for record in (await systems.export("emias", "policies")).values() if "phone" in record
        ]
        changed = {
            record["policyNumber"]: f"+7999000{index:04}" for index, record in enumerate(emias_policies[:6])
        }
        for record in emias_policies[:6]:
            await systems.change("emias", "policies", record["id"], phone=changed[record["policyNumber"]])
        after = (await run_json(systems, "sync"))["status"]
        (held_finding,) = after["drift"]
        assert (held_finding["field"], held_finding["at"], held_finding["moved_to"]) == (
            "policy_number",
            "policyNumber",
            "omsNumber",
        )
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
        (waiting,) = await run_json(systems, "mapping", "diff")
        assert waiting["kind"] == "policy"
        status = await run_json(systems, "status")
        assert status["drift"] == []
        assert status["kinds"]["policy"]["brake"]
        checked = await run_json(systems, "check")
        assert "MM-CHECK-MAPPING" in {finding["code"] for finding in checked["findings"]}
        assert (await command(systems, "mapping", "apply")).code == 0
        final_status = (await run_json(systems, "sync"))["status"]
        assert (
            final_status["kinds"]["policy"]["behind"],
            final_status["kinds"]["policy"]["brake"],
            final_status["drift"],
        ) == (
            0,
            "",
            [],
        )
        assert final_status["kinds"]["policy"]["level"] >= before["kinds"]["policy"]["level"]
