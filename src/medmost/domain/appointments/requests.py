"""Record that the portal has nothing left to ask for (rule: finished-requests-stay-finished).

A canceled copy beside a booked visit looks the same after a new cancellation and after staff have reopened
the visit. `Pair.booking.is_settled` tells them apart.
"""

from typing import Final

from msgspec.structs import replace

from medmost.domain.appointments.table import ENDED, Phase
from medmost.domain.appointments.values import shows_reason, value_of
from medmost.domain.kinds import Kind
from medmost.domain.pair import Pair
from medmost.domain.record import SideState
from medmost.domain.states import Presence

_FINISHED: Final = (Phase.ENDED, Phase.ATTENDED)


def settle(pair: Pair, kind: Kind) -> None:
    """Update `Pair.booking.is_settled` from the current values, so that a repeated read changes nothing."""
    portal = _phase_of(kind, pair.gosuslugi)
    if portal in (Phase.NONE, Phase.BOOKED):
        pair.booking.is_settled = False
        _forget_ending(pair, kind)
    elif portal in _FINISHED and not pair.booking.is_settled:
        # A missing record may only be unreadable, so a request waits for its return.
        is_over_at_clinic = pair.emias.presence == Presence.HERE and _phase_of(kind, pair.emias) in _FINISHED
        pair.booking.is_settled = is_over_at_clinic or shows_reason(kind, pair.gosuslugi)


def _forget_ending(pair: Pair, kind: Kind) -> None:
    """Agree on a booking that both systems have again, although a suspended link prevents their merge."""
    states = (pair.gosuslugi, pair.emias)
    has_agreed_ending = any(state.is_unread and kind.key_released(state.baseline) for state in states)
    if has_agreed_ending and value_of(kind, pair.gosuslugi) == value_of(kind, pair.emias):
        name = kind.status_field
        initial = (status for status in kind.field(name).order if kind.has_initial_status({name: status}))
        booked = next(initial, None)
        for state in states:
            state.baseline = (state.baseline or {}) | {name: booked}


def is_reopened(pair: Pair, kind: Kind) -> bool:
    return pair.booking.is_settled and _phase_of(kind, pair.emias) is Phase.BOOKED


def _phase_of(kind: Kind, state: SideState) -> Phase | None:
    if (
        state.current is not None
        and state.presence == Presence.HERE
        and kind.has_initial_status(state.current)
    ):
        return Phase.BOOKED  # the usual case needs no digest
    value = value_of(kind, state)
    return None if value is None else value.phase


def settle_stored(pair: Pair, kind: Kind) -> None:
    """Convert `Summary.was_cancelled` when a pair is loaded, because a step would read every appointment."""
    # If the booking is still agreed, staff took back a cancellation that medmost had not sent to the clinic.
    baseline = pair.emias.baseline or {}
    is_booking_agreed = kind.status_field in baseline and kind.has_initial_status(baseline)
    summaries = filter(None, (pair.gosuslugi.summary, None if is_booking_agreed else pair.emias.summary))
    if any(summary.was_cancelled for summary in summaries) and value_of(kind, pair.gosuslugi) == ENDED:
        pair.booking.is_settled = True
    for state in (pair.gosuslugi, pair.emias):
        if state.summary is not None and state.summary.was_cancelled:  # nothing updates it any longer
            state.summary = replace(state.summary, was_cancelled=False)
    settle(pair, kind)
