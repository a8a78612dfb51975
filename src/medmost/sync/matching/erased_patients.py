"""Block the records of an erased patient until the patient is linked again (rule: erased-stays-out)."""

from __future__ import annotations

from medmost.domain.attribution import OPEN, UNKNOWN_START
from medmost.domain.identity import person_of
from medmost.store import erasure
from medmost.store.records import erased_records, links, number_assignments, patients
from medmost.store.records.erased_records import ErasedRecordId
from medmost.sync.identity.erased import is_of_other_erased_patient
from medmost.sync.pairs.context import MappedObservation
from medmost.sync.pairs.unit_of_work import UnitOfWork


def block_if_erased(work: UnitOfWork, record: MappedObservation) -> bool:
    """Block an unpaired record of an erased patient who has no active link. Return whether it is blocked.

    A policy with a new number is detected by its SNILS and birth date. In that case the new number is also
    marked as erased. The ID of a blocked record is stored, so that a new link can read the record.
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
            erased_records.request_reads(tx, cipher, patient)
            return False
        if is_of_other_erased_patient(cipher, patient, person_of(record.reading.fields)):
            number_assignments.retain_periods(tx, cipher, patient, [(observation.side, UNKNOWN_START, OPEN)])
        if not number_erased:
            erasure.add_erasure_markers(tx, cipher, [patient])
            erased_records.mark_complete(tx, cipher, patient)
    elif not number_erased:
        return False
    erased_records.add(
        tx, cipher, patient, [ErasedRecordId(observation.kind, observation.side.value, observation.ref)]
    )
    return True
