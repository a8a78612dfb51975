"""Process a request that ended with a read or a search instead of a write.

This happens after a lost response (rule: look-before-repeat), after a version conflict (`Stale`), and if the
read or search before a write finds something unexpected. Ordinarily, the record is ingested and merged again.
"""

import msgspec

from medmost.domain import pairing
from medmost.domain.reads.rereads import Verdict, next_wait
from medmost.domain.record import Observation, Side
from medmost.domain.states import Hold, Presence
from medmost.domain.traffic.rate_limits import MAX_FAST_RETRIES, retry_delay
from medmost.domain.wait_reasons import WaitReason
from medmost.sync.drift import schema_drift
from medmost.sync.drift.held_fields import apply_field_holds
from medmost.sync.inbound.repair import reset_if_content_changed
from medmost.sync.inbound.revisions import assess
from medmost.sync.inbound.single_record import ingest_record
from medmost.sync.matching.restored_records import reconcile_history
from medmost.sync.outbound import late_requests
from medmost.sync.outbound.attempt import Attempt
from medmost.sync.outbound.retraction_results import fail_retraction, store_notice
from medmost.sync.outbound.write_errors import MAX_DUPLICATE_KEY_ATTEMPTS
from medmost.sync.pairs.appointments.portal_bookings import is_other_visits_copy
from medmost.sync.pairs.context import MappedObservation
from medmost.sync.pairs.planning import plan_pair
from medmost.sync.pairs.replan import replan
from medmost.sync.waits import slot_waits
from medmost.sync.waits.postpone import (
    PARENT_REASON_PREFIX,
    PARENT_RETRY_SECONDS,
    is_overdue,
)

NOT_FOUND = "not_found"
DUPLICATE_KEY_CODE = "MM-TWIN"
VERSION_CONFLICT = "MM-SYS-STALE"
UNREADABLE_RETRY_SECONDS = 600.0  # seconds; a new version of the record ends the wait immediately
READS_PER_WAIT = 4  # how often a request checks its suspected record before the suspicion is confirmed


def handle_read_back(attempt: Attempt, observed: MappedObservation | None) -> None:
    """Handle the result of a read-back. `observed` is None if the system did not find the record."""
    work = attempt.work
    request = attempt.request
    if observed is None:  # the record may still exist (rule: absence-is-no-delete)
        if request.op == "put" and request.unconfirmed and request.deadline_passed:
            # A restore may have lost the record. A delete stays unconfirmed, because its tombstone would
            # otherwise count as a user's deletion (rule: own-delete-is-nobodys).
            assert attempt.target.sent is not None
            pairing.record_late_values(attempt.target, attempt.target.sent.fields)
            _handle_missing_target(attempt)
        else:
            attempt.retry_in(60.0, WaitReason.MISSING)
        return
    # The booking was read for the rejected record that will replace it (rule: booking-has-a-reason).
    if request.reads_for_notice:
        store_notice(attempt, observed)
        return
    # The search found the result of an earlier create, or a record that a user has entered.
    if request.op == "create":
        if not _adopt_found_record(attempt, observed):
            return
    else:
        # An older version in this read can mean that the system was restored (rule: restored-system).
        if not request.unconfirmed and attempt.target.version == request.expected:
            observed.read_at = work.now  # the stored version was known before this read started
        if _handle_unannounced_change(attempt, observed):
            return
    ingest_record(work, observed)
    # A write rejected with HTTP 412 was not applied.
    expired = request.deadline_passed or not request.unconfirmed or request.op == "create"
    pairing.resolve_unconfirmed_write(
        attempt.pair, attempt.kind, attempt.side, in_flight=False, deadline_passed=expired
    )
    # The read has shown whether the write was applied (rule: unanswered-until-seen).
    if attempt.target.sent is None:
        _continue_after_read(attempt)
        return
    # The record is invalid, so its values cannot show whether the write was applied.
    if attempt.target.problems:
        attempt.retry_in(UNREADABLE_RETRY_SECONDS, WaitReason.UNREADABLE)
    else:
        # The write is not visible yet, but it can still be applied until its deadline.
        attempt.retry_at(max(work.now + 0.2, attempt.target.sent.until), WaitReason.UNANSWERED)
    replan(work, attempt.row)


def _continue_after_read(attempt: Attempt) -> None:
    """Plan the next write. A write that has left the record unchanged counts as a failed attempt."""
    request = attempt.request
    delivery = attempt.delivery
    has_failed = request.op != "create" and attempt.target.version == request.expected
    if not has_failed or not (
        delivery.attempts > MAX_FAST_RETRIES or is_overdue(attempt.work, attempt.pair, delivery)
    ):
        attempt.finish()
        return
    if request.unconfirmed:  # the delay has preceded this read
        attempt.retry_in(0.0, delivery.reason)
    else:  # the system keeps reporting a version conflict
        delay_seconds = retry_delay(delivery.attempts, attempt.work.context.jitter(), is_correction=True)
        attempt.retry_in(delay_seconds, VERSION_CONFLICT)
    replan(attempt.work, attempt.row)


# ---------------------------------------------------------------- the search for a create found a record
def _adopt_found_record(attempt: Attempt, observed: MappedObservation) -> bool:
    """Bind the record that the search for a create has found. Return False if that ended the attempt."""
    work = attempt.work
    pair = attempt.pair
    side = attempt.side
    state = attempt.target
    observation = observed.observation
    reconcile_history(work, observed)  # a restored system may have reused another pair's ID
    owner_id, gone_version = work.holder(observation.kind, side, observation.ref)
    # The record was deleted after the search, and its tombstone arrived first (rule: tombstones-stay).
    if owner_id is None and gone_version is not None and gone_version > observation.version:
        if observation.origin != attempt.request.origin:  # a user's record, so the create is still needed
            handle_duplicate_key(attempt)
            return False
        observation = msgspec.structs.replace(observation, version=gone_version, doc=None)
    # The create was applied, but a user deleted the record before medmost could confirm that.
    if observation.gone:
        work.bind(observation.kind, side, observation.ref, pair.id)
        # Staff replaced the visit while the response to its create was missing.
        if state.presence == Presence.HERE and state.ref != observation.ref:
            return True  # the pair continues with the record that has replaced it
        pairing.created_then_deleted(pair, side, observation)
        attempt.finish()
        return False
    # The record that the search found now belongs to another pair (rule: one-pair-per-record).
    if owner_id not in (None, pair.id):
        attempt.retry_in(1.0, WaitReason.BOUND)
        return False
    # The pair has already followed the record to its successor (rule: moved-visit-stays-paired).
    was_followed = owner_id == pair.id and observed.moved_to is not None
    is_replacement = state.presence == Presence.GONE and state.ref != observation.ref and not was_followed
    if state.ref is None or is_replacement:
        state.ref = observation.ref
        state.version = -1
        work.bind(observation.kind, side, observation.ref, pair.id)
    return True


def handle_duplicate_key(attempt: Attempt) -> None:
    """Handle a create whose natural key is used by another pair's record in the target system.

    That record may release the key, so the create is retried several times before it is held for manual
    review.
    """
    work = attempt.work
    row = attempt.row
    side = attempt.side
    assert attempt.target.sent is not None
    # An earlier create got no response, and can still be applied until its deadline.
    if attempt.request.unconfirmed and not attempt.request.deadline_passed:
        attempt.retry_at(attempt.target.sent.until, WaitReason.UNANSWERED)
        return
    pairing.discard_unconfirmed_write(row.pair, side)
    for other in work.with_key(row.pair.kind, row.key_index):
        # The clinic has moved the record to the right patient, and the old copy still has its key.
        if other.pair.hold == Hold.REASSIGNED and other.pair.side(side).presence == Presence.HERE:
            # Wait until the record is deleted from the wrong patient.
            attempt.retry_in(PARENT_RETRY_SECONDS, f"{PARENT_REASON_PREFIX}{other.pair.id}")
            return
    if attempt.kind.is_appointment and row.key_index:
        work.preload_keys(row.pair.kind, [row.key_index])
        for other in work.with_key(row.pair.kind, row.key_index):
            # A restore has brought back the booking of a visit that left this slot (rule: booking-is-true).
            if is_other_visits_copy(other.pair, row.pair):
                replan(work, other)
    if not attempt.back_off(WaitReason.DUPLICATE_KEY, MAX_DUPLICATE_KEY_ATTEMPTS):
        slot_waits.wait_for_slot(work, row, side)  # a visit resumes when the other one leaves its slot
        attempt.reject(DUPLICATE_KEY_CODE)


# ---------------------------------------------------------------- the record was not found
def handle_not_found(attempt: Attempt) -> None:
    """Handle a search that found no record for an unconfirmed create.

    Until its deadline, the create may still be applied. After that, it is treated as never applied.
    """
    assert attempt.target.sent is not None
    # The booking's time is gone, and the clinic does not have the visit (rule: requests-expire).
    if attempt.request.decline_reason:
        attempt.target.sent = None
        late_requests.decline(attempt.pair, attempt.request.decline_reason)
        attempt.finish()
    elif attempt.request.op != "create" and not attempt.request.unconfirmed:
        # The read before an update or delete found nothing, as after a restore (rule: restored-system).
        _handle_missing_target(attempt)
    elif not attempt.request.deadline_passed:
        attempt.retry_at(attempt.target.sent.until, WaitReason.UNANSWERED)
    else:
        pairing.discard_unconfirmed_write(attempt.pair, attempt.side)
        attempt.finish()


def _handle_missing_target(attempt: Attempt) -> None:
    """Retry a write whose record the system did not find, and then hold it for review."""
    attempt.target.sent = None
    if attempt.back_off(WaitReason.MISSING):
        return
    # The missing record is a wrong copy that may still be on display (rule: absence-is-no-delete).
    if plan_pair(attempt.work, attempt.row).retracts:
        fail_retraction(attempt)
    else:
        attempt.reject(NOT_FOUND)


# ---------------------------------------------------------------- the record changed without a new version
def _handle_unannounced_change(attempt: Attempt, observed: MappedObservation) -> bool:
    """Handle a read that has no newer version but other content, or no record. Return whether it does.

    The request is kept. It is planned again from new content, and waits while the read is only suspected.
    """
    work = attempt.work
    state = attempt.target
    sent = state.sent
    is_verified = attempt.request.kind in work.context.stated_times.kinds or observed.observation.inferred
    if attempt.side is not Side.EMIAS or not is_verified:
        return False
    if observed.read_at:  # nothing was written
        state.sent = None
        observed.requested_at = observed.read_at
    verdict = assess(work, observed).verdict
    # Staff edited the record without a new version, and the write would undo that (rule: content-counts).
    is_revised = bool(observed.read_at) and _has_other_content(attempt, observed.observation)
    if verdict is not Verdict.SUSPECTED and not is_revised:
        state.sent = sent
        return False
    if verdict is Verdict.UNCHANGED:
        state.doc = None  # the difference is no change, but the write must be based on the new document
    ingest_record(work, observed)
    if attempt.pair.reads.suspicion is None:
        attempt.finish()
    else:
        # A lagging replica or a lost permission can cause the same read (rule: rereads-need-evidence).
        wait_seconds = next_wait(attempt.pair.reads.suspicion, work.now)
        attempt.retry_in(max(wait_seconds / READS_PER_WAIT, 1.0), WaitReason.UNVERIFIED)
    return True


def _has_other_content(attempt: Attempt, observation: Observation) -> bool:
    check = attempt.request.is_revised
    is_expected = observation.version == attempt.request.expected
    return is_expected and check is not None and observation.doc is not None and check(observation.doc)


def handle_schema_change(attempt: Attempt, observed: MappedObservation) -> None:
    """Handle a record that has the expected version but a different schema (rule: current-form).

    Nothing was sent. The write is recomputed from the document that the system returns now.
    """
    attempt.target.sent = None
    schema_drift.check_schema(attempt.work, [observed])
    apply_field_holds(attempt.work.context, observed, attempt.row)
    reset_if_content_changed(attempt.work.context, attempt.pair, observed)
    attempt.target.doc = None  # forces the same version to be ingested again
    attempt.delivery.attempts -= 1
    attempt.retry_in(0, WaitReason.TURN)
    ingest_record(attempt.work, observed)
