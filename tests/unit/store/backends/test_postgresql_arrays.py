"""Packing a whole column produces the same bytes as the driver's per-value dumpers."""

from collections.abc import Callable
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st
from psycopg.adapt import PyFormat, Transformer
from psycopg.types.numeric import Float8, Int8

from medmost.domain.wait_reasons import WaitReason
from medmost.store.backends.postgresql_arrays import packed

pytestmark = pytest.mark.slow

PLAIN = st.text(st.characters(exclude_characters="\x00", exclude_categories=["Cs"]))
KINDS: dict[str, tuple[st.SearchStrategy[Any], Callable[[Any], Any]]] = {
    "bigint": (st.integers(-(2**63), 2**63 - 1), Int8),
    "float8": (st.floats(), Float8),
    "text": (PLAIN, str),
    "bytea": (st.binary(), bytes),
}


@pytest.mark.parametrize("kind", KINDS)
@given(data=st.data())
def test_packed_column_matches_driver_output(kind: str, data: st.DataObject) -> None:
    values, wrap = KINDS[kind]
    column = data.draw(st.lists(st.none() | values, min_size=1, max_size=20).filter(any))
    wrapped = [None if value is None else wrap(value) for value in column]
    assert packed(column, kind) == Transformer().get_dumper(wrapped, PyFormat.BINARY).dump(wrapped)


def test_long_values_retain_their_length() -> None:
    long = "ё" * 5000
    assert packed([long]) == Transformer().get_dumper([long], PyFormat.BINARY).dump([long])


def test_enum_members_are_packed_as_text() -> None:
    assert packed([WaitReason.TURN, "429"]) == packed(["turn", "429"])
