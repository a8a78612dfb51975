"""Planted differences in results and vaccinations, which are synchronized only from EMIAS to Gosuslugi."""

from datetime import date, timedelta
from decimal import Decimal
from random import Random

from medmost_stand.world import care, laboratory
from medmost_stand.world.clinics import DoctorSchedule
from medmost_stand.world.differences.entities import EntityBuilder, Stale, case_count, share
from medmost_stand.world.differences.roles import Roles
from medmost_stand.world.formatting import iso_time
from medmost_stand.world.identifiers import opaque_id
from medmost_stand.world.model import Body, Citizen, Entity, Record

INVALID_VALUES: dict[str, tuple[Body, ...]] = {
    "results": ({"status": "DRAFT"}, {"collectedAt": "2026-02-31T10:00:00+03:00"}),
    "vaccinations": ({"dateVaccination": "2025-02-31"}, {"dateVaccination": "2025-13-01"}),
}


def stale_result(rng: Random, record: Record) -> Record:
    """Return the result as it was before a value was corrected, or the status or conclusion was finalized."""
    variant = rng.randrange(3)
    if variant == 0:
        first, *rest = record["observations"]
        value = first["value"] + Decimal("1.5")
        previous = {
            **first,
            "value": value,
            "words": None,
            "flag": laboratory.flag(value, first["low"], first["high"]),
        }
        return {**record, "observations": [previous, *rest]}
    if variant == 1 and record["status"] == "final":
        return {**record, "status": "preliminary"}
    return {**record, "conclusion": "Заключение уточняется."}


def stale_vaccination(rng: Random, record: Record) -> Record:
    """Return the vaccination as it was before the batch number or the reaction was corrected."""
    if rng.random() < 0.5:
        return {**record, "series": f"{record['series']}-1"}
    return {**record, "reaction": "наблюдение не закончено"}


def personal(builder: EntityBuilder, records: list[Record], roles: Roles, stale: Stale) -> list[Entity]:
    """Build the entities for results or vaccinations.

    Patients' records are divided into new, changed and synchronized ones. The records of newcomers and
    unlinked people exist only in EMIAS.
    """
    role_of = _roles_by_policy(roles)
    patient_records = [record for record in records if role_of[record["policy_number"]] == "patients"]
    entities = builder.one_way(patient_records, stale)
    for record in records:
        if (role := role_of[record["policy_number"]]) != "patients":
            entities.append(builder.only("emias", record, "unlinked" if role == "unlinked" else "one_sided"))
    return entities


def _roles_by_policy(roles: Roles) -> dict[str, str]:
    return {
        citizen.policy_number: role
        for role in ("patients", "newcomers", "unlinked")
        for citizen in getattr(roles, role)
    }


def results(
    builder: EntityBuilder,
    citizens: list[Citizen],
    roles: Roles,
    *,
    doctor_schedules: list[DoctorSchedule],
    today: date,
    id_salt: tuple[int, int],
) -> list[Entity]:
    """Generate one result per entry of `citizens`, plus foreign and invalid ones.

    `id_salt` is `(people, seed)`.
    """
    rng = builder.rng
    people = id_salt[0]

    def document(citizen: Citizen, number: int) -> Record:
        document_id = opaque_id("emias", "document", *id_salt, number)
        taken_at = care.random_past_time(rng, today, 5, 400)
        issued_at = taken_at + timedelta(days=rng.randrange(0, 4), minutes=rng.randrange(20, 50))
        return care.result(
            rng,
            document_id,
            citizen.policy_number,
            doctor_schedule=rng.choice(doctor_schedules),
            taken_at=taken_at,
            issued_at=issued_at,
        )

    entities = personal(
        builder, [document(citizen, index) for index, citizen in enumerate(citizens)], roles, stale_result
    )
    in_sync = [entity for entity in entities if entity.mark == "level"]
    for entity in in_sync[: share(len(in_sync), 0.01)]:  # The same time, with the offset as `+0300`.
        entity.overlay["emias"] = {
            "issuedAt": (iso_time(entity.record["issued_at"]) or "").replace("+03:00", "+0300")
        }
    for ordinal in range(case_count(people, 4)):
        record = document(rng.choice(roles.patients), len(citizens) + ordinal)
        entities.append(builder.only("gosuslugi", record, "foreign"))
    for ordinal, overlay in enumerate(INVALID_VALUES["results"][: case_count(people, 2)]):
        record = document(rng.choice(roles.patients), len(citizens) + 100 + ordinal)
        entities.append(builder.only("emias", record, "invalid", overlay))
    return entities


def vaccinations(
    builder: EntityBuilder,
    citizens: list[Citizen],
    roles: Roles,
    *,
    doctor_schedules: list[DoctorSchedule],
    today: date,
    people: int,
) -> list[Entity]:
    """Generate one vaccination per entry of `citizens`, plus foreign and invalid ones, with unique keys."""
    rng = builder.rng
    yesterday = today - timedelta(days=1)
    taken: set[tuple[object, ...]] = set()

    def vaccination(citizen: Citizen) -> Record:
        while True:
            record = care.vaccination(
                rng, citizen.policy_number, citizen.birth_date, rng.choice(doctor_schedules), yesterday
            )
            key = (citizen.policy_number, record["infection"], record["date"], record["dose"])
            if key not in taken:
                taken.add(key)
                return record

    entities = personal(builder, [vaccination(citizen) for citizen in citizens], roles, stale_vaccination)
    for _ in range(case_count(people, 4)):
        entities.append(builder.only("gosuslugi", vaccination(rng.choice(roles.patients)), "foreign"))
    for overlay in INVALID_VALUES["vaccinations"][: case_count(people, 2)]:
        entities.append(builder.only("emias", vaccination(rng.choice(roles.patients)), "invalid", overlay))
    return entities
