"""Calls by the standard library, for a command that makes two of them: to load aiohttp takes longer."""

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

from medmost.systems.http.transport import LARGEST_BODY, HttpRequest, HttpResponse, NoAnswer, Transport


class QuickTransport:
    """Makes each call in a thread of its own, on a connection of its own. It knows no proxy.

    What fails is tried again by `thorough`, which can tell what stands in the way. So it is only for calls
    that may be repeated: looks and logins.
    """

    def __init__(self, thorough: Callable[[], Transport], *, connect: float) -> None:
        """`connect`: seconds to have a connection."""
        self._make_thorough, self._connect = thorough, connect
        self._thorough: Transport | None = None

    async def __call__(self, request: HttpRequest) -> HttpResponse:
        until = time.monotonic() + request.timeout
        if self._thorough is None:
            try:
                return await self._quick(request)
            except (OSError, HTTPException, UnicodeError):  # the last: a header beyond Latin letters
                self._thorough = self._make_thorough()
        left = max(0.05, until - time.monotonic())
        return await self._thorough(msgspec.structs.replace(request, timeout=left))

    async def close(self) -> None:
        if self._thorough is not None:
            await self._thorough.close()

    async def _quick(self, request: HttpRequest) -> HttpResponse:
        address = urlsplit(request.url)
        connection = (
            HTTPSConnection(address.netloc, timeout=self._connect, context=_trust())
            if address.scheme == "https"
            else HTTPConnection(address.netloc, timeout=self._connect)
        )
        try:
            async with asyncio.timeout(request.timeout):
                return await asyncio.to_thread(_answer, connection, request)
        except TimeoutError as error:  # there is nothing more to be told of it
            raise NoAnswer(type(error).__name__, arrived=connection.sock is not None) from None
        finally:
            if connection.sock is not None:
                with suppress(OSError):
                    connection.sock.shutdown(socket.SHUT_RDWR)  # the thread may still be reading
            connection.close()


def _answer(connection: HTTPConnection, request: HttpRequest) -> HttpResponse:
    connection.connect()
    connection.sock.settimeout(request.timeout)
    target = request.url.split("/", 3)[3:]
    connection.request(request.method, "/" + "".join(target), request.body, request.headers)
    response = connection.getresponse()
    body = response.read(LARGEST_BODY + 1)
    if len(body) > LARGEST_BODY or response.headers.get("Content-Encoding", "identity") != "identity":
        raise HTTPException("not to be read here")
    # its headers are looked up without regard to case, too
    return HttpResponse(response.status, cast("Mapping[str, str]", response.headers), body)


@cache
def _trust() -> ssl.SSLContext:
    return ssl.create_default_context()
