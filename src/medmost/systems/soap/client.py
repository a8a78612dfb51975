"""An HTTP client for SOAP services."""

from __future__ import annotations

from collections.abc import Mapping

from medmost.domain.record import Side
from medmost.systems import error_mapping
from medmost.systems.error_mapping import Complaint
from medmost.systems.http.transport import HttpRequest, HttpResponse, NoAnswer, Transport
from medmost.systems.soap.envelope import CONTENT_TYPES, Message, NoEnvelope, read_message


class SoapClient:
    """A client for one SOAP endpoint.

    Args:
        side: The system that failures of this service are attributed to.
        deadline: The request timeout in seconds.
    """

    def __init__(self, side: Side, url: str, transport: Transport, deadline: float) -> None:
        self._side, self._url, self._transport, self._timeout_seconds = side, url, transport, deadline

    async def call(self, envelope: bytes, action: str) -> Message:
        """Send a SOAP 1.1 envelope and parse the response. Raise Transient if there is no SOAP response."""
        response = await self.send(
            envelope, {"Content-Type": CONTENT_TYPES["1.1"], "SOAPAction": f'"{action}"'}
        )
        try:
            return read_message(response.body)
        except NoEnvelope:
            complaint = Complaint(str(response.status), "the response is not a SOAP message")
            raise error_mapping.failure(self._side, max(response.status, 500), complaint, None) from None

    async def send(self, body: bytes, headers: Mapping[str, str]) -> HttpResponse:
        """Send a raw request body and return the raw response. Raise Transient if there is no response."""
        request = HttpRequest(
            method="POST", url=self._url, headers=dict(headers), body=body, timeout=self._timeout_seconds
        )
        try:
            return await self._transport(request)
        except NoAnswer as error:
            if error.obstacle is not None:
                raise error.obstacle.error(self._side) from None
            raise (error_mapping.lost if error.arrived else error_mapping.unreachable)(
                self._side, str(error)
            ) from None

    async def close(self) -> None:
        await self._transport.close()
