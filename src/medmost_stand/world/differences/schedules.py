"""Planted differences in organizations, schedules and slots, which are synchronized only from EMIAS."""

from datetime import date, datetime, time, timedelta
from random import Random

from medmost_stand.world import clinics, places
from medmost_stand.world.clinics import DoctorSchedule
from medmost_stand.world.differences.entities import EntityBuilder, case_count, share
from medmost_stand.world.model import MOSCOW, Body, Entity, Record, WorldPart

INVALID_VALUES: dict[str, tuple[Body, ...]] = {
    "organizations": ({"deleteDate": "2026-02-31"}, {"deleteDate": "в прошлом году"}),
    "schedules": (
        {"period": {"dateFrom": "2026-02-31", "dateTo": "2026-12-31"}},
        {"arSpecialityId": "терапевт"},
    ),
    "slots": ({"status": "HELD"}, {"endTime": "2026-02-31T10:00:00+03:00"}),
}


def stale_organization(rng: Random, record: Record) -> Record:
    """Return the organization as it was before its phone, hours, or location and short name changed."""
    variant = rng.randrange(3)
    if variant == 0:
        return {**record, "phone": f"+7499{rng.randrange(10**7):07d}"}
    if variant == 1:
        others = [hours for hours in places.HOURS if hours != record["hours"]]
        return {**record, "hours": rng.choice(others)}
    return {
        **record,
        "latitude": round(record["latitude"] + 0.0125, 6),
        "short_name": f"{record['short_name']} (ДЗМ)",
    }


def stale_schedule(rng: Random, record: Record) -> Record:
    """Return the schedule as it was before its room, end date or self-booking flag changed."""
    variant = rng.randrange(3)
    if variant == 0:
        return {**record, "room": f"{rng.randrange(6, 10)}{rng.randrange(1, 30):02d}"}
    if variant == 1:
        return {**record, "to_date": record["to_date"] - timedelta(days=7)}
    return {**record, "self_booking": not record["self_booking"]}


def stale_slot(rng: Random, record: Record) -> Record:
    """Return the slot as it was before its status or appointment type changed."""
    if rng.random() < 0.3:
        others = [code for code in places.RECEPTION_TYPES if code != record["reception_type"]]
        return {**record, "reception_type": rng.choice(others)}
    return {**record, "status": "busy" if record["status"] == "free" else "free"}


def organizations(
    builder: EntityBuilder, records: list[Record], people: int, part: WorldPart
) -> list[Entity]:
    """Build the organization entities: in sync, changed, newly opened, closed, foreign and invalid."""
    rng = builder.rng
    entities = [builder.in_sync(record) for record in records]
    for index in rng.sample(range(len(records)), share(len(records), 0.085)):
        entities[index] = builder.differing("emias", records[index], stale_organization(rng, records[index]))
    heads = [record for record in records if record["parent_oid"] is None]
    for ordinal in range(share(len(records), 0.11)):
        branch = clinics.extra_branch(rng, rng.choice(heads), ordinal)
        entities.append(builder.only("emias", branch, "one_sided"))
    closed = {
        **clinics.extra_organization(rng, 90, part),
        "deleted_on": builder.midnight.date() - timedelta(days=200),
    }
    entities.append(builder.in_sync(closed))
    entities += [
        builder.only("gosuslugi", clinics.extra_organization(rng, ordinal, part), "foreign")
        for ordinal in range(case_count(people, 4))
    ]
    for ordinal, overlay in enumerate(INVALID_VALUES["organizations"][: case_count(people, 2)]):
        entities.append(
            builder.only("emias", clinics.extra_organization(rng, 50 + ordinal, part), "invalid", overlay)
        )
    return entities


def schedules(
    builder: EntityBuilder,
    doctor_schedules: list[DoctorSchedule],
    new_schedules: list[DoctorSchedule],
    planted_schedules: list[DoctorSchedule],
    people: int,
) -> list[Entity]:
    """Build the schedule entities.

    `new_schedules` exist only in EMIAS. `planted_schedules` provide the foreign and invalid schedules, which
    no other record refers to.
    """
    rng = builder.rng
    entities = [builder.in_sync(doctor_schedule.schedule) for doctor_schedule in doctor_schedules]
    for index in rng.sample(range(len(doctor_schedules)), share(len(doctor_schedules), 0.085)):
        record = doctor_schedules[index].schedule
        entities[index] = builder.differing("emias", record, stale_schedule(rng, record))
    entities += [
        builder.only("emias", doctor_schedule.schedule, "one_sided") for doctor_schedule in new_schedules
    ]
    foreign = case_count(people, 4)
    invalid = case_count(people, 2)
    entities += [
        builder.only("gosuslugi", doctor_schedule.schedule, "foreign")
        for doctor_schedule in planted_schedules[:foreign]
    ]
    for doctor_schedule, overlay in zip(
        planted_schedules[foreign : foreign + invalid], INVALID_VALUES["schedules"], strict=False
    ):
        entities.append(builder.only("emias", doctor_schedule.schedule, "invalid", overlay))
    return entities


def slots(
    builder: EntityBuilder,
    records: list[Record],
    new_slots: list[Record],
    *,
    double_booked: list[Record],
    people: int,
    doctor_schedule: DoctorSchedule,
) -> list[Entity]:
    """Build the slot entities.

    `new_slots` exist only in EMIAS. `double_booked` slots are busy in EMIAS but still free on Gosuslugi,
    where a second patient has booked them (see `bookings.py`). Foreign and invalid slots belong to
    `doctor_schedule`.
    """
    rng = builder.rng
    special = {id(record) for record in (*new_slots, *double_booked)}
    ordinary = [record for record in records if id(record) not in special]
    entities = [builder.in_sync(record) for record in ordinary]
    for index in rng.sample(range(len(ordinary)), share(len(ordinary), 0.09)):
        entities[index] = builder.differing("emias", ordinary[index], stale_slot(rng, ordinary[index]))
    entities += [builder.only("emias", record, "one_sided") for record in new_slots]
    entities += [builder.differing("emias", record, {**record, "status": "free"}) for record in double_booked]
    for ordinal in range(case_count(people, 4)):
        entities.append(
            builder.only("gosuslugi", _planted_slot(builder, doctor_schedule, 30 + ordinal), "foreign")
        )
    for ordinal, overlay in enumerate(INVALID_VALUES["slots"][: case_count(people, 2)]):
        entities.append(
            builder.only("emias", _planted_slot(builder, doctor_schedule, 40 + ordinal), "invalid", overlay)
        )
    return entities


def _planted_slot(builder: EntityBuilder, doctor_schedule: DoctorSchedule, minute: int) -> Record:
    """Generate a closed slot late in the evening two days from now, when no schedule has regular slots."""
    day: date = builder.midnight.date() + timedelta(days=2)
    starts_at = datetime.combine(day, time(21, minute), MOSCOW)
    return {
        "schedule_id": doctor_schedule.schedule["schedule_id"],
        "starts_at": starts_at,
        "ends_at": starts_at + timedelta(minutes=doctor_schedule.minutes),
        "status": "closed",
        "reception_type": places.RECEPTION_TYPES[0],
    }
