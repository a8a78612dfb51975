"""An HTTP client for SOAP services."""

from collections.abc import Mapping
from typing import Final

from medmost.systems import error_mapping
from medmost.systems.http.transport import HttpRequest, HttpResponse, NoResponse, Transport
from medmost.systems.soap.envelope import CONTENT_TYPES, SoapMessage
from medmost.systems.soap.failures import CodeReader, checked_message
from medmost.translation import Message
from medmost.translation import gettext as _

_ACCEPT = "text/xml, application/soap+xml, multipart/related"

REMD: Final = _("REMD")
FER: Final = _("FER")
SMEV: Final = _("SMEV 3")
BOOKING_SERVICE: Final = _("the existing booking service")


class SoapClient:
    """A client for one SOAP endpoint.

    Args:
        service: The name of the service in error messages.
        deadline: The request timeout in seconds.
    """

    def __init__(self, service: Message, url: str, transport: Transport, deadline: float) -> None:
        self._service = service
        self._url = url
        self._transport = transport
        self._timeout_seconds = deadline

    async def call(self, envelope: bytes, action: str, error_code: CodeReader) -> SoapMessage:
        """Send a SOAP 1.1 envelope and parse the response. Raise Transient after a temporary failure."""
        response = await self.send(
            envelope, {"Content-Type": CONTENT_TYPES["1.1"], "SOAPAction": f'"{action}"'}
        )
        return checked_message(self._service, response, error_code)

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
                raise error.obstacle.error(self._service) from None
            raise (error_mapping.lost_response_error if error.arrived else error_mapping.unreachable_error)(
                self._service, str(error)
            ) from None

    async def close(self) -> None:
        await self._transport.close()
