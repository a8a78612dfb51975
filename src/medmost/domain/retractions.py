"""Plans the writes that pass although a record is blocked (rule: retractions-pass). The functions are pure.

A retraction carries no new clinical data. It deletes a copy, sets a status or restores previous values.
"""

from __future__ import annotations

from typing import Final

from medmost.domain.kinds import Kind
from medmost.domain.merge import PlannedWrite
from medmost.domain.record import Fields, Pair, Side
from medmost.domain.states import Hold, Presence
from medmost.domain.summaries import CANCELLED, STATUS, is_cancelled, summary_of
from medmost.domain.visibility import FORBIDDING, Display, Reason, Visibility
from medmost.translation import gettext as _

NOT_BOOKED: Final = _("The policy's link is under review or has ended. Please book at the clinic.")
_CANCEL: Final = PlannedWrite("put", {STATUS: CANCELLED})
_DELETE: Final = PlannedWrite("delete", {})


def was_synchronized(pair: Pair) -> bool:
    """Return whether medmost has made one of the two records, or keeps them in sync."""
    return any(state.origin or state.create_sent or state.baseline for state in (pair.gosuslugi, pair.emias))


def is_reread(pair: Pair) -> bool:
    """Return whether new reads have shown which records the IDs of a quarantined pair denote."""
    is_source_known = pair.emias.reread in ("expected", "other") or pair.emias.presence != Presence.HERE
    may_be_created = pair.emias.presence == Presence.NEVER and pair.emias.reread == "suspect"
    return pair.gosuslugi.reread == "expected" and is_source_known and not may_be_created


def plan_retractions(pair: Pair, kind: Kind, visible: Visibility) -> dict[Side, PlannedWrite]:
    """Return the write that makes the copy of a blocked record agree with what the citizen should see."""
    if (
        pair.gosuslugi.presence != Presence.HERE
        or Side.GOSUSLUGI not in kind.creates
        or kind.source is Side.GOSUSLUGI
        or pair.emias.presence == Presence.NEVER
        or not (was_synchronized(pair) or _is_linked_appointment(pair, kind, visible))
    ):
        return {}
    if Hold.QUARANTINED in pair.holds and Reason.RESTRICTED not in visible.reasons:
        if not is_reread(pair):
            return {}
        if pair.emias.reread == "other":
            return {Side.GOSUSLUGI: _DELETE}
    if kind.source is None and not visible.reasons & {*FORBIDDING, Reason.DELETED}:
        return _plan_for_appointment(pair, kind, visible)
    if visible.display is Display.CANCELLED and kind.is_remote(Side.GOSUSLUGI):
        return {} if is_cancelled(kind, pair.gosuslugi) else {Side.GOSUSLUGI: _CANCEL}
    return {} if visible.display is Display.CURRENT else {Side.GOSUSLUGI: _DELETE}


def _is_linked_appointment(pair: Pair, kind: Kind, visible: Visibility) -> bool:
    """Return whether this is a linked patient's own appointment, even if users entered both records."""
    is_doubtful = pair.hold == Hold.IDENTITY or visible.reasons & {*FORBIDDING, Reason.NO_CONSENT}
    return kind.is_appointment and not is_doubtful


def _plan_for_appointment(pair: Pair, kind: Kind, visible: Visibility) -> dict[Side, PlannedWrite]:
    """Plan for a record that both the clinic and the citizen can cancel or move."""
    clinic, portal = summary_of(kind, pair.emias), summary_of(kind, pair.gosuslugi)
    if clinic is None or (portal is not None and portal.is_cancelled and clinic.is_cancelled):
        return {}
    if clinic.is_cancelled:
        return {Side.GOSUSLUGI: _CANCEL}
    if portal is not None and portal.is_cancelled:
        # The clinic may have taken back a cancellation, and a held record may be another person's.
        is_new = clinic.booked_until and clinic.delivered_digest and not clinic.was_cancelled
        may_write = (
            not pair.hold
            and not pair.disputed
            and (pair.emias.origin or Reason.NO_CONSENT not in visible.reasons)
        )
        return {Side.EMIAS: _CANCEL} if is_new and may_write else {}
    if not kind.is_remote(Side.GOSUSLUGI) or pair.hold == Hold.DUPLICATE:
        return {}  # deleting a booking at the hub cancels it, and duplicates are usually a swap in progress
    if visible.display is Display.CORRECTING:
        return {Side.GOSUSLUGI: _DELETE}
    baseline = pair.gosuslugi.baseline
    was_moved = portal is not None and portal.digest not in (clinic.digest, portal.delivered_digest)
    if baseline and was_moved and visible.is_withheld and pair.emias.sent is None:
        previous = {
            field.name: baseline[field.name]
            for field in kind.fields
            if field.name in baseline and kind.describes_slot(field.name)
        }
        if name := kind.rejected_move_field:
            previous[name] = with_move_note((pair.gosuslugi.current or baseline).get(name))
        return {Side.GOSUSLUGI: PlannedWrite("put", previous)}
    return {}


def with_move_note(text: str | None) -> str:
    """Return a comment that ends with the reason why a blocked move was undone."""
    note = _("[The move was rejected: {reason}]").format(reason=NOT_BOOKED).ru
    return f"{(text or '').removesuffix(note).rstrip()} {note}".lstrip()


def rejection_of_booking(pair: Pair, kind: Kind, now: float) -> Fields | None:
    """Return the fields that reject an upcoming portal booking, or None if it may have reached the clinic."""
    values = kind.write_back_fields(Side.EMIAS, "", "slot_taken")
    clinic = pair.emias
    if values is None or clinic.presence != Presence.NEVER or clinic.sent or pair.gosuslugi.origin:
        return None
    booking = summary_of(kind, pair.gosuslugi)
    if booking is None or (booking.booked_until or 0) <= now or not kind.is_remote(Side.GOSUSLUGI):
        return None
    return {name: NOT_BOOKED.ru if value is None else value for name, value in values.items()}
