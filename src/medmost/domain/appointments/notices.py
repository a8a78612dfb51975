"""Replace a blocked booking with a rejected record that says why (rule: booking-has-a-reason).

The clinic still expects the patient, but at a time that may not be shown. The booking is deleted, and a
rejected record takes its place. The functions are pure.
"""

from medmost.domain.appointments import answers
from medmost.domain.appointments.plans import DOUBTS, blocked_reason, rejection_values
from medmost.domain.appointments.table import Action, Flow
from medmost.domain.appointments.values import assess, is_upcoming_booking, last_agreed, value_of
from medmost.domain.horizon import starts_at
from medmost.domain.kinds import Kind
from medmost.domain.merge import PlannedWrite
from medmost.domain.pair import Pair
from medmost.domain.reasons import FORBIDDING, Reason
from medmost.domain.record import Fields, Side
from medmost.domain.states import Presence
from medmost.domain.summaries import UNKNOWN_START, summary_of
from medmost.translation import Message


def may_explain(pair: Pair, kind: Kind, reasons: frozenset[Reason]) -> bool:
    """Return whether a notice would disclose neither a restricted record nor another person's."""
    is_replaceable = kind.is_appointment and kind.is_remote(Side.GOSUSLUGI)
    return (
        is_replaceable and pair.emias.presence != Presence.NEVER and reasons.isdisjoint(FORBIDDING | DOUBTS)
    )


def needs_notice(pair: Pair, kind: Kind, reasons: frozenset[Reason], now: float) -> bool:
    """Return whether the values of a booking must be read before it is deleted."""
    is_unread = pair.booking.notice is None and pair.emias.presence == Presence.HERE
    return is_unread and may_explain(pair, kind, reasons) and is_upcoming_booking(kind, pair.gosuslugi, now)


def notice_for(pair: Pair, kind: Kind, booking: Fields, reasons: frozenset[Reason]) -> Fields:
    """Return the rejected record for a booking, or no values if the mapping cannot reject one."""
    reason = _reason_for(pair, kind, starts_at(kind, booking), reasons)
    if (values := rejection_values(kind, "", "slot_taken")) is None:
        return {}
    shown = {name: booking[name] for name in (*kind.key, *kind.slot_fields) if booking.get(name) is not None}
    return shown | {name: reason.ru if value is None else value for name, value in values.items()}


def plan_without_notice(
    pair: Pair, kind: Kind, writes: dict[Side, PlannedWrite], reasons: frozenset[Reason], now: float
) -> dict[Side, PlannedWrite]:
    """Return the writes for an erased patient's appointment, of which no value may be stored meanwhile.

    The booking itself is rejected instead of being replaced. The hub is only told that it has ended.
    """
    booking = summary_of(kind, pair.gosuslugi)
    if not kind.is_remote(Side.GOSUSLUGI):
        situation = assess(pair, kind, Flow.SHUT)
        to_clinic = {side: writes[side] for side in writes.keys() - {Side.GOSUSLUGI}}
        is_false = situation is not None and situation.action in (Action.END, Action.RESTORE)
        return {Side.GOSUSLUGI: PlannedWrite("delete", {})} if is_false else to_clinic
    planned = writes.get(Side.GOSUSLUGI)
    is_removal = planned is not None and planned.op == "delete" and not pair.gosuslugi.must_recreate
    values = rejection_values(kind, "", "slot_taken")
    if not (is_removal and values and booking and needs_notice(pair, kind, reasons, now)):
        return writes
    reason = _reason_for(pair, kind, booking.booked_until, reasons)
    fields: Fields = {name: reason.ru if value is None else value for name, value in values.items()}
    return {Side.GOSUSLUGI: PlannedWrite("put", fields)}


def _reason_for(pair: Pair, kind: Kind, start: float | None, reasons: frozenset[Reason]) -> Message:
    """Deny the visit only if it has another start, and not if it only has another doctor."""
    visit = summary_of(kind, pair.emias)
    if visit is None or visit.booked_until is None or visit.digest == last_agreed(kind, pair.emias).slot:
        return blocked_reason(pair, reasons)
    has_other_start = visit.booked_until not in (start, UNKNOWN_START)
    return answers.NOT_AT_CLINIC if has_other_start else answers.UNDER_REVIEW


def plan_notice(pair: Pair, kind: Kind, reasons: frozenset[Reason], now: float) -> dict[Side, PlannedWrite]:
    """Return the create of the notice for a booking that has been deleted."""
    notice = pair.booking.notice
    if not notice or pair.gosuslugi.presence != Presence.NEVER or not may_explain(pair, kind, reasons):
        return {}
    is_upcoming = (starts_at(kind, notice) or 0) > now
    return {Side.GOSUSLUGI: PlannedWrite("create", dict(notice))} if is_upcoming else {}


def update_notice(
    pair: Pair, kind: Kind, planned: PlannedWrite | None, *, retracts: bool, is_due: bool = False
) -> None:
    """Follow the two steps of a replacement, and erase the values when no step needs them."""
    copy = pair.gosuslugi
    portal = value_of(kind, copy)
    if pair.booking.notice is not None and copy.presence == Presence.NEVER:
        pair.booking.has_notice = True
    elif portal is not None and portal.stands:
        pair.booking.has_notice = False
    is_replacing = retracts and planned is not None and planned.op != "put"
    if copy.sent is None and not (is_replacing or is_due):
        pair.booking.notice = None
