"""Compare 100,000 pairs of records of similar people and expect no false match.

Each case has a ground truth. A false match is the verdict `same` for two people. On clean data, where
only the spelling differs, at most 2% of cases require review and one person is never reported as two.
"""

import random
import sys
from collections import Counter
from collections.abc import Callable, Iterator
from functools import cache
from typing import Any, NamedTuple

import msgspec
import pytest
from stdnum import luhn

from medmost.domain.patients.identity import Person, person_of, same_person
from medmost.domain.values import normalize

CASES = 100_000
SURNAMES = (
    "Иванов Смирнов Кузнецов Попов Соколов Лебедев Козлов Новиков Морозов Воробьёв Соловьёв Королёв".split()
)
FIRST_NAMES = {
    "male": "Александр Пётр Фёдор Артём Данил Даниил Кирилл Максим Семён Сергей Николай Михаил".split(),
    "female": "Анна Алёна Алина Арина Марина Карина Мария Наталия Наталья Елена Полина Софья".split(),
}
PATRONYMICS = "Алексеев Семёнов Петров Фёдоров Иванов Сергеев Михайлов".split()
COMPLEMENT = str.maketrans("0123456789", "9876543210")
SPELLINGS: tuple[Callable[[str], str], ...] = (
    str,
    str.upper,
    str.lower,
    lambda text: text.replace("ё", "е"),
    lambda text: f" {text} ",
)


class Truth(NamedTuple):
    """The ground truth about a person: a unique ID and the correct field values."""

    self: int
    fields: dict[str, Any]


class Case(NamedTuple):
    first: Person
    second: Person
    similar: bool  # whether both records describe the same person
    clean: bool = False  # only the spelling differs; no value is wrong or missing


normalized_name = cache(normalize.name)


class Population:
    """A generator of people and of the records that systems store about them."""

    def __init__(self, seed: int) -> None:
        self.draw = random.Random(seed)
        self.count = 0

    def enp(self, born: str, sex: str, serial: int) -> str:
        year = int(born[:4])
        month = int(born[5:7])
        day = int(born[8:])
        month += 0 if year > 2000 else 40 if year > 1950 else 20
        digits = f"{month:02d}", f"{year:04d}"[::-1], f"{day + 50 * (sex == 'male'):02d}"
        body = "77" + "".join(digits).translate(COMPLEMENT) + f"{serial:05d}"
        return body + luhn.calc_check_digit(body)

    def snils(self, number: int) -> str:
        digits = f"{number:09d}"
        checksum = (
            sum(int(digit) * weight for digit, weight in zip(digits, range(9, 0, -1), strict=True))
            % 101
            % 100
        )
        return f"{digits}{checksum:02d}"

    def person(self, relative: Truth | None = None, **overrides: Any) -> Truth:
        """Generate a person, copying the shared fields from `relative`."""
        draw = self.draw
        self.count = self.count + 1
        sex = draw.choice(("male", "female"))
        values = {
            "birth_date": f"{draw.randint(1935, 2025)}-{draw.randint(1, 12):02d}-{draw.randint(1, 28):02d}",
            "sex": sex,
            "last_name": draw.choice(SURNAMES),
            "first_name": draw.choice(FIRST_NAMES[sex]),
            "patronymic": draw.choice(PATRONYMICS),
            **(relative.fields if relative else {}),
            **overrides,
        }
        female = values["sex"] == "female"
        values["last_name"] = values["last_name"].removesuffix("а") + "а" * female
        values["patronymic"] = values["patronymic"].removesuffix("ич").removesuffix("на") + (
            "на" if female else "ич"
        )
        values["policy_number"] = self.enp(values["birth_date"], values["sex"], self.count % 100_000)
        values["snils"] = self.snils(100_000_000 + self.count)
        return Truth(self.count, values)

    def written(self, truth: Truth, previous: Any = (), **errors: Any) -> Person:
        """Return a system's record of the person, with random formatting, after normalization."""
        fields = {**truth.fields, **errors}
        respell = self.draw.choice(SPELLINGS)
        for name in ("last_name", "first_name", "patronymic"):
            fields[name] = normalized_name(respell(fields[name])) if fields[name] else None
        number = fields["policy_number"]
        snils = fields["snils"]
        if number and self.draw.random() < 0.5:
            number = f"{number[:4]} {number[4:8]} {number[8:12]} {number[12:]}".rstrip()
        if snils and self.draw.random() < 0.5:
            snils = f"{snils[:3]}-{snils[3:6]}-{snils[6:9]} {snils[9:]}"
        fields["policy_number"] = normalize.policy_number(number) if number else None
        fields["snils"] = normalize.snils(snils) if snils else None
        return person_of(fields, previous)


# ---------------------------------------------------------------- scenarios
def ordinary_people(population: Population) -> Iterator[Case]:
    a = population.person()
    yield Case(population.written(a), population.written(a), similar=True, clean=True)
    yield Case(population.written(a), population.written(population.person()), similar=False)


def newborn(population: Population) -> Iterator[Case]:
    """Yield cases without a SNILS in one or both records, and with the mother's identifiers."""
    mother = population.person(sex="female")
    child = population.person(birth_date="2025-11-01", last_name=mother.fields["last_name"])
    yield Case(
        population.written(child, snils=None), population.written(child, snils=None), similar=True, clean=True
    )
    yield Case(population.written(child, snils=None), population.written(child), similar=True, clean=True)
    on_mothers = population.written(child, snils=None, policy_number=mother.fields["policy_number"])
    yield Case(on_mothers, population.written(mother), similar=False)
    yield Case(
        population.written(child, snils=mother.fields["snils"]), population.written(mother), similar=False
    )


def twins(population: Population) -> Iterator[Case]:
    a = population.person()
    common = ("birth_date", "last_name", "patronymic", "sex")
    others = [candidate for candidate in FIRST_NAMES[a.fields["sex"]] if candidate != a.fields["first_name"]]
    b = population.person(
        **{name: a.fields[name] for name in common}, first_name=population.draw.choice(others)
    )
    yield Case(population.written(a), population.written(b), similar=False)
    yield Case(population.written(a, snils=None), population.written(b, snils=None), similar=False)
    for borrowed in (("policy_number",), ("snils",), ("policy_number", "snils")):
        copied = {name: a.fields[name] for name in borrowed}
        yield Case(population.written(a), population.written(b, **copied), similar=False)
        yield Case(population.written(a, snils=None), population.written(b, **copied), similar=False)
    unnamed = dict.fromkeys(("first_name", "snils"))
    yield Case(
        population.written(a, **unnamed),
        population.written(b, **unnamed, policy_number=a.fields["policy_number"]),
        similar=False,
    )


def namesakes(population: Population) -> Iterator[Case]:
    """Yield two people with the same name and birth date (rule: never-by-name)."""
    a = population.person()
    names = ("birth_date", "last_name", "first_name", "patronymic", "sex")
    b = population.person(**{name: a.fields[name] for name in names})
    yield Case(population.written(a), population.written(b), similar=False)
    yield Case(population.written(a, snils=None), population.written(b, snils=None), similar=False)
    yield Case(population.written(a), population.written(b, policy_number=None, snils=None), similar=False)
    # a valid SNILS of another person
    yield Case(population.written(a), population.written(b, snils=a.fields["snils"]), similar=False)
    yield Case(
        population.written(a), population.written(b, policy_number=a.fields["policy_number"]), similar=False
    )


def changed_number(population: Population) -> Iterator[Case]:
    """Yield cases with a new ENP: a known change, an unknown change and a prior temporary certificate."""
    a = population.person()
    new = population.enp(a.fields["birth_date"], a.fields["sex"], (population.count + 50_000) % 100_000)
    old = population.written(a)
    renewed = population.written(a, previous=[a.fields["policy_number"]], policy_number=new)
    yield Case(old, renewed, similar=True, clean=True)
    yield Case(msgspec.structs.replace(old, snils=None), renewed, similar=True, clean=True)
    yield Case(old, msgspec.structs.replace(renewed, former=frozenset()), similar=True)
    yield Case(population.written(a, policy_number="123456789"), population.written(a), similar=True)
    unrelated = population.person()
    yield Case(population.written(unrelated), renewed, similar=False)
    yield Case(population.written(unrelated, policy_number=a.fields["policy_number"]), renewed, similar=False)


def changed_name(population: Population) -> Iterator[Case]:
    a = population.person(sex="female")
    yield Case(population.written(a), population.written(a, last_name="Королёва-Мельникова"), similar=True)
    yield Case(
        population.written(a, snils=None),
        population.written(a, last_name="Королёва-Мельникова"),
        similar=True,
    )


def one_mistake(population: Population) -> Iterator[Case]:
    a = population.person()
    b = population.person()
    for name in ("birth_date", "snils", "first_name", "last_name", "patronymic"):
        yield Case(population.written(a), population.written(a, **{name: b.fields[name]}), similar=True)
        yield Case(population.written(a), population.written(b, **{name: a.fields[name]}), similar=False)


def under_a_parent(population: Population) -> Iterator[Case]:
    """Yield cases where a child's policy is selected in a parent's account."""
    parent = population.person(birth_date="1985-03-15")
    child = population.person(birth_date="2015-03-15", last_name=parent.fields["last_name"])
    yield Case(population.written(parent), population.written(child), similar=False)
    yield Case(
        population.written(parent, policy_number=child.fields["policy_number"]),
        population.written(child),
        similar=False,
    )
    namesake = {name: parent.fields[name] for name in ("first_name", "patronymic", "sex")}
    junior = population.person(birth_date="2015-03-15", last_name=parent.fields["last_name"], **namesake)
    yield Case(
        population.written(parent, policy_number=junior.fields["policy_number"]),
        population.written(junior),
        similar=False,
    )


SCENARIOS: tuple[Callable[[Population], Iterator[Case]], ...] = (
    ordinary_people,
    newborn,
    twins,
    namesakes,
    changed_number,
    changed_name,
    one_mistake,
    under_a_parent,
)


@pytest.mark.slow
def test_no_false_match_in_100_000_comparisons(capsys: pytest.CaptureFixture[str]) -> None:
    population = Population(2026)
    values = Counter[str]()
    while values["cases"] < CASES:
        for scenario in SCENARIOS:
            for case in scenario(population):
                verdict = same_person(case.first, case.second).answer
                values["cases"] += 1
                values[f"{'one' if case.similar else 'two'} {verdict}"] += 1
                values["clean"] += case.clean
                values["clean to a person"] += case.clean and verdict == "ambiguous"
                assert case.similar or verdict != "same", case
                assert not (case.clean and verdict == "different"), case
    assert values["clean to a person"] <= 0.02 * values["clean"]
    assert values["one same"] > 0.9 * values["clean"]
    with capsys.disabled():
        sys.stdout.write(f"\n  {values['cases']:,} meetings: {dict(sorted(values.items()))} ")
