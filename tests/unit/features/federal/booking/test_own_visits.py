"""A patient cannot book over their own visit, or a second upcoming visit to one position at a clinic."""

import asyncio
from unittest.mock import AsyncMock

import pytest

from medmost.features.federal.booking.codes import load_codes
from medmost.features.federal.booking.own_visits import OwnVisits
from medmost.sync.outbound.attempt import Attempt
from medmost.systems.http.transport import NoResponse
from support.fakes.fer_hub import (
    ANNA,
    BORIS,
    CLINIC,
    OTHER_CLINIC,
    at,
    booking_env,
    fhir_booking_env,
    record,
    visits,
)
from support.memory.fhir_clinic import CLINIC as FHIR_CLINIC
from support.memory.fhir_clinic import FhirClinic, appointment, coded, patient
from support.memory.fhir_offices import DOCTORS, offices, participant, schedule, slot_of
from support.memory.fhir_offices import at as fhir_at

pytestmark = pytest.mark.slow

SAME = "APPOINT_PATIENT_REGISTERED_SPECIALIST"
OVERLAP = "APPOINT_PATIENT_REGISTERED_OTHER_SPECIALIST"
OTHER = "11223344595"
RESTRICTED = {
    "security": [{"system": "http://terminology.hl7.org/CodeSystem/v3-Confidentiality", "code": "R"}]
}


async def other_doctor(env, hub, speciality: str, hours: float, clinic: str = CLINIC, parent=None) -> str:
    """Add a doctor with one slot of an hour, and return the result of booking it."""
    if clinic != CLINIC:
        env.emias.put("organization", record("organization", oid=clinic, parent_oid=parent))
    fields = {"doctor_snils": OTHER, "speciality_code": speciality, "organization_oid": clinic}
    env.emias.put("schedule", record("schedule", schedule_id="b", from_date=None, to_date=None, **fields))
    env.emias.put(
        "slot", record("slot", schedule_id="b", starts_at=at(None, hours), ends_at=at(None, hours + 1))
    )
    await env.synchronize()
    (slot,) = await hub.free_times(clinic, OTHER)
    return (await hub.book(slot, clinic)).code


@pytest.mark.parametrize(
    ("doctor", "one_per_position", "expected"),
    [
        (("602", 30), True, SAME),
        (("602", 30), False, "SUCCESS"),
        (("602", 30, OTHER_CLINIC), True, "SUCCESS"),
        (("602", 30, OTHER_CLINIC, CLINIC), True, SAME),
        (("3", 24.5), False, OVERLAP),
        (("3", 23.5, OTHER_CLINIC), True, OVERLAP),
        (("3", 25), True, "SUCCESS"),
    ],
)
async def test_second_booking(tmp_path, doctor, one_per_position, expected):
    async with booking_env(tmp_path, one_per_position=one_per_position) as (env, hub):
        await hub.identify(ANNA)
        first, *_ = await hub.free_times()
        booking = (await hub.book(first)).booking
        assert await other_doctor(env, hub, *doctor) == expected
        assert len(visits(env)) == 1 + (expected == "SUCCESS")
        assert (await hub.book(first)).booking == booking


async def test_canceled_visit_and_another_patients_do_not_count(tmp_path):
    async with booking_env(tmp_path, one_per_position=True) as (_, hub):
        await hub.identify(BORIS, session="b")
        await hub.identify(ANNA)
        first, second, third, *_ = await hub.free_times()
        await hub.book(third, session="b")
        await hub.cancel((await hub.book(first)).booking)
        assert (await hub.book(second)).code == "SUCCESS"


@pytest.mark.parametrize(
    ("change", "expected"),
    [({"status": "cancelled"}, "SUCCESS"), ({"meta": RESTRICTED}, "SUCCESS"), ({"comment": "Натощак"}, SAME)],
)
async def test_stored_visit_is_read_again_before_a_rejection(tmp_path, change, expected):
    clinic = fhir_clinic(slot_of(1, "10:00"))
    async with fhir_booking_env(tmp_path, clinic) as (_, hub):
        first, second = await hub.free_times(FHIR_CLINIC, DOCTORS[1])
        await hub.book(first, FHIR_CLINIC)
        (visit,) = clinic.server.records["Appointment"].values()
        clinic.put(visit | change)
        assert (await hub.book(second, FHIR_CLINIC)).code == expected


@pytest.mark.parametrize(("speciality", "expected"), [("3", "SUCCESS"), ("602", SAME)])
async def test_visit_that_was_moved_since_the_last_poll_counts_at_its_new_time(
    tmp_path, monkeypatch, speciality, expected
):
    async with booking_env(tmp_path, one_per_position=True) as (env, hub):
        await hub.identify(ANNA)
        await hub.book((await hub.free_times())[0])
        book = hub.book

        async def move_and_book(*arguments):
            times = record("visit", starts_at=at(None, 40), ends_at=at(None, 41))
            (ref,) = env.emias.refs("visit")
            env.emias.edit("visit", ref, startTime=times["startTime"], endTime=times["endTime"])
            return await book(*arguments)

        monkeypatch.setattr(hub, "book", move_and_book)
        assert await other_doctor(env, hub, speciality, 24.5) == expected


async def test_one_of_concurrent_bookings_succeeds(tmp_path):
    async with booking_env(tmp_path, one_per_position=True) as (env, hub):
        await hub.identify(ANNA)
        responses = await asyncio.gather(*map(hub.book, (await hub.free_times())[:3]))
        assert sorted(response.code for response in responses) == [SAME, SAME, "SUCCESS"]
        assert len(visits(env)) == 1


async def test_moved_visit_counts_and_its_own_time_confirms_it(tmp_path):
    async with booking_env(tmp_path, one_per_position=True) as (env, hub):
        await hub.identify(ANNA)
        first, second, third, *_ = await hub.free_times()
        booking = (await hub.book(first)).booking
        env.emias.edit("visit", env.emias.refs("visit")[0], startTime=at(None, 25), endTime=at(None, 26))
        await env.synchronize()
        assert (await hub.book(third)).code == SAME
        assert (await hub.book(second)).booking == booking


@pytest.mark.parametrize(
    ("hours", "fields", "expected"),
    [
        (48, {}, SAME),
        (48, {"schedule_id": None}, SAME),
        (-48, {}, "SUCCESS"),
        (48, {"status": "cancelled"}, "SUCCESS"),
        (48, {"access_label": "restricted"}, "SUCCESS"),
    ],
)
async def test_stored_visit_that_staff_entered(tmp_path, monkeypatch, hours, fields, expected):
    monkeypatch.setattr(OwnVisits, "reread", AsyncMock(return_value={}))  # as if the clinic did not respond
    async with booking_env(tmp_path, one_per_position=True) as (env, hub):
        await env.link(ANNA)
        times = {"starts_at": at(None, hours), "ends_at": at(None, hours + 1), "status": "booked"}
        env.emias.put("visit", record("visit", policy_number=ANNA, organization_oid=CLINIC, **times | fields))
        await env.synchronize()
        await hub.identify(ANNA)
        assert (await hub.book((await hub.free_times())[0])).code == expected


def fhir_clinic(*resources) -> FhirClinic:
    """Return a clinic with two therapists and a surgeon."""
    posts = (coded(code, "urn:oid:1.2.643.5.1.13.13.11.1002") for code in ("110", "110", "122"))
    schedules = (schedule(number) | {"specialty": [post]} for number, post in enumerate(posts, 1))
    return FhirClinic(*offices(), *schedules, slot_of(1, "09:00"), patient("q", identifier=None), *resources)


def desk_visit(doctor: int, clock: str, who: str = "p", **members):
    actors = map(participant, (f"Patient/{who}", f"Practitioner/d{doctor}", f"Location/r{doctor}"))
    return appointment(
        slot=None, start=fhir_at(clock), end=fhir_at(clock, 15), participant=[*actors], **members
    )


@pytest.mark.parametrize(
    ("visit", "expected"),
    [
        (desk_visit(2, "12:00"), SAME),
        (desk_visit(3, "08:50"), OVERLAP),
        (desk_visit(3, "08:45"), "SUCCESS"),
        (desk_visit(2, "12:00", "q"), "SUCCESS"),
        (desk_visit(2, "12:00", status="cancelled"), "SUCCESS"),
        (desk_visit(2, "09:00", meta=RESTRICTED), "SUCCESS"),
    ],
)
async def test_visit_that_only_a_fhir_server_has(tmp_path, visit, expected):
    clinic = fhir_clinic(visit)
    async with fhir_booking_env(tmp_path, clinic) as (env, hub):
        (slot,) = await hub.free_times(FHIR_CLINIC, DOCTORS[1])
        assert (await hub.book(slot, FHIR_CLINIC)).code == expected
        await env.synchronize()
        assert bool(clinic.server.written) == (expected == "SUCCESS")
        assert (
            await env.database.read(
                lambda tx: tx.execute("SELECT * FROM pair_cause WHERE kind = 'visit'").fetchall()
            )
            == []
        )


async def test_visit_that_was_passed_to_another_doctor_counts_for_the_new_position(tmp_path):
    clinic = fhir_clinic(slot_of(1, "10:00"))
    async with fhir_booking_env(tmp_path, clinic) as (_, hub):
        first, second = await hub.free_times(FHIR_CLINIC, DOCTORS[1])
        await hub.book(first, FHIR_CLINIC)
        (visit,) = clinic.server.records["Appointment"].values()
        clinic.put(desk_visit(3, "09:00", id=visit["id"]))
        assert (await hub.book(second, FHIR_CLINIC)).code == "SUCCESS"


@pytest.mark.parametrize("status", [200, 400, 401, 403, 500, 503, 504, None])
async def test_booking_succeeds_if_the_search_for_the_patients_visits_always_fails(tmp_path, status):
    clinic = fhir_clinic(slot_of(1, "10:00"))
    timeouts = []

    def fail(request):
        if "/Appointment?patient=" not in request.url:
            return None
        timeouts.append(request.timeout)
        if status is None:
            raise NoResponse("timeout", arrived=True)
        return clinic.server.reject(status, "no")

    async with fhir_booking_env(tmp_path, clinic) as (_, hub):
        clinic.server.before = fail
        for slot in await hub.free_times(FHIR_CLINIC, DOCTORS[1]):
            response = await hub.book(slot, FHIR_CLINIC)
            assert response.code == "SUCCESS"
            await hub.cancel(response.booking)
        assert max(timeouts) <= 5  # a quarter of the hub's time


async def test_clash_is_not_reported_as_the_clinics_rejection(tmp_path, monkeypatch):
    reported = []
    monkeypatch.setattr(Attempt, "report_rejection", lambda _, code: reported.append(code))
    async with fhir_booking_env(tmp_path, fhir_clinic(desk_visit(2, "12:00"))) as (_, hub):
        (slot,) = await hub.free_times(FHIR_CLINIC, DOCTORS[1])
        assert ((await hub.book(slot, FHIR_CLINIC)).code, reported) == (SAME, [])


async def test_requests_of_an_ordinary_booking(tmp_path):
    clinic = fhir_clinic()
    async with fhir_booking_env(tmp_path, clinic) as (_, hub):
        (slot,) = await hub.free_times(FHIR_CLINIC, DOCTORS[1])
        clinic.server.requested_urls.clear()
        assert (await hub.book(slot, FHIR_CLINIC)).code == "SUCCESS"
        assert sum("/Coverage" not in url for url in clinic.server.requested_urls) == 18


def test_tables_of_an_earlier_release_get_the_hubs_codes(tmp_path):
    (tmp_path / "fer-booking-status.csv").write_text("reason,code,text\nslot_taken,BUSY,Занято\n")
    statuses = load_codes(tmp_path).booking_statuses
    assert (statuses["same_position"].code, statuses["overlap"].code) == (SAME, OVERLAP)
