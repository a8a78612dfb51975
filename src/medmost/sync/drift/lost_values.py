"""Find the values that known records have lost, and hold a field if they prove a changed format."""

from __future__ import annotations

from collections import Counter, defaultdict
from typing import NamedTuple

from medmost.domain.marks import RESULT
from medmost.domain.record import Doc, Fields, Pair, Side, SideState
from medmost.domain.restores import compare_times
from medmost.mapping.clinical_parts import ADDED
from medmost.mapping.drift.classify import (
    LEARNED,
    SchemaChange,
    What,
    unknown_paths,
)
from medmost.mapping.drift.cleared_fields import ClearedCounts
from medmost.mapping.drift.lost_values import Loss, losses, lost_member, mapped_paths, value_at
from medmost.mapping.drift.profile import SchemaLearner, typed_paths
from medmost.mapping.language import FieldRule
from medmost.store.controls import drift
from medmost.store.controls.drift import DriftRow
from medmost.sync.drift.held_fields import record_finding
from medmost.sync.pairs.context import Context, MappedObservation
from medmost.sync.pairs.rewording import is_rewording
from medmost.sync.pairs.schema_profiles import SideKind
from medmost.sync.pairs.unit_of_work import UnitOfWork

MIN_UNEDITED_LOSSES = 10
"""Number of records in one page that must lose a field without a new version for it to be held at once."""
MAX_TRACKED_REFS = 20
"""Maximum number of records that lost a field and are read again to check whether it has returned."""


class PreviousState(NamedTuple):
    """The previous state of a record. `fields` excludes those that medmost may have cleared since."""

    fields: Fields
    state: SideState
    pair: Pair


def page_losses(
    work: UnitOfWork,
    side_kind: SideKind,
    profile: SchemaLearner,
    previous: list[tuple[MappedObservation, PreviousState]],
) -> list[tuple[MappedObservation, Loss]]:
    """Return the values that records lost since their previous state, except those that medmost cleared."""
    result = []
    for mapped, known in previous:
        if mapped.reading is None:
            continue
        # A rename makes the old name missing and the new one unmapped. Other problems prove nothing.
        problems = mapped.reading.problems
        if any(problem.reason not in ("missing", "unmapped") for problem in problems):
            continue
        if side_kind[1] == RESULT and is_rewording(work.context, known.pair, mapped):
            continue
        omitted = {
            gap.field: known.fields.get(gap.field) for gap in mapped.reading.gaps if gap.reason != "missing"
        }
        doc = mapped.observation.doc or {}
        fields = (known.fields, mapped.reading.fields | omitted)
        found = record_losses(work, side_kind, profile, doc=doc, fields=fields, before=known.state)
        observation = mapped.observation
        # A reused version number is a different edit, so it proves no loss (rule: restored-system).
        reused = observation.version == known.state.version and compare_times(
            known.state.modified_ms, observation.modified_ms
        )
        result += [(mapped, loss) for loss in found if loss.to or not (reused or problems)]
    return result


def record_losses(
    work: UnitOfWork,
    side_kind: SideKind,
    profile: SchemaLearner,
    *,
    doc: Doc,
    fields: tuple[Fields, Fields],
    before: SideState,
) -> list[Loss]:
    """Return the values that one record lost. `fields` contains its previous and current fields."""
    side, kind = side_kind
    known, current = fields
    if side is Side.EMIAS and known != current:
        marks = work.context.marks(kind)
        current = marks.without_own_lines(current, doc)
        known = marks.without_own_lines(known, before.doc)
    changes = [(value, current.get(name)) for name, value in known.items() if value != current.get(name)]
    if all(lost_member(*values) is None for values in changes):
        return []
    rule = work.context.mappings[kind].rule
    shape = profile.schema
    recent = {
        finding.at
        for finding in drift.active(work.tx)
        if finding.what == "new" and _belongs_to(finding, side_kind)
    }
    unknown = frozenset(unknown_paths(rule, side, shape, own_members(work, side_kind), typed_paths(doc)))
    # Until enough records are sampled, a path can be unknown even though other records have it.
    learned = shape.records >= LEARNED
    return losses(
        rule,
        side,
        known,
        current=current,
        previous_doc=before.doc,
        doc=doc,
        unknown=unknown if learned else (),
        recent=recent | unknown,
    )


def own_members(work: UnitOfWork, side_kind: SideKind) -> frozenset[str]:
    """Return the document members that are protocol metadata and not record data."""
    rule = work.context.mappings[side_kind[1]].rule
    return work.context.own_members[side_kind[0]] | {
        name for name in (rule.moved_from, rule.moved_to, ADDED) if name
    }


def previous_state(work: UnitOfWork, mapped: MappedObservation) -> PreviousState | None:
    """Return the previous state of a record, or None if it is unknown or a newer version is stored."""
    observation = mapped.observation
    if work.may_be_outdated:
        work.alias(observation.kind, observation.side, observation.ref)
    row = work.loaded_pair(observation.kind, observation.side, observation.ref)
    state = row.pair.side(observation.side) if row is not None else None
    if row is None or state is None or state.ref != observation.ref or observation.version < state.version:
        return None
    fields = state.baseline if state.current is None and state.problems else state.current
    if fields is None:
        return None
    if state.sent is not None:
        fields = {name: value for name, value in fields.items() if name not in state.sent.fields}
    return PreviousState(fields, state, row.pair)


def format_changes(
    work: UnitOfWork,
    side_kind: SideKind,
    page: list[MappedObservation],
    lost: list[tuple[MappedObservation, Loss]],
) -> list[tuple[MappedObservation, Loss]]:
    """Return the losses that prove a changed format: a value under a new name, or several records' losses.

    Content can change without a version, so a few such losses only cause other records to be sampled. They
    are proven if those records have lost the field too. Verification passes on only the records that differ,
    so their number proves nothing.
    """
    unedited: defaultdict[str, list[tuple[MappedObservation, Loss]]] = defaultdict(list)
    for mapped, loss in lost:
        if not loss.to and not loss.emptied and had_value_in_same_version(work, mapped, loss):
            unedited[loss.field.name].append((mapped, loss))
            work.context.schema_watch.unedited_paths.setdefault((*side_kind, loss.field.name), loss.at)
    proven = [(mapped, loss) for mapped, loss in lost if loss.to]
    for name, items in unedited.items():
        refs = {mapped.observation.ref for mapped, _ in items}
        earlier = work.context.schema_watch.suspect_refs.get((*side_kind, name), set())
        is_repeated = bool(earlier) and bool(refs - earlier) and not any_has_value(work, page, name)
        if not work.pass_started_at and (is_repeated or len(refs) >= MIN_UNEDITED_LOSSES):
            proven += items
    return proven


def classify_loss(work: UnitOfWork, side_kind: SideKind, mapped: MappedObservation, loss: Loss) -> None:
    """Hold a field that has moved to another path, or that many unedited records have lost."""
    observation = mapped.observation
    name = loss.field.name
    refs = work.context.schema_watch.suspect_refs.setdefault((*side_kind, name), set())
    if len(refs) < MAX_TRACKED_REFS:
        refs.add(observation.ref)  # this record is read again before the hold is released
    drift_type: What = "renamed" if loss.to else "lost"
    record_finding(
        work, side_kind, SchemaChange(what=drift_type, risk="breaking", field=name, at=loss.at, to=loss.to)
    )
    superseded = [
        finding
        for finding in drift.active(work.tx)
        if finding.what == "new"
        and finding.at == loss.to.removesuffix("[]")
        and _belongs_to(finding, side_kind)
    ]
    drift.end(work.tx, [finding.id for finding in superseded], "renamed", work.now)


def count_cleared_fields(
    work: UnitOfWork,
    side_kind: SideKind,
    profile: SchemaLearner,
    previous: list[tuple[MappedObservation, PreviousState]],
    lost: list[tuple[MappedObservation, Loss]],
) -> None:
    """Hold a field that is cleared far more often than users ever cleared it (rule: many-emptied-fields)."""
    losses_by_field: dict[str, dict[str, Loss]] = {}
    for mapped, loss in lost:
        if not loss.to:
            losses_by_field.setdefault(loss.field.name, {})[mapped.observation.ref] = loss
    populated: Counter[str] = Counter()
    changed = set()
    for mapped, known in previous:
        if known.state.version != mapped.observation.version:
            changed.add(mapped.observation.ref)
            populated.update([name for name, value in known.fields.items() if value not in (None, "", [])])
    for name, count in populated.items():
        stats = profile.schema.emptyings.setdefault(name, ClearedCounts())
        stats.add(count, len(changed & losses_by_field.get(name, {}).keys()), work.now)
    for name, losses_by_ref in losses_by_field.items():
        if name in profile.schema.emptyings and profile.schema.emptyings[name].by_system():
            work.context.schema_watch.suspect_refs.setdefault((*side_kind, name), set()).update(
                list(losses_by_ref)[:MAX_TRACKED_REFS]
            )
            path = next(iter(losses_by_ref.values())).at
            record_finding(work, side_kind, SchemaChange(what="lost", risk="breaking", field=name, at=path))


def had_value_in_same_version(work: UnitOfWork, mapped: MappedObservation, loss: Loss) -> bool:
    """Return whether the same version previously contained the value."""
    row = work.loaded_pair(mapped.observation.kind, mapped.observation.side, mapped.observation.ref)
    state = row.pair.side(mapped.observation.side) if row is not None else None
    return (
        state is not None
        and state.version == mapped.observation.version
        and not loss.at.startswith(f"{ADDED}.")  # a value of a referenced record has its own version
        and value_at(state.doc, loss.at) is not None
    )


def moved_paths(work: UnitOfWork, side_kind: SideKind) -> frozenset[str]:
    """Return the new paths that contain values of known fields. They must not be classified as safe."""
    return frozenset(
        finding.moved_to.removesuffix("[]")
        for finding in drift.active(work.tx)
        if finding.moved_to and _belongs_to(finding, side_kind)
    )


def _belongs_to(finding: DriftRow, side_kind: SideKind) -> bool:
    return (finding.system, finding.kind) == (side_kind[0].value, side_kind[1])


def any_has_value(work: UnitOfWork, page: list[MappedObservation], field: str) -> bool:
    """Return whether any record has a value for the field. Invalid values count, but whitespace does not."""
    key = (page[0].observation.side, page[0].observation.kind, field)
    return any(
        shows_field(work.context, key, mapped.observation.doc)
        for mapped in page
        if mapped.reading is None or mapped.reading.problems or mapped.reading.fields.get(field) is not None
    )


def shows_field(context: Context, key: tuple[Side, str, str], doc: Doc | None) -> bool:
    """Return whether a document contains a field, or the member of its rows that is in question."""
    side, kind, field = key
    member = context.schema_watch.lost_row_member(key)
    rule = next(rule for rule in context.mappings[kind].rule.fields if rule.name == field)
    paths = (member,) if member else mapped_paths(rule, side)
    return any(value_at(doc, path) is not None for path in paths)


def field_rule(work: UnitOfWork, kind: str, field: str) -> FieldRule:
    return next(rule for rule in work.context.mappings[kind].rule.fields if rule.name == field)
