"""The bells that loops wait for until their next turn."""

from __future__ import annotations

import asyncio

from medmost.queue.embedded import Doorbell


async def test_the_end_wakes_everybody() -> None:
    bell = Doorbell()
    waiting = asyncio.create_task(bell.wait("poll.emias", 60))
    await asyncio.sleep(0)
    bell.ring_all()
    assert await waiting
    assert await bell.wait("documents", 60), "whoever waits for the first time after it"
    assert not await bell.wait("documents", 0), "once only: what is on the wire is still waited for"
