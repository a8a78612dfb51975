"""Large pages take turns and yield to webhooks, but never starve."""

import asyncio

from medmost.store.page_gate import PageGate


async def store_page(gate, size, events):
    async with gate.page(size):
        events.append(f"start {size}")
        await asyncio.sleep(0)
        events.append(f"end {size}")


async def test_large_pages_take_turns_after_webhooks_and_small_pages(monkeypatch):
    monkeypatch.setattr("medmost.store.page_gate.MAX_YIELD_SECONDS", 3600)
    gate = PageGate()
    events = []
    with gate.webhook():
        large = asyncio.gather(store_page(gate, 1000, events), store_page(gate, 500, events))
        with gate.webhook():
            await asyncio.sleep(0)
        await store_page(gate, 5, events)
    await large
    assert events == ["start 5", "end 5", "start 1000", "end 1000", "start 500", "end 500"]


async def test_page_is_stored_although_a_webhook_never_ends():
    gate = PageGate()
    events = []
    with gate.webhook():
        await store_page(gate, 1000, events)
    assert events == ["start 1000", "end 1000"]
