"""Renewal of a link by a later paper.

The link retains its ID and `consent_hash`, which identify it in the withdrawals that are reapplied after a
restore. It also retains the replaced papers, so that none of them counts as new after a withdrawal.
"""

from typing import Any

from medmost.domain.consents.consent import moscow_date
from medmost.domain.consents.consent_papers import PREVIOUS, paper_day
from medmost.domain.patients.identity import compare_with_consenter
from medmost.features.citizens.links.create import LinkRequest, stored_holder
from medmost.store.records.consents import links
from medmost.store.records.consents.links import StoredLink
from medmost.store.records.patients import patients
from medmost.store.transaction import Transaction
from medmost.sync.pairs.consents.authorization import expiry_of
from medmost.sync.pairs.context import Context


def is_later(paper: dict[str, Any], current: dict[str, Any], entered_at: float) -> bool:
    """Return whether a paper was signed after the current one. An undated one precedes `entered_at`."""
    signed = paper_day(paper)
    if signed is None or current.get("by") == "esia":
        return False
    signed_before = paper_day(current)
    return signed > signed_before if signed_before else signed >= moscow_date(entered_at)


def renewed(current: dict[str, Any], paper: dict[str, Any]) -> dict[str, Any]:
    return paper | {PREVIOUS: current}


def link_to_renew(tx: Transaction, context: Context, request: LinkRequest) -> StoredLink | None:
    """Return the link of the same account, policy and person, if its earlier paper is still in effect.

    A link whose consent has ended is replaced instead: see `is_superseded`.
    """
    now = context.clock.now()
    signed = paper_day(request.consent)
    if signed is None or signed > moscow_date(now):
        return None
    group = patients.group(tx, links.patient_index(context.cipher, request.policy_number))
    for link in links.of_patients(tx, context.cipher, group):
        if not link.is_listed_under(request.account) or expiry_of(link, context.ages, now):
            continue
        holder = request.holder or stored_holder(tx, context, request.policy_number)
        is_same = link.holder and holder and compare_with_consenter(link.holder, holder).answer == "same"
        if is_same and is_later(request.consent, link.consent, link.created_at):
            return link
    return None
