"""The order in which a throttled system admits requests."""

import asyncio
import math
from types import SimpleNamespace
from unittest.mock import AsyncMock

from medmost.systems.http.pacing import Caller
from medmost.systems.http.throttle_queue import ThrottleQueue, position_of


def delivery(**fields):
    return Caller(delivery=AsyncMock(), **fields)


async def admission_order(**callers):
    """Queue a request of each caller while no slot is free. Only the caller named `write` writes."""
    throttle = SimpleNamespace(concurrency=lambda _: 0, rate=lambda _: math.inf)
    queue = ThrottleQueue(throttle, SimpleNamespace(monotonic=lambda: 0.0), lambda: 0)
    admitted = []

    async def request(name, caller):
        assert await queue.take(caller, position_of(caller, 0.0, is_write=name == "write"), math.inf)
        admitted.append(name)

    requests = asyncio.gather(*(request(name, caller) for name, caller in callers.items()))
    await asyncio.sleep(0)
    throttle.concurrency = lambda _: 1
    queue.wake()
    await requests
    return admitted


async def test_deliveries_are_admitted_by_priority():
    order = await admission_order(
        history=delivery(is_history=True), current=delivery(), urgent=delivery(is_urgent=True)
    )
    assert order == ["urgent", "current", "history"]


async def test_write_of_a_started_delivery_goes_before_all_lookups():
    order = await admission_order(lookup=delivery(is_urgent=True), write=delivery(has_called=True))
    assert order == ["write", "lookup"]
