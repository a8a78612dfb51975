"""The model of an added collection, and the generation of its records."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from datetime import date
from random import Random
from typing import Any

from medmost_stand.added.generators import Generator, Inputs
from medmost_stand.added.types import Type
from medmost_stand.data.schema import Form
from medmost_stand.world.clinics import DoctorSchedule
from medmost_stand.world.differences.entities import DIFFERING, ONLY_EMIAS, EntityBuilder, case_count, share
from medmost_stand.world.differences.roles import Roles
from medmost_stand.world.model import Body, Citizen, Entity, Record, System

OTHER: Mapping[System, System] = {"emias": "gosuslugi", "gosuslugi": "emias"}


@dataclass(frozen=True, slots=True)
class Column:
    """A field with its canonical name, its path in each system and its value generator."""

    name: str
    type: Type
    at: Mapping[System, str]
    make: Generator | None
    share: float = 1.0

    def value(self, inputs: Inputs) -> Any:
        """Generate a value, or return None to omit an optional field."""
        if self.make is None or (self.share < 1 and inputs.rng.random() >= self.share):
            return None
        return self.make(inputs)


@dataclass(frozen=True, slots=True)
class Seeding:
    """The settings for generating a collection's records."""

    per_person: float
    flow: System | None
    """The system in which records are entered, or None if they are entered in both."""
    differ: Mapping[str, System]
    """The fields that may differ between the systems, each with the system whose value wins."""


@dataclass(frozen=True, slots=True)
class AddedCollection:
    """An added collection. `kind` is its name in medmost, if the file specifies one."""

    collection: str
    kind: str | None
    forms: Mapping[System, Form]
    columns: tuple[Column, ...]
    key: tuple[str, ...]
    personal: bool
    seeding: Seeding | None

    def body(self, system: System, record: Record) -> Body:
        """Convert a canonical record to a system's format. Null values are omitted."""
        result: Body = {}
        for column in self.columns:
            value = record[column.name]
            if value is not None:
                _put(result, column.at[system], column.type.render[system](value))
        return result

    def serializer(self, system: System) -> Callable[[Record], Body]:
        """Return `body` bound to one system."""
        return lambda record: self.body(system, record)

    def entities(
        self,
        builder: EntityBuilder,
        parts: Roles,
        doctor_schedules: list[DoctorSchedule],
        people: int,
        today: date,
    ) -> list[Entity]:
        """Generate the records: in sync, one-sided, differing, unlinked, invalid and foreign."""
        if self.seeding is None:
            return []
        generator = _RecordGenerator(self, self.seeding, builder, doctor_schedules, today)
        count = max(4, round(people * self.seeding.per_person))
        entities = generator.patients(parts, count)
        if self.personal and self.seeding.flow != "gosuslugi":
            entities += generator.at_emias(parts.newcomers, share(count, 0.03), "one_sided")
            entities += generator.at_emias(parts.unlinked, share(count, 0.17), "unlinked")
        entities += generator.invalid(parts, case_count(people, 2))
        if self.seeding.flow is not None:
            other = OTHER[self.seeding.flow]
            entities += [
                builder.only(other, generator.record(parts.patients), "foreign")
                for _ in range(case_count(people, 4))
            ]
        return entities


class _RecordGenerator:
    """Generates the records of one collection, each with a unique key."""

    def __init__(
        self,
        added: AddedCollection,
        seeding: Seeding,
        builder: EntityBuilder,
        doctor_schedules: list[DoctorSchedule],
        today: date,
    ) -> None:
        self.added = added
        self.seeding = seeding
        self.builder = builder
        self.rng: Random = builder.rng
        self._doctor_schedules = doctor_schedules
        self._today = today
        self._number = 0
        self._taken: set[tuple[Any, ...]] = set()

    def inputs(self, citizens: list[Citizen]) -> Inputs:
        self._number += 1
        return Inputs(
            self.rng,
            self.rng.choice(citizens),
            self.rng.choice(self._doctor_schedules),
            self._number,
            self._today,
        )

    def record(self, citizens: list[Citizen]) -> Record:
        while True:
            inputs = self.inputs(citizens)
            result = {column.name: column.value(inputs) for column in self.added.columns}
            key = tuple(result[name] for name in self.added.key)
            if key not in self._taken:
                self._taken.add(key)
                return result

    def patients(self, parts: Roles, count: int) -> list[Entity]:
        indexes = list(range(count))
        self.rng.shuffle(indexes)
        fresh = set(indexes[: share(count, ONLY_EMIAS)])
        changed = set(indexes[len(fresh) :][: share(count, DIFFERING)]) if self.seeding.differ else set()
        entities: list[Entity] = []
        for index in range(count):
            record = self.record(parts.patients)
            if index in fresh:
                side: System = self.seeding.flow or ("emias" if index % 2 else "gosuslugi")
                entities.append(self.builder.only(side, record, "one_sided"))
            elif index in changed:
                entities.append(self.differing(record, parts.patients, len(entities)))
            else:
                entities.append(self.builder.in_sync(record))
        return entities

    def differing(self, record: Record, citizens: list[Citizen], turn: int) -> Entity:
        """Generate a record with one field that differs between the systems, if another value exists."""
        names = list(self.seeding.differ)
        name = names[turn % len(names)]
        column = next(column for column in self.added.columns if column.name == name)
        for _ in range(50):
            value = column.value(self.inputs(citizens))
            if record[name] is None:  # the winning side must have a value
                record = {**record, name: value}
            elif value != record[name]:
                return self.builder.differing(self.seeding.differ[name], record, {**record, name: value})
        return self.builder.in_sync(record)

    def at_emias(self, citizens: list[Citizen], count: int, mark: Any) -> list[Entity]:
        return [self.builder.only("emias", self.record(citizens), mark) for _ in range(count)]

    def invalid(self, parts: Roles, count: int) -> list[Entity]:
        """Generate records with an invalid value, in the system in which the collection is entered."""
        side: System = self.seeding.flow or "emias"
        breakable = [
            column
            for column in self.added.columns
            if column.type.broken is not None and column.make is not None
        ]
        column = min(breakable, key=lambda column: column.name in self.added.key, default=None)
        if column is None:
            return []
        entities = []
        for _ in range(count):
            record = self.record(parts.patients)
            overlay: Body = self.added.body(side, record)
            _put(overlay, column.at[side], column.type.broken)
            entities.append(self.builder.only(side, record, "invalid", overlay))
        return entities


def _put(body: Body, path: str, value: Any) -> None:
    *steps, last = path.split(".")
    for step in steps:
        body = body.setdefault(step, {})
    body[last] = value
