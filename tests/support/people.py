"""Fictional people for the tests of identity rules."""

from typing import Any

import msgspec

from medmost.domain.patients.identity import (
    Person,
)

ENP = "7756410834123459"
OTHER_ENP = "7752700898000013"
THIRD_ENP = "5067150868999998"
SNILS = "11223344595"
OTHER_SNILS = "12345678964"
ALENA = Person(
    policy_number=ENP,
    birth_date="1985-03-15",
    snils=SNILS,
    last_name="Воробьёва",
    first_name="Алёна",
    patronymic="Игоревна",
    sex="female",
)


def variant(**overrides: Any) -> Person:
    return msgspec.structs.replace(ALENA, **overrides)
