"""A proxy between medmost and a system. Tests can replace responses or edit the records in them."""

from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from fnmatch import fnmatchcase
from typing import Any

import aiohttp
import orjson
from aiohttp import web
from yarl import URL

from support.e2e.processes import Body

HOP_BY_HOP_HEADERS = frozenset(
    ("connection", "transfer-encoding", "content-length", "content-encoding", "keep-alive", "host")
)
Edit = Callable[[Body], Body]


@dataclass
class CannedResponse:
    """A fixed response. A matching request is not forwarded to the system."""

    method: str
    path: str  # a glob pattern, such as `/api/v1/policies/*`
    status: int
    body: bytes
    content_type: str = "application/json"
    hits: int = 0


@dataclass
class HttpProxy:
    """A proxy at `url`. `edits` maps a record ID to a function that modifies the record in responses."""

    url: str
    target: str
    canned: list[CannedResponse] = field(default_factory=list)
    edits: dict[str, Edit] = field(default_factory=dict)
    requests: list[tuple[str, str]] = field(default_factory=list)
    urls: list[str] = field(default_factory=list)  # as received, including the query string

    def respond_with(
        self, method: str, path: str, status: int, body: Any, content_type: str = "application/json"
    ) -> CannedResponse:
        """Return this response to all matching requests. `body` is encoded as JSON unless it is bytes."""
        raw = body if isinstance(body, bytes) else orjson.dumps(body)
        self.canned.append(CannedResponse(method, path, status, raw, content_type))
        return self.canned[-1]

    def reset(self) -> None:
        """Remove all fixed responses and edits."""
        self.canned.clear()
        self.edits.clear()

    def edited(self, raw: bytes) -> bytes:
        if not self.edits:
            return raw
        try:
            body = orjson.loads(raw)
        except orjson.JSONDecodeError:
            return raw
        if not isinstance(body, dict):
            return raw
        for name in ("items", "content"):
            if isinstance(body.get(name), list):
                body[name] = [self._edit_record(item) for item in body[name]]
        return orjson.dumps(self._edit_record(body))

    def _edit_record(self, item: Any) -> Any:
        edit = self.edits.get(str(item.get("id"))) if isinstance(item, dict) else None
        return item if edit is None else edit(dict(item))


async def _read(response: aiohttp.ClientResponse) -> tuple[bytes, bool]:
    """Return the received body and whether it is complete."""
    received = bytearray()
    try:
        async for part in response.content.iter_any():
            received += part
    except aiohttp.ClientPayloadError:
        return bytes(received), False
    return bytes(received), True


async def _cut(
    request: web.Request, raw: bytes, promised: int, headers: dict[str, str]
) -> web.StreamResponse:
    """Forward a truncated response: send fewer bytes than Content-Length, and close the connection."""
    response = web.StreamResponse(headers=headers)
    response.content_length = promised
    await response.prepare(request)
    await response.write(raw)
    if request.transport is not None:
        request.transport.close()
    return response


@asynccontextmanager
async def http_proxy(target: str) -> AsyncIterator[HttpProxy]:
    """Run the proxy on a free port for the duration of the block."""
    async with aiohttp.ClientSession(
        timeout=aiohttp.ClientTimeout(total=60), auto_decompress=True
    ) as session:
        app = web.Application(client_max_size=64 * 1024 * 1024)
        runner = web.AppRunner(app, access_log=None)
        proxy = HttpProxy("", target)

        async def forward(request: web.Request) -> web.StreamResponse:
            proxy.requests.append((request.method, request.path))
            proxy.urls.append(request.raw_path)
            for canned in proxy.canned:
                if canned.method == request.method and fnmatchcase(request.path, canned.path):
                    canned.hits += 1
                    return web.Response(
                        status=canned.status, body=canned.body, content_type=canned.content_type
                    )
            headers = {
                name: value
                for name, value in request.headers.items()
                if name.lower() not in HOP_BY_HOP_HEADERS
            }
            url = URL(target + request.raw_path, encoded=True)
            body = await request.read()
            async with session.request(
                request.method, url, data=body, headers=headers, allow_redirects=False
            ) as response:
                forwarded_headers = {
                    name: value
                    for name, value in response.headers.items()
                    if name.lower() not in HOP_BY_HOP_HEADERS
                }
                raw, complete = await _read(response)
                if complete:
                    return web.Response(
                        status=response.status, body=proxy.edited(raw), headers=forwarded_headers
                    )
                return await _cut(request, raw, response.content_length or 0, forwarded_headers)

        app.router.add_route("*", "/{path:.*}", forward)
        await runner.setup()
        site = web.TCPSite(runner, "127.0.0.1", 0)
        await site.start()
        proxy.url = f"http://127.0.0.1:{runner.addresses[0][1]}"
        try:
            yield proxy
        finally:
            await runner.cleanup()
