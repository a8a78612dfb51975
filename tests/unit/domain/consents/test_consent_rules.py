"""A consent is valid only for the person who gave it, and only at a suitable age."""

from datetime import UTC, date, datetime
from itertools import permutations
from typing import Any

import pytest

from medmost.domain.consents.consent import AgeLimits, Suspension, age, age_suspension, has_expired, has_term
from medmost.domain.consents.consent_dates import latest_date
from medmost.domain.consents.consent_papers import (
    paper_consented_at,
    paper_key,
    papers_of,
    same_paper,
    signing_day,
)
from medmost.domain.consents.consent_periods import read_period
from medmost.domain.patients.identity import compare_with_consenter, completed, shares_snils_with_consenter
from support.people import ALENA, OTHER_SNILS, variant

OWN = {"by": "esia"}
PARENT = {"by": "esia", "representative": "1000"}
PAPER = {"by": "operator"}


@pytest.mark.parametrize(
    ("consent", "age_at_consent", "age_now", "expected"),
    [
        (OWN, 14, 16, Suspension.UNDERAGE),
        (OWN, 15, 40, None),
        (PARENT, 5, 17, None),
        (PARENT, 5, 18, Suspension.REPRESENTATION_ENDED),
        (PAPER, 17, 18, Suspension.REPRESENTATION_ENDED),
        (PAPER, 18, 19, None),
    ],
)
def test_age_limits(
    consent: dict[str, Any], age_at_consent: int, age_now: int, expected: Suspension | None
) -> None:
    assert age_suspension(consent, age_at_consent, age_now, AgeLimits()) is expected


@pytest.mark.parametrize(
    ("changes", "expected"),
    [
        ({}, "same"),
        ({"snils": None}, "same"),
        ({"last_name": "Соколова"}, "same"),
        ({"last_name": "Соколова", "snils": None}, "same"),
        ({"last_name": "Соколова", "snils": None, "first_name": None}, "ambiguous last_name"),
        ({"last_name": "Соколова", "snils": None, "birth_date": None}, "ambiguous last_name"),
        ({"patronymic": "Олеговна"}, "same"),
        ({"patronymic": "Олеговна", "snils": None}, "ambiguous patronymic"),
        ({"sex": "male"}, "same"),
        ({"birth_date": "1985-03-16"}, "same"),
        ({"birth_date": "1985-03-16", "first_name": None}, "ambiguous birth_date"),
        ({"birth_date": "1985-03-16", "sex": "male"}, "ambiguous birth_date sex"),
        ({"first_name": "Алина"}, "same"),
        ({"first_name": "Алина", "birth_date": None}, "ambiguous first_name"),
        ({"first_name": "Алина", "last_name": "Соколова"}, "same"),
        ({"first_name": "Елена", "last_name": "Соколова"}, "ambiguous first_name last_name"),
        ({"first_name": "Алина", "patronymic": "Олеговна"}, "ambiguous first_name patronymic"),
        ({"birth_date": "1985-03-16", "last_name": "Соколова"}, "same"),
        ({"birth_date": "1990-01-01", "last_name": "Соколова"}, "ambiguous birth_date last_name"),
        ({"birth_date": "1985-03-16", "patronymic": "Олеговна"}, "ambiguous birth_date patronymic"),
        ({"first_name": "Алёнка"}, "same"),
        ({"first_name": "Алла"}, "ambiguous first_name"),
        ({"first_name": "Алевтина"}, "ambiguous first_name"),
        ({"first_name": "Елена"}, "ambiguous first_name"),
        ({"first_name": "Арёна"}, "ambiguous first_name"),
        ({"first_name": "Вероника"}, "ambiguous first_name"),
        ({"snils": OTHER_SNILS}, "ambiguous snils"),
        ({"snils": OTHER_SNILS, "birth_date": "1990-01-01"}, "different birth_date snils"),
        (
            {"last_name": "Соколова", "first_name": "Вероника", "birth_date": "1990-01-01"},
            "different birth_date first_name last_name",
        ),
    ],
)
def test_policy_is_compared_with_the_person_who_consented(changes: dict[str, Any], expected: str) -> None:
    verdict = compare_with_consenter(ALENA, variant(**changes))
    assert " ".join((verdict.answer, *verdict.reasons)) == expected
    assert compare_with_consenter(variant(**changes), ALENA) == verdict


@pytest.mark.parametrize(
    "names", ["Иирна Ирина", "Риина Ирина", "Ивае Иван", "Мрина Ирина", "Иина Ирина", "Иирина Ирина"]
)
def test_typo_in_the_first_name_is_accepted_only_with_the_same_snils(names: str) -> None:
    for first, second in permutations(names.split()):
        for snils, answer in ((ALENA.snils, "same"), (None, "ambiguous"), (OTHER_SNILS, "different")):
            people = variant(first_name=first), variant(first_name=second, snils=snils)
            assert compare_with_consenter(*people).answer == answer


@pytest.mark.parametrize(
    "names", ["Марина Карина", "Арина Ирина", "Лина Алина", "Мила Мира", "Диана Лиана", "Девочка-1 Девочка-2"]
)
def test_twins_who_share_a_snils_are_not_one_person(names: str) -> None:
    for twins in permutations(variant(first_name=name) for name in names.split()):
        assert compare_with_consenter(*twins).answer == "ambiguous"


def test_placeholder_name_is_replaced_once_and_identifies_no_other_policy() -> None:
    newborn = variant(first_name="Новорождённая")
    assert completed(completed(newborn, ALENA), variant(first_name="Вера")) == ALENA
    assert not shares_snils_with_consenter(newborn, newborn)


@pytest.mark.parametrize(
    ("changes", "covered"),
    [
        ({"last_name": "Соколова"}, True),
        ({"snils": None}, False),
        ({"first_name": None}, False),
        ({"first_name": "Алина"}, False),
        ({"birth_date": "1985-03-16", "sex": "male"}, False),
    ],
)
def test_link_covers_only_policies_with_the_same_snils_and_first_name(
    changes: dict[str, Any], covered: bool
) -> None:
    assert shares_snils_with_consenter(ALENA, variant(**changes)) is covered


def test_only_missing_attributes_are_completed() -> None:
    assert completed(variant(snils=None, last_name="Соколова"), ALENA) == variant(last_name="Соколова")


def test_age_increases_at_midnight_in_moscow() -> None:
    midnight = datetime(2026, 11, 18, 21, tzinfo=UTC).timestamp()
    assert (age("2008-11-19", midnight - 1), age("2008-11-19", midnight)) == (17, 18)


def test_consent_expires_at_midnight_in_moscow() -> None:
    midnight = datetime(2026, 12, 1, 21, tzinfo=UTC).timestamp()
    consent = {"last_day": "2026-12-01"}
    assert [has_expired(consent, at) for at in (midnight - 1, midnight)] == [False, True]
    assert not has_expired({}, midnight)


@pytest.mark.parametrize(
    ("text", "days"),
    [
        ("№ 5 от 01.03.26, с 2 марта 2026 г. по 2026-03-09", (1, 2, 9)),
        ("срок 02.03.2026 – 09.03.2026", (None, 2, 9)),
        ("бланк 45.13.2026, принят 04.03.2026", (None, None, None)),
        ("по закону от 27.07.2006 № 152-ФЗ", (None, None, None)),
    ],
)
def test_dates_are_read_from_the_wording(text: str, days: tuple[int | None, ...]) -> None:
    assert read_period(text)[:3] == tuple(day and date(2026, 3, day) for day in days)


def test_date_column_overrides_the_wording() -> None:
    consent = {"text": "№ 5 от 01.03.2026"}
    assert [signing_day(consent)] == [latest_date(consent["text"])] == [date(2026, 3, 1)]
    assert signing_day(consent | {"signing_day": "2026-04-02"}) == date(2026, 4, 2)


@pytest.mark.parametrize(
    ("text", "years"),
    [
        ("№ 5 от 01.03.2026", 17),
        ("№ 5, 01.03.2026", 17),
        ("№ 5", 18),
        ("Иванова 19.11.2008", 18),
        ("№ 01-03-26", 18),
        ("№ 5 от 01.03.2006", 18),
        ("№ 5 от 01.03.2028", 18),
    ],
)
def test_age_counts_at_the_signing_if_that_is_between_birth_and_import(text: str, years: int) -> None:
    imported_at = datetime(2026, 12, 1, tzinfo=UTC).timestamp()
    assert age("2008-11-19", paper_consented_at({"text": text}, "2008-11-19", imported_at)) == years


def test_consent_until_an_age_expires_at_that_age() -> None:
    consent = {"until_age": 15}
    assert has_term(consent)
    assert [age_suspension(consent, 9, years, AgeLimits()) for years in (14, 15)] == [
        None,
        Suspension.EXPIRED,
    ]


def test_spellings_of_one_paper_have_one_key() -> None:
    assert paper_key({"text": "Бланк № 017 от 1 марта 2026 г."}) == paper_key({"paper": "№17, 01.03.26"})
    assert paper_key({"text": "№ 17 от 01.03.2026"}, with_dates=False) == paper_key({"number": 17}) == "17"
    assert paper_key({"text": "А-17"}) != paper_key({"text": "Б-17"})
    assert paper_key({"text": "Да, подписано"}) == ""


def test_renewed_consent_lists_its_earlier_papers():
    first = {"text": "бланк № 17 от 01.03.2025"}
    second = {"text": "бланк № 17 от 01.03.2026"}
    papers = papers_of(second | {"previous": first})
    assert [same_paper(paper, first) for paper in papers] == [False, True]
    assert same_paper(papers[0], second)
