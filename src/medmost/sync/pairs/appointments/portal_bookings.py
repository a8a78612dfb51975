"""Facts about a portal booking that need more than its pair, such as whether it is answered or forwarded."""

from medmost.domain.appointments.answers import without_notes
from medmost.domain.appointments.table import UnlinkedBookings
from medmost.domain.appointments.values import value_of
from medmost.domain.consents.consent import Suspension
from medmost.domain.horizon import starts_at
from medmost.domain.kinds import Kind
from medmost.domain.pair import Pair
from medmost.domain.patients.identity import person_of, same_person
from medmost.domain.reasons import BLOCKING, Reason
from medmost.domain.record import Side
from medmost.domain.retractions import was_synchronized
from medmost.domain.states import Hold, Presence
from medmost.domain.visibility import Visibility
from medmost.store.records.pairs import PairRow
from medmost.store.records.patients import patients
from medmost.store.records.reads import cursors
from medmost.sync.pairs.consents.authorization import Access, authorize, visibility_of
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.patients.owners import is_owner_unclear
from medmost.sync.pairs.working_set import WorkingSet


def may_answer(work: WorkingSet, row: PairRow, visible: Visibility) -> bool:
    """Return whether the decision table has the whole picture of a blocked appointment, and may act on it."""
    pair = row.pair
    if pair.emias.presence != Presence.NEVER:
        is_ignored = work.context.unlinked_bookings is UnlinkedBookings.IGNORE and not was_synchronized(pair)
        return not (is_ignored and Reason.NO_CONSENT in visible.reasons)
    status = work.link_status(row.patient_index)
    if status is not None and status.suspension == Suspension.UNCHECKED:
        return False  # the check after an upgrade resumes most links within minutes
    kind = work.context.declared_kind(pair.kind)
    booking = value_of(kind, pair.gosuslugi)
    work.preload_keys(pair.kind, [row.key_index] if row.key_index else [])
    rivals = [
        other.pair
        for other in work.with_key(pair.kind, row.key_index)
        if other is not row and (other.key_live or other.pair.hold) and not _keeps_out(work, pair, other)
    ]
    # A held booking is not paired with the clinic's own record of the same appointment.
    visits = (value_of(kind, rival.emias) for rival in rivals)
    if any(visit is None or (booking and visit.slot == booking.slot) for visit in visits):
        return False
    if visible.reasons & BLOCKING != {Reason.DUPLICATE}:
        return True
    # The hold ends when the other record leaves the slot. Of two identical bookings, the first one is sent.
    return any(
        rival.id < pair.id
        and rival.emias.presence == Presence.NEVER
        and value_of(kind, rival.gosuslugi) == booking
        for rival in rivals
    )


def is_other_visits_copy(orphan: Pair, visit: Pair) -> bool:
    """Return whether a restore has brought back this booking, and it belonged to another visit."""
    return Hold.ORPHANED in orphan.holds and orphan.booking.former_copy_of not in (None, visit.id)


def _keeps_out(work: WorkingSet, orphan: Pair, visit: PairRow) -> bool:
    """Return whether another visit's former copy is all that prevents the create of this visit's copy."""
    return (
        is_other_visits_copy(orphan, visit.pair)
        and visit.pair.gosuslugi.presence == Presence.NEVER
        and visibility_of(work, visit).reasons & BLOCKING <= {Reason.REJECTED}
    )


def may_forward(work: WorkingSet, row: PairRow, visible: Visibility | None) -> bool:
    """Return whether a booking that would be declined for lack of a link is sent to the clinic instead."""
    pair = row.pair
    kind = work.context.kind(row.pair.kind)
    is_candidate = (
        work.context.unlinked_bookings is UnlinkedBookings.FORWARD
        and visible is not None
        and visible.reasons & BLOCKING == {Reason.NO_CONSENT}
        and pair.emias.presence == Presence.NEVER
        and kind.source is None
        and Side.EMIAS in kind.creates
    )
    return is_candidate and is_patient_identified(work, row)


def is_patient_identified(work: WorkingSet, row: PairRow) -> bool:
    """Return whether a record without a link certainly concerns the patient on the clinic's card.

    As for a booking through FER, the policy must be known to EMIAS, must not be held, and must certainly
    describe the same person in both systems.
    """
    if row.patient_index is None:
        return False
    ids = patients.policies_by_number(work.tx, [row.patient_index]).get(row.patient_index, [])
    policies = [policy.pair for policy in work.open_pairs(ids)]
    if len(policies) != 1 or policies[0].hold is not None:
        return False
    account = policies[0].gosuslugi.current
    card = policies[0].emias.current
    return (
        account is not None
        and card is not None
        and same_person(person_of(account), person_of(card)).answer == "same"
        and authorize(work, row.patient_index, row.pair, requested=True) is Access.ALLOWED
        and not is_owner_unclear(work, row)
    )


def has_note(context: Context, pair: Pair) -> bool:
    """Return whether the comment of a booking contains the answer to a declined request."""
    comment = shown_comment(context, pair)
    return comment != without_notes(comment)


def shown_comment(context: Context, pair: Pair) -> str | None:
    """Return the comment of a booking as the citizen sees it, including medmost's note."""
    mapping = context.mappings[pair.kind]
    name = mapping.kind.rejected_move_field
    if name is None or (doc := pair.gosuslugi.doc) is None:
        return None
    return mapping.read_field(name, Side.GOSUSLUGI, doc).fields.get(name)


def note_new_booking(work: WorkingSet, pair: Pair, kind: Kind) -> None:
    """Mark a booking that was made in advance, and that had not started when the portal was last polled."""
    copy = pair.gosuslugi
    if pair.emias.presence != Presence.NEVER:
        pair.booking.is_new_booking = False  # if a restored clinic loses the visit, it is history
        return
    if pair.booking.is_new_booking or copy.current is None:
        return
    start = starts_at(kind, copy.current) or 0
    if start <= work.now:
        polled_at = cursors.cycle_finish_times(work.tx).get((Side.GOSUSLUGI.value, kind.name)) or work.now
        pair.booking.is_new_booking = max(polled_at, (copy.modified_ms or 0) / 1000) < start
    else:
        pair.booking.is_new_booking = (copy.modified_ms or 0) / 1000 < start
