"""What holds with a FHIR server, and where it breaks a promise: no record is lost or doubled in silence."""

from __future__ import annotations

from datetime import timedelta
from typing import Any
from urllib.parse import urlsplit

import msgspec
import pytest

from contract.system_ends import MemoryVault
from medmost.domain.errors import Refused, Stale, Transient
from medmost.domain.record import Observation
from medmost.features.acceptance.system_probe import FEW, SystemTrial
from medmost.mapping.load import load_mappings
from medmost.systems.adapter.definition.language import SystemFile
from medmost.systems.adapter.definition.load import shipped
from medmost.systems.adapter.system import DescribedSystem
from medmost.systems.clock import MachineClock
from medmost.systems.connect import connect_emias
from medmost.systems.contract import Write
from medmost.systems.http.transport import HttpRequest
from medmost.systems.settings import EmiasSettings
from medmost_demo.fhir_clinic import FHIR_KINDS
from support.memory.fhir import BASE, FhirServer

FHIR, KINDS = shipped("fhir-r4"), load_mappings(FHIR_KINDS)
OMS = "https://fhir.ru/ig/core/systems/oms"
PATIENT = {"resourceType": "Patient", "identifier": [{"system": OMS, "value": "7756410834123459"}]}


def connected(server: FhirServer, page_size: int = 1000, system: SystemFile = FHIR) -> DescribedSystem:
    settings = EmiasSettings(
        base_url=BASE,
        webhook_secret="whsec_x",
        client_id="",
        client_secret="",
        api_key="",
        collections=FHIR.collections or {},
        page_size=page_size,
    )
    return connect_emias(settings, MemoryVault(), MachineClock(), server, system=system)


def creation(origin: str = "mm-1") -> Write:
    return Write(kind="policy", ref=None, doc=PATIENT, base=None, expected=-1, key="k", origin=origin)


def change(seen: Observation, **members: Any) -> Write:
    assert seen.doc is not None
    doc = {**seen.doc, **members}
    return Write(
        kind="policy", ref=seen.ref, doc=doc, base=seen.doc, expected=seen.version, key="k2", origin=None
    )


@pytest.mark.parametrize("page_size", [1000, 200, 50, 7])
async def test_records_of_one_moment_are_all_read(page_size: int) -> None:
    """As one transaction leaves them, at a server that gives fewer rows than it is asked for."""
    server = FhirServer()
    refs = {server.put(PATIENT)["id"] for _ in range(450)}
    pages = [page async for page in connected(server, page_size).changes("policy", None)]
    assert {seen.ref for page in pages for seen in page.observations} == refs


async def test_repeated_create_is_one_record_that_keeps_its_mark() -> None:
    server = FhirServer()
    system = connected(server)
    first, second = await system.write(creation()), await system.write(creation())
    assert isinstance(first, Observation)
    assert first == second
    changed = await system.write(change(first, gender="male"))
    assert isinstance(changed, Observation)
    assert (changed.origin, changed.version) == ("mm-1", 2)
    with pytest.raises(Stale):
        await system.write(change(first, gender="female"))


async def test_delete_goes_against_the_version_though_the_server_checks_none() -> None:
    server = FhirServer()
    system = connected(server)
    made = await system.write(creation())
    assert isinstance(made, Observation)
    await system.write(change(made, gender="male"))
    with pytest.raises(Stale):
        await system.delete("policy", made.ref, made.version, "d")
    gone = await system.delete("policy", made.ref, 2, "d")
    assert (gone.gone, gone.version) == (True, 3)
    assert await system.read("policy", made.ref) == gone
    pages = [page async for page in system.changes("policy", None)]
    assert [seen for page in pages for seen in page.observations] == [gone]


async def test_ignored_search_adopts_no_stranger() -> None:
    server = FhirServer()
    server.put(PATIENT)
    server.ignores.add("search")
    with pytest.raises(Transient, match="MM-SYS-PAGE"):
        await connected(server).find("policy", origin="mm-1")


async def test_silent_create_is_read_where_the_server_says_and_nowhere_else() -> None:
    server = FhirServer()
    server.silent = True
    made = await connected(server).write(creation())
    assert isinstance(made, Observation)
    assert made.origin == "mm-1"
    server.foreign = True
    with pytest.raises(Transient, match="MM-SYS-PAGE"):
        await connected(server).write(creation("mm-2"))
    assert server.hosts == {"127.0.0.1:1"}


async def test_reference_of_somebody_else_becomes_the_patients_number() -> None:
    server = FhirServer()
    patient = server.put(PATIENT)
    actors = [
        {"actor": {"reference": f"Patient/{patient['id']}"}},
        {"actor": {"reference": "http://else.invalid/Patient/1"}},
    ]
    visit = server.put({"resourceType": "Appointment", "participant": actors})
    system = connected(server)
    seen = await system.read("visit", visit["id"])
    assert seen is not None
    assert seen.doc is not None
    actor = seen.doc["participant"][0]["actor"]
    assert (actor["type"], actor["identifier"]) == ("Patient", PATIENT["identifier"][0])
    assert "identifier" not in seen.doc["participant"][1]["actor"]
    assert server.hosts == {"127.0.0.1:1"}


async def test_a_record_that_others_name_is_no_stale_one() -> None:
    """The server says 409 to both: who took this for a newer version would read and delete for ever."""
    server = FhirServer()
    system = connected(server)
    made = await system.write(creation())
    assert isinstance(made, Observation)
    server.referenced = True
    with pytest.raises(Refused, match="MM-SYS-REFUSED"):
        await system.delete("policy", made.ref, made.version, "d")


async def test_look_before_a_second_create_sees_the_present() -> None:
    """Servers repeat the answer of the same search for a minute unless every call forbids it."""
    server = FhirServer()
    system = connected(server)
    assert await system.find("policy", origin="mm-1") == []
    made = await system.write(creation())
    assert await system.find("policy", origin="mm-1") == [made]
    assert await system.find("policy", natural=PATIENT) == [made]


async def test_what_a_server_says_besides_is_no_record() -> None:
    server = FhirServer()
    server.put(PATIENT)
    pages = [page async for page in connected(server).changes("policy", None)]
    assert [len(page.observations) for page in pages] == [1]


async def test_deleted_twice_shows_the_newest_delete() -> None:
    server = FhirServer()
    made = server.put(PATIENT)
    for version in ("2", "5", "3"):
        row = {
            "request": {"method": "DELETE", "url": f"Patient/{made['id']}"},
            "response": {"etag": f'W/"{version}"'},
        }
        server.deleted.setdefault("Patient", []).append(row)
    del server.records["Patient"][made["id"]]
    pages = [page async for page in connected(server).changes("policy", None)]
    assert [(seen.version, seen.gone) for page in pages for seen in page.observations] == [(5, True)]


async def test_first_pass_shows_all_deletes_to_a_server_that_has_just_counted_them() -> None:
    server = FhirServer()
    refs = {server.put(PATIENT)["id"] for _ in range(120)}
    history = f"{BASE}/Patient/_history?_count=1000"
    await server(HttpRequest(method="GET", url=history, headers={}, body=None, timeout=1))
    system = connected(server)
    for ref in refs:
        await system.delete("policy", ref, 1, "d")
    pages = [page async for page in system.changes("policy", None)]
    assert {seen.ref for page in pages for seen in page.observations if seen.gone} == refs


async def test_server_without_policies_is_asked_for_what_it_keeps() -> None:
    """It neither sends notices nor takes a subscription: polling stays."""
    server = FhirServer()
    settings = EmiasSettings(
        base_url=BASE,
        webhook_secret="",
        client_id="",
        client_secret="",
        api_key="",
        collections={"slot": "Slot"},
    )
    system = connect_emias(settings, MemoryVault(), MachineClock(), server, system=FHIR)
    health = await system.probe()
    await system.subscribe("http://127.0.0.1:1/hooks/emias", "whsec_x", ["Slot"])
    assert health.reachable
    assert [urlsplit(url).path for url in server.asked] == ["/fhir/Slot"]


async def test_record_with_references_is_only_a_hint_in_a_notice() -> None:
    server = FhirServer()
    made = server.put(PATIENT)
    assert connected(server).from_webhook("policy", made) is None


async def test_shared_server_is_asked_for_our_records_only() -> None:
    """`_tag` in `list.ask` keeps unrelated patients out of every page."""
    ask = {**FHIR.list.ask, "_tag": "urn:clinic|ours"}
    system = msgspec.structs.replace(FHIR, list=msgspec.structs.replace(FHIR.list, ask=ask))
    server = FhirServer()
    server.put(PATIENT)
    async for _ in connected(server, system=system).changes("policy", None):
        continue
    (search,) = [url for url in server.asked if "/Patient?" in url]
    assert "_tag=urn%3Aclinic%7Cours" in search


@pytest.mark.parametrize(
    ("address", "shown"), [("http://127.0.0.1:1/fhir", "stand"), ("https://fhir.invalid", None)]
)
def test_server_that_names_no_environment_is_a_stand_on_this_machine_only(
    address: str, shown: str | None
) -> None:
    settings = EmiasSettings(
        base_url=address,
        webhook_secret="",
        client_id="",
        client_secret="",
        api_key="",
        collections={"policy": "Patient"},
        environment="stand" if shown else "production",
    )
    assert (
        connect_emias(settings, MemoryVault(), MachineClock(), FhirServer(), system=FHIR).health().environment
        == shown
    )


@pytest.mark.parametrize(
    ("ignored", "told"),
    [
        (None, None),
        ("condition", "a change onto an old version is refused"),
        ("once", "made again it is the same record"),
        ("search", "a search for a fictional key finds nothing"),
        ("since", "the list of changes can be read"),
        ("pages", "the pages of a list follow one another"),
    ],
)
async def test_trial_names_the_promise_that_a_server_ignores(ignored: str | None, told: str | None) -> None:
    server = FhirServer()
    now, server.now = server.now, server.now - timedelta(days=1)
    for number in range(FEW + 2):
        server.put({**PATIENT, "identifier": [{"system": OMS, "value": str(number)}]})
    server.now = now
    server.ignores |= {ignored} if ignored else set()
    small = connected(server, FEW)
    trial = SystemTrial(connected(server), KINDS["policy"], file=FHIR, in_small_pages=small, now=now)
    await trial.whole()
    assert next((step.en for step in trial.steps if step.broken), None) == told
