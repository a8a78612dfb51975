"""Process a write that failed or was rejected.

`Transient` is retried with backoff. `Refused` waits if its cause may pass, and otherwise ends in
`final_rejections`.
"""

from collections.abc import Callable
from functools import partial

from medmost.domain import decisions, pairing
from medmost.domain.errors import Refused, Transient
from medmost.domain.kinds import ANY_REJECTION
from medmost.domain.placeholders import RECORD_FAILED
from medmost.domain.record import Sent, Side
from medmost.domain.traffic.rate_limits import OUTAGE, retry_delay
from medmost.domain.wait_reasons import TEMPLATE_ERROR, WaitReason
from medmost.sync.outbound.attempt import Attempt
from medmost.sync.outbound.final_rejections import conclude_rejection
from medmost.sync.outbound.retraction_results import handle_rejected_retraction
from medmost.sync.pairs.patients.owners import current_number_field
from medmost.sync.waits import slot_waits, swaps
from medmost.sync.waits.optional_parents import omit_unknown_parents
from medmost.sync.waits.postpone import (
    PARENT_REASON_PREFIX,
    PARENT_RETRY_SECONDS,
    TEMPORARY_REJECTIONS,
    pending_parent,
)
from medmost.systems.error_mapping import ACCESS_CODES, THROTTLED_CODES

# Wait for about four minutes if another pair's record uses the natural key.
MAX_DUPLICATE_KEY_ATTEMPTS = 10
BOOKING_PARENT_RETRY_SECONDS = 120.0  # the parent may be rejected too, which does not end the wait


def handle_error(attempt: Attempt, error: Exception | None, jitter: Callable[[], float]) -> None:
    """Handle a request that failed or was rejected."""
    if isinstance(error, Refused):
        _handle_rejection(attempt, error)
        return
    assert isinstance(error, Transient)
    # The system explained the failure, and staff need to see that text.
    if error.explanation is not None:
        attempt.store_failure(*error.explanation)
    # Sending this record raised an unexpected exception, which must not stop the other deliveries.
    if error.code == RECORD_FAILED:
        attempt.give_up(RECORD_FAILED)
    elif error.refusal is not None:
        # HTTP 409 with an unknown code may be a rejection, or mean that an earlier attempt is still running.
        _handle_possibly_in_progress(attempt, error.refusal, error.retry_after or 0.0)
    else:
        _handle_transient_error(attempt, error, jitter)


def _handle_transient_error(attempt: Attempt, error: Transient, jitter: Callable[[], float]) -> None:
    """Schedule a retry with backoff after a transient failure.

    If the first attempt never reached the system, the recorded write is discarded so that the retry starts
    from scratch.
    """
    if not error.arrived and not attempt.request.unconfirmed:
        attempt.target.sent = None
        if not attempt.request.search_first:  # this was the first create, so the next is the first to be sent
            attempt.target.create_sent = False
    # Deliveries delayed by an outage become due as soon as the outage ends.
    is_correction = attempt.request.op != "create" or attempt.request.retracts
    backoff = partial(retry_delay, is_correction=is_correction) if error.arrived else OUTAGE.wait
    delay_seconds = backoff(attempt.delivery.attempts, jitter(), error.retry_after)
    # Attempts that never reach the system must not use up the fast retries of a later failure.
    if not error.arrived and OUTAGE.window(attempt.delivery.attempts - 1) == OUTAGE.cap:
        attempt.delivery.attempts -= 1
    is_throttled = error.code in THROTTLED_CODES
    # A request that only gave way to the rate limit must not make the system look unreachable.
    unsent_reason = WaitReason.RATE_LIMIT if is_throttled else WaitReason.UNREACHABLE
    reason = error.code if error.arrived or error.code in (*ACCESS_CODES, TEMPLATE_ERROR) else unsent_reason
    # A migration under a rate limit can take longer than a delivery is allowed to fail.
    is_throttled_history = attempt.request.priority.is_history and is_throttled
    # After an error of the system, only a request that is sent can fail the delivery, with its true reason.
    is_postponed_retry = (
        reason == WaitReason.RATE_LIMIT and attempt.side.value in attempt.pair.delivery.failures
    )
    attempt.retry_in(delay_seconds, reason, may_fail=not (is_throttled_history or is_postponed_retry))


# ---------------------------------------------------------------- the system rejected the write
def _handle_rejection(attempt: Attempt, error: Refused) -> None:
    """Handle a definite rejection.

    The delivery may wait for its parent record or its time slot. Otherwise, the rejection is final.
    """
    work = attempt.work
    row = attempt.row
    kind = attempt.kind
    side = attempt.side
    sent = attempt.target.sent
    attempt.target.sent = None
    assert sent is not None
    if attempt.request.unconfirmed:  # the earlier unconfirmed write may still be applied, with its old values
        pairing.record_late_values(attempt.target, sent.fields)
    # The system refuses to withdraw a wrong copy.
    if sent.for_retraction:
        # The cause may be that the copy still has the patient's previous policy number.
        if error.means != "unknown_parent" or not _wait_for_parent(attempt, sent):
            handle_rejected_retraction(attempt, sent)
        return
    # The source was corrected in the meantime, and the rejection does not apply to the new values.
    if decisions.source_has_changed(row.pair, side.other, sent):
        attempt.finish()
        return
    means: str | None = error.means
    is_portal_update = attempt.request.op == "put" and side is Side.GOSUSLUGI
    # The portal reports a duplicate if a visit moves to a slot that its own patient has already booked.
    if means == swaps.DUPLICATE and kind.releases_key and is_portal_update:
        means = slot_waits.SLOT_TAKEN  # by another visit of the same patient
    # The new slot is taken, two results swapped numbers or a status moved back (rule: swaps-make-way).
    if swaps.must_be_recreated(work, row, side, sent, means):
        attempt.target.must_recreate = True
        attempt.finish()
        return
    # The record that has this natural key is about to move to another one.
    if swaps.key_is_being_released(work, row, means) and attempt.back_off(
        WaitReason.DUPLICATE_KEY, MAX_DUPLICATE_KEY_ATTEMPTS
    ):
        return
    # The target does not know a referenced record, such as the patient's policy (rule: parents-first).
    if error.means == "unknown_parent" and _wait_for_parent(attempt, sent):
        return
    write_back_fields = kind.write_back_fields(side, error.said, error.means)
    # Another delivery may remove the cause, so retry for a minute unless the mapping defines an answer.
    wait_reason = TEMPORARY_REJECTIONS.get(means or "") if write_back_fields is None else None
    # The clinic has given the slot to this patient, but the portal still shows the previous visit in it.
    if wait_reason == WaitReason.SLOT_TAKEN:
        slot_waits.wait_for_slot(work, row, side)
    if wait_reason is None or not attempt.back_off(wait_reason):
        conclude_rejection(attempt, sent, error)


def _wait_for_parent(attempt: Attempt, sent: Sent) -> bool:
    """Postpone a write whose parent is pending or was renumbered. Return False if neither is the case.

    A booking or retraction waits only for a parent that is being delivered, because a review can take days.
    """
    work = attempt.work
    row = attempt.row
    kind = attempt.kind
    side = attempt.side
    # An optional reference, such as an unlisted laboratory, must not keep a result from the citizen.
    if omit_unknown_parents(work, row, side):
        attempt.finish()
        return True
    parent = pending_parent(work, row, side)
    retry_seconds = PARENT_RETRY_SECONDS
    # No parent is pending, but the patient's policy may have been renumbered, which is worth one retry.
    if parent is None:
        if attempt.delivery.reason == WaitReason.PARENT or not current_number_field(
            work, row, side, sent.fields
        ):
            return False
        attempt.retry_in(0, WaitReason.PARENT)  # the claim adds the current number
        return True
    is_booking = kind.write_back_fields(side, ANY_REJECTION, None) and kind.has_initial_status(
        row.pair.side(side.other).current or {}
    )
    if is_booking or sent.for_retraction:
        # The parent, such as the patient's policy, is rejected or held, so it will not arrive soon.
        if work.delivery(parent, side) is None:
            return False
        retry_seconds = BOOKING_PARENT_RETRY_SECONDS
    attempt.delivery.attempts -= 1  # waiting for the parent does not count as an attempt
    attempt.retry_in(retry_seconds, f"{PARENT_REASON_PREFIX}{parent}")
    return True


def _handle_possibly_in_progress(attempt: Attempt, rejection: Refused, min_delay_seconds: float) -> None:
    """Handle a rejection that may only mean that a request with this idempotency key is still running.

    Read back and retry for about a minute, then treat the rejection as final. A create is resent unchanged.
    An update is recomputed against the version that is current at that time.
    """
    if not attempt.back_off(WaitReason.AT_WORK, at_least=min_delay_seconds):
        _handle_rejection(attempt, rejection)
    elif attempt.request.op != "create" and not attempt.request.unconfirmed:
        attempt.target.sent = None
