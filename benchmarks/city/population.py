"""The records of a generated city. Each is the sample of its mapping with its own key, patient and dates."""

from __future__ import annotations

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
SLOTS_PER_SCHEDULE, SCHEDULES_PER_ORGANIZATION = 300, 50
KINDS: Final = ("organization", "schedule", *PER_PERSON)
PERSONAL: Final = ("visit", "result", "vaccination")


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
        return ((10**9 + n, _policy_number(n)) for n in range(self.people) if self.is_linked(n))

    def is_synchronized(self, kind: str, number: int) -> bool:
        """Return whether the record belongs in Gosuslugi."""
        return kind not in PERSONAL or self.is_linked(number % self.people)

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

    def _own_fields(self, kind: str, number: int) -> dict[str, Any]:
        person, organization = number % self.people, _oid(number % self.count("organization"))
        if kind == "organization":
            return {"oid": organization, "parent_oid": None}
        if kind == "schedule":
            return {"schedule_id": f"sch-{number}", "organization_oid": organization}
        if kind == "policy":
            identity = {"policy_number": _policy_number(person), "snils": snils(100_000_000 + person)}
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
        common = {"policy_number": _policy_number(person), "organization_oid": organization}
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


def _birth_date(person: int) -> date:
    return date(1955, 1, 1) + timedelta(days=person % 15_000)


def _policy_number(person: int) -> str:
    return enp(_birth_date(person), "M", person // 15_000)


def _oid(number: int) -> str:
    return f"1.2.643.5.1.13.13.12.2.77.{10_000 + number}"


def _time(timestamp: float) -> str:
    return datetime.fromtimestamp(timestamp, MOSCOW).isoformat()
