"""Decide about the values that known records have lost (rule: missing-is-suspected).

A record retains such a value until another record of its clinic shows that the field still exists.
`sync.rereads.field_probes` reads those records, and applies the decisions to the pairs.
"""

from collections import Counter
from typing import Final

from medmost.domain.patients.identity import ATTRIBUTES
from medmost.domain.reads.pair_part import FieldKey, Retained
from medmost.domain.record import Side
from medmost.domain.results.marks import RESULT, TITLE
from medmost.domain.states import ABSENT, Missing
from medmost.mapping.drift.classify import EXPECTED, LEARNED, MIN_RUN, source_paths
from medmost.mapping.drift.cleared_fields import ClearedCounts
from medmost.mapping.drift.lost_values import ROWS, Loss, lost_member, mapped_paths
from medmost.store.controls import drift
from medmost.store.records.indexes import missing_values
from medmost.store.records.pairs import PairRow
from medmost.sync.drift import labels
from medmost.sync.drift.clinic_evidence import clinic_of_pair, clinics_by_pair
from medmost.sync.drift.held_fields import hold_field, is_held, warn_of_cleared_field
from medmost.sync.drift.hold_scopes import count_lacking, extend_scope
from medmost.sync.drift.learned_schemas import load_profile
from medmost.sync.drift.lost_values import LostValue, clinics_with_value
from medmost.sync.pairs.context import MappedObservation
from medmost.sync.pairs.replan import replan
from medmost.sync.pairs.retained_values import release, retain
from medmost.sync.pairs.unit_of_work import UnitOfWork

MAX_TRACKED_RECORDS: Final = 20
"""The number of records that are read again to check whether a held field has returned."""


def check_losses(
    work: UnitOfWork, page: list[MappedObservation], lost: list[LostValue], *, sample: list[MappedObservation]
) -> None:
    """Judge the losses of a page, and the earlier losses of the fields that it contains.

    Only `sample`, the unedited records that were read by ID, decides about a loss without a new version.
    The others may have been saved after an accident.
    """
    side = page[0].observation.side
    kind = page[0].observation.kind
    by_path: dict[tuple[str, str], list[LostValue]] = {}
    for item in lost:
        by_path.setdefault((item.loss.field.name, item.loss.at), []).append(item)
    for (name, path), items in by_path.items():
        key = FieldKey(side, kind, name)
        in_page = clinics_with_value(work, page, key, path)
        in_sample = clinics_with_value(work, sample, key, path)
        _check_field(work, key, items, in_page=in_page, in_sample=in_sample)
    for key, path in missing_values.fields(work.tx, side, ABSENT).items():
        if key.kind == kind and not is_held(work, key):
            _clear_explained(work, key, path, page=page, sample=sample)


def _clear_explained(
    work: UnitOfWork,
    key: FieldKey,
    path: str,
    *,
    page: list[MappedObservation],
    sample: list[MappedObservation],
) -> None:
    """Accept the earlier losses of the clinics whose records still have a value at a path."""
    if not (in_page := clinics_with_value(work, page, key, path)):
        return
    in_sample = clinics_with_value(work, sample, key, path)
    work.context.schema_watch.evidence[key].is_in_sample |= bool(in_sample)
    values = [value for value in missing_values.of_field(work.tx, key, ABSENT) if value.path == path]
    clinics = clinics_by_pair(work, key, (value.pair for value in values))
    explained = [
        value.pair for value in values if clinics[value.pair] in (in_sample if value.edit else in_page)
    ]
    if explained:
        missing_values.clear(work.tx, key, explained)
        work.context.schema_watch.to_read.add(key.side)


def _check_field(
    work: UnitOfWork, key: FieldKey, items: list[LostValue], *, in_page: set[str], in_sample: set[str]
) -> None:
    """Judge the losses at one path. `in_page` and `in_sample` are the clinics that still have the field."""
    loss = items[0].loss
    is_strict = key.side is Side.GOSUSLUGI or identifies_patient(work, key)
    may_release = any(_may_release(key, item) for item in items)
    is_protected = is_strict or may_release or _decides_withholding(key.side, loss)
    if not is_strict and not (items := _apply_accepted(work, key, items)):
        return
    rate = load_profile(work, key[:2]).schema.emptyings.setdefault(key.field, ClearedCounts())
    if not is_held(work, key):
        edits = (item.edit for item in items if item.edit and not (item.loss.to or item.loss.is_moved))
        rate.add_unannounced(edits, work.now)
    is_unusual = rate.by_system(with_unannounced=any(item.edit for item in items))
    for new_path in dict.fromkeys(item.loss.to for item in items if item.loss.to):
        renamed = [item for item in items if item.loss.to == new_path]
        hold_field(work, key, _clinics_of(work, key, renamed), loss.at, new_path)
    if _is_dropped_by_portal(work, key, items) or (is_unusual and is_protected):
        hold_field(work, key, _clinics_of(work, key, items), loss.at)
    if is_held(work, key):
        _add_to_hold(work, key, items, in_page)
        return
    if is_unusual:
        warn_of_cleared_field(work, key, loss.at)
    for item in items:
        pair = item.row.pair
        notes = pair.drift.retained
        clinic = clinic_of_pair(work.context, key, pair)
        if item.edit:
            is_explained = clinic in in_sample or (item.is_older and not is_unusual)
        else:  # an edit that leaves an empty key is suspected only in unusual numbers
            is_explained = clinic in in_page or (item.loss.emptied and not is_unusual)
        if item.loss.is_moved or not is_explained:
            suspect(work, key, item, is_strict=is_strict)
        elif key.field in pair.drift.retained_fields(key.side):
            accept_loss(work, key, item.row, is_unedited=item.is_unedited)
        if pair.drift.retained != notes:
            replan(work, item.row)


def _clinics_of(work: UnitOfWork, key: FieldKey, items: list[LostValue]) -> set[str]:
    return {clinic_of_pair(work.context, key, item.row.pair) for item in items}


def _add_to_hold(work: UnitOfWork, key: FieldKey, items: list[LostValue], in_page: set[str]) -> None:
    """Count the losses of a held field for their clinics, except the edits that the page explains."""
    clinics = [clinic_of_pair(work.context, key, item.row.pair) for item in items]
    by_clinic = list(zip(clinics, items, strict=True))
    unexplained = [(clinic, item) for clinic, item in by_clinic if item.edit or clinic not in in_page]
    count_lacking(
        work, key, [(clinic, item.row.pair.side(key.side).ref or "") for clinic, item in unexplained]
    )
    unwitnessed = [item for clinic, item in by_clinic if item.edit and clinic not in in_page]
    if labels.show_total_loss(work.context, key, unwitnessed):
        extend_scope(work, key, _clinics_of(work, key, unwitnessed))
        labels.set_unreadable(work, key, is_unreadable=True)  # until a sample decides
    track_held(work, key, items)


def _apply_accepted(work: UnitOfWork, key: FieldKey, items: list[LostValue]) -> list[LostValue]:
    """Apply the rest of a loss that staff have accepted, and return the other items.

    Verification needs a whole pass to find that rest. It never includes a restriction.
    """
    accepted_at = drift.accepted_at(work.tx, key) if any(item.edit for item in items) else None
    if accepted_at is None or not 0 <= work.now - accepted_at <= work.context.stated_times.any_record:
        return items
    others = []
    for item in items:
        is_earlier = item.row.observed_at.get(key.side.value, 0.0) < accepted_at
        if item.edit and is_earlier and not (item.loss.to or _may_release(key, item)):
            accept_loss(work, key, item.row, is_unedited=True)
            replan(work, item.row)
        else:
            others.append(item)
    return others


def _may_release(key: FieldKey, item: LostValue) -> bool:
    may_name_test = (key.kind, key.field) == (RESULT, TITLE)
    is_restricted = item.row.pair.side(key.side).restricted
    return is_restricted and (may_name_test or _decides_withholding(key.side, item.loss))


def _is_dropped_by_portal(work: UnitOfWork, key: FieldKey, items: list[LostValue]) -> bool:
    """Return whether a second record has lost a field without the version that Gosuslugi gives each edit."""
    ids = {item.row.pair.id for item in items if item.is_unedited and key.side is Side.GOSUSLUGI}
    return (
        bool(ids) and len(ids | {value.pair for value in missing_values.of_field(work.tx, key, ABSENT)}) > 1
    )


def identifies_patient(work: UnitOfWork, key: FieldKey) -> bool:
    kind = work.context.declared_kind(key.kind)
    return key.field == work.context.patient_field(kind) or (kind.is_policy and key.field in ATTRIBUTES)


def _decides_withholding(side: Side, loss: Loss) -> bool:
    paths = [
        path for row in loss.field.rows if row.withhold for path in mapped_paths(loss.field, side, row.name)
    ]
    return loss.at in paths if ROWS in loss.at else bool(loss.field.withhold or paths)


def track_held(work: UnitOfWork, key: FieldKey, items: list[LostValue]) -> None:
    """Store a few records that lack a held field, and all that staff would release by ending the hold.

    One of them must have the field again before the hold ends by itself, at each clinic that it names.
    """
    scope = work.context.schema_watch.scope(key)
    tracked = {value.pair for value in missing_values.of_field(work.tx, key, [*Missing])}
    counts = Counter(clinics_by_pair(work, key, tracked).values() if scope.held_clinics else ())
    for item in items:
        clinic = clinic_of_pair(work.context, key, item.row.pair)
        count = counts[clinic] if scope.held_clinics else len(tracked)
        is_witness = scope.is_witness(clinic) and count < MAX_TRACKED_RECORDS
        is_needed = is_witness or (item.edit and _may_release(key, item))
        is_retained = key.field in item.row.pair.drift.retained_fields(key.side)
        if is_needed and not is_retained and item.row.pair.id not in tracked:
            tracked.add(item.row.pair.id)
            counts[clinic] += 1
            missing_values.save(work.tx, key, item.as_missing(Missing.HELD))


def suspect(work: UnitOfWork, key: FieldKey, item: LostValue, *, is_strict: bool) -> None:
    """Retain a lost value in its record, and hold the field if the record completes a run.

    `is_strict` means that the field must also survive a system that drops it from each record that it saves.
    Unsaved records prove nothing about that, so they are not sampled if every record has had the field.
    """
    pair = item.row.pair
    notes = [note.status for note in pair.drift.retained if (note.side, note.field) == (key.side, key.field)]
    if notes and (notes[0] is Missing.MOVED) == item.loss.is_moved:
        return
    schema = load_profile(work, key[:2]).schema
    paths = source_paths(item.loss.field, key.side)
    status = Missing.MOVED if item.loss.is_moved else Missing.AWAITS_SAMPLE
    run = missing_values.of_field(work.tx, key, [status]) if item.loss.is_moved else []
    is_silent_edit = item.is_unedited and key.side is Side.EMIAS
    if is_strict and not (item.loss.is_moved or is_silent_edit):
        earlier = missing_values.of_field(work.tx, key, ABSENT)
        is_own_loss = key.field in pair.side(key.side).dropped_fields
        run = earlier if is_own_loss or schema.share(paths) > EXPECTED else []
        is_trusted = schema.records >= LEARNED or pair.side(key.side).sent is not None
        if earlier and not item.is_unedited:
            status = Missing(earlier[0].status)
        elif is_trusted and not item.is_unedited and schema.always_had_value(paths):
            status = Missing.AWAITS_RECORD
    retain(work, pair, key, item.as_missing(status))
    work.context.schema_watch.to_read.add(key.side)
    if len(run) + 1 >= MIN_RUN:
        clinics = clinics_by_pair(work, key, [pair.id, *(value.pair for value in run)])
        hold_field(work, key, set(clinics.values()), item.loss.at)


def accept_loss(work: UnitOfWork, key: FieldKey, row: PairRow, *, is_unedited: bool) -> None:
    """Accept that a value was cleared, and read its record again. The caller replans the pair."""
    pair = row.pair
    state = pair.side(key.side)
    was_retained = key.field in pair.drift.retained_fields(key.side)
    release(work, pair, key.side, key.field)
    if (doc := state.doc) is None or state.current is None or state.ref is None:
        return
    stated = work.context.mappings[key.kind].read(key.side, doc).fields
    if key.side is Side.EMIAS:
        stated = work.context.marks(key.kind).without_own_lines(stated, doc)
    value = stated.get(key.field)
    # A loss without a new version leaves the earlier document stored.
    if not is_unedited and value is not None and lost_member(state.current.get(key.field), value) is None:
        return  # the value is under a name that has since been added to the mapping
    work.request_read(key.kind, key.side, state.ref)
    if state.sent is not None:
        return  # the write contains the value
    was_held = not was_retained and state.current.get(key.field) is not None
    if was_held or key.field in state.dropped_fields:  # nothing shows that a user cleared it
        state.omitted_fields = (*state.omitted_fields, key.field)
    elif was_retained:
        pair.drift.retained += (Retained(key.side, key.field, Missing.CLEARED),)
    state.doc = None  # a document without the field is unsafe as the basis of an update
    state.current = None
