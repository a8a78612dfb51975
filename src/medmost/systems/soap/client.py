"""An HTTP client for SOAP services."""

from __future__ import annotations

from collections.abc import Mapping

from medmost.domain.errors import Transient
from medmost.domain.record import SYSTEM_NAMES, Side
from medmost.systems import error_mapping
from medmost.systems.http.transport import HttpRequest, HttpResponse, NoResponse, Transport
from medmost.systems.soap.envelope import CONTENT_TYPES, InvalidEnvelope, SoapMessage, read_message
from medmost.translation import gettext as _

_ACCEPT = "text/xml, application/soap+xml, multipart/related"


def not_soap_error(side: Side, status: int) -> Transient:
    """Return the error for a response that is not a SOAP message. The request may have been processed."""
    message = SYSTEM_NAMES[side]
    return Transient(
        "MM-SYS-DOWN",
        _("{reason} responded with status {status} but not with the expected SOAP message").format(
            reason=message, status=status
        ),
    )


class SoapClient:
    """A client for one SOAP endpoint.

    Args:
        side: The system that failures of this service are attributed to.
        deadline: The request timeout in seconds.
    """

    def __init__(self, side: Side, url: str, transport: Transport, deadline: float) -> None:
        self._side = side
        self._url = url
        self._transport = transport
        self._timeout_seconds = deadline

    async def call(self, envelope: bytes, action: str) -> SoapMessage:
        """Send a SOAP 1.1 envelope and parse the response. Raise Transient if there is no SOAP response."""
        response = await self.send(
            envelope, {"Content-Type": CONTENT_TYPES["1.1"], "SOAPAction": f'"{action}"'}
        )
        try:
            return read_message(response.body, response.headers)
        except InvalidEnvelope:
            raise not_soap_error(self._side, response.status) from None

    async def send(self, body: bytes, headers: Mapping[str, str]) -> HttpResponse:
        """Send a raw request body and return the raw response. Raise Transient if there is no response."""
        request = HttpRequest(
            method="POST",
            url=self._url,
            headers={"Accept": _ACCEPT, **headers},
            body=body,
            timeout=self._timeout_seconds,
        )
        try:
            return await self._transport(request)
        except NoResponse as error:
            if error.obstacle is not None:
                raise error.obstacle.error(self._side) from None
            raise (error_mapping.lost_response_error if error.arrived else error_mapping.unreachable_error)(
                self._side, str(error)
            ) from None

    async def close(self) -> None:
        await self._transport.close()
