"""Normalization of 700 equivalent and non-equivalent text pairs, and of variants derived from them."""

import json
import unicodedata
from collections import Counter
from pathlib import Path
from typing import Any

import pytest

from medmost.domain.patients.identity import name_key
from medmost.mapping.formats import LENSES
from medmost.mapping.value_errors import BadValue

PAIRS = [
    json.loads(line) for line in (Path(__file__).parent / "text_pairs.jsonl").read_text("utf-8").splitlines()
]
INVALID = object()


def canonical(form: str, wire: Any) -> Any:
    """Return the canonical value, or NaN (which equals nothing) if the input is invalid."""
    if form == "match":
        return name_key(wire)
    try:
        return LENSES[form].read(wire)
    except BadValue:
        return float("nan")


def equal(form: str, a: Any, b: Any) -> bool:
    first, _, second = form.partition(" / ")
    return bool(canonical(first, a) == canonical(second or first, b))


@pytest.mark.parametrize("form", sorted({pair["as"] for pair in PAIRS}))
def test_pairs_compare_as_expected(form: str) -> None:
    mismatches = [
        pair for pair in PAIRS if pair["as"] == form and equal(form, pair["a"], pair["b"]) != pair["equal"]
    ]
    assert mismatches == []


def test_unicode_form_and_padding_do_not_affect_comparison() -> None:
    """A system may return the same text with decomposed characters or surrounding whitespace."""
    transforms = [lambda text: unicodedata.normalize("NFD", text), lambda text: f" {text}\u00a0"]
    for pair in PAIRS:
        if not all(isinstance(pair[side], str) for side in "ab") or pair["as"].startswith(
            ("number", "match")
        ):
            continue
        for transform in transforms:
            assert equal(pair["as"], transform(pair["a"]), pair["b"]) == pair["equal"], pair


def test_data_set_is_large_and_varied() -> None:
    counts = Counter(pair["equal"] for pair in PAIRS)
    assert sum(counts.values()) >= 500
    assert min(counts.values()) >= 150
    assert len({pair["why"] for pair in PAIRS}) >= 40
