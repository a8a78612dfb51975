"""A proxy that forwards requests to a real system unchanged and records them with masking."""

import asyncio
from pathlib import Path
from urllib.parse import urlsplit

import aiohttp
from aiohttp import web

from medmost_stand.traffic import tape
from medmost_stand.traffic.masking import Mask

_HOP = frozenset(
    """connection keep-alive proxy-authenticate proxy-authorization te trailer transfer-encoding upgrade host
    content-length content-encoding accept-encoding""".split()
)
"""Hop-by-hop headers (RFC 9110 §7.6.1), and the headers that the proxy's HTTP client sets."""
MAX_BODY_BYTES = 64 * 1024 * 1024


class Recorder:
    """A recording proxy for the system at the URL `upstream`.

    Each exchange is masked and then appended to the file. Unmasked data is never written.
    """

    def __init__(self, upstream: str, path: Path, mask: Mask, system: str = "") -> None:
        self._upstream = upstream.rstrip("/")
        self._mask = mask
        self._path = path
        self._lock = asyncio.Lock()
        self._session: aiohttp.ClientSession | None = None
        self.recorded = 0
        self._system = system or str(urlsplit(upstream).port or "")

    def app(self) -> web.Application:
        """Return an application that forwards all paths."""
        app = web.Application(client_max_size=MAX_BODY_BYTES)
        app.router.add_route("*", "/{path:.*}", self._forward)
        app.on_startup.append(self._open)
        app.on_cleanup.append(self._close)
        return app

    async def _open(self, _: web.Application) -> None:
        self._session = aiohttp.ClientSession(auto_decompress=True)
        self._path.parent.mkdir(parents=True, exist_ok=True)
        self._path.touch(mode=0o600)
        self._path.write_bytes(tape.head(self._system))

    async def _close(self, _: web.Application) -> None:
        if self._session is not None:
            await self._session.close()

    async def _forward(self, request: web.Request) -> web.Response:
        if self._session is None:
            raise web.HTTPServiceUnavailable
        body = await request.read()
        headers = {name: value for name, value in request.headers.items() if name.lower() not in _HOP}
        target = self._upstream + request.raw_path
        async with self._session.request(
            request.method, target, data=body or None, headers=headers, allow_redirects=False
        ) as response:
            content = await response.read()
            response_headers = {
                name: value for name, value in response.headers.items() if name.lower() not in _HOP
            }
            status = response.status
        path, _, query = request.raw_path.partition("?")
        exchange = tape.masked(
            self._mask,
            request.method,
            path,
            query=query,
            headers=headers,
            body=body,
            status=status,
            answer_headers=response_headers,
            answer=content,
        )
        async with self._lock:
            await asyncio.to_thread(self._append, tape.line(exchange))
        self.recorded += 1
        return web.Response(status=status, headers=response_headers, body=content)

    def _append(self, line: bytes) -> None:
        with self._path.open("ab") as file:
            file.write(line)
