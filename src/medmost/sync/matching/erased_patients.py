"""Block the records of an erased patient until the patient is linked again (rule: erased-stays-out)."""

from collections.abc import Iterable

from medmost.domain.horizon import starts_at
from medmost.domain.patients.attribution import OPEN, UNKNOWN_START
from medmost.domain.patients.identity import person_of
from medmost.domain.record import Side
from medmost.store import erasure
from medmost.store.records import counterparts
from medmost.store.records.consents import links
from medmost.store.records.patients import erased_records, number_assignments, patients
from medmost.store.records.patients.erased_records import ErasedRecordId
from medmost.sync.matching.erased_sets import continue_sets, find_sets
from medmost.sync.pairs.context import MappedObservation
from medmost.sync.pairs.patients.erased_pairs import is_of_other_erased_patient
from medmost.sync.pairs.unit_of_work import UnitOfWork


def block_if_erased(work: UnitOfWork, record: MappedObservation) -> bool:
    """Block an unpaired record of an erased patient who has no active link. Return whether it is blocked.

    A policy with a new number is detected by its SNILS and birth date. In that case the new number is also
    marked as erased. The ID of a blocked record is stored, so that a new link can read the record. An
    upcoming appointment is not blocked, and is handled like any other without a link.
    """
    tx = work.tx
    cipher = work.context.cipher
    patient = record.patient_index
    if not cipher.has_erasures or patient is None or record.requested or work.linked(patient):
        return False
    observation = record.observation
    number_erased = cipher.was_erased(patient)
    if record.reading is not None and work.context.kind(observation.kind).is_policy:
        holder_index = erasure.holder_index(cipher, record.reading.fields)
        if not number_erased and (holder_index is None or not cipher.was_erased(holder_index)):
            return False
        snils = str(record.reading.fields.get("snils"))
        if links.query_linked_patients(tx, patients.with_snils(tx, cipher, snils))():
            # The patient has linked another of their policies since the erasure.
            sets = find_sets(tx, work.context, patient)
            erased_records.request_reads(tx, cipher, patient)
            continue_sets(work, patient, sets)
            return False
        if is_of_other_erased_patient(cipher, patient, person_of(record.reading.fields)):
            number_assignments.retain_periods(tx, cipher, patient, [(observation.side, UNKNOWN_START, OPEN)])
        if not number_erased and holder_index is not None:
            erasure.add_new_number(tx, cipher, patient, holder_index)
    elif not number_erased or _must_stay_true(work, record, patient):
        return False
    erased_records.add(
        tx, cipher, patient, [ErasedRecordId(observation.kind, observation.side.value, observation.ref)]
    )
    return True


def _is_upcoming(work: UnitOfWork, record: MappedObservation) -> bool:
    """Return whether a record is an appointment in the future, and the portal's record can be read."""
    kind = work.context.kind(record.observation.kind)
    if not (kind.is_appointment and kind.is_remote(Side.GOSUSLUGI)) or record.reading is None:
        return False
    return (starts_at(kind, record.reading.fields) or 0) > work.now


def _must_stay_true(work: UnitOfWork, record: MappedObservation, patient: bytes) -> bool:
    """Return whether the decision table may act on an appointment (rule: erasure-keeps-protections)."""
    observation = record.observation
    if not _is_upcoming(work, record):
        return False
    if observation.side is Side.EMIAS or counterparts.find(
        work.tx, observation.kind, observation.side, [observation.ref]
    ):
        return True
    # Without the list of IDs, which early releases did not keep, the clinic may have an older booking.
    is_new = observation.version == 1 and not observation.origin
    return is_new or erased_records.is_complete(work.tx, work.context.cipher, patient)


def recall_counterparts(work: UnitOfWork, records: Iterable[MappedObservation]) -> None:
    """Let the upcoming appointments of erased patients find the records that they were paired with."""
    cipher = work.context.cipher
    for record in records if cipher.has_erasures else ():
        patient = record.patient_index
        if patient is None or not (cipher.was_erased(patient) and _is_upcoming(work, record)):
            continue
        kind, side = record.observation.kind, record.observation.side
        known = erased_records.counterparts_of(work.tx, cipher, patient)
        for ref in filter(None, (record.observation.ref, record.moved_from)):
            counterpart = known.get((kind, side.value, ref))
            if counterpart is not None and work.alias(kind, side, ref)[0] is None:
                ids = ((kind, side.value, ref), (kind, side.other.value, counterpart.other_ref))
                counterparts.save(work.tx, {id_: known[id_] for id_ in ids if id_ in known})
