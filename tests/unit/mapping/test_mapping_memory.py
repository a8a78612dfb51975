"""Tests that caching repeated strings in formats does not change the results."""

import itertools
from typing import Any

import pytest

from medmost.domain.record import BOTH, Side
from medmost.mapping import cache, load_mappings
from medmost.mapping.cache import MemoDict
from medmost.mapping.formats import LENSES

MAPPINGS = load_mappings()
SIMILAR_VALUES = ("1", 1, 1.0, True, " 1", "0", 0, 0.0, False, None, "", "Да", "да ", [1], {"a": 1})
"""Values that include equal dictionary keys and unhashable objects."""


def result(read: Any, raw: Any) -> Any:
    """Return the parsed value and its type, or "unfit" if the value is invalid."""
    try:
        value = read(raw)
    except ValueError, TypeError:
        return "unfit"
    return value, type(value)


@pytest.mark.parametrize("form", LENSES)
def test_cache_does_not_change_values(form: str) -> None:
    lens = LENSES[form]
    for first, second in itertools.permutations(SIMILAR_VALUES, 2):
        result(lens.quick, first)
        assert result(lens.quick, second) == result(lens.read, second), (first, second)


def test_cache_parses_text_once_and_resets_when_full(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(cache, "MAX_ENTRIES", 3)
    read: list[Any] = []
    cached = MemoDict(lambda raw: read.append(raw) or raw.upper())
    assert [cached[text] for text in "abcabc"] == list("ABCABC")
    assert read == list("abc")
    assert cached["d"] == "D"
    assert list(cached) == ["d"]
    assert cached["e" * 101] == "E" * 101
    assert list(cached) == ["d"]


def test_cache_can_be_cleared() -> None:
    cached = MemoDict(str.upper)
    assert cached["a"] == "A"
    cache.clear_caches()
    assert cached == {}


@pytest.mark.parametrize("side", BOTH)
@pytest.mark.parametrize("kind", MAPPINGS)
def test_new_document_equals_write_onto_empty_document(kind: str, side: Side) -> None:
    mapping = MAPPINGS[kind]
    fields = {rule.name: rule.example for rule in mapping.rule.fields if rule.example is not None}
    assert mapping.write(side, fields, None) == mapping.write(side, fields, {})
