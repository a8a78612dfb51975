"""The scheduler's loops leave no work running when they end."""

import asyncio
import time
from pathlib import Path
from typing import Any

import pytest

from medmost.features.reconciliation.runs import store as runs
from medmost.server import run_scheduler as scheduler
from medmost.store.backends.postgresql import PostgresqlDatabase
from support.console.server import app_of
from support.databases import FreshDatabase
from support.memory.app import memory_env


class EndlessWork:
    """A replacement for a run or a slice, which continues until it is canceled."""

    def __init__(self) -> None:
        self.started = asyncio.Event()
        self.ended = False

    async def __call__(self, *_: object) -> Any:
        self.started.set()
        try:
            await asyncio.Future()
        finally:
            self.ended = True


@pytest.mark.parametrize("reason", ["stopped", "canceled", "failed"])
async def test_run_ends_with_the_loop(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, reason: str) -> None:
    async with memory_env(tmp_path) as env:
        app = app_of(env, tmp_path)
        run = EndlessWork()
        stop = asyncio.Event()
        await env.database.write(lambda tx: runs.enqueue(tx, "audit", "officer", {}, time.time()))
        loop = asyncio.create_task(scheduler.run_requested_jobs(app, run, stop))
        await run.started.wait()
        if reason == "stopped":
            stop.set()
        elif reason == "canceled":
            loop.cancel()
        else:
            monkeypatch.setattr(scheduler, "report_stall", lambda *_: 1 / 0)
        app.wakeup.notify("runs")
        (result,) = await asyncio.gather(loop, return_exceptions=True)
        assert isinstance(result, ZeroDivisionError) == (reason == "failed")
        assert run.ended


async def test_slice_ends_with_a_canceled_loop(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, fresh_postgresql: FreshDatabase
) -> None:
    work = EndlessWork()
    monkeypatch.setattr(scheduler, "execute_next", work)
    async with memory_env(tmp_path, database=await PostgresqlDatabase(fresh_postgresql()).open()) as env:
        loop = asyncio.create_task(scheduler.execute_slices(app_of(env, tmp_path), asyncio.Event()))
        await work.started.wait()
        loop.cancel()
        await asyncio.wait([loop])
        assert work.ended
