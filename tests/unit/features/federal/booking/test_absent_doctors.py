"""A doctor's leave closes its times, and existing bookings from Gosuslugi get one task."""

import pytest

from medmost.config.settings import AuditSettings
from medmost.domain.errors import Refused
from medmost.domain.record import Side
from medmost.features.daily_work.tasks import grouping
from medmost.sync.rereads.verification import Verification
from medmost.upgrades.offered_slots import index_bookings
from support.fakes.fer_hub import fhir_booking_env
from support.memory.fhir_clinic import BOOKING, CLINIC, FILE, FhirClinic, appointment, coded, ref
from support.memory.fhir_offices import DOCTORS, at, offices, participant, place, schedule, slot_of

pytestmark = pytest.mark.slow

THERAPIST = {"specialty": [coded("110", "urn:oid:1.2.643.5.1.13.13.11.1002")]}
DAY = {"start": "2030-03-04", "end": "2030-03-04"}


def role(during: dict | None = None, **members) -> dict:
    leave = {"description": "Отпуск"} | ({"during": during} if during is not None else {})
    usual = {"id": "post", "practitioner": ref("Practitioner/d1"), "organization": ref("Organization/clinic")}
    return {"resourceType": "PractitionerRole", "notAvailable": [leave]} | usual | members


def clinic_with(*resources, actor: str = "PractitionerRole/post") -> FhirClinic:
    grid = schedule(1, actor, "Location/r1") | THERAPIST
    return FhirClinic(*offices(), grid, slot_of(1, "09:00"), *resources)


async def is_booked(clinic: FhirClinic) -> bool:
    try:
        await clinic.create("visit", BOOKING | place(1, "09:00"))
    except Refused:
        return False
    return True


@pytest.mark.parametrize(
    ("actor", "roles", "is_open"),
    [
        ("PractitionerRole/post", [role(DAY)], False),
        ("PractitionerRole/post", [role({"start": "2030-03-01"})], False),
        ("PractitionerRole/post", [role({"start": at("08:00"), "end": at("09:05")})], False),
        ("PractitionerRole/post", [role({"start": at("09:15"), "end": at("18:00")})], True),
        ("PractitionerRole/post", [role({"start": "2030-03-01", "end": at("09:00")})], True),
        ("PractitionerRole/post", [role({"start": "2030-03-01", "end": "2030-03-03"})], True),
        ("PractitionerRole/post", [role({"start": "2030-03-01", "end": "15.03.2030"})], True),
        ("PractitionerRole/post", [role()], True),
        ("PractitionerRole/post", [role(period={"end": at("00:00")})], False),
        ("PractitionerRole/post", [role(period={"end": "2030-03-04"})], True),
        ("Practitioner/d1", [role(DAY), role(id="b", organization=ref("Organization/other"))], False),
        ("Practitioner/d1", [role(), role(DAY, id="b", organization=ref("Organization/other"))], True),
    ],
)
async def test_leave_closes_the_times_that_it_covers(tmp_path, actor, roles, is_open):
    clinic = clinic_with(*roles, actor=actor)
    async with fhir_booking_env(tmp_path, clinic) as (_, hub):
        assert bool(await hub.free_times(CLINIC, DOCTORS[1])) == is_open
        doctors = await hub.call("GetMOResourceInfo", f"<MO_OID>{CLINIC}</MO_OID>")
        assert bool(doctors.all("Available_Date")) == is_open
        assert await is_booked(clinic) == is_open


@pytest.mark.parametrize(
    ("doctor", "start", "minutes", "is_open"),
    [(1, "08:10", 60, False), (1, "08:10", 61, True), (1, "08:45", 15, True), (2, "09:00", 15, True)],
)
async def test_short_visit_without_a_slot_occupies_its_time(doctor, start, minutes, is_open):
    actors = [participant("Patient/other"), participant(f"Practitioner/d{doctor}")]
    visit = appointment(slot=None, start=at(start), end=at(start, minutes), participant=actors)
    assert await is_booked(clinic_with(role(), visit)) == is_open


async def affected(env) -> list[int]:
    await env.synchronize()
    tasks = await env.database.read(lambda tx: grouping.current(tx, None, env.context.clock.now()))
    return [group.size for task in tasks for group in task.groups if group.problem.cause == "doctor_absent"]


@pytest.mark.parametrize(
    ("change", "has_task"),
    [
        (role(DAY), True),
        (role(active=False), True),
        (role({"start": "2030-03-05", "end": "2030-03-20"}), False),
        (schedule(1, "PractitionerRole/post", "Location/r1") | THERAPIST | {"active": False}, False),
    ],
)
async def test_absence_of_a_booked_doctor_has_a_task_until_the_visit_ends(tmp_path, change, has_task):
    clinic = clinic_with(role())
    async with fhir_booking_env(tmp_path, clinic) as (env, hub):
        (slot,) = await hub.free_times(CLINIC, DOCTORS[1])
        booking = (await hub.book(slot, CLINIC)).booking
        assert await affected(env) == []
        clinic.put(change, clinic.server.records["Schedule"]["s1"] if change["id"] == "post" else change)
        assert await affected(env) == [1] * has_task

        forget = "UPDATE upcoming_appointment SET schedule_index = NULL, absent_since = NULL"
        await env.database.write(lambda tx: tx.execute(forget))
        await env.database.write(lambda tx: index_bookings(tx, env.context, 0))
        assert await affected(env) == [1] * has_task

        assert (await hub.cancel(booking)).code == "SUCCESS"
        assert await affected(env) == []


@pytest.mark.parametrize("actor", ["PractitionerRole/post", "Practitioner/d1"])
async def test_new_leave_rejects_bookings_at_once_and_verification_opens_the_task(tmp_path, actor):
    clinic = clinic_with(role(), slot_of(1, "10:00"), actor=actor)
    async with fhir_booking_env(tmp_path, clinic) as (env, hub):
        first, second = await hub.free_times(CLINIC, DOCTORS[1])
        clinic.put(role(DAY))
        assert (await hub.book(first, CLINIC)).code == "APPOINT_TIME_IS_BUSY"
        clinic.put(role())
        assert (await hub.book(second, CLINIC)).code == "SUCCESS"

        clinic.put(role(DAY))  # the Schedule keeps its version
        verification = Verification(
            env.engine.pollers[Side.EMIAS], FILE, clinic.system._settings, AuditSettings()
        )
        await verification._run_pass(verification.promises["schedule"][0])
        env.context.clock.at += 301
        await verification.confirm_due()
        assert (await affected(env), await hub.free_times(CLINIC, DOCTORS[1])) == ([1], [])


async def test_visit_that_a_substitute_has_taken_over_needs_no_call(tmp_path):
    clinic = clinic_with(role())
    async with fhir_booking_env(tmp_path, clinic) as (env, hub):
        await hub.book((await hub.free_times(CLINIC, DOCTORS[1]))[0], CLINIC)
        clinic.put(role(DAY), clinic.server.records["Schedule"]["s1"])
        assert await affected(env) == [1]
        (visit,) = clinic.server.records["Appointment"].values()
        clinic.put(
            visit | {"participant": [*map(participant, ("Patient/p", "Practitioner/d2", "Location/r1"))]}
        )
        assert await affected(env) == []
