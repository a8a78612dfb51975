"""Planted differences in policies."""

from datetime import date, timedelta
from random import Random

from medmost_stand.world import people
from medmost_stand.world.differences.entities import EntityBuilder, case_count
from medmost_stand.world.differences.identities import Trap, Traps
from medmost_stand.world.differences.roles import Roles
from medmost_stand.world.formatting import domestic_phone
from medmost_stand.world.identifiers import snils
from medmost_stand.world.model import Body, Citizen, Entity, Record, System, WorldPart

INVALID_VALUES: dict[System, tuple[Body, ...]] = {
    "emias": ({"birthDate": "1985-02-31"}, {"status": "SUSPENDED"}, {"birthDate": 19850231}),
    "gosuslugi": ({"Дата рождения": "31.02.1985"}, {"Статус": "Приостановлен"}),
}


def entities(
    rng: Random,
    builder: EntityBuilder,
    citizens: list[Citizen],
    *,
    roles: Roles,
    clinics: list[Record],
    today: date,
    traps: Traps,
) -> list[Entity]:
    """Build one entity per citizen in population order, followed by the entities of any second policies."""
    role_of = _roles_by_oid(roles)
    role_counts = {"differing": 0, "conflicts": 0, "level": 0}
    unverified_count = 0
    primary: list[Entity] = []
    secondary: list[Entity] = []
    for citizen in citizens:
        role = role_of.get(citizen.oid, "level")
        if role == "conflicts":  # Simulated users never change policies without a phone number.
            citizen.phone = citizen.email = None
        record = people.policy(rng, citizen, rng.choice(clinics)["oid"], today)
        if role in role_counts:
            role_counts[role] += 1
        if role == "only_gosuslugi":
            primary.append(builder.only("gosuslugi", record, "one_sided"))
        elif role == "only_emias":
            primary.append(builder.only("emias", record, "one_sided"))
        elif role == "conflicts":
            other = conflicting(record, role_counts[role])
            primary.append(builder.differing("emias", record, other, "conflict"))
        elif role == "differing":
            primary.append(_differing(rng, builder, citizen, record, role_counts[role]))
        elif (trap := traps.by_oid.get(citizen.oid)) is not None:
            primary.append(_apply_trap(builder, record, trap))
            if trap.second is not None:
                secondary.append(builder.in_sync(trap.second(record)))
        else:
            primary.append(builder.in_sync(record))
            unverified_count += not citizen.trusted
            if not citizen.trusted and unverified_count % 40 == 1:
                _close(citizen, primary[-1])
    return primary + secondary


def _roles_by_oid(roles: Roles) -> dict[int, str]:
    names = ("only_gosuslugi", "only_emias", "conflicts", "differing")
    return {citizen.oid: name for name in names for citizen in getattr(roles, name)}


def _apply_trap(builder: EntityBuilder, record: Record, trap: Trap) -> Entity:
    record = trap.both(record)
    if trap.on_gosuslugi is not None:
        other = trap.on_gosuslugi(record)
        return builder.differing("emias", record, other, trap.mark)
    entity = builder.in_sync(record)
    if trap.overlay is not None:
        entity.overlay["gosuslugi"] = trap.overlay(record)
        entity.mark = trap.mark
    return entity


def _close(citizen: Citizen, entity: Entity) -> None:
    """Close the policy in both systems, and leave the Gosuslugi phone number in domestic format.

    The numbers are equivalent, so the record must not be written again.
    """
    entity.record["status"] = "closed"
    entity.overlay["gosuslugi"] = {"Телефон": domestic_phone(entity.record["phone"])}
    citizen.planted.append("phone-spelling")


def conflicting(record: Record, index: int) -> Record:
    """Return a copy of the record with a change in one field that requires manual resolution."""
    changes: tuple[Record, ...] = (
        {"last_name": f"{record['last_name']}-Покровская"},
        {"birth_date": record["birth_date"] - timedelta(days=1)},
        {"snils": snils(int(record["snils"][:9]) + 1)},
        {"policy_type": "2"},
        {"first_name": "Рената" if record["sex"] == "F" else "Ренат"},
        {"sex": "M" if record["sex"] == "F" else "F"},
    )
    return {**record, **changes[index % len(changes)]}


def _differing(rng: Random, builder: EntityBuilder, citizen: Citizen, record: Record, index: int) -> Entity:
    """Alternate between a newer value in EMIAS (the fields it owns) and on Gosuslugi (phone and email)."""
    if index % 2:
        return builder.differing("emias", record, outdated(rng, record, closable=not citizen.trusted))
    if record["email"] and index % 4:
        return builder.differing("gosuslugi", record, {**record, "email": None})
    return builder.differing("gosuslugi", record, {**record, "phone": f"+79{rng.randrange(10**9):09d}"})


def outdated(rng: Random, record: Record, *, closable: bool) -> Record:
    """Return the policy as it was before EMIAS changed its insurer, clinic or start date, or closed it."""
    insurers = [insurer for insurer in people.INSURERS if insurer[0] != record["insurer_code"]]
    code, name = rng.choice(insurers)
    variant = rng.randrange(4 if closable else 3)
    if variant == 0:
        return {**record, "insurer_code": code, "insurer_name": name}
    if variant == 1:
        return {**record, "valid_from": record["valid_from"] - timedelta(days=rng.randrange(30, 300))}
    if variant == 2:
        head = record["clinic_oid"].split(".0.")[0]
        moved = head if head != record["clinic_oid"] else None
        return {**record, "clinic_oid": moved}
    before = dict(record)
    record["status"] = "closed"
    return before


def invalid(
    builder: EntityBuilder, part: WorldPart, citizens: list[Citizen], clinics: list[Record], today: date
) -> list[Entity]:
    """Generate invalid policies in both systems. They have no account and no dependent records."""
    taken = {citizen.policy_number for citizen in citizens}
    generated: list[Entity] = []
    for system, overlays in INVALID_VALUES.items():
        for ordinal in range(min(case_count(len(citizens), 3), len(overlays))):
            owner = people.unregistered_person(part, len(generated), today, taken)
            owner.phone = owner.email = None
            record = people.policy(builder.rng, owner, clinics[0]["oid"], today)
            generated.append(builder.only(system, record, "invalid", overlays[ordinal]))
    return generated
