"""Count the consecutive records with an invalid or missing required value, and hold the field after a run."""

import re

from medmost.domain.reads.pair_part import FieldKey
from medmost.domain.record import Problem
from medmost.mapping.drift.classify import (
    LEARNED,
    MIN_RUN,
    SchemaChange,
    formats_for,
    source_paths,
)
from medmost.mapping.drift.profile import LearnedSchema
from medmost.mapping.language import FieldRule
from medmost.mapping.preview import wire_at
from medmost.store.controls import drift
from medmost.sync.drift.clinic_evidence import clinic_of_read
from medmost.sync.drift.held_fields import hold_field, is_held, record_finding
from medmost.sync.drift.hold_scopes import count_lacking
from medmost.sync.drift.lost_values import field_rule, previous_state
from medmost.sync.pairs.context import MappedObservation
from medmost.sync.pairs.schema_profiles import Evidence, SideKind
from medmost.sync.pairs.unit_of_work import UnitOfWork

INVALID_STREAK_THRESHOLD = 5
"""Number of consecutive distinct records with an invalid value that indicates schema drift."""
MIN_USUAL_SHARE = 0.75
OMISSION_SIGNIFICANCE = 1e-6
"""The probability below which a run of records without a required field indicates schema drift."""
_ROW = re.compile(r"(\w+)\[(\d+)\]\.(\w+)")


def invalid_values(work: UnitOfWork, mapped: MappedObservation) -> tuple[Problem, ...]:
    """Return a record's problems, and the gaps that suggest drift. A placeholder in a new record does not."""
    reading = mapped.reading
    if reading is None or not reading.gaps:
        return reading.problems if reading else ()
    known = previous_state(work, mapped)
    return reading.problems + tuple(
        gap
        for gap in reading.gaps
        if gap.reason == "type"
        or (gap.reason != "missing" and known and known.fields.get(gap.field) is not None)
    )


def count_invalid(work: UnitOfWork, side_kind: SideKind, page: list[MappedObservation]) -> None:
    watch = work.context.schema_watch
    tracking = any(key[:2] == side_kind and item.runs for key, item in watch.evidence.items())
    if not tracking and not any(invalid_values(work, mapped) for mapped in page):
        return
    for mapped in page:
        problems = invalid_values(work, mapped)
        if (not problems and not tracking) or (problems and _was_counted(work, mapped)):
            continue
        invalid = {
            problem.field: problem for problem in problems if problem.reason not in ("missing", "unmapped")
        }
        for key, evidence in watch.evidence.items():
            if key[:2] == side_kind and key.field not in invalid:
                evidence.interrupt(Evidence.INVALID)
        for field, problem in invalid.items():
            if problem.reason == "unknown_code":
                _record_unknown_code(work, side_kind, mapped, field)
            streak = watch.evidence[FieldKey(*side_kind, field)].extend(
                Evidence.INVALID, {mapped.observation.ref: clinic_of_read(mapped)}
            )
            tracking = True
            if len(streak) >= INVALID_STREAK_THRESHOLD and field not in watch.held.get(
                side_kind, frozenset()
            ):
                _report_invalid(work, side_kind, mapped, problem, set(streak.values()))


def count_for_hold(work: UnitOfWork, key: FieldKey, page: list[MappedObservation]) -> None:
    """Count the new records and versions in which a held field is invalid, or is missing though required."""
    invalid = [
        (clinic_of_read(mapped), mapped.observation.ref)
        for mapped in page
        if any(problem.field.partition("[")[0] == key.field for problem in invalid_values(work, mapped))
        if not _was_counted(work, mapped)
    ]
    count_lacking(work, key, invalid)


def count_omitted(
    work: UnitOfWork, schema: LearnedSchema, page: list[MappedObservation], present: set[str]
) -> None:
    """Hold a required field that has left its path. `present` contains the paths of the page's records.

    An alternative path counts as a rename, because medmost would still write to the main one.
    """
    first = page[0].observation
    for rule in work.context.mappings[first.kind].rule.fields:
        if not rule.required or rule.rows or not (paths := source_paths(rule, first.side)):
            continue
        key = FieldKey(first.side, first.kind, rule.name)
        evidence = work.context.schema_watch.evidence[key]
        share = schema.share(paths[:1]) if schema.records >= LEARNED else 0.0
        if paths[0] in present or share <= MIN_USUAL_SHARE or is_held(work, key):
            evidence.interrupt(Evidence.OMITTED)
            continue
        run = evidence.extend(Evidence.OMITTED, {item.observation.ref: clinic_of_read(item) for item in page})
        if len(run) >= MIN_RUN and (1 - share) ** len(run) < OMISSION_SIGNIFICANCE:
            new_path = next((path for path in paths if path in present), "")
            hold_field(work, key, set(run.values()), paths[0], new_path)


def _was_counted(work: UnitOfWork, mapped: MappedObservation) -> bool:
    """Return whether this read only repeats a stored version, so that it is no new evidence."""
    observation = mapped.observation
    work.alias(observation.kind, observation.side, observation.ref)
    row = work.loaded_pair(observation.kind, observation.side, observation.ref)
    state = None if row is None else row.pair.side(observation.side)
    if state is None or state.version != observation.version:
        return False
    return bool(state.problems) or state.doc in (None, observation.doc)


def _report_invalid(
    work: UnitOfWork, side_kind: SideKind, mapped: MappedObservation, problem: Problem, clinics: set[str]
) -> None:
    rule = work.context.mappings[side_kind[1]].rule
    field = next((field for field in rule.fields if field.name == problem.field), None)
    if field is None or not source_paths(field, side_kind[0]):
        return
    path = source_paths(field, side_kind[0])[0]
    drift_type, formats = (
        ("code", ())
        if problem.reason == "unknown_code"
        else ("format", _formats(field, side_kind, mapped, path))
    )
    finding = SchemaChange(what=drift_type, risk="breaking", field=field.name, at=path, formats=formats)  # type: ignore[arg-type]  # always "code" or "format"
    record_finding(work, side_kind, finding, clinics)


def _formats(field: FieldRule, side_kind: SideKind, mapped: MappedObservation, path: str) -> tuple[str, ...]:
    return formats_for(field, side_kind[0], wire_at(mapped.observation.doc, path))


def _record_unknown_code(
    work: UnitOfWork, side_kind: SideKind, mapped: MappedObservation, field: str
) -> None:
    """Record a code that is missing from the dictionary. Such codes never contain personal data."""
    side, kind = side_kind
    row_match = _ROW.fullmatch(field)
    doc = mapped.observation.doc
    name = field
    rule = field_rule(work, kind, row_match[1] if row_match else field)
    place = rule.location(side)
    code = wire_at(doc, place.at) if place is not None else None
    row_place = None
    if row_match is not None:
        row_place = next((inner.location(side) for inner in rule.rows if inner.name == row_match[3]), None)
        index = int(row_match[2])
        code = wire_at(code[index], row_place.at) if row_place and isinstance(code, list) else None
        name = f"{row_match[1]}[].{row_match[3]}"
    if isinstance(code, str | int):
        drift.count_unknown_code(work.tx, side.value, kind, field=name, code=str(code), at=work.now)
        if place is not None:
            path = place.at if row_place is None else f"{place.at}[].{row_place.at}"
            record_finding(work, side_kind, SchemaChange(what="code", risk="risky", field=name, at=path))
