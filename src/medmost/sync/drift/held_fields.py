"""Hold and release fields that are affected by schema drift.

A held field retains its last known value and is not propagated. The other fields of the record are
synchronized as usual. A hold ends when the field returns, when its mapping changes, or when an operator
releases it.
"""

from collections.abc import Collection, Sequence

import msgspec

from medmost.domain.merge import PlannedWrite
from medmost.domain.pair import Pair
from medmost.domain.reads.pair_part import FieldKey
from medmost.domain.reasons import Reason
from medmost.domain.record import Fields, Sent, Side
from medmost.domain.states import Missing, PairState
from medmost.domain.summaries import can_mislead
from medmost.mapping.drift.classify import SchemaChange, What
from medmost.mapping.language import FieldRule, RowField
from medmost.store.controls import drift, hold_scopes
from medmost.store.controls.drift import DriftRow
from medmost.store.controls.hold_scopes import EVERY_CLINIC, HoldScope
from medmost.store.records import pairs
from medmost.store.records.indexes import missing_values
from medmost.store.records.pairs import PairRow
from medmost.store.records.reads import rechecks
from medmost.store.transaction import Transaction
from medmost.sync.commit import finish
from medmost.sync.drift import held_releases, labels
from medmost.sync.drift.hold_scopes import extend_scope, start_scope
from medmost.sync.drift.learned_schemas import load_profile
from medmost.sync.pairs.context import Context, MappedObservation
from medmost.sync.pairs.organizations.owning_clinics import owning_clinic
from medmost.sync.pairs.replan import replan
from medmost.sync.pairs.schema_profiles import SideKind
from medmost.sync.pairs.unit_of_work import UnitOfWork
from medmost.sync.pairs.working_set import WorkingSet


def record_finding(
    work: UnitOfWork, side_kind: SideKind, found: SchemaChange, clinics: Collection[str] = ()
) -> None:
    """Store a drift finding unless it is already stored.

    For a breaking finding, hold the field starting with the current page and notify operators. The hold
    covers the `clinics` that have shown the change, or all if none is named. A rename adds them to an
    existing hold.
    """
    side, kind = side_kind
    key = FieldKey(side, kind, found.field)
    breaking = found.risk == "breaking"
    if breaking and is_held(work, key):
        hold = drift.hold_of(work.tx, key)
        is_same_page = hold is not None and hold.found_at == work.now
        extend_scope(work, key, clinics if found.to or is_same_page else ())
        return
    drifted = DriftRow(
        id=0,
        system=side.value,
        kind=kind,
        field=found.field,
        at=found.at,
        what=found.what,
        risk=found.risk,
        moved_to=found.to,
        formats=",".join(found.formats),
        place=mapping_signature(work.context, kind, side, found.field),
        found_at=work.now,
    )
    if not drift.find(work.tx, drifted):
        if breaking:  # another process stored the finding first
            work.context.schema_watch.hold(side_kind, found.field)
            extend_scope(work, key, clinics)
        return
    work.add_journal_note("drift", f"{found.code} {side.value} {kind} {found.field or found.at}")
    if breaking:
        work.context.schema_watch.hold(side_kind, found.field)
        start_scope(work, key, clinics)
        work.emit_event("drift", side.value, kind, found.code)
        _remap_invalid_records(work, side_kind)


def is_held(work: UnitOfWork, key: FieldKey) -> bool:
    """Return whether a field is held. The transaction that held it in memory may have been rolled back."""
    return key.field in work.context.schema_watch.held.get(key[:2], ()) and drift.is_field_held(work.tx, *key)


def hold_field(
    work: UnitOfWork, key: FieldKey, clinics: Collection[str], path: str, new_path: str = ""
) -> None:
    """Hold a field that is lost or renamed at some clinics, and end the milder findings about it."""
    what: What = "renamed" if new_path else "lost"
    found = SchemaChange(what=what, risk="breaking", field=key.field, at=path, to=new_path)
    is_renamed_label = bool(new_path) and labels.is_label(work.context, key)
    record_finding(work, key[:2], found, {*clinics, EVERY_CLINIC} if is_renamed_label else clinics)
    if is_renamed_label:
        labels.set_unreadable(work, key, is_unreadable=True)
    if (rate := load_profile(work, key[:2]).schema.emptyings.get(key.field)) is not None:
        rate.forget_unannounced()
    milder = {(*key[:2], "new", new_path.removesuffix("[]")), (*key[:2], "empty", path)}
    ids = [row.id for row in drift.active(work.tx) if (row.system, row.kind, row.what, row.at) in milder]
    drift.end(work.tx, ids, what, work.now)
    work.context.schema_watch.to_read.add(key.side)


def warn_of_cleared_field(work: UnitOfWork, key: FieldKey, path: str) -> None:
    record_finding(work, key[:2], SchemaChange(what="empty", risk="risky", field=key.field, at=path))


def mapping_signature(context: Context, kind: str, side: Side, field: str) -> str:
    """Serialize the mapping of a field on a side. A finding ends when this value changes."""
    name, _, row_field = field.partition("[].")
    rule: RowField | None = next(
        (candidate for candidate in context.mappings[kind].rule.fields if candidate.name == name), None
    )
    if row_field and isinstance(rule, FieldRule):
        rule = next((candidate for candidate in rule.rows if candidate.name == row_field), None)
    if rule is None:
        return ""
    return msgspec.json.encode(
        [rule.location(side), rule.codes, *([rule.words] if rule.words else [])]
    ).decode()


def _remap_invalid_records(work: UnitOfWork, side_kind: SideKind) -> None:
    """Remap the records that were invalid because of the field before it was held."""
    side, kind = side_kind
    ids = pairs.ids_in_states(work.tx, [kind], [PairState.INVALID], limit=1000)
    work.load(ids)
    for id_ in ids:
        state = work.rows[id_].pair.side(side)
        if state.problems and (doc := state.doc) is not None:
            reading = work.context.mappings[kind].read(side, doc)
            adjusted = work.context.schema_watch.with_held_values(side_kind, reading, work.rows[id_])
            state.problems = adjusted.problems
            fields = work.context.stored_form(work.rows[id_].pair, side, adjusted).fields
            state.current = None if adjusted.problems else fields
            replan(work, work.rows[id_])


def apply_field_holds(context: Context, mapped: MappedObservation, row: PairRow) -> tuple[str, ...]:
    """Restore the held values in an observation of a known pair, and update its blind indexes.

    Return the held fields that have changed or may have, and whose old values would mislead the citizen.
    """
    observation = mapped.observation
    reading = mapped.reading
    side_kind = (observation.side, observation.kind)
    if reading is None:
        return ()
    kind = context.declared_kind(observation.kind)
    adjusted = context.with_held_values(observation, reading, row)
    if adjusted is not reading:
        mapped.original = mapped.original or reading
        mapped.reading = adjusted
        mapped.key_index = context.key_index(kind, adjusted.fields)
        mapped.patient_index = context.patient_index(kind, adjusted.fields) or row.patient_index
    held = context.schema_watch.held.get(side_kind, frozenset())
    held_here = context.schema_watch.held_at(side_kind, owning_clinic(row.pair))
    stored = row.pair.side(observation.side).current or reading.fields
    unread = []
    for name in sorted(held):
        value = reading.fields.get(name)
        is_restored = adjusted.fields.get(name) != value
        is_changed = stored.get(name) != value or name in row.pair.drift.unread_fields
        if is_restored or (is_changed and name in held_here):
            unread.append(name)
    return tuple(name for name in unread if kind.personal and can_mislead(kind, name))


def omitted_values(work: UnitOfWork, row: PairRow, side: Side) -> Fields:
    """Return the last known values of fields that a side no longer returns, even under a new name.

    A write that replaces the record must include these values, because the system may clear fields that the
    document omits.
    """
    side_kind = (side, row.pair.kind)
    state = row.pair.side(side)
    watch = work.context.schema_watch
    held = watch.held.get(side_kind, frozenset())
    names = row.pair.drift.retained_fields(side) - held
    if held:
        names |= {
            finding.field
            for finding in drift.active(work.tx)
            if (finding.system, finding.kind, finding.what) == (*side_kind, "lost")
        }
    last_known = state.current or {}
    return {name: last_known[name] for name in names if last_known.get(name) is not None}


def must_wait(work: WorkingSet, pair: Pair, side: Side, write: PlannedWrite | Sent) -> bool:
    """Return whether a write must wait because of a held field.

    A create would be incomplete if the field is required or has a value. If the patient field is held, the
    patient cannot be verified for any write.
    """
    if write.op == "create" and side is Side.GOSUSLUGI and labels.awaits_label(work, pair):
        return True
    context = work.context
    kind = pair.kind
    if (side, kind) not in context.schema_watch.held:
        return False
    held = context.schema_watch.held_at((side, kind), owning_clinic(pair))
    rules = (rule for rule in context.mappings[kind].rule.fields if rule.name in held)
    is_incomplete = any(rule.required or write.fields.get(rule.name) not in (None, "", []) for rule in rules)
    return (write.op == "create" and is_incomplete) or context.declared_kind(kind).patient in held


def release_fields(work: UnitOfWork, findings: Sequence[DriftRow], by: str) -> None:
    """End these findings, resume propagating their fields and reprocess the affected records."""
    drift.end(work.tx, [finding.id for finding in findings], by, work.now)
    for finding in findings:
        if finding.risk == "breaking":
            _end_hold(work, finding, has_returned=by == drift.RETURNED)
            code = f"MM-DRIFT-{finding.what.upper()}"
            if finding.found_at == work.now:  # one outlier in an otherwise valid page does not need an alert
                work.drop_event("drift", finding.system, finding.kind, code)
            else:
                work.emit_event("drift-ok", finding.system, finding.kind, code)
        work.add_journal_note(
            "drift-ended", f"{finding.system} {finding.kind} {finding.field or finding.at} {by}"
        )
    _replan_unread(work, findings)
    for finding in findings:  # use a second loop so that all holds are released first
        if finding.risk == "breaking":
            since = work.now if finding.found_at == work.now else drift.missing_since(work.tx, finding)
            held_releases.start_release(work, Side(finding.system), finding.kind, finding.field, since)


def _end_hold(work: UnitOfWork, finding: DriftRow, *, has_returned: bool = False) -> None:
    key = FieldKey(Side(finding.system), finding.kind, finding.field)
    work.context.schema_watch.release(key[:2], key.field)
    hold_scopes.delete(work.tx, finding.id)
    if finding.hides_labels:
        labels.resume_deliveries(work)
    if has_returned:  # a record that still lacks the value is judged anew
        missing_values.delete_unannounced(work.tx, key)
    missing_values.advance(work.tx, key, [*Missing], Missing.CLEARED)
    work.context.schema_watch.to_read.add(key.side)


def _replan_unread(work: UnitOfWork, findings: Sequence[DriftRow]) -> None:
    """Schedule a new plan for the records that are listed because they changed during these holds."""
    for kind in sorted({finding.kind for finding in findings if finding.risk == "breaking"}):
        rechecks.add_with_cause(work.tx, kind, Reason.UNREAD_CHANGE)


def reload_holds(tx: Transaction, context: Context) -> None:
    """Reload the held fields from the database to pick up changes made by other processes."""
    holds = [row for row in drift.active(tx) if row.risk == "breaking" and row.kind in context.mappings]
    scopes = hold_scopes.load(tx) if holds else dict[int, HoldScope]()
    held: dict[SideKind, frozenset[str]] = {}
    for finding in holds:
        side_kind = Side(finding.system), finding.kind
        held[side_kind] = held.get(side_kind, frozenset()) | {finding.field}
    context.schema_watch.scopes = {
        FieldKey(Side(finding.system), finding.kind, finding.field): scopes[finding.id] for finding in holds
    }
    context.schema_watch.held = held


def restore_holds(work: UnitOfWork) -> None:
    """Restore the field holds at startup, and end the findings whose mapping has changed."""
    resolved = []
    for finding in drift.active(work.tx):
        side = Side(finding.system)
        if (
            finding.kind in work.context.mappings
            and mapping_signature(work.context, finding.kind, side, finding.field) == finding.place
        ):
            if finding.risk == "breaking":
                key = FieldKey(side, finding.kind, finding.field)
                work.context.schema_watch.hold(key[:2], key.field)
                if finding.what == "renamed" and labels.is_label(work.context, key):
                    drift.set_hides_labels(work.tx, key, hides=True)  # the finding may predate this flag
        else:
            resolved.append(finding)
    drift.end(work.tx, [finding.id for finding in resolved], "mapping", work.now)
    for finding in resolved:
        if finding.risk == "breaking":
            _end_hold(work, finding)
            work.emit_event("drift-ok", finding.system, finding.kind, f"MM-DRIFT-{finding.what.upper()}")
    if resolved:
        _replan_unread(work, resolved)
        finish(work, ended=[f"{finding.system} {finding.kind} {finding.field}" for finding in resolved])
