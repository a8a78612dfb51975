"""Undoing a decision restores the previous state of the pair."""

from __future__ import annotations

import copy

import pytest

from medmost.domain import decisions
from medmost.domain.record import Pair, Side, SideState, Wanted


def pair(**overrides: object) -> Pair:
    sides = {
        "gosuslugi": SideState(presence="here", now={"f": "b"}, settled={"f": "a", "other": 1}),
        "emias": SideState(presence="here", now={"f": "c"}, settled={"other": 1}),
    }
    return Pair(id=1, kind="thing", **{**sides, **overrides})


@pytest.mark.parametrize(
    "before",
    [
        pair(),
        pair(unsure=["f"]),
        pair(wanted={"f": Wanted(value="x", todo=[Side.EMIAS])}),
        pair(emias=SideState()),
    ],
)
def test_field_decision_is_undone(before: Pair) -> None:
    after = copy.deepcopy(before)
    snapshot = decisions.take_snapshot(after, "f", whole=False)
    decisions.decide(after, "f", "b")
    assert after != before
    decisions.restore_snapshot(after, "f", snapshot)
    assert (after.unsure, after.wanted) == (before.unsure, before.wanted)
    assert [after.side(side).settled or {} for side in Side] == [
        before.side(side).settled or {} for side in Side
    ]


def test_undo_does_not_duplicate_an_unsure_field() -> None:
    after = pair(unsure=["f"])
    snapshot = decisions.take_snapshot(after, "f", whole=False)
    decisions.decide(after, "f", "b")
    after.unsure.append("f")
    decisions.restore_snapshot(after, "f", snapshot)
    assert after.unsure == ["f"]


def test_record_decision_is_undone() -> None:
    before = pair()
    after = copy.deepcopy(before)
    snapshot = decisions.take_snapshot(after, "*", whole=True)
    after.put(Side.EMIAS, SideState())
    after.wanted = {"*": Wanted(value=None, todo=[])}
    decisions.restore_snapshot(after, "*", snapshot)
    assert after == before
