"""Label the deliveries of a planned pair, so that claims and safety stops can select them without the pair.

A *trigger* names the external change that makes a write necessary, such as `emias:deletes`. A threshold stop
counts and holds only the deliveries with its trigger (rule: stops-hold-their-trigger).
"""

from medmost.domain.kinds import Ending, Kind
from medmost.domain.merge import PlannedWrite, changed
from medmost.domain.pair import Pair
from medmost.domain.patients.reassignment import has_other_patients_copy
from medmost.domain.reasons import FORBIDDING, Reason
from medmost.domain.record import BOTH, Side
from medmost.domain.safety_stops import ChangeType, unseen_change_at
from medmost.domain.states import DeliveryState, Hold, Presence
from medmost.domain.traffic.priorities import URGENT_RANK
from medmost.domain.traffic.rate_limits import MAX_FAST_RETRIES
from medmost.domain.visibility import is_on_display
from medmost.domain.wait_reasons import REQUESTED_WAIT_REASONS, WaitReason
from medmost.store.records.outbox.deliveries import Delivery
from medmost.store.records.pairs import PairRow
from medmost.sync.pairs.indexes.clinics import clinic_of
from medmost.sync.pairs.outbox.delivery_ranks import rank_of
from medmost.sync.pairs.outbox.trial_holds import holds_only_set_aside
from medmost.sync.pairs.planning import Plan
from medmost.sync.pairs.unit_of_work import UnitOfWork


def label_deliveries(work: UnitOfWork, row: PairRow, plan: Plan) -> None:
    """Update the rank, triggers, clinic, digest and `replaces_copy` of each delivery of a pair."""
    pair = row.pair
    for side in BOTH:
        if (delivery := work.delivery(pair.id, side)) is None:
            continue
        _label_digest(work, delivery, row, plan.merged.writes.get(side))
        # The copy has become wrong in a new way, for example through a withdrawal of consent.
        if plan.retracts and delivery.rank > URGENT_RANK:
            end_backoff(work, delivery)
        # A delivery that has stopped must not leave a wrong copy on display (rule: failing-writes-age).
        has_record = pair.side(side).presence == Presence.HERE
        if plan.retracts and delivery.state == DeliveryState.FAILED and has_record:
            delivery.state = DeliveryState.DUE
            delivery.keeps_failing = 1
            work.save_delivery(delivery)
        work.promote_delivery(delivery, rank_of(work.context, pair, side, work.now, retracts=plan.retracts))
        kind = work.context.kind(pair.kind)
        replaces_copy = int(side is Side.GOSUSLUGI and kind.personal and is_on_display(pair))
        if replaces_copy != delivery.replaces_copy:
            delivery.replaces_copy = replaces_copy
            work.save_delivery(delivery)
        _label_set_aside(work, delivery, is_set_aside=holds_only_set_aside(work, row, plan))
        awaits_stage = delivery.state == DeliveryState.WAITING and delivery.reason == WaitReason.STAGE
        if awaits_stage and replaces_copy and plan.in_trial(pair) is not None:
            delivery.state = DeliveryState.DUE
            work.save_delivery(delivery)
        triggers = " ".join([*_triggers(pair, kind, side, plan), *_retained_triggers(delivery, side, plan)])
        is_citizen_request = kind.is_appointment and side is Side.EMIAS
        needs_clinic = triggers or is_citizen_request or has_other_patients_copy(pair, kind)
        clinic = (clinic_of(row) or delivery.clinic) if needs_clinic else ""
        if (triggers, clinic) != (delivery.triggers, delivery.clinic):
            delivery.triggers = triggers
            delivery.clinic = clinic
            if delivery.state == DeliveryState.WAITING and delivery.reason == WaitReason.STOP:
                delivery.state = DeliveryState.DUE  # the stop may no longer apply
            work.save_delivery(delivery)


def end_backoff(work: UnitOfWork, delivery: Delivery) -> None:
    """Let a new write start without the long delays that the failures of an earlier one have caused."""
    if delivery.attempts <= MAX_FAST_RETRIES or delivery.reason in REQUESTED_WAIT_REASONS:
        return
    delivery.attempts = 0
    if delivery.state == DeliveryState.WAITING:
        delivery.state = DeliveryState.DUE
    work.save_delivery(delivery)


def _label_set_aside(work: UnitOfWork, delivery: Delivery, *, is_set_aside: bool) -> None:
    """Set or clear the reason by which `store.records.outbox.set_aside` finds a delivery."""
    is_queued = delivery.state in (DeliveryState.DUE, DeliveryState.WAITING)
    if is_queued and is_set_aside != (delivery.reason == WaitReason.SET_ASIDE):
        delivery.state = DeliveryState.DUE
        delivery.reason = WaitReason.SET_ASIDE if is_set_aside else ""
        work.save_delivery(delivery)


def _label_digest(work: UnitOfWork, delivery: Delivery, row: PairRow, write: PlannedWrite | None) -> None:
    """Record when the planned write last changed, so that a release can leave unseen values held."""
    fields = write.fields if write else {}
    # A document's next version is made from the whole record, also from the fields that its copy lacks.
    if write and write.op == "put" and work.context.kind(delivery.kind).ending is Ending.VERSION:
        fields = (row.pair.emias.current or {}) | fields
    values = write and (write.op, sorted(fields.items()))
    digest = work.context.cipher.tag("write", repr((delivery.pair, values)))
    if digest != delivery.digest:
        if delivery.digest or work.has_new_version(row):  # a first digest describes the stored records
            delivery.changed_at = work.now
        delivery.digest = digest
        work.save_delivery(delivery)


def _retained_triggers(delivery: Delivery, side: Side, plan: Plan) -> list[str]:
    """Return the trigger that a release gave to a create, because the pair cannot show that it was unseen."""
    trigger = unseen_change_at(side.other)
    write = plan.merged.writes.get(side)
    is_create = write is not None and write.op == "create" and not plan.retracts
    return [trigger] if is_create and trigger in delivery.triggers else []


def _triggers(pair: Pair, kind: Kind, side: Side, plan: Plan) -> list[str]:
    """Return the triggers of the write to `side`. A new record, a booking and its rejection have none."""
    source = pair.side(side.other)
    target = pair.side(side)
    write = plan.merged.writes.get(side)
    reasons = plan.visibility.reasons if plan.retracts and plan.visibility else ()
    if not FORBIDDING.isdisjoint(reasons):
        return []  # the copy must be withdrawn even if the change is a mistake
    if side is Side.GOSUSLUGI and write and write.op == "delete" and has_other_patients_copy(pair, kind):
        return []  # the stop holds the new patient's copy instead
    if source.presence == Presence.GONE or Hold.REASSIGNED in pair.holds or Reason.OUTDATED in reasons:
        return [ChangeType.DELETES.at(side.other)]
    if write is None or plan.retracts or source.presence != Presence.HERE:
        return []
    if write.op == "create":
        restores_copy = target.incarnation > 0 and not (kind.is_appointment and side is Side.EMIAS)
        is_moved_copy = pair.ownership.was_moved_in and side is Side.GOSUSLUGI
        causes = ((side, restores_copy), (side.other, is_moved_copy))
        return [ChangeType.DELETES.at(system) for system, applies in causes if applies]
    # An edit of the target is reverted, but for an appointment this rejects a citizen's request.
    editors = (side.other,) if kind.is_appointment else BOTH
    names = write.fields or source.current or {}  # a copy can be deleted in order to create it again
    return [
        ChangeType.CHANGES.at(editor)
        for editor in editors
        if (state := pair.side(editor)).baseline is not None and any(changed(state, name) for name in names)
    ]
