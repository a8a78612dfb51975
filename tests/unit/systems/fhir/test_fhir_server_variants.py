"""Servers with a constant `versionId`, an incomplete history or a gateway that has another clock."""

from datetime import timedelta

import orjson
import pytest

from medmost.domain.record import Side
from medmost.features.setup.checks.connectivity import check
from medmost.systems.fhir import client
from medmost.systems.http.limits import request_purpose
from medmost.systems.http.transport import HttpResponse
from support.memory.fhir_clinic import (
    BOOKING,
    MAPPINGS,
    OTHER_POLICY,
    FhirClinic,
    appointment,
    directory,
    immunization,
    observation,
    patient,
    policy,
    ref,
    report,
    slot,
)

pytestmark = pytest.mark.slow

OTHER_PATIENT = {"participant": [{"actor": ref("Patient/other"), "status": "accepted"}]}


def at(hour):
    return {"start": f"2030-03-04T{hour}:00:00+03:00", "end": f"2030-03-04T{hour}:15:00+03:00"}


def clinic_with(*resources, version_id=None, history="complete", counted_types=()):
    """Return a clinic whose history is complete, has only the current version, or is missing."""
    clinic = FhirClinic()
    server = clinic.server
    next_meta = server._next_meta

    def constant_meta(type_, id_):
        if type_ in counted_types:
            return next_meta(type_, id_)
        if history == "current":
            server.versions.pop((type_, id_), None)
        return next_meta(type_, id_) | {"versionId": version_id}

    if version_id:
        server._next_meta = constant_meta
    if history == "missing":
        server.before = lambda request: server.reject(404, "no") if "_history" in request.url else None
    other = patient("other", identifier=[policy(OTHER_POLICY)], birthDate="1955-11-30")
    clinic.put(*directory(), patient(), other, *resources)
    return clinic


async def shown(app, kind):
    await app.synchronize()
    return [app.gosuslugi.doc(kind, id_) for id_ in app.gosuslugi.refs(kind)]


async def visits(app):
    return [(doc["Начало приёма"][-5:], doc["Статус записи"]) for doc in await shown(app, "visit")]


@pytest.mark.parametrize(("version_id", "history"), [("1", "missing"), ("1", "current"), ("7", "complete")])
async def test_edits_with_a_constant_version_arrive_and_book_nothing(tmp_path, version_id, history):
    clinic = clinic_with(slot(), appointment(), immunization(), version_id=version_id, history=history)
    async with clinic.synchronized(tmp_path) as app:
        for hour in (12, 13):
            clinic.put(appointment(**at(hour)))
            assert await visits(app) == [(f"{hour}:00", "Записан")]
        assert len(app.gosuslugi.refs("vaccination")) == 1
        clinic.put(immunization(status="entered-in-error"))
        assert await shown(app, "vaccination") == []
        assert clinic.server.written == []


async def test_counters_of_slots_do_not_make_an_edited_visit_a_lost_one(tmp_path):
    resources = (slot(), slot(), slot(id="noon", **at(12)), appointment())
    clinic = clinic_with(*resources, version_id="1", history="current", counted_types={"Slot"})
    async with clinic.synchronized(tmp_path) as app:
        clinic.put(appointment(**at(12), slot=[ref("Slot/noon")]))
        assert await visits(app) == [("12:00", "Записан")]
        assert clinic.server.written == []


async def test_new_patient_with_a_constant_version_books_nothing(tmp_path):
    clinic = clinic_with(slot(), appointment(), version_id="1", history="current")
    async with clinic.synchronized(tmp_path) as app:
        clinic.put(appointment(**at(12), **OTHER_PATIENT))
        await app.synchronize()
        assert await app.states("visit") != {"level": 1}
        assert clinic.server.written == []


async def test_citizen_books_and_cancels_with_a_constant_version(tmp_path):
    clinic = clinic_with(slot(), version_id="1", history="missing")
    async with clinic.synchronized(tmp_path) as app:
        app.gosuslugi.put("visit", MAPPINGS["visit"].write(Side.GOSUSLUGI, BOOKING, None))
        (booking,) = await shown(app, "visit")
        (id_,) = app.gosuslugi.refs("visit")
        app.gosuslugi.edit(
            "visit", id_, **MAPPINGS["visit"].write(Side.GOSUSLUGI, {"status": "cancelled"}, booking)
        )
        await app.synchronize()
        records = clinic.server.records
        assert [visit["status"] for visit in records["Appointment"].values()] == ["cancelled"]
        assert (records["Slot"]["s"]["status"], await app.states("visit")) == ("free", {"level": 1})


@pytest.mark.parametrize("is_edited", [False, True])
async def test_deletion_with_a_constant_version_arrives(tmp_path, is_edited):
    clinic = clinic_with(immunization(), version_id="1")
    async with clinic.synchronized(tmp_path) as app:
        if is_edited:
            clinic.put(immunization(lotNumber="2"))
            await app.synchronize()
        clinic.server.remove("Immunization", "i")
        assert await shown(app, "vaccination") == []
        clinic.server.now += timedelta(seconds=1)
        await app.synchronize()  # the overlap lists the deletion again
        clinic.put(immunization())
        assert len(await shown(app, "vaccination")) == 1


@pytest.mark.parametrize(("history", "members"), [("complete", {}), ("missing", OTHER_PATIENT)])
async def test_restored_server_with_counters_gets_its_lost_visit_back(tmp_path, history, members):
    edited = appointment(id="edited", status="cancelled", slot=None, **at(15), **OTHER_PATIENT)
    clinic = clinic_with(slot(), slot(id="noon", **at(12)), edited, edited, appointment(), history=history)
    async with clinic.synchronized(tmp_path) as app:
        del clinic.server.versions["Appointment", "a"]
        clinic.put(appointment(**at(12), slot=[ref("Slot/noon")], **members))
        await app.synchronize()
        starts = [visit["start"][11:16] for visit in clinic.server.records["Appointment"].values()]
        assert starts == ["15:00", "12:00", "10:00"]


@pytest.mark.parametrize("gateway_seconds", [0, 40])
async def test_report_that_is_stored_again_right_after_an_undated_deletion_returns(tmp_path, gateway_seconds):
    clinic = FhirClinic(patient(), report(conclusion="Норма"), overlap=1.0 + gateway_seconds)
    server = clinic.server
    server.tick = timedelta(milliseconds=10)

    def through_gateway(request):
        response = server._handle(request)
        date = (server.now + timedelta(seconds=gateway_seconds)).strftime("%a, %d %b %Y %H:%M:%S GMT")
        return HttpResponse(response.status, {**response.headers, "Date": date}, response.body)

    server.before = through_gateway
    async with clinic.synchronized(tmp_path) as app:
        clinic.server.remove("DiagnosticReport", "r")
        del clinic.server.deleted["DiagnosticReport"][0]["response"]["lastModified"]
        assert await shown(app, "result") == []
        clinic.put(report(conclusion="Анемия"))
        assert "Анемия" in str(await shown(app, "result"))


@pytest.mark.parametrize("status", [404, 410])
async def test_deletion_that_is_named_only_by_its_resource_arrives(tmp_path, status):
    clinic = clinic_with(report(conclusion="Норма"))
    server = clinic.server
    async with clinic.synchronized(tmp_path) as app:
        assert len(app.gosuslugi.refs("result")) == 1
        resource = server.records["DiagnosticReport"].pop("r")
        request = {"method": "DELETE", "url": "DiagnosticReport"}
        server.deleted["DiagnosticReport"] = [{"request": request, "resource": resource, "response": {}}]
        server.before = lambda request: server.reject(status, "no") if request.url.endswith("/r") else None
        assert await shown(app, "result") == []


@pytest.mark.parametrize(
    ("lag_seconds", "is_read", "warns"), [(0, True, False), (25, True, True), (900, False, True)]
)
async def test_clock_behind_a_gateway_is_allowed_for_and_reported(lag_seconds, is_read, warns):
    clinic = clinic_with()
    server = clinic.server

    def through_gateway(request):
        response = server._handle(request)
        body = orjson.loads(response.body) | {"meta": {"lastUpdated": server.now.isoformat()}}
        date = (server.now + timedelta(seconds=lag_seconds)).strftime("%a, %d %b %Y %H:%M:%S GMT")
        return server.respond(response.status, body, {"Date": date})

    server.before = through_gateway
    findings = (await check({}, {Side.EMIAS: clinic.system})).findings
    clinic.put(immunization())
    pages = [page async for page in clinic.system.recent_changes("vaccination", 10)]
    assert any(page.observations for page in pages) == is_read
    assert any(f"{lag_seconds} s behind the Date header" in str(finding) for finding in findings) == warns


@pytest.mark.parametrize("purpose", ["sync", "verify"])
async def test_panel_that_was_stored_first_restricts_the_first_read_of_a_result(tmp_path, purpose):
    clinic = clinic_with()
    async with clinic.synchronized(tmp_path):
        panel = observation("panel", hasMember=[ref("Observation/o")], meta={"security": [{"code": "R"}]})
        clinic.put(observation(valueInteger=5), panel, report("Observation/o"))
        with request_purpose(purpose):
            (record,) = (await anext(clinic.system.everything("result"))).observations
        assert MAPPINGS["result"].read(Side.EMIAS, record.doc).restricted


async def panel_findings(clinic):
    findings = (await check({"result": MAPPINGS["result"]}, {Side.EMIAS: clinic.system})).findings
    return [finding.severity for finding in findings if finding.code == "MM-CHECK-PANELS"]


@pytest.mark.parametrize("status", [400, 403, 501])
async def test_results_wait_while_the_search_for_panels_is_rejected(tmp_path, status):
    clinic = clinic_with()
    server = clinic.server
    async with clinic.synchronized(tmp_path) as app:
        server.before = lambda sent: server.reject(status, "no") if "has-member" in str(sent.body) else None
        assert await panel_findings(clinic) == ["problem"]
        clinic.put(observation(valueInteger=5), report("Observation/o"))
        assert await shown(app, "result") == []
        server.before = lambda _: None
        assert await panel_findings(clinic) == []
        assert len(await shown(app, "result")) == 1


@pytest.mark.parametrize(("limit", "severity", "copies"), [(21, "warning", 1), (10, "problem", 0)])
async def test_ignored_search_for_panels_is_read_only_if_short(
    tmp_path, monkeypatch, limit, severity, copies
):
    monkeypatch.setattr(client, "MAX_UNFILTERED_OBSERVATIONS", limit)
    clinic = clinic_with(*(observation(f"x{number}") for number in range(20)))
    server = clinic.server
    matches = server._matches
    async with clinic.synchronized(tmp_path) as app:
        server.page_size = 5
        server._matches = lambda resource, name, value: name == "has-member" or matches(resource, name, value)
        clinic.put(observation(valueInteger=5), report("Observation/o"))
        assert len(await shown(app, "result")) == copies
        assert await panel_findings(clinic) == [severity]
        has_followed_links = any("has-member" in url for url in server.requested_urls)
        assert has_followed_links == bool(copies)
