"""Paper consents for minors, whose `oid` may be the account of the child or that of a representative.

A list does not say which, and an account has one link. A child's link therefore gives way as soon as the
account turns out to be used by another person, and it moves to the child's own account when ESIA names that.
"""

import secrets
from collections.abc import Iterable
from typing import Any

from medmost.domain.consents.consent import SIGNING_DAY, AgeLimits, age
from medmost.domain.consents.consent_papers import paper_consented_at
from medmost.domain.patients.identity import Person, compare_with_consenter
from medmost.domain.values import parse
from medmost.features.citizens.links.matching import person_of_holder
from medmost.store.history import journal
from medmost.store.records.consents import links
from medmost.store.records.consents.links import StoredLink
from medmost.store.records.patients import patients
from medmost.store.transaction import Transaction, lock_exclusive
from medmost.sync.pairs.context import Context
from medmost.systems.gosuslugi.policy_holders import EsiaPolicyHolder


def is_minor(birth_date: str | None, at: float, limits: AgeLimits) -> bool:
    return birth_date is not None and 0 <= age(birth_date, at) < limits.representation_ends


def is_childs_paper(link: StoredLink, limits: AgeLimits) -> bool:
    born = link.holder.birth_date if link.holder else None
    return link.consent.get("by") != "esia" and is_minor(born, link.consented_at, limits)


def is_adults_own(link: StoredLink, paper: dict[str, Any], now: float, limits: AgeLimits) -> bool:
    """Return whether a paper states that it was signed after the representation of this link ended."""
    born = link.holder.birth_date if link.holder else None
    signed = parse.full_date(str(paper.get(SIGNING_DAY, "")))
    if born is None or signed is None or signed.isoformat() <= born or not is_childs_paper(link, limits):
        return False
    return not is_minor(born, paper_consented_at(paper, born, now), limits)


def is_for_other_person(
    tx: Transaction, context: Context, link: StoredLink, number: str, person: Person | None
) -> bool:
    """Return whether a link is certainly not about this policy, and not evidently about its holder."""
    linked, listed = (links.patient_index(context.cipher, text) for text in (link.policy_number, number))
    if link.holder is None or person is None or linked in patients.group(tx, listed):
        return False
    return compare_with_consenter(link.holder, person).answer != "same"


def placeholder_for(account: str) -> str:
    """Return a unique account name for a child whose own account is unknown."""
    return f"{account}/{secrets.token_hex(4)}"


def overrides_own_consent(tx: Transaction, context: Context, account: str, number: str) -> bool:
    """Return whether a representative's paper would undo a teenager's own decision, which `/link` forbids."""
    limits = context.ages
    group = patients.group(tx, links.patient_index(context.cipher, number))
    history = links.all_for_patients(tx, context.cipher, group)
    latest = next((link for link in reversed(history) if link.state in ("active", "revoked")), None)
    if limits.representative_access or latest is None or latest.account == account:
        return False
    born = latest.holder.birth_date if latest.holder else None
    is_own = latest.consent.get("by") == "esia" and not latest.consent.get("representative")
    return is_own and born is not None and age(born, latest.consented_at) >= limits.own_consent


def misplaced_links(
    tx: Transaction, context: Context, holders: Iterable[EsiaPolicyHolder]
) -> list[tuple[StoredLink, str]]:
    """Return the children's links that are not under the account that ESIA names, with their new accounts."""
    cipher = context.cipher
    vacated = []
    adopted = []
    for holder in holders:
        current = next(iter(links.of_accounts(tx, cipher, [holder.oid])), None)
        if current is not None:
            is_listed = any(policy.number == current.policy_number for policy in holder.policies)
            person = person_of_holder(holder, current.policy_number)
            if is_listed or not is_childs_paper(current, context.ages) or _describes(current, person):
                continue
            vacated.append((current, placeholder_for(holder.oid)))
        candidates = (
            link
            for policy in holder.policies
            if policy.verified
            for link in links.of_patients(
                tx, cipher, patients.group(tx, links.patient_index(cipher, policy.number))
            )
            if is_childs_paper(link, context.ages)
            and _describes(link, person_of_holder(holder, policy.number))
        )
        if own := next(candidates, None):
            adopted.append((own, holder.oid))
    return vacated + adopted


def move_misplaced_links(tx: Transaction, context: Context, holders: Iterable[EsiaPolicyHolder]) -> None:
    lock_exclusive(tx)
    for link, account in misplaced_links(tx, context, holders):
        move(tx, context, link, account)


def move(tx: Transaction, context: Context, link: StoredLink, account: str) -> None:
    """Store a child's link under another account. The listed account remains known as the representative."""
    link.representative = link.representative or link.account
    link.account = account
    links.save_account(tx, context.cipher, link)
    entry = {"act": "link.family", "links": [link.id]}
    journal.append(tx, context.writer, context.clock.now(), entry, [])


def _describes(link: StoredLink, person: Person) -> bool:
    return link.holder is not None and compare_with_consenter(link.holder, person).answer == "same"
