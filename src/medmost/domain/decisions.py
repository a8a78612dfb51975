"""Pending values that come from an operator's decision or from a rejected write.

Unlike other values, they are not the result of a change on either side (rule: decision-for-seen-versions). As
in `pairing`, the functions operate on one `Pair` and perform no I/O.
"""

from __future__ import annotations

from typing import Any, Final

import msgspec

from medmost.domain.pairing import set_baseline
from medmost.domain.record import BOTH, Fields, Pair, Sent, Side, SideState, Wanted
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
    wanted: dict[str, Wanted] = {}
    sides: dict[Side, SideState] = {}


def take_snapshot(pair: Pair, name: str, *, whole: bool) -> DecisionSnapshot:
    """Return a snapshot for undoing a decision about one field or, if `whole`, the entire record."""
    if whole:
        return DecisionSnapshot(wanted=dict(pair.wanted), sides={side: pair.side(side) for side in BOTH})
    baselines = {side: pair.side(side).settled or {} for side in BOTH}
    return DecisionSnapshot(
        settled={side: [fields[name]] if name in fields else [] for side, fields in baselines.items()},
        unsure=name in pair.unsure,
        wanted={name: pair.wanted[name]} if name in pair.wanted else {},
    )


def restore_snapshot(pair: Pair, name: str, snapshot: DecisionSnapshot) -> None:
    """Undo a decision by restoring the snapshot. No write for the decision may have been sent."""
    if snapshot.sides:
        pair.wanted = snapshot.wanted
        for side, state in snapshot.sides.items():
            pair.put(side, state)
        return
    for side, value in snapshot.settled.items():
        state = pair.side(side)
        other_fields = {field: baseline for field, baseline in (state.settled or {}).items() if field != name}
        state.settled = other_fields | ({name: value[0]} if value else {})
    if snapshot.unsure and name not in pair.unsure:
        pair.unsure.append(name)
    pair.wanted.pop(name, None)
    pair.wanted |= snapshot.wanted


def decide(pair: Pair, name: str, value: Any) -> None:
    """Apply an operator's choice of value.

    The current values become the baselines, and the chosen value is scheduled for each side that has a
    different one.
    """
    pending_sides = []
    for side in BOTH:
        state = pair.side(side)
        if state.now is None:
            continue
        set_baseline(state, name, state.now.get(name))
        if state.now.get(name) != value:
            pending_sides.append(side)
    if name in pair.unsure:
        pair.unsure.remove(name)
    if pending_sides:
        pair.wanted[name] = Wanted(value, pending_sides)


def accept_difference(pair: Pair, name: str) -> None:
    """Accept the current values as the baselines, so that nothing is written until either side changes."""
    for side in BOTH:
        state = pair.side(side)
        if state.now is not None:
            set_baseline(state, name, state.now.get(name))
            if state.now.get(name) is None:
                state.left_empty = (*state.left_empty, name)
                state.unkept = tuple(field for field in state.unkept if field != name)
    if name in pair.unsure:
        pair.unsure.remove(name)
    pair.wanted.pop(name, None)


def source_has_changed(pair: Pair, source: Side, sent: Sent) -> bool:
    """Return whether the source has changed since the rejected write `sent` was planned."""
    state = pair.side(source)
    if state.presence == (Presence.HERE if sent.op == "delete" else Presence.GONE):
        return True
    return any((state.now or {}).get(name) != value for name, value in sent.source.items())


def write_back(pair: Pair, source: Side, fields: Fields) -> None:
    """Schedule a write that reports the other system's rejection to the source.

    For example, a visit gets the status "rejected" and the reason for the rejection.
    """
    state = pair.side(source)
    for name, value in fields.items():
        set_baseline(state, name, (state.now or {}).get(name))
        pair.wanted[name] = Wanted(value, [source])
