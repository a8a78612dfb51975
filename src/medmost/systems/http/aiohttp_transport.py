"""Calls to the systems by aiohttp."""

from __future__ import annotations

import base64
import ssl

import aiohttp
import msgspec
from yarl import URL

from medmost.systems.http.network_errors import Obstacle, obstacle
from medmost.systems.http.transport import LARGEST_BODY, HttpRequest, HttpResponse, NoAnswer
from medmost.systems.signing.certificates import read_authorities

_TOO_LARGE = Obstacle(
    "MM-SYS-LOST",
    f"ответ больше {LARGEST_BODY >> 20} МБ не читается: уменьшите page_size этой системы",
    f"an answer over {LARGEST_BODY >> 20} MB is not read: lower the page_size of this system",
    arrived=True,
)


class Way(msgspec.Struct, frozen=True):
    """How to get to a system."""

    proxy: str | None = None  # without a name in it
    headers: dict[str, str] = {}  # for the proxy: who we are
    trust: ssl.SSLContext | None = None


def way_of(proxy: str, password: str, ca: str) -> Way:
    """The way that the settings describe; empty texts say nothing.

    Raises Fatal MM-SYS-CA for an unusable file.
    """
    url, trust, headers = URL(proxy), None, {}
    if url.user:
        headers["Proxy-Authorization"] = (
            "Basic " + base64.b64encode(f"{url.user}:{password}".encode()).decode()
        )
    if ca:
        trust = ssl.create_default_context()
        trust.load_verify_locations(cadata=read_authorities(ca))
    return Way(str(url.with_user(None)) if proxy else None, headers, trust)


class AiohttpTransport:
    """aiohttp with one pool per system: no redirects, environment proxies, cookies or hidden repeats."""

    def __init__(self, *, connections: int, connect: float, way: Way | None = None) -> None:
        """`way`: through which proxy, and whose certificates are believed besides this machine's."""
        self._connections = connections
        self._connect = connect
        self._way = way or Way()
        self._session: aiohttp.ClientSession | None = None

    async def __call__(self, request: HttpRequest) -> HttpResponse:
        session = self._opened()
        timeout = aiohttp.ClientTimeout(total=request.timeout, connect=None, sock_connect=self._connect)
        try:
            async with session.request(
                request.method,
                request.url,
                data=request.body,
                headers=request.headers,
                skip_auto_headers=("Content-Type",),  # a request without a body must not name a type of it
                allow_redirects=False,
                proxy_headers=self._way.headers,
                timeout=timeout,
            ) as response:
                return HttpResponse(response.status, response.headers, await _body(response))
        except (
            aiohttp.ClientConnectorError,
            aiohttp.ConnectionTimeoutError,
            aiohttp.ClientHttpProxyError,
        ) as error:
            raise NoAnswer(type(error).__name__, arrived=False, obstacle=obstacle(error)) from None
        except (aiohttp.ClientError, TimeoutError, OSError) as error:
            raise NoAnswer(type(error).__name__, arrived=True) from None

    async def close(self) -> None:
        if self._session is not None:
            await self._session.close()
            self._session = None

    def _opened(self) -> aiohttp.ClientSession:
        if self._session is None:
            session = aiohttp.ClientSession(
                connector=aiohttp.TCPConnector(limit=self._connections, ssl=self._way.trust or True),
                proxy=self._way.proxy,
                cookie_jar=aiohttp.DummyCookieJar(),
                trust_env=False,
                auto_decompress=True,
            )
            # aiohttp sends a PUT or DELETE again by itself when a kept connection drops; a lost answer would
            # then come back as a version conflict with ourselves. There is no public switch (3.14).
            session._retry_connection = False
            self._session = session
        return self._session


async def _body(response: aiohttp.ClientResponse) -> bytes:
    parts: list[bytes] = []
    size = 0
    async for part in response.content.iter_any():
        size += len(part)
        if size > LARGEST_BODY:
            response.close()
            raise NoAnswer("body too large", arrived=True, obstacle=_TOO_LARGE)
        parts.append(part)
    return b"".join(parts)
