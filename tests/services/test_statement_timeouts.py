"""A statement that PostgreSQL cancels fails only its own job or request."""

import asyncio
from contextlib import asynccontextmanager
from functools import partial

import pytest

from medmost.domain.errors import StatementTimeout
from medmost.domain.record import Side
from medmost.domain.routes import JOB_EXPIRY_SECONDS
from medmost.features.daily_work.notifications.forwarding import forward_events
from medmost.features.daily_work.status.collect import stalled_routes
from medmost.features.daily_work.status.route_monitor import review_routes
from medmost.server import job_runner
from medmost.store import retention, settings, timeouts
from medmost.store.backends.postgresql import PostgresqlDatabase
from medmost.store.history import events, streaks
from medmost.store.records import pairs
from medmost.sync.outbound import deliver
from medmost.web.responses import status_of
from support.console.server import app_of
from support.memory.app import mappings, memory_env

pytestmark = pytest.mark.slow
KIND = "organization"


def time_out(tx, *_):
    tx.execute("SELECT set_config('statement_timeout', '20ms', true)").fetchone()
    tx.execute("SELECT pg_sleep(30)").fetchone()


@pytest.fixture
async def env(tmp_path, fresh_postgresql):
    async with memory_env(tmp_path, database=await PostgresqlDatabase(fresh_postgresql()).open()) as opened:
        yield opened


@asynccontextmanager
async def running(loop):
    """Run a loop, and yield a function that waits for a condition while the loop is alive."""
    stop = asyncio.Event()
    task = asyncio.create_task(loop(stop))

    async def until(condition):
        async with asyncio.timeout(60):
            while not await condition():
                assert not stop.is_set()
                assert not task.done()
                await asyncio.sleep(0.05)

    try:
        yield until
    finally:
        stop.set()
        await task


async def test_timeout_rolls_back_and_keeps_the_connection(env):
    def session(tx):
        return tx.execute("SELECT pg_backend_pid()").fetchone()[0]

    def write(tx):
        settings.set_setting(tx, "lost", "1")
        time_out(tx)

    for run, work in ((env.database.read, time_out), (env.database.write, write)):
        before = await run(session)
        with pytest.raises(StatementTimeout, match="MM-STATE-TIMEOUT") as raised:
            await run(work)
        assert status_of(raised.value) == 503
        assert await run(session) == before
    assert await env.database.read(partial(settings.setting, name="lost")) is None


async def test_lasting_timeout_is_an_incident_until_the_job_succeeds(env, tmp_path, monkeypatch):
    monkeypatch.setattr(timeouts, "MIN_BACKOFF_SECONDS", 0)
    monkeypatch.setattr(job_runner, "MAX_STANDBY_SECONDS", 0.01)
    app = app_of(env, tmp_path)
    is_slow = True

    async def step():
        if is_slow:
            await env.database.read(time_out)

    async def shows(*expected):
        await review_routes(app)
        return tuple((row.route, row.code) for row in await env.database.read(stalled_routes)) == expected

    async with running(partial(job_runner.run_job, app, job_runner.Job(step, every=0.01))) as until:
        await until(partial(shows, ("jobs", "MM-STATE-TIMEOUT")))
        is_slow = False
        await until(shows)
    await review_routes(app)
    emitted = await env.database.read(partial(events.events_after, after=0))
    assert [event[2] for event in emitted] == ["jobs", "jobs-ok"]
    await forward_events(app)


async def test_attempts_back_off_and_an_abandoned_streak_expires(env, tmp_path):
    clock = env.context.clock
    guard = timeouts.TimeoutGuard(env.database, clock)
    attempts = []

    async def step():
        attempts.append(clock.skipped_seconds)
        await env.database.read(time_out)

    for _ in range(5):
        await guard.attempt("slow", step)
        clock.skipped_seconds += 30
    assert attempts == [0, 30, 90]
    clock.skipped_seconds += JOB_EXPIRY_SECONDS
    await review_routes(app_of(env, tmp_path))
    assert await env.database.read(streaks.load) == {}


async def test_engine_survives_timeouts_in_a_purge_a_poll_and_a_delivery(env, monkeypatch):
    monkeypatch.setattr(timeouts, "RESTART_SECONDS", 0.01)
    monkeypatch.setattr(pairs, "expired", time_out)
    last_steps = []  # of housekeeping
    monkeypatch.setattr(retention, "purge_checkpoints", lambda *_: last_steps.append(None))
    poller = env.engine.pollers[Side.EMIAS]
    run_cycle = poller._run_cycle
    apply_results = deliver.apply_results

    async def slow_policies(kind, *arguments):
        await (env.database.read(time_out) if kind == "policy" else run_cycle(kind, *arguments))

    def slow_first_result(tx, context, results, *arguments, **options):
        if results:
            monkeypatch.setattr(deliver, "apply_results", apply_results)
            time_out(tx)
        return apply_results(tx, context, results, *arguments, **options)

    async def has_finished():
        jobs = {route.address for route in await env.database.read(streaks.load)}
        return (
            jobs == {"housekeeping.expired_pairs", "poll.emias.policy", "deliver.gosuslugi"}
            and await env.states(KIND) == {"level": 1}
            and bool(last_steps)
        )

    monkeypatch.setattr(poller, "_run_cycle", slow_policies)
    monkeypatch.setattr(deliver, "apply_results", slow_first_result)
    mapping = mappings()[KIND]
    fields = {rule.name: rule.example for rule in mapping.rule.fields}
    env.emias.put(KIND, mapping.write(Side.EMIAS, fields, None))
    async with running(env.engine.run) as until:
        await until(has_finished)
    assert len(env.gosuslugi.effects) == 1
