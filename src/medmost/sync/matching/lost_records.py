"""Separate the records that a restore of the clinic has lost from their pairs (rule: restored-system).

With timestamps as versions, a lost visit looks deleted, and a new record with its ID looks like its next
version. Only the time of the backup, which an operator states, tells these apart.
"""

from __future__ import annotations

from collections.abc import Iterable
from enum import Enum, auto

from medmost.domain.appointments.values import stands
from medmost.domain.reassignment import same_key_except_patient
from medmost.domain.record import Side
from medmost.domain.restores import compare_times, was_entered_since
from medmost.domain.states import Hold, Presence
from medmost.store.records.pairs import PairRow
from medmost.sync.matching import restored_records
from medmost.sync.matching.find_pair import is_for_other_patient
from medmost.sync.pairs.context import MappedObservation
from medmost.sync.pairs.replan import release_key_duplicates
from medmost.sync.pairs.unit_of_work import UnitOfWork
from medmost.sync.pairs.working_set import WorkingSet


class Evidence(Enum):
    """What the clinic returns for the ID of a lost record."""

    MISSING = auto()
    REUSED = auto()  # another patient's record


def may_be_lost(work: WorkingSet, row: PairRow, since_ms: int) -> bool:
    """Return whether a backup from this time lacks the pair's record. A move creates a record too."""
    state = row.pair.emias
    kind = work.context.declared_kind(row.pair.kind)
    is_successor = kind.moved_from is not None and bool((state.doc or {}).get(kind.moved_from))
    was_moved = is_successor and (state.modified_ms or 0) >= since_ms
    return was_moved or was_entered_since(row.pair, since_ms)


def is_missing(record: MappedObservation | None) -> bool:
    """Return whether a read found nothing. A tombstone is a real deletion, so it does not count."""
    return record is None or record.observation.inferred


def find_evidence(
    work: WorkingSet, row: PairRow, record: MappedObservation | None, since_ms: int
) -> Evidence | None:
    """Return how a read shows that a record which `may_be_lost` is lost, or None if it does not."""
    pair = row.pair
    if record is not None and not is_missing(record):
        is_new = (record.observation.modified_ms or since_ms) >= since_ms
        is_reused = (
            is_new and is_for_other_patient(work, row, record) and not _is_reassigned(work, row, record)
        )
        return Evidence.REUSED if is_reused else None
    # A missing result is withdrawn as usual, because only the clinic can enter it again.
    is_booked = pair.emias.presence == Presence.HERE and pair.gosuslugi.presence == Presence.HERE
    return Evidence.MISSING if is_booked and work.context.kind(pair.kind).is_appointment else None


def _is_reassigned(work: WorkingSet, row: PairRow, record: MappedObservation) -> bool:
    """Return whether staff have only given the pair's record to another patient."""
    state = row.pair.emias
    if state.origin and state.origin == record.observation.origin:
        return True
    if state.current is None or record.reading is None:
        return record.key_index == row.key_index
    kind = work.context.declared_kind(row.pair.kind)
    return same_key_except_patient(kind, state.current, record.reading.fields)


def find_original(
    work: WorkingSet, row: PairRow, previous: Iterable[MappedObservation]
) -> MappedObservation | None:
    """Return the record under one of a lost visit's previous IDs that stands as it did before the move."""
    kind = work.context.declared_kind(row.pair.kind)
    for record in previous:
        is_standing = record.reading is not None and stands(kind, record.reading.fields)
        is_later = compare_times(row.pair.emias.modified_ms, record.observation.modified_ms) > 0
        if is_standing and not is_later and not is_for_other_patient(work, row, record):
            return record
    return None


def return_to_original(work: UnitOfWork, row: PairRow, original: MappedObservation) -> None:
    """Continue a pair with the visit that its lost record had replaced, so that the move is sent again.

    The caller must ingest `original` next.
    """
    state = row.pair.emias
    work.bind(row.pair.kind, Side.EMIAS, state.ref or "", None)
    state.ref = original.observation.ref
    row.pair.holds -= {Hold.QUARANTINED, Hold.SURPLUS}
    restored_records.rewind(work, row, original, edited=False)


def detach(work: UnitOfWork, row: PairRow) -> None:
    """Free a lost record's ID. If staff have entered the record again, its copy is matched with it."""
    row.pair.holds.discard(Hold.QUARANTINED)
    work.dirty.add(row.pair.id)
    restored_records.detach(work, row, Side.EMIAS)
    if row.key_index is not None:
        release_key_duplicates(work, row.pair.kind, row.key_index)
