"""Paper consents, whose `oid` may be missing, mistyped or, for a minor, the account of a representative.

An account has one link. A paper link therefore gives way as soon as its account turns out to be used by
another person, and it moves to the patient's own account when ESIA names that.
"""

from collections.abc import Iterable, Iterator
from typing import Any

from msgspec.structs import replace

from medmost.domain.consents.consent import SIGNING_DAY, AgeLimits, age
from medmost.domain.consents.consent_papers import paper_consented_at
from medmost.domain.patients.identity import (
    Person,
    compare_with_consenter,
    name_key,
    same_person,
    same_person_by_identity,
)
from medmost.domain.patients.names import are_related
from medmost.domain.values import parse
from medmost.features.citizens.links.matching import person_of_holder
from medmost.store.history import journal
from medmost.store.records.consents import links
from medmost.store.records.consents.links import StoredLink
from medmost.store.records.outbox import deliveries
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
    """Return the paper links that are not under the account that ESIA names, with their new accounts."""
    vacated = []
    adopted = []
    for holder in holders:
        current = next(iter(links.of_accounts(tx, context.cipher, [holder.oid])), None)
        if current is not None:
            if not is_strangers_paper(current, holder, context.ages):
                continue
            representative = holder.oid if is_childs_paper(current, context.ages) else ""
            vacated.append((current, links.placeholder_for(representative)))
        if own := next(_papers_of(tx, context, holder), None):
            adopted.append((own, holder.oid))
    return vacated + adopted


def is_strangers_paper(link: StoredLink, holder: EsiaPolicyHolder, limits: AgeLimits) -> bool:
    """Return whether an officer has entered the holder's account on another patient's consent."""
    if link.consent.get("by") == "esia" or link.holder is None:
        return False
    answer = compare_with_consenter(link.holder, person_of_holder(holder, link.policy_number)).answer
    if any(policy.number == link.policy_number for policy in holder.policies):
        return answer == "different" and not is_childs_paper(link, limits)  # the card may have a typo
    # Only the patient has their birth date and first name, although the card may have a wrong SNILS.
    names = (name_key(name or "") for name in (link.holder.first_name, holder.first_name))
    return answer != "same" and not (link.holder.birth_date == holder.birth_date and are_related(*names))


def _papers_of(tx: Transaction, context: Context, holder: EsiaPolicyHolder) -> Iterator[StoredLink]:
    """Yield the paper links whose patient is the holder, by the evidence that linking online requires."""
    cipher = context.cipher
    for policy in (policy for policy in holder.policies if policy.verified):
        person = person_of_holder(holder, policy.number)
        for link in links.of_patients(
            tx, cipher, patients.group(tx, links.patient_index(cipher, policy.number))
        ):
            is_paper = (
                is_childs_paper(link, context.ages) if holder.child else link.consent.get("by") != "esia"
            )
            if is_paper and link.holder is not None:
                known = replace(link.holder, former=frozenset((policy.number,)))
                if same_person(known, person).answer == "same":
                    yield link
    if holder.child or not holder.snils:  # the parent has entered a child's details, so they prove nothing
        return
    for id_ in sorted(links.ids_of_policies(tx, patients.with_snils(tx, cipher, holder.snils), ())):
        found = links.by_id(tx, cipher, id_)
        if found is None or found.holder is None or found.consent.get("by") == "esia":
            continue
        if is_childs_paper(found, context.ages) and found.listed_account and not found.had_no_account:
            continue  # only a verified policy takes it from the representative's account
        person = person_of_holder(holder, found.holder.policy_number or found.policy_number)
        if same_person_by_identity(found.holder, person).answer == "same":
            yield found


def move_misplaced_links(tx: Transaction, context: Context, holders: Iterable[EsiaPolicyHolder]) -> None:
    lock_exclusive(tx)
    for link, account in misplaced_links(tx, context, holders):
        move(tx, context, link, account)


def add_account(tx: Transaction, context: Context, link: StoredLink, account: str) -> None:
    """Give a link without an account the one that an officer has entered, unless another adult has it."""
    if link.listed_account or not account:
        return
    if not links.of_accounts(tx, context.cipher, [account]):
        move(tx, context, link, account)
    elif is_childs_paper(link, context.ages):
        link.representative = account
        move(tx, context, link, links.placeholder_for(account))


def move(tx: Transaction, context: Context, link: StoredLink, account: str) -> None:
    """Store a paper link under another account. A child's listed account remains as the representative."""
    if link.listed_account and is_childs_paper(link, context.ages):
        link.representative = link.listed_account
    else:
        link.had_no_account = True
    link.account = account
    links.save_account(tx, context.cipher, link)
    numbers = patients.group(tx, links.patient_index(context.cipher, link.policy_number))
    deliveries.release_for_consent(tx, numbers)
    entry = {"act": "link.family", "links": [link.id]}
    journal.append(tx, context.writer, context.clock.now(), entry, [])
