"""Tests for synchronization with third-party FHIR servers in place of EMIAS."""

import re
from collections import Counter
from collections.abc import Iterator
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import aiohttp
import pytest
from tools.ports import free_port

from medmost.domain.record import Side
from medmost.mapping.load import load_mappings
from medmost_demo.fhir_clinic import FHIR_KINDS, clinic_records, fill
from services.brokers import broker, entry_of, exclusive_server
from simulation import documents
from support.e2e import fhir_schedules
from support.e2e.fhir_kills import replace_emias, run_scenario
from support.e2e.processes import command, medmost, simulator_process, until
from support.memory import fhir_clinic

pytestmark = [pytest.mark.slow, pytest.mark.timeout(900)]
KILLS = 10
POPULATION = 30
SEED = 5
"""The tests run sequentially and share one data set per server, because two would share schedules."""
KINDS = {
    "organization": "Organization",
    "schedule": "Schedule",
    "policy": "Patient",
    "slot": "Slot",
    "visit": "Appointment",
    "result": "DiagnosticReport",
    "vaccination": "Immunization",
}
LIMITED_CLINIC = "1.2.643.5.1.13.13.12.2.77.99025"
TAGGED_SYSTEM = """\
extends: fhir-r4
list:
  ask: {_lastUpdated: "ge{since}", _sort: _lastUpdated, _count: "{size}", _tag: "urn:test|limited"}
"""


def objects(value: Any) -> Iterator[dict[str, Any]]:
    """Yield every object in a document, at any depth."""
    if isinstance(value, dict):
        yield value
        value = list(value.values())
    if isinstance(value, list):
        for member in value:
            yield from objects(member)


async def read_all(session: aiohttp.ClientSession, url: str, resource: str) -> dict[str, dict[str, Any]]:
    """Return all resources of one type, keyed by reference."""
    resources: dict[str, dict[str, Any]] = {}
    while True:
        query = {"_sort": "_id", "_count": "50", "_offset": str(len(resources))}
        async with session.get(f"{url}/{resource}", params=query) as response:
            rows = [entry["resource"] for entry in (await response.json(content_type=None)).get("entry", ())]
        resources |= {f"{resource}/{row['id']}": row for row in rows}
        if len(rows) < 50:
            return resources


@pytest.mark.parametrize(
    ("name", "population", "seed"), [("medplum", POPULATION, SEED), ("hapi", POPULATION, 1)]
)
async def test_clinic_data_round_trips_through_third_party_server(
    name: str, population: int, seed: int
) -> None:
    """With references resolved, the mapped fields equal those read from the simulated EMIAS."""
    with exclusive_server(name) as url:
        counts = await fill(url, population, seed)
        async with aiohttp.ClientSession(headers={"Cache-Control": "no-cache"}) as session:
            stored = {resource: await read_all(session, url, resource) for resource in counts}
    by_reference = {reference: row for rows in stored.values() for reference, row in rows.items()}
    for row in by_reference.values():
        for node in objects(row):
            target = node.get("reference", "#")
            if not target.startswith("#"):
                names = {
                    name: by_reference[target][name]
                    for name in ("name",)
                    if target.startswith("Practitioner/")
                }
                node |= {
                    "type": target.partition("/")[0],
                    "identifier": by_reference[target]["identifier"][0],
                    **names,
                }
    shipped = load_mappings()
    fhir = load_mappings(FHIR_KINDS)
    records = await clinic_records(population, seed)
    for kind, resource in KINDS.items():
        assert len(records[shipped[kind].kind.collection]) == counts[resource] > 0
        for ref, record in records[shipped[kind].kind.collection]:
            reading = fhir[kind].read(Side.EMIAS, stored[resource][f"{resource}/{ref}"])
            simulator_fields = shipped[kind].read(Side.EMIAS, record).fields
            for row in simulator_fields.get("observations") or ():
                if not re.fullmatch(r"-?[\d.]+", row["value"]):
                    row["unit"] = None  # FHIR has no unit for a text value
            if kind == "vaccination":
                simulator_fields["source_remarks"] = None  # only the FHIR mapping has this field
            if kind == "schedule":
                simulator_fields["speciality_codings"] = simulator_fields["closed_periods"] = None  # likewise
            assert reading.fields == simulator_fields, (kind, ref)


async def test_third_party_server_synchronizes_with_gosuslugi(tmp_path: Path) -> None:
    """The demo synchronizes the simulated Gosuslugi and HAPI FHIR both ways, and its audit passes."""
    with exclusive_server("hapi") as url:
        result = await command(
            tmp_path,
            *("demo", "--once", "--people", str(POPULATION), "--folder", str(tmp_path / "demo")),
            *("--emias", "fhir-r4", "--emias-url", url),
            within=600,
            DEMO_PORTS=",".join(str(free_port()) for _ in range(3)),
        )
    assert result.code == 0, str(result)


def laboratory(policy: str) -> Iterator[dict[str, Any]]:
    """Yield a patient with 25 reports of 16 values, which need eight concurrent searches."""
    subject = {"subject": fhir_clinic.ref("Patient/limited")}
    yield fhir_clinic.patient("limited", identifier=[fhir_clinic.policy(policy)])
    clinic = {"identifier": [{"system": fhir_clinic.CLINICS, "value": LIMITED_CLINIC}], "name": "ГП 99"}
    yield {"resourceType": "Organization", "id": "limited"} | clinic
    for number in range(25):
        ids = [f"limited-{number}-{index}" for index in range(16)]
        yield from (fhir_clinic.observation(id_, valueString="4,1", **subject) for id_ in ids)
        yield fhir_clinic.report(*(f"Observation/{id_}" for id_ in ids), id=f"limited-{number}", **subject)


async def test_results_and_bookings_pass_the_limits_of_nginx(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    policy = "7799000000000025"
    entries = [
        {
            "resource": resource | {"meta": {"tag": [{"system": "urn:test", "code": "limited"}]}},
            "request": {"method": "PUT", "url": f"{resource['resourceType']}/{resource['id']}"},
        }
        for resource in laboratory(policy)
    ]
    with exclusive_server("hapi") as url:
        monkeypatch.setenv("MEDMOST_HAPI_URL", url)
        gateway = entry_of("limiting_gateway")
        monkeypatch.delenv("MEDMOST_HAPI_URL")
        async with (
            simulator_process(tmp_path, people=10, seed=77) as systems,
            aiohttp.ClientSession(headers={"Cache-Control": "no-cache"}, raise_for_status=True) as session,
        ):
            (
                await session.post(
                    url, json={"resourceType": "Bundle", "type": "transaction", "entry": entries}
                )
            ).close()
            replace_emias(systems, "tagged", gateway["url"])
            (systems.folder / "systems").mkdir()
            (systems.folder / "systems/tagged.yaml").write_text(TAGGED_SYSTEM)
            (tmp_path / "links.csv").write_text(
                f"oid,policy_number,consent\n1000000077,{policy},бланк № 17\n"
            )
            imported = await command(systems, "link", "import", str(tmp_path / "links.csv"))
            assert imported.code == 0, str(imported)
            await command(systems, "sync")
            for hour in range(9, 15):
                slot = (5, hour, 0, documents.DOCTORS[0])
                values = {"comment": "осмотр", "room": "1", "doctor_name": "Врач"}
                booking = documents.new_document("gosuslugi", "visits", policy, slot, values)
                for name in ("Начало приёма", "Окончание приёма"):
                    booking[name] = booking[name].replace("2026", str(datetime.now(UTC).year + 1))
                await systems.as_user(
                    "gosuslugi", "POST", "visits", booking | {"OID организации": LIMITED_CLINIC}
                )

            async def copies() -> Counter[str]:
                results = (await systems.export("gosuslugi", "results")).values()
                visits = (await read_all(session, url, "Appointment")).values()
                own_results = [row["Номер документа"] for row in results if row.get("Номер полиса") == policy]
                return Counter(own_results + [visit["start"] for visit in visits if policy in str(visit)])

            async def have_arrived() -> bool:
                return len(await copies()) == 25 + 6

            async with medmost(systems):
                await until(have_arrived, "every result and booking", within=300)
            assert set((await copies()).values()) == {1}
    log = Path(gateway["home"], "access.log").read_text()
    assert "requests=REJECTED" in log or "connections=REJECTED" in log


async def test_schedule_is_entered_again_while_citizens_book(tmp_path: Path) -> None:
    with exclusive_server("hapi") as url:
        async with simulator_process(tmp_path, people=10, seed=77) as systems:
            replace_emias(systems, "tagged", url)
            (systems.folder / "systems").mkdir()
            (systems.folder / "systems/tagged.yaml").write_text(
                TAGGED_SYSTEM.replace("limited", fhir_schedules.TAG)
            )
            links = tmp_path / "links.csv"
            links.write_text(f"oid,policy_number,consent\n1000000077,{fhir_schedules.POLICY},бланк № 17\n")
            schedules = fhir_schedules.Schedules(systems, url)
            try:
                await schedules.prepare()
                imported = await command(systems, "link", "import", str(links))
                assert imported.code == 0, str(imported)
                async with medmost(systems, poll=(1, 1)):
                    await edit_while_booking(schedules)
            finally:
                await schedules.clear()


async def edit_while_booking(schedules: fhir_schedules.Schedules) -> None:
    """Replace the times 0 to 5 with 1 to 6. Only the first doctor has visits before the edit."""
    first, second = fhir_schedules.DOCTORS
    old_times = range(6)
    new_times = range(1, 7)

    async def are_offered(times: range) -> bool:
        return await schedules.offers(first, times) and await schedules.offers(second, times)

    for doctor in (first, second):
        await schedules.enter(doctor, "old", old_times)
    await schedules.book_at_desk(first, "old", 1)
    await until(lambda: are_offered(old_times), "the old slots", within=120)
    expected = {await schedules.book(first, 2)}
    assert await until(schedules.confirmed, "the first booking", within=120) == expected
    earlier = await schedules.stored("Appointment")

    await schedules.remove(second, "old", old_times)
    await schedules.enter(second, "new", new_times)
    racing = await schedules.book(first, 3)
    await schedules.remove(first, "old", old_times)
    await schedules.enter(first, "new", new_times)
    await until(lambda: are_offered(new_times), "the new slots", within=120)
    for doctor, time in ((first, 0), (second, 0), (first, 1)):  # removed, or taken at the desk
        await schedules.book(doctor, time)
    expected |= {await schedules.book(first, 4), await schedules.book(second, 1)}

    assert await until(schedules.confirmed, "every answer", within=120) - {racing} == expected
    visits = await schedules.stored("Appointment")
    assert all(visit in visits for visit in earlier)
    used = sorted(visit["slot"][0]["reference"] for visit in visits if visit not in earlier)
    assert [slot for slot in used if not slot.endswith("-3")] == [
        f"Slot/{first}-new-4",
        f"Slot/{second}-new-1",
    ]
    assert len(used) <= 3


async def test_each_change_is_delivered_once_despite_ten_kills(tmp_path: Path) -> None:
    stats = await run_scenario(
        tmp_path, "medplum", broker("medplum"), people=POPULATION, kills=KILLS, seed=SEED
    )
    assert stats.errors == []
    assert stats.kills == KILLS
    assert stats.marked > 0
