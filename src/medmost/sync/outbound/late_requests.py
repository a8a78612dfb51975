"""Decline a booking or a move whose time has passed when it would be sent (rule: requests-expire)."""

from __future__ import annotations

from medmost.domain.appointments.answers import LATE
from medmost.domain.appointments.plans import rejection_values
from medmost.domain.horizon import starts_at
from medmost.domain.record import Decline, Fields, Pair, Side
from medmost.sync.pairs.context import Context


def is_late(context: Context, pair: Pair, op: str, fields: Fields) -> bool:
    """Return whether a write to the clinic asks for a time that has passed by the systems' clocks."""
    kind = context.declared_kind(pair.kind)
    copy = pair.gosuslugi
    if not (kind.is_appointment and kind.is_remote(Side.GOSUSLUGI)) or copy.current is None:
        return False
    start = starts_at(kind, fields)
    is_booking = kind.has_initial_status(copy.current) and rejection_values(kind, LATE, LATE) is not None
    if start is None or not is_booking or (now := context.systems_time()) is None or start > now:
        return False
    if op == "create":
        return pair.is_new_booking
    was_made_in_advance = copy.modified_ms is not None and copy.modified_ms / 1000 < start
    return was_made_in_advance or (starts_at(kind, pair.emias.current or {}) or 0) > now


def decline(pair: Pair) -> None:
    """Let the decision table answer the portal's current request as if the clinic had rejected it."""
    pair.declined = Decline(ref=pair.gosuslugi.ref, version=pair.gosuslugi.version, code=LATE, meaning=LATE)
