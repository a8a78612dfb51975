"""A failed audit must not close its scratch database while a thread is using it."""

import asyncio
import threading

from medmost.features.reconciliation.audit.scratch_db import in_thread


async def test_cancellation_waits_for_the_running_call():
    finished = threading.Event()
    task = asyncio.create_task(in_thread(finished.wait, 30))
    await asyncio.sleep(0)
    task.cancel()
    done, _ = await asyncio.wait([task], timeout=0.05)
    finished.set()
    await asyncio.wait([task])
    assert (done, task.cancelled()) == (set(), True)
