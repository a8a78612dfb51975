"""What the clinic's stored cards say about a link whose number the sign-in does not list.

Such a link is no evidence of whose card it covers: a paper consent or a mistyped number may name anyone's.
"""

from msgspec.structs import replace

from medmost.domain.patients.identity import (
    Person,
    compare_with_consenter,
    person_of,
    same_person_by_identity,
)
from medmost.domain.record import Side
from medmost.features.citizens.links.matching import person_of_holder
from medmost.store.records.consents.links import StoredLink
from medmost.store.records.pairs import PairRow
from medmost.store.records.patients import patients
from medmost.sync.identity.policy_matching import ended
from medmost.sync.pairs.patients.policy_identity import person_at
from medmost.sync.pairs.working_set import WorkingSet
from medmost.systems.gosuslugi.policy_holders import EsiaPolicyHolder


def covers_only_holder(work: WorkingSet, link: StoredLink, holder: EsiaPolicyHolder) -> bool:
    """Return whether the link covers a card, and the account alone identifies the patient on each of them."""
    cards = [card for row in _policies(work, link) if (card := _person_on_card(work, row))]
    return bool(cards) and all(is_identified(card, holder, link.policy_number) for card in cards)


def is_undisputed(link: StoredLink, holder: EsiaPolicyHolder) -> bool:
    """Return whether ЕСИА itself lists no other policy for the holder, who is the person that consented."""
    if holder.through_gateway or holder.policies or link.holder is None:
        return False
    return compare_with_consenter(link.holder, person_of_holder(holder, link.policy_number)).answer == "same"


def covers_policy_in_force(work: WorkingSet, link: StoredLink) -> bool:
    return not all(map(ended, _policies(work, link)))


def is_identified(person: Person, holder: EsiaPolicyHolder, number: str) -> bool:
    """Return whether the person who has or had this unverified number is certainly the holder."""
    known = replace(person, former=frozenset((number,)))
    return same_person_by_identity(known, person_of_holder(holder, number)).answer == "same"


def _policies(work: WorkingSet, link: StoredLink) -> list[PairRow]:
    if not link.policy_pair:
        return []
    ids = {link.policy_pair, *patients.of_same_patient(work.tx, link.policy_pair)}
    work.load(ids)
    return [work.rows[id_] for id_ in ids if id_ in work.rows]


def _person_on_card(work: WorkingSet, row: PairRow) -> Person | None:
    """Return the patient in EMIAS. For a deleted card, use its last baseline."""
    baseline = row.pair.emias.baseline
    return person_at(work.context, row, Side.EMIAS) or (person_of(baseline) if baseline else None)
