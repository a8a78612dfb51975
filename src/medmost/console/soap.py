"""Doors for SOAP services that call medmost: who may call, and what is answered, each door decides itself."""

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
    """The route of one service."""

    @post(path, opt=OPEN, request_max_body_size=CALL_BYTES, status_code=200, include_in_schema=False)
    async def soap(request: Request[Any, Any, Any]) -> Response[bytes]:
        headers = {name.lower(): value for name, value in request.headers.items()}
        body, gone = await request.body(), asyncio.Event()
        watching = asyncio.create_task(_hears_the_end(request, gone))
        try:
            answer = await door(IncomingCall(headers, body, address_of(request), gone))
        finally:
            watching.cancel()
        # as a header: to a media type that is text, Litestar adds a charset of its own
        return Response(answer.body, status_code=answer.status, headers={"Content-Type": answer.content_type})

    return soap


async def _hears_the_end(request: Request[Any, Any, Any], gone: asyncio.Event) -> None:
    """Sets `gone` when the caller hangs up before it has its answer."""
    while (await request.receive())["type"] != "http.disconnect":
        continue
    gone.set()
