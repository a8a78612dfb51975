"""The pauses that the service gives its background jobs."""

import asyncio

import pytest

from medmost.features.federal.insurance import checker
from medmost.server import jobs
from medmost.server.job_runner import _interval
from medmost.server.run import operation_runner
from medmost.sync.engine.roles import ALL
from medmost.upgrades import result_review
from support.console.server import console_env
from support.fakes import ferzl

pytestmark = pytest.mark.slow


async def test_jobs_pause_briefly_only_during_a_backlog(tmp_path, monkeypatch):
    register = ferzl.Register()
    register.close = None
    monkeypatch.setattr(jobs, "create_ferzl_client", lambda _: register)
    async with console_env(tmp_path) as env:
        listed = jobs.job_table(env.app, operation_runner(env.app), asyncio.Event(), ALL)
        table = {job.name: job for job in listed}
        scan, read = table["ResultReview.scan_page"], table["ResultReview.read_page"]
        assert _interval(scan) == result_review.PAUSE_SECONDS
        assert _interval(read) == result_review.SCAN_POLL_SECONDS
        while await scan.step():
            continue
        assert _interval(scan) == _interval(read) == result_review.IDLE_SECONDS

        check = table["PolicyChecker.run_next_query"]
        assert _interval(check) == checker.IDLE_POLL_SECONDS
        monkeypatch.setattr(checker, "next_query", lambda *_, **__: object())
        monkeypatch.setattr(checker.PolicyChecker, "_run_query", lambda *_: asyncio.sleep(0))
        await check.step()
        assert _interval(check) == 60 / env.app.config.systems.ferzl.per_minute
