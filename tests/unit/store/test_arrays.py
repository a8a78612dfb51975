"""Columns packed at once are what the driver's own dumpers make of them, value by value."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st
from psycopg.adapt import PyFormat, Transformer
from psycopg.types.numeric import Float8, Int8

from medmost.domain.wait_reasons import WaitReason
from medmost.store.backends.postgresql_arrays import packed

PLAIN = st.text(st.characters(exclude_characters="\x00", exclude_categories=["Cs"]))
KINDS: dict[str, tuple[st.SearchStrategy[Any], Callable[[Any], Any]]] = {
    "bigint": (st.integers(-(2**63), 2**63 - 1), Int8),
    "float8": (st.floats(), Float8),
    "text": (PLAIN, str),
    "bytea": (st.binary(), bytes),
}


@pytest.mark.parametrize("kind", KINDS)
@given(data=st.data())
def test_a_packed_column_is_the_drivers_own(kind: str, data: st.DataObject) -> None:
    values, theirs = KINDS[kind]
    column = data.draw(st.lists(st.none() | values, min_size=1, max_size=20).filter(any))
    given_ = [None if value is None else theirs(value) for value in column]
    assert packed(column, kind) == Transformer().get_dumper(given_, PyFormat.BINARY).dump(given_)


def test_long_values_keep_their_length() -> None:
    long = "ё" * 5000
    assert packed([long]) == Transformer().get_dumper([long], PyFormat.BINARY).dump([long])


def test_words_of_an_enumeration_are_texts() -> None:
    assert packed([WaitReason.TURN, "429"]) == packed(["turn", "429"])
