"""Block the records of an erased patient until the patient is linked again (rule: erased-stays-out)."""

from __future__ import annotations

from medmost.store import erasure
from medmost.store.records import links, patients
from medmost.sync.pairs.context import MappedObservation
from medmost.sync.pairs.unit_of_work import UnitOfWork


def is_blocked_by_erasure(work: UnitOfWork, record: MappedObservation) -> bool:
    """Return whether an unpaired record belongs to an erased patient who has no active link.

    A policy with a new number is detected by its SNILS and birth date. In that case the new number is also
    marked as erased.
    """
    cipher, patient = work.context.cipher, record.patient_index
    if not cipher.has_erasures or patient is None or record.asked or work.linked(patient):
        return False
    number_erased = cipher.was_erased(patient)
    kind = work.context.kind(record.observation.kind)
    if record.reading is None or not work.context.is_person(kind):
        return number_erased
    holder_index = erasure.holder_index(cipher, record.reading.fields)
    if not number_erased and (holder_index is None or not cipher.was_erased(holder_index)):
        return False
    snils = str(record.reading.fields.get("snils"))
    if links.query_linked_patients(work.tx, patients.with_snils(work.tx, cipher, snils))():
        return False  # the patient has linked another of their policies since the erasure
    if not number_erased:
        erasure.add_erasure_markers(work.tx, cipher, [patient])
    return True
