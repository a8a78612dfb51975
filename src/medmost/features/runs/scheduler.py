"""Runs that nobody waits for at a terminal: asked for at the console, or due by the schedule."""

from __future__ import annotations

import asyncio
from functools import partial
from typing import get_args

import msgspec
import structlog

from medmost.app import App
from medmost.config.settings import Audit
from medmost.domain.errors import MedmostError
from medmost.domain.values.maintenance_windows import parse
from medmost.features.runs import store as runs
from medmost.features.runs.progress import tell_of_standstill
from medmost.features.runs.schemas import AuditNow, Migrate
from medmost.operations.progress import Operate, no_progress
from medmost.store.transaction import Transaction, alone

log = structlog.get_logger()
LOOK_SECONDS = 10.0
APART = 12 * 3600.0
"""Seconds between two audits of the schedule at least, and after the first start of an installation."""
SCHEDULE = "schedule"


async def run_requested_jobs(app: App, operate: Operate, stop: asyncio.Event) -> None:
    """Takes up what is asked for, one run after the other; the end of medmost cuts the present one off."""
    doing: asyncio.Task[None] | None = None
    while not stop.is_set():
        await app.database.write(partial(_look_after, app=app))
        if doing is not None and doing.done():
            doing.result()  # a wrong program stops loudly
            doing = None
        if doing is None and (wish := await app.database.write(partial(_next, now=app.context.clock.now()))):
            doing = asyncio.create_task(_perform(operate, wish))
        await app.bell.wait("runs", LOOK_SECONDS)
    if doing is not None:
        doing.cancel()
        await asyncio.gather(doing, return_exceptions=True)


def _look_after(tx: Transaction, app: App) -> None:
    now = app.context.clock.now()
    schedule_audit(tx, app.config.audit, now)
    tell_of_standstill(tx, now)
    runs.lose(tx, now)


def _next(tx: Transaction, now: float) -> AuditNow | Migrate | None:
    """Takes the run that has waited longest; audits go first."""
    for what in get_args(runs.What):
        run = runs.take(tx, what, now)
        if run is not None:
            kind, repair = run.wish.get("kind"), bool(run.wish.get("repair"))
            if what == "audit":
                return AuditNow(kind=kind, repair=repair, run=run.id, actor=run.actor)
            return Migrate(kind=kind, dry_run=what == "plan", run=run.id, actor=run.actor)
    return None


async def _perform(operate: Operate, request: AuditNow | Migrate) -> None:
    try:
        await operate(request.operation, msgspec.to_builtins(request), no_progress)
    except MedmostError as error:  # the run itself says so, too
        log.warning("a run has failed", operation=request.operation, run=request.run, code=error.code)


def schedule_audit(tx: Transaction, settings: Audit, now: float) -> int | None:
    """Asks for an audit once the configured window has opened; its id, or None where none is due."""
    window = parse(settings.at)
    if window is None or not window.holds(now):
        return None
    alone(tx)  # or two processes ask for one each
    first = tx.execute("SELECT MIN(at) FROM journal").fetchone()[0]
    if first is None or now - first < APART:
        return None
    last = next((run for run in runs.newest(tx, "audit", limit=200) if run.actor == SCHEDULE), None)
    if last is not None and now - last.asked_at < APART:
        return None
    return runs.ask(tx, "audit", SCHEDULE, {"repair": True} if settings.repair else {}, now)
