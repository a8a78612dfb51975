"""Serve an ASGI application in the current event loop until shutdown."""

import asyncio
import contextlib
import logging
import socket
from collections.abc import Callable, Iterator
from typing import Any, Final

import uvicorn

from medmost.domain.errors import Fatal
from medmost.translation import gettext as _

GRACE: Final = 1  # seconds allowed for in-flight requests at shutdown


class _Server(uvicorn.Server):
    @contextlib.contextmanager
    def capture_signals(self) -> Iterator[None]:
        """Install no signal handlers. The process handles signals and sets `stop`."""
        yield


def with_head_support(app: Any) -> Any:
    """Wrap `app` to handle HEAD as GET without a response body. A stream ends after its headers."""

    async def middleware(scope: Any, receive: Any, send: Any) -> None:
        if scope["type"] != "http" or scope["method"] != "HEAD":
            await app(scope, receive, send)
            return
        request_read = False
        responded = False

        async def receive_once() -> Any:
            nonlocal request_read
            if request_read:
                return {"type": "http.disconnect"}
            request_read = True
            return await receive()

        async def headers_only(message: Any) -> None:
            nonlocal responded
            if message["type"] == "http.response.start":
                await send(message)
            elif not responded:
                responded = True
                await send({"type": "http.response.body", "body": b"", "more_body": False})

        await app({**scope, "method": "GET"}, receive_once, headers_only)

    return middleware


def with_length_check(app: Any) -> Any:
    """Wrap `app` to reject requests that have both Content-Length and Transfer-Encoding (RFC 9112 §6.3).

    The connection is closed as well. This prevents request smuggling, in which a reverse proxy uses the other
    header and part of the body is treated as another client's request.
    """

    async def middleware(scope: Any, receive: Any, send: Any) -> None:
        names = {name for name, __ in scope.get("headers", ())}
        if not {b"content-length", b"transfer-encoding"} <= names:
            await app(scope, receive, send)
            return
        await send({"type": "http.response.start", "status": 400, "headers": [(b"connection", b"close")]})
        await send({"type": "http.response.body", "body": b""})

    return middleware


def with_ending_streams(app: Any, closing: asyncio.Event) -> Any:
    """Wrap `app` to end its event streams when `closing` is set.

    A stream never finishes by itself, so the server would cancel it after `GRACE` and log an error.
    """

    async def middleware(scope: Any, receive: Any, send: Any) -> None:
        is_streaming = False

        async def tracking_send(message: Any) -> None:
            nonlocal is_streaming
            if message["type"] == "http.response.start":
                content_type = dict(message.get("headers", ())).get(b"content-type", b"")
                is_streaming = content_type.startswith(b"text/event-stream")
            elif not message.get("more_body"):
                is_streaming = False
            await send(message)

        async def receive_until_closing() -> Any:
            if not is_streaming:
                return await receive()
            received = asyncio.ensure_future(receive())
            closed = asyncio.create_task(closing.wait())
            try:
                await asyncio.wait({received, closed}, return_when=asyncio.FIRST_COMPLETED)
                return received.result() if received.done() else {"type": "http.disconnect"}
            finally:
                received.cancel()
                closed.cancel()

        await app(scope, receive_until_closing, tracking_send)
        if is_streaming and closing.is_set():
            await send({"type": "http.response.body", "body": b""})

    return middleware


async def serve(
    app: Any,
    host: str,
    port: int,
    stop: asyncio.Event,
    *,
    bound: Callable[[int], None] | None = None,
) -> None:
    """Serve `app` until `stop` is set, then shut down within a second.

    `bound` is called with the actual port number, which is useful if `port` is 0.

    Raises:
        Fatal: MM-WEB-PORT if the address cannot be bound.
    """
    listener = _listen(host, port)
    logging.getLogger("uvicorn").setLevel(logging.WARNING)
    closing = asyncio.Event()
    config = uvicorn.Config(
        with_ending_streams(with_length_check(with_head_support(app)), closing),
        log_config=None,
        access_log=False,  # request URLs must not be logged
        server_header=False,
        proxy_headers=False,
        timeout_graceful_shutdown=GRACE,
    )
    server = _Server(config)
    if bound is not None:
        bound(listener.getsockname()[1])
    serving = asyncio.create_task(server.serve(sockets=[listener]))
    stopping = asyncio.create_task(stop.wait())
    try:
        await asyncio.wait({serving, stopping}, return_when=asyncio.FIRST_COMPLETED)
    finally:
        closing.set()
        server.should_exit = True
        stopping.cancel()
        await serving
        listener.close()


def _listen(host: str, port: int) -> socket.socket:
    family = socket.AF_INET6 if ":" in host else socket.AF_INET
    # Without the protocol, asyncio leaves TCP_NODELAY off, which delays a response by up to 40 ms.
    listener = socket.socket(family, socket.SOCK_STREAM, socket.IPPROTO_TCP)
    listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    try:
        listener.bind((host, port))
        listener.listen(128)
    except OSError as error:
        listener.close()
        raise Fatal(
            "MM-WEB-PORT",
            _(t"the console cannot listen on {host}:{port} ({error.strerror}): set another console.port"),
        ) from error
    return listener
