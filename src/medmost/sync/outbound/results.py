"""Notes what the answers to deliveries mean: fields settle, the delivery waits, or a person has to look.

All three ways of failing end here: `Transient` waits, `Stale` looks and merges again, `Refused` is parked.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Sequence

from medmost.domain import decisions, pairing
from medmost.domain.errors import Refused, Transient
from medmost.domain.rate_limits import OUTAGE, next_try
from medmost.domain.record import Observation, Side
from medmost.domain.states import DeliveryState, Hold, Presence, SendResult
from medmost.domain.wait_reasons import WaitReason
from medmost.store.records.deliveries import Delivery
from medmost.store.records.pairs import PairRow
from medmost.store.transaction import Transaction
from medmost.sync.guards import patient, schema_drift
from medmost.sync.guards.held_fields import withhold
from medmost.sync.guards.repair import relearn
from medmost.sync.inbound.find_pair import replace_adopted
from medmost.sync.inbound.ingest import absorb_one
from medmost.sync.inbound.policy_changes import follow_people
from medmost.sync.outbound.send import Outcome, Request
from medmost.sync.pairs import slot_waits
from medmost.sync.pairs.context import Context, MappedObservation
from medmost.sync.pairs.replan import replan
from medmost.sync.pairs.slot_waits import read_slots_again
from medmost.sync.pairs.unit_of_work import UnitOfWork, set_correlation
from medmost.sync.pairs.waits import (
    PASSING,
    PASSING_TRIES,
    PATIENCE,
    WAITS_FOR,
    parent_under_way,
    release_children,
    wait,
    wait_longer,
)
from medmost.systems.contract import Accepted, Unready

# a natural key that another pair's record holds is waited for: about four minutes
TWIN_TRIES, TWIN = 10, "MM-TWIN"
UNREADABLE_RECHECK = 600.0  # seconds; its next version ends the wait at once
OTHER_RECHECK = 60.0  # seconds after an answer that was another record


def settle(
    tx: Transaction, context: Context, outcomes: Sequence[Outcome], chance: Callable[[], float] | None = None
) -> set[Side]:
    """Commits a batch of answers. Returns the sides for which something is due now.

    `chance` draws the jitter of waits; without it the context does.
    """
    chance = chance or context.jitter
    work = UnitOfWork(tx, context, "answer")
    seen = {id(o): context.understand(o.seen) for o in outcomes if o.seen is not None}
    work.load([o.flight.pair for o in outcomes])
    # whose record a change has answered with is known
    others = [o for o in outcomes if id(o) in seen and (o.flight.op == "create" or o.what != SendResult.OK)]
    for kind in dict.fromkeys(o.flight.kind for o in others):
        work.preload(kind, [seen[id(o)] for o in others if o.flight.kind == kind])
    for outcome in outcomes:
        if id(outcome) in seen and outcome.flight.pair in work.rows:
            shown, row = seen[id(outcome)], work.rows[outcome.flight.pair]
            reading = shown.reading
            answered = outcome.what == SendResult.OK and not shown.observation.read_back
            if answered and reading is not None and not reading.problems:
                pairing.note_unkept(row.pair.side(outcome.flight.side), reading.fields)
            schema_drift.judge_after_write(work, row, shown)
            withhold(context, shown, row)
        _settle_one(work, outcome, seen.get(id(outcome)), chance)
    results = Counter(f"{one.flight.side.value} {one.flight.op} {one.what}" for one in outcomes)
    set_correlation(work, [(one.flight.pair, one.flight.correlation) for one in outcomes])
    slot_waits.release_waiting_visits(work)
    work.commit(answers=dict(results))
    release_children(work)
    follow_people(work)
    return work.owed


def _settle_one(
    work: UnitOfWork, outcome: Outcome, seen: MappedObservation | None, chance: Callable[[], float]
) -> None:
    """Handles one answer (rule: one-request-at-a-time).

    Where its lease is lost, or nothing is unanswered any more, it only counts as an observation.
    """
    flight = outcome.flight
    row = work.rows.get(flight.pair)
    delivery = work.delivery(flight.pair, flight.side)
    if delivery is not None and (delivery.token, delivery.state) != (flight.token, DeliveryState.IN_FLIGHT):
        delivery = None  # the lease ran out: another request may be on its way
    if row is None or delivery is None or row.pair.side(flight.side).sent is None:
        if delivery is not None:  # a poll has already shown the result; this answer settles nothing
            work.drop_row(flight.pair, flight.side)
            work.count(flight.side, flight.kind, "delivered", outcome.what == SendResult.OK)
        if seen is not None:
            absorb_one(work, seen)
        if row is not None:
            replan(work, row)
        return
    if outcome.what == SendResult.OK:
        assert seen is not None
        _answered(work, row, flight, seen)
    elif outcome.what in (SendResult.SEEN, SendResult.OUTDATED):
        judge = _looked if outcome.what == SendResult.SEEN else _take_new_form
        judge(work, row, flight, delivery, seen)
    elif outcome.what == SendResult.NOTHING:
        _found_nothing(work, row, flight, delivery)
    elif outcome.what == SendResult.TWIN:
        _found_twin(work, row, flight, delivery)
    elif outcome.what in (SendResult.ACCEPTED, SendResult.UNREADY):
        _comes_later(work, row, flight, delivery, outcome)
    elif outcome.what == SendResult.OTHER:
        _about_another(work, row, flight, delivery)
    elif outcome.what == SendResult.LATE:
        wait(work, row, delivery, work.now, WaitReason.LATE)
    elif isinstance(outcome.error, Refused):
        _refused(work, row, flight, delivery, outcome.error)
    else:
        assert isinstance(outcome.error, Transient)
        _unanswered(work, row, flight, delivery, outcome.error, chance)


# ---------------------------------------------------------------- answers
def _answered(work: UnitOfWork, row: PairRow, flight: Request, seen: MappedObservation) -> None:
    """Settles exactly the fields that an answered write has carried (rule: settle-per-field)."""
    o, side = seen.observation, flight.side
    before = row.pair.side(side).now
    work.drop_row(row.pair.id, side)
    if flight.op == "delete":
        pairing.settle_delete(row.pair, side, o.version)
    elif seen.reading is None:  # deleted in the same moment
        row.pair.side(side).sent = None
        absorb_one(work, seen)
    elif _other_person(work, row, flight, seen):
        return
    else:
        if flight.op == "create" and not _bind_created(work, row, side, o):
            return
        kind = work.context.kind(flight.kind)
        pairing.settle_answer(row.pair, kind, side, o, seen.reading)
        if flight.op == "create":
            _known_tombstone(work, row, side, o)
    row.seen[side.value] = work.now
    work.count(side, flight.kind, "delivered")
    read_slots_again(work, work.context.kind(flight.kind), side, before, row.pair.side(side).now)
    replan(work, row)


def _other_person(work: UnitOfWork, row: PairRow, flight: Request, seen: MappedObservation) -> bool:
    """Quarantines the pair if the answer shows another patient's record (rule: patient-stays).

    Returns whether it did.
    """
    kind = work.context.kind(flight.kind)
    if kind.personal:  # whose it is may well be told where something else cannot be read
        if seen.patient_index is None or work.same_patient(row.patient_index, seen.patient_index):
            return False
    elif not patient.answers_about_another(row, flight.side, seen.reading):
        return False
    row.pair.side(flight.side).sent = None
    patient.quarantine(work, row, flight.side)
    return True


def _about_another(work: UnitOfWork, row: PairRow, flight: Request, delivery: Delivery) -> None:
    """Handles an answer about another record than ours: a look will show whether our write arrived.

    The pair of a patient is quarantined (rule: patient-stays).
    """
    wait(work, row, delivery, work.now + OTHER_RECHECK, WaitReason.OTHER)
    kind = work.context.kind(flight.kind)
    if kind.personal or work.context.is_person(kind):
        patient.quarantine(work, row, flight.side)


def _bind_created(work: UnitOfWork, row: PairRow, side: Side, o: Observation) -> bool:
    """Binds the created record to this pair.

    Returns False where it belongs to another pair: then both are held.
    """
    bound, gone_version = work.holder(o.kind, side, o.ref)
    state = row.pair.side(side)
    if bound is not None and bound != row.pair.id:
        other = work.rows[bound]
        row.pair.hold = other.pair.hold = Hold.DUPLICATE
        state.sent = None
        replan(work, row)
        replan(work, other)
        return False
    work.bind(o.kind, side, o.ref, row.pair.id, gone_version)
    if state.ref in (None, o.ref) or state.presence != Presence.HERE or replace_adopted(work, row, o):
        return True
    row.pair.hold = Hold.SURPLUS
    state.sent = None
    replan(work, row)
    return False


def _known_tombstone(work: UnitOfWork, row: PairRow, side: Side, o: Observation) -> None:
    """Marks the created record as deleted if its tombstone came before the answer to the create."""
    gone = work.alias(o.kind, side, o.ref)[1]
    state = row.pair.side(side)
    if gone is not None and gone > state.version:
        state.version, state.presence, state.now, state.doc = gone, Presence.GONE, None, None


def _comes_later(
    work: UnitOfWork, row: PairRow, flight: Request, delivery: Delivery, outcome: Outcome
) -> None:
    """Handles what is neither done nor failed."""
    if outcome.unready is None:
        _accepted(work, row, flight, delivery, outcome.accepted or Accepted())
    else:
        _unready(work, row, flight, delivery, outcome.unready)


def _accepted(
    work: UnitOfWork, row: PairRow, flight: Request, delivery: Delivery, accepted: Accepted
) -> None:
    """Handles "accepted, the result comes later": waits for it as an observation, and looks after a while.

    The result may have been seen already.
    """
    state, kind = row.pair.side(flight.side), work.context.kind(flight.kind)
    assert state.sent is not None
    if state.version != state.sent.expected:
        pairing.resolve_unanswered(row.pair, kind, flight.side, flying=False, ended=True)
    if state.sent is None:
        work.drop_row(row.pair.id, flight.side)
    else:
        delivery.state, delivery.reason = DeliveryState.AWAITING, WaitReason.ACCEPTED
        delivery.not_before = work.now + accepted.patience
        work.put_row(delivery)
    replan(work, row)


def _unready(work: UnitOfWork, row: PairRow, flight: Request, delivery: Delivery, unready: Unready) -> None:
    """Lets a delivery wait for something that people have to bring.

    Nothing has left, and people may take longer than a delivery may fail.
    """
    if not flight.again:
        row.pair.side(flight.side).sent = None
    delivery.first_at, delivery.attempts = work.now, 0
    wait(work, row, delivery, work.now + unready.look_again, unready.reason)


# ---------------------------------------------------------------- looks
def _looked(
    work: UnitOfWork, row: PairRow, flight: Request, delivery: Delivery, seen: MappedObservation | None
) -> None:
    """Handles what a look has found; `seen` is None where the system does not know the record."""
    side, pair = flight.side, row.pair
    kind = work.context.kind(flight.kind)
    state = pair.side(side)
    if seen is None:  # it may still be there (rule: absence-is-no-delete)
        wait(work, row, delivery, work.now + 60.0, WaitReason.MISSING)
        return
    o = seen.observation
    if flight.op == "create":
        if o.gone:
            work.bind(o.kind, side, o.ref, pair.id)
            pairing.created_then_deleted(pair, side, o)
            work.drop_row(pair.id, side)
            replan(work, row)
            return
        bound, _ = work.holder(o.kind, side, o.ref)
        if bound not in (None, pair.id):
            wait(work, row, delivery, work.now + 1.0, WaitReason.BOUND)
            return
        if state.ref is None or (state.presence == Presence.GONE and state.ref != o.ref):
            state.ref, state.version = o.ref, -1
            work.bind(o.kind, side, o.ref, pair.id)
    absorb_one(work, seen)
    state = pair.side(side)  # another one, where what we made has just taken its place
    ended = flight.ended or not flight.again  # a write that was answered 412 did not happen
    pairing.resolve_unanswered(pair, kind, side, flying=False, ended=ended or flight.op == "create")
    if state.sent is not None:
        if state.problems:
            wait(work, row, delivery, work.now + UNREADABLE_RECHECK, WaitReason.UNREADABLE)
        else:
            wait(work, row, delivery, max(work.now + 0.2, state.sent.until), WaitReason.UNANSWERED)
        replan(work, row)
        return
    work.drop_row(pair.id, side)
    replan(work, row)


def _found_nothing(work: UnitOfWork, row: PairRow, flight: Request, delivery: Delivery) -> None:
    """Handles a look that found no record.

    Past its deadline the create never happened; until then it may still arrive.
    """
    state = row.pair.side(flight.side)
    assert state.sent is not None
    if not flight.ended:
        wait(work, row, delivery, state.sent.until, WaitReason.UNANSWERED)
        return
    pairing.write_never_happened(row.pair, flight.side)
    work.drop_row(row.pair.id, flight.side)
    replan(work, row)


def _found_twin(work: UnitOfWork, row: PairRow, flight: Request, delivery: Delivery) -> None:
    """Handles a create whose natural key another pair's record has at that side.

    That record may give it up: the create waits, and after some tries a person has to look.
    """
    state = row.pair.side(flight.side)
    assert state.sent is not None
    if flight.again and not flight.ended:
        wait(work, row, delivery, state.sent.until, WaitReason.UNANSWERED)
        return
    pairing.write_never_happened(row.pair, flight.side)
    for other in work.with_key(flight.kind, row.key_index):
        if other.pair.hold == Hold.REASSIGNED and other.pair.side(flight.side).presence == Presence.HERE:
            # until it is taken away
            wait(work, row, delivery, work.now + PATIENCE, f"{WAITS_FOR}{other.pair.id}")
            return
    if wait_longer(work, row, delivery, WaitReason.TWIN, TWIN_TRIES):
        return
    work.drop_row(row.pair.id, flight.side)
    row.pair.refused = f"{flight.side.value} {TWIN}"
    work.emit_event("refused", flight.side.value, flight.kind, TWIN)
    work.count(flight.side, flight.kind, "refusals")
    replan(work, row)


def _take_new_form(
    work: UnitOfWork, row: PairRow, flight: Request, delivery: Delivery, seen: MappedObservation | None
) -> None:
    """Handles a record whose version is the known one and whose form is another (rule: current-form).

    Nothing was sent. The write is worked out anew upon the document as it is shown now.
    """
    assert seen is not None
    state = row.pair.side(flight.side)
    state.sent = None
    schema_drift.check_schema(work, [seen])
    withhold(work.context, seen, row)
    relearn(row.pair, seen)
    state.doc = None  # so that the same version is taken in again
    delivery.attempts -= 1
    wait(work, row, delivery, work.now, WaitReason.TURN)
    absorb_one(work, seen)


# ---------------------------------------------------------------- waiting and parking
def _unanswered(
    work: UnitOfWork,
    row: PairRow,
    flight: Request,
    delivery: Delivery,
    error: Transient,
    chance: Callable[[], float],
) -> None:
    """Lets a failed request wait and be repeated.

    One that never left is forgotten, so that the next try starts clean.
    """
    if error.refusal is not None:
        _perhaps_at_work(work, row, flight, delivery, error.refusal, error.retry_after or 0.0)
        return
    if not error.arrived and not flight.again:
        row.pair.side(flight.side).sent = None
    longer = next_try if error.arrived else OUTAGE.wait  # what an outage holds up is due at its end
    pause = longer(delivery.attempts, chance(), error.retry_after)
    reason = WaitReason.UNREACHABLE if not error.arrived else error.code
    wait(work, row, delivery, work.now + pause, reason)


def _perhaps_at_work(
    work: UnitOfWork, row: PairRow, flight: Request, delivery: Delivery, refusal: Refused, pause: float
) -> None:
    """Handles a refusal that may only mean that the first request with this key is still at work.

    Looks and repeats for a minute, then believes the refusal. A create is repeated as it was sent;
    a change is worked out anew, against the version that shows by then.
    """
    if not wait_longer(work, row, delivery, WaitReason.AT_WORK, PASSING_TRIES, least=pause):
        _refused(work, row, flight, delivery, refusal)
    elif flight.op != "create" and not flight.again:
        row.pair.side(flight.side).sent = None


def _refused(work: UnitOfWork, row: PairRow, flight: Request, delivery: Delivery, error: Refused) -> None:
    """Handles a definite refusal.

    The record waits for its parent or its hour, or answers its source as `on_refused` in the kind's file
    says; otherwise a person has to look.
    """
    kind, pair, side = work.context.kind(flight.kind), row.pair, flight.side
    sent, pair.side(side).sent = pair.side(side).sent, None
    assert sent is not None
    if flight.again:  # the try that had no answer may still arrive, and show what was true then
        pairing.remember_late(pair.side(side), sent.fields)
    if decisions.moved_on(pair, side.other, sent):  # what people have corrected meanwhile was not refused
        work.drop_row(pair.id, side)
        replan(work, row)
        return
    parent = parent_under_way(work, row, side) if error.means == "unknown_parent" else None
    if parent is not None:
        delivery.attempts -= 1  # nothing is wrong with this one
        wait(work, row, delivery, work.now + PATIENCE, f"{WAITS_FOR}{parent}")
        return
    answer = kind.answer_to(side, error.said, error.means)
    waits_for = PASSING.get(error.means or "") if answer is None else None
    if waits_for == WaitReason.HOUR:
        slot_waits.wait_for_hour(work, row, side)
    if waits_for is not None and wait_longer(work, row, delivery, waits_for, PASSING_TRIES):
        return
    work.drop_row(pair.id, side)
    if flight.op == "create" and answer is not None:
        values = {name: error.reason if value is None else value for name, value in answer.items()}
        decisions.write_back(pair, side.other, values)
    else:
        pair.refused = f"{side.value} {error.said}" + (f": {error.reason}" if error.reason else "")
        work.emit_event("refused", side.value, flight.kind, error.said)
        work.count(side, flight.kind, "refusals")
    replan(work, row)
