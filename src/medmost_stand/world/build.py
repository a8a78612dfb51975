"""Assembly of a complete world. The same arguments produce the same world in any process."""

from collections.abc import Callable, Iterator, Sequence
from datetime import date
from random import Random
from typing import Any, Protocol

from medmost_stand.world import clinics, orders, wire
from medmost_stand.world.differences import bookings, clinical, identities, policies, schedules
from medmost_stand.world.differences.entities import EntityBuilder, case_count, share
from medmost_stand.world.differences.roles import Roles, assign_roles
from medmost_stand.world.fast_random import FastRandom
from medmost_stand.world.identifiers import opaque_ids
from medmost_stand.world.model import (
    PART_SIZE,
    SYSTEMS,
    Body,
    Citizen,
    Entity,
    Record,
    Seed,
    System,
    World,
    WorldPart,
)
from medmost_stand.world.people import population
from medmost_stand.world.visits import VisitScheduler

MIN_PEOPLE = 10
"""The minimum population that allows one difference of each type to be planted."""
MAX_SINGLE_PART_PEOPLE = 10_000
MAX_PEOPLE = 1_000_000
"""The largest population that is generated as one part, and the largest supported population."""


class EntityBuilderFactory:
    """A factory of entity builders.

    Each collection has its own random generator, so collections do not affect each other.
    """

    def __init__(self, seed: int, today: date) -> None:
        self.seed = seed
        self.today = today

    def make(self, name: str) -> EntityBuilder:
        """Return a new builder that is seeded for this name."""
        return EntityBuilder(FastRandom(f"{self.seed}/{name}"), self.today)


class CustomCollection(Protocol):
    """A collection that a file defines in addition to the eight built-in ones. See `medmost_stand.added`."""

    @property
    def collection(self) -> str: ...

    def entities(
        self,
        builder: EntityBuilder,
        roles: Roles,
        doctor_schedules: list[clinics.DoctorSchedule],
        people: int,
        today: date,
    ) -> list[Entity]: ...

    def serializer(self, system: System) -> Callable[[Record], Body]: ...


def build_world(
    people: int, seed: int, today: date, added: Sequence[CustomCollection] = (), *, ambiguous: bool = False
) -> World:
    """Generate both systems' records for `people` citizens, as of the start of `today` in Moscow.

    Only verified citizens have visits, results, vaccinations and requests on Gosuslugi. Those of unverified
    citizens exist only in EMIAS and are counted only as `unlinked` (see `World`). Slots start tomorrow. The
    population is the same for every `today` in a calendar year. `ambiguous` plants policy numbers that
    belong to a different person in each system.

    Raises:
        ValueError: `people` is less than `MIN_PEOPLE` or greater than `MAX_PEOPLE`.
    """
    parts = stream_world(people, seed, today, added, ambiguous=ambiguous)
    world = next(parts)
    for part in parts:
        world.join(part)
    return world


def stream_world(
    people: int, seed: int, today: date, added: Sequence[CustomCollection] = (), *, ambiguous: bool = False
) -> Iterator[World]:
    """Generate the same world as `build_world` one part at a time, so that memory use stays bounded.

    A population of up to `MAX_SINGLE_PART_PEOPLE` is one part. A larger one is split into parts of at most
    `PART_SIZE` people. Each part has its own clinics, doctors and differences, and never refers to another
    part.

    Raises:
        ValueError: `people` is out of range. This is raised by the call, not during iteration.
    """
    return (
        part_world(count, people, part, today, added, ambiguous=ambiguous)
        for count, part in parts_of(people, seed)
    )


def parts_of(people: int, seed: int) -> list[tuple[int, WorldPart]]:
    """Return the population size and the descriptor of each part of a world.

    Raises:
        ValueError: `people` is out of range.
    """
    if people < MIN_PEOPLE:
        raise ValueError(f"a world needs at least {MIN_PEOPLE} people, not {people}")
    if people > MAX_PEOPLE:
        raise ValueError(f"a world has at most {MAX_PEOPLE} people, not {people}")
    total = 1 if people <= MAX_SINGLE_PART_PEOPLE else -(-people // PART_SIZE)
    return [
        (people // total + (number < people % total), WorldPart(seed, number, total))
        for number in range(total)
    ]


def part_world(
    count: int,
    people: int,
    part: WorldPart,
    today: date,
    added: Sequence[CustomCollection] = (),
    *,
    ambiguous: bool = False,
) -> World:
    """Generate one part with `count` of the world's `people`, independently of all other parts."""
    citizens = population(count, part, today)
    entities = _build_entities(citizens, part, today, added, ambiguous=ambiguous)
    world = World(citizens, {}, {}, {system: {} for system in SYSTEMS})
    serializers = {name: by_system.__getitem__ for name, by_system in SERIALIZERS.items()} | {
        extra.collection: extra.serializer for extra in added
    }
    for collection in entities:
        for system in SYSTEMS:
            seeds, planted = _seeds(
                entities[collection],
                system,
                collection,
                id_salt=(people, part.salt),
                part=part,
                serialize=serializers[collection](system),
            )
            (world.gosuslugi if system == "gosuslugi" else world.emias)[collection] = seeds
            world.planted[system][collection] = planted
    return world


def _build_entities(
    citizens: list[Citizen],
    part: WorldPart,
    today: date,
    added: Sequence[CustomCollection],
    *,
    ambiguous: bool,
) -> dict[str, list[Entity]]:
    count = len(citizens)
    seed = part.salt
    builders = EntityBuilderFactory(seed, today)
    roles = assign_roles(builders.make("cast").rng, citizens)
    planted_traps = identities.plant(
        builders.make("traps").rng, citizens, roles, part, today, ambiguous=ambiguous
    )
    builder = builders.make("organizations")
    organizations = clinics.organizations(builder.rng, max(6, round(count * 0.027)), part)
    entities = {"organizations": schedules.organizations(builder, organizations, count, part)}
    builder = builders.make("policies")
    entities["policies"] = policies.entities(
        builder.rng, builder, citizens, roles=roles, clinics=organizations, today=today, traps=planted_traps
    )
    entities["policies"] += policies.invalid(builder, part, citizens, organizations, today)
    builder = builders.make("schedules")
    schedule_count = max(9, round(count * 0.072))
    doctor_schedules = clinics.generate_schedules(
        builder.rng, part, schedule_count, clinics=organizations, today=today, first=0
    )
    branches = [
        entity.record for entity in entities["organizations"] if entity.mark == "one_sided"
    ] + organizations
    extra = share(schedule_count, 0.11)
    new_schedules = clinics.generate_schedules(
        builder.rng, part, extra, clinics=branches, today=today, first=clinics.EXTRA_SCHEDULE_OFFSET
    )
    planted_schedules = clinics.generate_schedules(
        builder.rng,
        part,
        2 * case_count(count, 4),
        clinics=organizations,
        today=today,
        first=2 * clinics.EXTRA_SCHEDULE_OFFSET,
    )
    entities["schedules"] = schedules.schedules(
        builder, doctor_schedules, new_schedules, planted_schedules, count
    )
    builder = builders.make("slots")
    grid = [
        slot
        for doctor_schedule in doctor_schedules
        for slot in clinics.slots(builder.rng, doctor_schedule, today)
    ]
    free = [slot for slot in grid if slot["status"] == "free"]
    builder.rng.shuffle(free)
    new_slots = [free.pop() for _ in range(share(len(grid), 0.03))]
    # Visits must occupy their slots before the slot differences are generated.
    visit_builder = builders.make("visits")
    booking_generator = bookings.VisitGenerator(
        visit_builder, VisitScheduler(visit_builder.rng, doctor_schedules, free, today), roles, count
    )
    entities["visits"] = booking_generator.entities()
    double_booked = {(visit["schedule_id"], visit["starts_at"]) for visit in booking_generator.double_booked}
    taken = [slot for slot in grid if (slot["schedule_id"], slot["starts_at"]) in double_booked]
    new_schedule_slots = [
        slot
        for doctor_schedule in new_schedules
        for slot in clinics.slots(builder.rng, doctor_schedule, today)
    ]
    entities["slots"] = schedules.slots(
        builder,
        grid + new_schedule_slots,
        new_slots + new_schedule_slots,
        double_booked=taken,
        people=count,
        doctor_schedule=doctor_schedules[0],
    )
    entities |= _clinical_records(builders, roles, doctor_schedules, count)
    entities["requests"] = bookings.requests(builders.make("requests"), roles, count, part, today)
    for addition in added:
        entities[addition.collection] = addition.entities(
            builders.make(addition.collection), roles, doctor_schedules, count, today
        )
    return entities


def _clinical_records(
    builders: EntityBuilderFactory, roles: Roles, doctor_schedules: list[clinics.DoctorSchedule], count: int
) -> dict[str, list[Entity]]:
    """Generate one result and 1.2 vaccinations per person."""
    builder = builders.make("results")
    patients = _choose_patients(builder.rng, roles, count)
    results = clinical.results(
        builder,
        patients,
        roles,
        doctor_schedules=doctor_schedules,
        today=builders.today,
        id_salt=(count, builders.seed),
    )
    builder = builders.make("vaccinations")
    patients = _choose_patients(builder.rng, roles, round(count * 1.2))
    return {
        "results": results,
        "vaccinations": clinical.vaccinations(
            builder, patients, roles, doctor_schedules=doctor_schedules, today=builders.today, people=count
        ),
    }


def _choose_patients(rng: Random, roles: Roles, count: int) -> list[Citizen]:
    """Choose the owners of `count` records.

    Most are patients, but there is at least one newcomer and one unlinked person.
    """
    newcomers = share(count, 0.03)
    unlinked = share(count, 0.17)
    citizens = [rng.choice(roles.newcomers) for _ in range(newcomers)]
    citizens += [rng.choice(roles.unlinked) for _ in range(unlinked)]
    citizens += [rng.choice(roles.patients) for _ in range(count - newcomers - unlinked)]
    return citizens


SERIALIZERS: dict[str, dict[System, Callable[[Record], Body]]] = {
    "policies": {"emias": wire.policies_emias, "gosuslugi": wire.policies_gosuslugi},
    "organizations": {"emias": wire.organizations_emias, "gosuslugi": wire.organizations_gosuslugi},
    "schedules": {"emias": wire.schedules_emias, "gosuslugi": wire.schedules_gosuslugi},
    "slots": {"emias": wire.slots_emias, "gosuslugi": wire.slots_gosuslugi},
    "visits": {"emias": wire.visits_emias, "gosuslugi": wire.visits_gosuslugi},
    "results": {"emias": wire.results_emias, "gosuslugi": wire.results_gosuslugi},
    "vaccinations": {"emias": wire.vaccinations_emias, "gosuslugi": wire.vaccinations_gosuslugi},
    "requests": {"emias": orders.emias, "gosuslugi": orders.gosuslugi},
}
LISTED_MARKS = ("conflict", "overruled", "invalid", "foreign", "rejected", "ambiguous", "respelt")
"""The marks for which `World.planted` lists record IDs. The other marks are only counted."""

EMPTY_STRING_FIELDS = {
    "policies": ("Действует до", "Отчество"),
    "organizations": ("Головная организация",),
    "visits": ("Причина отмены", "Комментарий"),
    "results": ("Заключение", "Ссылка"),
    "vaccinations": ("Реакция",),
}
"""Optional fields that some portal forms submit as an empty string instead of omitting them."""


def _seeds(
    entities: list[Entity],
    system: System,
    collection: str,
    *,
    id_salt: tuple[int, int],
    part: WorldPart,
    serialize: Callable[[Record], Body],
) -> tuple[list[Seed], dict[str, Any]]:
    planted: dict[str, Any] = {mark: [] for mark in LISTED_MARKS}
    planted |= {"one_sided": 0, "differing": 0, "writes": 0, "unlinked": 0, "recalled": 0, "cleared": 0}
    id_for = opaque_ids(system, *id_salt, collection)
    extra_fields_for = _system_only_fields(system, collection, part)
    empty = dict.fromkeys(EMPTY_STRING_FIELDS.get(collection, ()), "") if system == "gosuslugi" else {}
    is_order = system == "gosuslugi" and collection == "requests"
    seeds = []
    for index, entity in enumerate(entities):
        record = entity.at.get(system)
        if entity.mark != "level":
            _count(planted, entity, system, here=record is not None)
        if collection == "results" and entity.at.get("emias", {}).get("status") == "cancelled":
            _count_canceled_result(planted, entity, system)
        if record is None:
            continue
        body = serialize(record)
        if empty and index % 4 == 1:
            body = empty | body
        body.update(extra_fields_for(index))
        if system in entity.overlay:
            body.update(entity.overlay[system])
        record_id = str(record["order_id"]) if is_order else id_for(index)
        seeds.append(Seed(record_id, body, entity.changed_at[system]))
        if entity.mark in LISTED_MARKS:
            planted[entity.mark].append(record_id)
    return seeds, planted


def _count(planted: dict[str, Any], entity: Entity, system: System, *, here: bool) -> None:
    if entity.mark == "differing":
        planted["differing"] += 1
        planted["writes"] += entity.ahead not in (system, None)
    elif entity.mark == "overruled":  # a canceled portal record cannot return, so it is deleted and created
        planted["differing"] += 1
        planted["writes"] += 2 * (system == "gosuslugi")
    elif entity.mark == "one_sided":
        planted["one_sided" if here else "writes"] += 1
    elif entity.mark == "rejected":
        planted["one_sided"] += here
        planted["writes"] += here
    elif entity.mark == "unlinked":
        planted["unlinked"] += here


def _count_canceled_result(planted: dict[str, Any], entity: Entity, system: System) -> None:
    """Count a canceled result, which gets no first copy, and whose existing copy loses its values."""
    if entity.mark == "one_sided":
        planted["recalled"] += 1
        planted["writes"] -= system == "gosuslugi"
    elif entity.mark == "level":
        planted["cleared"] += 1
        planted["writes"] += system == "gosuslugi"


def _system_only_fields(system: System, collection: str, part: WorldPart) -> Callable[[int], Body]:
    """Return a generator of fields that exist only in this system. medmost's writes must preserve them."""
    first = part.global_index(0, 100 * PART_SIZE)
    if system == "gosuslugi":
        if collection == "requests":
            return lambda _: {}
        return lambda index: {} if index % 3 else {"Примечание портала": f"запись № {first + index + 1}"}
    ehr = opaque_ids("emias", collection, "ehr")
    if collection in ("organizations", "schedules", "visits"):
        return lambda index: {"ehrId": ehr(first + index), "addressPointId": 10_000_000 + first + index}
    return lambda index: {"ehrId": ehr(first + index)}
