"""A temporary failure of a FHIR server or its gateway loses no change and leaks no Slot."""

from collections.abc import Callable
from datetime import timedelta
from pathlib import Path

import pytest

from medmost.domain.errors import Refused, Stale, Transient
from medmost.domain.record import Side
from medmost.features.reconciliation.audit.repair import repair
from medmost.features.reconciliation.audit.reservations import leaked_slot_findings
from medmost.features.setup.checks.connectivity import check
from medmost.queue.embedded import Wakeup
from medmost.sync.inbound.poll import Poller
from medmost.sync.rereads.held_records import HeldRereads
from medmost.systems.fhir.slots import RESERVATION
from medmost.systems.http.transport import HttpRequest, HttpResponse
from support.memory.app import MemoryEnv
from support.memory.fhir_clinic import (
    BOOKING,
    MAPPINGS,
    FhirClinic,
    appointment,
    directory,
    immunization,
    observation,
    patient,
    ref,
    report,
    slot,
)

HOUR = timedelta(hours=1)


def fail(
    clinic: FhirClinic, when: Callable[[HttpRequest], object], status: int = 503, body: bytes = b"<html>"
) -> None:
    clinic.server.before = lambda request: HttpResponse(status, {}, body) if when(request) else None


def recover(clinic: FhirClinic) -> None:
    clinic.server.before = lambda _: None


def poller(app: MemoryEnv, clinic: FhirClinic) -> Poller:
    return Poller(app.context, app.database, clinic.system, Wakeup())


async def values(app: MemoryEnv) -> list[str]:
    await app.synchronize()
    docs = [r.doc async for page in app.gosuslugi.everything("result") for r in page.observations if r.doc]
    return [row["Значение"] for doc in docs for row in doc["Показатели"]]


async def test_changes_during_the_failure_of_one_route_arrive_afterward(tmp_path: Path) -> None:
    clinic = FhirClinic(patient(), observation(valueInteger=0), report("Observation/o"))
    own_error = clinic.server.reject(403, "denied").body
    failures = [(404, b"<html>"), (404, b""), (403, b"<html>"), (403, own_error), (200, b'{"ok": false}')]
    async with clinic.synchronized(tmp_path) as app:

        async def poll_without(route: str, status: int, body: bytes) -> None:
            clinic.server.now += HOUR
            fail(clinic, lambda request: route in request.url, status, body)
            assert (await poller(app, clinic).poll_once("result")).error is not None
            recover(clinic)

        for number, failure in enumerate(failures, 1):
            clinic.server.now += HOUR
            await app.synchronize()
            clinic.put(observation(valueInteger=number))
            await poll_without("/Observation", *failure)
            assert await values(app) == [str(number)]
        clinic.server.remove("DiagnosticReport", "r")
        await poll_without("/DiagnosticReport/_history", 404, b"")
        assert await values(app) == []


async def test_report_that_was_held_after_a_denied_read_is_read_again(tmp_path: Path) -> None:
    clinic = FhirClinic(patient(), observation(valueInteger=5), report("Observation/o"))
    clinic.server.now += HOUR
    fail(clinic, lambda request: "/Observation" in request.url, 403, clinic.server.reject(403, "no").body)
    async with clinic.synchronized(tmp_path) as app:
        rereads = HeldRereads(poller(app, clinic), clinic.system)
        await rereads.read_batch("result")
        recover(clinic)
        assert await values(app) == []
        await rereads.read_batch("result")
        assert await values(app) == ["5"]


async def test_history_resumes_after_each_failure() -> None:
    clinic = FhirClinic(patient())
    cursor = clinic.system.position_at(clinic.server.now)
    ids = {f"i{number}" for number in range(170)}
    for id_ in ids:
        clinic.put(immunization(id=id_))
        clinic.server.remove("Immunization", id_)
    urls = clinic.server.requested_urls
    deleted = set()
    failures = 0
    fail(clinic, lambda _: sum("Immunization/_history" in url for url in urls) > 1)
    for __ in range(4):  # each cycle gets one of the four pages
        urls.clear()
        try:
            async for page in clinic.system.changes("vaccination", cursor):
                cursor = page.cursor
                deleted |= {record.ref for record in page.observations}
        except Transient:
            failures += 1
    assert (deleted, failures) == (ids, 3)


async def test_first_cycle_skips_old_history_unless_records_are_already_stored(tmp_path: Path) -> None:
    clinic = FhirClinic(patient(), observation(valueInteger=5), report("Observation/o"))
    async with clinic.synchronized(tmp_path) as app:
        clinic.server.remove("DiagnosticReport", "r")
        clinic.server.now += HOUR
        assert not [r async for page in clinic.system.changes("result", None) for r in page.observations]
        await app.database.write(lambda tx: tx.execute("UPDATE journal SET at = at - 7200"))
        await app.database.write(lambda tx: tx.execute("DELETE FROM cursor"))
        assert await values(app) == []


async def test_check_warns_if_the_server_has_no_history() -> None:
    for has_history in (True, False):
        clinic = FhirClinic(patient())
        if not has_history:
            fail(clinic, lambda request: "_history" in request.url, 404, clinic.server.reject(404, "no").body)
        findings = (await check({"policy": MAPPINGS["policy"]}, {Side.EMIAS: clinic.system})).findings
        assert any(finding.code == "MM-CHECK-DELETES" for finding in findings) != has_history


def slot_status(clinic: FhirClinic, id_: str = "s") -> str:
    return clinic.server.records["Slot"][id_]["status"]


async def test_interrupted_cancellation_frees_its_slot_later() -> None:
    clinic = FhirClinic(*directory(), patient(), slot(status="busy"), appointment())
    fail(clinic, lambda request: request.method == "PUT")
    with pytest.raises(Transient) as caught:
        await clinic.update("visit", "a", status="cancelled")
    assert not caught.value.arrived  # only the Slot was written, so the retry need not wait
    fail(clinic, lambda request: request.method == "PUT" and "/Appointment" in request.url)
    with pytest.raises(Transient):
        await clinic.update("visit", "a", status="cancelled")
    assert await clinic.system.finish_reservations() == []  # the Appointment is still booked
    fail(clinic, lambda request: b'"free"' in (request.body or b""))
    await clinic.update("visit", "a", status="cancelled")
    recover(clinic)
    assert await clinic.system.finish_reservations() == ["s"]
    assert slot_status(clinic) == "free"


@pytest.mark.parametrize("is_retried", [False, True])
async def test_reservation_expires_only_without_an_appointment(is_retried: bool) -> None:
    clinic = FhirClinic(*directory(), patient(), slot())
    fail(clinic, lambda request: request.url.endswith("/Appointment"), 404)
    with pytest.raises(Transient):
        await clinic.create("visit", BOOKING)
    recover(clinic)
    assert await clinic.system.finish_reservations() == []
    if is_retried:
        await clinic.create("visit", BOOKING)
    clinic.server.now += HOUR
    await clinic.system.finish_reservations()
    assert slot_status(clinic) == ("busy" if is_retried else "free")
    assert "unconfirmed" not in str(clinic.server.records["Slot"])


def is_transaction(request: HttpRequest) -> bool:
    return request.url.endswith("/fhir/")


def race(clinic: FhirClinic, rival: dict) -> None:
    """Store `rival` just before medmost's next write."""

    def before(request: HttpRequest) -> None:
        if request.method == "PUT" or is_transaction(request):
            recover(clinic)
            clinic.put(rival)

    clinic.server.before = before


async def test_cancellation_is_one_write_with_transactions() -> None:
    clinic = FhirClinic(*directory(), patient(), slot())
    clinic.server.transactions = True
    visit = await clinic.create("visit", BOOKING)
    assert slot_status(clinic) == "busy"
    fail(clinic, lambda request: request.method == "PUT")
    await clinic.update("visit", visit.ref, status="cancelled")
    assert slot_status(clinic) == "free"


@pytest.mark.parametrize("is_atomic", [True, False])
async def test_slot_that_was_just_taken_gets_no_second_appointment(is_atomic: bool) -> None:
    clinic = FhirClinic(*directory(), patient(), slot())
    clinic.server.transactions = True
    clinic.server.atomic = is_atomic
    race(clinic, slot(status="busy"))
    with pytest.raises(Refused) as caught:
        await clinic.create("visit", BOOKING)
    assert caught.value.means == "slot_taken"
    assert "Appointment" not in clinic.server.records


async def test_partial_transaction_is_undone_and_is_the_last_one() -> None:
    clinic = FhirClinic(*directory(), patient(), slot(status="busy"), appointment())
    clinic.server.transactions = True
    clinic.server.atomic = False
    race(clinic, appointment(comment="confirmed by phone"))
    with pytest.raises(Stale):
        await clinic.update("visit", "a", status="cancelled")
    assert slot_status(clinic) == "busy"
    fail(clinic, is_transaction)
    await clinic.update("visit", "a", status="cancelled")
    assert slot_status(clinic) == "free"


async def test_slot_is_freed_separately_if_only_the_appointment_was_applied() -> None:
    clinic = FhirClinic(*directory(), patient(), slot(status="busy"), appointment())
    clinic.server.transactions = True
    clinic.server.atomic = False
    race(clinic, slot(status="busy", comment="another room"))
    await clinic.update("visit", "a", status="cancelled")
    assert (slot_status(clinic), clinic.server.records["Appointment"]["a"]["status"]) == ("free", "cancelled")


@pytest.mark.parametrize("timeouts", [0, pytest.param(1, marks=pytest.mark.slow)])
async def test_audit_finds_and_frees_only_leaked_slots(tmp_path: Path, timeouts: int) -> None:
    reserved = {"status": "busy", "identifier": [{"system": RESERVATION, "value": "mm-1"}]}
    clinic = FhirClinic(*directory(), patient())
    async with clinic.synchronized(tmp_path) as app:
        clinic.put(slot(**reserved), slot(id="blocked", status="busy"), slot(id="used", **reserved))
        clinic.put(appointment(slot=[ref("Slot/used")]))
        clinic.server.now += HOUR
        systems = {Side.GOSUSLUGI: app.gosuslugi, Side.EMIAS: clinic.system}
        failures = [True] * timeouts
        fail(clinic, lambda request: "status=busy" in request.url and failures and failures.pop(), 504)
        findings = await leaked_slot_findings(systems, "slot")
        assert [finding.refs["emias"] for finding in findings] == ["s"]
        failures += [True] * 2 * timeouts  # more than the connector itself repeats
        fail(clinic, lambda request: request.url.endswith("/Slot/s") and failures and failures.pop(), 504)
        assert (await repair(app.context, app.database, systems, findings)).left == []
        assert not failures
        assert [slot_status(clinic, id_) for id_ in ("s", "blocked", "used")] == ["free", "busy", "busy"]
