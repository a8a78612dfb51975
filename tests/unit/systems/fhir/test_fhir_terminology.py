"""Codes are read with their systems, and standard FHIR has everything that a document needs."""

from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from medmost.features.federal.documents.dictionaries.loader import import_dictionary
from medmost.features.federal.documents.dictionaries.model import Dictionary
from medmost.sync.remapping.remap import reread_invalid
from medmost.systems.fhir.terminology import (
    LOINC,
    NSI,
    POSTS,
    SNOMED,
    TESTS,
    UCUM,
    UNITS,
    VACCINE_GROUPS,
    VACCINES,
)
from support.documents.samples import make, samples
from support.memory.app import MemoryEnv
from support.memory.fhir import Resource
from support.memory.fhir_clinic import (
    FhirClinic,
    coded,
    directory,
    immunization,
    observation,
    patient,
    policy,
    ref,
    report,
)

TABLES = {
    TESTS: ["ID,FULLNAME,LOINC", "1017128,Гемоглобин,718-7"],
    UNITS: ["ID,SHORTNAME,UCUM", "60,г/л,g/l"],
    VACCINES: [
        "ID,TRADENAME,DISEASEGROUP,SCTID,GROUPMIBP",
        "11050,Ультрикс,Грипп,46233009,вакцина",
        "140,Регевак,Гепатит B,,вакцина",
    ],
    VACCINE_GROUPS: ["ID,NAME", "9,Прививки против гриппа", "36,Прививки против птичьего гриппа"],
}
HEMOGLOBIN = {"code": coded("718-7", LOINC), "valueQuantity": {"value": 141, "system": UCUM, "code": "g/L"}}


async def load_dictionaries(app: MemoryEnv) -> None:
    for oid, lines in TABLES.items():
        columns, *rows = (line.split(",") for line in lines)
        table = Dictionary(oid, "1", oid, columns, rows)
        await app.database.write(lambda tx, table=table: import_dictionary(tx, app.context, table, "test"))
    await app.database.write(lambda tx: import_dictionary(tx, app.context, samples()[POSTS], "test"))


@pytest.fixture
async def clinic(tmp_path: Path) -> AsyncIterator[FhirClinic]:
    clinic = FhirClinic(patient(identifier=[policy(), {"type": coded("MR"), "value": "АК-1"}]), *directory())
    async with clinic.synchronized(tmp_path) as app:
        await load_dictionaries(app)
        yield clinic


@pytest.mark.parametrize(
    ("members", "row", "conclusion"),
    [
        ({}, {"code": "1017128", "name": "Гемоглобин", "unit": "г/л"}, None),
        ({"code": coded("1017128", "urn:local") | {"text": "Калий"}}, {"code": None, "name": "Калий"}, None),
        ({"valueQuantity": {"value": 1, "system": f"urn:oid:{UNITS}", "code": "60"}}, {"unit": "г/л"}, None),
        (
            {"interpretation": [coded("H", "urn:local") | {"text": "гемолиз"}]},
            {"flag": None},
            "Гемоглобин: гемолиз",
        ),
        (
            {"interpretation": [coded("H", "urn:local")], "referenceRange": [{"high": {"value": 160}}]},
            {"flag": None},
            "Гемоглобин: отметка лаборатории: H",
        ),
        (
            {"interpretation": [coded("H", "urn:local")], "referenceRange": [{"high": {"value": 140}}]},
            {"flag": "high"},
            None,
        ),
        (
            {"interpretation": [coded("L", "urn:local")], "referenceRange": [{"low": {"value": 160}}]},
            {"flag": "low"},
            None,
        ),
        (
            {"interpretation": [coded("LL", f"urn:oid:{NSI}99.2.257")]},
            {"flag": "low"},
            "Внимание, критическое значение: Гемоглобин 141 г/л\nГемоглобин: критически низкое значение",
        ),
    ],
)
async def test_row_codes(
    clinic: FhirClinic, members: Resource, row: Resource, conclusion: str | None
) -> None:
    clinic.put(observation(**HEMOGLOBIN | members), report("Observation/o", code=coded("58410-2", LOINC)))
    fields = await clinic.fields("result", "r")
    assert row.items() <= fields["observations"][0].items()
    assert (fields["code"], fields["conclusion"]) == (None, conclusion)


@pytest.mark.parametrize(
    ("code", "system", "expected"),
    [
        ("11050", f"urn:oid:{VACCINES}", ("Грипп", "11050", "9")),
        ("46233009", SNOMED, ("Грипп", None, "9")),
        ("140", "http://hl7.org/fhir/sid/cvx", (None, None, None)),
        ("140", None, (None, None, None)),
    ],
)
async def test_vaccine_codes(clinic: FhirClinic, code: str, system: str | None, expected: tuple) -> None:
    clinic.put(immunization(vaccineCode=coded(code, system) | {"text": "Вакцина"}, protocolApplied=None))
    fields = await clinic.fields("vaccination", "i")
    assert (fields["infection"], fields["vaccine_code"], fields["group_code"], fields["dose"]) == (
        *expected,
        None,
    )


@pytest.mark.parametrize(
    "system",
    [f"urn:oid:{NSI}11.1035", "https://fhir.ru/ig/core/CodeSystem/core-cs-nsi-coverage-document-oms"],
)
async def test_permanent_policy_is_not_read_as_temporary(system: str) -> None:
    clinic = FhirClinic(patient(identifier=[policy(type=coded("2", system))]))
    assert (await clinic.fields("policy", "p"))["policy_type"] == "single"


@pytest.mark.parametrize("doctor", ["PractitionerRole/role", "Practitioner/doctor"])
async def test_standard_elements_become_documents(clinic: FhirClinic, doctor: str) -> None:
    actors = [ref(doctor), ref("Organization/clinic")]
    time = "2026-11-20T08:10:00+03:00"
    role = {"practitioner": ref("Practitioner/doctor"), "code": [coded("35", f"urn:oid:{POSTS}")]}
    clinic.put(
        {"resourceType": "PractitionerRole", "id": "role", **role},
        {"resourceType": "Device", "id": "d", "deviceName": [{"name": "XN-1000"}]},
        {"resourceType": "Encounter", "id": "e", "identifier": [{"value": "17"}]},
        observation(**HEMOGLOBIN, device=ref("Device/d"), specimen={"display": "Кровь венозная"}),
        report("Observation/o", performer=actors, effectiveDateTime=time, issued=time),
        immunization(
            vaccineCode=coded("11050", f"urn:oid:{VACCINES}"),
            protocolApplied=None,
            encounter=ref("Encounter/e"),
            performer=[{"actor": actor} for actor in actors],
            primarySource=False,
            note=[{"text": "анафилаксия"}],
        ),
    )
    for kind, id_, texts in (("result", "r", ["XN-1000"]), ("vaccination", "i", ["со слов", "анафилаксия"])):
        _, document = make(kind, await clinic.fields(kind, id_))
        assert document.problems == ()
        assert all(text in document.body.decode() for text in ("Лекарев", *texts))


async def test_held_report_is_read_again_after_dictionaries_are_loaded(tmp_path: Path) -> None:
    async with FhirClinic(patient(), observation(**HEMOGLOBIN), report("Observation/o")).synchronized(
        tmp_path
    ) as app:
        assert await app.states("result") == {"invalid": 1}
        await load_dictionaries(app)
        await reread_invalid(app.context, app.database)
        await app.synchronize()
        assert await app.states("result") == {"level": 1}
