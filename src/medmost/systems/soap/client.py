"""Calls a SOAP service over HTTP: one message out, one message back."""

from __future__ import annotations

from collections.abc import Mapping

from medmost.domain.record import Side
from medmost.systems import error_mapping
from medmost.systems.error_mapping import Complaint
from medmost.systems.http.transport import HttpRequest, HttpResponse, NoAnswer, Transport
from medmost.systems.soap.envelope import CONTENT_TYPES, Message, NoEnvelope, read_message


class SoapClient:
    """`side`: whose trouble it is when the service fails. `deadline`: seconds for a call."""

    def __init__(self, side: Side, url: str, transport: Transport, deadline: float) -> None:
        self._side, self._url, self._transport, self._deadline = side, url, transport, deadline

    async def call(self, envelope: bytes, action: str) -> Message:
        """Sends an envelope of version 1.1 and takes the answer apart.

        Raises Transient where there is none.
        """
        answer = await self.send(
            envelope, {"Content-Type": CONTENT_TYPES["1.1"], "SOAPAction": f'"{action}"'}
        )
        try:
            return read_message(answer.body)
        except NoEnvelope:
            nothing = Complaint(str(answer.status), "no SOAP message")
            raise error_mapping.failure(self._side, max(answer.status, 500), nothing, None) from None

    async def send(self, body: bytes, headers: Mapping[str, str]) -> HttpResponse:
        """Sends a body as it is, and returns the answer as it is. Raises Transient where there is none."""
        request = HttpRequest(
            method="POST", url=self._url, headers=dict(headers), body=body, timeout=self._deadline
        )
        try:
            return await self._transport(request)
        except NoAnswer as none:
            if none.obstacle is not None:
                raise none.obstacle.error(self._side) from None
            raise (error_mapping.lost if none.arrived else error_mapping.unreachable)(
                self._side, str(none)
            ) from None

    async def close(self) -> None:
        await self._transport.close()
