"""Tests that the transport for quick commands behaves like aiohttp and respects timeouts."""

from __future__ import annotations

import asyncio
import time
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager

import aiohttp.web
import pytest

from medmost.systems.http.aiohttp_transport import AiohttpTransport
from medmost.systems.http.stdlib_transport import StdlibTransport
from medmost.systems.http.transport import HttpRequest, HttpResponse, NoResponse, Transport
from support.ports import free_port

Serve = Callable[[aiohttp.web.BaseRequest], Awaitable[aiohttp.web.StreamResponse]]


@asynccontextmanager
async def server(serve: Serve) -> AsyncIterator[str]:
    runner = aiohttp.web.ServerRunner(aiohttp.web.Server(serve))
    await runner.setup()
    await aiohttp.web.TCPSite(runner, "127.0.0.1", 0).start()
    yield f"http://127.0.0.1:{runner.addresses[0][1]}"
    await runner.cleanup()


def careful() -> Transport:
    return AiohttpTransport(connections=1, connect=3)


def never() -> Transport:
    raise AssertionError("nothing has failed")


async def ask(url: str, body: bytes | None = None, timeout: float = 5, other: object = never) -> HttpResponse:
    transport = StdlibTransport(other, connect=3)
    method, headers = "GET" if body is None else "POST", {"X-Client": "medmost"}
    try:
        return await transport(
            HttpRequest(method=method, url=url, headers=headers, body=body, timeout=timeout)
        )
    finally:
        await transport.close()


@pytest.mark.parametrize("body", [None, b'{"a": 1}'])
async def test_request_is_sent_unchanged(body: bytes | None) -> None:
    async def serve(request: aiohttp.web.BaseRequest) -> aiohttp.web.Response:
        echo = {"method": request.method, "at": request.raw_path, "client": request.headers["X-Client"]}
        echo["body"] = (await request.read()).decode()
        return aiohttp.web.json_response(echo, status=202, headers={"X-Environment": "stand"})

    async with server(serve) as url:
        response = await ask(f"{url}/a/%D1%8F?since=1%2B2&x", body)
    assert (response.status, response.headers.get("x-environment")) == (202, "stand")
    method = "GET" if body is None else "POST"
    expected = {"method": method, "at": "/a/%D1%8F?since=1%2B2&x", "client": "medmost"}
    assert aiohttp.web.json_response(expected | {"body": (body or b"").decode()}).body == response.body


async def test_slow_response_times_out() -> None:
    async def drip(request: aiohttp.web.BaseRequest) -> aiohttp.web.StreamResponse:
        response = aiohttp.web.StreamResponse()
        await response.prepare(request)
        while True:
            await response.write(b" ")
            await asyncio.sleep(0.05)

    async with server(drip) as url:
        started_at = time.monotonic()
        with pytest.raises(NoResponse) as caught:
            await ask(url, timeout=0.3)
        assert caught.value.arrived
        await asyncio.get_running_loop().shutdown_default_executor()  # as at program exit
        assert time.monotonic() - started_at < 60, "the response never ends, so the transport must give up"


async def test_failure_is_diagnosed_by_fallback_transport() -> None:
    with pytest.raises(NoResponse) as caught:
        await ask(f"http://127.0.0.1:{free_port()}/", other=careful)
    assert not caught.value.arrived


async def test_compressed_response_is_decompressed() -> None:
    async def serve(_: aiohttp.web.BaseRequest) -> aiohttp.web.Response:
        response = aiohttp.web.Response(text="{}" * 1000)
        response.enable_compression(aiohttp.web.ContentCoding.gzip)
        return response

    async with server(serve) as url:
        assert (await ask(url, other=careful)).body == b"{}" * 1000
