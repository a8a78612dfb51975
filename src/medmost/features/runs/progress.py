"""A run under way: its steps go to whoever watches and into the state, with the time that is left."""

from __future__ import annotations

import asyncio
import contextlib
from collections import deque
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from functools import partial
from typing import Any

from medmost.app import App
from medmost.domain.errors import MedmostError
from medmost.features.notifications.forwarding import forward_events
from medmost.features.runs import store as runs
from medmost.features.runs.schemas import AuditNow, Migrate
from medmost.features.runs.schemas import Progress as RunProgress
from medmost.operations.progress import Progress
from medmost.store import settings
from medmost.store.history import events
from medmost.store.transaction import Transaction

BEAT_SECONDS = 2.0
WATCH_SECONDS = 60.0
PACE_SECONDS = 120.0
"""The time left is worked out of how fast it went lately."""


class Following:
    """Called as any `Progress`. `summary` and `report` are kept when the block ends."""

    def __init__(self, app: App, id_: int, progress: Progress) -> None:
        self.id = id_
        self.summary: dict[str, Any] = {}
        self.report: dict[str, Any] | None = None
        self._app, self._told = app, progress
        self._steps: dict[str, list[int | None]] = {}
        self._pace: deque[tuple[float, int]] = deque()

    def __call__(self, what: str, done: int, total: int | None) -> None:
        self._steps[what] = [done, total]
        self._told(what, done, total)

    def present(self) -> RunProgress:
        """How far it is."""
        now, done = self._app.context.clock.now(), sum(step[0] or 0 for step in self._steps.values())
        if not self._pace or self._pace[-1][1] != done:
            self._pace.append((now, done))
        while len(self._pace) > 2 and now - self._pace[0][0] > PACE_SECONDS:
            self._pace.popleft()
        passed, got_on = now - self._pace[0][0], done - self._pace[0][1]
        speed = got_on / passed if passed > 0 else 0.0
        totals = [step[1] for step in self._steps.values()]
        left = None if None in totals else sum(total or 0 for total in totals) - done
        eta = None if left is None or speed <= 0 else max(0, round(left / speed))
        return RunProgress(steps=dict(self._steps), eta_seconds=eta, per_minute=round(speed * 60) or None)

    async def beat(self) -> None:
        """Writes the progress down whenever there is some, until cancelled."""
        before: dict[str, list[int | None]] = {}
        while True:
            await asyncio.sleep(BEAT_SECONDS)
            present = self.present()
            if present.steps != before:
                before = present.steps
                work = partial(runs.beat, id_=self.id, progress=present, at=self._app.context.clock.now())
                await self._app.database.write(work)


@asynccontextmanager
async def following(
    app: App, what: runs.What, request: AuditNow | Migrate, progress: Progress, *, resumes: int | None = None
) -> AsyncIterator[Following]:
    """A run from its beginning to its end, whatever that is. `request.run`: one that was asked for and taken.

    `resumes`: the run that goes on, instead of a new one.
    """
    now, id_ = app.context.clock.now, request.run or resumes
    wish = {name: value for name in ("kind", "repair") if (value := getattr(request, name, None))}
    if resumes is not None:
        await app.database.write(lambda tx: runs.resume(tx, resumes, now()))
    if id_ is None:
        id_ = await app.database.write(lambda tx: runs.begin(tx, what, request.actor, wish, now()))
    run = Following(app, int(id_), progress)
    beating = asyncio.create_task(run.beat())

    async def end(state: runs.State, summary: dict[str, Any]) -> None:
        def write(tx: Transaction) -> None:
            runs.beat(tx, run.id, run.present(), now())
            runs.end(tx, run.id, state, summary, run.report, now())

        beating.cancel()
        with contextlib.suppress(asyncio.CancelledError):
            await beating
        await app.database.write(write)

    try:
        yield run
    except MedmostError as error:
        await end("failed", run.summary | {"code": error.code})
        raise
    except BaseException:
        beating.cancel()  # the state may take nothing any more; the run is found lost at the next start
        raise
    await end("done", run.summary)


@asynccontextmanager
async def leading(app: App, what: runs.What, request: AuditNow | Migrate) -> AsyncIterator[None]:
    """Leads this sort of run among the processes that share a state, unless another one does.

    Who leads marks those as lost whose process has ended: they count as running otherwise. A migration gets
    its share of the calls that a system allows a minute, as every process that delivers.
    """
    leaders = app.engine.leaders
    leader = leaders.leader_for(f"run.{what}")
    if not app.database.shared or leader.token is not None or not await leader.leads():
        yield
        return
    await app.database.write(
        partial(runs.lose_others, what=what, but=request.run, at=app.context.clock.now())
    )
    stop, delivers = asyncio.Event(), what == "migration" and not app.engine.running
    keeping = asyncio.create_task(leaders.keep(stop, delivers=delivers))
    try:
        yield
    finally:
        stop.set()
        await keeping
        await (leader if app.engine.running else leaders).give_up()


def tell_of_standstill(tx: Transaction, now: float) -> None:
    """People hear of a migration that does not get on, and nothing more once it does or has ended."""
    last = next(iter(runs.newest(tx, "migration", limit=1)), None)
    if last is None:
        return
    reported = settings.setting(tx, "standstill") == str(last.id)
    if last.stands_still(now) != reported:
        events.add_event(tx, now, "still-ok" if reported else "still", "", "", "MM-RUN-STILL")
        settings.set_setting(tx, "standstill", "" if reported else str(last.id))


@asynccontextmanager
async def alarming(app: App) -> AsyncIterator[None]:
    """While medmost does not run, long work sends notices itself, that of its own standstill, too."""
    if app.engine.running:
        yield
        return
    stop = asyncio.Event()

    async def watch() -> None:
        while not stop.is_set():
            await app.database.write(partial(tell_of_standstill, now=app.context.clock.now()))
            with contextlib.suppress(TimeoutError):
                await asyncio.wait_for(stop.wait(), WATCH_SECONDS)

    tasks = [
        asyncio.create_task(watch()),
        asyncio.create_task(forward_events(app.notifier, app.database, app.bell, stop)),
    ]
    try:
        yield
    finally:
        stop.set()
        app.bell.ring("notify")
        await asyncio.gather(*tasks)
