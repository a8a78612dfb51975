"""Tracking of a run in progress: status updates, time estimates, leadership and stall alerts."""

import asyncio
import contextlib
from collections import deque
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from functools import partial
from typing import Any

from medmost.app import App
from medmost.domain.errors import MedmostError
from medmost.features.daily_work.notifications.forwarding import forward_events
from medmost.features.reconciliation.audit.schemas import AuditNow
from medmost.features.reconciliation.migration.schemas import Migrate
from medmost.features.reconciliation.runs import store as runs
from medmost.features.reconciliation.runs.schemas import Progress as RunProgress
from medmost.logging import mask
from medmost.operations.progress import Progress
from medmost.sleep import sleep_unless_stopped
from medmost.store import settings
from medmost.store.history import events
from medmost.store.transaction import Transaction

HEARTBEAT_SECONDS = 2.0
STALL_CHECK_SECONDS = 60.0
SPEED_WINDOW_SECONDS = 120.0
"""The remaining time is estimated from the speed during this many recent seconds."""


class RunTracker:
    """The progress tracker of a run. It can be called as a `Progress` callback.

    `summary` and `report` are stored when the `track_run` block exits.
    """

    def __init__(self, app: App, id_: int, progress: Progress) -> None:
        self.id = id_
        self.summary: dict[str, Any] = {}
        self.report: dict[str, Any] | None = None
        self._app = app
        self._on_progress = progress
        self._steps: dict[str, list[int | None]] = {}
        self._samples: deque[tuple[float, int]] = deque()

    def __call__(self, what: str, done: int, total: int | None) -> None:
        self._steps[what] = [done, total]
        self._on_progress(what, done, total)

    def current_progress(self) -> RunProgress:
        """Return the current progress, speed and estimated remaining time."""
        now = self._app.context.clock.now()
        done = sum(step[0] or 0 for step in self._steps.values())
        if not self._samples or self._samples[-1][1] != done:
            self._samples.append((now, done))
        while len(self._samples) > 2 and now - self._samples[0][0] > SPEED_WINDOW_SECONDS:
            self._samples.popleft()
        elapsed = now - self._samples[0][0]
        advanced = done - self._samples[0][1]
        speed = advanced / elapsed if elapsed > 0 else 0.0
        totals = [step[1] for step in self._steps.values()]
        remaining = None if None in totals else sum(total or 0 for total in totals) - done
        eta = None if remaining is None or speed <= 0 else max(0, round(remaining / speed))
        return RunProgress(steps=dict(self._steps), eta_seconds=eta, per_minute=round(speed * 60) or None)

    async def store_periodically(self) -> None:
        """Periodically store the progress if it has changed, until the task is canceled."""
        saved_steps: dict[str, list[int | None]] = {}
        while True:
            await asyncio.sleep(HEARTBEAT_SECONDS)
            current = self.current_progress()
            if current.steps != saved_steps:
                saved_steps = current.steps
                save = partial(
                    runs.save_progress, id_=self.id, progress=current, at=self._app.context.clock.now()
                )
                await self._app.database.write(save)


@asynccontextmanager
async def track_run(
    app: App,
    what: runs.RunType,
    request: AuditNow | Migrate,
    progress: Progress,
    *,
    resumes: int | None = None,
) -> AsyncIterator[RunTracker]:
    """Track a run and store its result when the block exits.

    A `MedmostError` marks the run as failed. A new run is created unless `request.run` identifies a queued
    run that has been claimed, or `resumes` identifies an interrupted run to continue.
    """
    now = app.context.clock.now
    id_ = request.run or resumes
    options = {name: value for name in ("kind", "repair") if (value := getattr(request, name, None))}
    if isinstance(request, AuditNow) and request.scope != "full":
        options["scope"] = request.scope
    if resumes is not None:
        await app.database.write(lambda tx: runs.resume(tx, resumes, now()))
    if id_ is None:
        id_ = await app.database.write(lambda tx: runs.start(tx, what, request.actor, options, now()))
    run = RunTracker(app, int(id_), progress)
    heartbeat = asyncio.create_task(run.store_periodically())

    async def finish(state: runs.State, summary: dict[str, Any]) -> None:
        def write(tx: Transaction) -> None:
            runs.save_progress(tx, run.id, run.current_progress(), now())
            runs.end(tx, run.id, state, summary=summary, report=run.report, at=now())

        heartbeat.cancel()
        with contextlib.suppress(asyncio.CancelledError):
            await heartbeat
        await app.database.write(write)

    try:
        yield run
    except MedmostError as error:
        reason = {"ru": mask(error.ru), "en": mask(error.en)}
        await finish("failed", run.summary | {"code": error.code, "reason": reason})
        raise
    except BaseException:
        heartbeat.cancel()  # the database may be unavailable; the run is marked as lost on the next startup
        raise
    await finish("done", run.summary)


@asynccontextmanager
async def hold_run_lease(app: App, what: runs.RunType, request: AuditNow | Migrate) -> AsyncIterator[None]:
    """Hold the lease for this type of run in a shared database, unless another process holds it.

    The block runs in either case. The process that acquires the lease marks the other running runs of this
    type as lost, because the runs of a terminated process would otherwise remain in that state. A migration
    gets a share of each system's rate limit, like any other process that sends deliveries.
    """
    leaders = app.engine.leaders
    leader = leaders.leader_for(f"run.{what}")
    if not app.database.shared or leader.token is not None or not await leader.is_leader():
        yield
        return
    await app.database.write(
        partial(runs.mark_others_lost, what=what, but=request.run, at=app.context.clock.now())
    )
    stop = asyncio.Event()
    delivers = what == "migration" and not app.engine.running
    renewal = asyncio.create_task(leaders.run_until(stop, delivers=delivers))
    try:
        yield
    finally:
        stop.set()
        await renewal
        await (leader if app.engine.running else leaders).release()


def report_stall(tx: Transaction, now: float) -> None:
    """Send a notification if the latest migration has stalled, and resolve it when the stall ends."""
    latest = next(iter(runs.newest(tx, "migration", limit=1)), None)
    if latest is None:
        return
    reported = settings.setting(tx, "standstill") == str(latest.id)
    if latest.is_stalled(now) != reported:
        events.add_event(
            tx, now, "still-ok" if reported else "still", system="", kind="", code="MM-RUN-STILL"
        )
        settings.set_setting(tx, "standstill", "" if reported else str(latest.id))


@asynccontextmanager
async def send_notifications(app: App) -> AsyncIterator[None]:
    """Send notifications from this process while the block runs, if the engine is not running.

    This includes the notification that the migration itself has stalled.
    """
    if app.engine.running:
        yield
        return
    stop = asyncio.Event()

    async def watch() -> None:
        while not stop.is_set():
            await app.database.write(partial(report_stall, now=app.context.clock.now()))
            await sleep_unless_stopped(stop, STALL_CHECK_SECONDS)

    async def notify() -> None:
        while not stop.is_set():
            await forward_events(app)
            await app.wakeup.wait("notify", 1.0)

    tasks = [asyncio.create_task(watch()), asyncio.create_task(notify())]
    try:
        yield
    finally:
        stop.set()
        app.wakeup.notify("notify")
        await asyncio.gather(*tasks)
