"""Apply a new mapping version to stored records without querying either system.

Remapping does not count as an edit. If a field matched its baseline, its new value becomes the baseline. If
both sides were in sync and the new version maps them to different values, the field is treated as in an
initial match: the field's owner wins, or an operator decides (rule: change-per-field).

Fields that were held until this version are an exception, because their previous value was the last known
value and did not come from the document. If the document now contains a different value, the field was edited
during the hold, and that change is propagated.
"""

from collections.abc import Callable, Collection, Sequence
from functools import partial
from typing import NamedTuple

from medmost.domain import pairing
from medmost.domain.kinds import Kind
from medmost.domain.pair import Pair
from medmost.domain.record import BOTH, Fields, Problem, Reading, Side, SideState
from medmost.domain.results.corrections import keeps_wording
from medmost.domain.results.marks import with_correction
from medmost.domain.states import PairState, Presence
from medmost.mapping.compiler import KindMapping
from medmost.mapping.restrictions import with_retained
from medmost.store.controls import drift, mapping_versions
from medmost.store.records.pairs import PairRow
from medmost.store.transaction import Transaction
from medmost.sync.pairs.results.result_marks import ResultMarks
from medmost.sync.pairs.schema_profiles import SchemaWatch

INVALID_ONLY_SUFFIX = " unfit"
"""The suffix of a version hash while only invalid records are being remapped with that version."""
INVALID_FIRST_SUFFIX = " unfit first"
"""The same, if a recheck of all records follows."""
HoldFilter = Callable[[Side, Reading], Reading]
"""Callback that applies a side's field holds to a reading (`SchemaWatch.with_held_values`)."""


class _Mapped(NamedTuple):
    """The part of a side's state that its mapping determines."""

    fields: Fields | None
    problems: tuple[Problem, ...]
    gaps: tuple[Problem, ...]
    strictness: int


def _stored(state: SideState) -> _Mapped:
    return _Mapped(state.current, state.problems, state.gaps, state.strictness)


def without_suffix(stored_version: str) -> str:
    return stored_version.partition(" ")[0]


def remap_rows(
    tx: Transaction,
    rows: Sequence[PairRow],
    mapping: KindMapping,
    version: str,
    *,
    schema_watch: SchemaWatch,
    is_normalized: bool,
    now: float,
) -> set[int]:
    """Remap the rows of one kind that do not use `version` yet. Return the IDs of the pairs that changed."""
    kind = mapping.kind.name
    stored_version, last_id = mapping_versions.remap_progress(tx, kind)
    if without_suffix(stored_version) == version and not stored_version.endswith(INVALID_FIRST_SUFFIX):
        rows = [row for row in rows if last_id is not None and row.pair.id > last_id]
        if stored_version.endswith(INVALID_ONLY_SUFFIX):
            rows = [row for row in rows if row.state == PairState.INVALID]
    rows = [row for row in rows if row.read_by != version and not row.pair.closed]
    if not rows:
        return set()
    was_held = drift.ended_by_mapping(tx, kind, mapping_versions.previous_stored_at(tx, kind, version))

    def apply_holds(row: PairRow, side: Side, reading: Reading) -> Reading:
        return schema_watch.with_held_values((side, kind), reading, row)

    marks = ResultMarks(
        mapping, is_normalized=is_normalized, held=schema_watch.held.get((Side.EMIAS, kind), ())
    )
    changed = set()
    for row in rows:
        discarded = is_normalized and discard_invalid_document(row.pair)
        before = {side: _stored(row.pair.side(side)) for side in BOTH}
        if (
            remap_pair(row.pair, mapping, partial(apply_holds, row), was_held, marks=marks, now=now)
            or discarded
        ):
            changed.add(row.pair.id)
            _discard_unreadable(row.pair, mapping.kind, before)
    return changed


def _discard_unreadable(pair: Pair, kind: Kind, before: dict[Side, _Mapped]) -> None:
    """Discard the documents that only the new mapping rejects, so that they are read again.

    The mapping may follow a change of format, which the stored documents predate.
    """
    for side in BOTH:
        state = pair.side(side)
        is_readable = kind.is_remote(side) and side not in kind.on_demand_sides
        known = {(problem.field, problem.reason) for problem in before[side].problems}
        if is_readable and any((problem.field, problem.reason) not in known for problem in state.problems):
            state.doc = None
            state.problems = ()
            pair.drift.remapped_sides += (side,)
            state.set_strictness(max(state.strictness, before[side].strictness))


def discard_invalid_document(pair: Pair) -> bool:
    """Discard an invalid clinical document that a connector has normalized, so that it is read again.

    The stored form reflects the release and the dictionaries of its time, so it must not be delivered.
    """
    if not pair.emias.problems:
        return False
    pair.emias.doc = None
    pair.emias.problems = ()
    return True


def remap_pair(
    pair: Pair,
    mapping: KindMapping,
    apply_holds: HoldFilter = lambda _, reading: reading,
    was_held: Collection[tuple[str, str]] = (),
    *,
    marks: ResultMarks | None = None,
    now: float = 0.0,
) -> bool:
    """Remap the stored documents of both sides of a pair.

    `was_held` contains the side and name of each field whose hold this mapping version ends. With
    `marks`, a result whose findings change is marked as corrected at the time `now`.

    Returns:
        True if the result differs from the stored state, or if a hold delayed a change that is still pending.
    """
    before = {side: pair.side(side).current for side in BOTH}
    after = {side: _remap_side(pair.side(side), side, mapping, apply_holds) for side in BOTH}
    if pair.emias.has_doc and (fields := after[Side.EMIAS].fields) is not None:
        after[Side.EMIAS] = after[Side.EMIAS]._replace(fields=_marked(pair, fields, marks, now))
    changed = any(
        pairing.was_never_stored(pair, Side(held_side), name)
        or any(_has_pending_change(pair.side(side), name) for side in BOTH)
        for held_side, name in was_held
    )
    for side in BOTH:
        changed = changed or after[side] != _stored(pair.side(side))
    # A sentence may now be listed, although another one still holds the result.
    if not (changed or pair.emias.is_doubted):
        return False
    pair.emias.edits = pairing.undelivered_edits(pair.emias)
    for held_side, name in was_held:
        # Drop the baseline so that the value is written again, under the correct name.
        if pairing.was_never_stored(pair, Side(held_side), name):
            (pair.side(Side(held_side).other).baseline or {}).pop(name)
    remapped = {side: after[side].fields for side in BOTH}
    # A signed document may differ from its source in wording, but must still get a changed value.
    compares_anew = keeps_wording(mapping.kind, pair) and before[Side.EMIAS] != remapped[Side.EMIAS]
    for field in mapping.kind.fields:
        if not any((side, field.name) in was_held for side in BOTH):
            _update_baseline(pair, field.name, before, remapped, compares_anew=compares_anew)
    for side in BOTH:
        state = pair.side(side)
        state.current, state.problems, state.gaps, strictness = after[side]
        state.set_strictness(strictness)
        emptied = [
            name
            for name in state.dropped_fields
            if state.current is not None and state.current.get(name) is None
        ]
        state.omitted_fields = (
            *state.omitted_fields,
            *(name for name in emptied if name not in state.omitted_fields),
        )
    _drop_removed_fields(pair, mapping.kind)
    return True


def _remap_side(state: SideState, side: Side, mapping: KindMapping, apply_holds: HoldFilter) -> _Mapped:
    doc = state.doc
    if doc is None or state.presence != Presence.HERE:
        return _stored(state)
    reading = apply_holds(side, mapping.read(side, doc))
    fields = None if reading.problems else reading.fields
    return _Mapped(
        fields,
        reading.problems,
        reading.gaps,
        with_retained(mapping.rule, reading, state.strictness).strictness,
    )


def _marked(pair: Pair, fields: Fields, marks: ResultMarks | None, now: float) -> Fields:
    """Return the new fields of the clinic's record with its correction mark."""
    if marks is None:
        return with_correction(fields, pair.result.correction)
    reading = Reading(fields)
    if marks.rendered(pair, reading).fields != pair.emias.current:
        marks.remember_shown(pair)
        marks.mark(pair, pair.emias.doc, reading, None, now)
    return marks.rendered(pair, reading).fields


def _update_baseline(
    pair: Pair,
    name: str,
    before: dict[Side, Fields | None],
    after: dict[Side, Fields | None],
    *,
    compares_anew: bool,
) -> None:
    unchanged = {side: _matches_baseline(pair.side(side), name, before[side]) for side in BOTH}
    new = {side: fields.get(name) for side, fields in after.items() if fields is not None}
    old = {side: fields.get(name) for side, fields in before.items() if fields is not None}
    differs_now = len(new) == len(BOTH) and new[Side.GOSUSLUGI] != new[Side.EMIAS]
    matched_before = len(old) == len(BOTH) and old[Side.GOSUSLUGI] == old[Side.EMIAS]
    for side in BOTH:
        baseline = pair.side(side).baseline
        if baseline is None or side not in new:
            continue
        if all(unchanged.values()) and differs_now and (matched_before or compares_anew):
            baseline.pop(name, None)
        elif unchanged[side]:
            baseline[name] = new[side]


def _matches_baseline(state: SideState, name: str, fields: Fields | None) -> bool:
    baseline = state.baseline
    return (
        baseline is not None
        and fields is not None
        and name in baseline
        and fields.get(name) == baseline[name]
    )


def _has_pending_change(state: SideState, name: str) -> bool:
    """Return whether a side's current value differs from its baseline."""
    both_known = state.current is not None and state.baseline is not None
    return both_known and not _matches_baseline(state, name, state.current)


def _drop_removed_fields(pair: Pair, kind: Kind) -> None:
    """Remove the state of fields that the new mapping version no longer defines."""
    names = {field.name for field in kind.fields}
    for side in BOTH:
        baseline = pair.side(side).baseline
        for name in [name for name in baseline or () if name not in names]:
            assert baseline is not None
            del baseline[name]
    pair.review_fields = [name for name in pair.review_fields if name in names]
    pair.pending_decisions = {
        name: wanted for name, wanted in pair.pending_decisions.items() if name in names
    }
