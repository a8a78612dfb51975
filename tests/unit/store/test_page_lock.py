"""Large pages take turns and yield to webhooks, but never starve."""

import asyncio

from medmost.store.page_lock import PageLock


async def store_page(lock, size, events):
    async with lock.page(size):
        events.append(f"start {size}")
        await asyncio.sleep(0)
        events.append(f"end {size}")


async def test_large_pages_take_turns_after_webhooks_and_small_pages(monkeypatch):
    monkeypatch.setattr("medmost.store.page_lock.MAX_YIELD_SECONDS", 3600)
    lock = PageLock()
    events = []
    with lock.webhook():
        large = asyncio.gather(store_page(lock, 1000, events), store_page(lock, 500, events))
        with lock.webhook():
            await asyncio.sleep(0)
        await store_page(lock, 5, events)
    await large
    assert events == ["start 5", "end 5", "start 1000", "end 1000", "start 500", "end 500"]


async def test_page_is_stored_although_a_webhook_never_ends():
    lock = PageLock()
    events = []
    with lock.webhook():
        await store_page(lock, 1000, events)
    assert events == ["start 1000", "end 1000"]
