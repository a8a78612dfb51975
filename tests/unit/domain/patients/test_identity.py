"""Patient matching never relies on names alone, and ambiguity requires review (rule: never-by-name)."""

from typing import Any

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from medmost.domain.patients.identity import (
    Person,
    has_other_policy,
    has_same_name,
    may_be_different_patients,
    name_and_birth,
    name_key,
    person_of,
    same_holder,
    same_person,
    same_person_by_identity,
)
from support.people import ALENA, ENP, OTHER_ENP, OTHER_SNILS, SNILS, THIRD_ENP, variant

pytestmark = pytest.mark.slow


def describe_verdict(a: Person, b: Person) -> str:
    verdict = same_person(a, b)
    assert verdict == same_person(b, a)
    return " ".join((verdict.answer, *verdict.reasons))


NO_NAMES = dict.fromkeys(("last_name", "first_name", "patronymic"))
TWIN = {"policy_number": OTHER_ENP, "snils": OTHER_SNILS, "first_name": "Арина"}
CASES: dict[str, tuple[dict[str, Any], dict[str, Any], str]] = {
    "the same in all": ({}, {}, "same"),
    "a number, a birthday and a SNILS": (NO_NAMES, {}, "same"),
    "a number, a birthday and a whole name": ({"snils": None}, {}, "same"),
    "spelt without ё": ({"snils": None, "last_name": "ВОРОБЬЕВА", "first_name": "алена"}, {}, "same"),
    "typed with Latin letters": ({"snils": None, "first_name": "Aлёнa"}, {}, "same"),
    "no patronymic": ({"snils": None, "patronymic": None}, {}, "same"),
    "a surname by marriage": ({"last_name": "Зверева"}, {}, "same"),
    "a surname by marriage, no SNILS": ({"last_name": "Зверева", "snils": None}, {}, "ambiguous last_name"),
    "a patronymic misspelt": ({"patronymic": "Игоровна"}, {}, "same"),
    "a patronymic misspelt, no SNILS": (
        {"patronymic": "Игоровна", "snils": None},
        {},
        "ambiguous patronymic",
    ),
    "a first name misspelt": ({"first_name": "Алла"}, {}, "ambiguous first_name"),
    "a birthday misspelt": ({"birth_date": "1985-03-16"}, {}, "ambiguous birth_date"),
    "another sex": ({"sex": "male"}, {}, "ambiguous sex"),
    "a SNILS misspelt": ({"snils": OTHER_SNILS}, {}, "ambiguous snils"),
    "no birthday": ({"birth_date": None}, {}, "ambiguous birth_date"),
    "a number and a birthday alone": ({**NO_NAMES, "snils": None}, {}, "ambiguous last_name first_name"),
    "a surname only": ({"first_name": None, "snils": None}, {}, "ambiguous first_name"),
    "a previous number": ({"policy_number": OTHER_ENP, "former": frozenset({ENP})}, {}, "same"),
    "a previous number in both records": (
        {"policy_number": OTHER_ENP, "former": frozenset({ENP})},
        {"policy_number": THIRD_ENP, "former": frozenset({ENP})},
        "ambiguous policy_number",
    ),
    "an unknown number": ({"policy_number": OTHER_ENP}, {}, "ambiguous policy_number"),
    "a temporary certificate": ({"policy_number": "123456789"}, {}, "ambiguous policy_number"),
    "a temporary certificate of another": (
        {"policy_number": "123456789", "snils": OTHER_SNILS, "first_name": "Арина"},
        {},
        "different policy_number snils first_name",
    ),
    "a temporary certificate, the SNILS misspelt": (
        {"policy_number": "123456789", "snils": OTHER_SNILS},
        {},
        "ambiguous policy_number snils",
    ),
    "an old Moscow number": ({"policy_number": "7700123456150385"}, {}, "ambiguous policy_number"),
    "a short number with a sound check digit": (
        {"policy_number": "123456782", "snils": OTHER_SNILS},
        {},
        "ambiguous policy_number snils",
    ),
    "a number in other digits": (
        {"policy_number": "\uff17" + OTHER_ENP[1:], "snils": OTHER_SNILS},
        {},
        "ambiguous policy_number snils",
    ),
    "an old Moscow number, the SNILS misspelt": (
        {"policy_number": "7700123456150385", "snils": OTHER_SNILS},
        {},
        "ambiguous policy_number snils",
    ),
    "no number": ({"policy_number": None}, {}, "ambiguous policy_number"),
    "a namesake of the same day": (
        {"policy_number": OTHER_ENP, "snils": None},
        {},
        "ambiguous policy_number",
    ),
    "a namesake with a SNILS": (
        {"policy_number": OTHER_ENP, "snils": OTHER_SNILS},
        {},
        "different policy_number snils",
    ),
    "a twin": (TWIN, {}, "different policy_number snils first_name"),
    "twins without SNILS": ({**TWIN, "snils": None}, {"snils": None}, "different policy_number first_name"),
    "newborn twins without names": (
        {**NO_NAMES, "policy_number": OTHER_ENP, "snils": None},
        {"snils": None},
        "ambiguous policy_number",
    ),
    "a twin with the other's number": ({**TWIN, "policy_number": ENP}, {}, "different snils first_name"),
    "a twin with the other's number, no SNILS": (
        {**TWIN, "policy_number": ENP, "snils": None},
        {},
        "ambiguous first_name",
    ),
    "a twin with both of the other's": ({"first_name": "Арина"}, {}, "ambiguous first_name"),
    "another person's SNILS": (
        {**TWIN, "snils": SNILS, "birth_date": "1990-01-01"},
        {},
        "ambiguous policy_number birth_date first_name",
    ),
    "a child with the mother's number": (
        {"birth_date": "2019-02-28", "snils": None, "first_name": "Пётр", "sex": "male"},
        {},
        "different birth_date first_name sex",
    ),
    "a child with the mother's number and SNILS": (
        {"birth_date": "2019-02-28", "first_name": "Пётр"},
        {},
        "ambiguous birth_date first_name",
    ),
    "a child's policy under a parent's account": (
        {**TWIN, "birth_date": "2019-02-28", "snils": None},
        {},
        "different policy_number birth_date first_name",
    ),
}


@pytest.mark.parametrize(("first", "other", "expected"), CASES.values(), ids=CASES)
def test_same_person_verdicts(first: dict[str, Any], other: dict[str, Any], expected: str) -> None:
    assert describe_verdict(variant(**first), variant(**other)) == expected


# ---------------------------------------------------------------- properties
NAMES = ("last_name", "first_name", "patronymic")
ATTRIBUTES = {
    "policy_number": st.sampled_from([None, ENP, OTHER_ENP, "123456789"]),
    "birth_date": st.sampled_from([None, "1985-03-15", "1990-01-01"]),
    "snils": st.sampled_from([None, SNILS, OTHER_SNILS]),
    **{name: st.sampled_from([None, "Анна", "Мария"]) for name in NAMES},
    "sex": st.sampled_from([None, "male", "female"]),
    "former": st.sampled_from([frozenset(), frozenset({ENP}), frozenset({THIRD_ENP})]),
}
PERSONS = st.builds(Person, **ATTRIBUTES)


@given(PERSONS, PERSONS)
def test_match_requires_three_equal_attributes(a: Person, b: Person) -> None:
    verdict = same_person(a, b)
    assert verdict == same_person(b, a)
    assert (verdict.answer == "same") == (verdict.reasons == ())
    if verdict.answer == "same":
        assert a.birth_date == b.birth_date is not None
        assert a.policy_number == b.policy_number or {a.policy_number, b.policy_number} & {
            *a.former,
            *b.former,
        }
        assert a.snils == b.snils is not None or (a.last_name, a.first_name) == (b.last_name, b.first_name)


@given(PERSONS, PERSONS, st.sampled_from(["birth_date", "snils", "first_name", "last_name", "policy_number"]))
def test_removing_an_attribute_never_matches_different_people(a: Person, b: Person, name: str) -> None:
    """Removing an attribute may make `same` ambiguous, but never turns `different` into `same`."""
    reduced = same_person(msgspec.structs.replace(a, **{name: None}), b)
    if same_person(a, b).answer == "different":
        assert reduced.answer != "same"


@given(PERSONS, PERSONS)
def test_name_alone_is_ambiguous(a: Person, b: Person) -> None:
    cleared = dict.fromkeys(("policy_number", "snils", "birth_date", "sex"))
    a, b = (msgspec.structs.replace(person, **cleared) for person in (a, b))
    assert same_person(a, b).answer == "ambiguous"


def test_reasons_contain_no_values() -> None:
    field_names = {"policy_number", "birth_date", "snils", "last_name", "first_name", "patronymic", "sex"}
    for first, other, _ in CASES.values():
        assert set(same_person(variant(**first), variant(**other)).reasons) <= field_names


# ---------------------------------------------------------------- placeholders and name spelling
def test_placeholder_values_are_ignored() -> None:
    fields = {
        "policy_number": ENP,
        "birth_date": "1900-01-01",
        "snils": "00000000000",
        "first_name": "",
        "phone": "1",
    }
    assert person_of(fields) == Person(policy_number=ENP)
    assert person_of({"birth_date": "1985-03-15", "snils": SNILS}, [ENP]) == Person(
        birth_date="1985-03-15", snils=SNILS, former=frozenset({ENP})
    )


@pytest.mark.parametrize("date", ["0001-01-01", "1900-01-01", "9999-12-31"])
def test_placeholder_birth_date_is_ignored(date: str) -> None:
    assert person_of({"birth_date": date, "snils": SNILS}) == Person(snils=SNILS)


@pytest.mark.parametrize(
    ("first", "other", "similar"),
    [
        ("Анна~Мария", "Анна-Мария", False),
        ("Анна~Мария", "Анна'Мария", False),
        ("О`Нил", "О\u2018Нил", True),
        ("О\u02bcНил", "О'Нил", True),
        ("Семёнов", "СЕМЕНОВ", True),
        ("Андрей", "Андрей", True),  # й as two code points
        ("Римский-Корсаков", "Римский — Корсаков", True),
        ("Римский‑Корсаков", "Римский- Корсаков", True),
        ("Мария  Луиза", "Мария Луиза", True),
        ("Мария-Луиза", "Мария Луиза", False),
        ("д’Артаньян", "Д'Артаньян", True),
        ("Иванов.", "Иванов", True),
        ("Сергеeв", "Сергеев", True),  # a Latin e
        ("COBA", "СОВА", True),  # only Latin homoglyphs
        ("Roman", "Роман", False),
        ("Анна-Maria", "Анна-Maриа", False),
        ("Марина", "Карина", False),
        ("Данил", "Даниил", False),
        ("Новиков", "Новикова", False),
    ],
)
def test_spelling_variants_have_same_name_key(first: str, other: str, similar: bool) -> None:
    assert (name_key(first) == name_key(other)) is similar


@pytest.mark.parametrize(("name", "key"), [("Roman", "ROMAN"), ("Римский - Корсаков", "РИМСКИЙ-КОРСАКОВ")])
def test_name_key_is_readable(name: str, key: str) -> None:
    assert name_key(name) == key


@given(st.text(alphabet="АаЕеЁёСсcOoХxИйn-–' .", max_size=12))
def test_name_key_is_idempotent(name: str) -> None:
    assert name_key(name_key(name)) == name_key(name)


# ---------------------------------------------------------------- new policies
NEW_POLICIES: dict[str, tuple[dict[str, Any], str]] = {
    "the same in all": ({}, "same"),
    "spelt without ё": ({"first_name": "алена"}, "same"),
    "no patronymic": ({"patronymic": None}, "same"),
    "a surname by marriage": ({"last_name": "Зверева"}, "ambiguous last_name"),
    "another patronymic": ({"patronymic": "Павловна"}, "ambiguous patronymic"),
    "a birthday misspelt": ({"birth_date": "1985-03-16"}, "ambiguous birth_date"),
    "a child with the mother's SNILS": (
        {"birth_date": "2020-01-02", "first_name": "Арина"},
        "ambiguous birth_date first_name",
    ),
    "no birthday": ({"birth_date": None}, "ambiguous birth_date"),
    "no name": (dict.fromkeys(("last_name", "first_name", "patronymic")), "ambiguous last_name first_name"),
    "a namesake born on one day": ({"snils": OTHER_SNILS}, "different snils"),
    "no SNILS": ({"snils": None}, "ambiguous snils"),
    "no SNILS and another birthday": ({"snils": None, "birth_date": "1985-03-16"}, "different birth_date"),
}


@pytest.mark.parametrize("case", NEW_POLICIES)
def test_new_policy_matches_by_snils_birth_date_and_name(case: str) -> None:
    other, expected_verdict = NEW_POLICIES[case]
    new = variant(policy_number=OTHER_ENP, **other)
    verdict = same_holder(ALENA, new)
    assert verdict == same_holder(new, ALENA)
    assert " ".join((verdict.answer, *verdict.reasons)) == expected_verdict


@pytest.mark.parametrize(
    ("previous", "expected"),
    [
        ({"policy_number": OTHER_ENP, "snils": None}, True),
        ({"policy_number": OTHER_ENP, "first_name": None}, True),
        ({"policy_number": OTHER_ENP}, False),
        ({"policy_number": ENP[:-1] + "0", "snils": None}, False),
        ({"policy_number": "123456789", "snils": None}, False),
    ],
)
def test_only_another_valid_number_without_proof_is_another_policy(
    previous: dict[str, Any], expected: bool
) -> None:
    assert has_other_policy(variant(**previous), ALENA) == expected


def test_a_shared_placeholder_is_not_the_same_name() -> None:
    unnamed = variant(first_name="Девочка")
    assert has_same_name(variant(birth_date="1950-05-05"), ALENA)
    assert not has_same_name(variant(last_name="Чужая"), ALENA)
    assert not has_same_name(unnamed, unnamed)


def test_person_with_single_name_matches_new_policy() -> None:
    unnamed = variant(last_name=None, patronymic=None)
    assert same_holder(unnamed, msgspec.structs.replace(unnamed, policy_number=OTHER_ENP)).answer == "same"


def test_newborn_twins_with_their_mothers_snils_are_ambiguous() -> None:
    newborn = variant(first_name=None, patronymic=None)
    verdict = same_holder(newborn, msgspec.structs.replace(newborn, policy_number=OTHER_ENP))
    assert (verdict.answer, verdict.reasons) == ("ambiguous", ("first_name",))


def test_missing_first_name_does_not_distinguish_policies_without_snils() -> None:
    unnamed = variant(first_name=None, snils=None)
    verdict = same_holder(unnamed, msgspec.structs.replace(unnamed, policy_number=OTHER_ENP))
    assert (verdict.answer, verdict.reasons) == ("ambiguous", ("snils",))


def test_policies_without_names_are_ambiguous() -> None:
    unnamed = variant(last_name=None, first_name=None, patronymic=None)
    verdict = same_holder(unnamed, msgspec.structs.replace(unnamed, policy_number=OTHER_ENP))
    assert (verdict.answer, verdict.reasons) == ("ambiguous", ("last_name", "first_name"))


def test_lookup_key_without_snils_is_birth_date_and_name() -> None:
    assert name_and_birth(ALENA) == name_and_birth(
        variant(first_name="АЛЕНА", snils=None, policy_number=OTHER_ENP)
    )
    assert name_and_birth(ALENA) != name_and_birth(variant(last_name="Зверева"))
    assert name_and_birth(variant(first_name=None)) == "1985-03-15|ВОРОБЬЕВА|"
    assert name_and_birth(variant(last_name=None)) == "1985-03-15||АЛЕНА"
    assert name_and_birth(variant(last_name=None, first_name=None)) is None
    assert name_and_birth(variant(birth_date=None)) is None


@pytest.mark.parametrize(
    ("other", "suspect"),
    [
        ({}, False),
        ({"sex": "male"}, False),  # all else matches, so only this field is in conflict
        ({"snils": OTHER_SNILS}, False),
        ({"first_name": "Арина"}, False),
        ({"birth_date": "1985-03-16"}, False),
        ({"birth_date": "1985-03-16", "snils": None}, True),
        ({"birth_date": "1985-03-16", "last_name": "Зверева"}, True),
        ({"patronymic": "Павловна", "snils": None}, True),
        ({"birth_date": None}, True),
        ({"last_name": "Зверева", "snils": None}, True),
        ({"snils": OTHER_SNILS, "first_name": "Арина"}, True),
    ],
)
def test_matched_records_may_be_different_patients(other: dict[str, Any], suspect: bool) -> None:
    stored = msgspec.structs.asdict(ALENA)
    remote = msgspec.structs.asdict(variant(**other))
    assert may_be_different_patients(True, stored, remote) is suspect
    assert not may_be_different_patients(False, stored, remote)
    assert not may_be_different_patients(True, stored, None)
    assert not may_be_different_patients(True, None, remote)


def test_birth_date_mismatch_without_snils_is_suspect() -> None:
    stored = variant(snils=None)
    remote = variant(snils=None, birth_date="1985-03-16")
    assert may_be_different_patients(True, msgspec.structs.asdict(stored), msgspec.structs.asdict(remote))


@pytest.mark.parametrize(
    ("changes", "verdict"),
    [
        ({"last_name": "Зверева"}, ("same",)),
        ({"snils": None}, ("ambiguous", "snils")),
        ({"first_name": None}, ("ambiguous", "first_name")),
        ({"sex": "male"}, ("ambiguous", "sex")),
    ],
)
def test_unverified_number_needs_the_snils_birth_date_and_first_name(changes, verdict) -> None:
    found = same_person_by_identity(ALENA, variant(**changes))
    assert (found.answer, *found.reasons) == verdict
