"""Tests for the wake-up signal that loops wait for between iterations."""

import asyncio

from medmost.queue.embedded import Wakeup


async def test_shutdown_wakes_all_waiters() -> None:
    wakeup = Wakeup()
    waiting = asyncio.create_task(wakeup.wait("poll.emias", 60))
    await asyncio.sleep(0)
    wakeup.notify_shutdown()
    assert await waiting
    assert await wakeup.wait("documents", 60), "a topic that is first awaited afterward is also woken"
    assert not await wakeup.wait("documents", 0), "only once, so that in-flight requests are still awaited"
