"""A restriction follows a value through every report, panel and standalone result that could publish it."""

import os
import random
import re
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from datetime import datetime, timedelta
from pathlib import Path

import msgspec
import pytest

from medmost.domain.reads.read_purposes import REPAIR
from medmost.features.federal.documents.dictionaries.schemas import DictionaryRows, LoadDictionaries
from medmost.features.federal.documents.dictionaries.service import load_dictionaries
from medmost.features.setup.checks.service import _in_person_findings
from medmost.sync.inbound.ingest import ingest_mapped
from medmost.sync.remapping.mapping_versions import check_mapping_versions
from medmost.systems.fhir import membership
from medmost.systems.fhir.terminology import LOINC, SERVICES, STUDIES, TESTS
from support.console.server import CONFIG, app_of
from support.memory.app import MemoryEnv, memory_env
from support.memory.fhir import BASE, FhirServer, Resource
from support.memory.fhir_clinic import (
    POLICY,
    STANDALONE_FILE,
    FhirClinic,
    coded,
    observation,
    patient,
    ref,
    report,
)
from support.memory.samples import document

pytestmark = pytest.mark.slow

HIV = "A26.06.049"
SCREENING = "1047125"
SCREENING_LOINC = "56888-1"
NEW_TEST = "1999999"  # only the dictionary knows it
COLUMNS = ["ID", "FULLNAME", "LOINC", "NMU"]
DICTIONARIES = {
    TESTS: [
        [SCREENING, "ВИЧ", SCREENING_LOINC, "A26.06.048; А 26.06.049.001"],
        ["1", "Калий", "0", "A09.05"],
        [NEW_TEST, "ВИЧ", "0", HIV],
    ],
    STUDIES: [["7", "Рентгенография", "", "A06.09.007"]],
}
NOPAT = {"meta": {"security": [{"code": "NOPAT"}]}}
FORMS = {
    "relative": lambda id_: ref(f"Observation/{id_}"),
    "absolute": lambda id_: ref(f"{BASE}/Observation/{id_}"),
    "versioned": lambda id_: ref(f"Observation/{id_}/_history/1"),
    "logical": lambda id_: {"identifier": {"system": "urn:tests", "value": id_}},
}
UNREADABLE_FORMS = {
    "proxied": lambda id_: ref(f"https://proxy.example/fhir/Observation/{id_}"),
    "conditional": lambda id_: ref(f"Observation?identifier=urn:tests%7C{id_}"),
    "without a system": lambda id_: {"identifier": {"value": id_}},
}


class StrictServer(FhirServer):
    """A server whose searches match only relative references, and whose history lists every version."""

    def _matches(self, resource, name, value):
        if member := {"result": "result", "has-member": "hasMember"}.get(name):
            return any(entry.get("reference") in value.split(",") for entry in resource.get(member, ()))
        return super()._matches(resource, name, value)

    def _history(self, url, type_, ref, parameters):
        entries = self.deleted.get(type_, []) + [
            {"resource": version, "response": {"lastModified": version["meta"]["lastUpdated"]}}
            for (own_type, _), versions in self.versions.items()
            for version in versions
            if version and own_type == type_
        ]
        since = datetime.fromisoformat(parameters.get("_since", "1970-01-01T00:00:00Z"))
        entries = [e for e in entries if datetime.fromisoformat(e["response"]["lastModified"]) >= since]
        start = int(parameters.get("_offset", 0))
        end = start + self.page_size
        links = [{"relation": "next", "url": f"{url.partition('&_offset')[0]}&_offset={end}"}]
        return self.respond(200, {"entry": entries[start:end], "link": links if end < len(entries) else []})


def strict_clinic(*resources: Resource) -> FhirClinic:
    clinic = FhirClinic(patient(), *resources, file=STANDALONE_FILE)
    clinic.server.__class__ = StrictServer
    return clinic


def value(id_: str, **members) -> Resource:
    usual = {
        "valueString": f"<{id_}>",
        "category": [coded("laboratory")],
        "subject": ref("Patient/p"),
        "identifier": [{"system": "urn:tests", "value": id_}],
    }
    return observation(id_, **usual | members)


def values_in(docs) -> set[str]:
    return set(re.findall(r"<(\w+)>", str(docs)))


async def shown(clinic: FhirClinic, app: MemoryEnv, minutes: int = 61) -> dict[str, set[str]]:
    """Let some time pass, synchronize and return the values on display by document number."""
    clinic.server.now += timedelta(minutes=minutes)
    await app.synchronize()
    docs = [r.doc async for page in app.gosuslugi.everything("result") for r in page.observations if r.doc]
    return {doc["Номер документа"]: values_in(doc) for doc in docs}


async def repair(clinic: FhirClinic, app: MemoryEnv) -> None:
    async for page in clinic.system.everything("result"):
        records = app.context.map_page(page.observations)
        await app.database.write(lambda tx, r=records: ingest_mapped(tx, app.context, r, purpose=REPAIR))


async def list_hiv(app: MemoryEnv, folder: Path, *, with_dictionaries: bool = True):
    legal = msgspec.structs.replace(CONFIG.legal, in_person_services=(HIV,))
    service = app_of(app, folder, msgspec.structs.replace(CONFIG, legal=legal))
    await service.amended_mappings.check()
    assert await check_mapping_versions(app.context, app.database) == []
    if with_dictionaries:
        await load(service)
    return service


async def load(service) -> None:
    tables = [
        DictionaryRows(oid=oid, version="1", name=oid, columns=COLUMNS, rows=rows)
        for oid, rows in DICTIONARIES.items()
    ]
    await load_dictionaries(service, LoadDictionaries(dictionaries=tables, actor="test"), lambda *_: None)


@asynccontextmanager
async def with_hiv_listed(clinic: FhirClinic, folder: Path) -> AsyncIterator[MemoryEnv]:
    async with clinic.synchronized(folder) as app:
        await list_hiv(app, folder)
        yield app


async def test_new_observation_waits_for_its_report(tmp_path: Path) -> None:
    clinic = strict_clinic(value("early"), value("alone"))
    async with clinic.synchronized(tmp_path) as app:
        await repair(clinic, app)
        assert await shown(clinic, app, minutes=50) == {}
        clinic.put(report("Observation/early", **NOPAT))
        assert await shown(clinic, app, minutes=11) == {"Observation:alone": {"alone"}}
        assert values_in(clinic.sent) == {"alone"}
        clinic.put(value("alone", valueString="<corrected>"))
        assert await shown(clinic, app, minutes=0) == {"Observation:alone": {"corrected"}}
        assert await app.database.read(lambda tx: tx.execute("SELECT ref FROM recheck").fetchall()) == []


async def test_observation_that_fails_after_its_wait_is_read_again(tmp_path: Path) -> None:
    clinic = strict_clinic(value("failing"), value("alone"))
    failure = clinic.server.reject(500, "no")
    async with clinic.synchronized(tmp_path) as app:
        assert await shown(clinic, app, minutes=50) == {}
        clinic.server.before = lambda request: (
            failure if "failing" in f"{request.url}{request.body!r}" else None
        )
        assert list(await shown(clinic, app, minutes=11)) == ["Observation:alone"]
        clinic.server.before = lambda _: None
        assert "Observation:failing" in await shown(clinic, app, minutes=6)


@pytest.mark.parametrize("form", FORMS | UNREADABLE_FORMS)
@pytest.mark.parametrize("has_history", [True, False])
async def test_value_does_not_outlive_its_report(tmp_path: Path, form: str, has_history: bool) -> None:
    reference = (FORMS | UNREADABLE_FORMS)[form]
    clinic = strict_clinic(value("a"), value("b"), value("alone"))
    clinic.put(report(id="deleted", result=[reference("a")]), report(result=[reference("b")], **NOPAT))
    clinic.server.now += timedelta(days=7)
    if not has_history:
        clinic.server.before = lambda r: clinic.server.respond(404) if "/_history?" in r.url else None
    async with clinic.synchronized(tmp_path) as app:
        clinic.server.remove("DiagnosticReport", "deleted")
        clinic.put(report(conclusion="Исправлено"), value("a"), value("b"))
        await shown(clinic, app)
        await repair(clinic, app)
        assert [name for name in await shown(clinic, app) if ":" in name] == ["Observation:alone"]


async def test_long_history_is_indexed_in_steps_before_a_value_is_published(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(membership, "MAX_CATCH_UP_PAGES", 2)
    clinic = strict_clinic(value("orphan"), value("alone"), *(report(id=f"r{n}") for n in range(30)))
    clinic.put(report("Observation/orphan", id="gone", **NOPAT))
    clinic.server.remove("DiagnosticReport", "gone")
    clinic.server.page_size = 3
    clinic.server.now += timedelta(days=7)
    async with clinic.synchronized(tmp_path) as app:
        assert len(app.gosuslugi.refs("result")) == 30
        for _ in range(12):
            await app.synchronize()
        assert values_in(clinic.sent) == {"alone"}


async def test_repair_withdraws_a_value_that_an_earlier_release_published(tmp_path: Path) -> None:
    clinic = strict_clinic(value("a"), value("b"), value("alone"))
    async with clinic.synchronized(tmp_path) as app:
        assert len(await shown(clinic, app)) == 3
        old = {"versionId": "1", "lastUpdated": "2020-01-01T00:00:00Z"}
        for id_ in "ab":  # these versions are in the history, but no polling cycle lists them
            version = report(id=id_, result=[FORMS["absolute"](id_)], meta=old)
            clinic.server.versions["DiagnosticReport", id_] = [version, None]
        await app.database.write(lambda tx: tx.execute("DELETE FROM setting WHERE name LIKE 'fhir.%'"))
        await repair(clinic, app)
        assert list(await shown(clinic, app)) == ["Observation:alone"]


async def test_shared_value_is_withheld_while_a_restricted_report_includes_it(tmp_path: Path) -> None:
    clinic = strict_clinic(value("a"), report("Observation/a", id="summary"))
    async with clinic.synchronized(tmp_path) as app:
        assert list(await shown(clinic, app)) == ["summary"]
        clinic.put(report(result=[FORMS["logical"]("a")], **NOPAT))
        assert await shown(clinic, app) == {}
        clinic.server.remove("DiagnosticReport", "r")
        assert list(await shown(clinic, app)) == ["summary"]


async def test_standalone_panel_omits_the_members_that_a_report_has_used(tmp_path: Path) -> None:
    panel = value("panel", valueString=None, hasMember=[ref("Observation/a"), ref("Observation/b")])
    clinic = strict_clinic(value("a"), value("b"), panel)
    async with clinic.synchronized(tmp_path) as app:
        assert await shown(clinic, app) == {"Observation:panel": {"a", "b"}}
        clinic.put(report("Observation/a", **NOPAT))
        clinic.server.remove("DiagnosticReport", "r")
        assert await shown(clinic, app) == {"Observation:panel": {"b"}}
        clinic.put(report("Observation/b"))
        assert await shown(clinic, app) == {"r": {"b"}}


def two_codings(first: Resource, second: Resource) -> Resource:
    return {"text": "Анализ", "coding": first["coding"] + second["coding"]}


@pytest.mark.parametrize(
    ("report_code", "row", "is_withheld"),
    [
        (coded(SCREENING, TESTS), {}, True),
        (two_codings(coded("A26.06.041", SERVICES), coded("а26.06.049", "urn:local")), {}, True),
        (None, {"code": coded(SCREENING, f"urn:oid:{TESTS}")}, True),
        (None, {"code": two_codings(coded("1", TESTS), coded(SCREENING_LOINC, LOINC))}, True),
        (None, {"component": [{"code": coded(SCREENING, TESTS), "valueString": "да"}]}, True),
        (None, {"code": two_codings(coded("1", TESTS), coded(SCREENING, "urn:local"))}, False),
        (None, {"code": coded(SCREENING, TESTS), "status": "entered-in-error"}, False),
        (coded("A26.06.0491", SERVICES), {"code": two_codings(coded("1", TESTS), coded("0"))}, False),
    ],
)
async def test_every_coding_is_compared_with_the_listed_services(
    tmp_path: Path, report_code: Resource | None, row: Resource, is_withheld: bool
) -> None:
    clinic = strict_clinic()
    async with with_hiv_listed(clinic, tmp_path) as app:
        panel = observation("panel", hasMember=[ref("Observation/a")])
        clinic.put(
            value("a", **row), panel, report("Observation/panel", code=report_code or {"text": "Кровь"})
        )
        await shown(clinic, app)
        assert await app.states("result") == {"withheld" if is_withheld else "level": 1}


async def test_loading_the_dictionary_withdraws_the_tests_of_a_listed_service(tmp_path: Path) -> None:
    async with memory_env(tmp_path) as env:
        service = await list_hiv(env, tmp_path, with_dictionaries=False)
        env.emias.put("policy", document("policy", env.emias.side))
        for code in (NEW_TEST, "1"):
            rows = [{"code": code, "name": "Тест", "value": 1}]
            env.emias.put(
                "result", document("result", env.emias.side) | {"documentId": code, "observations": rows}
            )
        await env.link(POLICY)
        await env.synchronize()
        assert len(env.gosuslugi.refs("result")) == 2
        assert len(await env.database.read(lambda tx: _in_person_findings(tx, service))) == 1
        await load(service)
        await env.synchronize()
        assert len(env.gosuslugi.refs("result")) == 1
        assert await env.database.read(lambda tx: _in_person_findings(tx, service)) == []


class Laboratory:
    """Random changes to four values, a panel and two reports, and a model of what they restrict."""

    VALUES = ("a", "b", "c", "d")
    PANEL = "panel"
    REPORTS = ("r", "s")

    def __init__(self, clinic: FhirClinic, seed: int) -> None:
        self.clinic = clinic
        self.random = random.Random(seed)
        self.members: dict[str, list[str]] = {}  # by the ID of each existing resource
        self.restricted: set[str] = set()
        self.used: set[str] = set()

    def change(self) -> None:
        id_ = self.random.choice([*self.VALUES, self.PANEL, *self.REPORTS, *self.REPORTS])
        self.restricted.discard(id_)
        if id_ in self.members and self.random.random() < 0.25:
            self.clinic.server.remove("DiagnosticReport" if id_ in self.REPORTS else "Observation", id_)
            del self.members[id_]
            return
        candidates = () if id_ in self.VALUES else (*self.VALUES, *[self.PANEL] * (id_ in self.REPORTS))
        self.members[id_] = self.random.sample(candidates, self.random.randint(1, 2)) if candidates else []
        forms = [FORMS[name] for name in ("relative", "absolute", "logical")]
        references = [self.random.choice(forms)(member) for member in self.members[id_]]
        restriction = self._restriction() if self.random.random() < 0.25 else {}
        if restriction:
            self.restricted.add(id_)
        if id_ in self.REPORTS:
            self.clinic.put(report(id=id_, result=references, **restriction))
            self.used |= self.below(id_)
        elif references:
            category = self.random.choice([None, [coded("laboratory")]])
            self.clinic.put(
                value(id_, valueString=None, hasMember=references, category=category, **restriction)
            )
        else:
            self.clinic.put(value(id_, **restriction))

    def _restriction(self) -> Resource:
        codes = (coded(HIV, SERVICES), coded(SCREENING, TESTS), coded(SCREENING_LOINC, LOINC))
        by_code = [{"code": two_codings(coded("1", TESTS), code)} for code in codes]
        return self.random.choice([NOPAT, {"meta": {"security": [{"code": "V"}]}}, *by_code])

    def below(self, id_: str) -> set[str]:
        return {id_}.union(*map(self.below, self.members.get(id_, ())))

    def secrets(self) -> set[str]:
        return set().union(*map(self.below, self.restricted))

    def expected_reports(self) -> dict[str, set[str]]:
        """Return the values of the complete reports that no restriction affects."""
        return {
            id_: parts & set(self.VALUES)
            for id_ in self.REPORTS
            if (parts := self.below(id_)) <= self.members.keys() - self.secrets()
        }


@pytest.mark.parametrize("seed", [58, 210, *range(60 if os.environ.get("MEDMOST_FULL") else 6)])
async def test_restricted_value_is_never_sent_in_any_order_of_changes(tmp_path: Path, seed: int) -> None:
    clinic = strict_clinic()
    clinic.server.opaque = seed % 2 == 0
    laboratory = Laboratory(clinic, seed)
    async with with_hiv_listed(clinic, tmp_path) as app:
        for _ in range(10):
            for __ in range(laboratory.random.randint(1, 4)):
                laboratory.change()
            sent_before = len(clinic.sent)
            displayed = await shown(clinic, app, minutes=laboratory.random.choice([1, 61]))
            if laboratory.random.random() < 0.2:
                await repair(clinic, app)
                displayed = await shown(clinic, app, minutes=1)
            secrets = laboratory.secrets()
            assert not values_in(clinic.sent[sent_before:]) & secrets
            assert not set().union(*displayed.values()) & secrets
            standalone = [values for name, values in displayed.items() if ":" in name]
            assert not set().union(*standalone) & laboratory.used
            expected = laboratory.expected_reports()
            assert {id_: displayed.get(id_) for id_ in expected} == expected
