"""A consent is valid only for the person who gave it, and only at a suitable age."""

from __future__ import annotations

from typing import Any

import pytest

from medmost.domain.consent import AgeLimits, Suspension, age_suspension
from medmost.domain.identity import compare_with_consenter
from unit.domain.test_identity import ALENA, OTHER_SNILS, variant

OWN, PARENT, PAPER = {"by": "esia"}, {"by": "esia", "representative": "1000"}, {"by": "operator"}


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
        ({"last_name": "Соколова"}, "same"),
        ({"patronymic": "Олеговна"}, "same"),
        ({"birth_date": "1985-03-16"}, "same"),
        ({"first_name": "Алина"}, "same"),
        ({"first_name": "Вероника"}, "ambiguous"),
        ({"snils": OTHER_SNILS}, "ambiguous"),
        ({"snils": OTHER_SNILS, "birth_date": "1990-01-01"}, "different"),
        ({"last_name": "Соколова", "first_name": "Вероника", "birth_date": "1990-01-01"}, "different"),
    ],
)
def test_policy_is_compared_with_the_person_who_consented(changes: dict[str, Any], expected: str) -> None:
    assert compare_with_consenter(ALENA, variant(**changes)).answer == expected
