"""Creation of one link from a paper or online consent. `first_links` creates the simple cases in bulk."""

from typing import Any, Final

import msgspec

from medmost.domain.consents.consent import AGE_SUSPENSIONS, Suspension
from medmost.domain.consents.consent_papers import papers_of, signing_day, without_added_keys
from medmost.domain.errors import Refused
from medmost.domain.patients.identity import Person, compare_with_consenter
from medmost.domain.record import POLICY
from medmost.domain.values.normalize import policy_number
from medmost.features.citizens.links import families
from medmost.features.citizens.links.consent_wording import is_consent, is_garbled
from medmost.store.records import pairs
from medmost.store.records.consents import links
from medmost.store.records.patients import patients
from medmost.store.transaction import Transaction
from medmost.sync.commit import finish, review_links
from medmost.sync.matching.erased_sets import continue_sets, find_sets
from medmost.sync.matching.link_extension import compare_linked, extend_account_link
from medmost.sync.pairs.consents.authorization import expiry_of, needs_account
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.indexes.clinics import index_clinics
from medmost.sync.pairs.patients.policy_identity import is_deleted, person_on
from medmost.sync.pairs.unit_of_work import UnitOfWork
from medmost.sync.rereads.patient_links import close_link
from medmost.translation import Message
from medmost.translation import gettext as _

TAKEN: Final = (
    "MM-LINK-TAKEN",
    _(
        "this policy or account is already linked: revoke the existing link first, or renew its paper "
        "consent by importing one with a later date of signing"
    ),
)

NO_CONSENT: Final = (
    "MM-LINK-CONSENT",
    _("there is no consent in effect: enter its text or the number of the paper form"),
)


class LinkRequest(msgspec.Struct, frozen=True, kw_only=True):
    """A request to link an account to a policy, with its consent. `account` is an ЕСИА OID, or empty."""

    account: str
    policy_number: str
    consent: dict[str, Any]
    consent_hash: str
    proven: bool = False
    """The account is verified as the holder's, so it replaces a previous account's link to the same policy.
    """
    holder: Person | None = None
    """The patient as just verified. Without it, the link takes the person from the stored policy."""
    birth_date_checked: bool = False


class NewLink(msgspec.Struct, frozen=True):
    """The ID of a new link and the IDs of the links that it replaced."""

    id: int
    ended: list[int]
    extended: bool = False
    """The account's existing link covers the policy now, and retains its own consent."""


def open_link(tx: Transaction, context: Context, link_request: LinkRequest) -> NewLink:
    """Create a link. The caller must journal it in the same transaction.

    Raises Refused with MM-LINK-POLICY or MM-LINK-ACCOUNT for an invalid number, MM-LINK-CONSENT if there is
    no consent, and MM-LINK-TAKEN if the policy or account is already linked.
    """
    validate_link_request(link_request)
    now = context.clock.now()
    holder = link_request.holder or stored_holder(tx, context, link_request.policy_number)
    _reject_stale_consent(tx, context, link_request, holder)
    birth_date = holder.birth_date if holder else None
    is_child = not link_request.proven and families.is_minor(birth_date, now, context.ages)
    if is_child:
        reject_override(tx, context, link_request)
    relatives, current = existing_for(tx, context, link_request, holder, is_child=is_child)
    ended = [link.id for link in current if is_superseded(tx, context, link, link_request)]
    if ended and any(
        families.is_for_other_person(tx, context, link, link_request.policy_number, holder)
        for link in current
        if link.id not in ended and not link_request.proven
    ):
        raise rejection(*TAKEN)  # ending a link first would make the corrected row look outdated
    for link_id in ended:
        close_link(tx, context, link_id, "link.add", is_replaced=True)
    account = link_request.account or links.placeholder_for()
    representative = None
    for link in relatives:
        if is_child:
            account, representative = links.placeholder_for(link_request.account), link_request.account
        elif families.is_childs_paper(link, context.ages):
            families.move(tx, context, link, links.placeholder_for(link.account))
        else:  # one of two papers has a mistyped account, and its owner's sign-in shows which
            account = links.placeholder_for()
    present = extend_account_link(
        tx, context, account, link_request.policy_number, proven=link_request.proven
    )
    if present is not None:
        return NewLink(present, [], extended=True)
    ended += _revoke_previous_accounts(tx, context, link_request, now) if link_request.proven else []
    patient = links.patient_index(context.cipher, link_request.policy_number)
    sets = find_sets(tx, context, patient)
    id_ = links.add(
        tx,
        context.cipher,
        account=account,
        policy_number=link_request.policy_number,
        consent=link_request.consent,
        consent_hash=link_request.consent_hash,
        at=now,
        holder=holder,
        representative=representative,
    )
    if id_ is None:
        raise rejection(*TAKEN)
    if sets:
        work = UnitOfWork(tx, context, "read")
        continue_sets(work, patient, sets)
        finish(work)
    review_links(tx, context, [id_])
    compare_linked(tx, context, patient, chosen=link_request.proven)
    policies = pairs.by_ids(tx, context.cipher, pairs.ids_of_patient(tx, patient, ["policy"]))
    index_clinics(tx, policies.values())
    return NewLink(id_, ended)


def existing_for(
    tx: Transaction, context: Context, request: LinkRequest, holder: Person | None, *, is_child: bool
) -> tuple[list[links.StoredLink], list[links.StoredLink]]:
    """Return the account's link if the request can coexist with it, and the links that stand in its way."""
    cipher = context.cipher
    number = request.policy_number
    holder = holder or stored_holder(tx, context, number)
    by_account = links.of_accounts(tx, cipher, [request.account])
    may_omit_account = not (request.proven or needs_account(context))
    relatives = [
        link
        for link in by_account
        if is_child
        or families.is_childs_paper(link, context.ages)
        or (may_omit_account and link.consent.get("by") != "esia")
        if families.is_for_other_person(tx, context, link, number, holder)
    ]
    by_policy = links.of_patients(tx, cipher, patients.group(tx, links.patient_index(cipher, number)))
    current = {link.id: link for link in (*by_account, *by_policy) if link not in relatives}
    return relatives, list(current.values())


def reject_override(tx: Transaction, context: Context, request: LinkRequest) -> None:
    if families.overrides_own_consent(tx, context, request.account, request.policy_number):
        message = _(
            "this teenager has given or withdrawn their own consent, which a representative cannot replace"
        )
        raise rejection("MM-LINK-AGE", message, "oid")


def rejection(code: str, message: Message, field: str | None = None) -> Refused:
    """Return a link rejection. `field` is the input that must be corrected."""
    return Refused(code, message, field=field)


def validate_link_request(link_request: LinkRequest) -> None:
    """Validate the policy number, account and consent. Raises the same errors as `open_link`."""
    policy = link_request.policy_number
    oid = link_request.account
    if policy_number(policy) != policy:
        raise rejection(
            "MM-LINK-POLICY",
            _("a policy number must have 16 digits, or 9 for a temporary certificate"),
            "policy_number",
        )
    if oid and not (oid.isascii() and oid.isdigit()):
        raise rejection("MM-LINK-ACCOUNT", _("an ESIA account number must contain only digits"), "oid")
    if is_garbled(link_request.consent):
        raise rejection(
            "MM-LINK-CONSENT",
            _(
                "the consent is garbled by a wrong encoding, or has a letter that is neither Russian nor "
                "Latin: correct the text, or save the list as .xlsx"
            ),
            "consent",
        )
    if not is_consent(link_request.consent):
        raise rejection(*NO_CONSENT, "consent")


def _revoke_previous_accounts(
    tx: Transaction, context: Context, request: LinkRequest, now: float
) -> list[int]:
    """Revoke the links of the holder's previous accounts to this policy, without erasing any data."""
    group = patients.group(tx, links.patient_index(context.cipher, request.policy_number))
    previous_ids = [
        link.id for link in links.of_patients(tx, context.cipher, group) if link.account != request.account
    ]
    for id_ in previous_ids:
        links.revoke(tx, id_, now)
    return previous_ids


def stored_holder(tx: Transaction, context: Context, number: str) -> Person | None:
    ids = pairs.ids_of_patient(tx, links.patient_index(context.cipher, number), [POLICY])
    rows = [row for row in context.load_pairs(tx, ids).values() if not is_deleted(row)]
    return person_on(context, rows[0]) if rows else None


def _reject_stale_consent(
    tx: Transaction, context: Context, request: LinkRequest, holder: Person | None
) -> None:
    """Reject an old list that is imported again after the account's policy number went to another patient."""
    if request.proven or request.birth_date_checked or holder is None:
        return
    for link in links.all_for_account(tx, context.cipher, request.account):
        if (
            link.holder is not None
            and request.policy_number in (link.policy_number, *link.previous_numbers)
            and compare_with_consenter(link.holder, holder).answer != "same"
        ):
            raise rejection(
                "MM-LINK-PERSON",
                _("this account was linked to another person with this policy number: enter the birth date"),
                "birth_date",
            )


def is_superseded(
    tx: Transaction, context: Context, link: links.StoredLink, link_request: LinkRequest
) -> bool:
    """Return whether a new consent replaces a suspended link of the same account.

    A citizen who has just been verified replaces a link whose identity is in doubt. A paper consent replaces
    only one that its term or the patient's age has invalidated, and only if it is a different paper. That
    also applies to a child's link under another account, which may be a representative's. An older paper
    of the same account does not extend the term that the patient chose later.
    """
    if link.suspension is Suspension.DECEASED:
        return False
    suspension = expiry_of(link, context.ages, context.clock.now()) or link.suspension
    is_listed = not link_request.proven and link.is_listed_under(link_request.account)
    is_same_account = is_listed or link.account == link_request.account
    if suspension is None or not (is_same_account or families.is_childs_paper(link, context.ages)):
        return False
    if link_request.proven and is_same_account:
        return suspension is not Suspension.POLICY_HELD
    signed = signing_day(link_request.consent)
    is_older = signed is not None and signed < (signing_day(link.consent) or signed)
    if is_older and is_listed:
        return False
    group = patients.group(tx, links.patient_index(context.cipher, link.policy_number))
    same_policy = links.patient_index(context.cipher, link_request.policy_number) in group
    return suspension in AGE_SUSPENSIONS and same_policy and not has_paper(context, link, link_request)


def has_paper(context: Context, link: links.StoredLink, request: LinkRequest) -> bool:
    """Return whether a link was created or renewed with the text of this request.

    An adult's own paper is never the representative's, even if it has the same text.
    """
    if families.is_adults_own(link, request.consent, context.clock.now(), context.ages):
        return False
    renewals = map(without_added_keys, papers_of(link.consent)[:-1])
    return link.consent_hash == request.consent_hash or without_added_keys(request.consent) in renewals
