"""Return a claimed delivery to the outbox if its write cannot be sent yet."""

from medmost.domain.merge import PlannedWrite
from medmost.domain.pairing import undelivered_edits
from medmost.domain.reads.rereads import MAX_WAIT_SECONDS
from medmost.domain.record import POLICY, Side
from medmost.domain.results.marks import RESULT
from medmost.domain.states import DeliveryState, Presence
from medmost.domain.wait_reasons import WaitReason
from medmost.store.channels import documents
from medmost.store.controls.held_changes import DELETES
from medmost.store.records.outbox.deliveries import Delivery
from medmost.store.records.pairs import PairRow
from medmost.store.records.reads import pending_reads
from medmost.sync.drift.held_fields import must_wait
from medmost.sync.drift.labels import missing_labels
from medmost.sync.outbound.consent_waits import wait_for_consent
from medmost.sync.outbound.first_polls import FirstPolls
from medmost.sync.pairs.document_cards import current_card
from medmost.sync.pairs.patients.owners import blocking_policy
from medmost.sync.pairs.planning import Plan, plan_pair
from medmost.sync.pairs.replan import replan
from medmost.sync.pairs.results.disclosures import awaits_note_review, has_hidden_note, lacks_order_names
from medmost.sync.pairs.unit_of_work import UnitOfWork
from medmost.sync.pairs.working_set import WorkingSet

FIRST_POLL_RETRY_SECONDS = 30.0  # seconds; completing the first polling cycle ends the wait early
STAGE_RETRY_SECONDS = 60.0
CARD_WAIT_SECONDS = 3600.0
CONSENT_RETRY_SECONDS = 3600.0  # a new consent, or a restart with the recipient, ends the wait earlier


class Claim:
    """A delivery that has just been claimed, and the ways in which it continues without a request."""

    def __init__(self, work: UnitOfWork, delivery: Delivery) -> None:
        self.work = work
        self.delivery = delivery
        self.row = work.rows[delivery.pair]
        self.side = Side(delivery.side)
        self.planned: PlannedWrite | None = None  # the write at the time of the claim

    def postpone(self, seconds: float, reason: str) -> None:
        """Wait without counting an attempt."""
        self.delivery.state = DeliveryState.WAITING
        self.delivery.not_before = self.work.now + seconds
        self.delivery.reason = reason
        self.delivery.attempts -= 1
        self.work.save_delivery(self.delivery)

    def finish(self) -> None:
        """End the delivery. Planning adds a new one if the side is still out of date.

        A new delivery of the same write waits, because its claim would otherwise end here again at once.
        """
        work = self.work
        work.drop_unplanned_delivery(self.row.pair, self.side)
        replan(work, self.row)
        following = work.delivery(self.row.pair.id, self.side)
        if following is None or self.planned is None:
            return
        # After a restore of medmost's database, a pending write could otherwise be deferred in a loop.
        if plan_pair(work, self.row).merged.writes.get(self.side) == self.planned:
            following.state = DeliveryState.WAITING
            following.not_before = work.now + FIRST_POLL_RETRY_SECONDS
            following.reason = WaitReason.UNVERIFIED
            work.save_delivery(following)


def defers_write(claim: Claim, plan: Plan, polls: FirstPolls) -> bool:
    """Return a planned write to the outbox if it must wait, and return whether it does."""
    write = plan.merged.writes[claim.side]
    op = write.op
    # An operator let an update pass a safety stop, and the source record was deleted afterward.
    is_deletion = op == "delete" or _is_deleted_result(claim)
    if is_deletion and _revoke_exemption(claim):
        return True
    # A system has renamed or lost a field that this write needs (rule: held-field).
    if not plan.retracts and must_wait(claim.work, claim.row.pair, claim.side, write):
        claim.postpone(STAGE_RETRY_SECONDS, WaitReason.HELD_FIELD)
        return True
    # The record's counterpart may be in a list that polling has not read to the end yet.
    if polls.may_miss_counterpart(claim.row, op) or _awaits_erased_card(claim):
        claim.postpone(FIRST_POLL_RETRY_SECONDS, WaitReason.FIRST_READING)
        return True
    if claim.side is not Side.GOSUSLUGI:
        return False
    # A reread suggests that the clinic has deleted or reverted the record (rule: rereads-need-evidence).
    if op == "create" and claim.row.pair.reads.suspicion is not None:
        claim.postpone(MAX_WAIT_SECONDS, WaitReason.UNVERIFIED)
        return True
    return not plan.retracts and op != "delete" and _defers_for_read(claim, op, polls)


def _defers_for_read(claim: Claim, op: str, polls: FirstPolls) -> bool:
    """Postpone a write to Gosuslugi if the clinic's record must be read again, and return whether it must."""
    # Release 0.10.0 has stored a note that may concern a withheld test (rule: own-notes-only).
    if awaits_note_review(claim.work, claim.row.pair):
        claim.postpone(STAGE_RETRY_SECONDS, WaitReason.REVIEW)
        return True
    if claim.row.pair.emias.presence != Presence.HERE:
        return False
    # An earlier release's reader may have missed a label or an order's name (rule: read-after-upgrade).
    is_old_read = polls.predates_upgrade(claim.row) and _may_disclose(claim, op)
    # The stored values stay during this read, because its new wording would need another signature.
    # They also show whether a change that an operator has released from a safety stop is still the same.
    if is_old_read and (_is_signed(claim) or claim.delivery.let_through):
        claim.work.request_read(claim.row.pair.kind, Side.EMIAS, claim.row.pair.emias.ref or "")
        claim.postpone(STAGE_RETRY_SECONDS, WaitReason.REVIEW)
        return True
    if not (is_old_read or _may_have_changed_unseen(claim, op, polls)):
        return False
    _read_source_again(claim)
    return True


def defers_for_consent(claim: Claim, plan: Plan) -> bool:
    """Postpone a first copy that the consent does not cover (rule: consent-covers-record)."""
    is_new_copy = claim.side is Side.GOSUSLUGI and plan.merged.writes[claim.side].op == "create"
    reason = wait_for_consent(claim.work, claim.row) if is_new_copy and not plan.retracts else None
    if reason is not None:
        claim.postpone(CONSENT_RETRY_SECONDS, reason)
    return reason is not None


def _awaits_erased_card(claim: Claim) -> bool:
    """Return whether an erased patient's new link has read a record before the card for its document."""
    work, row = claim.work, claim.row
    if row.pair.result.erased_set is None or current_card(work.tx, work.context, row.patient_index):
        return False
    # If the card's read keeps failing, the document is rejected for its lack, which opens a task.
    is_recent = work.now - claim.delivery.first_at < CARD_WAIT_SECONDS
    return is_recent and bool(pending_reads.next_batch(work.tx, Side.EMIAS.value, [POLICY]))


def _is_deleted_result(claim: Claim) -> bool:
    """Return whether a write can only be the canceling version of a document."""
    return claim.row.pair.kind == RESULT and claim.row.pair.emias.presence == Presence.GONE


def _revoke_exemption(claim: Claim) -> bool:
    """Revoke the safety stop exemption of a delivery that became a delete after it was exempted.

    Return True if the exemption was revoked and the delivery was returned to the outbox.
    """
    exemptions = claim.delivery.let_through.split()
    if not exemptions or DELETES in exemptions:
        return False
    claim.delivery.let_through = ""
    claim.delivery.state = DeliveryState.DUE
    claim.delivery.attempts -= 1
    claim.work.save_delivery(claim.delivery)
    return True


def _may_disclose(claim: Claim, op: str) -> bool:
    """Return whether a write is a first copy, a document, or an update that may concern an HIV test."""
    context, pair = claim.work.context, claim.row.pair
    if op == "create":
        return True
    # The removal of a note is a retraction, and the clinic may have archived the result.
    removes_note = has_hidden_note(context, pair.gosuslugi.current, pair.emias.current)
    if removes_note and not undelivered_edits(pair.emias):
        return False
    return context.kind(pair.kind).channel == "remd" or lacks_order_names(context, pair)


def _may_have_changed_unseen(claim: Claim, op: str, polls: FirstPolls) -> bool:
    """Return whether the clinic's record may have changed without a new version since it was stored.

    After a recovery of medmost's database, the lost commits may have read and delivered such a change. A
    label that was unreadable returns in the same way, and so does a code that the stored form omits.
    """
    pair = claim.row.pair
    # The record was read while the clinic's restriction labels were unreadable (rule: unreadable-labels).
    has_waited = op == "create" and claim.delivery.reason == WaitReason.HELD_FIELD
    may_have_label = has_waited and bool(missing_labels(claim.work.context, pair))
    return may_have_label or polls.predates_recovery(claim.row) or polls.predates_mapping(claim.row)


def _is_signed(claim: Claim) -> bool:
    pair = claim.row.pair
    return documents.awaits_registration(claim.work.tx, pair.id, pair.emias.version)


def _read_source_again(claim: Claim) -> None:
    """End the delivery, which is planned again when the clinic's record has been read."""
    state = claim.row.pair.emias
    state.doc = state.current = None
    claim.work.context.schema_watch.to_read.add(Side.EMIAS)
    claim.finish()


def wait_for_policy(work: WorkingSet, row: PairRow, side: Side, plan: Plan) -> str | None:
    """Return a wait reason if the record would appear under another patient's policy."""
    if plan.is_blocked or row.pair.side(side.other).presence != Presence.HERE:
        return None  # the delivery can only read the record back or retract it
    id_ = blocking_policy(work, row, side)
    return None if id_ is None else f"{WaitReason.PREVIOUS_HOLDER}:{id_}"
