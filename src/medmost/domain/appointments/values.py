"""Derives the arguments of the decision table (`domain.appointments.table`) from a pair.

The agreed value is the pair's baseline. If a record's values are not stored, its summary stands in for them.
"""

from typing import Final, NamedTuple

from medmost.domain.appointments.answers import is_own_ending
from medmost.domain.appointments.table import (
    ENDED,
    NONE,
    UNCONFIRMED,
    Action,
    Appointment,
    Flow,
    Phase,
    decide,
)
from medmost.domain.horizon import starts_at
from medmost.domain.kinds import Kind
from medmost.domain.pair import Pair
from medmost.domain.record import Fields, Sent, Side, SideState
from medmost.domain.states import Presence
from medmost.domain.summaries import digest_of, is_unconfirmed, summary_of

MOVED: Final = "Перенесена"
"""The member of a stored booking that marks a move which was reported as a cancellation."""


class Situation(NamedTuple):
    """The three values of an appointment, and the action that the table selects for them."""

    clinic: Appointment
    portal: Appointment
    agreed: Appointment
    flow: Flow
    action: Action

    @property
    def has_request(self) -> bool:
        return self.portal != self.agreed


def assess(pair: Pair, kind: Kind, flow: Flow) -> Situation | None:
    """Apply the table to a pair. Return None if nothing is known about one of its records."""
    clinic = value_of(kind, pair.emias)
    portal = value_of(kind, pair.gosuslugi)
    if clinic is None or portal is None:
        return None
    agreed = _agreed(pair, kind, flow, clinic, portal)
    if flow is Flow.OPEN and clinic.phase is Phase.BOOKED and (slot := _unsent_move(pair, kind)):
        portal = Appointment(Phase.BOOKED, slot)
        agreed = Appointment(Phase.BOOKED, digest_of(kind, pair.emias.baseline or {}))
    slots = [last_agreed(kind, state).slot for state in (pair.emias, pair.gosuslugi)]
    if None not in slots and slots == [
        clinic.slot,
        portal.slot,
    ]:  # one slot, which each stores in its own way
        portal, agreed = (value._replace(slot=clinic.slot) for value in (portal, agreed))
    declined = pair.current_decline
    action = decide(
        clinic,
        portal,
        agreed,
        flow,
        unconfirmed=any(_is_unconfirmed(kind, state) for state in (pair.gosuslugi, pair.emias)),
        clinic_rejected=declined is not None and not declined.was_delete,  # a cancellation may still work
        portal_rejected=pair.gosuslugi.must_recreate,
    )
    return Situation(clinic, portal, agreed, flow, action)


def _unsent_move(pair: Pair, kind: Kind) -> bytes | None:
    """Return the slot to which the citizen had moved a booking when medmost ended it for the clinic.

    The clinic's record may only have been unreadable. If it returns, the request is still open.
    """
    copy = pair.gosuslugi.current
    baseline = pair.gosuslugi.baseline or {}
    if copy is None or kind.start_field not in baseline or not is_own_ending(kind, copy):
        return None
    slot = digest_of(kind, copy)
    return slot if slot != digest_of(kind, baseline) else None


def value_of(kind: Kind, state: SideState) -> Appointment | None:
    """Return the appointment that one side has now, or None if it is unknown."""
    if state.presence != Presence.HERE:
        return NONE if state.presence == Presence.NEVER else ENDED
    if state.current is not None:
        return _from_fields(kind, state.current)
    if (summary := summary_of(kind, state)) is None:
        return None
    if summary.is_cancelled:
        return ENDED
    if is_unconfirmed(kind, state):
        return UNCONFIRMED
    return Appointment(Phase.ATTENDED if summary.booked_until is None else Phase.BOOKED, summary.digest)


def stands(kind: Kind, fields: Fields) -> bool:
    """Return whether a record is an appointment that is known not to have ended."""
    return kind.is_appointment and fields.get(kind.status_field) is not None and not kind.key_released(fields)


def is_upcoming_booking(kind: Kind, state: SideState, now: float) -> bool:
    summary = summary_of(kind, state)
    return summary is not None and (summary.booked_until or 0) > now


def shows_reason(kind: Kind, copy: SideState) -> bool:
    """Return whether medmost has ended a portal booking, which now only tells the citizen why."""
    summary = summary_of(kind, copy)
    return summary is not None and summary.is_own_ending


def is_reported_move(copy: SideState) -> bool:
    """Return whether КУ ФЭР shows a booking as canceled, because the clinic has moved its visit."""
    return bool((copy.doc or {}).get(MOVED))


def unknown_sides(pair: Pair, kind: Kind, *, is_linked: bool) -> list[Side]:
    """Return the sides that must be read again to decide a portal booking whose values are not stored."""
    clinic = value_of(kind, pair.emias)
    portal = value_of(kind, pair.gosuslugi)
    if portal is None:
        return [Side.GOSUSLUGI] if is_linked and clinic == NONE else []  # the booking predates the link
    return [Side.EMIAS] if clinic is None and portal.phase is Phase.BOOKED else []


def writes_appointment(kind: Kind, sent: Sent | None) -> bool:
    """Return whether a write creates or deletes an appointment, or changes its slot or status."""
    return sent is not None and (sent.op != "put" or not sent.fields.keys().isdisjoint(kind.decisive_fields))


def retained_baseline(pair: Pair, kind: Kind, state: SideState, now: float) -> Fields | None:
    """Return the part of a baseline that survives a withdrawal: the slot of an upcoming booking.

    The portal already shows that slot. Without it, a later move could not be undone.
    """
    baseline = state.baseline or {}
    is_upcoming = (starts_at(kind, baseline) or 0) > now and kind.has_initial_status(baseline)
    if not is_upcoming or value_of(kind, pair.emias) == ENDED:
        return None
    return {name: baseline[name] for name in (*kind.slot_fields, kind.status_field) if name in baseline}


def _is_unconfirmed(kind: Kind, state: SideState) -> bool:
    """Return whether an unconfirmed write concerns the appointment, or may explain its deletion."""
    return writes_appointment(kind, state.sent) or (
        state.sent is not None and state.presence == Presence.GONE
    )


def _from_fields(kind: Kind, fields: Fields) -> Appointment:
    if kind.key_released(fields):
        return ENDED
    if kind.has_initial_status(fields):
        return Appointment(Phase.BOOKED, digest_of(kind, fields))
    return Appointment(Phase.ATTENDED, digest_of(kind, fields), fields.get(kind.status_field))


def last_agreed(kind: Kind, state: SideState) -> Appointment:
    """Return the appointment that one side had when both systems last agreed."""
    summary = state.summary
    if state.baseline and any(state.baseline.get(name) for name in kind.decisive_fields):
        return _from_fields(kind, state.baseline)
    return (
        Appointment(Phase.BOOKED, summary.delivered_digest) if summary and summary.delivered_digest else NONE
    )


def _agreed(pair: Pair, kind: Kind, flow: Flow, clinic: Appointment, portal: Appointment) -> Appointment:
    """Reduce the two baselines to one agreed value. The systems may store a value differently."""
    at_clinic = last_agreed(kind, pair.emias)
    at_portal = last_agreed(kind, pair.gosuslugi)
    copy = pair.gosuslugi.current
    if (
        portal == at_portal
        or shows_reason(kind, pair.gosuslugi)
        or (pair.booking.has_notice and portal == ENDED)
    ):
        return portal
    if pair.booking.is_settled and clinic.phase is Phase.BOOKED:
        return portal
    if at_clinic == NONE and clinic != NONE:
        # On the first comparison, the portal can be ahead of a booking, but only in the same slot.
        is_same_slot = copy is not None and digest_of(kind, copy) == clinic.slot
        return clinic if is_same_slot and clinic.phase is Phase.BOOKED and flow is Flow.OPEN else portal
    return clinic if _is_only_completed(pair, kind) else at_clinic


def _is_only_completed(pair: Pair, kind: Kind) -> bool:
    """Return whether the clinic's booking has only gained a value that the copy lacks, such as its doctor."""
    current = pair.emias.current or {}
    baseline = pair.emias.baseline or {}
    changes = [name for name in kind.decisive_fields if current.get(name) != baseline.get(name)]
    return bool(changes) and all(
        baseline.get(name) is None and pair.gosuslugi.gap_in(name) for name in changes
    )
