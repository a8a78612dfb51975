"""Move a record to the correct patient after its system has corrected it (rule: patient-stays).

The old pair loses the record as if it had been deleted, so a separate write deletes the copy in the other
system. The record continues in a pair of the correct patient. Stages, brakes, links and conflicts apply to
both pairs as usual.
"""

from __future__ import annotations

import msgspec

from medmost.domain.reassignment import detach_record, recreate_copy, same_key_except_patient
from medmost.domain.record import Side, SideState
from medmost.domain.states import Hold, Presence
from medmost.mapping.clinical_parts import UNMAPPED
from medmost.store.records.pairs import PairRow
from medmost.sync.double_entry import compare
from medmost.sync.inbound.find_pair import match
from medmost.sync.pairs.context import MappedObservation
from medmost.sync.pairs.replan import replan
from medmost.sync.pairs.unit_of_work import UnitOfWork

CORRECTED = "MM-PATIENT-CORRECTED"


def is_correction(work: UnitOfWork, row: PairRow, record: MappedObservation) -> bool:
    """Return whether a record with a different patient is a correction and not a mix-up.

    In a mix-up, the system returns the body of a different record: either a known record or a record with
    different identifying fields. If the two records of a pair never belonged to the same patient, an operator
    must decide which is correct.

    If an operator has reviewed and released the record (`record.identity_confirmed`), fields other than the
    patient may have been corrected too, and two records may have been swapped.
    """
    observation = record.observation
    kind = work.context.kind(record.observation.kind)
    state = row.pair.side(record.observation.side)
    if not kind.personal or record.reading is None:
        return False
    # An unmapped member holds the record, but its copy must still leave the wrong patient.
    if any(problem.reason != UNMAPPED for problem in record.reading.problems):
        return False
    ended = kind.key_released(record.reading.fields)
    rivals = [
        candidate
        for candidate in work.with_key(observation.kind, record.key_index)
        if candidate is not row and _may_own_body(candidate, observation.side, ended=ended)
    ]
    if any(candidate.pair.hold != Hold.QUARANTINED or not record.identity_confirmed for candidate in rivals):
        return False
    if state.version < 0:
        # medmost created the record for the previous patient, and it was corrected afterward.
        origin = work.context.cipher.parse_origin_id(observation.origin)
        created_by_pair = origin is not None and origin[0] == row.pair.id
        # The system moved the record and corrected it before medmost read it. It references the pair's
        # previous record.
        moved = (
            record.moved_from is not None
            and work.alias(observation.kind, observation.side, record.moved_from)[0] == row.pair.id
        )
        return (
            created_by_pair
            or moved
            or record.identity_confirmed
            or row.pair.side(observation.side.other).presence == Presence.NEVER
        )
    if record.identity_confirmed:
        return True
    if observation.version <= state.version:
        return False
    if state.current is None:  # for an unlinked patient, only the blind index of the key is stored
        return kind.patient in kind.key or row.key_index == record.key_index
    return same_key_except_patient(kind, state.current, record.reading.fields)


def _may_own_body(other: PairRow, side: Side, *, ended: bool) -> bool:
    """Return whether the observed body may belong to the record that `other` has on this side.

    `ended` means that the observed body has released its natural key, as a canceled visit releases its time
    slot. In that case `other` counts even if it has also released the key.
    """
    claims = other.key_live or other.pair.hold is not None or ended
    return claims and other.pair.side(side).presence == Presence.HERE


def reassign_record(work: UnitOfWork, row: PairRow, record: MappedObservation) -> PairRow | None:
    """Remove a corrected record from its pair, and return the pair of the correct patient.

    The caller must still store the record in the returned pair. Return None if the correct patient was
    erased.
    """
    observation, pair = record.observation, row.pair
    kind = work.context.kind(observation.kind)
    old_fields = pair.side(observation.side).current
    other = pair.side(observation.side.other)
    work.emit_event("reassigned", observation.side.value, observation.kind, CORRECTED)
    work.add_journal_note("incident", f"{CORRECTED} {observation.side.value}")
    if other.presence == Presence.HERE:
        work.count_for_brakes(observation.side, observation.kind, delete=True)
    if kind.source is observation.side.other:
        correct_row = _create_stray_pair(work, observation.kind, observation.side)
        recreate_copy(pair, observation.side)
        replan(work, row)
    else:
        detach_record(
            pair, observation.side, copied=work.context.cipher.parse_origin_id(other.origin) is not None
        )
        replan(work, row)
        compare.record_entry(
            work, row, msgspec.structs.replace(observation, doc=None), old_fields, Presence.HERE
        )
        matched_row = match(work, record, None)
        if matched_row is None:
            work.bind(observation.kind, observation.side, observation.ref, None)
            return None
        correct_row = matched_row
    correct_row.pair.side(observation.side).ref = observation.ref
    work.bind(observation.kind, observation.side, observation.ref, correct_row.pair.id)
    return correct_row


def _create_stray_pair(work: UnitOfWork, kind: str, side: Side) -> PairRow:
    """Create a pair for a copy that was assigned to the wrong patient, so that the copy is deleted."""
    stray = work.new_pair(kind)
    stray.pair.put(side.other, SideState(presence=Presence.GONE))
    stray.pair.holds.add(Hold.REASSIGNED)
    return stray
