"""A receiver for the simulator's webhooks."""

import asyncio
import base64
import time
from collections.abc import AsyncIterator, Callable
from dataclasses import dataclass, field
from typing import Any

import orjson
import pytest
from aiohttp import web
from standardwebhooks import Webhook, WebhookVerificationError

from stand.harness import Client

SECRET = "whsec_" + base64.b64encode(b"k" * 24).decode()


@dataclass
class ReceivedWebhook:
    headers: dict[str, str]
    body: bytes
    at: float = field(default_factory=time.monotonic)

    @property
    def payload(self) -> dict[str, Any]:
        return orjson.loads(self.body)

    @property
    def has_valid_signature(self) -> bool:
        try:
            Webhook(SECRET).verify(self.body, self.headers)
        except WebhookVerificationError:
            return False
        return True


class WebhookReceiver:
    """A webhook receiver that records requests and responds with a configurable status."""

    def __init__(self) -> None:
        self.received: list[ReceivedWebhook] = []
        self.next_status: Callable[[], int] = lambda: 204
        self.url = ""

    async def handle(self, request: web.Request) -> web.Response:
        headers = {name.lower(): value for name, value in request.headers.items()}
        self.received.append(ReceivedWebhook(headers, await request.read()))
        return web.Response(status=self.next_status())

    async def wait(self, count: int, seconds: float = 10) -> list[ReceivedWebhook]:
        """Wait for `count` webhooks and return all received so far. Raise TimeoutError after `seconds`."""
        async with asyncio.timeout(seconds):
            while len(self.received) < count:
                await asyncio.sleep(0.01)
        return self.received


@pytest.fixture
async def receiver() -> AsyncIterator[WebhookReceiver]:
    receiver = WebhookReceiver()
    app = web.Application()
    app.router.add_post("/hooks", receiver.handle)
    runner = web.AppRunner(app, access_log=None)
    await runner.setup()
    site = web.TCPSite(runner, "127.0.0.1", 0)
    await site.start()
    host, port = runner.addresses[0][:2]
    receiver.url = f"http://{host}:{port}/hooks"
    yield receiver
    await runner.cleanup()


async def subscribe(client: Client, url: str, collections: list[str] | None = None) -> dict[str, Any]:
    body: dict[str, Any] = {"url": url, "secret": SECRET}
    if collections is not None:
        body["collections"] = collections
    response = await client.call("POST", f"{client.names.base}/subscriptions", body)
    assert response.status in (200, 201), response.raw
    return response.json
