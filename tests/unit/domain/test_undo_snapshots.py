"""Undoing a decision restores the previous state of the pair."""

import copy

import pytest

from medmost.domain import decisions
from medmost.domain.pair import Pair, PendingDecision
from medmost.domain.pairing import mark_decision_delivered
from medmost.domain.record import Side, SideState
from support.pair_fields import pair_with


def pair(**overrides: object) -> Pair:
    sides = {
        "gosuslugi": SideState(presence="here", current={"f": "b"}, baseline={"f": "a", "other": 1}),
        "emias": SideState(presence="here", current={"f": "c"}, baseline={"other": 1}),
    }
    return pair_with(id=1, kind="thing", **{**sides, **overrides})


@pytest.mark.parametrize(
    "before",
    [
        pair(),
        pair(review_fields=["f"]),
        pair(pending_decisions={"f": PendingDecision(value="x", pending_sides=[Side.EMIAS])}),
        pair(emias=SideState()),
    ],
)
def test_field_decision_is_undone(before: Pair) -> None:
    after = copy.deepcopy(before)
    snapshot = decisions.take_snapshot(after, "f", entire_record=False)
    decisions.decide(after, "f", "b")
    assert after != before
    decisions.restore_snapshot(after, "f", snapshot)
    assert (after.review_fields, after.pending_decisions) == (before.review_fields, before.pending_decisions)
    assert [after.side(side).baseline or {} for side in Side] == [
        before.side(side).baseline or {} for side in Side
    ]


def test_undo_does_not_duplicate_an_unsure_field() -> None:
    after = pair(review_fields=["f"])
    snapshot = decisions.take_snapshot(after, "f", entire_record=False)
    decisions.decide(after, "f", "b")
    after.review_fields.append("f")
    decisions.restore_snapshot(after, "f", snapshot)
    assert after.review_fields == ["f"]


def test_record_decision_is_undone() -> None:
    before = pair()
    after = copy.deepcopy(before)
    snapshot = decisions.take_snapshot(after, "*", entire_record=True)
    after.put(Side.EMIAS, SideState())
    after.pending_decisions = {"*": PendingDecision(value=None, pending_sides=[])}
    decisions.restore_snapshot(after, "*", snapshot)
    assert after == before


@pytest.mark.parametrize("shown", ["b", "c"])
def test_reverted_decision_ends_in_a_conflict(shown: str) -> None:
    after = pair(gosuslugi=SideState(presence="here", current={"f": shown}))
    decisions.revert(after, "f", Side.GOSUSLUGI, "b")
    owed = {} if shown == "b" else {"f": PendingDecision("b", [Side.GOSUSLUGI], reopens=True)}
    assert after.pending_decisions == owed
    mark_decision_delivered(after, "f", Side.GOSUSLUGI)
    assert (after.review_fields, after.pending_decisions) == (["f"], {})
