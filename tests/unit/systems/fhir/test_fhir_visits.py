"""A FHIR visit shows the doctor who sees the patient and the room, and a move reserves what it occupies."""

from pathlib import Path

import pytest

from medmost.domain.errors import Refused
from medmost.domain.record import Side
from support.memory.app import MemoryEnv
from support.memory.fhir_clinic import BOOKING, CLINIC, MAPPINGS, FhirClinic, appointment, coded, ref
from support.memory.fhir_offices import (
    DOCTORS,
    actors_of,
    at,
    office,
    offices,
    participant,
    place,
    room,
    schedule,
    shown_visits,
    slot_of,
    visit,
)

DOCTOR = participant("Practitioner/d1")
ROOM = participant("Location/r1")
REFERRER = participant("Practitioner/d3", "REF")
VACANCY = {"resourceType": "PractitionerRole", "id": "vacant", "organization": ref("Organization/clinic")}
ROLE = VACANCY | {"id": "role", "practitioner": ref("Practitioner/d1"), "location": [ref("Location/r1")]}
BUILDING = room(0, name="Корпус 2", physicalType=coded("bu"))


def busy_slots(clinic: FhirClinic) -> list[str]:
    return [id_ for id_, slot in clinic.server.records["Slot"].items() if slot["status"] == "busy"]


def stored(clinic: FhirClinic) -> dict:
    (resource,) = clinic.server.records["Appointment"].values()
    return resource


async def request(app: MemoryEnv, **fields) -> None:
    (id_,) = app.gosuslugi.refs("visit")
    doc = MAPPINGS["visit"].write(Side.GOSUSLUGI, fields, app.gosuslugi.doc("visit", id_))
    app.gosuslugi.edit("visit", id_, **doc)
    await app.synchronize()


@pytest.mark.parametrize(
    "participants",
    [
        [DOCTOR, ROOM],
        [],
        [REFERRER, DOCTOR],
        [REFERRER],
        [REFERRER | {"status": "declined"}],
        [participant("Practitioner/d3", required="information-only")],
        [participant("Practitioner/d3", type=[{"text": "Направивший врач"}])],
        [participant("Practitioner/d3", "SPRF")],
        [participant("PractitionerRole/vacant")],
        [participant("PractitionerRole/role")],
        [DOCTOR, participant("Location/r0"), ROOM],
    ],
)
async def test_visit_names_its_own_doctor_and_room(participants: list[dict]) -> None:
    clinic = FhirClinic(*offices(), VACANCY, ROLE, BUILDING, *visit(*participants))
    assert actors_of(await clinic.fields("visit", "a")) == office(1)


@pytest.mark.parametrize(
    ("members", "participants", "expected"),
    [
        ({}, [REFERRER, ROOM], (None, None, "211")),
        ({}, [REFERRER, participant("Practitioner/d1", "CON"), ROOM], office(1)),
        ({}, [participant("PractitionerRole/role")], office(1)),
        ({}, [participant("PractitionerRole/role", "REF")], (None, None, None)),
        (
            {"supportingInformation": [ref("Schedule/s2")]},
            [participant("PractitionerRole/role", "REF")],
            office(2),
        ),
    ],
)
async def test_visit_without_a_slot(members: dict, participants: list[dict], expected: tuple) -> None:
    clinic = FhirClinic(*offices(), ROLE, *visit(*participants, slot=None, **members))
    assert actors_of(await clinic.fields("visit", "a")) == expected


async def test_referrer_does_not_stand_in_for_a_doctor_who_has_declined() -> None:
    clinic = FhirClinic(*offices(), *visit(REFERRER, DOCTOR | {"status": "declined"}))
    assert await clinic.held_for("visit", "a") == ["participant[2].status"]


@pytest.mark.parametrize("role", [{"text": "Лечащий врач"}, {"text": "Терапевт"}, coded("17", "urn:local")])
async def test_doctor_with_a_local_role_is_shown_without_a_schedule(role: dict) -> None:
    referrer = participant("Practitioner/d3", type=[{"text": "Направивший врач"}])
    clinic = FhirClinic(*offices(), *visit(referrer, DOCTOR | {"type": [role]}, ROOM, slot=None))
    assert actors_of(await clinic.fields("visit", "a")) == office(1)


@pytest.mark.parametrize(
    ("role", "expected"),
    [
        ({"text": "Врач"}, 2),
        (coded("doctor", "urn:local"), 2),
        ({"text": "Врач-терапевт участковый"}, 2),
        ({"text": "Невролог"}, 2),
        ({"text": "Фельдшер"}, 2),
        ({"text": "ЛОР"}, 2),
        ({"text": "Cardiologist"}, 2),
        (coded("17", "urn:local"), 2),
        ({"text": "Врач терапевтического направления"}, 2),
        ({"text": "Referred to provider"}, 2),
        ({"text": "Врач, к которому направлен пациент"}, 2),
        ({"text": "Направление: кардиология"}, 2),
        ({"text": "Врач сопровождения беременности"}, 2),
        ({"text": "Врач второй категории"}, 2),
        ({"text": "Врач дополнительного приёма"}, 2),
        ({"text": "Второй врач"}, 1),
        ({"text": "Сопровождающий"}, 1),
        ({"text": "Кем направлен"}, 1),
        ({"text": "Направлен врачом"}, 1),
        ({"text": "Направ. врач"}, 1),
        (coded("referrer", "urn:local"), 1),
        ({"coding": [{"code": "REFT", "display": "Referred to"}]}, 2),
        ({"text": "Врач, принимающий по направлению"}, 2),
        ({"text": "Physician, by referral"}, 2),
        ({"text": "Врач, выдавший направление"}, 1),
        ({"text": "Направляющий врач"}, 1),
        ({"text": "Автор направления"}, 1),
        ({"text": "Referring physician"}, 1),
        ({"text": "Referral source"}, 1),
        ({"text": "Администратор"}, 1),
        (coded("WIT", "http://terminology.hl7.org/CodeSystem/v3-ParticipationType"), 1),
        ({"text": "Врач-консультант"}, 1),
        ({"text": "Physician assistant"}, 1),
        ({"text": "Медсестра"}, 1),
        (coded("ENT", "urn:local") | {"text": "Оториноларинголог"}, 2),
        (coded("PRF", "urn:local") | {"text": "Направивший врач"}, 1),
        (coded("REF", "urn:local"), 1),
        (coded("referrer", "urn:local") | {"text": "Врач"}, 1),
        (coded("PPRF", "https://clinic.example/v3-ParticipationType") | {"text": "Врач"}, 2),
        (coded("SPRF") | {"text": "Врач"}, 1),
        (coded("REF") | {"text": "Врач"}, 1),
    ],
)
async def test_only_a_doctor_replaces_the_doctor_of_the_schedule(role: dict, expected: int) -> None:
    clinic = FhirClinic(*offices(), *visit(participant("Practitioner/d2", type=[role])))
    assert (await clinic.fields("visit", "a"))["doctor_snils"] == DOCTORS[expected]


@pytest.mark.parametrize(
    "role", [{"text": "Врач-консультант"}, {"text": "Логопед"}, coded("17", "urn:local")]
)
@pytest.mark.parametrize(("other_role", "expected"), [({"text": "Участковый врач"}, 1), (coded("PPRF"), 2)])
async def test_only_a_main_role_overtakes_the_doctor_of_the_schedule(role, other_role, expected) -> None:
    other = participant("Practitioner/d2", type=[other_role])
    clinic = FhirClinic(*offices(), *visit(DOCTOR | {"type": [role]}, other))
    assert (await clinic.fields("visit", "a"))["doctor_snils"] == DOCTORS[expected]


@pytest.mark.parametrize("other_roles", [[], [{"text": "Врач-анестезиолог"}]])
async def test_first_of_two_doctors_is_shown_whatever_the_title(other_roles: list[dict]) -> None:
    other = participant("Practitioner/d2", type=other_roles)
    clinic = FhirClinic(*offices(), *visit(DOCTOR | {"type": [{"text": "ЛОР"}]}, other, ROOM, slot=None))
    assert (await clinic.fields("visit", "a"))["doctor_snils"] == DOCTORS[1]


async def test_second_doctor_of_a_schedule_counts_in_a_secondary_role() -> None:
    shared = schedule(1, "Practitioner/d1", "Practitioner/d2", "Location/r1")
    clinic = FhirClinic(*offices(), shared, *visit(participant("Practitioner/d2", "CON")))
    assert (await clinic.fields("visit", "a"))["doctor_snils"] == DOCTORS[2]


async def test_nurse_of_the_schedule_does_not_replace_a_substitute() -> None:
    nurse = participant("Practitioner/d3", type=[{"text": "Медсестра"}])
    team = schedule(1, "Practitioner/d1", "Practitioner/d3", "Location/r1")
    clinic = FhirClinic(*offices(), team, *visit(nurse, participant("Practitioner/d2")))
    assert (await clinic.fields("visit", "a"))["doctor_snils"] == DOCTORS[2]


@pytest.mark.parametrize("has_snils", [True, False])
@pytest.mark.parametrize("role", [coded("CON"), {"text": "Врач"}, coded("17", "urn:local")])
async def test_schedule_does_not_bring_back_a_doctor_who_has_declined(role: dict, has_snils: bool) -> None:
    nameless = [] if has_snils else [{"resourceType": "Practitioner", "id": "d1"}]
    clinic = FhirClinic(*offices(), *nameless, *visit(DOCTOR | {"type": [role], "status": "declined"}))
    assert await clinic.held_for("visit", "a") == ["participant[1].status"]


async def test_second_performer_stands_in_for_a_doctor_who_has_declined() -> None:
    participants = (DOCTOR | {"status": "declined"}, participant("Practitioner/d2", "SPRF"))
    clinic = FhirClinic(*offices(), *visit(*participants))
    assert (await clinic.fields("visit", "a"))["doctor_snils"] == DOCTORS[2]


async def test_assistant_does_not_stand_in_while_another_doctor_attends() -> None:
    doctors = (DOCTOR | {"status": "declined"}, participant("Practitioner/d2"))
    clinic = FhirClinic(*offices(), *visit(participant("Practitioner/d3", "SPRF"), *doctors))
    assert (await clinic.fields("visit", "a"))["doctor_snils"] == DOCTORS[2]


async def test_room_of_an_assistant_is_not_the_room_of_the_visit() -> None:
    assistant = ROLE | {"id": "nurse", "practitioner": ref("Practitioner/d2")}
    assistant["location"] = [ref("Location/r2")]
    participants = (participant("PractitionerRole/nurse", "SPRF"), participant("PractitionerRole/role"))
    clinic = FhirClinic(*offices(), ROLE, assistant, *visit(*participants, slot=None))
    assert actors_of(await clinic.fields("visit", "a")) == office(1)


async def test_move_to_a_colleague_replaces_a_consultant_who_owns_the_schedule() -> None:
    clinic = FhirClinic(*offices(), slot_of(2, "13:00"), *visit(participant("Practitioner/d1", "CON"), ROOM))
    await clinic.update("visit", "a", **place(2, "13:00"))
    actors = [entry["actor"]["reference"] for entry in stored(clinic)["participant"]]
    assert actors == ["Patient/p", "Practitioner/d2", "Location/r2"]


async def test_role_without_a_practitioner_does_not_hide_the_doctor_of_a_schedule() -> None:
    actors = ("PractitionerRole/vacant", "Practitioner/d1", "Location/r0", "Location/r1")
    clinic = FhirClinic(*offices(), VACANCY, BUILDING, schedule(1, *actors), *visit())
    fields = await clinic.fields("schedule", "s1")
    assert (fields["doctor_snils"], fields["room"]) == (DOCTORS[1], "211")
    assert actors_of(await clinic.fields("visit", "a")) == office(1)


@pytest.mark.parametrize(
    ("name", "type_", "expected"),
    [
        ("Корпус 2", coded("bu"), None),
        ("Поликлиника № 2", None, None),
        ("Кабардинский филиал", None, None),
        ("Кабинет 214", None, "Кабинет 214"),
    ],
)
async def test_only_a_room_gives_its_name(name: str, type_: dict | None, expected: str | None) -> None:
    clinic = FhirClinic(*offices(), room(1, name=name, physicalType=type_), *visit(DOCTOR, ROOM))
    assert (await clinic.fields("visit", "a"))["room"] == expected
    assert (await clinic.fields("schedule", "s1"))["room"] == expected


@pytest.mark.parametrize("clock", ["09:00", "13:00"])
@pytest.mark.parametrize("own", [[DOCTOR, ROOM], [], [participant("PractitionerRole/role", "ATND")]])
@pytest.mark.ci_variants(every=5)
async def test_move_to_a_colleague_changes_slot_schedule_and_room(tmp_path: Path, own, clock: str) -> None:
    others = [participant("Practitioner/d1", "REF"), participant("PractitionerRole/vacant")]
    target = slot_of(2, clock)
    clinic = FhirClinic(*offices(), ROLE, VACANCY, target, *visit(*others, *own))
    async with clinic.synchronized(tmp_path) as app:
        await request(app, **place(2, clock))
        (shown,) = shown_visits(app)
        assert (actors_of(shown), shown["schedule_id"]) == (office(2), "s2")
        assert await app.states("visit") == {"level": 1}
    assert busy_slots(clinic) == [target["id"]]
    participants = stored(clinic)["participant"]
    assert participants[1:3] == others
    assert [entry["actor"]["reference"] for entry in participants[3:]] == ["Practitioner/d2", "Location/r2"]
    assert [entry["reference"] for entry in stored(clinic)["supportingInformation"]] == ["Schedule/s2"]
    assert not any(entry["actor"].keys() & {"display", "name"} for entry in participants)


@pytest.mark.parametrize("new_room", [room(2, name=None), None])
async def test_previous_room_disappears_if_the_new_one_is_unknown(tmp_path: Path, new_room) -> None:
    role = VACANCY | {"practitioner": ref("Practitioner/d2")}
    changed = [new_room] if new_room else [role, schedule(2, "PractitionerRole/vacant")]
    clinic = FhirClinic(*offices(), *changed, slot_of(2, "13:00"), *visit(DOCTOR, ROOM))
    async with clinic.synchronized(tmp_path) as app:
        await request(app, **place(2, "13:00"))
        assert [*map(actors_of, shown_visits(app))] == [(*office(2)[:2], None)]
        assert await app.states("visit") == {"level": 1}


@pytest.mark.parametrize("names_schedule", [True, False])
async def test_booking_moves_to_a_colleague_at_the_same_time(names_schedule: bool) -> None:
    clinic = FhirClinic(*offices(), slot_of(1, "09:00"), slot_of(2, "09:00"))
    created = await clinic.create("visit", BOOKING | place(1, "09:00") | {"room": "211"})
    await clinic.update(
        "visit", created.ref, **(place(2, "09:00") if names_schedule else {"doctor_snils": DOCTORS[2]})
    )
    fields = await clinic.fields("visit", created.ref)
    assert (actors_of(fields), fields["schedule_id"], fields["organization_oid"]) == (office(2), "s2", CLINIC)
    assert busy_slots(clinic) == ["s2-0900"]


async def test_move_to_a_colleague_retains_the_home_of_the_patient() -> None:
    home = participant("Location/home")
    resources = ({"resourceType": "Location", "id": "home"}, slot_of(2, "13:00"), *visit(DOCTOR, ROOM, home))
    clinic = FhirClinic(*offices(), *resources)
    await clinic.update("visit", "a", **place(2, "13:00"))
    assert stored(clinic)["participant"][2:] == [participant("Location/r2"), home]


async def test_visit_fits_a_slot_that_ends_a_second_early() -> None:
    clinic = FhirClinic(*offices(), slot_of(1, "13:00") | {"end": at("13:14:59")}, *visit(DOCTOR, ROOM))
    await clinic.update("visit", "a", **place(1, "13:00"))
    assert busy_slots(clinic) == ["s1-1300"]


async def test_previous_doctor_without_a_snils_is_replaced() -> None:
    nameless = {"resourceType": "Practitioner", "id": "d1"}
    clinic = FhirClinic(*offices(), nameless, slot_of(2, "13:00"), *visit(DOCTOR, ROOM))
    await clinic.update("visit", "a", **place(2, "13:00"))
    assert actors_of(await clinic.fields("visit", "a")) == office(2)


@pytest.mark.parametrize("participants", [[], [REFERRER], [REFERRER, DOCTOR, ROOM]])
async def test_new_time_is_reserved_in_the_schedule_of_the_visit(participants: list[dict]) -> None:
    *slots, before = visit(*participants)
    clinic = FhirClinic(*offices(), slot_of(3, "13:00"), slot_of(1, "13:00"), *slots, before)
    await clinic.update("visit", "a", **place(1, "13:00"))
    assert busy_slots(clinic) == ["s1-1300"]
    assert stored(clinic)["participant"] == before["participant"]


@pytest.mark.parametrize(
    "fields", [place(1, "13:00", 30), place(1, "13:05"), place(2, "13:00"), {"ends_at": at("09:45")}]
)
async def test_move_that_does_not_fit_a_slot_is_rejected(fields: dict) -> None:
    free = [slot_of(1, "13:00"), slot_of(1, "13:15")]
    clinic = FhirClinic(*offices(), *free, *visit(DOCTOR, ROOM, clocks=("09:00", "09:15")))
    with pytest.raises(Refused):
        await clinic.update("visit", "a", **fields)
    assert clinic.server.written == []


async def test_visit_without_a_slot_cannot_move_between_slots() -> None:
    clinic = FhirClinic(*offices(), slot_of(1, "13:00", "busy"), visit(DOCTOR, ROOM, slot=None)[-1])
    with pytest.raises(Refused):
        await clinic.update("visit", "a", starts_at=at("13:05"), ends_at=at("13:20"))


async def test_booking_that_is_longer_than_its_slot_is_rejected() -> None:
    clinic = FhirClinic(*offices(), slot_of(1, "13:00"))
    with pytest.raises(Refused):
        await clinic.create("visit", BOOKING | place(1, "13:00", 30))
    assert clinic.server.written == []


async def test_citizen_learns_that_a_long_visit_was_not_moved(tmp_path: Path) -> None:
    clinic = FhirClinic(*offices(), slot_of(1, "13:00"), *visit(DOCTOR, ROOM, clocks=("09:00", "09:15")))
    async with clinic.synchronized(tmp_path) as app:
        await request(app, **place(1, "13:00", 30))
        assert [shown["starts_at"] for shown in shown_visits(app)] == [at("09:00")]
        assert "отклонён: Поликлиника не приняла изменение" in clinic.sent[-1]["Комментарий"]


async def test_long_visit_can_be_commented_shortened_and_canceled() -> None:
    *slots, before = visit(REFERRER, DOCTOR, ROOM, clocks=("09:00", "09:15", "09:30"))
    clinic = FhirClinic(*offices(), *slots, before)
    written = await clinic.update("visit", "a", comment="Опоздаю")
    assert (written | {"comment": None}, len(clinic.server.written)) == (before | {"comment": None}, 1)
    await clinic.update("visit", "a", **place(1, "09:15"))
    assert busy_slots(clinic) == ["s1-0915"]
    clinic.put(*slots, before)
    await clinic.update("visit", "a", status="cancelled")
    assert busy_slots(clinic) == []


async def test_schedule_that_is_only_filled_in_is_not_a_move() -> None:
    clinic = FhirClinic(*offices(), *visit(DOCTOR, ROOM, slot=None))
    await clinic.update("visit", "a", schedule_id="s1")
    assert [resource["resourceType"] for resource in clinic.server.written] == ["Appointment"]


async def test_server_without_slots_accepts_bookings_and_moves() -> None:
    clinic = FhirClinic(*offices())
    created = await clinic.create("visit", BOOKING | place(1, "09:00", 30))
    await clinic.update("visit", created.ref, **place(2, "13:05", 30))
    fields = await clinic.fields("visit", created.ref)
    assert (actors_of(fields), fields["starts_at"]) == (office(2), at("13:05"))


async def test_edited_name_of_an_implied_doctor_stores_only_a_reference() -> None:
    clinic = FhirClinic(*offices(), *visit())
    written = await clinic.update("visit", "a", doctor_name="Лекарев П.")
    expected = {"actor": ref("Practitioner/d1") | {"display": "Лекарев П."}, "status": "accepted"}
    assert written["participant"] == [*appointment()["participant"], expected]


async def test_move_to_another_doctor_retains_a_schedule_that_names_no_doctor() -> None:
    own = visit(DOCTOR, ROOM, slot=None, supportingInformation=[ref("Schedule/s1")])[-1]
    clinic = FhirClinic(*offices(), schedule(1, "Location/r1"), own)
    await clinic.update("visit", "a", doctor_snils=DOCTORS[2])
    fields = await clinic.fields("visit", "a")
    assert (fields["doctor_snils"], fields["schedule_id"], fields["room"]) == (DOCTORS[2], "s1", "211")
