"""Looking at records, moving them, comparing them."""

from __future__ import annotations

import asyncio

from medmost.app import App
from medmost.domain.record import Side
from medmost.features.common.service import known_kinds
from medmost.features.links.bulk_import import link_waiting
from medmost.features.stages.monitor import Trials
from medmost.features.status.collect import present_status
from medmost.features.status.schemas import ShowStatus, Status, Synced, SyncNow
from medmost.operations.progress import Progress
from medmost.store.records import deliveries
from medmost.sync.inbound.poll import PollResult


async def show_status(app: App, _: ShowStatus) -> Status:
    """Returns everything in numbers (`sync.engine.status`)."""
    if not app.engine.running:  # nobody has called either system yet: whether they answer has to be asked
        await asyncio.gather(*(system.probe() for system in app.systems.values()))
    return await present_status(app.engine)


async def sync_now(app: App, request: SyncNow, progress: Progress) -> Synced:
    """Polls both sides now and delivers until quiet."""
    passed = await app.engine.poll_once(known_kinds(app, request.kind))
    await link_waiting(app)
    await Trials(app.engine, app.config.gate).look()
    return await deliver_all(app, passed, progress)


async def until_delivered(app: App) -> None:
    if app.engine.running:
        await app.engine.quiet()
    else:
        await app.engine.run_until_idle()
        if app.engine.pending_reads:  # a delivered visit has changed slots
            await app.engine.read_single_records()
            await app.engine.run_until_idle()


async def deliver_all(app: App, passed: dict[tuple[Side, str], PollResult], progress: Progress) -> Synced:
    """Delivers until quiet.

    Returns what was read, the errors of that by kind and side, and the status then.
    """

    async def report() -> None:
        most = 0
        while True:
            pending = await app.database.read(deliveries.pending)
            left = sum(pending.values()) - pending["dead"]
            most = max(most, left)
            progress("deliveries", most - left, most)
            await asyncio.sleep(0.5)

    reporting = asyncio.create_task(report())
    try:
        await until_delivered(app)
    finally:
        reporting.cancel()
    errors = {f"{kind} {side}": done.error.code for (side, kind), done in passed.items() if done.error}
    read = sum(done.read for done in passed.values())
    return Synced(read=read, errors=errors, status=await present_status(app.engine))
