"""Generation of laboratory results, diagnostic results and vaccinations as system-neutral records."""

from datetime import date, datetime, time, timedelta
from random import Random

from medmost_stand.world import laboratory
from medmost_stand.world.clinics import DoctorSchedule
from medmost_stand.world.model import MOSCOW, Record

CALENDAR = (
    # Infection, vaccine, minimum and maximum age in years, and doses. Abridged from order 1122н. The codes
    # are in OFFICIAL_CODES.
    ("Туберкулёз", "БЦЖ-М", 0, 7, 1),
    ("Гепатит B", "Регевак В", 0, 55, 3),
    ("Пневмококковая инфекция", "Превенар 13", 0, 5, 3),
    ("Коклюш, дифтерия, столбняк", "АКДС", 0, 6, 4),
    ("Полиомиелит", "Полимилекс", 0, 6, 5),
    ("Корь, краснуха, паротит", "Вактривир", 1, 18, 2),
    ("Дифтерия, столбняк", "АДС-М", 7, 95, 4),
    ("Корь", "Вакцина коревая живая", 18, 55, 2),
    ("Краснуха", "Вакцина против краснухи", 18, 25, 1),
    ("Грипп", "Ультрикс Квадри", 1, 95, 1),
    ("Грипп", "Совигрипп", 6, 95, 1),
    ("Коронавирусная инфекция COVID-19", "Гам-КОВИД-Вак", 18, 95, 2),
    ("Клещевой энцефалит", "Клещ-Э-Вак", 3, 80, 3),
)
OFFICIAL_CODES = {
    # Vaccine: (its code in НСИ 1.2.643.5.1.13.13.11.1078, group code in 1.2.643.5.1.13.13.99.2.848).
    "БЦЖ-М": ("11135", "1"),
    "Регевак В": ("10211", "6"),
    "Превенар 13": ("11126", "10"),
    "АКДС": ("255", "4"),
    "Полимилекс": ("11130", "5"),
    "Вактривир": ("11081", "7"),
    "АДС-М": ("57", "60"),
    "Вакцина коревая живая": ("11070", "43"),
    "Вакцина против краснухи": ("297", "44"),
    "Ультрикс Квадри": ("11050", "9"),
    "Совигрипп": ("11036", "9"),
    "Гам-КОВИД-Вак": ("11088", "27"),
    "Клещ-Э-Вак": ("275", "17"),
}
THERAPIST = "110"
"""The position code of a district general practitioner in НСИ 1.2.643.5.1.13.13.11.1002."""
_BY_DAYS = tuple(
    (infection, vaccine, int(min_age * 365.25) + 1, int(max_age * 365.25), doses)
    for infection, vaccine, min_age, max_age, doses in CALENDAR
)
REACTIONS = ("без реакции", "без реакции", "без реакции", "слабая местная", "гиперемия до 5 мм")


def random_past_time(rng: Random, today: date, min_days: int, max_days: int) -> datetime:
    """Return a Moscow time during working hours, `min_days` to `max_days` ago, in whole minutes."""
    day = today - timedelta(days=rng.randint(min_days, max_days))
    return datetime.combine(day, time(rng.randrange(8, 19), rng.randrange(60)), MOSCOW)


def result(
    rng: Random,
    document_id: str,
    policy_number: str,
    *,
    doctor_schedule: DoctorSchedule,
    taken_at: datetime,
    issued_at: datetime,
) -> Record:
    """Generate a laboratory or diagnostic result issued by the doctor of `doctor_schedule`."""
    status = "preliminary" if rng.random() < 0.05 else "cancelled" if rng.random() < 0.02 else "final"
    has_page = rng.random() < 0.7
    return {
        "document_id": document_id,
        "policy_number": policy_number,
        **laboratory.document(rng),
        "status": status,
        "taken_at": taken_at,
        "issued_at": issued_at,
        "organization_oid": doctor_schedule.schedule["organization_oid"],
        "doctor_name": doctor_schedule.doctor_fio,
        **doctor_schedule.doctor,
        "document_url": f"https://docs.emias.example/{document_id}" if has_page else None,
    }


ADULT_AGE_DAYS = 18 * 365
"""The age from which a dose is labeled as a revaccination (RV)."""


def vaccination(
    rng: Random,
    policy_number: str,
    birth_date: date,
    doctor_schedule: DoctorSchedule,
    last_day: date,
    *,
    days: int = 3000,
) -> Record:
    """Generate an age-appropriate vaccination from the national schedule, up to `days` before `last_day`."""
    age = max(1, (last_day - birth_date).days)
    candidates = []
    since = age - days
    for infection, vaccine, min_age, max_age, doses in _BY_DAYS:
        latest = min(age, max_age)
        earliest = max(since, min_age)
        if latest >= earliest:
            candidates.append((infection, vaccine, earliest, latest, doses))
    infection, vaccine, earliest, latest, doses = rng.choice(candidates)
    day = birth_date + timedelta(days=rng.randint(earliest, latest))
    dose = rng.randint(1, doses)
    vaccine_code, group_code = OFFICIAL_CODES[vaccine]
    return {
        "policy_number": policy_number,
        "infection": infection,
        "date": day,
        # Some clinics write the dose as V1 or RV1.
        "dose": f"{'V' if age < ADULT_AGE_DAYS else 'RV'}{dose}" if day.day % 10 == 0 else dose,
        "vaccine": vaccine,
        "series": f"{rng.choice('АБВГДЕ')}{rng.randrange(10, 99)}-{rng.randrange(100, 9999):04d}",
        "organization_oid": doctor_schedule.schedule["organization_oid"],
        "reaction": rng.choice(REACTIONS) if rng.random() < 0.8 else None,
        **doctor_schedule.doctor,
        "doctor_post": THERAPIST,
        "vaccine_code": vaccine_code,
        "group_code": group_code,
        "case_number": f"{day:%y%m%d}-{policy_number[-4:]}",
        "card_number": f"АК-{policy_number[-6:]}",
    }
