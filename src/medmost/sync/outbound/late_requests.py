"""Decline a booking or a move whose time has passed or cannot be booked when it would be sent.

See (rule: requests-expire) and (rule: offered-is-bookable).
"""

from medmost.domain.appointments.answers import LATE
from medmost.domain.appointments.pair_part import Decline
from medmost.domain.appointments.plans import rejection_values
from medmost.domain.horizon import starts_at
from medmost.domain.pair import Pair
from medmost.domain.record import Fields, Side
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.working_set import WorkingSet

_PLACE_FIELDS = ("organization_oid", "schedule_id", "starts_at")


def decline_reason(work: WorkingSet, pair: Pair, op: str, fields: Fields) -> str | None:
    """Return the meaning with which a write to the clinic is declined instead of being sent, or None."""
    if is_late(work.context, pair, op, fields):
        return LATE
    kind = work.context.declared_kind(pair.kind)
    request = pair.gosuslugi.current
    # The booking hub's requests are checked when they arrive.
    if not (kind.is_appointment and kind.is_remote(Side.GOSUSLUGI)) or request is None:
        return None
    if op == "create":
        is_request = pair.booking.is_new_booking
    else:  # an operator's decision is a move by staff
        is_request = any(name in fields and name not in pair.pending_decisions for name in _PLACE_FIELDS)
    is_upcoming = kind.has_initial_status(request) and (starts_at(kind, request) or 0) > work.now
    if not (is_request and is_upcoming) or rejection_values(kind, LATE, LATE) is None:
        return None
    obstacle = work.terms.obstacle(request)
    return None if obstacle is None else obstacle.value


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
        return pair.booking.is_new_booking
    was_made_in_advance = copy.modified_ms is not None and copy.modified_ms / 1000 < start
    return was_made_in_advance or (starts_at(kind, pair.emias.current or {}) or 0) > now


def decline(pair: Pair, reason: str) -> None:
    """Let the decision table answer the portal's current request as if the clinic had rejected it."""
    copy = pair.gosuslugi
    pair.booking.declined = Decline(ref=copy.ref, version=copy.version, code=reason, meaning=reason)
