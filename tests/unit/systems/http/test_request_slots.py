"""The order in which waiting requests get a system's connections."""

import asyncio
import time

from medmost.domain.record import Side
from medmost.systems.clock import MachineClock
from medmost.systems.http.limits import CallLimits, request_purpose


async def test_interactive_requests_overtake_the_waiting_background_requests():
    limits = CallLimits(Side.EMIAS, MachineClock(), per_minute=1000, in_flight=1)
    order = []

    async def request(purpose):
        with request_purpose(purpose):
            await limits.acquire("read", time.monotonic() + 60)
            order.append(purpose)
            await asyncio.sleep(0)
            limits.release()

    await asyncio.gather(*map(request, ("sync", "audit", "audit", "interactive", "interactive")))
    assert order == ["sync", "interactive", "interactive", "audit", "audit"]
