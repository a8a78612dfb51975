"""Citizen actions: log in, link policies, view, export and report records, and withdraw consent."""

import asyncio
import hmac
from collections.abc import Awaitable, Callable, Mapping
from datetime import UTC, datetime
from functools import partial
from typing import Any, Final
from urllib.parse import urlsplit

import structlog
from msgspec.structs import replace

from medmost import failures
from medmost.domain.errors import Fatal, MedmostError, Refused, Unusable
from medmost.domain.record import BOTH
from medmost.domain.routes import CARD_LOOKUP, SIGN_IN
from medmost.domain.values import normalize
from medmost.features.citizens.citizen import consent, export, history, reports_service
from medmost.features.citizens.citizen.choices import POLICY_HELP_LABELS
from medmost.features.citizens.citizen.consent import ConsentDocument
from medmost.features.citizens.citizen.export import PolicyCopy
from medmost.features.citizens.citizen.gateway_login import GatewayLogin
from medmost.features.citizens.citizen.misleading_copies import MisleadingCopies, misleading_copies
from medmost.features.citizens.citizen.policies import (
    PolicyChoice,
    can_renew,
    choices_of,
    consent_barrier,
    find_choice,
    is_id_of,
    may_type_number,
    replaces_representative,
    typed_choice,
)
from medmost.features.citizens.citizen.receipts import Receipt, receipts_of
from medmost.features.citizens.citizen.reports_service import OwnReport
from medmost.features.citizens.citizen.sessions import Action, CitizenSession, CitizenSessions
from medmost.features.citizens.citizen.sign_in_failures import (
    ABANDONED,
    LINK_ROUTES,
    NO_CONSENT_TEXT,
    Failure,
    SignInMonitor,
)
from medmost.features.citizens.citizen.verification import is_linked_to_other_person, verify
from medmost.features.citizens.links import families
from medmost.features.citizens.links.consent_terms import (
    Terms,
    consequences_of,
    store_receipt,
    uncovered_kinds,
    unnamed_recipients,
)
from medmost.features.citizens.links.create import LinkRequest, open_link, rejection
from medmost.features.citizens.links.matching import person_of_holder
from medmost.features.citizens.links.service import masked
from medmost.features.daily_work.status.schemas import Status
from medmost.i18n.names import Lang
from medmost.store.channels import link_attempts
from medmost.store.channels.citizen_reports import Topic
from medmost.store.history import journal
from medmost.store.records.consents import links
from medmost.store.records.outbox import deliveries
from medmost.store.records.patients import patients
from medmost.store.transaction import Transaction, lock_exclusive
from medmost.sync.engine.engine import Engine
from medmost.sync.engine.recovery import withdraw_durably
from medmost.sync.pairs.working_set import WorkingSet
from medmost.sync.rereads.patient_links import read_backlog
from medmost.systems.gosuslugi.login import EsiaAccount, EsiaLogin, login_error, unverified_account_error
from medmost.systems.gosuslugi.policy_holders import EsiaPolicyHolder, Policy
from medmost.systems.http.repeats import without_repeats
from medmost.translation import Message
from medmost.translation import gettext as _

log = structlog.get_logger("medmost.linking")
RETURN: Final = "/link/esia"
CITIZEN: Final = "citizen"


class CitizenService:
    """The service behind the citizen's pages.

    `console` is the console's public URL, and `portal` is the only origin to which a citizen may be
    redirected back. `sync_status` returns the synchronization status. `lists_children` is false if the
    sign-in cannot name a citizen's children, and `has_sign_in` is false if none is configured.
    """

    def __init__(
        self,
        engine: Engine,
        login: EsiaLogin | GatewayLogin,
        sync_status: Callable[[], Awaitable[Status]],
        *,
        console: str,
        portal: str,
        terms: Terms,
        has_sign_in: bool = True,
        lists_children: bool = True,
    ) -> None:
        self._engine = engine
        self._login = login
        self._sync_status = sync_status
        self._context = engine.context
        self._database = engine.database
        self._back = console + RETURN
        self._portal = _origin(portal)
        self.portal_url = portal
        self.terms = terms
        self.has_sign_in = has_sign_in
        self.lists_children = lists_children
        self.mappings = engine.context.mappings
        self.home_url = console + "/link"
        self.secure = console.startswith("https://")
        self._sessions = CitizenSessions()
        self._sign_ins = SignInMonitor(engine.database, engine.context)
        self._backlog_reads: set[asyncio.Task[None]] = set()

    # Authentication
    def find_session(self, cookie: str | None) -> CitizenSession | None:
        """Return the browser's authenticated session, or None."""
        session = self._sessions.find(cookie, self._context.clock.now())
        return session if session is not None and session.account is not None else None

    def leave(self, cookie: str | None) -> None:
        """End a signed-in citizen's session, but neither a login in progress nor the session at ЕСИА."""
        self.take_declined(cookie)  # the retry may now be another person's
        if self.find_session(cookie):
            self._sessions.end(cookie)

    def take_declined(self, cookie: str | None) -> CitizenSession | None:
        """Use up the browser's right to retry a declined login without a logout, and return that login."""
        return self._sessions.take_declined(cookie, self._context.clock.now())

    def may_be_logged_in(self, cookie: str | None) -> bool:
        """Return whether a login can have left a session at ЕСИА. A gateway has then issued an ID token."""
        return not isinstance(self._login, GatewayLogin) or bool(self._sessions.id_token(cookie))

    def allowed_return(self, requested: str) -> str | None:
        """Return the URL if it has the configured Gosuslugi origin, or None. This prevents open redirects."""
        return (
            requested if requested and "\\" not in requested and _origin(requested) == self._portal else None
        )

    async def start_login(
        self,
        back: str | None,
        lang: Lang,
        browser: str,
        logged_out_at: float | None = None,
        *,
        has_returned: bool = False,
    ) -> tuple[str, str]:
        """Start a login, and return the session cookie and the ЕСИА URL.

        `browser` is a random ID, and `logged_out_at` is the time of a logout since its last login.
        `has_returned` is true if the browser has just come back from that logout.
        Raises Refused MM-LINK-CROWDED if the rate limit is reached. Signing errors are propagated.
        """
        started = self._sessions.start(back, lang, self._context.clock.now(), browser)
        if started is None:
            raise rejection("MM-LINK-CROWDED", _("too many sign-ins are in progress: try again in a minute"))
        cookie, session = started
        session.logged_out_at = logged_out_at
        try:
            if isinstance(self._login, GatewayLogin):
                return cookie, await self._login.address(session, self._back, has_returned=has_returned)
            return cookie, await self._login.address(session.state, session.verifier, self._back)
        except MedmostError as error:
            await self._sign_ins.record_error(error, "", browser)
            raise

    async def finish_login(self, cookie: str | None, query: Mapping[str, str], browser: str = "") -> str:
        """Complete the login from the ЕСИА callback, and return the new session cookie.

        Raises Refused (MM-LINK-SESSION, MM-LINK-UNTRUSTED, MM-LINK-DECLINED, MM-LINK-ESIA, MM-LINK-TOKEN or
        MM-OPENID-LOGOUT) if the login fails, and Transient if ЕСИА does not respond.
        """
        session = self._sessions.find(cookie, self._context.clock.now())
        state = query.get("state", "")
        if session is None or cookie is None or not session.state or not _equal(session.state, state):
            if session is None and browser:  # it has started a login, perhaps at another process
                await self._sign_ins.record_error(_no_session(), "", browser)
            raise _no_session()
        session.state = ""  # it is single-use
        try:
            account = await self._authenticate(session, query)
        except MedmostError as error:
            if error.code == "MM-LINK-DECLINED":
                session.declined_at = self._context.clock.now()
            await self._sign_ins.record_error(error, session.subject, session.browser)
            raise
        await self._sign_ins.record_success(ABANDONED)
        return self._sessions.sign_in(cookie, account)

    async def logout(self, cookie: str | None) -> str:
        """End the session. Return the logout URL of ЕСИА or the gateway, which is empty if there is none."""
        id_token = self._sessions.id_token(cookie)
        self._sessions.end(cookie)
        return await self._logout_url(id_token)

    async def logout_after_rejection(self, cookie: str | None) -> str:
        """Return the URL that logs a browser out of ЕСИА or the gateway after a failed login."""
        return await self._logout_url(self._sessions.id_token(cookie))

    async def logout_before_login(self, cookie: str | None) -> str:
        """Like `logout`, but without the ID token, which can describe the browser's previous user."""
        self._sessions.end(cookie)
        return await self._logout_url("", must_return=True)

    async def _logout_url(self, id_token: str, *, must_return: bool = False) -> str:
        if isinstance(self._login, GatewayLogin):
            # Some gateways reject a return address without an ID token.
            return await self._login.logout(id_token, self.home_url if id_token or must_return else "")
        return self._login.logout(self.home_url)

    async def _authenticate(self, session: CitizenSession, query: Mapping[str, str]) -> EsiaAccount:
        if not query.get("code"):
            raise login_error(query.get("error_description", ""), query.get("error", ""))
        if isinstance(self._login, GatewayLogin):
            account = await self._login.account(session, query["code"], self._back)
        else:
            account = await self._login.account(
                query["code"], session.verifier, self._back, session.logged_out_at
            )
            session.subject = account.oid
        await self._sign_ins.record_success(SIGN_IN)
        if not account.trusted:
            raise unverified_account_error()
        return account

    # Queries
    async def choices(self, session: CitizenSession) -> list[PolicyChoice]:
        """Return the policies of the citizen and their children, with their link status."""
        holders = _holders(session)
        if await self._database.read(lambda tx: families.misplaced_links(tx, self._context, holders)):
            await self._database.write(lambda tx: families.move_misplaced_links(tx, self._context, holders))
        return await self._database.read(lambda tx: choices_of(tx, self._context, _holders(session)))

    async def choice(self, session: CitizenSession, target: int | str) -> PolicyChoice:
        """Return the policy at a position or with an ID. Raises Refused MM-LINK-FORM if there is none."""
        choice = find_choice(self._context, await self.choices(session), target)
        if choice is None:
            raise invalid_form()
        return choice

    async def misleading(
        self, session: CitizenSession, choices: list[PolicyChoice]
    ) -> list[MisleadingCopies]:
        """Return what Gosuslugi shows wrongly under each policy."""

        def read(tx: Transaction) -> list[MisleadingCopies]:
            receipts = receipts_of(tx, self._context, _holders(session))
            return [misleading_copies(tx, self._context, choice, receipts) for choice in choices]

        return await self._database.read(read)

    async def offer_consent(self, session: CitizenSession, lang: Lang) -> ConsentDocument:
        """Return the text for the consent page. Without it nobody can link, so a failure is counted."""
        try:
            document = self.document(lang)
        except Refused as error:
            failure = Failure.of(NO_CONSENT_TEXT, error)
            await self._sign_ins.record_failure(failure, _account(session), session.browser)
            raise
        await self._sign_ins.record_success(NO_CONSENT_TEXT)
        return document

    def document(self, lang: Lang) -> ConsentDocument:
        # A consent must name the data controller. Existing consents can still be withdrawn without one.
        if not self.terms.legal.operator:
            raise rejection(
                "MM-LINK-CLOSED",
                _("policies cannot be linked yet because the data controller is not configured"),
            )
        try:
            return consent.document(lang, self.terms)
        except Fatal as error:
            log.warning("the consent template is invalid; policies cannot be linked", reason=error.en)
            raise rejection(
                "MM-LINK-CLOSED",
                _("policies cannot be linked now because the text of the consent is unavailable"),
            ) from error

    async def policy_history(self, session: CitizenSession, index: int, lang: Lang) -> history.PolicyHistory:
        """Return the records of a linked policy and the reasons why some may be missing."""
        choice = await self.choice(session, index)
        if choice.obstacle or choice.link is None:
            return history.PolicyHistory([], 0, [])
        status = await self._sync_status()
        return await self._database.read(
            lambda tx: history.policy_history(tx, self._context, choice, status, lang)
        )

    async def consent_record(
        self, session: CitizenSession, index: int
    ) -> tuple[PolicyChoice, links.StoredLink, str]:
        """Return a policy, its current or last withdrawn link, and the text of an online consent."""
        choice = await self.choice(session, index)
        link = choice.link or next(
            (
                receipt.link
                for receipt in await self.receipts(session)
                if (receipt.holder.oid, receipt.number) == (choice.holder.oid, choice.number)
            ),
            None,
        )
        if link is None:
            raise _not_linked()
        if choice.concealed:
            choice = replace(choice, number=masked(choice.number))
        return choice, link, await self.consent_text(link)

    async def consent_text(self, link: links.StoredLink) -> str:
        """Return the accepted text of a consent, which is empty for a paper consent."""
        return await self._database.read(lambda tx: consent.text_of(tx, link.consent)) or ""

    async def receipts(self, session: CitizenSession) -> list[Receipt]:
        return await self._database.read(lambda tx: receipts_of(tx, self._context, _holders(session)))

    async def reports(self, session: CitizenSession) -> list[OwnReport]:
        def read(tx: Transaction) -> list[OwnReport]:
            choices = choices_of(tx, self._context, _holders(session))
            return reports_service.own_reports(
                tx, self._context, _account(session), _holders(session), choices
            )

        return await self._database.read(read)

    async def reportable(
        self, session: CitizenSession, target: int | str, pair: int, topic: Topic
    ) -> history.SentRecord:
        """Return the record that the citizen is about to report. Raises Refused if they cannot see it."""
        choice = await self._linked(session, target)

        def read(tx: Transaction) -> history.SentRecord:
            row = reports_service.reportable_row(tx, self._context, choice, pair, topic)
            return history.describe(tx, self._context, [row])[0]

        return await self._database.read(read)

    async def copies(self, session: CitizenSession) -> list[PolicyCopy]:
        """Return the stored policies and records of the citizen and their children."""
        choices = await self.choices(session)
        status = await self._sync_status()
        return await self._database.read(lambda tx: export.collect(tx, self._context, choices, status))

    async def export(self, session: CitizenSession) -> dict[str, Any]:
        """Return the stored data of the citizen and their children for a JSON export."""
        copies = await self.copies(session)
        receipts = await self.receipts(session)
        return export.as_json(copies, self.now(), receipts, await self.reports(session))

    def now(self) -> float:
        return self._context.clock.now()

    # Actions
    async def accept_consent(
        self, session: CitizenSession, target: int | str, digest: str, lang: Lang, typed: str = ""
    ) -> int:
        """Verify and link a policy after the citizen accepts the document with the hash `digest`.

        `typed` is the policy number that the citizen has entered, if the sign-in brought none of their own.

        Raises Refused (MM-LINK-CONSENT, MM-LINK-ATTEMPTS, MM-LINK-NOT-CONFIRMED, MM-LINK-OTHER and others) if
        the policy cannot be linked, and Transient if EMIAS does not respond. Nothing is linked in either
        case.
        """
        choice = await self.choice(session, target)
        document = self.document(lang)
        if not _equal(document.sha256, digest):
            raise rejection("MM-LINK-CONSENT", _("the text of the consent has changed: please read it again"))
        if not choice.of_age:
            state = await self._database.read(
                lambda tx: consent_barrier(WorkingSet(tx, self._context), choice.holder)
            )
            raise rejection(
                "MM-LINK-AGE", Message(POLICY_HELP_LABELS["ru"][state], POLICY_HELP_LABELS["en"][state])
            )
        representative = _account(session) if choice.holder.child else None
        is_typed = bool(typed) or not choice.number
        if is_typed:
            choice = await self._verify_typed(session, choice.holder, typed)
        if choice.link is not None and not choice.obstacle:
            link_id = choice.link.id
            await self._database.write(lambda tx: self._renew(tx, link_id, choice, document, representative))
            session.last_action = Action("linked", choice.holder, target, link_id)
            return link_id
        if choice.other:
            raise rejection(
                "MM-LINK-OTHER", _("this person already has another linked policy: unlink it first")
            )
        if not is_typed:
            policy = Policy(number=choice.number, verified=choice.verified)
            await self._verify_holder(session, choice.holder, policy)
        id_ = await self._database.write(lambda tx: self._open(tx, choice, document, representative))
        log.info("a citizen linked a policy", link=id_)
        session.last_action = Action("linked", choice.holder, target, id_)
        # A long history takes many seconds to read. After an erasure, the next page needs the card from it.
        cipher = self._context.cipher
        if self._engine.running and not cipher.was_erased(links.patient_index(cipher, choice.number)):
            task = asyncio.create_task(self._catch_up(choice.number))
            self._backlog_reads.add(task)
            task.add_done_callback(self._backlog_reads.discard)
        else:
            await self._catch_up(choice.number)
        return id_

    async def withdraw(self, session: CitizenSession, target: int | str) -> None:
        """Revoke the link and store its receipt. Medical records are erased, but the policy still syncs.

        A repeated withdrawal changes nothing. Raises Refused MM-LINK-NONE if there has been no link.
        """
        choice = find_choice(self._context, await self.choices(session), target)
        if choice is None or choice.link is None:
            session.last_action = await self._earlier_withdrawal(session, target, choice)
            return
        link = choice.link
        session.last_action = Action("withdrawn", choice.holder, target, link.id)
        receipt = partial(store_receipt, link_id=link.id, consequences=consequences_of(self.terms))
        await withdraw_durably(self._context, self._database, link.id, CITIZEN, receipt)
        log.info("a citizen withdrew", link=link.id)

    async def report(
        self, session: CitizenSession, target: int | str, pair: int, topic: Topic, text: str
    ) -> int:
        """Report a record and return the report's ID. Raises Refused (see `reports.submit`)."""
        choice = await self._linked(session, target)
        id_ = await self._database.write(
            lambda tx: reports_service.submit(
                tx, self._context, choice, author=_account(session), pair=pair, topic=topic, text=text
            )
        )
        await reports_service.make_durable(self._database, self._context, id_)
        log.info("a citizen reported a record", report=id_, topic=topic.value)
        session.last_action = Action(topic.value, choice.holder, target, id_)
        return id_

    async def close(self) -> None:
        for task in self._backlog_reads:  # the link stays marked as unread, so the engine resumes the read
            task.cancel()
        await asyncio.gather(*self._backlog_reads, return_exceptions=True)
        await self._login.close()

    # Helpers
    async def _verify_holder(self, session: CitizenSession, holder: EsiaPolicyHolder, policy: Policy) -> None:
        """Verify the policy holder, or raise Refused without revealing which detail did not match."""
        account = _account(session)
        cipher = self._context.cipher
        slot = await self._database.write(lambda tx: link_attempts.count(tx, cipher, account, self.now()))
        if slot is None:
            raise rejection(
                "MM-LINK-ATTEMPTS", _("too many attempts: try again in an hour or contact support")
            )
        refund = partial(link_attempts.refund, cipher=cipher, account=account, slot=slot)
        name_claim = self._login.first_name_claim if isinstance(self._login, GatewayLogin) else "firstName"
        try:
            result = await verify(self._engine, holder, policy, name_claim)
        except Unusable:
            raise
        except MedmostError as error:  # the number is not a guess, or the error does not depend on it
            await self._database.write(refund)
            await self._sign_ins.record_failure(Failure.of(CARD_LOOKUP, error), account, session.browser)
            raise
        if result.failure is not None:
            await self._sign_ins.record_failure(result.failure, account, session.browser)
        if not result.is_confirmed:
            raise _not_confirmed()
        await self._database.write(refund)
        await self._sign_ins.record_success(*LINK_ROUTES)

    async def _verify_typed(
        self, session: CitizenSession, holder: EsiaPolicyHolder, typed: str
    ) -> PolicyChoice:
        """Return the choice for a number that the citizen has typed, if its card describes them."""
        number = normalize.policy_number("".join(typed.split())) if may_type_number(holder) else None
        if number is None:
            raise rejection(
                "MM-LINK-POLICY", _("a policy number must have 16 digits, or 9 for a temporary certificate")
            )
        await self._verify_holder(session, holder, Policy(number=number, verified=False))
        return await self._database.read(lambda tx: typed_choice(tx, self._context, holder, number))

    def _open(
        self, tx: Transaction, choice: PolicyChoice, read: ConsentDocument, representative: str | None
    ) -> int:
        if not choice.verified:
            lock_exclusive(tx)
            if is_linked_to_other_person(tx, self._context, choice.holder, choice.number):
                log.info("a policy was not confirmed", answer="ambiguous", reasons=["link"])
                raise _not_confirmed()  # only a verified policy or an operator can end that link
        now = self._context.clock.now()
        consented = consent.record_consent(
            tx, read, datetime.fromtimestamp(now, UTC), representative=representative
        )
        request = LinkRequest(
            account=choice.holder.oid,
            policy_number=choice.number,
            consent=consented,
            consent_hash=read.sha256,
            proven=True,
            holder=person_of_holder(choice.holder, choice.number),
        )
        try:
            opened = open_link(tx, self._context, request)
        except Refused:
            raise _not_confirmed() from None  # do not reveal that another account has linked it
        entry = {"act": "link.add", "links": [opened.id], "actor": CITIZEN, "consent": read.version}
        if opened.ended:
            entry["ended"] = opened.ended
        journal.append(tx, self._context.writer, now, entry, [])
        link = links.by_id(tx, self._context.cipher, opened.id)
        if link is not None and link.consent == consented:
            self._set_scope(tx, link, read)
        else:  # the account's existing link was extended to this policy
            self._renew(tx, opened.id, choice, read, representative)
        return opened.id

    def _renew(
        self,
        tx: Transaction,
        link_id: int,
        choice: PolicyChoice,
        read: ConsentDocument,
        representative: str | None,
    ) -> None:
        """Replace an outdated or a representative's consent, which is retained. The link stays in effect."""
        lock_exclusive(tx)
        current = choices_of(tx, self._context, [choice.holder])  # the link may have changed meanwhile
        linked = next((item for item in current if item.link and item.link.id == link_id), None)
        if linked is None or linked.link is None or not can_renew(linked):
            return
        now = self.now()
        link = linked.link
        has_gap = unnamed_recipients(self.terms, link.scope) or uncovered_kinds(self.terms, link.scope)
        up_to_date = link.consent.get("version") == read.version and not has_gap
        if up_to_date and not replaces_representative(linked):
            return
        consented = consent.record_consent(
            tx, read, datetime.fromtimestamp(now, UTC), representative=representative
        )
        link.consent = consented | {"previous": link.consent}
        links.save(tx, self._context.cipher, [link])
        self._set_scope(tx, link, read)
        entry = {"act": "link.renew", "links": [link_id], "actor": CITIZEN, "consent": read.version}
        journal.append(tx, self._context.writer, now, entry, [])

    def _set_scope(self, tx: Transaction, link: links.StoredLink, read: ConsentDocument) -> None:
        """Record what the accepted text covers, and release the records that have waited for it."""
        links.set_scope(tx, link.id, read.scope)
        numbers = patients.group(tx, links.patient_index(self._context.cipher, link.policy_number))
        deliveries.release_for_consent(tx, numbers)

    async def _catch_up(self, number: str) -> None:
        """Read the backlog from before the link, either now or when the systems are available again."""
        try:
            group = await self._database.read(
                lambda tx: patients.group(tx, links.patient_index(self._context.cipher, number))
            )
            with without_repeats():
                await read_backlog(self._context, self._database, self._engine.pollers, sorted(group))
        except Exception as error:
            code = failures.contained(error, "reading the backlog of a new link failed").code
            log.warning("reading the backlog of a new link failed, will retry", code=code)
            self._engine.pending_reads.update(BOTH)

    async def _linked(self, session: CitizenSession, target: int | str) -> PolicyChoice:
        choice = find_choice(self._context, await self.choices(session), target)
        if choice is None or choice.link is None:
            raise _not_linked()
        return choice

    async def _earlier_withdrawal(
        self, session: CitizenSession, target: int | str, choice: PolicyChoice | None
    ) -> Action:
        last = session.last_action
        if last is not None and (last.name, last.target) == ("withdrawn", target):
            return last  # a former representative gets no receipt
        for receipt in await self.receipts(session):
            is_holders = choice is not None and choice.holder.oid == receipt.holder.oid
            if is_holders or is_id_of(self._context, target, receipt.holder, receipt.link):
                return Action("withdrawn", receipt.holder, target, receipt.link.id)
        raise _not_linked()


def confirmation_of(
    action: Action | None, choices: list[PolicyChoice], reports: list[OwnReport]
) -> Action | None:
    """Return the action if its confirmation is still true."""
    if action is None:
        return None
    linked = [choice for choice in choices if choice.link and choice.holder.oid == action.holder.oid]
    if action.name == "withdrawn":
        is_true = not linked
    elif action.name == "linked":
        is_true = any(
            choice.link and choice.link.id == action.id and not choice.obstacle for choice in linked
        )
    else:
        is_true = any(item.report.id == action.id and item.report.decided_at is None for item in reports)
    return action if is_true else None


def invalid_form() -> Refused:
    return rejection("MM-LINK-FORM", _("reload the page and try again"))


def _holders(session: CitizenSession) -> tuple[EsiaPolicyHolder, ...]:
    return session.account.holders if session.account is not None else ()


def _account(session: CitizenSession) -> str:
    return session.account.oid if session.account is not None else ""


def _equal(first: str, second: str) -> bool:
    return hmac.compare_digest(first.encode(), second.encode())


def _origin(address: str) -> str | None:
    try:
        parts = urlsplit(address)
        port = parts.port
    except ValueError:
        return None
    if parts.scheme not in ("http", "https") or not parts.hostname or parts.username is not None:
        return None
    default = {"http": 80, "https": 443}[parts.scheme]
    return f"{parts.scheme}://{parts.hostname}:{port or default}"


def _not_linked() -> Refused:
    return rejection("MM-LINK-NONE", _("this policy is not linked"))


def _no_session() -> Refused:
    return rejection(
        "MM-LINK-SESSION", _("the login was started in another window or too long ago: log in again")
    )


def _not_confirmed() -> Refused:
    return rejection(
        "MM-LINK-NOT-CONFIRMED",
        _(
            "this policy could not be confirmed. Check its details in Gosuslugi and with the clinic, or "
            "contact support"
        ),
    )
