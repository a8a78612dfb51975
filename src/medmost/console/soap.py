"""HTTP routes for medmost's SOAP endpoints. Each endpoint authorizes and handles its own requests."""

from __future__ import annotations

import asyncio
from typing import Any

from litestar import Request, Response, post
from litestar.handlers import HTTPRouteHandler

from medmost.systems.soap.envelope import IncomingCall
from medmost.web.guards import address_of
from medmost.web.params import OPEN
from medmost.web.ports import SoapDoor

CALL_BYTES = 1_000_000


def soap_route(path: str, door: SoapDoor) -> HTTPRouteHandler:
    """Return the route handler for one SOAP endpoint."""

    @post(path, opt=OPEN, request_max_body_size=CALL_BYTES, status_code=200, include_in_schema=False)
    async def soap(request: Request[Any, Any, Any]) -> Response[bytes]:
        headers = {name.lower(): value for name, value in request.headers.items()}
        body, disconnected = await request.body(), asyncio.Event()
        watcher = asyncio.create_task(_watch_for_disconnect(request, disconnected))
        try:
            response = await door(IncomingCall(headers, body, address_of(request), disconnected))
        finally:
            watcher.cancel()
        # Set the header directly because Litestar appends a charset to text media types.
        return Response(
            response.body, status_code=response.status, headers={"Content-Type": response.content_type}
        )

    return soap


async def _watch_for_disconnect(request: Request[Any, Any, Any], disconnected: asyncio.Event) -> None:
    """Set `disconnected` when the client disconnects before it receives the response."""
    while (await request.receive())["type"] != "http.disconnect":
        continue
    disconnected.set()
