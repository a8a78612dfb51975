"""Process the result of a retraction, which withdraws a blocked record's copy (rule: retractions-pass).

A notice is the rejected record that replaces a booking whose new time may not be shown
(rule: booking-has-a-reason).
"""

from medmost.domain.appointments.notices import notice_for
from medmost.domain.appointments.values import is_upcoming_booking
from medmost.domain.record import Sent
from medmost.domain.states import Hold, Presence
from medmost.sync.inbound.single_record import ingest_record
from medmost.sync.outbound.attempt import Attempt, is_wrong_patient
from medmost.sync.pairs.consents.authorization import visibility_of
from medmost.sync.pairs.context import MappedObservation
from medmost.sync.pairs.planning import plan_pair
from medmost.sync.waits import swaps

NOT_WITHDRAWN = "MM-NOT-WITHDRAWN"
NO_NOTICE = "notice_rejected"


def confirm_retraction(attempt: Attempt, observed: MappedObservation) -> None:
    """Ingest the response like any other version, because its values may not be stored."""
    assert attempt.target.sent is not None
    written = dict(attempt.target.sent.fields)
    ingest_record(attempt.work, observed)
    # The response had no record, and a later read does not prove that the write was ignored.
    if observed.observation.read_back:
        return
    plan = plan_pair(attempt.work, attempt.row)
    # A trial sends only the withdrawal, and not the entire planned write (rule: trials-withdraw).
    planned = plan.withdrawal if attempt.request.passes_trial else plan.merged.writes.get(attempt.side)
    if planned is not None and planned.fields == written:
        fail_retraction(attempt)  # the system accepted the write but ignored it


def store_notice(attempt: Attempt, observed: MappedObservation) -> None:
    """Store the values that the notice needs, so that the next attempt can delete the booking."""
    work = attempt.work
    pair = attempt.pair
    reading = observed.reading
    attempt.target.sent = None
    ingest_record(work, observed)
    is_usable = reading is not None and not reading.problems and not is_wrong_patient(attempt, observed)
    reasons = visibility_of(work, attempt.row).reasons
    kind = work.context.declared_kind(pair.kind)
    pair.booking.notice = notice_for(pair, kind, reading.fields, reasons) if reading and is_usable else {}
    attempt.finish()


# ---------------------------------------------------------------- the system did not withdraw the copy
def handle_rejected_retraction(attempt: Attempt, sent: Sent) -> None:
    """Remove the copy of an appointment that cannot be corrected. Any other rejection needs an operator."""
    if sent.op == "create":  # without its notice, the booking is still withdrawn
        attempt.pair.booking.notice = None
        attempt.report_rejection(NO_NOTICE)
        attempt.finish()
        return
    is_replaceable = attempt.kind.is_appointment and swaps.is_replaceable(attempt.kind, attempt.side)
    copy = attempt.pair.gosuslugi
    # Without a visit, only a booking misleads. An orphaned one may be the visit's last trace.
    is_false = (
        is_upcoming_booking(attempt.kind, copy, attempt.work.now) and Hold.ORPHANED not in attempt.pair.holds
    )
    may_remove = attempt.pair.emias.presence == Presence.HERE or is_false
    # The portal refuses to correct or end a booking, so the booking is deleted instead.
    if is_replaceable and may_remove and not copy.must_recreate and sent.op == "put":
        copy.must_recreate = True
        attempt.finish()
    else:
        fail_retraction(attempt)


def fail_retraction(attempt: Attempt) -> None:
    """End a retraction that the system has not made."""
    leave_to_operator(attempt)
    attempt.target.sent = None
    attempt.target.must_recreate = False  # the copy remains, so a later correction updates it
    attempt.finish()


def leave_to_operator(attempt: Attempt) -> None:
    """Ask an operator to have a copy withdrawn by other means."""
    attempt.pair.retraction = "failed"
    attempt.work.emit_event("not-withdrawn", attempt.side.value, attempt.pair.kind, NOT_WITHDRAWN)
