"""Tests for detecting simple typos and the side that has the correct spelling."""

import pytest

from medmost.features.records.conflicts.similarity import detect_typo


@pytest.mark.parametrize(
    ("gosuslugi", "emias", "typo"),
    [
        ("Ивaнов", "Иванов", ("letters", "emias")),  # a Latin «a»
        ("Сосна", "Coсна", ("letters", "gosuslugi")),
        ("anna@mail.ru", "аnna@mail.ru", ("letters", "gosuslugi")),
        ("Семёнов", "Семенов", ("yo", "gosuslugi")),
        ("СЕМЕНОВ", "СЕМЁНОВ", ("yo", "emias")),
        ("Римская-Корсакова", "Римская – Корсакова", ("signs", "gosuslugi")),
        ("Анна\u00a0Мария", "Анна Мария", ("signs", "emias")),
        ("Римская\u2011Корсакова", "Римская –Корсакова", ("", None)),
        ("Ежова", "Чижова", ("", None)),
        ("Ежова", None, ("", None)),
        (["1"], ["2"], ("", None)),
    ],
)
def test_simple_typo_identifies_the_correct_side(gosuslugi: object, emias: object, typo: object) -> None:
    assert detect_typo(gosuslugi, emias) == typo
