"""Doctors with rooms, Schedules and Slots, and visits in the form that a clinic's staff enter."""

from datetime import datetime, timedelta
from typing import Any

from medmost.domain.record import Fields, Side
from medmost.systems.fhir.identifiers import SNILS
from support.memory.app import MemoryEnv
from support.memory.fhir import Resource
from support.memory.fhir_clinic import DOCTOR, MAPPINGS, appointment, coded, directory, patient, ref, slot

DOCTORS = {1: DOCTOR, 2: "11223344595", 3: "00100000103"}
NAMES = {1: "Лекарев", 2: "Зверев", 3: "Направляев"}


def at(clock: str, minutes: int = 0) -> str:
    return (datetime.fromisoformat(f"2030-03-04T{clock}+03:00") + timedelta(minutes=minutes)).isoformat()


def room(number: int, **members: Any) -> Resource:
    usual = {"name": f"21{number}", "physicalType": coded("ro")}
    owner = {"managingOrganization": ref("Organization/clinic")}
    return {"resourceType": "Location", "id": f"r{number}"} | usual | owner | members


def schedule(number: int, *actors: str) -> Resource:
    actors = actors or (f"Practitioner/d{number}", f"Location/r{number}")
    return {"resourceType": "Schedule", "id": f"s{number}", "active": True, "actor": [*map(ref, actors)]}


def offices() -> list[Resource]:
    """Return a clinic and a patient. Doctor `dN` has the room `rN` and the Schedule `sN`."""
    resources = [directory()[0], patient()]
    for number, snils in DOCTORS.items():
        person = {
            "identifier": [{"system": SNILS, "value": snils}],
            "name": [{"family": NAMES[number], "given": ["Пётр"]}],
        }
        resources += [{"resourceType": "Practitioner", "id": f"d{number}"} | person, room(number)]
        resources.append(schedule(number))
    return resources


def slot_of(number: int, clock: str, status: str = "free") -> Resource:
    id_ = f"s{number}-{clock.replace(':', '')}"
    return slot(
        id=id_, schedule=ref(f"Schedule/s{number}"), status=status, start=at(clock), end=at(clock, 15)
    )


def participant(reference: str, role: str = "", **members: Any) -> Resource:
    return (
        {"actor": ref(reference), "status": "accepted"} | ({"type": [coded(role)]} if role else {}) | members
    )


def visit(*participants: Resource, clocks: tuple[str, ...] = ("09:00",), **members: Any) -> list[Resource]:
    """Return the busy Slots and the Appointment of a visit in the first doctor's Schedule."""
    slots = [slot_of(1, clock, "busy") for clock in clocks]
    usual = {
        "start": at(clocks[0]),
        "end": at(clocks[-1], 15),
        "slot": [ref(f"Slot/{entry['id']}") for entry in slots],
        "participant": [participant("Patient/p"), *participants],
    }
    return [*slots, appointment(**usual | members)]


def place(number: int, clock: str, minutes: int = 15) -> Fields:
    """Return the fields that a citizen changes to move a visit."""
    times = {"starts_at": at(clock), "ends_at": at(clock, minutes)}
    return {"doctor_snils": DOCTORS[number], "schedule_id": f"s{number}"} | times


def shown_visits(app: MemoryEnv) -> list[Fields]:
    docs = (app.gosuslugi.doc("visit", id_) for id_ in app.gosuslugi.refs("visit"))
    return [MAPPINGS["visit"].read(Side.GOSUSLUGI, doc).fields for doc in docs]


def actors_of(fields: Fields) -> tuple[Any, ...]:
    return fields["doctor_snils"], fields["doctor_name"], fields["room"]


def office(number: int) -> tuple[str, str, str]:
    """Return the result of `actors_of` for a visit to this doctor."""
    return DOCTORS[number], f"{NAMES[number]} Пётр", f"21{number}"
