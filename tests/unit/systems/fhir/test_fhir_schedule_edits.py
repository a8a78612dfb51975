"""Slots and Schedules that are entered again replace the deleted ones, and no time is booked wrongly."""

from contextlib import nullcontext
from datetime import UTC, datetime
from pathlib import Path

import pytest

from medmost.domain.errors import Refused, Transient
from medmost.domain.record import Side
from medmost.domain.traffic.rate_limits import Breaker
from medmost.store.controls import safety_stops
from medmost.sync.inbound.fhir_state import StoredMemberships
from medmost.systems.fhir.identifiers import SNILS
from medmost.systems.fhir.read_log import ReadLog
from medmost.systems.fhir.removed_slots import LATEST_SCHEDULES
from medmost.systems.http.repeats import without_repeats
from medmost.systems.http.transport import HttpResponse, NoResponse
from support.memory.app import MemoryEnv
from support.memory.fhir_clinic import BOOKING, MAPPINGS, FhirClinic, coded, ref
from support.memory.fhir_offices import (
    DOCTORS,
    at,
    offices,
    participant,
    place,
    schedule,
    shown_visits,
    slot_of,
    visit,
)
from support.memory.fhir_upgrade import verify

pytestmark = pytest.mark.slow

DOCTOR = participant("Practitioner/d1")
COLLEAGUE = participant("Practitioner/d2")
NEW_SCHEDULE = schedule(1) | {"id": "new", "identifier": [{"system": "urn:medmost:schedule", "value": "s1"}]}


def new_slot(clock: str, status: str = "free") -> dict:
    slot = slot_of(1, clock, status)
    return slot | {"id": f"new-{slot['id']}", "schedule": ref("Schedule/new")}


def enter_again(clinic: FhirClinic, *slots: dict) -> None:
    for id_ in list(clinic.server.records["Slot"]):
        clinic.server.remove("Slot", id_)
    clinic.server.remove("Schedule", "s1")
    clinic.put(NEW_SCHEDULE, *slots)


def shown_slots(app: MemoryEnv) -> list[str]:
    return [app.gosuslugi.doc("slot", id_)["Состояние"] for id_ in app.gosuslugi.refs("slot")]


async def assert_taken(clinic: FhirClinic, clock: str, **fields) -> None:
    with pytest.raises(Refused) as caught:
        await clinic.create("visit", BOOKING | place(1, clock) | fields)
    assert (caught.value.means, clinic.server.written) == ("slot_taken", [])


async def assert_closed(clinic: FhirClinic, clock: str, **fields) -> None:
    with pytest.raises(Refused) as caught:
        await clinic.create("visit", BOOKING | place(1, clock) | fields)
    assert (caught.value.said, clinic.server.written) == ("no-reception", [])


async def test_new_ids_take_over_the_copies_without_a_safety_stop(tmp_path: Path) -> None:
    clocks = [f"{hour:02}:{minute:02}" for hour in range(7, 22) for minute in (0, 15, 30, 45)]
    clinic = FhirClinic(*offices(), *(slot_of(1, clock) for clock in clocks))
    async with clinic.synchronized(tmp_path) as app:
        assert app.context.limits.deletes.of(2 * len(clocks)) < len(clocks)
        clinic.sent.clear()
        enter_again(clinic, new_slot(clocks[0], "busy"), *map(new_slot, clocks[1:]))
        await app.synchronize()
        assert await app.database.read(safety_stops.active) == []
        assert (await app.states("slot"), await app.states("schedule")) == ({"level": 60}, {"level": 3})
        assert (sorted(shown_slots(app)), len(clinic.sent)) == (["Занято"] + ["Свободно"] * 59, 1)


@pytest.mark.parametrize("code", ["WALKIN", "EMERGENCY"])
async def test_slot_that_is_set_aside_is_closed_only_for_citizens(tmp_path: Path, code: str) -> None:
    routine = slot_of(1, "09:00") | {"appointmentType": coded("ROUTINE")}
    clinic = FhirClinic(*offices(), routine, slot_of(1, "09:15") | {"appointmentType": coded(code)})
    async with clinic.synchronized(tmp_path) as app:
        assert sorted(shown_slots(app)) == ["Закрыто", "Свободно"]
        await assert_taken(clinic, "09:15")


async def test_cancellation_frees_a_walk_in_slot_that_staff_have_booked() -> None:
    *slots, booked = visit(DOCTOR)
    clinic = FhirClinic(*offices(), *(slot | {"appointmentType": coded("WALKIN")} for slot in slots), booked)
    await clinic.update("visit", booked["id"], status="cancelled")
    stored, _ = await clinic.system._client.read("Slot", slots[0]["id"], clinic.system._end())
    assert stored["status"] == "free"


async def test_visit_that_staff_have_put_into_a_walk_in_slot_keeps_it() -> None:
    *slots, booked = visit(DOCTOR)
    walk_in = [slot | {"appointmentType": coded("WALKIN"), "status": "free"} for slot in slots]
    clinic = FhirClinic(*offices(), *walk_in, booked | {"end": at("09:10")})
    await clinic.update("visit", booked["id"], ends_at=booked["end"])
    assert clinic.server.records["Slot"][slots[0]["id"]]["status"] == "busy"


async def test_slot_without_a_copy_is_replaced_twice(tmp_path: Path) -> None:
    clinic = FhirClinic(*offices())
    async with clinic.synchronized(tmp_path) as app:
        clinic.put(*(slot_of(1, "09:00") | {"id": id_} for id_ in "abc"))
        await app.engine.poll_once()
        for id_ in "ab":
            clinic.server.remove("Slot", id_)
        await app.synchronize()
        assert (shown_slots(app), await app.states("slot")) == (["Свободно"], {"level": 1})


@pytest.mark.parametrize(("participants", "is_deleted"), [([DOCTOR], True), ([DOCTOR], False), ([], False)])
async def test_visit_keeps_the_time_of_its_removed_slot(participants: list[dict], is_deleted: bool) -> None:
    *slots, earlier = visit(*participants)
    clinic = FhirClinic(*offices(), *slots, earlier)
    enter_again(clinic, *map(new_slot, ("08:45", "08:50", "09:00", "09:10", "09:15")), slot_of(2, "09:00"))
    if not is_deleted:
        clinic.put(schedule(1), slot_of(1, "09:00", "entered-in-error"))
    for clock in ("08:50", "09:00", "09:10"):
        await assert_taken(clinic, clock)
    for doctor, clock in ((2, "09:00"), (1, "08:45"), (1, "09:15")):
        created = await clinic.create("visit", BOOKING | place(doctor, clock), f"mm-{clock}")
    with pytest.raises(Refused, check=lambda error: error.means == "slot_taken"):
        await clinic.update("visit", created.ref, **place(1, "09:00"))
    clinic.put(earlier | {"status": "cancelled"})
    await clinic.update("visit", created.ref, **place(1, "09:00"))


@pytest.mark.parametrize(("second", "is_moved"), [((2, "09:00"), False), ((1, "09:15"), True)])
async def test_visit_that_also_needs_another_schedule_is_not_moved(second: tuple, is_moved: bool) -> None:
    *slots, joint = visit(DOCTOR)
    other = slot_of(*second, "busy")
    joint["slot"].append(ref(f"Slot/{other['id']}"))
    clinic = FhirClinic(*offices(), *slots, other, joint, slot_of(1, "11:00"))
    with (
        nullcontext() if is_moved else pytest.raises(Refused, check=lambda error: error.said == "joint-visit")
    ):
        await clinic.update("visit", "a", **place(1, "11:00"))
    assert bool(clinic.server.written) == is_moved
    await clinic.update("visit", "a", status="cancelled")
    assert {slot["status"] for slot in clinic.server.records["Slot"].values()} == {"free"}


async def test_earlier_booking_moves_within_the_new_schedule() -> None:
    clinic = FhirClinic(*offices(), slot_of(1, "09:00"))
    created = await clinic.create("visit", BOOKING | place(1, "09:00"))
    enter_again(clinic, new_slot("09:10"))
    with pytest.raises(Refused, check=lambda error: (error.said, error.means) == ("slot-misfit", None)):
        await clinic.update("visit", created.ref, **place(1, "09:30"))
    await clinic.update("visit", created.ref, **place(1, "09:10"))
    assert clinic.server.records["Appointment"][created.ref]["slot"] == [ref("Slot/new-s1-0910")]


@pytest.mark.parametrize("is_upgraded", [False, True])
async def test_schedule_that_has_lost_all_slots_accepts_no_booking(tmp_path: Path, is_upgraded: bool) -> None:
    clinic = FhirClinic(*offices(), slot_of(1, "09:00"))
    async with clinic.synchronized(tmp_path) as app:
        if is_upgraded:
            clinic.put(slot_of(3, "09:00"))
            await app.synchronize()
            await app.database.write(lambda tx: tx.execute("DELETE FROM membership"))
            await verify(clinic, app, "slot")
        clinic.server.remove("Slot", "s1-0900")
        await assert_taken(clinic, "09:00", schedule_id=None)
        clinic.server.remove("Schedule", "s1")
        await app.synchronize()
        await assert_taken(clinic, "09:00")
        for doctor in (1, 2):  # the second doctor has never had Slots
            booking = BOOKING | place(doctor, "09:00")
            app.gosuslugi.put("visit", MAPPINGS["visit"].write(Side.GOSUSLUGI, booking, None))
        await app.synchronize()
        assert [shown["status"] for shown in shown_visits(app)] == ["rejected", "booked"]


async def test_slot_that_is_deleted_during_its_reservation_is_taken() -> None:
    clinic = FhirClinic(*offices(), slot_of(1, "09:00"), slot_of(1, "09:15"))

    def delete_first(request) -> None:
        if request.method == "PUT" and "s1-0900" in clinic.server.records["Slot"]:
            clinic.server.remove("Slot", "s1-0900")

    clinic.server.before = delete_first
    await assert_taken(clinic, "09:00")


async def test_past_visit_needs_no_slot() -> None:
    clinic = FhirClinic(*offices(), slot_of(1, "09:00"))
    past = at("09:00").replace("2030", "2020")
    await clinic.create("visit", BOOKING | place(1, "09:00") | {"starts_at": past, "ends_at": past})
    assert [resource["start"] for resource in clinic.server.written] == [past]


@pytest.mark.parametrize("status", [400, 501])
async def test_server_that_rejects_the_search_for_visits_accepts_bookings(status: int) -> None:
    clinic = FhirClinic(*offices(), slot_of(1, "09:00"))
    clinic.server.before = lambda r: clinic.server.reject(status, "no") if "date=lt" in r.url else None
    await clinic.create("visit", BOOKING | place(1, "09:00"))
    assert clinic.server.written[-1]["slot"] == [ref("Slot/s1-0900")]


@pytest.mark.parametrize("participants", [[DOCTOR], []])
@pytest.mark.parametrize("rejected", ["date=lt", "start=lt", "actor=", "slot="])
async def test_visit_keeps_its_time_if_the_server_rejects_searches(
    tmp_path: Path, participants: list[dict], rejected: str
) -> None:
    clinic = FhirClinic(*offices(), *visit(*participants), slot_of(1, "09:15"))
    async with clinic.synchronized(tmp_path) as app:
        enter_again(clinic, new_slot("09:00"), new_slot("09:15"))
        await app.synchronize()
        clinic.server.before = lambda r: clinic.server.reject(400, "no") if rejected in r.url else None
        await assert_taken(clinic, "09:00")
        await clinic.create("visit", BOOKING | place(1, "09:15"))


@pytest.mark.parametrize(
    "actor",
    [
        {"actor": {"type": "Practitioner", "identifier": {"system": SNILS, "value": DOCTORS[1]}}},
        COLLEAGUE | {"type": [{"text": "Медицинская сестра"}]},
    ],
)
async def test_visit_that_no_search_finds_keeps_its_time_until_it_is_canceled(
    tmp_path: Path, actor: dict
) -> None:
    *slots, earlier = visit(actor)
    clinic = FhirClinic(*offices(), *slots, earlier)
    async with clinic.synchronized(tmp_path) as app:
        await app.database.write(lambda tx: tx.execute("DELETE FROM membership"))  # as after an upgrade
        for kind in ("schedule", "slot", "visit"):
            await verify(clinic, app, kind)
        enter_again(clinic, new_slot("09:00"))
        await assert_taken(clinic, "09:00")
        clinic.put(earlier | {"status": "cancelled"})
        await clinic.create("visit", BOOKING | place(1, "09:00"))


async def test_visit_that_names_no_slot_keeps_its_time(tmp_path: Path) -> None:
    *slots, earlier = visit(DOCTOR, slot=[])
    colleagues = visit(COLLEAGUE, slot=[], id="b")[-1]
    clinic = FhirClinic(*offices(), *slots, earlier, colleagues, slot_of(2, "09:00"))
    async with clinic.synchronized(tmp_path):
        clinic.server.remove("Slot", "s1-0900")
        clinic.put(slot_of(1, "09:00") | {"id": "new"}, slot_of(1, "09:15"))
        await assert_taken(clinic, "09:00")
        await assert_taken(clinic, "09:00", **place(2, "09:00"))
        await clinic.create("visit", BOOKING | place(1, "09:15"), "mm-later")


@pytest.mark.parametrize("is_deleted", [False, True])
async def test_substitute_inherits_the_visits_of_the_schedule(tmp_path: Path, is_deleted: bool) -> None:
    clinic = FhirClinic(*offices(), *visit(DOCTOR))
    substitute = {"doctor_snils": DOCTORS[2]}
    async with clinic.synchronized(tmp_path) as app:
        clinic.put(schedule(1, "Practitioner/d2", "Location/r1"), slot_of(1, "09:00", "entered-in-error"))
        if is_deleted:
            clinic.server.remove("Slot", "s1-0900")
        clinic.put(slot_of(1, "09:00") | {"id": "new"}, slot_of(1, "09:15"))
        await app.synchronize()
        await assert_taken(clinic, "09:00", **substitute)
        await clinic.create("visit", BOOKING | place(1, "09:15") | substitute)


async def test_visit_that_was_handed_over_frees_its_recorded_slot(tmp_path: Path) -> None:
    clinic = FhirClinic(*offices(), *visit(COLLEAGUE))
    async with clinic.synchronized(tmp_path):
        enter_again(clinic, new_slot("09:00"))
        await clinic.create("visit", BOOKING | place(1, "09:00"))


@pytest.mark.parametrize("is_read_between", [False, True])
async def test_new_schedule_takes_the_identifier_of_one_that_remains(
    tmp_path: Path, is_read_between: bool
) -> None:
    clinic = FhirClinic(*offices(), *visit(DOCTOR))
    named = {"identifier": [{"system": "urn:medmost:schedule", "value": "therapy"}]}
    clinic.put(schedule(1) | named)
    async with clinic.synchronized(tmp_path) as app:
        clinic.put(schedule(1) | {"active": False}, slot_of(1, "09:00", "entered-in-error"))
        if is_read_between:
            await app.synchronize()
        clinic.put(NEW_SCHEDULE | named, new_slot("09:15"))
        await app.synchronize()
        assert (await app.states("schedule"), shown_slots(app)) == ({"level": 4}, ["Свободно"])


def fail_search_for_visits(clinic: FhirClinic, *failures: HttpResponse | NoResponse) -> list:
    """Fail the next searches for a doctor's visits, and return the list of the failures that remain."""
    remaining = list(failures)

    def respond(request):
        failure = remaining.pop(0) if remaining and "date=lt" in request.url else None
        if isinstance(failure, NoResponse):
            raise failure
        return failure

    clinic.server.before = respond
    return remaining


@pytest.mark.parametrize(
    ("status", "headers", "attempts"),
    [(500, {}, 3), (503, {"Retry-After": "30"}, 1), (504, {}, 1), (429, {}, 1), (200, {}, 1)],
)
async def test_booking_waits_while_the_search_for_visits_fails(status, headers, attempts) -> None:
    clinic = FhirClinic(*offices(), slot_of(1, "09:00"))
    remaining = fail_search_for_visits(clinic, *[clinic.server.respond(status, {}, headers)] * 10)
    with without_repeats(), pytest.raises(Transient):
        await clinic.create("visit", BOOKING | place(1, "09:00"))
    assert (clinic.server.written, 10 - len(remaining)) == ([], attempts)


@pytest.mark.parametrize("status", [500, 502])
async def test_repeated_search_is_one_failure_for_the_circuit_breaker(monkeypatch, status: int) -> None:
    results = []
    monkeypatch.setattr(Breaker, "record", lambda _breaker, ok, _now: results.append(ok))
    clinic = FhirClinic(*offices(), slot_of(1, "09:00"))
    remaining = fail_search_for_visits(clinic, *[clinic.server.reject(status, "no")] * 3)
    with without_repeats(), pytest.raises(Transient):
        await clinic.create("visit", BOOKING | place(1, "09:00"))
    assert (remaining, results.count(False)) == ([], 1)


async def test_booking_outlasts_brief_failures_of_the_search_for_visits() -> None:
    clinic = FhirClinic(*offices(), slot_of(1, "09:00"))
    failures = (NoResponse("connection reset", arrived=True), clinic.server.reject(503, "no"))
    remaining = fail_search_for_visits(clinic, *failures)
    with without_repeats():
        await clinic.create("visit", BOOKING | place(1, "09:00"))
    assert remaining == []
    assert [visit["status"] for visit in clinic.server.records["Appointment"].values()] == ["booked"]


@pytest.mark.parametrize(
    ("in_schedule", "in_visit"),
    [
        ("Practitioner/d1", "PractitionerRole/a"),
        ("PractitionerRole/a", "Practitioner/d1"),
        ("PractitionerRole/a", "PractitionerRole/b"),
        ("PractitionerRole/vacant", "PractitionerRole/vacant"),
    ],
)
async def test_doctor_is_recognized_in_any_role(in_schedule: str, in_visit: str) -> None:
    vacant = {"resourceType": "PractitionerRole", "id": "vacant"}
    roles = [vacant | {"id": id_, "practitioner": ref("Practitioner/d1")} for id_ in "ab"]
    clinic = FhirClinic(*offices(), vacant, *roles, *visit(participant(in_visit)))
    enter_again(clinic, new_slot("09:00"), NEW_SCHEDULE | {"actor": [ref(in_schedule)]})
    await assert_taken(clinic, "09:00", doctor_snils=None)


async def test_visit_that_names_only_its_deleted_slot_is_unchanged_and_keeps_its_time(tmp_path: Path) -> None:
    clinic = FhirClinic(*offices(), *visit())
    async with clinic.synchronized(tmp_path) as app:
        (before,) = shown_visits(app)
        enter_again(clinic, new_slot("09:10"), new_slot("09:15"), slot_of(2, "09:00"))
        await app.synchronize()
        assert await verify(clinic, app, "visit") == 0
        assert (shown_visits(app), await app.states("visit")) == ([before], {"level": 1})
        await assert_taken(clinic, "09:10")
        await clinic.create("visit", BOOKING | place(2, "09:00"))
        await clinic.update("visit", "a", **place(1, "09:15"))
        assert clinic.server.records["Appointment"]["a"]["slot"] == [ref("Slot/new-s1-0915")]


@pytest.mark.parametrize("participants", [[DOCTOR], []])
async def test_slots_of_an_inactive_schedule_are_removed(participants: list[dict]) -> None:
    clinic = FhirClinic(*offices(), *visit(*participants), slot_of(1, "09:15"), slot_of(1, "09:30"))
    clinic.put(schedule(1) | {"active": False}, NEW_SCHEDULE, new_slot("09:00"), new_slot("09:15"))
    await assert_taken(clinic, "09:00")
    await assert_closed(clinic, "09:30", schedule_id=None)
    await clinic.create("visit", BOOKING | place(1, "09:15") | {"schedule_id": None})
    assert clinic.server.written[-1]["slot"] == [ref("Slot/new-s1-0915")]


async def test_booking_without_slots_searches_for_them_once() -> None:
    clinic = FhirClinic(*offices())
    await clinic.create("visit", BOOKING | place(3, "11:00"), "mm-first")
    clinic.server.requested_urls.clear()
    await clinic.create("visit", BOOKING | place(1, "09:00"))
    assert sum("/Slot" in url for url in clinic.server.requested_urls) == 1


@pytest.mark.parametrize("is_denied", [False, True])
async def test_slot_is_reserved_if_the_first_listed_one_is_foreign_or_denied(is_denied: bool) -> None:
    clinic = FhirClinic(*offices(), slot_of(2, "08:00"), slot_of(1, "09:00"))
    await clinic.create("visit", BOOKING | place(3, "11:00"), "mm-without-slot")
    server = clinic.server
    matches = server._matches
    server._matches = lambda resource, name, value: name == "schedule" or matches(resource, name, value)
    if is_denied:
        server.reject_pages_with("Slot", {"s2-0800"}, 403)
    created = await clinic.create("visit", BOOKING | place(1, "09:00"))
    assert server.records["Appointment"][created.ref]["slot"] == [ref("Slot/s1-0900")]


@pytest.mark.parametrize(
    ("slot_owner", "participants", "busy", "free"),
    [
        (2, [COLLEAGUE, participant("Practitioner/d1", "REF")], 2, 1),
        (2, [participant("Practitioner/d1", "REF")], 2, 1),
        (2, [COLLEAGUE, DOCTOR | {"status": "declined"}], 2, 1),
        (1, [COLLEAGUE], 2, 1),
        (1, [COLLEAGUE, participant("Practitioner/d1", "CON")], 1, 3),
        (1, [participant("PractitionerRole/vacant")], 1, 2),
    ],
)
async def test_visit_without_its_slot_occupies_only_its_own_doctor(
    slot_owner: int, participants: list[dict], busy: int, free: int
) -> None:
    removed = slot_of(slot_owner, "09:00", "entered-in-error") | {"id": "removed"}
    earlier = visit(*participants, slot=[ref("Slot/removed")])[-1]
    clinic = FhirClinic(*offices(), removed, earlier, slot_of(busy, "09:00"), slot_of(free, "09:00"))
    await assert_taken(clinic, "09:00", **place(busy, "09:00"))
    await clinic.create("visit", BOOKING | place(free, "09:00"))


@pytest.mark.parametrize("is_deleted", [False, True])
async def test_visit_follows_the_new_doctor_of_its_schedule(tmp_path: Path, is_deleted: bool) -> None:
    clinic = FhirClinic(*offices(), *visit(), slot_of(2, "09:00"), slot_of(3, "09:00"))
    async with clinic.synchronized(tmp_path) as app:
        for doctor in ("Practitioner/d3", "Practitioner/d2"):
            clinic.put(schedule(1, doctor, "Location/r1"))
            await app.synchronize()
        clinic.server.remove("Slot", "s1-0900")
        if is_deleted:
            clinic.server.remove("Schedule", "s1")
        await assert_taken(clinic, "09:00", **place(2, "09:00"))
        if not is_deleted:
            await clinic.create("visit", BOOKING | place(3, "09:00"))


async def test_visit_at_the_end_of_a_recorded_week_keeps_its_time(tmp_path: Path) -> None:
    # The read log's weeks begin on Thursday at 00:00 UTC, which is 10:00 in Vladivostok.
    start, end = "2030-03-07T09:45:00+10:00", "2030-03-07T10:00:00+10:00"
    times = {"start": start, "end": end}
    clinic = FhirClinic(*offices(), *(resource | times for resource in visit()))
    async with clinic.synchronized(tmp_path):
        enter_again(clinic, new_slot("09:00") | times)
        await assert_taken(clinic, "09:00", starts_at=start, ends_at=end)


async def test_schedule_that_is_closed_during_a_reservation_accepts_no_booking() -> None:
    clinic = FhirClinic(*offices(), slot_of(1, "09:00"))

    def close_schedule(request) -> None:
        if request.method == "PUT" and clinic.server.records["Schedule"]["s1"]["active"]:
            clinic.put(schedule(1) | {"active": False}, slot_of(1, "09:00") | {"comment": "Отпуск"})

    clinic.server.before = close_schedule
    await assert_closed(clinic, "09:00")


async def test_latest_of_many_schedules_is_searched_before_it_is_recorded() -> None:
    past = (schedule(1) | {"id": f"day{number}"} for number in range(LATEST_SCHEDULES))
    clinic = FhirClinic(*offices(), *past, *visit())
    clinic.put(schedule(1) | {"active": False}, NEW_SCHEDULE, new_slot("09:00"))
    await assert_taken(clinic, "09:00", schedule_id=None)


async def test_visit_keeps_its_time_in_a_schedule_without_a_doctor(tmp_path: Path) -> None:
    clinic = FhirClinic(*offices(), schedule(1, "Location/r1"), *visit())
    async with clinic.synchronized(tmp_path):
        clinic.server.remove("Slot", "s1-0900")
        clinic.put(slot_of(1, "09:00") | {"id": "new"})
        await assert_taken(clinic, "09:00", doctor_snils=None)


async def test_substitute_inherits_the_visits_that_name_a_role(tmp_path: Path) -> None:
    role = {"resourceType": "PractitionerRole", "id": "a", "practitioner": ref("Practitioner/d1")}
    by_role = schedule(1, "PractitionerRole/a", "Location/r1")
    clinic = FhirClinic(*offices(), role, by_role, *visit(participant("PractitionerRole/a")))
    async with clinic.synchronized(tmp_path):
        clinic.server.remove("Slot", "s1-0900")
        clinic.put(schedule(1, "Practitioner/d2", "Location/r1"), slot_of(1, "09:00") | {"id": "new"})
        await assert_taken(clinic, "09:00", doctor_snils=DOCTORS[2])


async def test_only_visits_that_have_not_ended_are_recorded(tmp_path: Path) -> None:
    past = at("09:15").replace("2030", "2020")
    ended = visit(clocks=("09:15",), id="b", start=past, end=past)
    async with FhirClinic(*offices(), *visit(), *ended).synchronized(tmp_path) as app:
        log = ReadLog()
        log.store = StoredMemberships(app.database, app.context.cipher)
        assert await log.visits_in(["Slot/s1-0900", "Slot/s1-0915"]) == {"Appointment/a"}


@pytest.mark.parametrize("source", ["write", "read", "read_many", "find"])
async def test_visit_that_no_list_has_returned_keeps_its_time(tmp_path: Path, source: str) -> None:
    clinic = FhirClinic(*offices(), slot_of(1, "09:00"))
    async with clinic.synchronized(tmp_path) as app:
        created = await clinic.create("visit", BOOKING | place(1, "09:00"), "mm-first")
        if source != "write":
            await app.database.write(lambda tx: tx.execute("DELETE FROM membership"))
            for kind in ("schedule", "slot"):
                async for __ in clinic.system.everything(kind):
                    pass
            reads = {
                "read": lambda: clinic.system.read("visit", created.ref),
                "read_many": lambda: clinic.system.read_many("visit", [created.ref]),
                "find": lambda: clinic.system.find("visit", origin="mm-first"),
            }
            await reads[source]()
        enter_again(clinic, new_slot("09:00"))
        clinic.server.written.clear()
        clinic.server.before = lambda r: clinic.server.reject(400, "no") if "date=lt" in r.url else None
        await assert_taken(clinic, "09:00")


async def test_substitute_inherits_the_visits_of_a_role(tmp_path: Path) -> None:
    roles = [
        {"resourceType": "PractitionerRole", "id": id_, "practitioner": ref(f"Practitioner/{id_}")}
        for id_ in ("d1", "d2")
    ]
    clinic = FhirClinic(*offices(), *roles, schedule(1, "PractitionerRole/d1", "Location/r1"), *visit(DOCTOR))
    async with clinic.synchronized(tmp_path):
        clinic.put(schedule(1, "PractitionerRole/d2", "Location/r1"))
        clinic.put(slot_of(1, "09:00", "entered-in-error"), slot_of(1, "09:00") | {"id": "new"})
        await assert_taken(clinic, "09:00", doctor_snils=DOCTORS[2])


@pytest.mark.parametrize(
    ("start", "deleted"),
    [("09:00", "s1-1100"), ("11:15", "s1-1100"), ("11:15", "s1-0900"), ("11:15", None)],
    ids=str,
)
async def test_visit_that_names_no_slot_blocks_no_unedited_slot(
    tmp_path: Path, start: str, deleted: str | None
) -> None:
    stay = visit(DOCTOR, slot=[], start=at(start), end=at("15:00"))[-1]
    walk_in = [NEW_SCHEDULE | {"identifier": [], "active": False}, new_slot("11:30")]
    earlier = (slot_of(1, clock, "busy") for clock in ("09:00", "11:00"))
    clinic = FhirClinic(*offices(), stay, *walk_in, *earlier, slot_of(1, "11:15"))
    async with clinic.synchronized(tmp_path):
        if deleted:
            clinic.server.remove("Slot", deleted)
        await clinic.create("visit", BOOKING | place(1, "11:15"))
        assert clinic.server.written[-1]["slot"] == [ref("Slot/s1-1115")]


@pytest.mark.parametrize("is_deleted", [False, True])
async def test_stay_blocks_only_the_slots_that_staff_had_left_busy(tmp_path: Path, is_deleted: bool) -> None:
    clocks = ("09:00", "09:15", "09:30", "09:45")
    stay = visit(DOCTOR, slot=[], start=at("08:00"), end=at("15:00"))[-1]
    clinic = FhirClinic(*offices(), stay, *(slot_of(1, clock) for clock in clocks))
    clinic.put(slot_of(1, "09:15", "busy"))
    async with clinic.synchronized(tmp_path) as app:
        clinic.put(slot_of(1, "09:15"), slot_of(1, "09:45", "busy"))
        canceled = await clinic.create("visit", BOOKING | place(1, "09:30"), "mm-canceled")
        await app.synchronize()
        for clock in clocks:
            clinic.put(slot_of(1, clock, "entered-in-error"), slot_of(1, clock) | {"id": f"new-{clock[3:]}"})
            if is_deleted:
                clinic.server.remove("Slot", slot_of(1, clock)["id"])
        clinic.put(clinic.server.records["Appointment"][canceled.ref] | {"status": "cancelled"})
        await app.synchronize()
        clinic.server.written.clear()
        await assert_taken(clinic, "09:45")
        for clock in clocks[:3]:
            await clinic.create("visit", BOOKING | place(1, clock), f"mm-{clock}")
            assert clinic.server.written[-1]["slot"] == [ref(f"Slot/new-{clock[3:]}")]


async def test_busy_slot_that_no_list_has_returned_keeps_its_time(tmp_path: Path) -> None:
    clinic = FhirClinic(*offices())
    async with clinic.synchronized(tmp_path):
        clinic.put(*visit(DOCTOR, slot=[]))
        await clinic.system.read("slot", "s1-0900")
        enter_again(clinic, new_slot("09:00"))
        await assert_taken(clinic, "09:00")


@pytest.mark.parametrize(("status", "end"), [("busy-unavailable", "10:00"), ("free", "09:30")])
async def test_consultation_keeps_its_time_whatever_its_slot_was(tmp_path: Path, status, end) -> None:
    consultation = visit(DOCTOR, slot=[], end=at(end))[-1]
    stay = visit(DOCTOR, slot=[], id="stay", end=at("15:00"))[-1]
    clinic = FhirClinic(*offices(), consultation, stay, slot_of(1, "09:15", status), slot_of(1, end))
    async with clinic.synchronized(tmp_path):
        enter_again(clinic, new_slot("09:15"), new_slot(end))
        await assert_taken(clinic, "09:15")
        await clinic.create("visit", BOOKING | place(1, end))


async def test_walk_in_blocks_the_slot_that_it_overlaps(tmp_path: Path) -> None:
    walk_in = visit(DOCTOR, slot=[], start=at("09:05"), end=at("09:10"))[-1]
    clinic = FhirClinic(*offices(), walk_in, slot_of(1, "09:00"), slot_of(1, "09:45"))
    async with clinic.synchronized(tmp_path):
        clinic.server.remove("Slot", "s1-0945")
        await assert_taken(clinic, "09:00")


async def test_long_visit_that_names_no_slot_keeps_each_reentered_slot(tmp_path: Path) -> None:
    clocks = ("09:00", "09:15", "09:30")
    clinic = FhirClinic(*offices(), *visit(DOCTOR, slot=[], clocks=clocks[:2]), slot_of(1, "09:30"))
    async with clinic.synchronized(tmp_path):
        for clock in clocks:
            clinic.server.remove("Slot", slot_of(1, clock)["id"])
            start_in_utc = datetime.fromisoformat(at(clock)).astimezone(UTC).isoformat()
            clinic.put(slot_of(1, clock) | {"id": f"new-{clock[3:]}", "start": start_in_utc})
        await assert_taken(clinic, "09:00")
        await assert_taken(clinic, "09:15")
        await clinic.create("visit", BOOKING | place(1, "09:30"))
        assert clinic.server.written[-1]["slot"] == [ref("Slot/new-30")]


async def test_visit_that_names_no_slot_keeps_the_time_of_a_retracted_slot(tmp_path: Path) -> None:
    clinic = FhirClinic(*offices(), *visit(DOCTOR, slot=[]))
    async with clinic.synchronized(tmp_path):
        clinic.put(slot_of(1, "09:00", "entered-in-error"), slot_of(1, "09:00") | {"id": "new"})
        await assert_taken(clinic, "09:00")


@pytest.mark.parametrize(
    "other",
    [
        visit(COLLEAGUE, participant("Practitioner/d1", "REF"), slot=[])[-1],
        visit(DOCTOR, slot=[ref("Slot/new-s1-0900")])[-1],
    ],
    ids=["referred", "parallel"],
)
async def test_referred_or_parallel_visit_blocks_no_reentered_slot(tmp_path: Path, other: dict) -> None:
    parallel = [NEW_SCHEDULE | {"identifier": []}, new_slot("09:00", "busy")]
    clinic = FhirClinic(*offices(), *parallel, slot_of(1, "09:00", "busy"), other)
    async with clinic.synchronized(tmp_path):
        clinic.server.remove("Slot", "s1-0900")
        clinic.put(slot_of(1, "09:00") | {"id": "again"})
        await clinic.create("visit", BOOKING | place(1, "09:00"))
        assert clinic.server.written[-1]["slot"] == [ref("Slot/again")]


async def test_deleted_visit_is_read_as_gone() -> None:
    *slots, deleted = visit(DOCTOR)
    clinic = FhirClinic(*offices(), *slots, deleted)
    clinic.server.remove("Appointment", deleted["id"])
    assert (await clinic.record("visit", deleted["id"])).gone


async def test_busy_slot_from_a_batch_read_keeps_its_time(tmp_path: Path) -> None:
    clinic = FhirClinic(*offices())
    async with clinic.synchronized(tmp_path):
        clinic.put(*visit(DOCTOR, slot=[]))
        await clinic.system.read_many("slot", ["s1-0900"])
        enter_again(clinic, new_slot("09:00"))
        await assert_taken(clinic, "09:00")


async def test_stay_does_not_block_a_reopened_slot(tmp_path: Path) -> None:
    stay = visit(DOCTOR, slot=[], start=at("08:00"), end=at("15:00"))[-1]
    clinic = FhirClinic(*offices(), stay, slot_of(1, "09:00", "busy-unavailable"))
    async with clinic.synchronized(tmp_path):
        enter_again(clinic, new_slot("09:00"))
        await clinic.create("visit", BOOKING | place(1, "09:00"))
        assert clinic.server.written[-1]["slot"] == [ref("Slot/new-s1-0900")]


async def test_other_searches_are_sent_once_while_a_citizen_waits() -> None:
    clinic = FhirClinic(*offices(), slot_of(1, "09:00"))
    failures = [clinic.server.reject(502, "no")]
    clinic.server.before = lambda r: failures.pop() if failures and "/Patient" in r.url else None
    with without_repeats(), pytest.raises(Transient):
        await clinic.create("visit", BOOKING | place(1, "09:00"))


async def test_repeat_after_status_500_is_reported_as_an_error(monkeypatch) -> None:
    errors = []
    monkeypatch.setattr("medmost.systems.http.client.report_error", lambda: errors.append(1))
    clinic = FhirClinic(*offices(), slot_of(1, "09:00"))
    fail_search_for_visits(clinic, clinic.server.reject(500, "no"))
    await clinic.create("visit", BOOKING | place(1, "09:00"))
    assert errors == [1]


@pytest.mark.parametrize("deleted", ["08:45", "10:00"])
async def test_slot_deleted_in_another_hour_blocks_nothing(tmp_path: Path, deleted: str) -> None:
    stay = visit(DOCTOR, slot=[], clocks=("09:45", "11:00"))[-1]
    clinic = FhirClinic(*offices(), stay, slot_of(1, "09:45"), slot_of(1, deleted))
    async with clinic.synchronized(tmp_path):
        clinic.server.remove("Slot", slot_of(1, deleted)["id"])
        await clinic.create("visit", BOOKING | place(1, "09:45"))
        assert clinic.server.written[-1]["slot"] == [ref("Slot/s1-0945")]


async def test_visit_of_just_over_an_hour_blocks_no_slot_that_was_free(tmp_path: Path) -> None:
    stay = visit(DOCTOR, slot=[], end=at("10:01"))[-1]
    clinic = FhirClinic(*offices(), stay, slot_of(1, "09:00"))
    async with clinic.synchronized(tmp_path):
        enter_again(clinic, new_slot("09:00"))
        await clinic.create("visit", BOOKING | place(1, "09:00"))
        assert clinic.server.written[-1]["slot"] == [ref("Slot/new-s1-0900")]
