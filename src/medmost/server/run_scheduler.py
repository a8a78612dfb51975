"""Background execution of runs that were requested through the console or API, or are scheduled."""

import asyncio
from functools import partial
from typing import get_args

import msgspec
import structlog

from medmost import failures
from medmost.app import App
from medmost.domain.errors import Transient
from medmost.features.reconciliation.audit.schedule import SCHEDULE, count_result, schedule_audit
from medmost.features.reconciliation.audit.schemas import AuditNow
from medmost.features.reconciliation.audit.sliced import execute_slice as audit_slice
from medmost.features.reconciliation.migration.schemas import Migrate
from medmost.features.reconciliation.migration.slices import execute_slice as read_slice
from medmost.features.reconciliation.runs import store as runs
from medmost.features.reconciliation.runs.progress import report_stall
from medmost.features.reconciliation.runs.slices import store as slices
from medmost.features.reconciliation.runs.slices.execution import execute_next
from medmost.features.reconciliation.runs.slices.store import Slice
from medmost.operations.progress import Operate, no_progress
from medmost.store.transaction import Transaction

log = structlog.get_logger()
CHECK_INTERVAL_SECONDS = 10.0
SLICE_INTERVAL_SECONDS = 5.0


async def run_requested_jobs(app: App, operate: Operate, stop: asyncio.Event) -> None:
    """Execute queued runs one at a time until `stop` is set.

    The run in progress is canceled however this function ends, so it never outlives its database.
    """
    current_task: asyncio.Task[None] | None = None
    try:
        while not stop.is_set():
            await app.database.write(partial(_run_periodic_checks, app=app))
            if current_task is not None and current_task.done():
                current_task.result()  # propagate unexpected exceptions
                current_task = None
            if current_task is None and (
                request := await app.database.write(partial(_claim_next, now=app.context.clock.now()))
            ):
                current_task = asyncio.create_task(_execute(app, operate, request))
            await app.wakeup.wait("runs", CHECK_INTERVAL_SECONDS)
    finally:
        if current_task is not None:
            current_task.cancel()
            await asyncio.gather(current_task, return_exceptions=True)


async def execute_slices(app: App, stop: asyncio.Event) -> None:
    """Execute the slices of any process's runs until `stop` is set. Another worker resumes the last one."""

    async def execute(part: Slice) -> None:
        await (read_slice if part.task in ("poll", "read") else audit_slice)(app, part)

    async def work() -> None:
        while True:
            if not await execute_next(app.database, app.context.clock, slices.OF_ACTIVE_RUNS, execute):
                await asyncio.sleep(SLICE_INTERVAL_SECONDS)

    tasks = (asyncio.create_task(work()), asyncio.create_task(stop.wait()))
    try:
        done, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
    finally:
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
    for finished in done:
        finished.result()  # propagate unexpected exceptions


def _run_periodic_checks(tx: Transaction, app: App) -> None:
    now = app.context.clock.now()
    schedule_audit(tx, app.config.audit, now)
    report_stall(tx, now)
    runs.mark_stalled_lost(tx, now)


def _claim_next(tx: Transaction, now: float) -> AuditNow | Migrate | None:
    """Claim the next queued run and return its request. Audits go first, then the oldest run of each type."""
    for what in get_args(runs.RunType):
        run = runs.claim(tx, what, now)
        if run is not None:
            kind = run.wish.get("kind")
            repair = bool(run.wish.get("repair"))
            if what == "audit":
                scope = run.wish.get("scope", "full")
                return AuditNow(kind=kind, repair=repair, run=run.id, actor=run.actor, scope=scope)
            return Migrate(kind=kind, dry_run=what == "plan", run=run.id, actor=run.actor)
    return None


async def _execute(app: App, operate: Operate, request: AuditNow | Migrate) -> None:
    try:
        await operate(request.operation, msgspec.to_builtins(request), no_progress)
    except Exception as raised:  # a run that has started also records an expected error itself
        error = failures.contained(raised, "a background run failed", run=request.run)
        log.warning("background run failed", operation=request.operation, run=request.run, code=error.code)
        if request.actor == SCHEDULE:
            now = app.context.clock.now()
            is_temporary = isinstance(raised, Transient)
            await app.database.write(
                lambda tx: count_result(tx, app.config.audit, now, error.code, is_temporary=is_temporary)
            )
