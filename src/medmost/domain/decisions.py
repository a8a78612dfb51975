"""Pending values that come from an operator's decision or from a rejected write.

Unlike other values, they are not the result of a change on either side (rule: decision-for-seen-versions). As
in `pairing`, the functions operate on one `Pair` and perform no I/O.
"""

from typing import Any, Final

import msgspec

from medmost.domain.pair import Pair, PendingDecision
from medmost.domain.pairing import set_baseline
from medmost.domain.record import BOTH, Fields, Sent, Side, SideState
from medmost.domain.states import Presence

MAX_UNDO_SECONDS: Final = 60.0
"""Maximum number of seconds for which a decision is delayed so that the operator can undo it."""


class DecisionSnapshot(msgspec.Struct):
    """A snapshot of the state that a decision replaces, used to undo the decision.

    `settled` maps each side to a list that contains the field's baseline, or to an empty list if there was no
    baseline. `sides` contains the full state of both sides if the decision is about the entire record.
    """

    settled: dict[Side, list[Any]] = {}
    unsure: bool = False
    wanted: dict[str, PendingDecision] = {}
    sides: dict[Side, SideState] = {}


def take_snapshot(pair: Pair, name: str, *, entire_record: bool) -> DecisionSnapshot:
    """Return a snapshot for undoing a decision about one field or, if `entire_record`, the entire record."""
    if entire_record:
        return DecisionSnapshot(
            wanted=dict(pair.pending_decisions), sides={side: pair.side(side) for side in BOTH}
        )
    baselines = {side: pair.side(side).baseline or {} for side in BOTH}
    return DecisionSnapshot(
        settled={side: [fields[name]] if name in fields else [] for side, fields in baselines.items()},
        unsure=name in pair.review_fields,
        wanted={name: pair.pending_decisions[name]} if name in pair.pending_decisions else {},
    )


def restore_snapshot(pair: Pair, name: str, snapshot: DecisionSnapshot) -> None:
    """Undo a decision by restoring the snapshot. No write for the decision may have been sent."""
    if snapshot.sides:
        pair.pending_decisions = snapshot.wanted
        for side, state in snapshot.sides.items():
            pair.put(side, state)
        return
    for side, value in snapshot.settled.items():
        state = pair.side(side)
        other_fields = {
            field: baseline for field, baseline in (state.baseline or {}).items() if field != name
        }
        state.baseline = other_fields | ({name: value[0]} if value else {})
    if snapshot.unsure and name not in pair.review_fields:
        pair.review_fields.append(name)
    pair.pending_decisions.pop(name, None)
    pair.pending_decisions |= snapshot.wanted


def decide(pair: Pair, name: str, value: Any) -> None:
    """Apply an operator's choice of value.

    The current values become the baselines, and the chosen value is scheduled for each side that has a
    different one.
    """
    pending_sides = []
    for side in BOTH:
        state = pair.side(side)
        if state.current is None:
            continue
        set_baseline(state, name, state.current.get(name))
        if state.current.get(name) != value:
            pending_sides.append(side)
    if name in pair.review_fields:
        pair.review_fields.remove(name)
    if pending_sides:
        pair.pending_decisions[name] = PendingDecision(value, pending_sides)


def revert(pair: Pair, name: str, side: Side, value: Any) -> None:
    """Return the `value` that a decision replaced to `side`, and make the field a conflict again."""
    decide(pair, name, value)
    pair.pending_decisions.pop(name, None)
    if (pair.side(side).current or {}).get(name) == value:  # the decision has not been sent
        pair.review_fields.append(name)
    else:
        pair.pending_decisions[name] = PendingDecision(value, [side], reopens=True)


def accept_difference(pair: Pair, name: str) -> None:
    """Accept the current values as the baselines, so that nothing is written until either side changes."""
    for side in BOTH:
        state = pair.side(side)
        if state.current is not None:
            set_baseline(state, name, state.current.get(name))
            if state.current.get(name) is None:
                state.left_empty = (*state.left_empty, name)
                state.dropped_fields = tuple(field for field in state.dropped_fields if field != name)
    if name in pair.review_fields:
        pair.review_fields.remove(name)
    pair.pending_decisions.pop(name, None)


def source_has_changed(pair: Pair, source: Side, sent: Sent) -> bool:
    """Return whether the source has changed since the rejected write `sent` was planned."""
    state = pair.side(source)
    if sent.op == "delete":  # a copy that must be created again is deleted although its source exists
        return state.presence == Presence.HERE and not pair.side(source.other).must_recreate
    return any((state.current or {}).get(name) != value for name, value in sent.source.items())


def write_back(pair: Pair, source: Side, fields: Fields) -> None:
    """Schedule a write that reports the other system's rejection to the source, for example as a status."""
    state = pair.side(source)
    for name, value in fields.items():
        set_baseline(state, name, (state.current or {}).get(name))
        pair.pending_decisions[name] = PendingDecision(value, [source])
