"""Verification that the owner of a Gosuslugi account is the holder of a policy in EMIAS.

The policy number, the birth date and one more identifier must match, according to `domain.patients.identity`.
The reasons for a mismatch must not be disclosed, because they would help an attacker guess the details.
"""

from itertools import combinations

from medmost.domain.patients.identity import (
    IdentityVerdict,
    Person,
    person_of,
    same_person,
    same_person_by_identity,
)
from medmost.domain.record import POLICY, Fields, Side
from medmost.domain.states import PairState
from medmost.store.database import Database
from medmost.store.records import pairs
from medmost.store.records.consents import links
from medmost.store.records.patients import patients
from medmost.store.transaction import Transaction
from medmost.sync.pairs.context import Context
from medmost.systems.contract import System
from medmost.systems.gosuslugi.policy_holders import EsiaPolicyHolder


async def policy_at(context: Context, database: Database, system: System, number: str) -> Fields | None:
    """Fetch a policy by its current or previous number. Return None unless exactly one person has it."""
    return card_of_one_person(await cards_at(context, database, system, number))


def card_of_one_person(cards: list[Fields]) -> Fields | None:
    """Return the most useful of one person's cards, or None if they may describe several people."""
    if any(same_person(a, b).answer != "same" for a, b in combinations(map(person_of, cards), 2)):
        return None
    return max(
        cards, key=lambda card: (card.get("status") != "closed", bool(card.get("snils"))), default=None
    )


async def cards_at(context: Context, database: Database, system: System, number: str) -> list[Fields]:
    """Fetch the cards that have or had a policy number.

    A card that was merged into another of the matching cards does not count, unless it is another person's.
    Errors from the `System` are propagated.
    """
    mapping = context.mappings[POLICY]
    natural = mapping.write(system.side, {"policy_number": number}, None)
    found = [record for record in await system.find(POLICY, natural=natural) if not record.gone]
    if not found:
        for ref in await database.read(lambda tx: _known_refs(tx, context, system.side, number)):
            observation = await system.read(POLICY, ref)
            found += [observation] if observation is not None and not observation.gone else []
    docs = {record.ref: record.doc for record in found if record.doc is not None}
    cards = {ref: mapping.read(system.side, doc).fields for ref, doc in docs.items()}

    def is_merged(ref: str) -> bool:
        survivor = str(docs[ref].get(mapping.kind.moved_to or "", ""))
        if survivor == ref or survivor not in cards:
            return False
        return same_person(person_of(cards[ref]), person_of(cards[survivor])).answer != "different"

    return [card for ref, card in cards.items() if not is_merged(ref)]


def person_of_holder(holder: EsiaPolicyHolder, number: str) -> Person:
    return Person(
        policy_number=number,
        birth_date=holder.birth_date,
        snils=holder.snils,
        last_name=holder.last_name,
        first_name=holder.first_name,
        patronymic=holder.patronymic,
        sex=holder.sex,
    )


def matches(fields: Fields | None, holder: Person) -> IdentityVerdict:
    """Return `same` only if the policy is certainly the holder's, under its current or previous number."""
    if fields is None or holder.policy_number is None:
        return IdentityVerdict("ambiguous", ("policy",))
    return same_person(person_of(fields, former=(holder.policy_number,)), holder)


def matches_by_identity(fields: Fields | None, holder: Person) -> IdentityVerdict:
    """Like `matches`, for a policy number that ЕСИА has not verified."""
    if fields is None or holder.policy_number is None:
        return IdentityVerdict("ambiguous", ("policy",))
    return same_person_by_identity(person_of(fields, former=(holder.policy_number,)), holder)


def _known_refs(tx: Transaction, context: Context, side: Side, number: str) -> list[str]:
    """Return the references of the stored policies that have or had this number."""
    group = patients.group(tx, links.patient_index(context.cipher, number))
    ids = [id_ for patient in sorted(group) for id_ in pairs.ids_of_patient(tx, patient, (POLICY,))]
    rows = context.load_pairs(tx, ids).values()
    return [ref for row in rows if row.state != PairState.CLOSED and (ref := row.pair.side(side).ref)]
