"""The records of a generated city. Each is the sample of its mapping with its own key, patient and dates."""

from collections.abc import Iterator
from dataclasses import dataclass
from datetime import date, datetime, timedelta, timezone
from functools import cache
from typing import Any, Final

from medmost.domain.record import Doc, Fields, Side
from medmost.mapping import load_mappings
from medmost.mapping.compiler import KindMapping
from medmost_stand.world.identifiers import enp, snils

MOSCOW: Final = timezone(timedelta(hours=3))
DAY: Final = 86400
HISTORY_DAYS: Final = 3 * 365
PER_PERSON: Final = {"policy": 1, "slot": 2, "visit": 3, "result": 3, "vaccination": 1}
SLOTS_PER_SCHEDULE = 300
SCHEDULES_PER_ORGANIZATION = 50
KINDS: Final = ("organization", "schedule", *PER_PERSON)
PERSONAL: Final = ("visit", "result", "vaccination")
BIRTH_DATES: Final = 15_000
LONG_HISTORY: Final = 500
"""The number of results of a chronically ill patient."""
SYLLABLES: Final = ("ба", "ве", "го", "ду", "зи", "ка", "ло", "ми", "ре", "со")


@cache
def mappings() -> dict[str, KindMapping]:
    return load_mappings()


@cache
def _sample(kind: str) -> Fields:
    mapping = mappings()[kind]
    assert mapping.rule.sample is not None
    return mapping.read(Side.EMIAS, mapping.rule.sample.emias).fields


def document(kind: str, side: Side, fields: Fields) -> Doc:
    return mappings()[kind].write(side, fields, None)


@dataclass(frozen=True)
class Population:
    """A city in which the number of each kind's records is proportional to the number of people.

    Attributes:
        today: The Unix time of the midnight from which the dates of the records are counted.
        copied: The share of the records that Gosuslugi has before the migration. It always has the policies.
    """

    people: int
    today: int
    copied: float = 0.0

    def count(self, kind: str) -> int:
        schedules = self.people * PER_PERSON["slot"] // SLOTS_PER_SCHEDULE + 1
        if kind == "organization":
            return schedules // SCHEDULES_PER_ORGANIZATION + 1
        return schedules if kind == "schedule" else self.people * PER_PERSON[kind]

    def is_linked(self, person: int) -> bool:
        """Return whether a person has consented. Three in five have."""
        return person % 5 < 3

    def links(self) -> Iterator[tuple[int, str]]:
        """Yield the account ID and policy number of each linked person."""
        return ((10**9 + n, policy_number(n)) for n in range(self.people) if self.is_linked(n))

    def patient(self, kind: str, number: int) -> int:  # noqa: ARG002  # subclasses use the kind
        """Return the person to whom a record belongs."""
        return number % self.people

    def is_synchronized(self, kind: str, number: int) -> bool:
        """Return whether the record belongs in Gosuslugi."""
        return kind not in PERSONAL or self.is_linked(self.patient(kind, number))

    def is_copied(self, kind: str, number: int) -> bool:
        """Return whether Gosuslugi has the record before the migration."""
        share = self.copied if kind in PER_PERSON else float(self.copied > 0)
        return kind == "policy" or (self.is_synchronized(kind, number) and number < share * self.count(kind))

    def modified_at(self, kind: str, number: int) -> float:
        """Return when a record last changed. The times increase with the number and end two days ago."""
        days = 12 if kind == "slot" else HISTORY_DAYS
        return self.today - DAY * (2 + days * (1 - number / self.count(kind)))

    def fields(self, kind: str, number: int) -> Fields:
        """Return the canonical fields of a record. Numbers beyond `count` are new records of today."""
        return _sample(kind) | self._own_fields(kind, number)

    def record(self, kind: str, side: Side, number: int) -> Doc:
        return document(kind, side, self.fields(kind, number))

    def _own_fields(self, kind: str, number: int) -> dict[str, Any]:
        person = self.patient(kind, number)
        organization = _oid(number % self.count("organization"))
        if kind == "organization":
            return {"oid": organization, "parent_oid": None}
        if kind == "schedule":
            return {"schedule_id": f"sch-{number}", "organization_oid": organization, "to_date": None}
        if kind == "policy":
            identity = {"policy_number": policy_number(person), "snils": snils(100_000_000 + person)}
            return identity | {"birth_date": _birth_date(person).isoformat()}
        if kind == "slot":
            schedule, position = divmod(number, SLOTS_PER_SCHEDULE)
            start = self.today + DAY * (20 + position // 24) + 8 * 3600 + 1200 * (position % 24)
            return {
                "schedule_id": f"sch-{schedule}",
                "starts_at": _time(start),
                "ends_at": _time(start + 720),
            }
        at = min(self.modified_at(kind, number), self.today) // 60 * 60
        common = {"policy_number": policy_number(person), "organization_oid": organization}
        if kind == "result":
            return common | {
                "document_id": f"doc-{number}",
                "taken_at": _time(at - DAY),
                "issued_at": _time(at),
            }
        if kind == "vaccination":
            return common | {"date": _time(at)[:10]}
        visit = {"starts_at": _time(at - 720), "ends_at": _time(at), "status": "fulfilled"}
        return common | visit | {"schedule_id": None, "cancel_reason": None}


class RealisticPopulation(Population):
    """A city with the irregularities that make synchronization expensive.

    One person in 100 gets a new policy number, and one in 1,000 is erased. One in 200 has namesakes with the
    same birth date, if the city is large enough. One result in 20 belongs to a long history, and one in 997
    has an invalid date.
    """

    def renumbered(self) -> dict[int, str]:
        """Return the new policy numbers by person. Existing records keep the old number."""
        return {n: enp(_birth_date(n), "M", 50_000 + n // BIRTH_DATES) for n in range(1, self.people, 100)}

    def erased(self) -> range:
        return range(2, self.people, 1000)

    def is_invalid(self, kind: str, number: int) -> bool:
        return kind == "result" and number % 997 == 106

    def patient(self, kind: str, number: int) -> int:
        if kind == "result" and number % 20 == 0:
            return 20 * (number // 20 % max(1, self.count(kind) // 20 // LONG_HISTORY))
        return super().patient(kind, number)

    def is_synchronized(self, kind: str, number: int) -> bool:
        return super().is_synchronized(kind, number) and not self.is_invalid(kind, number)

    def fields(self, kind: str, number: int) -> Fields:
        fields = super().fields(kind, number)
        if kind != "policy" or number % 200 == 7:
            return fields
        syllables = (SYLLABLES[int(digit)] for digit in str(number))
        return fields | {"last_name": "".join(syllables).capitalize() + "нова"}

    def record(self, kind: str, side: Side, number: int) -> Doc:
        doc = super().record(kind, side, number)
        return doc | {"issuedAt": "2025-02-30T10:00:00+03:00"} if self.is_invalid(kind, number) else doc


def _birth_date(person: int) -> date:
    return date(1955, 1, 1) + timedelta(days=person % BIRTH_DATES)


def policy_number(person: int) -> str:
    return enp(_birth_date(person), "M", person // BIRTH_DATES)


def _oid(number: int) -> str:
    return f"1.2.643.5.1.13.13.12.2.77.{10_000 + number}"


def _time(timestamp: float) -> str:
    return datetime.fromtimestamp(timestamp, MOSCOW).isoformat()
