"""Detect the return of a version that the clinic had replaced (rule: replaced-stays-replaced).

A restore of the clinic's database brings back records without their later changes. `find_loss` names the
change that such a record lacks, and `has_lost_deletion` detects a deleted record that is back.
"""

from medmost.domain.pair import Pair
from medmost.domain.reads import rereads
from medmost.domain.reads.rereads import Verdict
from medmost.domain.reads.restores import compare_times, has_gone_back
from medmost.domain.reasons import is_restricted
from medmost.domain.record import Side
from medmost.domain.states import Loss
from medmost.store import settings
from medmost.store.controls import safety_stops
from medmost.store.records import pairs
from medmost.store.records.indexes import suspicions
from medmost.store.records.pairs import PairRow
from medmost.sync.inbound.revisions import Assessment, assess
from medmost.sync.matching.find_pair import is_for_other_patient
from medmost.sync.pairs.context import MappedObservation
from medmost.sync.pairs.unit_of_work import UnitOfWork
from medmost.sync.pairs.working_set import WorkingSet
from medmost.sync.stops.safety_stops import VERSIONS


def find_loss(
    work: WorkingSet, row: PairRow, record: MappedObservation, assessment: Assessment
) -> Loss | None:
    """Return the most serious change that a read lacks, or None if the read may be applied as usual."""
    state = row.pair.emias
    read = assessment.read
    # A deletion undoes nothing, and a response without a time may only have arrived late.
    if record.reading is None or not read.requested_at:
        return None
    # In the ordinary case, the record is the stored version or a later one.
    if not has_gone_back(state, record.observation, record.reading):
        return None
    suspicion = row.pair.reads.suspicion
    is_accepted = suspicion is not None and suspicion.is_accepted and rereads.repeats(read, suspicion)
    adds_restriction = record.reading.restricted and not state.restricted
    is_linked = work.linked(row.patient_index) or work.linked(record.patient_index)
    # An operator has accepted this version, or applying it shows the citizen nothing.
    if is_accepted or adds_restriction or not is_linked:
        return None
    # Staff had deleted the record, and `has_lost_deletion` has found it again.
    if state.was_deleted:
        return None if _is_restore_disproved(work, row, assessment) else Loss.DELETION
    # The response is older than the stored one, or has the same content.
    if assessment.verdict not in (Verdict.SUSPECTED, Verdict.CONFIRMED):
        return None
    lacks_restriction = is_restricted(row.pair) and record.reading.strictness < state.strictness
    if lacks_restriction:
        return Loss.RESTRICTION
    if is_for_other_patient(work, row, record):
        return Loss.PATIENT
    return Loss.CORRECTION if work.context.declared_kind(row.pair.kind).source else Loss.CHANGE


def has_lost_deletion(work: UnitOfWork, record: MappedObservation) -> bool:
    """Return whether a withdrawn record is back unchanged because the clinic was probably restored.

    A system that announces every change gives an undeleted record a new version. In any other, a permission
    that has returned looks the same, so the restore needs other evidence.
    """
    observation = record.observation
    kind = work.context.declared_kind(observation.kind)
    is_clinics_own = kind.personal and observation.side is kind.source is Side.EMIAS  # such as a result
    if not (is_clinics_own and work.purpose.may_rewind):
        return False
    assessment = assess(work, record)
    row = assessment.row
    if row is None or not assessment.precedes_deletion:
        return False  # the record was not deleted, or staff have restored it in a new version
    if not (row.pair.closed or row.pair.retraction):
        return False  # its withdrawal has not been sent, so the citizen sees no change
    is_later = compare_times(row.pair.emias.modified_ms, observation.modified_ms) > 0
    if is_later or record.key_index != row.key_index:
        return False  # a new record has received the ID
    if record.reading is None or record.reading.restricted or not work.linked(record.patient_index):
        return False  # it would not be published anyway
    return is_restore_evident(work, kind.name) or _has_open_hold(work, opened_by=work.now)


def is_restore_evident(work: WorkingSet, kind: str) -> bool:
    """Return whether a deleted record that returns is held, whatever other records show."""
    announces_every_change = kind not in work.context.stated_times.kinds
    return announces_every_change or may_be_restoring(work, kind)


def _is_restore_disproved(work: WorkingSet, row: PairRow, assessment: Assessment) -> bool:
    """Return whether the holds that suggested a restore have ended early, as after the lag of a replica."""
    suspicion = row.pair.reads.suspicion
    if suspicion is None or not suspicion.is_provisional or suspicion.is_listed:
        return False  # the hold does not rest on other holds, or an operator already has its task
    if assessment.verdict is not Verdict.CONFIRMED or is_restore_evident(work, row.pair.kind):
        return False
    return not _has_open_hold(work, opened_by=suspicion.opened_at)


def may_be_restoring(work: WorkingSet, kind: str) -> bool:
    """Return whether older versions must wait for `audit --repair`, which sends the lost updates again.

    No copy can be corrected during a pause or this stop, so the wait hides nothing.
    """
    is_stopped = any((stop.code, stop.kind) == (VERSIONS, kind) for stop in safety_stops.active(work.tx))
    return is_stopped or Side.GOSUSLUGI.value in settings.paused_systems(work.tx)


def _has_open_hold(work: WorkingSet, *, opened_by: float) -> bool:
    """Return whether a record that has been held since `opened_by` or earlier still suggests a restore."""
    entries = (entry for of_kind in suspicions.due(work.tx, now=None).values() for entry in of_kind)
    ids = [entry.pair for entry in entries if entry.opened_at <= opened_by]
    for start in range(0, len(ids), pairs.READ_BATCH_SIZE):
        rows = work.context.load_pairs(work.tx, ids[start : start + pairs.READ_BATCH_SIZE])
        if any(_suggests_restore(row.pair) for row in rows.values()):
            return True
    return False


def _suggests_restore(pair: Pair) -> bool:
    """Return whether a pair has gone back. A write that no read has shown yet suggests only a replica."""
    suspicion = pair.reads.suspicion
    if suspicion is None or suspicion.lost is None or pair.reads.written_at:
        return False
    return suspicion.is_listed or not suspicion.is_provisional
