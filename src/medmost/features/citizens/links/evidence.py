"""Explains a suspended link without revealing any values."""

from medmost.domain.patients.identity import ATTRIBUTES, Person
from medmost.domain.record import BOTH, POLICY
from medmost.store.records import pairs
from medmost.store.records.consents import links
from medmost.store.transaction import Transaction
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.patients.policy_identity import person_at


def current_holders(tx: Transaction, context: Context, link: links.StoredLink) -> list[Person]:
    """Return the people whom the link's policies describe in both systems."""
    ids = pairs.ids_of_patient(tx, links.patient_index(context.cipher, link.policy_number), [POLICY])
    rows = pairs.by_ids(tx, context.cipher, [*ids, link.policy_pair or 0]).values()
    return [
        person
        for row in rows
        if not row.pair.closed
        for side in BOTH
        if (person := person_at(context, row, side))
    ]


def differing_attributes(tx: Transaction, context: Context, link: links.StoredLink) -> list[str]:
    """Return the attributes in which a stored policy contradicts the person who consented."""
    if link.holder is None or link.suspension is None or link.state != "active":
        return []
    people = current_holders(tx, context, link)
    return [
        name
        for name in ATTRIBUTES
        if name != "policy_number"
        and (consented := getattr(link.holder, name))
        and any((getattr(person, name) or consented).casefold() != consented.casefold() for person in people)
    ]
