"""HTTP routes for medmost's SOAP endpoints. Each endpoint authorizes and handles its own requests."""

import asyncio
from typing import Any

from litestar import Request, Response, get, post
from litestar.handlers import HTTPRouteHandler

from medmost.domain.limits import MAX_MESSAGE_BYTES
from medmost.systems.soap.envelope import IncomingCall, SoapResponse
from medmost.web.guards import client_address
from medmost.web.params import OPEN
from medmost.web.ports import ConsolePorts


def soap_routes(path: str) -> list[HTTPRouteHandler]:
    """Return the route handlers for one SOAP endpoint: POST for calls, and GET for its WSDL (`?wsdl`)."""

    async def handle(request: Request[Any, Any, Any], call: IncomingCall) -> SoapResponse:
        ports: ConsolePorts = request.app.state.ports
        return await ports.soap[path](call)

    @get(path, opt=OPEN, include_in_schema=False)
    async def wsdl(request: Request[Any, Any, Any]) -> Response[bytes]:
        url = str(request.url).partition("?")[0]
        if request.app.state.auth.secure:  # the reverse proxy has terminated TLS
            url = url.replace("http://", "https://", 1)
        return _to_http(
            await handle(
                request, IncomingCall({}, b"", client_address(request), asyncio.Event(), wsdl_for=url)
            )
        )

    @post(path, opt=OPEN, request_max_body_size=MAX_MESSAGE_BYTES, status_code=200, include_in_schema=False)
    async def soap(request: Request[Any, Any, Any]) -> Response[bytes]:
        headers = {name.lower(): value for name, value in request.headers.items()}
        body = await request.body()
        disconnected = asyncio.Event()
        watcher = asyncio.create_task(_watch_for_disconnect(request, disconnected))
        try:
            response = await handle(
                request, IncomingCall(headers, body, client_address(request), disconnected)
            )
        finally:
            watcher.cancel()
        return _to_http(response)

    return [soap, wsdl]


def _to_http(response: SoapResponse) -> Response[bytes]:
    # Set the header directly because Litestar appends a charset to text media types.
    return Response(
        response.body, status_code=response.status, headers={"Content-Type": response.content_type}
    )


async def _watch_for_disconnect(request: Request[Any, Any, Any], disconnected: asyncio.Event) -> None:
    """Set `disconnected` when the client disconnects before it receives the response."""
    while (await request.receive())["type"] != "http.disconnect":
        continue
    disconnected.set()
