"""The «Мои полисы» list: the policies of the logged-in citizen and their children, with their link status."""

from collections.abc import Iterable, Iterator, Sequence
from itertools import chain

import msgspec
from msgspec.structs import replace

from medmost.domain.consents.consent import Suspension, age
from medmost.domain.patients.identity import Person
from medmost.domain.states import PairState
from medmost.features.citizens.citizen.linked_cards import (
    covers_only_holder,
    covers_policy_in_force,
    is_undisputed,
)
from medmost.features.citizens.links.matching import person_of_holder
from medmost.store.records import pair_queries
from medmost.store.records.consents import links
from medmost.store.records.consents.links import StoredLink
from medmost.store.transaction import Transaction
from medmost.sync.matching.link_extension import can_extend_account_link
from medmost.sync.pairs.consents.authorization import Access, authorize, expiry_of
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.working_set import WorkingSet
from medmost.sync.rereads.patient_links import personal_kinds
from medmost.systems.gosuslugi.policy_holders import EsiaPolicyHolder, Policy


class PolicyChoice(msgspec.Struct, frozen=True, kw_only=True):
    """A policy on the page. Addresses refer to it by its position, `at`, and forms by its `id`."""

    at: int = 0
    id: str = ""
    number: str  # empty if the citizen must type it
    insurer: str
    holder: EsiaPolicyHolder
    verified: bool  # ЕСИА has verified the number
    link: StoredLink | None  # the active link, under any current or previous number
    other: bool = False  # the holder has linked a different policy
    of_age: bool = True  # the holder's age permits this account to consent
    obstacle: str = ""
    """Why nothing is sent or shown, or why this account cannot consent: a key of `POLICY_HELP_LABELS`."""
    concealed: bool = False  # the link may cover another person's card, so it can only be withdrawn
    represented: bool = False  # a representative gave the link's consent
    progress: tuple[int, int] | None = None  # the records read and their total, while the history is loading


def choices_of(tx: Transaction, context: Context, holders: Iterable[EsiaPolicyHolder]) -> list[PolicyChoice]:
    """Return the holders' policies in ЕСИА order. A policy with several numbers is listed only once.

    A citizen without a policy gets a choice without a number, which they can type. Their link takes its
    place later, and any further choice of theirs comes last, so the addresses on an open page
    still refer to the same people.
    """
    work = WorkingSet(tx, context)
    choices: list[PolicyChoice] = []
    further: list[PolicyChoice] = []
    for holder in holders:
        link = _account_link(work, holder)
        policies = [
            replace(policy, number=_current_number(work, policy.number, link)) for policy in holder.policies
        ]
        own = list(_choices(work, holder, policies, link))
        if link is not None and not any(choice.link for choice in own) and not (holder.child and own):
            (further if own else own).append(_unlisted_choice(work, holder, link))
        if may_type_number(holder) and not any(_is_settled(work, choice) for choice in own):
            (further if own else own).append(_blank_choice(work, holder))
        choices += own
    return [
        replace(choice, at=at, id=_id(context, choice.holder, choice.number))
        for at, choice in enumerate((*choices, *further))
    ]


def find_choice(context: Context, choices: Sequence[PolicyChoice], target: int | str) -> PolicyChoice | None:
    """Return the choice at a position or with an ID.

    An ID outlasts a change of the linked number. That of a blank choice leads to the typed number's link.
    """
    if isinstance(target, int):
        return next((choice for choice in choices if choice.at == target), None)
    found = chain(
        (choice for choice in choices if choice.id == target),
        (
            choice
            for choice in choices
            if choice.link and is_id_of(context, target, choice.holder, choice.link)
        ),
        (choice for choice in choices if target == _id(context, choice.holder, "")),
    )
    return next(found, None)


def is_id_of(context: Context, id_: int | str, holder: EsiaPolicyHolder, link: StoredLink) -> bool:
    """Return whether a choice's ID denotes a number that the link covers or has covered."""
    return any(id_ == _id(context, holder, number) for number in (link.policy_number, *link.previous_numbers))


def _id(context: Context, holder: EsiaPolicyHolder, number: str) -> str:
    return context.cipher.blind("policy choice", f"{holder.oid} {number}").hex()


def typed_choice(tx: Transaction, context: Context, holder: EsiaPolicyHolder, number: str) -> PolicyChoice:
    """Return the choice for a typed number. Call this only after the clinic's card has matched the holder."""
    work = WorkingSet(tx, context)
    return next(_choices(work, holder, [Policy(number=number, verified=False)], _account_link(work, holder)))


def may_type_number(holder: EsiaPolicyHolder) -> bool:
    return not holder.child and not holder.policies


def _account_link(work: WorkingSet, holder: EsiaPolicyHolder) -> StoredLink | None:
    """Return the holder's active link, unless it is a child's own, which is private."""
    link = next(iter(links.of_accounts(work.tx, work.context.cipher, [holder.oid])), None)
    if link is None or not (holder.child and consent_barrier(work, holder)):
        return link
    has_ended = not _is_own_consent(work, link, holder) and expiry_of(link, work.context.ages, work.now)
    return link if has_ended else None


def _choices(
    work: WorkingSet, holder: EsiaPolicyHolder, policies: Iterable[Policy], account_link: StoredLink | None
) -> Iterator[PolicyChoice]:
    context = work.context
    barrier = consent_barrier(work, holder)
    listed = set[bytes]()
    for policy in policies:
        number = policy.number
        index = links.patient_index(context.cipher, number)
        if index in listed:
            continue
        viewer = person_of_holder(holder, number)
        group = work.group(index)
        listed |= group
        link = (
            account_link
            if account_link and links.patient_index(context.cipher, account_link.policy_number) in group
            else None
        )
        yield PolicyChoice(
            number=number,
            insurer=policy.insurer,
            holder=holder,
            verified=policy.verified,
            link=link,
            other=account_link is not None
            and link is None
            and account_link.suspension is None
            and not can_extend_account_link(work.tx, context, holder.oid, number),
            of_age=not barrier,
            obstacle=barrier if link is None else _obstacle(work, number, link, viewer),
            represented=link is not None and not _is_own_consent(work, link, holder),
            progress=None if link is None else _progress(work, group),
        )


def _unlisted_choice(work: WorkingSet, holder: EsiaPolicyHolder, link: StoredLink) -> PolicyChoice:
    """Return the choice for a link whose number the sign-in does not list, so that it can be withdrawn.

    The number is unverified. If ЕСИА lists or may list another one, the records are shown only if the account
    alone identifies the patient.
    """
    number = link.policy_number
    choice = next(_choices(work, holder, [Policy(number=number, verified=False)], link))
    if not (is_undisputed(link, holder) or covers_only_holder(work, link, holder)):
        obstacle = _obstacle(work, number, link, None) or "unmatched"
        return replace(choice, concealed=True, obstacle=obstacle, progress=None)
    # A representative cannot type a number, and needs a verified one to renew their consent.
    return replace(choice, verified=holder.child and choice.represented)


def _is_settled(work: WorkingSet, choice: PolicyChoice) -> bool:
    """Return whether the citizen has a usable link to a policy in force, or is too young to make one."""
    is_usable = choice.link is not None and not choice.obstacle and covers_policy_in_force(work, choice.link)
    return is_usable or not choice.of_age


def _blank_choice(work: WorkingSet, holder: EsiaPolicyHolder) -> PolicyChoice:
    barrier = consent_barrier(work, holder)
    return PolicyChoice(
        number="", insurer="", holder=holder, verified=False, link=None, of_age=not barrier, obstacle=barrier
    )


def _progress(work: WorkingSet, numbers: frozenset[bytes]) -> tuple[int, int] | None:
    """Return how many of a linked patient's records were read and their total, or None if all were read."""
    kinds = personal_kinds(work.context)
    rows = pair_queries.kinds_and_states(work.tx, sorted(numbers))
    read = [
        state != PairState.NO_CONSENT for kind, state in rows if kind in kinds and state != PairState.CLOSED
    ]
    return None if all(read) else (sum(read), len(read))


def consent_barrier(work: WorkingSet, holder: EsiaPolicyHolder) -> str:
    """Return why the logged-in account cannot consent for a policy holder, or an empty string."""
    if holder.birth_date is None:
        return ""  # the identity check rejects an account without a birth date
    years = age(holder.birth_date, work.now)
    limits = work.context.ages
    if not holder.child:
        return "too_young" if years < limits.own_consent else ""
    if years >= limits.representation_ends:
        return "adult"
    if limits.representative_access:
        return ""
    # A withdrawn consent counts too, so that a parent cannot undo the withdrawal.
    history = links.all_for_account(work.tx, work.context.cipher, holder.oid)
    latest = next((link for link in reversed(history) if link.state in ("active", "revoked")), None)
    return "own_consent" if latest is not None and _is_own_consent(work, latest, holder) else ""


def accessible_holders(
    tx: Transaction, context: Context, holders: Iterable[EsiaPolicyHolder]
) -> list[EsiaPolicyHolder]:
    """Return the citizen and those of their children whom they still represent."""
    work = WorkingSet(tx, context)
    return [holder for holder in holders if not (holder.child and consent_barrier(work, holder))]


def can_renew(choice: PolicyChoice) -> bool:
    """Return whether this account can replace the link's consent. A parent cannot replace the child's own."""
    return choice.link is not None and choice.of_age and (choice.represented or not choice.holder.child)


def replaces_representative(choice: PolicyChoice) -> bool:
    """Return whether a consent from this account would be the patient's own instead of a representative's."""
    return can_renew(choice) and choice.represented and not choice.holder.child


def _is_own_consent(work: WorkingSet, link: StoredLink, holder: EsiaPolicyHolder) -> bool:
    """Return whether the patient gave the consent and was old enough. A minor's paper is a parent's."""
    online = link.consent.get("by") == "esia"
    limits = work.context.ages
    if online and link.consent.get("representative"):
        return False
    min_age = limits.own_consent if online else limits.representation_ends
    birth_dates = [holder.birth_date]
    if holder.child and link.holder is not None and link.holder.birth_date is not None:
        birth_dates.append(link.holder.birth_date)  # the date in the parent's account is the parent's entry
    return any(born is None or age(born, link.consented_at) >= min_age for born in birth_dates)


def _current_number(work: WorkingSet, number: str, account_link: StoredLink | None) -> str:
    """Replace a number that ЕСИА still lists, but that is another patient's now, with the corrected one."""
    if account_link is None or number not in account_link.previous_numbers:
        return number
    listed, current = (
        links.patient_index(work.context.cipher, text) for text in (number, account_link.policy_number)
    )
    return number if work.same_patient(current, listed) else account_link.policy_number


def _obstacle(work: WorkingSet, number: str, link: StoredLink, viewer: Person | None) -> str:
    index = links.patient_index(work.context.cipher, number)
    if authorize(work, index, viewer=viewer) is Access.ALLOWED:
        return ""
    reasons = {
        Suspension.REPRESENTATION_ENDED: "ended",
        Suspension.UNDERAGE: "too_young",
        Suspension.EXPIRED: "expired",
        Suspension.WITHDRAWN: "withdrawn",
        None: "suspended",
    }
    return reasons[expiry_of(link, work.context.ages, work.now)]
