"""Detects that an erased patient's policy number has passed to another patient.

A link makes medmost read the records that it skipped under the number (rule: erased-stays-out). The previous
holder's policy is no longer stored, so the new holder is compared with the erasure markers instead. They
cover the SNILS and the birth date, so a holder without a SNILS cannot be checked.
"""

from __future__ import annotations

from collections.abc import Iterable

from msgspec.structs import asdict

from medmost.crypto.cipher import Cipher
from medmost.domain.identity import Person, compare_with_consenter
from medmost.domain.kinds import POLICY
from medmost.store import erasure
from medmost.store.records import links, pairs
from medmost.sync.pairs.policy_identity import person_on
from medmost.sync.pairs.working_set import WorkingSet


def is_of_other_erased_patient(cipher: Cipher, number: bytes, person: Person | None) -> bool:
    """Return whether a number was erased for a patient who is not this person."""
    if person is None or not cipher.has_erasures or not cipher.was_erased(number):
        return False
    index = erasure.holder_index(cipher, asdict(person))
    return index is not None and not cipher.was_erased(index)


def linked_by_others(work: WorkingSet, numbers: Iterable[bytes]) -> dict[bytes, float]:
    """Return the erased numbers whose link is not the erased patient's, with the time of that link."""
    cipher, link_times = work.context.cipher, {}
    for number in sorted(filter(cipher.was_erased, numbers)) if cipher.has_erasures else ():
        status = work.link_status(number)
        link = None if status is None else links.by_id(work.tx, cipher, status.id)
        if link is not None and _is_another_patient(work, number, link):
            link_times[number] = link.created_at
    return link_times


def _is_another_patient(work: WorkingSet, number: bytes, link: links.StoredLink) -> bool:
    holder = link.holder
    if holder is None or not is_of_other_erased_patient(work.context.cipher, number, holder):
        return False
    # ESIA can know a SNILS that is missing from the policy. The erasure then left no marker for the holder.
    policies = work.context.load_pairs(work.tx, pairs.ids_of_patient(work.tx, number, [POLICY]))
    people = filter(None, (person_on(work.context, row) for row in policies.values()))
    return not any(
        person.snils is None and compare_with_consenter(holder, person).answer == "same" for person in people
    )
