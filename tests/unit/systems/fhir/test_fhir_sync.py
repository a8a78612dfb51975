"""Changes on a FHIR server reach Gosuslugi, whichever resource they affect and however the server pages."""

from datetime import timedelta
from pathlib import Path
from typing import Any

import pytest

from medmost.domain.reads.read_purposes import REPAIR
from medmost.domain.record import Side
from medmost.features.citizens.links.matching import policy_at
from medmost.sync.inbound.ingest import ingest_mapped
from medmost.systems.fhir.identifiers import SNILS
from medmost.systems.http.transport import HttpRequest
from support.memory.app import MemoryEnv
from support.memory.fhir_clinic import (
    OTHER_POLICY,
    POLICY,
    STANDALONE_FILE,
    FhirClinic,
    coded,
    coverage,
    immunization,
    observation,
    patient,
    policy,
    ref,
    report,
)

pytestmark = pytest.mark.slow


async def gosuslugi_docs(app: MemoryEnv, kind: str) -> list[dict[str, Any]]:
    await app.synchronize()
    return [r.doc async for page in app.gosuslugi.everything(kind) for r in page.observations if r.doc]


@pytest.mark.parametrize("is_opaque", [False, True])
async def test_report_follows_its_observations(tmp_path: Path, is_opaque: bool) -> None:
    clinic = FhirClinic()
    clinic.server.opaque = is_opaque
    panel = observation("panel", hasMember=[ref("Observation/o")])
    clinic.put(patient(), observation(valueInteger=5), panel, report("Observation/panel"))
    clinic.server.now += timedelta(hours=1)
    async with clinic.synchronized(tmp_path) as app:

        async def values() -> list[str]:
            return [row["Значение"] for r in await gosuslugi_docs(app, "result") for row in r["Показатели"]]

        assert await values() == ["5"]
        clinic.put(observation(valueInteger=6, status="corrected"))
        assert await values() == ["6"]
        clinic.server.remove("Observation", "o")
        await app.synchronize()
        assert await app.states("result") == {"invalid": 1}
        clinic.put(observation(valueInteger=7))
        assert await values() == ["7"]
        clinic.put(report(contained=[observation(valueInteger=8)], result=[ref("#o")], status="corrected"))
        assert await values() == ["8"]
        clinic.put(report(status="entered-in-error"))
        assert await gosuslugi_docs(app, "result") == []


@pytest.mark.parametrize("ignores", [set(), {"type history"}])
async def test_withdrawn_and_deleted_vaccinations_are_removed(tmp_path: Path, ignores: set[str]) -> None:
    clinic = FhirClinic(patient(), immunization())
    clinic.server.opaque = True
    clinic.server.ignores = ignores
    async with clinic.synchronized(tmp_path) as app:
        for status, count in (("completed", 1), ("entered-in-error", 0), ("completed", 1)):
            clinic.put(immunization(status=status))
            assert len(await gosuslugi_docs(app, "vaccination")) == count
        clinic.server.remove("Immunization", "i")
        assert await gosuslugi_docs(app, "vaccination") == []


async def test_policy_follows_its_coverage(tmp_path: Path) -> None:
    clinic = FhirClinic(patient())
    async with clinic.synchronized(tmp_path) as app:
        clinic.put(coverage(status="cancelled"))
        assert [p["Статус"] for p in await gosuslugi_docs(app, "policy")] == ["Погашен"]
        covered = await clinic.record("policy", "p")
        clinic.server.remove("Coverage", "c")
        assert [p["Статус"] for p in await gosuslugi_docs(app, "policy")] == ["Действует"]
        assert (await clinic.record("policy", "p")).version > covered.version


@pytest.mark.parametrize("number", [POLICY, OTHER_POLICY])
@pytest.mark.parametrize("is_observed_earlier", [False, True])
async def test_merged_patient_continues_as_the_survivor(
    tmp_path: Path, number: str, is_observed_earlier: bool
) -> None:
    snils = {"system": SNILS, "value": "11223344595"}
    old = [policy(), snils]
    new = [policy(number), snils]
    clinic = FhirClinic(patient(identifier=old))
    async with clinic.synchronized(tmp_path) as app:
        clinic.put(patient("new", identifier=new))
        if is_observed_earlier:
            await app.synchronize()
        clinic.put(
            patient(identifier=old, active=False, link=[{"type": "replaced-by", "other": ref("Patient/new")}])
        )
        await app.synchronize()
        phone = {"system": "phone", "value": "+79100000001"}
        clinic.put(patient("new", identifier=new, telecom=[phone]), report())
        active = [p for p in await gosuslugi_docs(app, "policy") if p["Статус"] == "Действует"]
        assert [(p["Номер полиса"], p.get("Телефон")) for p in active] == [(number, "+7(910)0000001")]
        assert set(await app.states("policy")) == {"level"}
        assert (await clinic.fields("result", "r"))["policy_number"] == number
        assert set(clinic.server.records["Patient"]) == {"p", "new"}


@pytest.mark.parametrize("is_same_person", [True, False])
async def test_merge_into_the_original_ends_the_hold_of_a_duplicate(tmp_path: Path, is_same_person) -> None:
    newborn = {"name": [{"family": "Пробин", "given": ["Лев"]}], "gender": "male", "birthDate": "2026-01-02"}
    second = patient("second", **{} if is_same_person else newborn)
    clinic = FhirClinic(patient())
    async with clinic.synchronized(tmp_path) as app:
        clinic.put(second)
        copies = await gosuslugi_docs(app, "policy")
        assert "ambiguous" in await app.states("policy")
        card = await policy_at(app.context, app.database, app.systems[Side.EMIAS], POLICY)
        assert (card is not None) == is_same_person
        clinic.put(second | {"active": False, "link": [{"type": "replaced-by", "other": ref("Patient/p")}]})
        assert await gosuslugi_docs(app, "policy") == copies
        assert ("ambiguous" in await app.states("policy")) != is_same_person
        card = await policy_at(app.context, app.database, app.systems[Side.EMIAS], POLICY)
        assert (card and card["status"]) == ("active" if is_same_person else None)  # the card to link
        if is_same_person:
            clinic.put(report(subject=ref("Patient/second")))
            assert len(await gosuslugi_docs(app, "result")) == 1
            assert (await app.states("policy"), clinic.server.written) == ({"level": 1}, [])


async def test_vaccination_in_the_future_is_held_until_its_date_is_corrected(tmp_path: Path) -> None:
    clinic = FhirClinic(patient(), immunization(occurrenceDateTime="2062-10-01"))
    async with clinic.synchronized(tmp_path) as app:
        assert (clinic.server.written, await app.states("vaccination")) == ([], {"invalid": 1})
        assert await gosuslugi_docs(app, "vaccination") == []
        clinic.put(
            immunization(occurrenceDateTime=(clinic.server.now + timedelta(days=1)).date().isoformat())
        )
        assert len(await gosuslugi_docs(app, "vaccination")) == 1


@pytest.mark.parametrize("ignores", [set(), {"sort"}, {"links"}])
@pytest.mark.parametrize("seconds", [0, 1])
async def test_no_resource_is_skipped_if_another_changes_during_the_scan(
    ignores: set[str], seconds: int
) -> None:
    clinic = FhirClinic(page_size=4)
    server = clinic.server
    server.ignores = ignores
    server.tick = timedelta(seconds=seconds)
    clinic.put(*(patient(f"p{number}") for number in range(19)), patient("p3"))
    requests = 0

    def delete_an_early_resource(request: HttpRequest) -> None:
        nonlocal requests
        requests += "/Patient?" in request.url
        if requests == 3 and "p1" in server.records["Patient"]:
            server.remove("Patient", "p1")

    server.before = delete_an_early_resource
    listed = {r.ref async for page in clinic.system.everything("policy") for r in page.observations}
    assert listed == {f"p{number}" for number in range(19)}


async def test_scan_resumes_from_every_cursor() -> None:
    clinic = FhirClinic(*(patient(f"p{number}") for number in range(11)), page_size=3)
    remaining = {f"p{number}" for number in range(11)}
    async for page in clinic.system.changes("policy", None):
        remaining -= {record.ref for record in page.observations}
        resumed = {r.ref async for p in clinic.system.changes("policy", page.cursor) for r in p.observations}
        assert remaining <= resumed
        assert len(resumed) <= len(remaining) + 3
    assert not remaining


async def test_records_are_read_while_the_capability_statement_is_unavailable() -> None:
    clinic = FhirClinic(patient())
    clinic.server.before = lambda r: clinic.server.respond(504) if r.url.endswith("/metadata") else None
    assert [r.ref async for page in clinic.system.changes("policy", None) for r in page.observations] == ["p"]
    assert sum(url.endswith("/metadata") for url in clinic.server.requested_urls) == 1


async def test_repair_removes_a_refused_vaccination_that_an_earlier_release_delivered(tmp_path: Path) -> None:
    clinic = FhirClinic(patient(), immunization())
    async with clinic.synchronized(tmp_path) as app:
        assert len(await gosuslugi_docs(app, "vaccination")) == 1
        clinic.server.records["Immunization"]["i"]["status"] = "not-done"  # the version stays the same
        record = app.context.map_observation(await clinic.record("vaccination", "i"))
        await app.database.write(lambda tx: ingest_mapped(tx, app.context, [record], purpose=REPAIR))
        assert await gosuslugi_docs(app, "vaccination") == []


async def test_laboratory_observation_is_shown_once_with_or_without_a_report(tmp_path: Path) -> None:
    def value(id_: str, number: int | None, **members: Any) -> dict[str, Any]:
        return observation(id_, valueInteger=number, category=[coded("laboratory")], **members)

    secret = value("secret", 9, meta={"security": [{"code": "NOPAT"}]}, subject=ref("Patient/p"))
    own = {"subject": ref("Patient/p")}
    pulse = observation("pulse", valueInteger=70, **own)
    clinic = FhirClinic(patient(), value("a", 1, **own), secret, pulse, file=STANDALONE_FILE)
    clinic.server.now += timedelta(hours=1)
    async with clinic.synchronized(tmp_path) as app:

        async def shown() -> dict[str, list[str]]:
            clinic.server.now += timedelta(hours=1)
            docs = await gosuslugi_docs(app, "result")
            return {doc["Номер документа"]: [row["Значение"] for row in doc["Показатели"]] for doc in docs}

        assert await shown() == {"Observation:a": ["1"]}
        clinic.put(value("b", 2, **own), value("panel", None, hasMember=[ref("Observation/a")], **own))
        assert await shown() == {"Observation:panel": ["1"], "Observation:b": ["2"]}
        clinic.put(value("a", 3, **own))
        clinic.server.remove("Observation", "b")
        assert await shown() == {"Observation:panel": ["3"]}
        clinic.put(report("Observation/panel"))
        assert await shown() == {"r": ["3"]}
        listed = [
            record.ref async for page in clinic.system.everything("result") for record in page.observations
        ]
        assert listed == ["r", "Observation:secret"]


async def test_malformed_phone_does_not_clear_the_known_one(tmp_path: Path) -> None:
    clinic = FhirClinic(patient(telecom=[{"system": "phone", "value": "+79100000001"}]))
    async with clinic.synchronized(tmp_path) as app:
        clinic.put(patient(telecom=[{"system": "phone", "value": "нет"}]))
        assert [doc["Телефон"] for doc in await gosuslugi_docs(app, "policy")] == ["+7(910)0000001"]
