"""Track double entry during ingestion. An entry in one system waits for the second entry in the other."""

from msgspec.structs import replace

from medmost.domain.kinds import DOUBLE_ENTRY_KINDS
from medmost.domain.record import Fields, Observation, Side
from medmost.domain.rollout import double_entry
from medmost.domain.rollout.criteria import ComparisonVerdict
from medmost.domain.rollout.double_entry import RECORD
from medmost.domain.rollout.stages import Stage
from medmost.domain.states import Hold, Presence
from medmost.store.controls import comparisons, trials
from medmost.store.controls.comparisons import VOID, WAITING, ComparedValues, EntryComparison
from medmost.store.controls.trials import Trial
from medmost.store.history.monthly_counts import Figure, Key
from medmost.store.records import pairs
from medmost.store.records.pairs import PairRow
from medmost.sync.double_entry.expected_write import (
    ComparedEntry,
    close,
    compare_entry,
    count_entered_booking,
    invalid_field_names,
)
from medmost.sync.pairs.appointments.forwarded_bookings import is_reported_elsewhere
from medmost.sync.pairs.confirmed_writes import has_counted_bookings
from medmost.sync.pairs.organizations.first_copies import has_had_copy, is_disconnected
from medmost.sync.pairs.planning import plan_pair
from medmost.sync.pairs.unit_of_work import UnitOfWork
from medmost.sync.pairs.working_set import WorkingSet

TIMESTAMP_TOLERANCE_SECONDS = 2.0
"""Timestamp tolerance in seconds. One system has only one-second resolution, and clocks may be skewed."""
JUDGED_BY_CORRECTION = "mended"
"""The `judged_by` value for a difference that a user corrected before it was reviewed."""


def record_entry(
    work: UnitOfWork,
    row: PairRow,
    observation: Observation,
    before: Fields | None,
    previous_presence: Presence,
) -> None:
    """Process a record version that a user created.

    The version can be the second entry of a waiting comparison, a correction of an earlier difference, or a
    first entry that opens a new comparison.
    """
    trial = _active_trial(work, row)
    held = row.pair.hold not in (None, Hold.REASSIGNED) or row.pair.ownership.disputed
    if trial is None or held or _predates(observation, trial.began_at):
        return
    names = _entered_fields(work, row, observation, before)
    if previous_presence == Presence.NEVER:
        undo_false_match(work, row, observation.side)
    pending = None
    unresolved = comparisons.unresolved_for_pair(work.tx, row.pair.id)
    if observation.side is Side.EMIAS and any(item.source is Side.GOSUSLUGI for item in unresolved):
        _count_entered_cancellation(work, row, before)
    for comparison in unresolved:
        if comparison.verdict != WAITING:
            names = _uncovered_fields(names, comparison, comparison.differing)
            _compare_again(work, row, comparison, observation)
        elif comparison.source is observation.side:
            pending = comparison
        else:
            names = _uncovered_fields(names, comparison, comparison.fields)
            _handle_second_entry(work, row, comparison)
            if comparison.operation == "delete" and observation.gone:
                return
    if pending is not None and not (observation.gone and pending.answered):
        _update_first_entry(work, row, pending, observation, names)
    elif names or (observation.gone and previous_presence == Presence.HERE):
        _open_comparison(
            work,
            row,
            observation,
            names=names,
            trial=trial,
            operation="delete"
            if observation.gone
            else "create"
            if previous_presence != Presence.HERE
            else "update",
        )


def _count_entered_cancellation(work: UnitOfWork, row: PairRow, before: Fields | None) -> None:
    """Count a citizen's cancellation for the monthly report when staff enter it in EMIAS."""
    kind = work.context.declared_kind(row.pair.kind)
    if not has_counted_bookings(kind):
        return

    def stands(fields: Fields | None) -> bool:
        return fields is not None and not kind.key_released(fields)

    at_clinic, at_portal = (
        state.presence == Presence.HERE and stands(state.current)
        for state in (row.pair.emias, row.pair.gosuslugi)
    )
    if stands(before) and not (at_clinic or at_portal):
        work.confirmed_writes.entered[Key(Figure.CANCELLATIONS)] += 1


def is_exempt(work: WorkingSet, row: PairRow) -> bool:
    """Return whether a record needs no second entry, because medmost would not send it either.

    Only a disconnected clinic has such a record, or its channel sends only what a citizen has requested.
    A record on Gosuslugi is never exempt. The stage holds its changes, so staff must enter them.
    """
    is_unrequested = bool(work.context.declared_kind(row.pair.kind).on_demand_sides)
    return not has_had_copy(row.pair) and (is_unrequested or is_disconnected(work, row))


def _predates(observation: Observation, moment: float) -> bool:
    stamp = observation.stamp
    return stamp is not None and stamp.timestamp() + TIMESTAMP_TOLERANCE_SECONDS < moment


def _uncovered_fields(names: list[str], comparison: EntryComparison, covered: tuple[str, ...]) -> list[str]:
    """Return the fields in `names` that a comparison does not cover. One for a missing record covers all."""
    covers_record = RECORD in comparison.differing or (
        comparison.verdict == WAITING and comparison.operation == "create"
    )
    return [] if covers_record else [name for name in names if name not in covered]


def _active_trial(work: UnitOfWork, row: PairRow) -> Trial | None:
    """Return the trial for a pair, or None if medmost writes the pair or it is not entered twice."""
    if row.pair.kind not in DOUBLE_ENTRY_KINDS:
        return None
    if work.trials is None:
        stages = {kind: entry.stage for kind, entry in work.stages.items() if entry.stage.compares}
        running = trials.all_trials(work.tx) if stages else {}
        work.trials = {kind: (running[kind], stage) for kind, stage in stages.items() if kind in running}
    trial, stage = work.trials.get(row.pair.kind, (None, Stage.OBSERVE))
    return None if stage.writes(row.bucket) else trial


def _entered_fields(
    work: UnitOfWork, row: PairRow, observation: Observation, before: Fields | None
) -> list[str]:
    """Return the compared fields that this version changed or, if it is invalid, its invalid fields."""
    state = row.pair.side(observation.side)
    compared = work.context.compared_fields(observation.kind)
    if observation.gone:
        return []
    if state.current is None:
        return [name for name in compared if name in invalid_field_names(state)]
    return [
        name
        for name in double_entry.changed_fields(work.context.kind(observation.kind), before, state.current)
        if name in compared
    ]


def _open_comparison(
    work: UnitOfWork,
    row: PairRow,
    observation: Observation,
    *,
    names: list[str],
    trial: Trial,
    operation: str,
) -> None:
    """Open a comparison that waits for the second entry, if one is expected."""
    link = work.link(row.patient_index) if work.context.kind(observation.kind).personal else None
    if link is not None and _predates(observation, link.created_at):
        return  # staff enter twice only after the consent
    current = row.pair.side(observation.side).current
    other_side = row.pair.side(observation.side.other)
    source = observation.side
    if operation == "create" and other_side.presence == Presence.HERE:
        # The record already exists on the other side, so this is the second entry.
        source = observation.side.other
    elif operation != "create" and other_side.presence != Presence.HERE:
        return  # the record has not been created on the other side, or belongs on this side only
    elif operation == "delete" and plan_pair(work, row).withdrawal is not None:
        return  # medmost retracts its own copy, which is no evidence for the trial
    elif operation == "update" and current is not None and other_side.current is not None:
        names = double_entry.differing(
            work.context.kind(observation.kind), names, current, other_side.current
        )
        if not names:
            return  # the update only made this record match the other one
    if is_exempt(work, row) or (
        operation != "create" and source is Side.EMIAS and is_reported_elsewhere(work, row)
    ):
        return
    comparison = EntryComparison(
        kind=observation.kind,
        round=trial.round,
        pair=row.pair.id,
        source=source,
        operation=operation,
        fields=tuple(
            names if current is None else double_entry.non_empty(names, current, other_side.current)
        ),
        organization=double_entry.organization(current or other_side.current),
        patient_index=row.patient_index,
        opened_at=work.now,
        lag=None if observation.stamp is None else max(0.0, work.now - observation.stamp.timestamp()),
        due_at=work.now + work.context.entry_grace_seconds,
    )
    comparison = comparisons.save(work.tx, comparison)
    if source is not observation.side:
        _handle_second_entry(work, row, comparison)


def _update_first_entry(
    work: UnitOfWork, row: PairRow, comparison: EntryComparison, observation: Observation, names: list[str]
) -> None:
    """Handle a change or deletion of the first entry while the second entry is pending."""
    if observation.gone or comparison.operation == "delete":
        comparisons.save(work.tx, replace(comparison, verdict=VOID, closed_at=work.now), comparison)
        return
    new_fields = tuple(name for name in names if name not in comparison.fields)
    comparison = replace(
        comparison, fields=comparison.fields + new_fields, due_at=work.now + work.context.entry_grace_seconds
    )
    comparisons.save(work.tx, comparison)
    if comparison.answered:
        _handle_second_entry(work, row, comparison)


def _handle_second_entry(work: UnitOfWork, row: PairRow, comparison: EntryComparison) -> None:
    """Handle the second entry.

    If it matches, the comparison is closed. Otherwise, users have until the deadline to correct it.
    """
    result = compare_entry(work.context, row, comparison)
    if result is not None and not result.differing:
        close(work.tx, work.context, replace(comparison, answered=True), result)
    elif not comparison.answered:
        comparisons.save(work.tx, replace(comparison, answered=True))


def _compare_again(
    work: UnitOfWork, row: PairRow, comparison: EntryComparison, observation: Observation
) -> None:
    """Compare again after a record with a known difference was entered late or corrected."""
    is_unentered = comparison.verdict == ComparisonVerdict.UNDECIDED and not comparison.answered
    result = compare_entry(work.context, row, comparison)
    if result is None:
        if is_unentered and observation.side is comparison.source:  # the first entry was undone
            comparisons.save(work.tx, replace(comparison, verdict=VOID), comparison)
            comparisons.store_values(work.tx, work.context.cipher, comparison, None)
        return
    is_awaited = RECORD in comparison.differing or (is_unentered and observation.side is comparison.target)
    late = is_awaited and RECORD not in result.differing
    if comparison.verdict == ComparisonVerdict.UNDECIDED and (late or result.differing):
        close(work.tx, work.context, replace(comparison, answered=comparison.answered or late), result)
    elif not result.differing:
        corrected = replace(comparison, mended_at=work.now)
        if (
            comparison.verdict == ComparisonVerdict.UNDECIDED
        ):  # attribute the error to the side that was corrected
            corrected = replace(
                corrected, verdict=observation.side.value, judged_at=work.now, judged_by=JUDGED_BY_CORRECTION
            )
        comparisons.save(work.tx, corrected, comparison)
        count_entered_booking(work.tx, work.context, corrected, comparison)


def undo_false_match(work: UnitOfWork, row: PairRow, side: Side) -> None:
    """Let each record await its own entry, if the real one arrives in `side` and the similar one remains."""
    for comparison in comparisons.unresolved_for_pair(work.tx, row.pair.id):
        is_unreviewed = comparison.verdict == ComparisonVerdict.UNDECIDED and comparison.target is side
        partner = _partner_of(work, comparison) if is_unreviewed else None
        if partner is None or partner.pair.side(side).ref == row.pair.side(side).ref:
            continue
        for merged in comparisons.of_pairs(work.tx, [partner.pair.id]):
            is_merged = (merged.verdict, merged.operation, merged.source) == (VOID, "create", side)
            if not is_merged or (result := compare_entry(work.context, partner, merged)) is None:
                continue
            if RECORD in result.differing:
                comparisons.save(work.tx, replace(merged, verdict=WAITING, closed_at=None), merged)
            missing = ComparedEntry(comparison.fields, (RECORD,), ComparedValues())
            close(work.tx, work.context, replace(comparison, answered=False), missing)


def _partner_of(work: UnitOfWork, comparison: EntryComparison) -> PairRow | None:
    cipher = work.context.cipher
    if (partner := comparisons.values_of(work.tx, cipher, comparison).partner) is None:
        return None
    return work.rows.get(partner) or next(iter(pairs.without_locks(work.tx, cipher, [partner])), None)
