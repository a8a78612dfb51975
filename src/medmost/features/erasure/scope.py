"""Finds all policy numbers that an erasure covers."""

from __future__ import annotations

from medmost.domain.identity import person_of, same_holder
from medmost.domain.reasons import is_held
from medmost.domain.record import POLICY
from medmost.store import erasure
from medmost.store.records import links, pairs, patients
from medmost.store.transaction import Transaction
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.replan import identifying_fields


def numbers_of_patient(tx: Transaction, context: Context, number: str) -> frozenset[bytes]:
    """Return the blind indexes of this policy number and of the same patient's other numbers.

    Policies are connected to each other only while the patient has a link. The other policies of an unlinked
    patient are therefore found here, if their SNILS, birth date and full name are the same.
    """
    cipher = context.cipher
    numbers = patients.group(tx, links.patient_index(cipher, number))
    own = [id_ for id_, kind in erasure.pairs_of(tx, numbers).items() if kind == POLICY]
    for id_, row in pairs.by_ids(tx, cipher, own).items():
        person = person_of(identifying_fields(row.pair) or {})
        candidates = set(patients.with_snils(tx, cipher, person.snils)) - set(own) if person.snils else set()
        for other in pairs.by_ids(tx, cipher, sorted(candidates)).values():
            same = same_holder(person, person_of(identifying_fields(other.pair) or {})).answer == "same"
            separated = "another" in (
                patients.relation(tx, id_, other.pair.id),
                patients.relation(tx, other.pair.id, id_),
            )
            # The records under a held policy's number may be another patient's.
            if same and not (separated or is_held(other.pair)) and other.patient_index is not None:
                numbers |= patients.group(tx, other.patient_index)
    return numbers
