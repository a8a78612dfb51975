"""Operations that list, find, confirm and revoke links."""

import asyncio
from functools import partial

from msgspec import UNSET

from medmost.app import App
from medmost.domain.consents.consent import LAST_DAY, SIGNING_DAY, UNTIL_AGE, Suspension
from medmost.domain.consents.consent_papers import without_added_keys, wording
from medmost.domain.errors import Fatal
from medmost.domain.reasons import similar_linked_policy
from medmost.domain.values import parse
from medmost.features.citizens.links.consent_terms import consequences_of, store_receipt, terms_of
from medmost.features.citizens.links.evidence import current_holders, differing_attributes
from medmost.features.citizens.links.schemas import (
    STATES,
    ConfirmLink,
    ExplainLinks,
    FindLinks,
    Followed,
    FollowLink,
    Link,
    LinkEvidence,
    ListLinks,
    PaperConsent,
    Revoked,
    RevokeLink,
)
from medmost.features.records.pairs.identity import describe_identity
from medmost.features.records.pairs.search import patients_with_snils
from medmost.logging import mask_user_text
from medmost.operations.effects import Effect, Loss
from medmost.operations.rights import Right
from medmost.operations.viewer import viewer_may
from medmost.store.controls import task_items
from medmost.store.records.consents import links
from medmost.store.records.patients import patients
from medmost.store.transaction import Transaction
from medmost.sync.commit import compare_policies
from medmost.sync.engine.recovery import withdraw_durably
from medmost.sync.identity import link_review
from medmost.sync.matching import link_checks
from medmost.sync.matching.link_extension import compare_linked, record_holder_decision
from medmost.sync.pairs.working_set import WorkingSet
from medmost.translation import gettext as _

LIST_PART = 500


async def list_links(app: App, request: ListLinks) -> list[Link]:
    """Return up to `limit` links with an ID greater than `after`.

    A long list is read in batches so that other tasks can run in between. Raises Fatal MM-LINK-STATE if the
    state filter is invalid.
    """
    after = request.after or 0
    limit = request.limit
    link_filter = await app.database.read(partial(_link_filter, app=app, request=request))
    rows: list[Link] = []
    while limit is None or len(rows) < limit:
        size = LIST_PART if limit is None else min(LIST_PART, limit - len(rows))
        part = await app.database.read(
            partial(links.page, cipher=app.context.cipher, after=after, limit=size, chosen=link_filter)
        )
        rows += [_line(link, values=request.values) for link in part]
        if len(part) < size:
            break
        after = part[-1].id
        await asyncio.sleep(0)
    return rows


def _link_filter(tx: Transaction, app: App, request: ListLinks) -> links.LinkFilter:
    if request.state and request.state not in STATES:
        allowed = ", ".join(STATES)
        raise Fatal("MM-LINK-STATE", _(t"unknown state {request.state}; allowed: {allowed}"))
    person: dict[str, frozenset[bytes]] = {}
    if request.patient is not None:
        cipher = app.context.cipher
        link = links.by_id(tx, cipher, request.patient)
        person = {"policies": frozenset(), "accounts": frozenset()}
        if link is not None:
            person["policies"] = patients.group(tx, links.patient_index(cipher, link.policy_number))
            person["accounts"] = frozenset([cipher.blind("account", link.account)] if link.account else [])
    return links.LinkFilter(
        state=request.state or "",
        clinic=request.clinic or "",
        since=request.since,
        before=request.before,
        **person,
    )


def _line(link: links.StoredLink, *, values: bool = False) -> Link:
    number = link.policy_number if values else masked(link.policy_number)
    line = Link(
        id=link.id,
        state=link.state,
        oid=link.listed_account,
        policy_number=number,
        created_at=link.created_at,
        refusal=link.rejection,
        paper=paper_of(link, values=values) or UNSET,
    )
    if link.withdrawal_reason and (values or viewer_may(Right.LINKS)):
        line.withdrawal_reason = link.withdrawal_reason
    if link.suspension is not None:
        line.state = "suspended" if link.state == "active" else link.state
        line.suspension = {"code": link.suspension.value, "ru": link.suspension.ru, "en": link.suspension.en}
    return line


def paper_of(link: links.StoredLink, *, values: bool = False) -> PaperConsent | None:
    """Return the link's current paper, if any.

    Its text may contain a name, so it needs `values`. Without them, only a consent officer sees it in the
    console, with its personal numbers masked.
    """
    consent = link.consent
    if consent.get("by") == "esia":
        return None
    text = ""
    if values or viewer_may(Right.LINKS):
        details = without_added_keys(consent)
        text = wording(consent) or str(details.get("file") or " ".join(map(str, details.values())))
    return PaperConsent(
        text=text if values else mask_user_text(text),
        signed_on=consent.get(SIGNING_DAY),
        last_day=consent.get(LAST_DAY),
        until_age=consent.get(UNTIL_AGE),
    )


async def find_links(app: App, request: FindLinks) -> list[Link]:
    """Return a patient's links, oldest first.

    Raises Fatal MM-CLI-SEARCH if the text is not a policy number, SNILS or account number.
    """
    text = request.text.strip()
    cipher = app.context.cipher
    snils = parse.snils(text)
    policy = parse.policy_number(text)
    if snils is None and policy is None and not (text.isascii() and text.isdigit()):
        raise Fatal(
            "MM-CLI-SEARCH",
            _(
                "search for a link by policy number (16 digits, or 9 for a temporary certificate), SNILS or "
                "ESIA account number"
            ),
        )

    def query(tx: Transaction) -> list[Link]:
        people = patients_with_snils(tx, app, snils) if snils else set()
        people |= {links.patient_index(cipher, policy)} if policy else set()
        numbers = {number for person in people for number in patients.group(tx, person)}
        found = [*links.all_for_patients(tx, cipher, numbers), *links.all_for_account(tx, cipher, text)]
        return [_line(link) for __, link in sorted({link.id: link for link in found}.items())]

    return await app.database.read(query)


def masked(key: str) -> str:
    """Mask a key except for its last four characters and, if it is long, its first two."""
    prefix = key[:2] if len(key) > 12 else ""
    return f"{prefix}{'*' * max(len(key) - len(prefix) - 4, 4)}{key[-4:]}"


def follow_effect(tx: Transaction, app: App, request: FollowLink) -> Effect:
    """Name both policies and the people whom they describe."""
    row = app.context.load_pairs(tx, [request.pair]).get(request.pair)
    if row is None or (linked := similar_linked_policy(row.pair)) is None:
        message = _("pair {pair} is not awaiting an identity check")
        raise Fatal("MM-CLI-NOTHELD", message.format(pair=request.pair))
    people = describe_identity(WorkingSet(tx, app.context), row, []).seen
    return Effect((f"policy {request.pair} follows {linked} {people}",))


async def follow_link(app: App, request: FollowLink) -> Followed:
    """Record whether a new policy belongs to a linked patient. If `same` is true, the link moves to it.

    Raises Fatal MM-CLI-NOTHELD if the pair is not waiting for this decision.
    """
    pair = request.pair
    same = request.same

    def decide(tx: Transaction) -> None:
        request.confirm(follow_effect(tx, app, request))
        record_holder_decision(tx, app.context, pair, same=same, actor=request.actor)
        task_items.end_waits(tx, [pair])

    await app.database.write(decide)
    if same and not app.engine.running:
        await app.engine.poll_once([])  # read the backlog for the new number
        await app.engine.run_until_idle()
    return Followed(pair, same)


def resume_effect(tx: Transaction, app: App, request: ConfirmLink) -> Effect:
    """Name the suspension, and the people whom a confirmation accepts as the holder."""
    link = _suspended_link(tx, app, request.id)
    holders = repr(sorted(set(map(repr, current_holders(tx, app.context, link)))))
    version = f"{link.suspension} {link.suspended_at} {app.context.cipher.blind('holders', holders).hex()}"
    text = _(
        "The held records will be sent to this account. Continue only if the clinic has confirmed that the "
        "policy belongs to the person who consented."
    )
    return Effect((f"link {link.id} {version}",), losses=(Loss("suspension", text),))


def _suspended_link(tx: Transaction, app: App, id_: int) -> links.StoredLink:
    link = links.by_id(tx, app.context.cipher, id_)
    if link is None or link.state != "active" or link.suspension is None:
        raise Fatal("MM-LINK-NONE", _(t"there is no suspended link {id_}"))
    return link


async def confirm_link(app: App, request: ConfirmLink) -> Link:
    """Resume a suspended link after an operator has checked it.

    Raises:
        Fatal: MM-LINK-NONE if the link is not suspended, or MM-LINK-SUSPENDED if a confirmation cannot
            resume it. Nothing is changed in either case.
    """

    def confirm(tx: Transaction) -> Link:
        context = app.context
        before = _suspended_link(tx, app, request.id)
        request.confirm(resume_effect(tx, app, request))
        dropped = link_checks.confirm_link(tx, context, request.id, request.actor)
        after = links.by_id(tx, context.cipher, request.id) or before
        if (cause := after.suspension) is not None and before.suspension != Suspension.DECEASED:
            raise Fatal(link_review.SUSPENDED, _(t"the link cannot be resumed: {cause}"))
        if before.policy_pair is not None:
            task_items.end_waits(tx, [before.policy_pair])
        compare_policies(tx, context, dropped)
        compare_linked(tx, context, links.patient_index(context.cipher, after.policy_number))
        return _line(after)

    confirmed = await app.database.write(confirm)
    if not app.engine.running:
        await app.engine.read_single_records()
        await app.engine.run_until_idle()
    return confirmed


async def revoke_link(app: App, request: RevokeLink) -> Revoked:
    """Revoke a link. Raises Fatal MM-LINK-NONE if no active link has this ID."""
    consequences = consequences_of(terms_of(app.config, app.context.mappings))

    def store_details(tx: Transaction) -> None:
        store_receipt(tx, request.id, consequences)
        if reason := mask_user_text(request.reason.strip()[:500]):
            links.set_withdrawal_reason(tx, app.context.cipher, request.id, reason)

    if not await withdraw_durably(app.context, app.database, request.id, request.actor, store_details):
        raise Fatal("MM-LINK-NONE", _(t"there is no active link {request.id}"))
    return Revoked(request.id)


async def explain_links(app: App, request: ExplainLinks) -> dict[int, LinkEvidence]:
    """Return the evidence for each link that exists."""

    def read(tx: Transaction) -> dict[int, LinkEvidence]:
        return {
            link.id: LinkEvidence(
                link.revoked_at or (link.suspended_at if link.suspension else link.created_at),
                link.policy_pair or None,
                differing_attributes(tx, app.context, link),
            )
            for id_ in request.links
            if (link := links.by_id(tx, app.context.cipher, id_))
        }

    return await app.database.read(read)
