"""Test cases that break naive patient matching, such as namesakes, twins, missing SNILS and homoglyphs.

Each case is called a trap. It is planted once per world (or per part of a large world) and appears as a
label on the citizen in `/stand/people`. Most traps are equal in both systems and must stay equal. Those in
`CONTESTED` differ in a field that requires manual resolution. Those in `AMBIGUOUS` are two people with one
policy number. A world with ambiguous traps also has a name that one system stores in uppercase, which is
equivalent but fails an exact comparison.
"""

import unicodedata
from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import date, timedelta
from random import Random

from medmost_stand.world.differences.roles import Roles
from medmost_stand.world.identifiers import snils
from medmost_stand.world.model import Body, Citizen, EsiaCredentials, Mark, Record, WorldPart
from medmost_stand.world.people import renumber

MIN_PEOPLE = 100
"""Smaller worlds have no traps, because all their citizens are needed for other roles."""
SECOND_ACCOUNT_OID_OFFSET = 500_000_000
"""The difference between the OIDs of a person's first and second accounts."""
_LATIN = str.maketrans("АВЕКМНОРСТХаеорсху", "ABEKMHOPCTXaeopcxy")
Change = Callable[[Record], Record]


def _unchanged(record: Record) -> Record:
    return record


@dataclass(slots=True)
class Trap:
    """The changes that a trap applies to one citizen's policy.

    `both` is applied to both systems, and then `on_gosuslugi` to Gosuslugi only. `overlay` overrides the
    formatting of fields on Gosuslugi.
    """

    label: str
    both: Change = _unchanged
    on_gosuslugi: Change | None = None
    overlay: Callable[[Record], Body] | None = None
    mark: Mark = "level"
    second: Change | None = None  # Builds a second policy for the same person.


@dataclass(slots=True)
class Traps:
    """The traps planted in one part, by the citizen's OID."""

    by_oid: dict[int, Trap] = field(default_factory=dict)


def plant(
    rng: Random, citizens: list[Citizen], roles: Roles, part: WorldPart, today: date, *, ambiguous: bool
) -> Traps:
    """Plant each trap on a citizen who has no other role.

    Citizens who must not have other records are removed from `roles.unlinked`.
    """
    traps = Traps()
    if len(citizens) < MIN_PEOPLE:
        return traps
    groups = (roles.only_gosuslugi, roles.only_emias, roles.conflicts, roles.differing)
    taken = {person.oid for group in groups for person in group}
    numbers = {person.policy_number for person in citizens}
    linked, unlinked = (
        _TrapPlanter(
            rng,
            [person for person in pool if person.oid not in taken and not person.planted],
            numbers,
            part,
            traps.by_oid,
        )
        for pool in (roles.patients, roles.unlinked)
    )
    linked.plant_identity_traps(today, unlinked.take())
    linked.plant_spelling_traps()
    linked.plant_second_account()
    changes = CONTESTED | (AMBIGUOUS if ambiguous else {})
    for label, change in changes.items():
        citizen = unlinked.take()
        roles.unlinked.remove(citizen)  # A disputed policy has no dependent records.
        citizen.phone = citizen.email = None  # Simulated users skip policies without a phone number.
        mark: Mark = "ambiguous" if label in AMBIGUOUS else "conflict"
        unlinked.put(citizen, Trap(label, on_gosuslugi=change, mark=mark))
    if ambiguous:
        unlinked.put(unlinked.take(), Trap("capitals", overlay=_uppercase, mark="respelt"))
    return traps


@dataclass(slots=True)
class _TrapPlanter:
    rng: Random
    available: list[Citizen]
    numbers: set[str]
    part: WorldPart
    planted: dict[int, Trap]

    def __post_init__(self) -> None:
        self.rng.shuffle(self.available)

    def take(self, predicate: Callable[[Citizen], bool] = lambda _: True) -> Citizen:
        """Remove and return an available citizen, preferring one who satisfies `predicate`."""
        citizen = next((candidate for candidate in self.available if predicate(candidate)), self.available[0])
        self.available.remove(citizen)
        return citizen

    def put(self, citizen: Citizen, trap: Trap) -> None:
        citizen.planted.append(trap.label)
        self.planted[citizen.oid] = trap

    def plant_identity_traps(self, today: date, newborn: Citizen) -> None:
        """Plant the traps that involve relationships between people and their identifiers."""
        original = self.take()
        namesake = self.take(lambda candidate: candidate.sex == original.sex)
        for name in ("last_name", "first_name", "patronymic", "sex", "birth_date"):
            setattr(namesake, name, getattr(original, name))
        renumber(self.rng, namesake, self.numbers, self.part)
        for candidate in (original, namesake):
            self.put(candidate, Trap("namesake"))
        first = self.take()
        second = self.take(
            lambda candidate: candidate.sex == first.sex and candidate.first_name != first.first_name
        )
        second.last_name = first.last_name
        second.patronymic = first.patronymic
        second.sex = first.sex
        second.birth_date = first.birth_date
        second.phone = first.phone
        renumber(self.rng, second, self.numbers, self.part)
        for candidate in (first, second):
            self.put(candidate, Trap("twin"))
        child = self.take(lambda candidate: 2 < _age(candidate, today) < 16)
        parent = self.take(
            lambda candidate: (
                candidate.sex == child.sex and 20 <= _age(candidate, today) - _age(child, today) <= 45
            )
        )
        child.last_name = parent.last_name
        child.phone = parent.phone
        child.email = parent.email
        child.parent_oid = parent.oid
        self.put(child, Trap("child-under-parent"))
        newborn.birth_date = date(today.year, 1, 1) - timedelta(days=self.rng.randrange(20, 100))
        newborn.snils = None
        newborn.email = None
        newborn.parent_oid = parent.oid
        renumber(self.rng, newborn, self.numbers, self.part)
        self.put(newborn, Trap("newborn-without-snils"))
        owner = self.take()
        user = self.take()
        user.snils = owner.snils
        self.put(user, Trap("someone-elses-snils"))
        before = self.take()
        after = self.take()
        after.phone = before.phone
        self.put(after, Trap("phone-reused"))
        until = today + timedelta(days=40)
        self.put(
            self.take(),
            Trap("temporary-policy", both=lambda record: {**record, "policy_type": "2", "valid_to": until}),
        )
        merged = self.take()
        self.put(merged, Trap("merged-policies", second=self._merged_policy(merged)))

    def plant_spelling_traps(self) -> None:
        """Plant values that are equivalent but use different characters, and so must not cause a write."""
        accented = self.take(
            lambda candidate: bool({"й", "ё"} & set(candidate.last_name + candidate.first_name))
        )
        self.put(accented, Trap("decomposed-letters", overlay=_decomposed))
        double = self.take()
        double.last_name = f"{double.last_name} {self.available[0].last_name}"
        self.put(
            double,
            Trap(
                "no-break-space",
                overlay=lambda record: {"Фамилия": record["last_name"].replace(" ", "\u00a0")},
            ),
        )
        self.put(
            self.take(), Trap("spaces-around", overlay=lambda record: {"Имя": f" {record['first_name']}  "})
        )
        spaced = self.take()
        spaced.phone = None  # Prevents writes, because this SNILS would fail the portal's validation.
        self.put(
            spaced, Trap("snils-with-spaces", overlay=lambda record: {"СНИЛС": _spaced(record["snils"])})
        )

    def plant_second_account(self) -> None:
        """Give a citizen a second account, as if after losing access: two OIDs for one person and policy."""
        person = self.take()
        person.second_account = EsiaCredentials(
            person.oid + SECOND_ACCOUNT_OID_OFFSET, f"{person.login}-2", f"{person.password}-2"
        )
        self.put(person, Trap("second-account"))

    def _merged_policy(self, citizen: Citizen) -> Change:
        """Return a change that builds a closed policy, which was merged into the citizen's active one."""
        current = citizen.policy_number
        renumber(self.rng, citizen, self.numbers, self.part)
        number = citizen.policy_number
        citizen.policy_number = current
        return lambda record: {
            **record,
            "policy_number": number,
            "status": "closed",
            "phone": None,
            "email": None,
        }


def _age(citizen: Citizen, today: date) -> float:
    return (today - citizen.birth_date).days / 365.25


def _decomposed(record: Record) -> Body:
    names = {"Фамилия": record["last_name"], "Имя": record["first_name"]}
    return {name: unicodedata.normalize("NFD", value) for name, value in names.items()}


def _uppercase(record: Record) -> Body:
    return {"Фамилия": record["last_name"].upper(), "Имя": record["first_name"].upper()}


def _spaced(digits: str) -> str:
    return f"{digits[:3]} {digits[3:6]} {digits[6:9]} {digits[9:]}"


def _yo(record: Record) -> Record:
    """Spell the last name with ё in EMIAS and with е on the portal."""
    name = record["last_name"]
    record["last_name"] = name if "ё" in name else _yo_in(name)
    return {**record, "last_name": record["last_name"].replace("ё", "е").replace("Ё", "Е")}


def _yo_in(name: str) -> str:
    return name.replace("е", "ё", 1) if "е" in name else f"Зелёнкин-{name}"


def _swapped(record: Record) -> Record:
    name = record["patronymic"] or "Ивановна"
    record["patronymic"] = name
    return {**record, "patronymic": name[:2] + name[3] + name[2] + name[4:]}


def _relative(record: Record) -> Record:
    """Put a relative under this policy number, with a different name, birth date, sex and SNILS."""
    return {
        **record,
        "first_name": "Валентин" if record["sex"] == "F" else "Валентина",
        "patronymic": None,
        "sex": "M" if record["sex"] == "F" else "F",
        "birth_date": record["birth_date"] - timedelta(days=9131),
        "snils": snils(int(record["snils"][:9]) + 7),
    }


def _namesake(record: Record) -> Record:
    """Put a namesake under this policy number, with a different birth date and SNILS."""
    return {
        **record,
        "birth_date": record["birth_date"] - timedelta(days=2192),
        "snils": snils(int(record["snils"][:9]) + 11),
    }


def _hyphenated(record: Record) -> Record:
    """Use a double last name, which the portal stores with a non-breaking hyphen."""
    record["last_name"] = f"{record['last_name']}-Заречье"
    return {**record, "last_name": record["last_name"].replace("-", "\u2011")}


def _maiden(record: Record) -> Record:
    """Use the married name in EMIAS and the previous last name on the portal."""
    return {**record, "last_name": "Ясногорская" if record["sex"] == "F" else "Ясногорский"}


CONTESTED: dict[str, Change] = {
    "yo-spelling": _yo,
    "look-alike-letters": lambda record: {**record, "last_name": record["last_name"].translate(_LATIN)},
    "patronymic-typo": _swapped,
    "non-breaking-hyphen": _hyphenated,
    "surname-changed": _maiden,
    "birth-date-by-zone": lambda record: {**record, "birth_date": record["birth_date"] - timedelta(days=1)},
}
AMBIGUOUS: dict[str, Change] = {"relatives-number": _relative, "namesakes-number": _namesake}
