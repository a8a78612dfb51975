"""Count the consecutive records that omit a field, and hold the field after enough of them."""

from __future__ import annotations

from collections.abc import Collection, Hashable
from typing import NamedTuple

from medmost.domain.record import Side
from medmost.mapping.drift.classify import (
    LEARNED,
    SchemaChange,
    find_missing_fields,
    is_lost,
    source_paths,
)
from medmost.mapping.drift.lost_values import Loss
from medmost.mapping.drift.profile import SchemaLearner
from medmost.mapping.language import FieldRule
from medmost.mapping.preview import wire_at
from medmost.sync.drift import missing_fields
from medmost.sync.drift.held_fields import record_finding
from medmost.sync.drift.lost_values import any_has_value, field_rule, had_value_in_same_version
from medmost.sync.pairs.context import MappedObservation
from medmost.sync.pairs.schema_profiles import SideKind
from medmost.sync.pairs.unit_of_work import UnitOfWork


class _Absence(NamedTuple):
    """The records of a page that have lost a field's value."""

    refs: frozenset[str] = frozenset()
    is_unedited: bool = False  # verification passes on only the records that differ, so no next one may come


def count_missing(
    work: UnitOfWork,
    side_kind: SideKind,
    profile: SchemaLearner,
    *,
    page: list[MappedObservation],
    signatures: list[Hashable],
    lost: list[tuple[MappedObservation, Loss]],
) -> None:
    side, kind = side_kind
    watch = work.context.schema_watch
    held = watch.held.get(side_kind, frozenset())
    missing_by_signature = [
        find_missing_fields(work.context.mappings[kind].rule, side, profile, signature)
        for signature in dict.fromkeys(signatures)
    ]
    missing_from_all = frozenset.intersection(*missing_by_signature)
    _end_streaks(work, side_kind, page, except_fields=missing_from_all, held=held)
    absences = _absences(work, lost)
    for field in sorted((missing_from_all | absences.keys()) - held):
        rule = field_rule(work, kind, field)
        absence = absences.get(field, _Absence())
        refs = set(absence.refs)
        if rule.required and field in missing_from_all:
            refs.update(mapped.observation.ref for mapped in page)
        # An optional field that is absent from new records is not evidence of drift.
        if refs and (field in missing_from_all or not any_has_value(work, page, field)):
            _suspect_absent(work, side_kind, profile, rule=rule, refs=refs, absence=absence)
            count_absence(work, side_kind, profile, rule=rule, refs=refs, last=page[-1])
    for key in watch.unedited_paths.keys() - watch.suspect_refs.keys():
        del watch.unedited_paths[key]
    sample_other_records(work, side_kind, profile)


def _end_streaks(
    work: UnitOfWork,
    side_kind: SideKind,
    page: list[MappedObservation],
    *,
    except_fields: frozenset[str],
    held: Collection[str],
) -> None:
    """Stop counting the omissions of the fields that a page shows to exist."""
    watch = work.context.schema_watch
    # A field can be suspect without a streak if another process has ended its hold.
    tracked = watch.missing_refs | watch.suspect_refs
    for key in [key for key in tracked if key[:2] == side_kind and key[2] not in except_fields]:
        # If the sample is too small to expect the field, only a record that contains it decides.
        if key not in watch.suspect_refs or any_has_value(work, page, key[2]):
            watch.missing_refs.pop(key, None)
            if key[2] not in held:
                missing_fields.accept_missing(work, side_kind, key[2])


def _absences(work: UnitOfWork, lost: list[tuple[MappedObservation, Loss]]) -> dict[str, _Absence]:
    """Group by field the losses in which a value has neither moved nor been emptied."""
    absences: dict[str, _Absence] = {}
    for mapped, loss in lost:
        if not loss.to and not loss.emptied:
            earlier = absences.get(loss.field.name, _Absence())
            is_unedited = bool(work.pass_started_at) or had_value_in_same_version(work, mapped, loss)
            absences[loss.field.name] = _Absence(
                earlier.refs | {mapped.observation.ref}, earlier.is_unedited or is_unedited
            )
    return absences


def _suspect_absent(
    work: UnitOfWork,
    side_kind: SideKind,
    profile: SchemaLearner,
    *,
    rule: FieldRule,
    refs: set[str],
    absence: _Absence,
) -> None:
    """Suspect a field that records have had, and sample other records unless the next one decides."""
    schema = profile.schema
    watch = work.context.schema_watch
    key = (*side_kind, rule.name)
    always_present = missing_fields.always_had_value(schema, source_paths(rule, side_kind[0]))
    if not absence.refs and not always_present:
        return
    next_record_decides = always_present and schema.records >= LEARNED
    needs_sample = absence.is_unedited or not (watch.suspect_refs.get(key) or next_record_decides)
    watch.suspect_refs.setdefault(key, set()).update(refs)
    if needs_sample and rule.name not in schema.asked:
        schema.asked.append(rule.name)
    if rule.name in schema.asked:
        watch.sampled_at.pop(key, None)


def sample_other_records(work: UnitOfWork, side_kind: SideKind, profile: SchemaLearner) -> None:
    """Schedule reads of other records to check a missing field that not every record has.

    A field that every record had needs no sampling, because the next incoming records confirm whether it is
    lost.
    """
    watch = work.context.schema_watch
    shape = profile.schema
    shape.asked = [field for field in shape.asked if watch.suspect_refs.get((*side_kind, field))]
    for field in shape.asked:
        if field not in watch.held.get(side_kind, ()):
            watch.request_sample(side_kind, field, frozenset(), work.now)


def count_absence(
    work: UnitOfWork,
    side_kind: SideKind,
    profile: SchemaLearner,
    *,
    rule: FieldRule,
    refs: set[str],
    last: MappedObservation,
) -> None:
    """Count the records that omit the field, and hold it after enough consecutive omissions."""
    key: tuple[Side, str, str] = (*side_kind, rule.name)
    streak = work.context.schema_watch.missing_refs.setdefault(key, set())
    streak.update(refs)
    share = profile.schema.share(source_paths(rule, side_kind[0]))
    is_suspected = key in work.context.schema_watch.suspect_refs
    awaits_sample = key in work.context.schema_watch.unedited_paths and bool(work.pass_started_at)
    if not awaits_sample and is_lost(share, len(streak), always=is_suspected):
        finding = missing_field_finding(rule, side_kind[0], last)
        if member := work.context.schema_watch.lost_row_member(key):
            finding = SchemaChange(what="lost", risk="breaking", field=rule.name, at=member)
        record_finding(work, side_kind, finding)


def missing_field_finding(rule: FieldRule, side: Side, last: MappedObservation) -> SchemaChange:
    """Return a `renamed` finding if the field is at one of its alternative paths, or a `lost` finding."""
    path, *alternatives = source_paths(rule, side)
    new_path = next(
        (
            alternative
            for alternative in alternatives
            if wire_at(last.observation.doc, alternative) is not None
        ),
        "",
    )
    return SchemaChange(
        what="renamed" if new_path else "lost", risk="breaking", field=rule.name, at=path, to=new_path
    )
