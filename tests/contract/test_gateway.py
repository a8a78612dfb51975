"""Tests that a gateway which responds instead of a system causes an outage and never a rejection."""

import asyncio
from collections.abc import AsyncIterator, Callable

import pytest
from aiohttp import web
from aiohttp.test_utils import RawTestServer
from yarl import URL

from contract.system_harness import SystemHarness, change, running
from medmost.domain.errors import Transient
from medmost.domain.record import Side

pytestmark = pytest.mark.slow

Page = Callable[[web.BaseRequest], web.Response | None]
"""A function that returns the gateway's own response, or None to forward the request."""

OUTAGES: dict[str, Page] = {
    "html 404": lambda _: web.Response(status=404, text="<h1>Not Found</h1>", content_type="text/html"),
    "json 404": lambda _: web.json_response({"status": 404, "error": "Not Found"}, status=404),
    "empty 410": lambda _: web.Response(status=410),
    "text 400": lambda _: web.Response(status=400, text="Invalid Hostname"),
    "maintenance page": lambda request: web.Response(
        status=200 if request.method == "GET" else 405, text="<p>Back soon</p>", content_type="text/html"
    ),
}


class Gateway:
    """A reverse proxy in front of a simulated system."""

    def __init__(self, remote: SystemHarness) -> None:
        self.remote = remote
        self.url = ""
        self.page: Page = lambda _: None
        self.requests: list[str] = []

    async def handle(self, request: web.BaseRequest) -> web.Response:
        self.requests.append(f"{request.method} {request.path}")
        if (own_response := self.page(request)) is not None:
            return own_response
        url = self.remote.address + request.raw_path
        body = await request.read()
        async with self.remote.session.request(
            request.method, URL(url, encoded=True), headers=request.headers, data=body
        ) as response:
            return web.Response(status=response.status, body=await response.read(), headers=response.headers)


@pytest.fixture(params=list(Side))
async def gateway(request) -> AsyncIterator[Gateway]:
    async with running(request.param) as remote:
        proxy = Gateway(remote)
        async with RawTestServer(proxy.handle) as server:
            proxy.url = str(server.make_url("")).rstrip("/")
            yield proxy


async def test_requests_are_retried_while_a_gateway_responds_instead_of_the_system(gateway) -> None:
    policy = await gateway.remote.some_policy()
    write = change(gateway.remote, policy, 3333333)
    for name, page in OUTAGES.items():
        system = gateway.remote.adapter(base_url=gateway.url)
        gateway.page = lambda _: None
        assert (await system.probe()).trouble is None
        gateway.page = page
        for request in (system.write(write), system.delete("policy", policy.ref, policy.version, "k2")):
            with pytest.raises(Transient) as caught:
                await request
            assert (caught.value.code, caught.value.arrived) == ("MM-SYS-UNREACHABLE", False), name
        with pytest.raises(Transient):  # the record is reported as neither missing nor deleted
            await system.read("policy", policy.ref)
        assert isinstance((await system.probe()).trouble, Transient), name
    gateway.page = lambda _: None
    assert (await system.write(write)).version == policy.version + 1


async def test_missing_token_endpoint_does_not_reject_the_record(gateway) -> None:
    policy = await gateway.remote.some_policy()
    gateway.remote.vault.secrets.clear()
    gateway.page = OUTAGES["html 404"]
    system = gateway.remote.adapter(base_url=gateway.url)
    with pytest.raises(Transient, match="404"):
        await system.write(change(gateway.remote, policy, 3333333))
    assert not system.health().reachable


@pytest.mark.parametrize("page", ["<h1>No</h1>", ""])
async def test_failure_of_a_single_route_is_retried(gateway, page: str) -> None:
    policy = await gateway.remote.some_policy()
    system = gateway.remote.adapter(base_url=gateway.url)
    write = change(gateway.remote, policy, 3333333)
    for status in (400, 404, 405, 410, 413, *([403] if page else [])):
        gateway.page = lambda r, status=status: (
            web.Response(status=status, text=page) if r.method == "PUT" else None
        )
        with pytest.raises(Transient, match=str(status)):
            await system.write(write)
        assert system.health().reachable
    gateway.page = lambda _: None
    assert (await system.write(write)).version == policy.version + 1


@pytest.mark.parametrize("gateway", [Side.EMIAS], indirect=True)
async def test_bare_404_is_an_absence_only_if_the_route_works(gateway) -> None:
    system = gateway.remote.adapter(base_url=gateway.url)
    await system.probe()
    (health_check,) = [line for line in gateway.requests if line.endswith("/policies")]
    gateway.page = lambda request: None if request.path.endswith("/policies") else web.Response(status=404)
    gateway.requests.clear()
    records = await asyncio.gather(*(system.read("policy", str(number)) for number in range(16)))
    assert records == [None] * 16
    assert 1 <= gateway.requests.count(health_check) < len(records) / 2  # concurrent reads share checks
    with pytest.raises(Transient):
        await system.read("visit", "1")


async def test_gateway_rejections_open_the_circuit_breaker(gateway) -> None:
    system = gateway.remote.adapter(base_url=gateway.url)
    await system.probe()
    gateway.page = OUTAGES["html 404"]
    for _ in range(12):
        await system.probe()
    assert system.health().breaker == "open"
