"""A doctor, room or service that no longer works stops new bookings, and nothing else."""

import pytest

from medmost.domain.errors import Refused
from medmost.sync.rereads.promises import stated_times
from support.memory.fhir_clinic import BOOKING, FILE, FhirClinic, coded, immunization, patient, ref
from support.memory.fhir_offices import (
    DOCTORS,
    offices,
    participant,
    place,
    room,
    schedule,
    shown_visits,
    slot_of,
    visit,
)
from support.memory.fhir_upgrade import AUDIT, verify

pytestmark = pytest.mark.slow

TIMES = stated_times(FILE.collections, FILE, AUDIT)
POST = {"resourceType": "PractitionerRole", "id": "post", "practitioner": ref("Practitioner/d1")}
SERVICE = {"resourceType": "HealthcareService", "id": "x"}
BUILDING = room(9, physicalType=coded("bu"))
HOME = {"resourceType": "Location", "id": "home", "name": "ул. Пробная, 1", "type": [coded("PTRES")]}
IN_PERSON = ("Practitioner/d1", "Location/r1")
BY_POST = ("PractitionerRole/post", "Location/r1")


def doctor(number: int = 1, **members) -> dict:
    return next(entry for entry in offices() if entry["id"] == f"d{number}") | members


@pytest.mark.parametrize(
    ("actors", "resources", "is_open"),
    [
        (IN_PERSON, [doctor(active=False)], False),
        (IN_PERSON, [room(1, status="inactive")], False),
        (IN_PERSON, [room(1, status="suspended")], False),
        ((*IN_PERSON, "Location/r9"), [BUILDING | {"status": "inactive"}], False),
        ((*IN_PERSON, "Location/r9"), [BUILDING, room(1, status="inactive")], False),
        ((*IN_PERSON, "HealthcareService/x"), [SERVICE | {"active": False}], False),
        (
            (*IN_PERSON, "Location/r2"),
            [room(1, partOf=ref("Location/r2")), room(2, physicalType=None, status="inactive")],
            False,
        ),
        (BY_POST, [POST | {"active": False}], False),
        (BY_POST, [POST | {"period": {"end": "2020-01"}}], False),
        (BY_POST, [POST, doctor(active=False)], False),
        ((*BY_POST, "Practitioner/d1"), [POST | {"active": False}], False),
        (BY_POST[:1], [POST | {"location": [ref("Location/r1")]}, room(1, status="inactive")], False),
        (IN_PERSON, [doctor(active="no"), room(1, status=["inactive"])], True),
        (IN_PERSON, [doctor(active=True), room(1, status="active")], True),
        (BY_POST, [POST | {"period": {"end": "2099-01-01"}}], True),
        (BY_POST, [POST | {"period": {"end": "01.01.2020"}}], True),
        (("Practitioner/d2", *IN_PERSON), [doctor(2, active=False)], True),
        ((*IN_PERSON, "Location/r2"), [room(2, status="inactive")], True),
        (
            (*IN_PERSON, "Location/r2"),
            [room(1, name="Процедурная", physicalType=None), room(2, status="inactive")],
            True,
        ),
        ((*IN_PERSON, "HealthcareService/missing"), [], True),
    ],
)
async def test_schedule_is_offered_and_booked_only_while_its_actors_work(actors, resources, is_open) -> None:
    clinic = FhirClinic(*offices(), *resources, schedule(1, *actors), slot_of(1, "09:00"))
    fields = await clinic.fields("schedule", "s1")
    assert (fields["self_booking"], fields["doctor_snils"]) == (is_open, DOCTORS[1])
    if is_open:
        await clinic.create("visit", BOOKING | place(1, "09:00"))
    else:
        with pytest.raises(Refused):
            await clinic.create("visit", BOOKING | place(1, "09:00"))
    assert bool(clinic.server.written) == is_open


@pytest.mark.parametrize("status", [401, 403, 500])
async def test_service_that_cannot_be_read_closes_and_holds_nothing(status: int) -> None:
    clinic = FhirClinic(
        *offices(), SERVICE | {"active": False}, schedule(1, *IN_PERSON, "HealthcareService/x")
    )
    server = clinic.server
    clinic.put(slot_of(1, "09:00"))

    server.before = lambda request: (
        server.reject(status, "no") if "HealthcareService" in request.url else None
    )
    assert (await clinic.fields("schedule", "s1"))["self_booking"] is True
    await clinic.create("visit", BOOKING | place(1, "09:00"))
    assert server.records["Slot"]["s1-0900"]["status"] == "busy"


async def test_closed_service_stays_closed_while_it_cannot_be_read() -> None:
    clinic = FhirClinic(
        *offices(), SERVICE | {"active": False}, schedule(1, *IN_PERSON, "HealthcareService/x")
    )
    server = clinic.server
    clinic.put(slot_of(1, "09:00"))
    assert (await clinic.fields("schedule", "s1"))["self_booking"] is False
    server.before = lambda request: server.reject(500, "no") if "HealthcareService" in request.url else None
    assert (await clinic.fields("schedule", "s1"))["self_booking"] is False
    with pytest.raises(Refused):
        await clinic.create("visit", BOOKING | place(1, "09:00"))


async def test_existing_visit_stays_and_can_be_canceled(tmp_path) -> None:
    clinic = FhirClinic(*offices(), *visit(participant("Practitioner/d1")))
    async with clinic.synchronized(tmp_path, stated_times=TIMES) as app:
        before = shown_visits(app)
        clinic.put(doctor(active=False), room(1, status="inactive"))
        for kind in ("schedule", "visit"):
            await verify(clinic, app, kind)
        offers = [app.gosuslugi.doc("schedule", id_)["Самозапись"] for id_ in app.gosuslugi.refs("schedule")]
        assert (sorted(offers), shown_visits(app)) == (["Да", "Да", "Нет"], before)
        await clinic.update("visit", "a", status="cancelled")
        assert clinic.server.records["Slot"]["s1-0900"]["status"] == "free"


async def test_visit_in_a_closed_room_keeps_its_time_in_the_doctors_new_schedule() -> None:
    moved = schedule(1, "Practitioner/d1", "Location/r2") | {"id": "new"}
    new_slot = slot_of(1, "09:00") | {"id": "again", "schedule": ref("Schedule/new")}
    clinic = FhirClinic(*offices(), room(1, status="inactive"), *visit(), moved, new_slot)
    with pytest.raises(Refused):
        await clinic.create("visit", BOOKING | place(1, "09:00") | {"schedule_id": "new"})


@pytest.mark.parametrize(("end", "is_booked"), [("2030-03-03", False), ("2030-03-04T00:00:00+03:00", True)])
async def test_slot_after_the_last_day_of_the_horizon_is_not_booked(end: str, is_booked: bool) -> None:
    clinic = FhirClinic(*offices(), schedule(1) | {"planningHorizon": {"end": end}}, slot_of(1, "09:00"))
    try:
        await clinic.create("visit", BOOKING | place(1, "09:00"))
    except Refused as error:
        assert (error.said, error.means) == ("after-horizon", None)  # noqa: PT017  # only one case raises
    assert bool(clinic.server.written) == is_booked


@pytest.mark.parametrize(
    ("members", "shown"),
    [({}, "На дому"), ({"name": "Вызов на дому", "managingOrganization": ref("Organization/clinic")}, None)],
)
async def test_house_call_says_so_and_belongs_to_the_doctors_clinic(members: dict, shown: str | None) -> None:
    clinic = FhirClinic(*offices(), HOME | members, *visit(participant("Location/home")))
    fields = await clinic.fields("visit", "a")
    assert (fields["room"], fields["organization_oid"]) == (
        shown or members["name"],
        BOOKING["organization_oid"],
    )
    written = await clinic.update("visit", "a", comment="Код 12")
    assert written["participant"][1] == participant("Location/home")


async def test_office_that_also_serves_house_calls_keeps_its_name() -> None:
    clinic = FhirClinic(*offices(), room(1, type=[coded("OF"), coded("PTRES")]), *visit())
    assert (await clinic.fields("visit", "a"))["room"] == "211"


@pytest.mark.parametrize(("value", "copies", "states"), [(True, 0, {}), ("да", 1, {"invalid": 1})])
async def test_subpotent_dose_loses_its_copy(tmp_path, value, copies, states) -> None:
    clinic = FhirClinic(patient(), immunization())
    async with clinic.synchronized(tmp_path) as app:
        clinic.put(immunization(isSubpotent=value))
        await app.synchronize()
        assert (len(app.gosuslugi.refs("vaccination")), await app.states("vaccination")) == (copies, states)
        clinic.put(immunization(isSubpotent=False))
        await app.synchronize()
        assert await app.states("vaccination") == {"level": 1}
