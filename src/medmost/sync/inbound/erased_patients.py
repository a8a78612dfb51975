"""Keeps records of a person out who was erased, until the person is linked again (rule: erased-stays-out)."""

from __future__ import annotations

from medmost.store import erasure
from medmost.store.records import links, patients
from medmost.sync.pairs.context import MappedObservation
from medmost.sync.pairs.unit_of_work import UnitOfWork


def is_kept_out(work: UnitOfWork, seen: MappedObservation) -> bool:
    """Tells whether a record that has no pair yet is of an erased person without a link in force.

    A policy with a new number is recognised by SNILS and birth date. Its number is marked then, too.
    """
    cipher, patient = work.context.cipher, seen.patient_index
    if not cipher.knows_erased or patient is None or seen.asked or work.linked(patient):
        return False
    known = cipher.was_erased(patient)
    kind = work.context.kind(seen.observation.kind)
    if seen.reading is None or not work.context.is_person(kind):
        return known
    holder = erasure.holder_index(cipher, seen.reading.fields)
    if not known and (holder is None or not cipher.was_erased(holder)):
        return False
    snils = str(seen.reading.fields.get("snils"))
    if links.ask_of_pairs(work.tx, patients.with_snils(work.tx, cipher, snils))():
        return False  # another policy of the same person, who has come back with the first one
    if not known:
        erasure.keep_out(work.tx, cipher, [patient])
    return True
