"""The pairs that medmost still has of an erased patient, and their end (rule: erasure-keeps-protections)."""

from typing import Final

from msgspec.structs import replace

from medmost.crypto.cipher import Cipher
from medmost.domain.horizon import DAY_SECONDS
from medmost.domain.patients.erasure import booked_until
from medmost.domain.patients.identity import Person
from medmost.domain.visibility import shows_wrong_copy
from medmost.store import erasure
from medmost.store.records.pairs import PairRow
from medmost.store.records.patients import number_assignments, patients
from medmost.store.records.reads import rechecks
from medmost.sync.pairs.patients.policy_identity import person_on
from medmost.sync.pairs.working_set import WorkingSet

QUIET_SECONDS: Final = 3600.0
"""How long such a pair stays after a change, so that late responses and webhooks still find it."""


def is_erased(work: WorkingSet, patient: bytes | None) -> bool:
    """Return whether a patient was erased, and has not been linked since."""
    if patient is None or not work.context.cipher.was_erased(patient) or work.link_status(patient):
        return False
    return not patients.policies_by_number(work.tx, [patient])  # a policy outlasts a later withdrawal


def is_of_other_erased_patient(cipher: Cipher, number: bytes | None, person: Person | None) -> bool:
    """Return whether a number was erased, and this person is not known to be the erased patient."""
    if person is None or number is None or not cipher.was_erased(number):
        return False
    # ESIA can know a SNILS that was missing from the erased policy.
    indexes = (
        number_assignments.person_index(cipher, form) for form in (person, replace(person, snils=None))
    )
    return not any(index and cipher.was_erased(index) for index in indexes)


def is_held_by_other_person(work: WorkingSet, number: bytes) -> bool:
    """Return whether the link or a card of an erased number describes somebody else than its patient."""
    return any(
        is_of_other_erased_patient(work.context.cipher, number, one) for one in holders_of(work, number)
    )


def holders_of(work: WorkingSet, number: bytes) -> list[Person | None]:
    link = work.link(number)
    policies = work.open_pairs(patients.policies_by_number(work.tx, [number]).get(number, ()))
    return [link.holder if link else None, *(person_on(work.context, row) for row in policies)]


def outlasts_erasure(work: WorkingSet, row: PairRow) -> bool:
    return row.pair.ownership.erased_copy is not None or is_erased(work, row.patient_index)


def check_later(work: WorkingSet, row: PairRow) -> None:
    rechecks.add(work.tx, row.pair.id, work.now + QUIET_SECONDS)


def delete_if_finished(work: WorkingSet, row: PairRow) -> None:
    """Delete a pair whose visit is over and whose copy is not wrong. Otherwise, check it again later."""
    pair = row.pair
    kind = work.context.declared_kind(pair.kind)
    start = booked_until(pair, kind)
    if row.behind or shows_wrong_copy(pair, kind, row.state, row.behind):
        check_later(work, row)
    elif start > work.now:
        rechecks.add(work.tx, pair.id, (start // DAY_SECONDS + 1) * DAY_SECONDS)
    else:
        if row.patient_index is not None and pair.ownership.erased_copy is None:
            erasure.list_records(work.tx, work.context.cipher, row.patient_index, [pair.id])
        erasure.delete_pairs(work.tx, [pair.id])
        work.context.pending_pairs.pop([pair.id])
