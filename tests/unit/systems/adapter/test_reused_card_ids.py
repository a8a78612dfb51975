"""After a restore, a new patient gets a linked patient's card ID. Nobody sees the other's records."""

import asyncio
from collections.abc import AsyncIterator
from datetime import timedelta
from pathlib import Path
from types import SimpleNamespace
from typing import Any
from urllib.parse import urlsplit

import pytest
from msgspec.structs import replace

from contract.system_harness import connected
from medmost.domain.placeholders import is_unreadable
from medmost.domain.record import Doc, Side
from medmost.sync.inbound.linked_patients import LinkedPatients
from medmost.systems.adapter.card_changes import MAX_AGE_SECONDS
from medmost.systems.adapter.patients import FixedPatients, Patient
from medmost.systems.clock import MachineClock
from medmost.systems.contract import reading
from medmost.systems.http.transport import HttpRequest, HttpResponse
from support.memory import fhir_clinic as fhir
from support.memory.app import memory_env
from support.memory.patients import ANNA, BORIS, VERA, document, result, results
from support.memory.systems import both_systems
from support.memory.unannounced_clinic import (
    BY_CARD,
    FILE,
    NUMBER,
    SORTED,
    UnannouncedClinic,
    sample,
    synchronized,
)

STRANGER = {"policyNumber": BORIS, "lastName": "Горина", "snils": "08765430300", "birthDate": "1964-02-03"}
SUMMARIES = FILE.replace("items: rows", "items: rows, rows: short")
THROUGH_ORDER = """
kinds:
  result:
    ids:
      order: {of: values, id: order, shows: code}
      patient: {of: patients, through: order, id: card, shows: policyNumber}
"""
NESTED = """
kinds:
  result:
    records: /patients/{patient_id}/results
    list: {ask: {}}
"""


@pytest.fixture
def time(monkeypatch: pytest.MonkeyPatch) -> SimpleNamespace:
    """Let a test advance the connector's monotonic clock."""
    time = SimpleNamespace(skipped=0.0)
    monotonic = MachineClock.monotonic
    monkeypatch.setattr(MachineClock, "monotonic", lambda self: monotonic(self) + time.skipped)
    return time


def add_results(clinic: UnannouncedClinic, ids: range, days: float = 0, **members: Any) -> None:
    for n in ids:
        clinic.add("results", str(n), sample("result") | {"documentId": f"d{n}", "card": "1"} | members, days)


def reuse_card(clinic: UnannouncedClinic) -> None:
    clinic.add("patients", "1", sample("policy") | STRANGER, days=0)


def card_requests(clinic: UnannouncedClinic) -> list[str]:
    return [path for path in clinic.calls if path.startswith("/patients") and "results" not in path]


async def patients_in(pages: AsyncIterator[Any]) -> set[str]:
    return {record.doc["medmost"]["patient"] async for page in pages for record in page.observations}


async def with_cached_card(folder: Path, file: str = FILE + BY_CARD) -> tuple[UnannouncedClinic, Any]:
    clinic = UnannouncedClinic(0)
    clinic.add("values", "1", {"code": "A", "card": "1"})
    add_results(clinic, range(1), order="1")
    system = connected(folder, file, clinic, per_minute=6_000_000)
    assert await patients_in(system.changes("result", None)) == {NUMBER}
    clinic.tables["results"].clear()
    clinic.calls.clear()
    return clinic, system


async def test_a_page_costs_one_list_of_cards(tmp_path: Path) -> None:
    async with synchronized(tmp_path, by_card=True) as world:
        add_results(world.clinic, range(10, 60))
        world.clinic.calls.clear()
        system = world.env.engine.pollers[Side.EMIAS].system
        assert [page async for page in system.changes("result", None)]
        assert card_requests(world.clinic) == ["/patients"]


async def test_results_that_are_polled_before_the_card_are_not_shown(tmp_path: Path) -> None:
    async with synchronized(tmp_path, by_card=True) as world:
        reuse_card(world.clinic)
        add_results(world.clinic, range(10, 11))
        await world.env.engine.pollers[Side.EMIAS].poll_once("result")
        await world.env.engine.run_until_idle(0.0)
        assert "d10" not in await world.after(0)


@pytest.mark.parametrize("file", [FILE, SORTED, SUMMARIES], ids=["whole", "linked", "summaries"])
@pytest.mark.parametrize("purpose", ["poll", "audit", "verification"])
async def test_a_page_names_the_new_holder(tmp_path: Path, file: str, purpose: str) -> None:
    clinic, system = await with_cached_card(tmp_path, file + BY_CARD)
    reuse_card(clinic)
    add_results(clinic, range(50))
    with reading(**{"fresh_since": MachineClock().monotonic()} if purpose == "verification" else {}):
        pages = system.everything("result") if purpose == "audit" else system.changes("result", None)
        assert await patients_in(pages) == {BORIS}
    assert len([path for path in card_requests(clinic) if path == "/patients"]) == 1
    assert len(card_requests(clinic)) <= 2  # a list of summaries reads the changed card


async def test_reads_by_id_share_one_list_a_minute(tmp_path: Path, time: SimpleNamespace) -> None:
    clinic, system = await with_cached_card(tmp_path)
    time.skipped += MAX_AGE_SECONDS + 1
    reuse_card(clinic)
    add_results(clinic, range(50))
    assert system.from_webhook("result", clinic.tables["results"]["0"]) is None  # it is read by ID
    records = await asyncio.gather(*(system.read("result", str(n)) for n in range(25)))
    records += [await system.read("result", str(n)) for n in range(25, 50)]
    assert {record.doc["medmost"]["patient"] for record in records} == {BORIS}
    assert card_requests(clinic) == ["/patients"]


async def test_empty_pages_and_old_records_cost_no_list(tmp_path: Path) -> None:
    clinic, system = await with_cached_card(tmp_path, SORTED + BY_CARD)
    assert await patients_in(system.changes("result", None)) == set()
    clinic.page_rows = 10
    add_results(clinic, range(50), days=2)
    assert await patients_in(system.everything("result")) == {NUMBER}
    assert card_requests(clinic) == []


@pytest.mark.parametrize("status", [400, 403, 404, 500])
async def test_cards_are_read_by_id_while_their_list_fails(tmp_path: Path, status: int) -> None:
    clinic, system = await with_cached_card(tmp_path)
    clinic.failures["/patients"] = status
    reuse_card(clinic)
    add_results(clinic, range(50))
    assert await patients_in(system.changes("result", None)) == {BORIS}
    clinic.calls.clear()
    assert await patients_in(system.changes("result", None)) == {BORIS}
    assert card_requests(clinic) == ["/patients/1"]


async def test_a_long_list_of_cards_does_not_delay_a_page(tmp_path: Path) -> None:
    clinic, system = await with_cached_card(tmp_path, SORTED + BY_CARD)
    clinic.page_rows = 5
    del clinic.tables["patients"]["1"]
    for n in range(2, 200):
        clinic.add("patients", str(n), sample("policy") | {"policyNumber": str(n)}, days=0)
    reuse_card(clinic)
    add_results(clinic, range(3))
    assert await patients_in(system.changes("result", None)) == {BORIS}
    assert card_requests(clinic) == ["/patients", "/patients", "/patients/1"]


async def test_a_reused_order_id_leads_to_its_new_patient(tmp_path: Path) -> None:
    clinic, system = await with_cached_card(tmp_path, FILE + THROUGH_ORDER)
    clinic.add("patients", "2", sample("policy") | STRANGER)
    clinic.add("values", "1", {"code": "B", "card": "2"}, days=0)
    add_results(clinic, range(5), order="1")
    assert await patients_in(system.changes("result", None)) == {BORIS}


class KnownCards(FixedPatients):
    def number_on(self, card: Doc) -> str:
        return str(card["policyNumber"])


async def test_new_records_under_a_reused_card_are_omitted(tmp_path: Path) -> None:
    clinic = UnannouncedClinic(0)

    async def transport(request: HttpRequest) -> HttpResponse:
        is_nested = "results" in urlsplit(request.url).path
        return await clinic(
            replace(request, url=request.url.replace("/patients/1", "")) if is_nested else request
        )

    system: Any = connected(tmp_path, FILE + NESTED, transport, per_minute=6_000_000)
    system.patients = KnownCards([Patient("1", NUMBER)])

    async def listed() -> list[str]:
        return [record.ref async for page in system.changes("result", None) for record in page.observations]

    add_results(clinic, range(2))
    assert await listed() == await listed() == ["1/0", "1/1"]
    assert card_requests(clinic) == ["/patients/1"]
    reuse_card(clinic)
    add_results(clinic, range(1, 3))
    assert await listed() == ["1/0"]
    assert is_unreadable((await system.read("result", "1/2")).doc)


async def test_the_directory_reads_the_number_on_a_card(tmp_path: Path) -> None:
    async with memory_env(tmp_path) as env:
        assert LinkedPatients(env.context, env.database).number_on(sample("policy") | STRANGER) == BORIS


async def test_fhir_reads_the_patient_with_every_page(tmp_path: Path) -> None:
    clinic = fhir.FhirClinic(fhir.patient(), fhir.observation(valueInteger=5), fhir.report("Observation/o"))
    async with clinic.synchronized(tmp_path) as env:
        assert len(env.gosuslugi.refs("result")) == 1
        clinic.server.records.clear()
        clinic.server.versions.clear()
        clinic.server.now += timedelta(minutes=1)
        name = [{"family": "Горина", "given": ["Зоя"]}]
        stranger = fhir.patient(
            identifier=[fhir.policy(fhir.OTHER_POLICY)], name=name, birthDate="1964-02-03"
        )
        clinic.put(
            stranger, fhir.observation("o2", valueInteger=7), fhir.report("Observation/o2") | {"id": "r2"}
        )
        clinic.sent.clear()
        assert (await clinic.fields("result", "r2"))["policy_number"] == fhir.OTHER_POLICY
        await env.engine.pollers[Side.EMIAS].poll_once("result")
        await env.engine.run_until_idle(0.0)
        await env.synchronize()
        assert [doc for doc in clinic.sent if "Показатели" in doc] == []


async def test_builtin_records_name_their_patient_themselves(tmp_path: Path) -> None:
    async with memory_env(tmp_path, systems=both_systems()) as env:
        restore = env.emias.back_up()
        card = env.emias.put("policy", document("policy", Side.EMIAS, policy_number=ANNA))
        await env.synchronize()
        await env.link(ANNA)
        restore()
        stranger = {"last_name": "Горина", "snils": "20000000119", "birth_date": "1964-02-03"}
        assert env.emias.put("policy", document("policy", Side.EMIAS, policy_number=VERA, **stranger)) == card
        env.emias.put("result", result(VERA, "foreign"))
        await env.engine.pollers[Side.EMIAS].poll_once("result")
        await env.synchronize()
        assert results(env, Side.GOSUSLUGI) == []
