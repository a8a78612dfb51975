"""Release the held fields that a system returns again."""

from medmost.domain.reads.pair_part import FieldKey
from medmost.domain.record import Side
from medmost.domain.states import Missing, Presence
from medmost.mapping.drift.lost_values import ROWS, lost_member, value_at
from medmost.mapping.language import FieldRule
from medmost.store.controls import drift
from medmost.store.controls.drift import DriftRow
from medmost.store.records import pairs
from medmost.store.records.indexes import missing_values
from medmost.sync.drift.clinic_evidence import clinic_of_read, clinics_by_pair
from medmost.sync.drift.held_fields import release_fields
from medmost.sync.drift.lost_values import clinics_with_value, field_rule, has_moved_value, previous_state
from medmost.sync.pairs.context import MappedObservation
from medmost.sync.pairs.organizations.owning_clinics import owning_clinic
from medmost.sync.pairs.schema_profiles import Evidence, SideKind
from medmost.sync.pairs.unit_of_work import UnitOfWork

RELEASE_STREAK_THRESHOLD = 3
"""Number of consecutive distinct records that must contain a held field before it is released."""
EMPTY: tuple[object, ...] = (None, "", [])


def release_returned_field(work: UnitOfWork, key: FieldKey, page: list[MappedObservation]) -> None:
    """Release a held field after enough records contain it again.

    A schema change can reach records gradually, so some records may still contain the field. The records that
    lost it are therefore read again before the hold ends. Only the clinics that have shown the change count.
    """
    side, kind, name = key
    side_kind = (side, kind)
    watch = work.context.schema_watch
    rule = field_rule(work, kind, name)
    evidence = watch.evidence[key]
    findings = [finding for finding in drift.active(work.tx) if _is_for_field(finding, side_kind, name)]
    path = next((finding.at for finding in findings if ROWS in finding.at), None) or _main_path(rule, side)
    lost = set(missing_values.refs(work.tx, key))
    still_missing = False
    for mapped in (mapped for mapped in page if watch.scope(key).is_witness(clinic_of_read(mapped))):
        invalid = {problem.field for problem in mapped.reading.problems} if mapped.reading else {name}
        stated = work.context.stated_fields(mapped.observation, mapped.reading) if mapped.reading else {}
        value = stated.get(name)  # neither whitespace nor medmost's own lines are a value
        ref = mapped.observation.ref
        is_absent = value is None or value_at(mapped.observation.doc, path) in EMPTY
        if name not in invalid and not is_absent:
            evidence.extend(Evidence.RETURNED, {ref: clinic_of_read(mapped)})
        elif name in invalid or ref in lost or not _never_had_value(work, mapped, name, findings):
            evidence.interrupt(Evidence.RETURNED)
            still_missing = still_missing or ref in lost
    if still_missing:
        evidence.interrupt(Evidence.RETURNED)
        missing_values.advance(work.tx, key, [Missing.MAY_BE_BACK], Missing.HELD)
    streak = set(evidence.extend(Evidence.RETURNED, {}))
    if len(streak) < RELEASE_STREAK_THRESHOLD and not (
        lost & streak and _is_back_in_all(work, key, streak, findings, page=page, path=path)
    ):
        return
    groups = [lost, *_lost_by_clinic(work, key, findings)]
    is_unconfirmed = any(refs and not refs & streak for refs in groups)
    if is_unconfirmed and any(finding.what in ("renamed", "lost") for finding in findings):
        missing_values.advance(work.tx, key, [Missing.HELD], Missing.MAY_BE_BACK)
        watch.to_read.add(side)
        return
    release_fields(work, findings, drift.RETURNED)


def _is_back_in_all(
    work: UnitOfWork,
    key: FieldKey,
    streak: set[str],
    findings: list[DriftRow],
    *,
    page: list[MappedObservation],
    path: str,
) -> bool:
    """Return whether a short streak is enough, because a small clinic may have no third record to show."""
    scope = work.context.schema_watch.scope(key)
    refs = missing_values.refs_by_pair(work.tx, key)
    clinics = clinics_by_pair(work, key, refs)
    lost = {ref for pair, ref in refs.items() if not clinics[pair] or scope.is_witness(clinics[pair])}
    if not lost or not lost <= streak:
        return False
    others = [mapped for mapped in page if not scope.is_witness(clinic_of_read(mapped))]
    are_several_back = len(lost) > 1 and all(finding.what == "lost" for finding in findings)
    return are_several_back or bool(clinics_with_value(work, others, key, path))


def _lost_by_clinic(work: UnitOfWork, key: FieldKey, findings: list[DriftRow]) -> list[set[str]]:
    """Return the IDs of the records that show the change at each clinic, if the hold covers two or three.

    A user may have cleared a value that vanished with a new version, so it need not return.
    """
    groups: dict[str, set[str]] = {name: set() for name in work.context.schema_watch.scope(key).held_clinics}
    if len(groups) <= 1:
        return []
    values = {value.pair: value for value in missing_values.of_field(work.tx, key, [*Missing])}
    for row in pairs.without_locks(work.tx, work.context.cipher, values):
        state = row.pair.side(key.side)
        is_renamed = any(has_moved_value(finding, state.doc) for finding in findings)
        if state.presence == Presence.HERE and (values[row.pair.id].edit or is_renamed):
            groups.get(owning_clinic(row.pair), set()).add(state.ref or "")
    return list(groups.values())


def _never_had_value(
    work: UnitOfWork, mapped: MappedObservation, name: str, findings: list[DriftRow]
) -> bool:
    """Return whether a known record lacked the value before too, so that it says nothing about the format."""
    known = previous_state(work, mapped)
    if known is None or mapped.reading is None:
        return False
    is_renamed = any(has_moved_value(finding, mapped.observation.doc) for finding in findings)
    value = mapped.reading.fields.get(name)
    if any(ROWS in finding.at for finding in findings):
        return lost_member(known.fields.get(name), value) is None and not is_renamed
    is_own_text = work.context.stated_fields(mapped.observation, mapped.reading).get(name) != value
    is_unchanged = known.fields.get(name) == value and (value in EMPTY or is_own_text)
    return is_unchanged and not is_renamed


def _main_path(rule: FieldRule, side: Side) -> str:
    place = rule.location(side)
    return "" if place is None else place.at


def _is_for_field(finding: DriftRow, side_kind: SideKind, field: str) -> bool:
    return (finding.system, finding.kind, finding.field) == (side_kind[0].value, side_kind[1], field)
