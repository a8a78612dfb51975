"""Decides which pairs outlast an erasure, and without which values (rule: erasure-keeps-protections).

The functions are pure.
"""

from typing import Final

from msgspec.structs import replace

from medmost.domain.appointments.pair_part import BookingPart
from medmost.domain.appointments.values import is_reported_move, last_agreed
from medmost.domain.kinds import Ending, Kind
from medmost.domain.pair import Pair
from medmost.domain.patients.pair_part import ErasedCopy, OwnershipPart
from medmost.domain.reasons import WRONG_COPY, Reason, reasons_of
from medmost.domain.record import BOTH, Side, SideState
from medmost.domain.retractions import plan_retractions, was_synchronized
from medmost.domain.states import Hold, Presence
from medmost.domain.summaries import summary_of
from medmost.domain.visibility import Consent, awaits_retraction, is_on_display, shows_wrong_copy, visibility

_NOT_OWN: Final = WRONG_COPY - {Reason.RESTRICTED} | {Reason.DISPUTED}
"""The reasons why a record is not the patient's. After an erasure, no operator can decide a dispute."""


def booked_until(pair: Pair, kind: Kind) -> float:
    """Return the latest start for which a system has the appointment booked, or 0."""
    summaries = (summary_of(kind, pair.side(side)) for side in BOTH if kind.is_appointment)
    return max((summary.booked_until or 0.0 for summary in summaries if summary), default=0.0)


def is_upcoming_visit(pair: Pair, kind: Kind, now: float) -> bool:
    """Return whether a pair is the patient's own appointment, and has yet to take place."""
    return booked_until(pair, kind) > now and not pair.closed and _NOT_OWN.isdisjoint(reasons_of(pair))


def has_wrong_copy(pair: Pair, kind: Kind, state: str, behind: str, now: float) -> bool:
    """Return whether Gosuslugi displays a copy that must be withdrawn if no new data may be sent."""
    if not (kind.personal and is_on_display(pair)):
        return False
    is_reported = pair.ownership.disputed and was_synchronized(pair)
    return is_reported or shows_wrong_copy(pair, kind, state, behind) or _needs_retraction(pair, kind, now)


def needs_operator(pair: Pair, kind: Kind, state: str, behind: str, now: float) -> bool:
    """Return whether a wrong copy is a user's own entry, which the clinic never had and which is answered.

    Deleting it would lose the only record, so its task continues instead.
    """
    is_copy = pair.gosuslugi.origin or Hold.ORPHANED in pair.holds
    if is_copy or pair.emias.presence != Presence.NEVER:
        return False
    return not (awaits_retraction(pair, state, behind) or _needs_retraction(pair, kind, now))


def _needs_retraction(pair: Pair, kind: Kind, now: float) -> bool:
    return Side.GOSUSLUGI in plan_retractions(pair, kind, visibility(pair, kind, Consent.MISSING), now)


def visit_without_values(pair: Pair, kind: Kind) -> Pair:
    """Return what the decision table needs of an appointment. Any field that is not named here is erased."""
    kept = Pair(
        id=pair.id,
        kind=pair.kind,
        holds=pair.holds | {Hold.IDENTITY} if pair.ownership.owner_unclear else set(pair.holds),
        retraction=pair.retraction,
        booking=BookingPart(
            has_notice=pair.booking.has_notice,
            is_settled=pair.booking.is_settled,
            move=pair.booking.move and replace(pair.booking.move, clinic=""),
        ),
    )
    # A moved booking has ended at КУ ФЭР, so only its visit and its call remain.
    for side in (Side.EMIAS,) if is_reported_move(pair.gosuslugi) else BOTH:
        state = pair.side(side)
        summary = summary_of(kind, state)
        agreed = last_agreed(kind, state).slot
        kept.put(
            side,
            SideState(
                ref=state.ref,
                version=state.version,
                presence=state.presence,
                stamp=state.stamp,
                skew_ms=state.skew_ms,
                origin=state.origin,
                incarnation=state.incarnation,
                must_recreate=state.must_recreate,
                create_sent=state.create_sent or bool(state.baseline),
                reread=state.reread,
                restricted=state.restricted,
                summary=summary and replace(summary, delivered_digest=agreed),
            ),
        )
    return kept


def removal_of(id_: int, kind: Kind, copy: ErasedCopy) -> Pair:
    """Return a pair that has no source, so its copy is deleted. Only an operator can withdraw a document."""
    return Pair(
        id=id_,
        kind=copy.kind,
        gosuslugi=SideState(ref=copy.ref, version=copy.version, presence=Presence.HERE, create_sent=True),
        emias=SideState(presence=Presence.GONE),
        holds={Hold.REASSIGNED},
        retraction="failed" if kind.ending is Ending.VERSION or copy.needs_operator else None,
        ownership=OwnershipPart(erased_copy=copy),
    )
