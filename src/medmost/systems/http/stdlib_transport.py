"""A standard library transport for commands whose few requests take less time than importing aiohttp."""

from __future__ import annotations

import asyncio
import socket
import ssl
import time
from collections.abc import Callable, Mapping
from contextlib import suppress
from functools import cache
from http.client import HTTPConnection, HTTPException, HTTPSConnection
from typing import cast
from urllib.parse import urlsplit

import msgspec

from medmost.systems.http.transport import LARGEST_BODY, HttpRequest, HttpResponse, NoResponse, Transport


class StdlibTransport:
    """A transport that uses a new thread and connection for each request. It does not support proxies.

    A failed request is retried with the transport from `create_fallback`, which can diagnose the failure. Use
    this class only for requests that are safe to retry, such as reads and logins.
    """

    def __init__(self, create_fallback: Callable[[], Transport], *, connect: float) -> None:
        """Initialize the transport. `connect` is the connection timeout in seconds."""
        self._create_fallback, self._connect_timeout = create_fallback, connect
        self._fallback: Transport | None = None

    async def __call__(self, request: HttpRequest) -> HttpResponse:
        deadline = time.monotonic() + request.timeout
        if self._fallback is None:
            try:
                return await self._send_in_thread(request)
            except (OSError, HTTPException, UnicodeError):  # UnicodeError means a non-Latin header
                self._fallback = self._create_fallback()
        remaining_seconds = max(0.05, deadline - time.monotonic())
        return await self._fallback(msgspec.structs.replace(request, timeout=remaining_seconds))

    async def close(self) -> None:
        if self._fallback is not None:
            await self._fallback.close()

    async def _send_in_thread(self, request: HttpRequest) -> HttpResponse:
        url = urlsplit(request.url)
        connection = (
            HTTPSConnection(url.netloc, timeout=self._connect_timeout, context=_ssl_context())
            if url.scheme == "https"
            else HTTPConnection(url.netloc, timeout=self._connect_timeout)
        )
        try:
            async with asyncio.timeout(request.timeout):
                return await asyncio.to_thread(_send_blocking, connection, request)
        except TimeoutError as error:  # the fallback transport could not add any details
            raise NoResponse(type(error).__name__, arrived=connection.sock is not None) from None
        finally:
            if connection.sock is not None:
                with suppress(OSError):
                    connection.sock.shutdown(socket.SHUT_RDWR)  # the thread may still be reading
            connection.close()


def _send_blocking(connection: HTTPConnection, request: HttpRequest) -> HttpResponse:
    connection.connect()
    connection.sock.settimeout(request.timeout)
    target = request.url.split("/", 3)[3:]
    connection.request(request.method, "/" + "".join(target), request.body, request.headers)
    response = connection.getresponse()
    body = response.read(LARGEST_BODY + 1)
    if len(body) > LARGEST_BODY or response.headers.get("Content-Encoding", "identity") != "identity":
        raise HTTPException("the response is too large or compressed")
    # These headers are also case-insensitive.
    return HttpResponse(response.status, cast("Mapping[str, str]", response.headers), body)


@cache
def _ssl_context() -> ssl.SSLContext:
    return ssl.create_default_context()
