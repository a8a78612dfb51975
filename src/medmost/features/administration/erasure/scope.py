"""Finds all policy numbers that an erasure covers."""

from collections.abc import Iterator
from typing import NamedTuple

from msgspec.structs import replace

from medmost.domain.patients.identity import same_holder
from medmost.domain.reasons import is_held
from medmost.domain.record import POLICY
from medmost.store.records import pairs
from medmost.store.records.consents import links
from medmost.store.records.pairs import PairRow
from medmost.store.records.patients import patients
from medmost.store.transaction import Transaction
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.patients.policy_identity import person_on


class Scope(NamedTuple):
    """The blind indexes of a patient's numbers, and the deleted cards whose numbers others have too.

    `remaining_cards` have the patient's SNILS, but are not erased because they may be another person's.
    """

    numbers: frozenset[bytes]
    deleted_cards: list[int]
    remaining_cards: list[int]


def scope_of(tx: Transaction, context: Context, number: str) -> Scope:
    """Return this policy number and the same patient's other numbers.

    Policies are connected to each other only while the patient has a link. The other policies of an unlinked
    patient are therefore found here, if their SNILS, birth date, first name and patronymic are the same.
    """
    numbers = patients.group(tx, links.patient_index(context.cipher, number))
    own = _cards(tx, context, numbers)
    deleted_cards = set()
    candidates: dict[int, bytes | None] = {}
    # A deleted card may be that of the number's previous holder.
    for card in [row for row in own if not row.pair.closed] or own[-1:]:
        for other in _other_cards(tx, context, card):
            candidates[other.pair.id] = index = other.patient_index
            if index is None or index in numbers or not _has_same_holder(context, card, other):
                continue
            group = patients.group(tx, index)
            sharing = _cards(tx, context, group) if other.pair.closed else []
            # The records under a held policy's number may be another patient's.
            if not is_held(other.pair) and all(_has_same_holder(context, card, row) for row in sharing):
                numbers |= group
            elif other.pair.closed:
                deleted_cards.add(other.pair.id)
    remaining = {id_ for id_, index in candidates.items() if index not in numbers} - deleted_cards
    return Scope(numbers, sorted(deleted_cards), sorted(remaining))


def _cards(tx: Transaction, context: Context, numbers: frozenset[bytes]) -> list[PairRow]:
    """Return the policies under these numbers that describe a person, oldest first."""
    rows = pairs.by_ids(tx, context.cipher, pairs.ids_of_patients(tx, numbers, [POLICY]))
    return [rows[id_] for id_ in sorted(rows) if person_on(context, rows[id_])]


def _other_cards(tx: Transaction, context: Context, card: PairRow) -> Iterator[PairRow]:
    """Yield the policies with the same SNILS, unless an operator has found that they are another person's."""
    person = person_on(context, card)
    ids = patients.with_snils(tx, context.cipher, person.snils) if person and person.snils else []
    for id_, other in pairs.by_ids(tx, context.cipher, set(ids) - {card.pair.id}).items():
        relations = (patients.relation(tx, card.pair.id, id_), patients.relation(tx, id_, card.pair.id))
        if "another" not in relations:
            yield other


def _has_same_holder(context: Context, card: PairRow, other: PairRow) -> bool:
    first = person_on(context, card)
    second = person_on(context, other)
    if first is None or second is None:
        return False
    # As under one policy number, a new last name alone does not make another person.
    return same_holder(replace(first, last_name=second.last_name), second).answer == "same"
