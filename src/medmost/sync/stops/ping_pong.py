"""Detect two writers that repeatedly revert a field, and require manual review (rule: two-writers).

An example is a nightly import that restores a phone number in one system, while a program in the other system
restores the previous one.
"""

import hashlib
from typing import Any

import orjson

from medmost.domain import safety_stops
from medmost.domain.kinds import Kind, Style
from medmost.domain.merge import PlannedWrite, changed
from medmost.domain.pair import Pair
from medmost.domain.record import BOTH, Side, SideState
from medmost.domain.safety_stops import FieldFlip


def detect_ping_pong(pair: Pair, kind: Kind, side: Side, planned: PlannedWrite, now: float) -> bool:
    """Record the direction of each propagated field, and return whether any has flipped too often.

    Such a field is added to `pair.review_fields`. A value that an operator chose is always propagated and
    resets the field's history. So is a flagged field that the merge sends to correct a misleading copy.
    """
    flipped = False
    if planned.op != "put":
        return False
    for name, value in planned.fields.items():
        if name in pair.pending_decisions or name in pair.review_fields:
            pair.stops.recent_flips.pop(name, None)
            continue
        if kind.field(name).style is not Style.REPLACE:
            continue  # statuses and histories only move forward
        history = _flips_so_far(pair, side, name, now)
        turns = safety_stops.add_flip(history, _digest(value), now, side.value)
        if safety_stops.too_many_flips(turns).stops:
            pair.stops.recent_flips.pop(name, None)
            if name not in pair.review_fields:
                pair.review_fields.append(name)
            flipped = True
        else:
            pair.stops.recent_flips[name] = list(turns)
    return flipped


def _flips_so_far(pair: Pair, target: Side, name: str, now: float) -> tuple[FieldFlip, ...]:
    """Return the values that the field has recently had, up to the target's current one."""
    history = tuple(pair.stops.recent_flips.get(name) or ())
    current_digest = _digest((pair.side(target).current or {}).get(name))
    # The target still has medmost's last write. Only one side is changing this value, so there is no loop.
    if history and history[-1].to == target.value and history[-1].value == current_digest:
        history = ()
    # No write has been applied yet, although the winner may have changed.
    if all(name not in (pair.side(either).baseline or {}) for either in BOTH):
        history = ()
    # The write only retries a value that never arrived, so no one has reverted it.
    if history and not _changed_since_baseline(pair.side(target), name):
        return history
    return safety_stops.add_flip(history, current_digest, now)


def _changed_since_baseline(state: SideState, name: str) -> bool:
    """Return whether the field on this side has changed from its baseline.

    A field without a baseline was never delivered to this side, so it cannot have been reverted.
    """
    return name in (state.baseline or {}) and changed(state, name)


def _digest(value: Any) -> bytes:
    return hashlib.blake2b(orjson.dumps(value), digest_size=8).digest()
