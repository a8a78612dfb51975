"""The pure rules for omitted values and for keys with optional parts."""

from typing import Any

import pytest
from msgspec.structs import replace

from medmost.domain.horizon import Horizon
from medmost.domain.record import UNKNOWN_PARENT, Problem, Reading, Side, SideState
from support.restored_pairs import KIND, STORED, in_sync, outcome


@pytest.mark.parametrize(
    ("side", "name", "reason", "other_value", "writes"),
    [
        (Side.EMIAS, "phone", "format", "1", {}),
        (Side.GOSUSLUGI, "phone", "format", "2", {}),
        (Side.EMIAS, "phone", "format", "2", {"emias": {"phone": "2"}}),
        (Side.EMIAS, "room", "missing", "1", {"gosuslugi": {"room": None}}),
        (Side.GOSUSLUGI, "room", "missing", "1", {"gosuslugi": {"room": "1"}}),
    ],
)
def test_gap_yields_only_to_the_owner(
    side: Side, name: str, reason: str, other_value: str, writes: Any
) -> None:
    pair = in_sync()
    pair.side(side).current = STORED | {name: None}
    pair.side(side).gaps = (Problem(name, reason, ""),)
    pair.side(side.other).current = STORED | {name: other_value}
    assert outcome(pair) == (writes, [])


def test_create_omits_only_an_unknown_parent() -> None:
    pair = in_sync()
    pair.gosuslugi = SideState()
    pair.emias.gaps = Problem("room", UNKNOWN_PARENT, ""), Problem("phone", "missing", "")
    assert set(outcome(pair)[0]["gosuslugi"]) == {"phone", "status"}
    assert Reading({}, (), pair.emias.gaps).errors == pair.emias.gaps[:1]


def test_fallback_extends_only_an_incomplete_key() -> None:
    kind = replace(KIND, key=("room", "phone"), optional_key=("phone",), key_fallback=("status",))
    keys = [kind.key_of(STORED | change) for change in ({}, {"phone": None}, {"room": None})]
    assert keys == ["1\x1f1", "1\x1f\x1fcancelled", None]


def test_year_passes_the_horizon_at_its_end() -> None:
    horizon = Horizon(1, ("date",))
    assert horizon.day_of({"date": "2019"}) == horizon.day_of({"date": "2019-12-31"})
