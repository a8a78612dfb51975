"""Tests that no record is silently lost or duplicated, even if a FHIR server violates the contract."""

from datetime import timedelta
from typing import Any
from urllib.parse import urlsplit

import msgspec
import pytest

from contract.system_harness import MemoryVault
from medmost.domain.errors import Refused, Stale, Transient
from medmost.domain.record import Observation
from medmost.features.setup.connect.system_probe import PAGE_SIZE, SystemProbe
from medmost.mapping.load import load_mappings
from medmost.systems.adapter.definition.language import SystemFile
from medmost.systems.adapter.definition.load import shipped
from medmost.systems.adapter.system import DeclarativeSystem
from medmost.systems.clock import MachineClock
from medmost.systems.connect import connect_emias
from medmost.systems.contract import Write
from medmost.systems.http.transport import HttpRequest
from medmost.systems.settings import EmiasSettings
from medmost_demo.fhir_clinic import FHIR_KINDS
from support.memory.fhir import BASE, FhirServer

pytestmark = pytest.mark.slow

FHIR = shipped("fhir-r4")
KINDS = load_mappings(FHIR_KINDS)
OMS = "https://fhir.ru/ig/core/systems/oms"
PATIENT = {"resourceType": "Patient", "identifier": [{"system": OMS, "value": "7756410834123459"}]}


def connect(server: FhirServer, page_size: int = 1000, system: SystemFile = FHIR) -> DeclarativeSystem:
    settings = EmiasSettings(
        base_url=BASE,
        webhook_secret="whsec_x",
        client_id="",
        client_secret="",
        api_key="",
        collections=FHIR.collections or {},
        page_size=page_size,
    )
    return connect_emias(settings, MemoryVault(), MachineClock(), transport=server, system=system)


def creation(origin: str = "mm-1") -> Write:
    return Write(kind="policy", ref=None, doc=PATIENT, base=None, expected=-1, key="k", origin=origin)


def change(observation: Observation, **members: Any) -> Write:
    assert observation.doc is not None
    doc = {**observation.doc, **members}
    return Write(
        kind="policy",
        ref=observation.ref,
        doc=doc,
        base=observation.doc,
        expected=observation.version,
        key="k2",
        origin=None,
    )


@pytest.mark.parametrize("page_size", [1000, 200, 50, 7])
async def test_records_with_same_timestamp_are_all_read(page_size: int) -> None:
    """One transaction created the records, and the server returns fewer rows than requested."""
    server = FhirServer()
    refs = {server.put(PATIENT)["id"] for _ in range(450)}
    pages = [page async for page in connect(server, page_size).changes("policy", None)]
    assert {observation.ref for page in pages for observation in page.observations} == refs


async def test_repeated_create_makes_one_record_that_keeps_origin_id() -> None:
    server = FhirServer()
    system = connect(server)
    first = await system.write(creation())
    second = await system.write(creation())
    assert isinstance(first, Observation)
    assert first == second
    changed = await system.write(change(first, gender="male"))
    assert isinstance(changed, Observation)
    assert (changed.origin, changed.version) == ("mm-1", 2)
    with pytest.raises(Stale):
        await system.write(change(first, gender="female"))


async def test_delete_checks_version_although_server_does_not() -> None:
    server = FhirServer()
    system = connect(server)
    created = await system.write(creation())
    assert isinstance(created, Observation)
    await system.write(change(created, gender="male"))
    with pytest.raises(Stale):
        await system.delete("policy", created.ref, created.version, "d")
    tombstone = await system.delete("policy", created.ref, 2, "d")
    assert (tombstone.gone, tombstone.version) == (True, 3)
    assert await system.read("policy", created.ref) == tombstone
    pages = [page async for page in system.changes("policy", None)]
    assert [observation for page in pages for observation in page.observations] == [tombstone]


async def test_ignored_search_does_not_match_unrelated_record() -> None:
    server = FhirServer()
    server.put(PATIENT)
    server.ignores.add("search")
    with pytest.raises(Transient, match="MM-SYS-PAGE"):
        await connect(server).find("policy", origin="mm-1")


async def test_create_without_body_follows_location_on_same_host_only() -> None:
    server = FhirServer()
    server.silent = True
    created = await connect(server).write(creation())
    assert isinstance(created, Observation)
    assert created.origin == "mm-1"
    server.foreign = True
    with pytest.raises(Transient, match="MM-SYS-PAGE"):
        await connect(server).write(creation("mm-2"))
    assert server.hosts == {"127.0.0.1:1"}


async def test_patient_reference_resolves_to_policy_number() -> None:
    server = FhirServer()
    patient = server.put(PATIENT)
    actors = [
        {"actor": {"reference": f"Patient/{patient['id']}"}},
        {"actor": {"reference": "http://else.invalid/Patient/1"}},
    ]
    visit = server.put({"resourceType": "Appointment", "participant": actors})
    system = connect(server)
    observation = await system.read("visit", visit["id"])
    assert observation is not None
    assert observation.doc is not None
    actor = observation.doc["participant"][0]["actor"]
    assert (actor["type"], actor["identifier"]) == ("Patient", PATIENT["identifier"][0])
    assert "identifier" not in observation.doc["participant"][1]["actor"]
    assert server.hosts == {"127.0.0.1:1"}


async def test_delete_of_referenced_record_is_not_stale() -> None:
    """The server returns 409 in both cases. Treating this one as stale would retry forever."""
    server = FhirServer()
    system = connect(server)
    created = await system.write(creation())
    assert isinstance(created, Observation)
    server.referenced = True
    with pytest.raises(Refused, match="MM-SYS-REFUSED"):
        await system.delete("policy", created.ref, created.version, "d")


async def test_search_before_retried_create_bypasses_cache() -> None:
    """Servers cache search results for a minute unless every request disables caching."""
    server = FhirServer()
    system = connect(server)
    assert await system.find("policy", origin="mm-1") == []
    created = await system.write(creation())
    assert await system.find("policy", origin="mm-1") == [created]
    assert await system.find("policy", natural=PATIENT) == [created]


async def test_informational_entries_are_not_records() -> None:
    server = FhirServer()
    server.put(PATIENT)
    pages = [page async for page in connect(server).changes("policy", None)]
    assert [len(page.observations) for page in pages] == [1]


async def test_repeated_deletes_return_latest_version() -> None:
    server = FhirServer()
    created = server.put(PATIENT)
    for version in ("2", "5", "3"):
        row = {
            "request": {"method": "DELETE", "url": f"Patient/{created['id']}"},
            "response": {"etag": f'W/"{version}"'},
        }
        server.deleted.setdefault("Patient", []).append(row)
    del server.records["Patient"][created["id"]]
    pages = [page async for page in connect(server).changes("policy", None)]
    assert [
        (observation.version, observation.gone) for page in pages for observation in page.observations
    ] == [(5, True)]


async def test_first_poll_returns_all_deletes_despite_cached_count() -> None:
    server = FhirServer()
    refs = {server.put(PATIENT)["id"] for _ in range(120)}
    history = f"{BASE}/Patient/_history?_count=1000"
    await server(HttpRequest(method="GET", url=history, headers={}, body=None, timeout=1))
    system = connect(server)
    for ref in refs:
        await system.delete("policy", ref, 1, "d")
    pages = [page async for page in system.changes("policy", None)]
    assert {
        observation.ref for page in pages for observation in page.observations if observation.gone
    } == refs


async def test_server_without_policies_is_probed_with_supported_kind() -> None:
    """The server supports neither webhooks nor subscriptions, so only polling is used."""
    server = FhirServer()
    settings = EmiasSettings(
        base_url=BASE,
        webhook_secret="",
        client_id="",
        client_secret="",
        api_key="",
        collections={"slot": "Slot"},
    )
    system = connect_emias(settings, MemoryVault(), MachineClock(), transport=server, system=FHIR)
    health = await system.probe()
    await system.subscribe("http://127.0.0.1:1/hooks/emias", "whsec_x", ["Slot"])
    assert health.reachable
    assert [urlsplit(url).path for url in server.requested_urls] == ["/fhir/Slot"]


async def test_webhook_record_with_references_is_only_hint() -> None:
    server = FhirServer()
    created = server.put(PATIENT)
    assert connect(server).from_webhook("policy", created) is None


async def test_shared_server_is_filtered_by_tag() -> None:
    """`_tag` in `list.ask` keeps unrelated patients out of every page."""
    query = {**FHIR.list.ask, "_tag": "urn:clinic|ours"}
    system = msgspec.structs.replace(FHIR, list=msgspec.structs.replace(FHIR.list, ask=query))
    server = FhirServer()
    server.put(PATIENT)
    async for _ in connect(server, system=system).changes("policy", None):
        continue
    (search,) = [url for url in server.requested_urls if "/Patient?" in url]
    assert "_tag=urn%3Aclinic%7Cours" in search


@pytest.mark.parametrize(
    ("address", "environment"), [("http://127.0.0.1:1/fhir", "stand"), ("https://fhir.invalid", None)]
)
def test_server_without_environment_header_is_simulator_only_on_localhost(
    address: str, environment: str | None
) -> None:
    settings = EmiasSettings(
        base_url=address,
        webhook_secret="",
        client_id="",
        client_secret="",
        api_key="",
        collections={"policy": "Patient"},
        environment="stand" if environment else "production",
    )
    assert (
        connect_emias(settings, MemoryVault(), MachineClock(), transport=FhirServer(), system=FHIR)
        .health()
        .environment
        == environment
    )


@pytest.mark.parametrize(
    ("ignored", "expected_text"),
    [
        (None, None),
        ("condition", "an update of an outdated version is rejected"),
        ("once", "a repeated create returns the same record"),
        ("search", "a search for a fictional key finds nothing"),
        ("since", "the list of changes can be read"),
        ("pages", "paging through a list works"),
    ],
)
async def test_trial_reports_guarantee_that_server_ignores(
    ignored: str | None, expected_text: str | None
) -> None:
    server = FhirServer()
    now = server.now
    server.now = server.now - timedelta(days=1)
    for number in range(PAGE_SIZE + 2):
        server.put({**PATIENT, "identifier": [{"system": OMS, "value": str(number)}]})
    server.now = now
    server.ignores |= {ignored} if ignored else set()
    small = connect(server, PAGE_SIZE)
    trial = SystemProbe(connect(server), KINDS["policy"], file=FHIR, in_small_pages=small, now=now)
    await trial.read_only()
    await trial.check_writes()
    assert next((step.en for step in trial.steps if step.broken), None) == expected_text


async def test_trial_does_not_pass_a_search_that_was_not_sent() -> None:
    trial = SystemProbe(connect(FhirServer()), KINDS["visit"], file=FHIR)
    await trial.check_lists()
    step = next(step for step in trial.steps if "fictional key" in step.en)
    assert (step.why.startswith("not tested"), step.broken) == (True, False)
