"""The client for ФЕРЗЛ, the federal registry of insured persons, which is queried by policy number.

The official service responds synchronously. A gateway in front of it may return a token instead, which is
used to poll for the result (`fetch`).
"""

from typing import Final

import msgspec

from medmost.app import TEMPLATES_DIR
from medmost.config import Config
from medmost.domain.errors import Fatal, Refused, Transient
from medmost.domain.patients.insurance import RegisteredPerson, RegisteredPolicy
from medmost.features.federal.insurance.statuses import Statuses, load_statuses
from medmost.systems.http.aiohttp_transport import AiohttpTransport, system_connection_options
from medmost.systems.http.transport import HttpRequest, NoResponse, Transport
from medmost.systems.settings import FerzlSettings
from medmost.systems.soap.envelope import (
    CONTENT_TYPES,
    InvalidEnvelope,
    SoapMessage,
    Templates,
    build_envelope,
    read_message,
    text_of,
)
from medmost.systems.soap.failures import ServerFault, is_server_failure
from medmost.translation import Bilingual, english_only, verbatim
from medmost.translation import gettext as _

ACTION: Final = "http://ffoms.ru/services/tfoms/"

TIMEOUT_SECONDS: Final = 20.0
"""The request timeout in seconds."""

READY = "готов"
FAILED = "ошибка"
"""The final statuses of a deferred response. Any other status means that it is still pending."""


class DeferredResponse(msgspec.Struct, frozen=True):
    """A deferred response, which can be fetched later with this token."""

    token: str


class FerzlClient:
    """The ФЕРЗЛ client. The policy number is the only personal data that it sends."""

    def __init__(
        self,
        settings: FerzlSettings,
        transport: Transport,
        templates: Templates,
        statuses: Statuses | None = None,
    ) -> None:
        self._settings = settings
        self._transport = transport
        self._templates = templates
        self._statuses = statuses or load_statuses()

    async def query_policy(self, number: str, request: str) -> RegisteredPerson | DeferredResponse:
        """Query a patient's active policy and assigned clinics.

        Args:
            request: The request ID, which the response must echo.

        Raises:
            Transient: There was no valid response.
            Refused, Fatal: The registry rejected the query or the access token.
        """
        return await self._call("getPersonData", "ferzl-ask", request, number=number)

    async def fetch(self, token: str, request: str) -> RegisteredPerson | DeferredResponse:
        """Poll for a deferred response. Raise the same errors as `query_policy`."""
        response = await self._call("getPersonDataPoll", "ferzl-fetch", request, token=token)
        return (
            DeferredResponse(response.token or token) if isinstance(response, DeferredResponse) else response
        )

    def renew_token(self, settings: FerzlSettings) -> None:
        """Use the access token from these settings for subsequent requests."""
        self._settings = settings

    async def probe(self, request: str) -> None:
        """Send an empty query to test connectivity. Raise the errors of `query_policy` except Refused."""
        try:
            await self._call("getPersonData", "ferzl-ask", request, number="")
        except Refused:
            return

    async def close(self) -> None:
        await self._transport.close()

    async def _call(
        self, action: str, template: str, request_id: str, **values: str
    ) -> RegisteredPerson | DeferredResponse:
        namespace = self._settings.namespace.rstrip("/")
        body = self._templates.fill(template, namespace=namespace, request=request_id, **values)
        message = await self._send(build_envelope(str(body)), action)
        if message.name == "Fault":
            raise _rejection("Fault", message.text("faultstring"))
        if message.text("externalRequestId") != request_id:
            raise _invalid_response(_("the response is for a different request"))
        return read_person(message, self._statuses)

    async def _send(self, body: bytes, action: str) -> SoapMessage:
        headers = {"Content-Type": CONTENT_TYPES["1.1"], "SOAPAction": f'"{ACTION}{action}"'}
        if self._settings.token:
            headers["X-Auth-Token"] = self._settings.token
        request = HttpRequest(
            method="POST", url=self._settings.url, headers=headers, body=body, timeout=TIMEOUT_SECONDS
        )
        try:
            response = await self._transport(request)
        except NoResponse as error:
            reason = error.obstacle or _("no response{detail}").format(detail=english_only(f" ({error})"))
            raise Transient(
                "MM-FERZL-DOWN", verbatim("ФЕРЗЛ: {reason}").format(reason=reason), arrived=error.arrived
            ) from None
        if response.status in (401, 403):
            raise Fatal("MM-FERZL-TOKEN", _(t"FERZL rejected the token (status {response.status})"))
        try:
            message = read_message(response.body, response.headers)
        except InvalidEnvelope:
            raise _invalid_response(_(t"the response is not SOAP (status {response.status})")) from None
        if message.name == "Fault" and is_server_failure(message, response.status):
            text = _("{service} reported an internal error").format(service=_("FERZL"))
            raise ServerFault("MM-FERZL-DOWN", text)
        return message


def read_person(message: SoapMessage, statuses: Statuses) -> RegisteredPerson | DeferredResponse:
    """Parse a response. A response without a person means that the registry found no match.

    Raises:
        Refused: The response reports an error.
    """
    error = message.element.find("{*}errors/{*}errorItem")
    if error is not None:
        raise _rejection(text_of(error, "code"), text_of(error, "message"))
    person = message.element.find("{*}pd")
    if person is None:
        token = message.text("opToken")
        status = message.text("processingStatus").casefold()
        if status == FAILED:
            raise _rejection(status, "")
        pending = (token or status) and status != READY
        return DeferredResponse(token) if pending else RegisteredPerson()
    policies = [
        RegisteredPolicy(text_of(item, "enp"), statuses.is_valid_policy(text_of(item, "pcyStatus")))
        for item in person.iterfind("{*}policy/{*}policyItems")
    ]
    attached = [
        item
        for item in person.iterfind("{*}attach/{*}attachItems")
        if statuses.is_valid_attachment(text_of(item, "attachStatus"))
    ]
    clinics = {text_of(item, name) for item in attached for name in ("moId", "moFId")}
    deceased = any(text_of(item, "deathDate") for item in person.iterfind("{*}person/{*}personItems"))
    return RegisteredPerson(
        tuple(policy for policy in policies if policy.number), frozenset(clinics - {""}), deceased
    )


def _rejection(code: str, detail: str) -> Refused:
    return Refused("MM-FERZL-REFUSED", _(t"FERZL rejected the request ({code})"), said=code, reason=detail)


def _invalid_response(message: Bilingual) -> Transient:
    return Transient("MM-FERZL-ANSWER", verbatim("ФЕРЗЛ: {reason}").format(reason=message))


def create_ferzl_client(config: Config) -> FerzlClient | None:
    """Return the ФЕРЗЛ client, or None if no URL is configured."""
    ferzl = config.systems.ferzl
    if not ferzl.url:
        return None
    overrides = config.folder / TEMPLATES_DIR
    statuses = load_statuses(overrides)
    transport = AiohttpTransport(
        connections=1, connect=config.systems.gosuslugi.connect, options=system_connection_options(ferzl)
    )
    return FerzlClient(ferzl, transport, Templates(overrides), statuses)
