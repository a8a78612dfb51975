"""Separate the records that a restore of the clinic has lost from their pairs (rule: restored-system).

With timestamps as versions, a lost visit looks deleted, and a new record with its ID looks like its next
version. Only the time of the backup, which an operator states, tells these apart.
"""

from enum import Enum, auto

from medmost.domain.patients.reassignment import same_key_except_patient
from medmost.domain.reads.restores import was_entered_since
from medmost.domain.record import Side
from medmost.domain.states import Hold, Presence
from medmost.store.records import refs
from medmost.store.records.pairs import PairRow
from medmost.sync.matching import restored_records
from medmost.sync.matching.find_pair import is_for_other_patient
from medmost.sync.pairs.context import MappedObservation
from medmost.sync.pairs.replan import replan
from medmost.sync.pairs.unit_of_work import UnitOfWork
from medmost.sync.pairs.working_set import WorkingSet


class Evidence(Enum):
    """What the clinic returns for the ID of a lost record."""

    MISSING = auto()
    REUSED = auto()  # a new record


def may_be_lost(work: WorkingSet, row: PairRow, since_ms: int) -> bool:
    """Return whether a backup from this time may lack the pair's record. A move creates a record too."""
    pair = row.pair
    state = pair.emias
    if pair.is_policy:  # a card with an older record is in the backup, and must not pass it to a stranger
        is_quarantined = Hold.QUARANTINED in pair.holds and state.mismatched
        numbers = work.group(row.patient_index) if is_quarantined and row.patient_index else ()
        records = [record.pair for record in work.personal_records(numbers) if record.pair.emias.ref]
        is_new = (state.modified_ms or 0) >= since_ms
        return bool(numbers) and is_new and all(was_entered_since(record, since_ms) for record in records)
    if state.ref is None:
        return has_returned_original(work, row)
    kind = work.context.declared_kind(pair.kind)
    is_successor = kind.moved_from is not None and bool((state.doc or {}).get(kind.moved_from))
    was_moved = is_successor and (state.modified_ms or 0) >= since_ms
    return was_moved or was_entered_since(pair, since_ms)


def has_returned_original(work: WorkingSet, row: PairRow) -> bool:
    """Return whether a visit is held only because one of the clinic's previous records was seen again."""
    if Hold.SURPLUS not in row.pair.holds or not work.context.kind(row.pair.kind).is_appointment:
        return False
    copies, visits = (refs.of_pair(work.tx, row.pair.id, side.value) for side in (Side.GOSUSLUGI, Side.EMIAS))
    return len(copies) == 1 and any(ref != row.pair.emias.ref for ref in visits)


def is_missing(record: MappedObservation | None) -> bool:
    """Return whether a read found nothing. A tombstone is a real deletion, so it does not count."""
    return record is None or record.observation.inferred


def find_evidence(
    work: WorkingSet, row: PairRow, record: MappedObservation | None, since_ms: int, *, has_original: bool
) -> Evidence | None:
    """Return how a read shows that a record which `may_be_lost` is lost, or None if it does not."""
    pair = row.pair
    if record is None or is_missing(record):
        # A missing result is withdrawn as usual, because only the clinic can enter it again.
        is_shown = pair.emias.presence != Presence.GONE and pair.gosuslugi.presence == Presence.HERE
        return Evidence.MISSING if is_shown and work.context.kind(pair.kind).is_appointment else None
    if record.reading is None or (record.observation.modified_ms or since_ms) < since_ms:
        return None
    if pair.is_policy:
        is_reused = record.patient_index is not None and not work.same_patient(
            row.patient_index, record.patient_index
        )
    elif is_for_other_patient(work, row, record):
        is_reused = not _is_reassigned(work, row, record)
    else:  # staff have repeated a move, and the new successor has the same ID
        is_reused = has_returned_original(work, row) and not has_original
    return Evidence.REUSED if is_reused else None


def _is_reassigned(work: WorkingSet, row: PairRow, record: MappedObservation) -> bool:
    """Return whether staff have only given the pair's record to another patient."""
    state = row.pair.emias
    if state.origin and state.origin == record.observation.origin:
        return True
    if state.current is None or record.reading is None:
        return record.key_index == row.key_index
    kind = work.context.declared_kind(row.pair.kind)
    return same_key_except_patient(kind, state.current, record.reading.fields)


def detach(work: UnitOfWork, row: PairRow) -> None:
    """Free a lost record's ID, and end the holds that the restore has caused."""
    pair = row.pair
    if has_returned_original(work, row):
        pair.holds.discard(Hold.SURPLUS)
    pair.holds.discard(Hold.QUARANTINED)
    if pair.emias.ref is not None:
        restored_records.detach(work, row, Side.EMIAS)
    elif not restored_records.adopt_entered_again(work, row, Side.EMIAS):
        replan(work, row)
    if pair.emias.presence == Presence.GONE:
        replan(work, row)
