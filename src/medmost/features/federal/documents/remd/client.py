"""The client for РЭМД, the federal registry of medical documents.

The registry does not store files. It receives a document's metadata (the card), fetches the file from the
sender, and reports the result in a callback.
"""

import asyncio
import contextlib
import re
import time
from collections.abc import Mapping, Sequence
from datetime import UTC, datetime
from typing import Final
from uuid import UUID, uuid4

import msgspec
from lxml import etree
from markupsafe import Markup

from medmost.domain.errors import Refused, Transient
from medmost.domain.traffic.rate_limits import CallWindow
from medmost.domain.values.moscow_time import MOSCOW
from medmost.features.federal.documents.cda.parse import DocumentCard, card_values, organization_and_patient
from medmost.features.federal.documents.remd import error_table
from medmost.features.federal.documents.remd.error_table import ErrorAction, Verdict
from medmost.systems import error_mapping
from medmost.systems.http.pacing import current_caller
from medmost.systems.settings import RemdSettings
from medmost.systems.signing.signer import Signer
from medmost.systems.soap.client import REMD, SoapClient
from medmost.systems.soap.envelope import (
    CONTENT_TYPES,
    Addressing,
    SoapMessage,
    Templates,
    build_signed_envelope,
    text_of,
)
from medmost.systems.soap.failures import UnknownMethod, checked_message
from medmost.translation import Message, verbatim
from medmost.translation import gettext as _

RETRY_DELAY_SECONDS: Final = 60.0
"""Seconds before a document is resent after a temporary failure in РЭМД."""
DAY: Final = 86_400.0
MAX_RATE_LIMIT_WAIT_SECONDS: Final = 5.0
"""The maximum number of seconds that a delivery waits for the rate limiter before it yields to others."""
_REGISTER: Final = "registerDocument"
_NOT_FOUND_CODE: Final = "REGISTRY_ITEM_NOT_FOUND"
"""The error code that РЭМД returns for a search without results."""
_NO_SUCH_METHOD: Final = re.compile(
    r"no such (method|operation)|not (implemented|supported)|не (поддерживается|реализован)", re.IGNORECASE
)
"""Some servers report a missing method as their own fault."""
_EMDR_ID = re.compile(r"\b\d+(?:\.\d+){3,4}\b")
_MAX_REPORTED_ELEMENTS: Final = 20
_PRECEDENCE: Final = ("registered", "stopped", "refused", "returned", "later")
"""The verdicts of errors. The first one that a response has applies to the document."""


class Search(msgspec.Struct, frozen=True, kw_only=True):
    """Search criteria: an organization's documents that were registered between two Unix timestamps."""

    organization: str  # OID
    edition: str
    since: float
    until: float
    snils: str = ""  # the patient's СНИЛС (11 digits), or empty for all patients


class RemdResponse(msgspec.Struct, frozen=True):
    """The response from РЭМД about a document. `categories` has the categories of all its errors."""

    what: Verdict
    """After `returned`, the doctor must sign a new file. After `stopped`, the organization is at fault."""
    emdr_id: str = ""
    error: Transient | Refused | None = None
    categories: frozenset[str] = frozenset()


def normalize_id(text: str) -> str:
    """Return a UUID in its canonical form. РЭМД may send it in upper case, without hyphens or as a URN."""
    try:
        return str(UUID(text.strip().lower()))
    except ValueError:
        return text


class RemdClient:
    """The РЭМД client. `soap` is the SOAP client for ИПС, the gateway in front of the registry."""

    def __init__(
        self,
        settings: RemdSettings,
        soap: SoapClient,
        signer: Signer,
        templates: Templates,
        advice: Mapping[str, ErrorAction],
    ) -> None:
        self.settings = settings
        self._soap = soap
        self._signer = signer
        self._rate_limiter = CallWindow(settings.per_minute)
        self._retry_at = 0.0  # the monotonic time that the last `Retry-After` specified
        self._templates = templates
        self._advice = advice

    async def register(self, card: DocumentCard, message_id: str, now: float) -> RemdResponse:
        """Submit a document's card. Raise Transient if there is no response. Signer errors propagate."""
        body = self._templates.fill("remd-register", system=self.settings.system, **card_values(card))
        message = await self._request(_REGISTER, body, message_id, now)
        if message.name == "Fault":
            fault = Transient("MM-SYS-DOWN", _("REMD responded with a SOAP fault"))
            raise error_mapping.explained(fault, "Fault", message.fault_text)
        return parse_response(message, self._advice)

    async def search(
        self, search: Search, now: float, longest: float = MAX_RATE_LIMIT_WAIT_SECONDS
    ) -> dict[str, str]:
        """Return the matching documents as localUid -> registry number (empty if РЭМД omits it).

        Args:
            longest: The maximum number of seconds to wait for the rate limiter.

        Raises:
            Refused: РЭМД rejected the query.
            Transient: There was no response, or РЭМД is temporarily unavailable.
        """
        since, until = (datetime.fromtimestamp(at, MOSCOW) for at in (search.since, search.until))
        body = self._templates.fill(
            "remd-search",
            organization=search.organization,
            edition=search.edition,
            since=since.isoformat(timespec="seconds"),
            until=until.isoformat(timespec="seconds"),
            snils=search.snils,
        )
        message = None
        with contextlib.suppress(UnknownMethod):
            message = await self._request("searchRegistryItem", body, str(uuid4()), now, longest)
        if message is None or message.name == "Fault":
            raise _rejection(error_table.SEARCH_REJECTED)
        numbers = {
            normalize_id(text_of(item, "localUid")): text_of(item, "emdrId") for item in _matches(message)
        }
        if numbers or message.text("status") == "success" or _NOT_FOUND_CODE in message.all("code"):
            return numbers
        raise parse_response(message, self._advice).error or _rejection(error_table.SEARCH_REJECTED)

    async def find_document(self, card: DocumentCard, since: float, now: float) -> RemdResponse | None:
        """Search РЭМД for a document, and return None if it is not there. Raise the errors of `search`."""
        organization, snils = organization_and_patient(card.file)
        search = Search(
            organization=organization, edition=card.edition, since=since, until=now + DAY, snils=snils
        )
        number = (await self.search(search, now)).get(card.uid)
        return None if number is None else await self.result_of_found(card, number, now)

    async def result_of_found(self, card: DocumentCard, number: str, now: float) -> RemdResponse:
        """Return the result for a document that a search has found.

        Search results may omit the registry number. In that case, resubmit the document, because the response
        to a duplicate contains the number.
        """
        if not number:
            with contextlib.suppress(Transient, Refused):
                number = (await self.register(card, str(uuid4()), now)).emdr_id
        return RemdResponse("registered", number)

    async def _wait_for_rate_limit(self, max_wait_seconds: float) -> None:
        """Wait for the per-minute limit and for `Retry-After`. Raise Transient if the wait is too long."""
        while True:
            now = time.monotonic()
            requested_seconds = self._retry_at - now
            wait_seconds = max(self._rate_limiter.wait(now), requested_seconds)
            if wait_seconds <= 0:
                break
            if requested_seconds > max_wait_seconds:
                raise error_mapping.rate_limit_error(REMD, requested_seconds)
            if wait_seconds > max_wait_seconds:
                raise error_mapping.local_limit_error(REMD)
            current_caller().has_waited = True
            await asyncio.sleep(wait_seconds)
        self._rate_limiter.take(time.monotonic())

    async def _request(
        self,
        action: str,
        body: Markup,
        message_id: str,
        now: float,
        max_wait_seconds: float = MAX_RATE_LIMIT_WAIT_SECONDS,
    ) -> SoapMessage:
        """Send a signed request. Raise Transient after a temporary failure."""
        await self._wait_for_rate_limit(max_wait_seconds)
        addressing = Addressing(
            client_entity_id=self.settings.client_entity_id,
            action=action,
            message_id=message_id,
            to=self.settings.url,
            reply_to=self.settings.reply_to,
        )
        envelope = await build_signed_envelope(
            self._templates, body, addressing, self._signer, datetime.fromtimestamp(now, UTC)
        )
        if action == _REGISTER and not await current_caller().may_write():
            raise error_mapping.local_limit_error(REMD)
        response = await self._soap.send(envelope, {"Content-Type": CONTENT_TYPES["1.2"]})
        try:
            # The gateway may have passed a card on, and the registry then asks for its file.
            return checked_message(REMD, response, _error_code, fault_may_apply=True)
        except Transient as error:
            if error.code == "MM-SYS-LIMIT" and error.retry_after:
                self._retry_at = max(self._retry_at, time.monotonic() + error.retry_after)
            raise

    async def close(self) -> None:
        await self._soap.close()


def _error_code(message: SoapMessage) -> str:
    return "NoSuchMethod" if _NO_SUCH_METHOD.search(message.fault_text) else "".join(message.all("code")[:1])


def _matches(message: SoapMessage) -> list[etree._Element]:
    """Return the result elements of a search response."""
    return list(message.element.iterfind("{*}matches/{*}item"))


def parse_response(message: SoapMessage, advice: Mapping[str, ErrorAction]) -> RemdResponse:
    """Parse a synchronous response or a callback from РЭМД about a document."""
    number = next(iter(message.all("emdrId")), "")
    if message.text("status") == "success":
        return RemdResponse("registered", number) if number else RemdResponse("taken")
    errors = [
        (text_of(item, "code"), text_of(item, "message"))
        for item in message.element.iterfind("{*}errors/{*}item")
    ]
    is_bare_error = message.text("status") == "error" and not (message.all("code") or message.all("message"))
    if errors or is_bare_error:
        return _classify_errors(errors, advice)
    # The values are omitted, because they can be personal data.
    names = dict.fromkeys(etree.QName(element).localname for element in message.element.iter(etree.Element))
    outline = ", ".join(list(names)[:_MAX_REPORTED_ELEMENTS])
    return RemdResponse("refused", error=_rejection(error_table.UNRECOGNIZED, detail=outline))


def _classify_errors(errors: Sequence[tuple[str, str]], advice: Mapping[str, ErrorAction]) -> RemdResponse:
    """Classify a response by its most severe error. The reason of a rejection has the other errors too."""
    actions = {error: error_table.action_for(advice, *error) for error in errors}
    ranked = sorted(
        (error for error, action in actions.items() if action.category.verdict in _PRECEDENCE),
        key=lambda error: _PRECEDENCE.index(actions[error].category.verdict),
    )
    if not ranked:
        return RemdResponse("refused", error=_rejection(error_table.NO_REASON))
    code, detail = ranked[0]
    action = actions[code, detail]
    verdict = action.category.verdict
    if verdict == "registered":  # the UID is derived from the contents, so this is the same document
        number = _EMDR_ID.search(detail)
        return RemdResponse("registered", number.group() if number is not None else "")
    if verdict == "later":
        text = verbatim("РЭМД: {action} ({code})").format(action=action, code=code)
        return postponed(text, code, detail)
    details = [detail, *(": ".join(filter(None, error)) for error in ranked[1:])]
    rejection = _rejection(action, code, "; ".join(filter(None, details)))
    return RemdResponse(verdict, error=rejection, categories=frozenset(actions[item].next for item in ranked))


def postponed(message: Message, code: str, detail: str) -> RemdResponse:
    """Return the response after which the same document is sent again."""
    error = Transient("MM-REMD-LATER", message, retry_after=RETRY_DELAY_SECONDS, arrived=False)
    return RemdResponse("later", error=error_mapping.explained(error, code, detail))


def _rejection(advice: ErrorAction, code: str = error_table.OTHER, detail: str = "") -> Refused:
    """Return a rejection whose stored code shows who must act. If that is not `code`, the reason has it."""
    said = code
    reason = f"{advice.ru}{error_table.BEFORE_DETAIL}{detail}" if detail else advice.ru
    if error_table.administrator_code(code) != advice.administrator_code:
        said = advice.administrator_code or error_table.CONTENT
        reason = f"{code}: {reason}" if code else reason
    message = verbatim("{advice} ({code})").format(advice=advice, code=code)
    return Refused(advice.category.code, message, said=said, reason=reason)
