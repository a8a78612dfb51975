"""Generation of clinics and their branches, doctors, schedules and slots."""

from collections.abc import Iterator
from dataclasses import dataclass, field
from datetime import date, datetime, time, timedelta
from random import Random

from mimesis import Person as Names
from mimesis.enums import Gender
from mimesis.locales import Locale

from medmost_stand.world import identifiers, places
from medmost_stand.world.model import MOSCOW, Record, WorldPart

HORIZON_DAYS = 14
"""Slots are available for two weeks, starting tomorrow."""
SLOTS_PER_SCHEDULE = 19
EXTRA_SCHEDULE_OFFSET = 100_000
"""Schedules numbered from this offset are additional planted ones, with their own doctors."""


@dataclass(slots=True)
class DoctorSchedule:
    """A doctor's schedule record and the duration of one appointment in minutes."""

    schedule: Record
    minutes: int
    doctor_fio: str = field(init=False)
    """The doctor's last name and initials, such as `Иванов И. И.`"""

    def __post_init__(self) -> None:
        initials = [self.schedule["doctor_first_name"], self.schedule["doctor_patronymic"]]
        self.doctor_fio = f"{self.schedule['doctor_last_name']} " + " ".join(
            f"{name[0]}." for name in initials if name
        )

    @property
    def doctor(self) -> Record:
        """The doctor's SNILS and name, as signed documents require them."""
        names = ("doctor_snils", "doctor_last_name", "doctor_first_name", "doctor_patronymic")
        return {name: self.schedule.get(name) for name in names}


def organizations(rng: Random, count: int, part: WorldPart) -> list[Record]:
    """Generate at least `count` organizations. Each parent is followed by its three or four branches."""
    heads = max(2, round(count / 4.5))
    numbers = identifiers.distinct(rng, heads, *part.slice(10_000, 99_000))
    records: list[Record] = []
    for index, number in enumerate(numbers):
        head = _head(rng, part.global_index(index, heads), number)
        records.append(head)
        branches = identifiers.distinct(rng, 4, 20_000, 400_000)
        branch_count = 4 if len(records) + 4 <= count - (heads - index - 1) * 3 else 3
        records += [
            _branch(rng, head, order + 1, oid_suffix)
            for order, oid_suffix in enumerate(branches[:branch_count])
        ]
    return records


def extra_organization(rng: Random, ordinal: int, part: WorldPart) -> Record:
    """Generate a parent organization in a separate number range, for use as a planted record."""
    return _head(rng, 900 + ordinal, 200_000 + part.global_index(ordinal, 100))


def extra_branch(rng: Random, head: Record, ordinal: int) -> Record:
    """Generate a recently opened branch of an existing organization."""
    return _branch(rng, head, 5 + ordinal, 500_000 + ordinal)


def _head(rng: Random, index: int, number: int) -> Record:
    kind = rng.choice(places.TYPES)
    name = f"{places.HEAD} № {index + 2}"
    return {
        "oid": f"{identifiers.MOSCOW_ORGANIZATIONS}.{number}",
        "full_name": f"Государственное бюджетное учреждение здравоохранения города Москвы «{name} "
        "Департамента здравоохранения города Москвы»",
        "short_name": f"ГП {index + 2}",
        "parent_oid": None,
        "type": kind,
        "inn": identifiers.inn(rng.randrange(100_000, 9_999_999)),
        "ogrn": identifiers.ogrn(rng.randrange(2002, 2023), rng.randrange(10_000, 9_999_999)),
        "kpp": identifiers.kpp(rng.randrange(1, 52), "01", 1),
        "deleted_on": None,
        **_contact_details(rng),
    }


def _branch(rng: Random, head: Record, order: int, oid_suffix: int) -> Record:
    return {
        **head,
        "oid": f"{head['oid']}.0.{oid_suffix}",
        "full_name": f"{places.BRANCH} № {order} {head['full_name']}",
        "short_name": f"{head['short_name']} Ф {order}",
        "parent_oid": head["oid"],
        "kpp": identifiers.kpp(int(head["kpp"][2:4]), "45", order),
        **_contact_details(rng),
    }


def _contact_details(rng: Random) -> Record:
    return {
        "address": f"{rng.randrange(107_000, 129_999)}, г. Москва, {rng.choice(places.STREETS)}, "
        f"д. {rng.randrange(1, 120)}" + (f", корп. {rng.randrange(1, 5)}" if rng.random() < 0.4 else ""),
        "phone": f"+7495{rng.randrange(10**7):07d}",
        "hours": rng.choice(places.HOURS),
        "latitude": round(rng.uniform(55.57, 55.90), 6),
        "longitude": round(rng.uniform(37.37, 37.84), 6),
    }


def generate_schedules(
    rng: Random, part: WorldPart, count: int, *, clinics: list[Record], today: date, first: int
) -> list[DoctorSchedule]:
    """Generate `count` schedules numbered from `first`, one per doctor.

    The schedules are distributed round-robin over `clinics`.
    """
    names = Names(Locale.RU, seed=part.salt * 31 + first)
    low = 20_000_000 + first // EXTRA_SCHEDULE_OFFSET * 20_000_000
    snils_serials = identifiers.distinct(rng, count, *part.slice(low, low + 20_000_000))
    generated = []
    for index in range(count):
        gender = Gender.MALE if rng.random() < 0.3 else Gender.FEMALE
        code, title, minutes = rng.choice(places.SPECIALTIES)
        schedule: Record = {
            "schedule_id": f"{1_400_000 + first + part.global_index(index, 100)}",
            "doctor_snils": identifiers.snils(snils_serials[index]),
            "doctor_last_name": names.last_name(gender=gender),
            "doctor_first_name": names.first_name(gender=gender),
            "doctor_patronymic": names.patronymic(gender=gender),
            "speciality_code": code,
            "speciality_name": title,
            "organization_oid": clinics[index % len(clinics)]["oid"],
            "room": f"{rng.randrange(1, 6)}{rng.randrange(1, 30):02d}",
            "from_date": (today - timedelta(days=430)).replace(day=1),
            "to_date": today + timedelta(days=rng.randrange(60, 200)),
            "self_booking": rng.random() < 0.9,
        }
        generated.append(DoctorSchedule(schedule, minutes))
    return generated


def slots(rng: Random, doctor_schedule: DoctorSchedule, today: date) -> Iterator[Record]:
    """Generate a schedule's slots on four working days in the next two weeks. A few of them are closed."""
    days = [today + timedelta(days=ahead) for ahead in range(1, HORIZON_DAYS + 1)]
    working = sorted(rng.sample([day for day in days if day.weekday() < 5], 4))
    first = rng.choice((time(8), time(9, 30), time(12), time(14)))
    reception = rng.choice(places.RECEPTION_TYPES)
    for number in range(SLOTS_PER_SCHEDULE):
        day = working[number % 4]
        order = number // 4
        starts_at = datetime.combine(day, first, MOSCOW) + timedelta(minutes=doctor_schedule.minutes * order)
        yield {
            "schedule_id": doctor_schedule.schedule["schedule_id"],
            "starts_at": starts_at,
            "ends_at": starts_at + timedelta(minutes=doctor_schedule.minutes),
            "status": "closed" if rng.random() < 0.04 else "free",
            "reception_type": reception,
        }
