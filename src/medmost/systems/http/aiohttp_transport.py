"""The default HTTP transport, based on aiohttp."""

import asyncio
import base64
import ssl

import aiohttp
import msgspec
from yarl import URL

from medmost.crypto.tls import client_context, default_https_context
from medmost.domain.limits import MAX_RESPONSE_BYTES, MAX_SCANNED_BYTES
from medmost.systems.http.client_certificates import load_client_certificate
from medmost.systems.http.network_errors import (
    ConnectionProblem,
    client_certificate_problem,
    diagnose_connection,
    diagnose_first_request,
    diagnose_gateway,
    is_certificate_alert,
    is_certificate_page,
)
from medmost.systems.http.record_filter import StreamingRecordFilter
from medmost.systems.http.transport import HttpRequest, HttpResponse, NoResponse, ResponseTooLarge
from medmost.systems.settings import TlsSettings
from medmost.systems.signing.certificates import read_authorities

_NOT_CONNECTED = (aiohttp.ClientConnectorError, aiohttp.ConnectionTimeoutError, aiohttp.ClientHttpProxyError)
IDLE_SECONDS = 4
"""Node.js, Apache and Uvicorn close a connection after five idle seconds, and a request can cross that."""


class ConnectionOptions(msgspec.Struct, frozen=True):
    """The proxy and TLS options for connecting to a system."""

    proxy: str | None = None  # the proxy URL without credentials
    headers: dict[str, str] = {}  # proxy authentication headers
    trust: ssl.SSLContext | None = None
    client_certificate: str = ""  # the chain that `trust` presents
    gateways: dict[tuple[str | None, int | None], URL] = {}  # by the host and port of the server

    def tls_for(self, url: URL) -> ssl.SSLContext | bool:
        """Return aiohttp's `ssl` argument for a request. Plain HTTP does not load the machine's CAs."""
        return self.trust or (default_https_context() if url.scheme == "https" else True)


def connection_options(proxy: str, password: str, ca: str) -> ConnectionOptions:
    """Build the connection options from the settings. Empty strings mean that an option is not set.

    Raises:
        Fatal: MM-SYS-CA if the CA file is unusable.
    """
    url = URL(proxy)
    ssl_context = None
    headers = {}
    if url.user:
        headers["Proxy-Authorization"] = (
            "Basic " + base64.b64encode(f"{url.user}:{password}".encode()).decode()
        )
    if ca:
        ssl_context = client_context()
        ssl_context.load_verify_locations(cadata=read_authorities(ca))
    return ConnectionOptions(str(url.with_user(None)) if proxy else None, headers, ssl_context)


def system_connection_options(tls: TlsSettings, proxy: str = "", password: str = "") -> ConnectionOptions:
    """Build the connection options of a system, with its client certificate and gateways."""
    options = connection_options(proxy, password, tls.ca)
    ssl_context = options.trust
    if tls.client_certificate:
        ssl_context = ssl_context or client_context()
        load_client_certificate(ssl_context, tls.client_certificate, tls.client_key)
    gateways = {(URL(server).host, URL(server).port): URL(local) for server, local in tls.gateways.items()}
    return msgspec.structs.replace(
        options, trust=ssl_context, client_certificate=tls.client_certificate, gateways=gateways
    )


class AiohttpTransport:
    """A transport with one connection pool per system.

    It does not follow redirects, read proxy environment variables, store cookies or retry requests. Only the
    transport knows about gateways, so links, token audiences and browsers all use a system's real address.
    """

    def __init__(self, *, connections: int, connect: float, options: ConnectionOptions | None = None) -> None:
        """Initialize the transport. `options` specifies the proxy and any additional trusted CAs."""
        self._connections = connections
        self._connect_timeout = connect
        self._options = options or ConnectionOptions()
        self._session: aiohttp.ClientSession | None = None
        self._responding_servers: set[str] = set()

    async def __call__(self, request: HttpRequest) -> HttpResponse:
        session = self._get_session()
        timeout = aiohttp.ClientTimeout(
            total=request.timeout, connect=None, sock_connect=self._connect_timeout
        )
        try:
            url = URL(request.url)
        except ValueError:
            raise NoResponse("InvalidURL", arrived=False) from None
        headers = request.headers
        if gateway := self._options.gateways.get((url.host, url.port)):
            headers = {"Host": url.host_port_subcomponent or "", **headers}
            url = URL(f"{gateway.origin()}{url.raw_path_qs}", encoded=True)
        try:
            async with session.request(
                request.method,
                url,
                data=request.body,
                headers=headers,
                proxy=None if gateway else self._options.proxy,
                skip_auto_headers=("Content-Type",),  # do not set a content type if there is no body
                allow_redirects=False,
                proxy_headers=self._options.headers,
                ssl=self._options.tls_for(url),
                timeout=timeout,
            ) as response:
                self._responding_servers.add(url.raw_authority)
                body = await _read_body(response, request.record_depth)
        except (aiohttp.ClientError, TimeoutError, OSError) as error:
            problem = diagnose_gateway(error, str(gateway)) if gateway else self._diagnose(error, url)
            arrived = problem.arrived if problem else not isinstance(error, _NOT_CONNECTED)
            raise NoResponse(type(error).__name__, arrived=arrived, obstacle=problem) from None
        if is_certificate_page(response.status, body):
            problem = client_certificate_problem(self._options.client_certificate, by_gateway=bool(gateway))
            raise NoResponse(f"HTTP {response.status}", arrived=False, obstacle=problem)
        return HttpResponse(response.status, response.headers, body)

    def _diagnose(self, error: Exception, url: URL) -> ConnectionProblem | None:
        if is_certificate_alert(error):
            return client_certificate_problem(self._options.client_certificate)
        if isinstance(error, _NOT_CONNECTED):
            return diagnose_connection(error)
        is_first_request = url.scheme == "https" and url.raw_authority not in self._responding_servers
        return diagnose_first_request(error) if is_first_request else None

    async def close(self) -> None:
        if self._session is not None:
            await self._session.close()
            self._session = None

    def _get_session(self) -> aiohttp.ClientSession:
        if self._session is None:
            session = aiohttp.ClientSession(
                connector=aiohttp.TCPConnector(
                    limit=self._connections, ssl=self._options.trust or True, keepalive_timeout=IDLE_SECONDS
                ),
                cookie_jar=aiohttp.DummyCookieJar(),
                trust_env=False,
                auto_decompress=True,
            )
            # aiohttp automatically retries a PUT or DELETE if a keep-alive connection drops. A lost response
            # would then cause a version conflict with our own write. aiohttp 3.14 has no public option to
            # disable this.
            if not hasattr(session, "_retry_connection"):
                raise RuntimeError("cannot disable retries in this aiohttp version; install the locked one")
            session._retry_connection = False
            self._session = session
        return self._session


async def _read_body(response: aiohttp.ClientResponse, record_depth: int | None) -> bytes:
    chunks: list[bytes] = []
    size = 0
    async for chunk in response.content.iter_any():
        size += len(chunk)
        chunks.append(chunk)
        if size > MAX_RESPONSE_BYTES:
            body = None if record_depth is None else await _filtered(response, chunks, record_depth)
            if body is None:
                response.close()
                raise ResponseTooLarge(max(response.content.total_bytes, response.content_length or 0))
            return body
    return b"".join(chunks)


async def _filtered(
    response: aiohttp.ClientResponse, received: list[bytes], record_depth: int
) -> bytes | None:
    """Return the body without its oversized records, or None if it is still too large.

    `received` contains the chunks that were already read. It is emptied to release their memory.
    """
    records = StreamingRecordFilter(record_depth)
    size = 0
    received.reverse()
    try:
        while chunk := received.pop() if received else await response.content.readany():
            records.feed(chunk)
            size += len(chunk)
            if records.size > MAX_RESPONSE_BYTES or size > MAX_SCANNED_BYTES:
                return None
            await asyncio.sleep(0)
    except TimeoutError:  # a smaller page may arrive in time
        return None
    return records.result()
