"""Process the results of outbound writes.

A successful write updates the baseline. All three classes of failure are also handled here: `Transient` is
retried with backoff, `Stale` leads to a read-back and a new merge, and `Refused` ends in `final_rejections`.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Sequence

import msgspec

from medmost.domain import decisions, pairing
from medmost.domain.errors import Refused, Transient
from medmost.domain.kinds import ANY_REJECTION
from medmost.domain.merge import PlannedWrite
from medmost.domain.placeholders import RECORD_FAILED
from medmost.domain.record import Observation, Sent, Side
from medmost.domain.states import DeliveryState, Hold, Presence, SendResult
from medmost.domain.traffic.rate_limits import OUTAGE, retry_delay
from medmost.domain.wait_reasons import WaitReason
from medmost.store.records.deliveries import Delivery
from medmost.store.records.pairs import PairRow
from medmost.store.transaction import Transaction
from medmost.sync.guards import patient, schema_drift
from medmost.sync.guards.held_fields import apply_field_holds
from medmost.sync.guards.repair import reset_if_content_changed
from medmost.sync.inbound.find_pair import replace_adopted
from medmost.sync.inbound.ingest import ingest_record
from medmost.sync.inbound.link_extension import match_changed_policies
from medmost.sync.inbound.restored_records import reconcile_history
from medmost.sync.outbound.final_rejections import conclude_rejection
from medmost.sync.outbound.renumbered import current_number_field
from medmost.sync.outbound.send import OutboundRequest, Outcome
from medmost.sync.pairs import slot_waits, swaps
from medmost.sync.pairs.commit import commit
from medmost.sync.pairs.context import Context, MappedObservation
from medmost.sync.pairs.optional_parents import omit_unknown_parents
from medmost.sync.pairs.planning import plan_pair
from medmost.sync.pairs.replan import replan
from medmost.sync.pairs.slot_waits import refresh_affected_slots
from medmost.sync.pairs.unit_of_work import UnitOfWork, set_correlation
from medmost.sync.pairs.waits import (
    MAX_TEMPORARY_ATTEMPTS,
    PARENT_REASON_PREFIX,
    PARENT_RETRY_SECONDS,
    TEMPORARY_REJECTIONS,
    pending_parent,
    release_children,
    wait,
    wait_with_backoff,
)
from medmost.systems.contract import Accepted, Unready

NOT_WITHDRAWN = "MM-NOT-WITHDRAWN"
NOT_FOUND = "not_found"
# Wait for about four minutes if another pair's record uses the natural key.
MAX_DUPLICATE_KEY_ATTEMPTS, DUPLICATE_KEY_CODE = 10, "MM-TWIN"
UNREADABLE_RECHECK_SECONDS = 600.0  # seconds; a new version of the record ends the wait immediately
BOOKING_PARENT_RETRY_SECONDS = 120.0  # the parent may be rejected too, which does not end the wait
WRONG_RECORD_RECHECK_SECONDS = 60.0  # seconds until the read-back after a response for the wrong record


def apply_results(
    tx: Transaction, context: Context, outcomes: Sequence[Outcome], jitter: Callable[[], float] | None = None
) -> set[Side]:
    """Apply a batch of results and return the sides that now have due deliveries.

    `jitter` returns the random factor for retry delays. It defaults to `context.jitter`.
    """
    jitter = jitter or context.jitter
    work = UnitOfWork(tx, context, "answer")
    observations = {
        id(item): context.map_observation(item.observation)
        for item in outcomes
        if item.observation is not None
    }
    work.load([item.request.pair for item in outcomes])
    # A successful update returns a record whose pair is already loaded. Preload pairs only for creates and
    # other results.
    to_preload = [
        item
        for item in outcomes
        if id(item) in observations and (item.request.op == "create" or item.result != SendResult.OK)
    ]
    for kind in dict.fromkeys(item.request.kind for item in to_preload):
        work.preload(kind, [observations[id(item)] for item in to_preload if item.request.kind == kind])
    for outcome in outcomes:
        if id(outcome) in observations and outcome.request.pair in work.rows:
            observed, row = observations[id(outcome)], work.rows[outcome.request.pair]
            reading = observed.reading
            is_write_response = outcome.result == SendResult.OK and not observed.observation.read_back
            if is_write_response and reading is not None and not reading.problems:
                pairing.record_dropped_fields(row.pair.side(outcome.request.side), reading.fields)
            schema_drift.check_schema_after_write(work, row, observed)
            apply_field_holds(context, observed, row)
        _apply_result(work, outcome, observations.get(id(outcome)), jitter)
    results = Counter(f"{item.request.side.value} {item.request.op} {item.result}" for item in outcomes)
    set_correlation(work, [(item.request.pair, item.request.correlation) for item in outcomes])
    slot_waits.release_waiting_visits(work)
    commit(work, answers=dict(results))
    release_children(work)
    match_changed_policies(work)
    return work.due_sides


def _apply_result(
    work: UnitOfWork, outcome: Outcome, observed: MappedObservation | None, jitter: Callable[[], float]
) -> None:
    """Apply one result, provided that its fencing token is current (rule: one-request-at-a-time).

    If the lease was lost or the pair no longer has an unconfirmed write, the result is only ingested as an
    observation.
    """
    request = outcome.request
    row = work.rows.get(request.pair)
    delivery = work.delivery(request.pair, request.side)
    if delivery is not None and (delivery.token, delivery.state) != (request.token, DeliveryState.IN_FLIGHT):
        delivery = None  # the lease expired, so another request may be in flight
    if row is None or delivery is None or row.pair.side(request.side).sent is None:
        if delivery is not None:  # polling already reported the result, so nothing is left to confirm
            work.drop_delivery(request.pair, request.side)
            work.count(request.side, request.kind, "delivered", outcome.result == SendResult.OK)
        if observed is not None:
            ingest_record(work, observed)
        if row is not None:
            replan(work, row)
        return
    if outcome.result == SendResult.OK:
        assert observed is not None
        _handle_success(work, row, request, observed)
    elif outcome.result in (SendResult.SEEN, SendResult.OUTDATED):
        handler = _handle_read_back if outcome.result == SendResult.SEEN else _handle_schema_change
        handler(work, row, request, delivery, observed)
    elif outcome.result == SendResult.NOTHING:
        _handle_not_found(work, row, request, delivery)
    elif outcome.result == SendResult.DUPLICATE_KEY:
        _handle_duplicate_key(work, row, request, delivery)
    elif outcome.result in (SendResult.ACCEPTED, SendResult.UNREADY):
        _handle_deferred(work, row, request, delivery, outcome)
    elif outcome.result == SendResult.OTHER:
        _handle_wrong_record(work, row, request, delivery)
    elif outcome.result == SendResult.LATE:
        wait(work, row, delivery, work.now, WaitReason.LATE)
    elif isinstance(outcome.error, Refused):
        _handle_rejection(work, row, request, delivery, outcome.error)
    else:
        assert isinstance(outcome.error, Transient)
        _handle_transient_error(work, row, request, delivery=delivery, error=outcome.error, jitter=jitter)


# ---------------------------------------------------------------- write responses
def _handle_success(
    work: UnitOfWork, row: PairRow, request: OutboundRequest, observed: MappedObservation
) -> None:
    """Update the baseline of exactly the fields that a successful write sent (rule: settle-per-field)."""
    observation, side = observed.observation, request.side
    previous_fields = row.pair.side(side).current
    work.drop_delivery(row.pair.id, side)
    if request.op == "delete":
        pairing.confirm_delete(row.pair, side, observation.version)
        if row.pair.side(side).ref is None:  # the record will be created again
            work.store_previous_tombstone(observation)
    elif request.amend is not None:
        _confirm_retraction(work, row, request, observed)
    elif observed.reading is None:  # the record was deleted concurrently
        row.pair.side(side).sent = None
        ingest_record(work, observed)
    elif _quarantine_if_wrong_patient(work, row, request, observed):
        return
    else:
        if request.op == "create":
            reconcile_history(work, observed)  # a restored system may have reused another pair's ID
        if request.op == "create" and not _bind_created(work, row, side, observation):
            return
        kind = work.context.kind(request.kind)
        pairing.apply_write_response(row.pair, kind, side, observation, observed.reading)
        if request.op == "create":
            _apply_known_tombstone(work, row, side, observation)
    row.observed_at[side.value] = work.now
    work.count(side, request.kind, "delivered")
    refresh_affected_slots(
        work, work.context.kind(request.kind), side, previous_fields, row.pair.side(side).current
    )
    replan(work, row)


def _confirm_retraction(
    work: UnitOfWork, row: PairRow, request: OutboundRequest, observed: MappedObservation
) -> None:
    """Ingest the response like any other version, because its values may not be stored."""
    side, sent = request.side, row.pair.side(request.side).sent
    assert sent is not None
    written = PlannedWrite("put", dict(sent.fields))
    ingest_record(work, observed)
    if not observed.observation.read_back and plan_pair(work, row).merged.writes.get(side) == written:
        _fail_retraction(work, row, side)  # the system accepted the write but ignored it


def _handle_rejected_retraction(work: UnitOfWork, row: PairRow, side: Side, sent: Sent) -> None:
    """Remove the copy of an appointment that cannot be corrected. Any other rejection needs an operator."""
    pair, kind = row.pair, work.context.kind(row.pair.kind)
    is_copy = (
        kind.is_appointment and swaps.is_replaceable(kind, side) and pair.emias.presence == Presence.HERE
    )
    if not is_copy or sent.op != "put":
        _fail_retraction(work, row, side)
        return
    pair.gosuslugi.must_recreate = True
    work.drop_delivery(pair.id, side)
    replan(work, row)


def _fail_retraction(work: UnitOfWork, row: PairRow, side: Side) -> None:
    """Ask an operator to have a copy withdrawn by other means."""
    row.pair.retraction, row.pair.side(side).sent = "failed", None
    row.pair.side(side).must_recreate = False  # the copy remains, so a later correction updates it
    work.emit_event("not-withdrawn", side.value, row.pair.kind, NOT_WITHDRAWN)
    work.drop_delivery(row.pair.id, side)
    replan(work, row)


def _quarantine_if_wrong_patient(
    work: UnitOfWork, row: PairRow, request: OutboundRequest, observed: MappedObservation
) -> bool:
    """Quarantine the pair if the response contains another patient's record (rule: patient-stays).

    Return whether the pair was quarantined.
    """
    kind = work.context.kind(request.kind)
    if kind.personal:  # the patient may be identifiable even if other fields are invalid
        if observed.patient_index is None or work.same_patient(row.patient_index, observed.patient_index):
            return False
    elif not patient.response_has_other_patient(row, request.side, observed.reading):
        return False
    row.pair.side(request.side).sent = None
    patient.quarantine(work, row, request.side)
    return True


def _handle_wrong_record(
    work: UnitOfWork, row: PairRow, request: OutboundRequest, delivery: Delivery
) -> None:
    """Handle a response for the wrong record by scheduling a read-back to verify the write.

    A pair that contains patient data is also quarantined (rule: patient-stays).
    """
    wait(work, row, delivery, work.now + WRONG_RECORD_RECHECK_SECONDS, WaitReason.OTHER)
    kind = work.context.kind(request.kind)
    if kind.personal or work.context.is_person(kind):
        patient.quarantine(work, row, request.side)


def _bind_created(work: UnitOfWork, row: PairRow, side: Side, observation: Observation) -> bool:
    """Bind the created record to this pair and return whether that succeeded.

    If the record belongs to another pair, both pairs are held. If this pair already has a different record on
    that side that cannot be replaced, this pair is held.
    """
    owner_id, gone_version = work.holder(observation.kind, side, observation.ref)
    state = row.pair.side(side)
    if owner_id is not None and owner_id != row.pair.id:
        other = work.rows[owner_id]
        row.pair.holds.add(Hold.DUPLICATE)
        other.pair.holds.add(Hold.DUPLICATE)
        pairing.discard_unconfirmed_write(row.pair, side)  # its idempotency key has been used
        replan(work, row)
        replan(work, other)
        return False
    work.bind(observation.kind, side, observation.ref, row.pair.id, gone_version)
    if (
        state.ref in (None, observation.ref)
        or state.presence != Presence.HERE
        or replace_adopted(work, row, observation)
    ):
        return True
    row.pair.holds.add(Hold.SURPLUS)
    pairing.discard_unconfirmed_write(row.pair, side)
    replan(work, row)
    return False


def _apply_known_tombstone(work: UnitOfWork, row: PairRow, side: Side, observation: Observation) -> None:
    """Mark the created record as deleted if its tombstone arrived before the response to the create."""
    tombstone_version = work.alias(observation.kind, side, observation.ref)[1]
    state = row.pair.side(side)
    if tombstone_version is not None and tombstone_version > state.version:
        state.version, state.presence, state.current, state.doc = tombstone_version, Presence.GONE, None, None


def _handle_deferred(
    work: UnitOfWork, row: PairRow, request: OutboundRequest, delivery: Delivery, outcome: Outcome
) -> None:
    """Handle a write that has neither completed nor failed."""
    if outcome.unready is None:
        _handle_accepted(work, row, request, delivery, outcome.accepted or Accepted())
    else:
        _handle_unready(work, row, request, delivery, outcome.unready)


def _handle_accepted(
    work: UnitOfWork, row: PairRow, request: OutboundRequest, delivery: Delivery, accepted: Accepted
) -> None:
    """Handle a write that the system accepted for asynchronous processing.

    The delivery waits for the result to be observed, and performs a read-back after a timeout. The result may
    already have been observed.
    """
    state, kind = row.pair.side(request.side), work.context.kind(request.kind)
    assert state.sent is not None
    if state.version != state.sent.expected:
        pairing.resolve_unconfirmed_write(row.pair, kind, request.side, in_flight=False, deadline_passed=True)
    if state.sent is None:
        work.drop_delivery(row.pair.id, request.side)
    else:
        delivery.state, delivery.reason = DeliveryState.AWAITING, WaitReason.ACCEPTED
        delivery.not_before = work.now + accepted.patience
        work.save_delivery(delivery)
    replan(work, row)


def _handle_unready(
    work: UnitOfWork, row: PairRow, request: OutboundRequest, delivery: Delivery, unready: Unready
) -> None:
    """Postpone a delivery until a user provides a missing prerequisite.

    Nothing was sent. The age and attempt count of the delivery are reset, because the user may take longer
    than the dead-letter timeout.
    """
    if not request.unconfirmed:
        row.pair.side(request.side).sent = None
    delivery.first_at, delivery.attempts = work.now, 0
    wait(work, row, delivery, work.now + unready.look_again, unready.reason)


# ---------------------------------------------------------------- read-backs
def _handle_read_back(
    work: UnitOfWork,
    row: PairRow,
    request: OutboundRequest,
    delivery: Delivery,
    observed: MappedObservation | None,
) -> None:
    """Handle the result of a read-back. `observed` is None if the system did not find the record."""
    side, pair = request.side, row.pair
    kind = work.context.kind(request.kind)
    state = pair.side(side)
    if observed is None:  # the record may still exist (rule: absence-is-no-delete)
        if request.op == "put" and request.unconfirmed and request.deadline_passed:
            # A restore may have lost the record. A delete stays unconfirmed, because its tombstone would
            # otherwise count as a user's deletion (rule: own-delete-is-nobodys).
            assert state.sent is not None
            pairing.record_late_values(state, state.sent.fields)
            _handle_missing_target(work, row, request, delivery)
        else:
            wait(work, row, delivery, work.now + 60.0, WaitReason.MISSING)
        return
    observation = observed.observation
    if request.op == "create":
        reconcile_history(work, observed)  # a restored system may have reused another pair's ID
        owner_id, gone_version = work.holder(observation.kind, side, observation.ref)
        # The record was deleted after the search, and its tombstone arrived first (rule: tombstones-stay).
        if owner_id is None and gone_version is not None and gone_version > observation.version:
            if observation.origin != request.origin:  # a user's record, so the create is still needed
                _handle_duplicate_key(work, row, request, delivery)
                return
            observation = msgspec.structs.replace(observation, version=gone_version, doc=None)
        if observation.gone:
            work.bind(observation.kind, side, observation.ref, pair.id)
            pairing.created_then_deleted(pair, side, observation)
            work.drop_delivery(pair.id, side)
            replan(work, row)
            return
        if owner_id not in (None, pair.id):
            wait(work, row, delivery, work.now + 1.0, WaitReason.BOUND)
            return
        # The pair has already followed the record to its successor (rule: moved-visit-stays-paired).
        was_followed = owner_id == pair.id and observed.moved_to is not None
        is_replacement = state.presence == Presence.GONE and state.ref != observation.ref and not was_followed
        if state.ref is None or is_replacement:
            state.ref, state.version = observation.ref, -1
            work.bind(observation.kind, side, observation.ref, pair.id)
    elif not request.unconfirmed and state.version == request.expected:
        observed.read_at = work.now  # the stored version was known before this read started
    ingest_record(work, observed)
    state = pair.side(side)  # ingestion may have replaced the state with that of the created record
    # A write rejected with HTTP 412 was not applied.
    expired = request.deadline_passed or not request.unconfirmed
    pairing.resolve_unconfirmed_write(
        pair, kind, side, in_flight=False, deadline_passed=expired or request.op == "create"
    )
    if state.sent is not None:
        if state.problems:
            wait(work, row, delivery, work.now + UNREADABLE_RECHECK_SECONDS, WaitReason.UNREADABLE)
        else:
            wait(work, row, delivery, max(work.now + 0.2, state.sent.until), WaitReason.UNANSWERED)
        replan(work, row)
        return
    work.drop_delivery(pair.id, side)
    replan(work, row)


def _handle_not_found(work: UnitOfWork, row: PairRow, request: OutboundRequest, delivery: Delivery) -> None:
    """Handle a search that found no record for an unconfirmed create.

    Until its deadline, the create may still be applied. After that, it is treated as never applied.
    """
    state = row.pair.side(request.side)
    assert state.sent is not None
    if request.op != "create" and not request.unconfirmed:
        _handle_missing_target(work, row, request, delivery)
        return
    if not request.deadline_passed:
        wait(work, row, delivery, state.sent.until, WaitReason.UNANSWERED)
        return
    pairing.discard_unconfirmed_write(row.pair, request.side)
    work.drop_delivery(row.pair.id, request.side)
    replan(work, row)


def _handle_missing_target(
    work: UnitOfWork, row: PairRow, request: OutboundRequest, delivery: Delivery
) -> None:
    """Retry a write whose record the system did not find, and then hold it for review."""
    row.pair.side(request.side).sent = None
    if wait_with_backoff(work, row, delivery, WaitReason.MISSING, MAX_TEMPORARY_ATTEMPTS):
        return
    if plan_pair(work, row).retracts:
        _fail_retraction(work, row, request.side)
        return
    work.drop_delivery(row.pair.id, request.side)
    row.pair.rejection = f"{request.side.value} {NOT_FOUND}"
    work.emit_event("refused", request.side.value, request.kind, NOT_FOUND)
    work.count(request.side, request.kind, "refusals")
    replan(work, row)


def _handle_duplicate_key(
    work: UnitOfWork, row: PairRow, request: OutboundRequest, delivery: Delivery
) -> None:
    """Handle a create whose natural key is used by another pair's record in the target system.

    That record may release the key, so the create is retried several times before it is held for manual
    review.
    """
    state = row.pair.side(request.side)
    assert state.sent is not None
    if request.unconfirmed and not request.deadline_passed:
        wait(work, row, delivery, state.sent.until, WaitReason.UNANSWERED)
        return
    pairing.discard_unconfirmed_write(row.pair, request.side)
    for other in work.with_key(request.kind, row.key_index):
        if other.pair.hold == Hold.REASSIGNED and other.pair.side(request.side).presence == Presence.HERE:
            # Wait until the record is deleted from the wrong patient.
            wait(
                work, row, delivery, work.now + PARENT_RETRY_SECONDS, f"{PARENT_REASON_PREFIX}{other.pair.id}"
            )
            return
    if wait_with_backoff(work, row, delivery, WaitReason.DUPLICATE_KEY, MAX_DUPLICATE_KEY_ATTEMPTS):
        return
    slot_waits.wait_for_slot(work, row, request.side)  # a visit resumes when the other one leaves its slot
    work.drop_delivery(row.pair.id, request.side)
    row.pair.rejection = f"{request.side.value} {DUPLICATE_KEY_CODE}"
    work.emit_event("refused", request.side.value, request.kind, DUPLICATE_KEY_CODE)
    work.count(request.side, request.kind, "refusals")
    replan(work, row)


def _handle_schema_change(
    work: UnitOfWork,
    row: PairRow,
    request: OutboundRequest,
    delivery: Delivery,
    observed: MappedObservation | None,
) -> None:
    """Handle a record that has the expected version but a different schema (rule: current-form).

    Nothing was sent. The write is recomputed from the document that the system returns now.
    """
    assert observed is not None
    state = row.pair.side(request.side)
    state.sent = None
    schema_drift.check_schema(work, [observed])
    apply_field_holds(work.context, observed, row)
    reset_if_content_changed(row.pair, observed)
    state.doc = None  # forces the same version to be ingested again
    delivery.attempts -= 1
    wait(work, row, delivery, work.now, WaitReason.TURN)
    ingest_record(work, observed)


# ---------------------------------------------------------------- retries and rejections
def _handle_transient_error(
    work: UnitOfWork,
    row: PairRow,
    request: OutboundRequest,
    *,
    delivery: Delivery,
    error: Transient,
    jitter: Callable[[], float],
) -> None:
    """Schedule a retry with backoff after a transient failure.

    If the first attempt never reached the system, the recorded write is discarded so that the retry starts
    from scratch.
    """
    if error.code == RECORD_FAILED:
        delivery.state, delivery.reason = DeliveryState.DEAD, RECORD_FAILED
        work.emit_event("dead", delivery.side, delivery.kind, RECORD_FAILED)
        work.save_delivery(delivery)
        work.dirty.add(row.pair.id)
        return
    if error.refusal is not None:
        _handle_possibly_in_progress(
            work,
            row,
            request,
            delivery=delivery,
            rejection=error.refusal,
            min_delay_seconds=error.retry_after or 0.0,
        )
        return
    if not error.arrived and not request.unconfirmed:
        state = row.pair.side(request.side)
        state.sent = None
        if not request.search_first:  # this was the first create, so the next one is the first to be sent
            state.create_sent = False
    # Deliveries delayed by an outage become due as soon as the outage ends.
    backoff = retry_delay if error.arrived else OUTAGE.wait
    delay_seconds = backoff(delivery.attempts, jitter(), error.retry_after)
    reason = WaitReason.UNREACHABLE if not error.arrived else error.code
    wait(work, row, delivery, work.now + delay_seconds, reason)


def _handle_possibly_in_progress(
    work: UnitOfWork,
    row: PairRow,
    request: OutboundRequest,
    *,
    delivery: Delivery,
    rejection: Refused,
    min_delay_seconds: float,
) -> None:
    """Handle a rejection that may only mean that a request with this idempotency key is still running.

    Read back and retry for about a minute, then treat the rejection as final. A create is resent unchanged.
    An update is recomputed against the version that is current at that time.
    """
    if not wait_with_backoff(
        work, row, delivery, WaitReason.AT_WORK, MAX_TEMPORARY_ATTEMPTS, min_delay_seconds=min_delay_seconds
    ):
        _handle_rejection(work, row, request, delivery, rejection)
    elif request.op != "create" and not request.unconfirmed:
        row.pair.side(request.side).sent = None


def _handle_rejection(
    work: UnitOfWork, row: PairRow, request: OutboundRequest, delivery: Delivery, error: Refused
) -> None:
    """Handle a definite rejection.

    The delivery may wait for its parent record or its time slot. Otherwise, the rejection is final.
    """
    kind, pair, side = work.context.kind(request.kind), row.pair, request.side
    sent, pair.side(side).sent = pair.side(side).sent, None
    assert sent is not None
    if request.unconfirmed:  # the earlier unconfirmed write may still be applied, with its old values
        pairing.record_late_values(pair.side(side), sent.fields)
    if sent.for_retraction:
        if error.means != "unknown_parent" or not _wait_for_parent(work, row, delivery, sent):
            _handle_rejected_retraction(work, row, side, sent)
        return
    # The source was corrected in the meantime, and the rejection does not apply to the new values.
    if decisions.source_has_changed(pair, side.other, sent):
        work.drop_delivery(pair.id, side)
        replan(work, row)
        return
    means: str | None = error.means
    if means == swaps.DUPLICATE and kind.releases_key and request.op == "put" and side is Side.GOSUSLUGI:
        means = slot_waits.SLOT_TAKEN  # by another visit of the same patient
    if swaps.must_be_recreated(work, row, side, sent, means):
        pair.side(side).must_recreate = True
        work.drop_delivery(pair.id, side)
        replan(work, row)
        return
    if swaps.key_is_being_released(work, row, means) and wait_with_backoff(
        work, row, delivery, WaitReason.DUPLICATE_KEY, MAX_DUPLICATE_KEY_ATTEMPTS
    ):
        return
    if error.means == "unknown_parent" and _wait_for_parent(work, row, delivery, sent):
        return
    write_back_fields = kind.write_back_fields(side, error.said, error.means)
    wait_reason = TEMPORARY_REJECTIONS.get(means or "") if write_back_fields is None else None
    if wait_reason == WaitReason.SLOT_TAKEN:
        slot_waits.wait_for_slot(work, row, side)
    if wait_reason is not None and wait_with_backoff(
        work, row, delivery, wait_reason, MAX_TEMPORARY_ATTEMPTS
    ):
        return
    conclude_rejection(work, row, delivery, sent, error)


def _wait_for_parent(work: UnitOfWork, row: PairRow, delivery: Delivery, sent: Sent) -> bool:
    """Postpone a write whose parent is pending or was renumbered. Return False if neither is the case.

    A booking or retraction waits only for a parent that is being delivered, because a review can take days.
    """
    if omit_unknown_parents(work, row, Side(delivery.side)):
        work.drop_delivery(row.pair.id, Side(delivery.side))
        replan(work, row)
        return True
    kind, side = work.context.kind(row.pair.kind), Side(delivery.side)
    parent, retry_seconds = pending_parent(work, row, side), PARENT_RETRY_SECONDS
    if parent is None:
        if delivery.reason == WaitReason.PARENT or not current_number_field(work, row, side, sent.fields):
            return False
        wait(work, row, delivery, work.now, WaitReason.PARENT)  # the claim adds the current number
        return True
    is_booking = kind.write_back_fields(side, ANY_REJECTION, None) and kind.has_initial_status(
        row.pair.side(side.other).current or {}
    )
    if is_booking or sent.for_retraction:
        if work.delivery(parent, side) is None:
            return False
        retry_seconds = BOOKING_PARENT_RETRY_SECONDS
    delivery.attempts -= 1  # waiting for the parent does not count as an attempt
    wait(work, row, delivery, work.now + retry_seconds, f"{PARENT_REASON_PREFIX}{parent}")
    return True
