"""Release the held fields that a system returns again."""

from __future__ import annotations

from medmost.domain.record import Side
from medmost.mapping.drift.lost_values import ROWS, lost_member, value_at
from medmost.mapping.language import FieldRule
from medmost.store.controls import drift
from medmost.store.controls.drift import DriftRow
from medmost.sync.drift import missing_fields
from medmost.sync.drift.held_fields import release_fields
from medmost.sync.drift.lost_values import field_rule, previous_state
from medmost.sync.pairs.context import MappedObservation
from medmost.sync.pairs.schema_profiles import SideKind
from medmost.sync.pairs.unit_of_work import UnitOfWork

RELEASE_STREAK_THRESHOLD = 3
"""Number of consecutive distinct records that must contain a held field before it is released."""
EMPTY: tuple[object, ...] = (None, "", [])


def release_returned_fields(work: UnitOfWork, side_kind: SideKind, page: list[MappedObservation]) -> None:
    """Release a held field after enough records contain it again.

    A schema change can reach records gradually, so some records may still contain the field. The records that
    lost it are therefore read again before the hold ends.
    """
    (side, kind) = side_kind
    watch = work.context.schema_watch
    stored_suspects = drift.unconfirmed_missing(work.tx, side.value, kind)
    for name in sorted(watch.held.get(side_kind, ())):
        rule = field_rule(work, kind, name)
        streak = watch.returned_refs.setdefault((side, kind, name), set())
        findings = [finding for finding in drift.active(work.tx) if _is_for_field(finding, side_kind, name)]
        path = next((finding.at for finding in findings if ROWS in finding.at), None) or _main_path(
            rule, side
        )
        if stored := stored_suspects.get(name):  # another process may have started the hold
            watch.suspect_refs.setdefault((side, kind, name), set()).update(stored)
        lost = watch.suspect_refs.get((side, kind, name), set())
        still_missing = False
        for mapped in page:
            invalid = {problem.field for problem in mapped.reading.problems} if mapped.reading else {name}
            value = mapped.reading.fields.get(name) if mapped.reading else None  # whitespace is not a value
            ref = mapped.observation.ref
            is_absent = value is None or value_at(mapped.observation.doc, path) in EMPTY
            if name not in invalid and not is_absent:
                streak.add(ref)
            elif name in invalid or ref in lost or not _never_had_value(work, mapped, name, findings):
                streak.clear()
                still_missing = still_missing or ref in lost
        if still_missing:
            streak.clear()
            watch.sample_requests.pop((side, kind, name), None)
        if len(streak) < RELEASE_STREAK_THRESHOLD:
            continue
        if lost and not lost & streak and any(finding.what in ("renamed", "lost") for finding in findings):
            watch.request_sample(side_kind, name, frozenset(lost), work.now)
            continue
        release_fields(work, findings, "returned")
        missing_fields.accept_missing(work, side_kind, name)


def _never_had_value(
    work: UnitOfWork, mapped: MappedObservation, name: str, findings: list[DriftRow]
) -> bool:
    """Return whether a known record lacked the value before too, so that it says nothing about the format."""
    known = previous_state(work, mapped)
    if known is None or mapped.reading is None:
        return False
    new_paths = [finding.moved_to.removesuffix("[]") for finding in findings if finding.moved_to]
    has_moved_value = any(value_at(mapped.observation.doc, path) not in EMPTY for path in new_paths)
    value = mapped.reading.fields.get(name)
    if any(ROWS in finding.at for finding in findings):
        return lost_member(known.fields.get(name), value) is None and not has_moved_value
    return known.fields.get(name) is None and value is None and not has_moved_value


def _main_path(rule: FieldRule, side: Side) -> str:
    place = rule.location(side)
    return "" if place is None else place.at


def _is_for_field(finding: DriftRow, side_kind: SideKind, field: str) -> bool:
    return (finding.system, finding.kind, finding.field) == (side_kind[0].value, side_kind[1], field)
