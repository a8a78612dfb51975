"""Reconcile pairs after an audit by resetting their baselines (rule: change-per-field).

If two records differ but neither has changed from its baseline, the merge writes nothing, and polling never
resets a baseline. A repair that an operator requests discards the baselines of the differing fields, so the
field's owner wins or an operator decides. A record that disappeared from its system without a tombstone is
treated as if it had never existed, and is created again if creation is allowed.
"""

from collections.abc import Sequence

import msgspec

from medmost.domain.appointments.skipped_values import CORRECTED_FIELDS
from medmost.domain.merge import merge
from medmost.domain.pair import Pair
from medmost.domain.pairing import reset_side, undelivered_edits
from medmost.domain.record import BOTH, Side, SideState
from medmost.domain.rollout.stages import Stage
from medmost.domain.states import DeliveryState, Presence
from medmost.store.controls import stages
from medmost.store.records.pairs import PairRow
from medmost.store.transaction import Transaction
from medmost.sync.commit import finish
from medmost.sync.matching.restored_records import detach, entered_again
from medmost.sync.pairs.context import Context, MappedObservation
from medmost.sync.pairs.planning import plan_pair
from medmost.sync.pairs.replan import replan
from medmost.sync.pairs.results.rewording import corrects_participants, has_other_findings
from medmost.sync.pairs.unit_of_work import UnitOfWork


class RepairTask(msgspec.Struct, frozen=True):
    """A pair that an audit found to be out of sync.

    `lost` lists the sides on which the record disappeared without a tombstone.
    """

    pair: int
    fields: Sequence[str] = ()
    lost: Sequence[Side] = ()


class RepairResult(msgspec.Struct, frozen=True):
    """The state of a pair after a repair, with the pending operation and fields for each side."""

    state: str
    writes: dict[Side, tuple[str, list[str]]]
    conflicts: list[str]
    passes_trial: bool = False  # the write withdraws a wrong copy during a trial


def reset_if_content_changed(context: Context, pair: Pair, mapped: MappedObservation) -> None:
    """Prepare to ingest a known version again if its content now differs (rule: held-field).

    A value that changed without a new version is not a user's edit, so the field's baseline is discarded.
    """
    side = mapped.observation.side
    state = pair.side(side)
    reading = mapped.reading
    if (
        state.version != mapped.observation.version
        or state.presence != Presence.HERE
        or state.sent is not None
    ):
        return
    # An earlier release may have delivered a record that is now read as withdrawn or restricted.
    if reading is None or context.has_other_restriction(pair.kind, state, reading):
        state.doc = None
    if state.current is None or reading is None:
        return
    fields = context.stored_form(pair, side, reading).fields
    changed_fields = [name for name, value in fields.items() if value != state.current.get(name)]
    if not (changed_fields or reading.problems or has_other_findings(context, pair, mapped)):
        return
    # Without a baseline, a referrer whom an earlier release took for the doctor would be sent to the clinic.
    corrected = CORRECTED_FIELDS if corrects_participants(pair, mapped) else frozenset()
    replaced = [name for name in changed_fields if state.current.get(name) is not None]
    discard_baseline(pair, [name for name in replaced if name not in corrected])
    state.doc = None


def discard_baseline(pair: Pair, fields: Sequence[str]) -> None:
    """Discard the baselines of these fields, so that they are merged as in an initial match."""
    pair.emias.edits = undelivered_edits(pair.emias)
    for side in BOTH:
        baseline = pair.side(side).baseline
        if baseline is not None:
            pair.side(side).baseline = {name: value for name, value in baseline.items() if name not in fields}


def repair_pairs(
    tx: Transaction, context: Context, action: str, tasks: Sequence[RepairTask], correlation: str
) -> dict[int, RepairResult]:
    """Repair the differences that the merge did not resolve, and return the results by pair ID.

    Call this after the current versions of these records have been ingested.
    """
    work = UnitOfWork(tx, context, action, correlation)
    work.load(task.pair for task in tasks)
    for task in tasks:
        row = work.rows.get(task.pair)
        if row is None:
            continue
        is_repairable = not (row.pair.closed or row.pair.hold)
        if is_repairable and not row.pair.ownership.disputed:
            _repair_pair(work, row, task)
        # The citizen has reported a record whose copy is lost. The report blocks a new copy.
        elif is_repairable and Side.GOSUSLUGI in task.lost:
            _repair_pair(work, row, RepairTask(task.pair, lost=[Side.GOSUSLUGI]))
        else:
            replan(work, row)  # an earlier release may have left a copy that must be retracted
    finish(work)
    kinds = stages.stages(tx)
    rows = {task.pair: work.rows[task.pair] for task in tasks if task.pair in work.rows}
    return {id_: _build_result(work, row, kinds[row.pair.kind].stage) for id_, row in rows.items()}


def _repair_pair(work: UnitOfWork, row: PairRow, task: RepairTask) -> None:
    pair = row.pair
    kind = work.context.kind(row.pair.kind)
    lost = [side for side in task.lost if _can_reset(work, pair, side)]
    for side in lost:
        if side is Side.EMIAS and entered_again(work, row, side) is not None:
            detach(work, row, side)
        elif side is Side.EMIAS and kind.is_appointment and _exists_under_other_id(work, row):
            _mark_deleted(pair.emias)
        elif pair.side(side.other).presence == Presence.HERE:
            if (ref := pair.side(side).ref) is not None:  # a restored system can give this ID to a new record
                work.bind(pair.kind, side, ref, None)
            reset_side(pair, side)
            delivery = work.delivery(pair.id, side)
            if delivery is not None and delivery.state != DeliveryState.IN_FLIGHT:
                work.drop_delivery(pair.id, side)  # the create must not inherit a backoff or a failure
    merged = plan_pair(work, row).merged if kind.is_appointment else merge(pair, kind, work.now)
    unresolved = [] if merged.writes or merged.conflicts else _differing_fields(pair, task.fields)
    if unresolved:
        discard_baseline(pair, unresolved)
    if unresolved or lost or merged.writes:
        replan(work, row)


def _exists_under_other_id(work: UnitOfWork, row: PairRow) -> bool:
    """Return whether the clinic has a later record of a lost appointment, even a canceled one."""
    modified_ms = row.pair.emias.modified_ms or 0
    return any(
        other.pair.emias.presence == Presence.HERE and (other.pair.emias.modified_ms or 0) > modified_ms
        for other in work.with_key(row.pair.kind, row.key_index)
        if other is not row and other.pair.id > row.pair.id
    )


def _mark_deleted(state: SideState) -> None:
    state.presence = Presence.GONE
    state.current = state.doc = state.sent = None
    state.problems = ()


def _can_reset(work: UnitOfWork, pair: Pair, side: Side) -> bool:
    """Return whether a side has a record and no write whose result is still expected.

    An update that waits for its retry has no result to expect, because its record is lost.
    """
    state = pair.side(side)
    if state.presence != Presence.HERE:
        return False
    if state.sent is None:
        return True
    awaits_retry = state.sent.op == "put" and not work.is_in_flight(pair.id, side)
    return awaits_retry or (state.sent.op != "create" and work.now >= state.sent.until)


def _differing_fields(pair: Pair, fields: Sequence[str]) -> list[str]:
    gosuslugi_fields = pair.gosuslugi.current
    emias_fields = pair.emias.current
    return (
        []
        if gosuslugi_fields is None or emias_fields is None
        else [name for name in fields if gosuslugi_fields.get(name) != emias_fields.get(name)]
    )


def _build_result(work: UnitOfWork, row: PairRow, stage: Stage) -> RepairResult:
    planned = plan_pair(work, row)
    is_on_trial = stage.compares and not stage.writes(row.bucket)
    withdrawal = planned.in_trial(row.pair) if is_on_trial else None
    merged = (withdrawal or planned).merged
    due = [side for side in BOTH if work.delivery(row.pair.id, side) is not None]
    writes = {
        side: (str(plan.op), sorted(plan.fields)) for side, plan in merged.writes.items() if side in due
    }
    return RepairResult(row.state, writes, sorted(merged.conflicts), passes_trial=withdrawal is not None)
