"""Effects that replace, interrupt or slow down an entire response."""

import asyncio
import socket
import struct
from collections.abc import Awaitable, Callable

from aiohttp import web

from medmost_stand.faults.rules import Rule

ResponseFactory = Callable[[], Awaitable[web.StreamResponse]]
_HTML = "<!DOCTYPE html><title>Технические работы</title><p>Сервис временно недоступен</p>"
_RESET_ON_CLOSE = struct.pack("ii", 1, 0)  # with a zero SO_LINGER, close() sends RST


async def status(rule: Rule, _: web.Request, __: ResponseFactory) -> web.StreamResponse:
    """Respond with the status `code` and optionally Retry-After, without executing the request."""
    code = rule.arguments["code"]
    wait = rule.arguments["retry_after"]
    headers = {} if wait is None else {"Retry-After": str(wait)}
    body = b'{"code":"internal_error","message":"fault"}' if code != 204 else None
    return web.Response(status=code, body=body, content_type="application/json", headers=headers)


async def html_200(_: Rule, __: web.Request, ___: ResponseFactory) -> web.StreamResponse:
    """Respond with an HTML maintenance page instead of JSON, without executing the request."""
    return web.Response(text=_HTML, content_type="text/html")


async def request_lost(_: Rule, request: web.Request, __: ResponseFactory) -> web.StreamResponse:
    """Drop the connection without executing the request."""
    return _drop(request)


async def response_lost(_: Rule, request: web.Request, respond: ResponseFactory) -> web.StreamResponse:
    """Execute the request, then drop the connection."""
    await respond()
    return _drop(request)


async def truncated(_: Rule, request: web.Request, respond: ResponseFactory) -> web.StreamResponse:
    """Execute the request, send half of the response, and close the connection normally."""
    response = await respond()
    half = await _half(request, response)
    if half is not None and request.transport is not None:
        request.transport.close()  # flushes the written data first
    return half or response


async def reset(_: Rule, request: web.Request, respond: ResponseFactory) -> web.StreamResponse:
    """Execute the request, send half of the response, and reset the connection (TCP RST)."""
    response = await respond()
    half = await _half(request, response)
    if half is not None and request.transport is not None:
        request.transport.get_extra_info("socket").setsockopt(
            socket.SOL_SOCKET, socket.SO_LINGER, _RESET_ON_CLOSE
        )
        request.transport.abort()
    return half or response


async def slow_drip(rule: Rule, request: web.Request, respond: ResponseFactory) -> web.StreamResponse:
    """Execute the request, and send the response in chunks of `bytes`, one every `ms` milliseconds."""
    response = await respond()
    content = _bytes(response)
    if not content:
        return response
    drip = _empty_stream(response, len(content))
    size: int = rule.arguments["bytes"]
    try:
        await drip.prepare(request)
        for start in range(0, len(content), size):
            await drip.write(content[start : start + size])
            await asyncio.sleep(rule.arguments["ms"] / 1000)
    except ConnectionError:
        return drip  # the client timed out, as intended
    return drip


async def _half(request: web.Request, response: web.StreamResponse) -> web.StreamResponse | None:
    content = _bytes(response)
    if len(content) < 2:
        return None
    cut = _empty_stream(response, len(content))
    await cut.prepare(request)
    await cut.write(content[: len(content) // 2])
    return cut


def _bytes(response: web.StreamResponse) -> bytes:
    body = response.body if isinstance(response, web.Response) else None
    return body if isinstance(body, bytes) else b""


def _empty_stream(response: web.StreamResponse, length: int) -> web.StreamResponse:
    stream = web.StreamResponse(status=response.status, headers={"Content-Type": "application/json"})
    stream.content_length = length
    return stream


def _drop(request: web.Request) -> web.Response:
    if request.transport is not None:
        request.transport.abort()
    return web.Response(status=499)
