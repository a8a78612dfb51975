"""The data model of a synthetic world, before it is stored in either system."""

from dataclasses import dataclass, field
from datetime import date, datetime, timedelta, timezone
from hashlib import blake2b
from typing import Any, Literal

MOSCOW = timezone(timedelta(hours=3), "MSK")
"""Moscow time, which has been +03:00 since October 26, 2014. No generated timestamp is older."""

System = Literal["gosuslugi", "emias"]
SYSTEMS: tuple[System, System] = ("gosuslugi", "emias")
COLLECTIONS = (
    "policies",
    "organizations",
    "schedules",
    "slots",
    "visits",
    "results",
    "vaccinations",
    "requests",
)
PERSONAL = frozenset({"visits", "results", "vaccinations", "requests"})

PART_SIZE = 1000
"""The maximum population of one part of a world that is too large to generate at once."""


@dataclass(frozen=True, slots=True)
class WorldPart:
    """One part of a large world, with its own seed and its own identifier ranges.

    A small world has a single part, which uses the full range of every identifier.
    """

    seed: int
    number: int = 0
    of: int = 1

    @property
    def salt(self) -> int:
        """The seed for all random values in this part."""
        if self.of == 1:
            return self.seed
        return int.from_bytes(blake2b(f"{self.seed}/part/{self.number}".encode(), digest_size=7).digest())

    def slice(self, low: int, high: int) -> tuple[int, int]:
        """Return this part's subrange of `[low, high)`."""
        width = (high - low) // self.of
        return low + self.number * width, low + (self.number + 1) * width

    def serial(self, value: int, size: int) -> int:
        """Map a value below `size // of` to a number below `size` that no other part uses."""
        return (value * self.of + self.number) % size

    def global_index(self, index: int, size: int = PART_SIZE) -> int:
        """Convert an index in this part to a world-wide index, given at most `size` items per part."""
        return self.number * size + index


Record = dict[str, Any]
"""A system-neutral record with canonical field names and Python values. Missing values are `None`."""
Body = dict[str, Any]
"""A record in the wire format of one system."""


@dataclass(slots=True)
class Seed:
    """An initial record of one system.

    `body` is in wire format, without the system's ID, version, modification time and origin ID. Seeds are
    stored without validation, because the planted invalid records would fail the rules that apply to all
    later writes.
    """

    id: str
    body: Body
    changed_at: datetime


@dataclass(frozen=True, slots=True)
class EsiaCredentials:
    """The credentials of an ESIA account."""

    oid: int
    login: str
    password: str


@dataclass(slots=True)
class Citizen:
    """A synthetic person with an ESIA account.

    `trusted` means that the account is verified. Only verified citizens have personal records on Gosuslugi.
    `planted` lists the test cases planted on this person, such as `policy-conflict`.
    """

    oid: int
    login: str
    password: str
    trusted: bool
    policy_number: str
    last_name: str
    first_name: str
    patronymic: str | None
    birth_date: date
    sex: Literal["M", "F"]
    snils: str | None
    phone: str | None
    email: str | None
    planted: list[str] = field(default_factory=list)
    parent_oid: int | None = None
    """For a child, the OID of the parent's account."""
    second_account: EsiaCredentials | None = None
    """A newer account of the same person, with a different OID and the same documents."""


@dataclass(slots=True)
class World:
    """The contents of both systems before the initial synchronization.

    `planted[system][collection]` describes what a correct synchronization must find:

    * `conflict`, `invalid`, `foreign`, `rejected`, `ambiguous`: record IDs in that system. Conflicts and
      ambiguous policies (two people with one number) are listed for both systems. Ambiguous policies are
      planted only on request.
    * `respelt`: IDs of records with an equivalent spelling, such as a name in uppercase. They are planted
      together with the ambiguous policies.
    * `one_sided`: the number of records that exist only in this system and must be synchronized. It covers
      linked people and non-personal data, and includes rejected visits but not invalid or foreign records.
    * `differing`: the number of pairs that one write synchronizes. It is the same for both systems.
    * `recalled`: the number of `one_sided` results that are canceled, and need no write.
    * `cleared`: the number of canceled results that are equal in both systems. Their copies need a write.
    * `writes`: the number of successful writes that this system must receive, one per difference.
    * `unlinked`: the number of records of unverified citizens. They never leave EMIAS and are not included
      in any other count.
    """

    citizens: list[Citizen]
    gosuslugi: dict[str, list[Seed]]
    emias: dict[str, list[Seed]]
    planted: dict[str, dict[str, dict[str, Any]]]

    def join(self, part: World) -> None:
        """Merge another part of the same world into this one."""
        self.citizens += part.citizens
        for target, source in ((self.gosuslugi, part.gosuslugi), (self.emias, part.emias)):
            for collection, seeds in source.items():
                target[collection] += seeds
        for system, collections in part.planted.items():
            for collection, counts in collections.items():
                totals = self.planted[system][collection]
                for name in counts:
                    totals[name] += counts[name]


Mark = Literal[
    "level",
    "one_sided",
    "differing",
    "conflict",
    "overruled",
    "invalid",
    "foreign",
    "rejected",
    "unlinked",
    "ambiguous",
    "respelt",
]


@dataclass(slots=True)
class Entity:
    """One entity, with its record in each system that has it.

    `overlay` contains wire fields that override the serialized body, such as an invalid date, an unknown
    code or an equivalent spelling. `ahead` is the system whose value must be propagated if the two differ.
    """

    at: dict[System, Record]
    changed_at: dict[System, datetime]
    mark: Mark = "level"
    ahead: System | None = None
    overlay: dict[System, Body] = field(default_factory=dict)

    @property
    def record(self) -> Record:
        """The authoritative record: the one in EMIAS if it exists, otherwise the one on Gosuslugi."""
        return self.at["emias"] if "emias" in self.at else self.at["gosuslugi"]
