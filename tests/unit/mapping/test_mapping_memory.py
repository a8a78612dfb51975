"""Formats remember texts that come again, and read them no otherwise for that."""

from __future__ import annotations

import itertools
from typing import Any

import pytest

from medmost.domain.record import BOTH, Side
from medmost.mapping import cache, load_mappings
from medmost.mapping.cache import Memory
from medmost.mapping.formats import LENSES

MAPPINGS = load_mappings()
ALIKE = ("1", 1, 1.0, True, " 1", "0", 0, 0.0, False, None, "", "Да", "да ", [1], {"a": 1})
"""Values of which some are the same as keys, or no keys at all."""


def result(read: Any, shown: Any) -> Any:
    """What comes of reading, with its type; the error where it does not fit."""
    try:
        value = read(shown)
    except (ValueError, TypeError):
        return "unfit"
    return value, type(value)


@pytest.mark.parametrize("form", LENSES)
def test_memory_changes_no_value(form: str) -> None:
    lens = LENSES[form]
    for first, then in itertools.permutations(ALIKE, 2):
        result(lens.quick, first)
        assert result(lens.quick, then) == result(lens.read, then), (first, then)


def test_memory_reads_a_text_once_and_begins_anew_when_it_is_full(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(cache, "MOST", 3)
    read: list[Any] = []
    remembered = Memory(lambda shown: read.append(shown) or shown.upper())
    assert [remembered[text] for text in "abcabc"] == list("ABCABC")
    assert read == list("abc")
    assert remembered["d"] == "D"
    assert list(remembered) == ["d"]
    assert remembered["e" * 101] == "E" * 101
    assert list(remembered) == ["d"]


def test_memory_forgets_when_asked() -> None:
    remembered = Memory(str.upper)
    assert remembered["a"] == "A"
    cache.forget()
    assert remembered == {}


@pytest.mark.parametrize("side", BOTH)
@pytest.mark.parametrize("kind", MAPPINGS)
def test_new_document_holds_what_is_written_onto_an_empty_one(kind: str, side: Side) -> None:
    mapping = MAPPINGS[kind]
    fields = {rule.name: rule.example for rule in mapping.rule.fields if rule.example is not None}
    assert mapping.write(side, fields, None) == mapping.write(side, fields, {})
