"""The request object that is passed to handlers and modified by injected faults."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass

import orjson
from aiohttp import web
from aiohttp.http_exceptions import HttpProcessingError

from medmost_stand.data.rejection import RejectionReason, RequestRejected
from medmost_stand.data.schema import Body

MAX_BODY_BYTES = 32 * 1024 * 1024


@dataclass(frozen=True, slots=True)
class Call:
    """An HTTP request, with the authenticated client and the collection that it addresses."""

    request: web.Request
    client: str
    collection: str
    take: Callable[[Call, Body], Body] | None = None  # a fault's transformation of the request body
    shift: int = 0  # number of rows by which a fault shifts the start of a page
    miscount: int = 0  # number of rows by which a fault overstates the length of a list

    @property
    def id(self) -> str:
        """The record ID in the request path."""
        return self.request.match_info["id"]

    async def json(self) -> Body:
        """Parse the body as a JSON object, or raise `RequestRejected` (BAD_REQUEST or TOO_LARGE)."""
        try:
            raw = await self.request.read()
            body = orjson.loads(raw)
        except web.HTTPRequestEntityTooLarge:
            raise RequestRejected(
                RejectionReason.TOO_LARGE, f"Тело запроса больше {MAX_BODY_BYTES} байт"
            ) from None
        except orjson.JSONDecodeError:
            raise RequestRejected(
                RejectionReason.BAD_REQUEST, "Тело запроса не разбирается как JSON"
            ) from None
        if not isinstance(body, dict):
            raise RequestRejected(RejectionReason.BAD_REQUEST, "Тело запроса должно быть объектом JSON")
        return body if self.take is None else self.take(self, body)

    async def form(self) -> Mapping[str, object]:
        """Parse the body as a form, or raise `RequestRejected` (BAD_REQUEST)."""
        try:
            return await self.request.post()
        except ValueError, LookupError, HttpProcessingError, web.HTTPException:
            raise RequestRejected(
                RejectionReason.BAD_REQUEST, "Тело запроса не разбирается как форма"
            ) from None
