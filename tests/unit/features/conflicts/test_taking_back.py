"""A decision that was taken back leaves a pair as it was."""

from __future__ import annotations

import copy

import pytest

from medmost.domain import decisions
from medmost.domain.record import Pair, Side, SideState, Wanted


def pair(**more: object) -> Pair:
    sides = {
        "gosuslugi": SideState(presence="here", now={"f": "b"}, settled={"f": "a", "other": 1}),
        "emias": SideState(presence="here", now={"f": "c"}, settled={"other": 1}),
    }
    return Pair(id=1, kind="thing", **{**sides, **more})


@pytest.mark.parametrize(
    "before",
    [
        pair(),
        pair(unsure=["f"]),
        pair(wanted={"f": Wanted(value="x", todo=[Side.EMIAS])}),
        pair(emias=SideState()),
    ],
)
def test_a_decision_about_a_field_is_taken_back(before: Pair) -> None:
    after = copy.deepcopy(before)
    remembered = decisions.take_snapshot(after, "f", whole=False)
    decisions.decide(after, "f", "b")
    assert after != before
    decisions.restore_snapshot(after, "f", remembered)
    assert (after.unsure, after.wanted) == (before.unsure, before.wanted)
    assert [after.side(side).settled or {} for side in Side] == [
        before.side(side).settled or {} for side in Side
    ]


def test_a_field_that_was_doubted_again_meanwhile_is_doubted_once() -> None:
    after = pair(unsure=["f"])
    remembered = decisions.take_snapshot(after, "f", whole=False)
    decisions.decide(after, "f", "b")
    after.unsure.append("f")
    decisions.restore_snapshot(after, "f", remembered)
    assert after.unsure == ["f"]


def test_a_decision_about_the_record_is_taken_back() -> None:
    before = pair()
    after = copy.deepcopy(before)
    remembered = decisions.take_snapshot(after, "*", whole=True)
    after.put(Side.EMIAS, SideState())
    after.wanted = {"*": Wanted(value=None, todo=[])}
    decisions.restore_snapshot(after, "*", remembered)
    assert after == before
