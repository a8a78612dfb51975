"""The result of an import, and its comparison with the links as the whole list leaves them."""

from collections.abc import Sequence
from typing import Any

import msgspec

from medmost.domain.consents.consent import AGE_SUSPENSIONS, LAST_DAY, Suspension
from medmost.domain.consents.consent_papers import paper_day, papers_of, same_paper
from medmost.domain.errors import Refused
from medmost.features.citizens.links.create import LinkRequest
from medmost.features.citizens.links.row_validation import ConsentRow
from medmost.store.records.consents import links
from medmost.store.records.consents.links import StoredLink
from medmost.store.records.patients import patients
from medmost.store.transaction import Transaction
from medmost.sync.identity.link_review import SUSPENDED
from medmost.sync.pairs.consents.authorization import expiry_of
from medmost.sync.pairs.context import Context
from medmost.translation import Message
from medmost.translation import gettext as _


class ImportResult(msgspec.Struct):
    """The accumulated result of an import."""

    linked: list[int] = []
    patients: list[bytes] = []
    present: int = 0
    rejected: dict[int, Refused] = {}
    """Row number -> the reason why the row was rejected."""
    foreseen: dict[str, LinkRequest] = {}
    """In a dry run, the link request that would be applied for each account, or else each policy."""
    renewals: dict[str, LinkRequest] = {}
    """In a dry run, the latest paper that would renew a link, with the same keys."""
    policies: set[bytes] = set()
    """In a dry run, the patients who would be linked."""
    accepted: list[ConsentRow] = []
    ended: list[ConsentRow] = []
    """The rejected rows whose term has ended, or that the patient has outgrown."""
    latest: dict[str, LinkRequest] = {}
    """In a dry run, the latest accepted paper for each policy number."""
    expiries: dict[int, Suspension | None] = {}
    """In a dry run, the expiry of each link whose consent would change or be replaced."""


def links_of_rows(tx: Transaction, context: Context, rows: Sequence[ConsentRow]) -> dict[int, StoredLink]:
    """Return the link that covers the policy of each row, by row number."""
    cipher = context.cipher
    indexes = {row.row_number: links.patient_index(cipher, row.link_request.policy_number) for row in rows}
    active = links.of_patients(tx, cipher, set(indexes.values()))
    others = set(indexes.values()) - {links.patient_index(cipher, link.policy_number) for link in active}
    groups = patients.groups(tx, others) if others else {}
    active += links.of_patients(tx, cipher, set().union(*groups.values()))
    by_index = {links.patient_index(cipher, link.policy_number): link for link in active}
    return {
        number: by_index[member]
        for number, index in indexes.items()
        for member in groups.get(index, [index])
        if member in by_index
    }


def suspended_rows(
    tx: Transaction, context: Context, rows: Sequence[ConsentRow], total: ImportResult
) -> dict[int, tuple[int, Refused]]:
    """Return the link's ID and an error for each accepted row whose link sends nothing, by row number."""
    found = {}
    for number, link in links_of_rows(tx, context, rows).items():
        expiry = total.expiries.get(link.id, expiry_of(link, context.ages, context.clock.now()))
        is_lifted = link.id in total.expiries and link.suspension in AGE_SUSPENSIONS
        if suspension := expiry if is_lifted else link.suspension or expiry:
            message = _("link {id} has this consent, but is suspended: {reason}")
            error = Refused(SUSPENDED, message.format(id=link.id, reason=Message.of(suspension)))
            found[number] = (link.id, error)
    return found


def replaced_rows(
    tx: Transaction, context: Context, rows: Sequence[ConsentRow], total: ImportResult
) -> list[ConsentRow]:
    """Return the ended rows whose patient has a later consent that is in effect."""
    stored = links_of_rows(tx, context, rows)
    replaced = []
    for row in rows:
        request = row.link_request
        current = []
        link = stored.get(row.row_number)
        if link is not None and not expiry_of(link, context.ages, context.clock.now()):
            current.append(link.consent)
        if foreseen := total.latest.get(request.policy_number):
            current.append(foreseen.consent)
        if any(_replaces(consent, request.consent) for consent in current):
            replaced.append(row)
    return replaced


def _replaces(current: dict[str, Any], paper: dict[str, Any]) -> bool:
    if any(same_paper(previous, paper) for previous in papers_of(current)[1:]):
        return True
    signed = paper_day(current)
    signed_before = paper_day(paper) or paper.get(LAST_DAY)
    return signed is not None and signed_before is not None and str(signed) > str(signed_before)
