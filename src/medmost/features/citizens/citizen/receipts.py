"""Receipts for withdrawn consents. They remain available until the patient's data is erased."""

from collections.abc import Iterable

import msgspec

from medmost.features.citizens.citizen.linked_cards import is_identified
from medmost.features.citizens.citizen.policies import accessible_holders
from medmost.features.citizens.links.consent_terms import WithdrawalEffects, stored_receipt
from medmost.features.citizens.links.families import is_strangers_paper
from medmost.features.citizens.links.service import masked
from medmost.i18n.names import Lang
from medmost.store.records.consents import links
from medmost.store.records.consents.links import StoredLink
from medmost.store.transaction import Transaction
from medmost.sync.pairs.context import Context
from medmost.systems.gosuslugi.policy_holders import EsiaPolicyHolder


class Receipt(msgspec.Struct, frozen=True):
    """A withdrawal with the terms that applied at the time."""

    link: StoredLink
    holder: EsiaPolicyHolder
    number: str
    consequences: dict[Lang, WithdrawalEffects]


def receipts_of(tx: Transaction, context: Context, holders: Iterable[EsiaPolicyHolder]) -> list[Receipt]:
    """Return the receipts of the citizen and their children, newest first."""
    receipts = [
        Receipt(link, holder, _number(link, holder), consequences)
        for holder in accessible_holders(tx, context, holders)
        for link in links.all_for_account(tx, context.cipher, holder.oid)
        if not is_strangers_paper(link, holder, context.ages)
        if link.state == "revoked" and (consequences := stored_receipt(tx, link)) is not None
    ]
    return sorted(receipts, key=lambda receipt: (receipt.link.revoked_at, receipt.link.id), reverse=True)


def _number(link: StoredLink, holder: EsiaPolicyHolder) -> str:
    """Mask the policy number unless it is the holder's, because a paper consent may have named another."""
    number = link.policy_number
    is_own = any(policy.number == number for policy in holder.policies) or (
        link.holder is not None and is_identified(link.holder, holder, number)
    )
    return number if is_own else masked(number)
