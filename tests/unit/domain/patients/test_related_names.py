"""A first name is related to its other spellings, with or without a patronymic in the same field."""

import pytest

from medmost.domain.patients.names import are_related


@pytest.mark.parametrize(
    ("first", "second", "expected"),
    [
        ("НАТАЛИЯ", "НАТАЛЬЯ", True),
        ("НАТАЛИЯ ИЛЬИНИЧНА", "НАТАЛЬЯ", True),
        ("АЛИ", "АЛИ ГАСАН ОГЛЫ", True),
        ("МАРИНА ПЕТРОВНА", "КАРИНА ПЕТРОВНА", False),
        ("АННА МАРИЯ", "АННА", False),
    ],
)
def test_related_names(first: str, second: str, expected: bool) -> None:
    assert are_related(first, second) == are_related(second, first) == expected
