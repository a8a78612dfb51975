"""Request handlers for reading the status and synchronizing on demand."""

import asyncio
from collections import Counter
from contextlib import suppress

from medmost.app import App
from medmost.domain.errors import Fatal, MedmostError
from medmost.domain.record import Side
from medmost.domain.results.marks import RESULT
from medmost.features.citizens.links.bulk_import_service import link_waiting
from medmost.features.common.service import resolve_kinds
from medmost.features.daily_work.status.collect import current_status
from medmost.features.daily_work.status.route_monitor import review_routes
from medmost.features.daily_work.status.schemas import ShowStatus, Status, SyncNow, SyncResult
from medmost.features.daily_work.status.unreported_values import count_unreported
from medmost.features.rollout.stages.monitor import TrialMonitor
from medmost.operations.progress import Progress
from medmost.store.database import timed_read
from medmost.store.records.outbox import deliveries
from medmost.sync.inbound.poll import PollResult
from medmost.sync.remapping.end_dates import apply_end_dates
from medmost.sync.rereads import connections
from medmost.systems.http.page_sizes import PageTimeout
from medmost.upgrades.result_review import ResultReview
from medmost.upgrades.runner import Upgrade


async def show_status(app: App, _: ShowStatus) -> Status:
    """Return the current status (see `collect`)."""
    if app.engine.running:
        return await current_status(app.engine)
    # Neither system has been called yet, so check that they respond and grant access.
    checks = await asyncio.gather(*(system.probe() for system in app.systems.values()))
    denied = {
        side.value: error.code
        for side, health in zip(app.systems, checks, strict=True)
        if (error := health.trouble) is not None
        and (isinstance(error, Fatal) or error.code == "MM-SYS-TOKEN")
    }
    return await current_status(app.engine, denied=denied)


async def sync_now(app: App, request: SyncNow, progress: Progress) -> SyncResult:
    """Poll both systems immediately, then deliver until the engine is idle."""
    if not app.engine.running:
        await Upgrade(app.context, app.database).run_all()
    poll_results = await app.engine.poll_once(resolve_kinds(app, request.kind), progress)
    timed_out = {key: result for key, result in poll_results.items() if isinstance(result.error, PageTimeout)}
    await _after_polling(app, poll_results)
    if timed_out:
        await until_delivered(app)  # the other lists' changes must not wait for more timeouts
        for (side, kind), result in timed_out.items():
            await app.engine.poll_smaller_pages(side, kind, result)
        await _after_polling(app, timed_out)
    return await deliver_all(app, poll_results, progress)


async def _after_polling(app: App, poll_results: dict[tuple[Side, str], PollResult]) -> None:
    """Verify the lists that were read, and run the checks that a service runs periodically."""
    polled = [
        kind for (side, kind), result in poll_results.items() if side is Side.EMIAS and not result.error
    ]
    if RESULT in polled and not app.engine.running:
        review = ResultReview(app.engine.pollers[Side.EMIAS], app.verification, app.systems[Side.GOSUSLUGI])
        poll_results[Side.EMIAS, RESULT].error = await review.run_for_command()
    for kind, error in (
        await app.verification.run_for_command(polled, in_service=app.engine.running)
    ).items():
        poll_results[Side.EMIAS, kind].error = error
    await link_waiting(app)
    if RESULT in polled:
        with suppress(MedmostError):  # `check` reports a count that fails
            await count_unreported(app)
    await apply_end_dates(app.context, app.database)
    await TrialMonitor(app.engine, app.config.gate).check()


async def until_delivered(app: App) -> None:
    """Wait until the engine is idle. If it is not running, send the deliveries in this task."""
    if app.engine.running:
        await app.engine.wait_until_idle()
    else:
        await app.engine.run_until_idle()
        if app.engine.pending_reads:  # delivering a visit changes slots, which must be read again
            await app.engine.read_single_records()
            await app.engine.run_until_idle()


async def deliver_all(
    app: App, poll_results: dict[tuple[Side, str], PollResult], progress: Progress
) -> SyncResult:
    """Finish any pending connection of a clinic, deliver until the engine is idle, and report progress.

    Return the number of records that were polled, the polling errors by kind and side, and the resulting
    status.
    """

    async def report_progress() -> None:
        peak = 0
        while True:
            pending, pause_seconds = await timed_read(app.database, deliveries.pending, 0.5)
            remaining = sum(pending.values()) - pending["dead"]
            peak = max(peak, remaining)
            progress("deliveries", peak - remaining, peak)
            await asyncio.sleep(pause_seconds)

    reporter = asyncio.create_task(report_progress())
    try:
        if await connections.plan_all(app.context, app.database):
            app.wakeup.notify("deliver.gosuslugi")
            await app.engine.read_single_records()
        await until_delivered(app)
    finally:
        reporter.cancel()
    errors = {
        f"{kind} {side}": result.error.code for (side, kind), result in poll_results.items() if result.error
    }
    read = sum(result.read for result in poll_results.values())
    skipped = Counter[str]()
    for (_side, kind), result in poll_results.items():
        skipped += Counter({kind: result.skipped})
    await review_routes(app)
    status = await current_status(app.engine)
    return SyncResult(read=read, errors=errors, status=status, skipped=dict(skipped))
