"""The upgrade steps run in order and once, and resume after a kill."""

import asyncio
from contextlib import suppress
from dataclasses import replace
from datetime import date
from functools import partial

import msgspec
import pytest
from structlog.testing import capture_logs

from medmost.domain import routes
from medmost.domain.record import Side
from medmost.domain.routes import Route, RouteName, Streak
from medmost.features.daily_work.status.cli import print_status
from medmost.features.daily_work.status.collect import current_status
from medmost.server import jobs
from medmost.server.run import operation_runner
from medmost.store import settings
from medmost.store.controls import result_review
from medmost.store.history import streaks
from medmost.sync.engine.roles import ALL
from medmost.upgrades import indexes, runner, steps
from medmost.upgrades.result_review import ResultReview
from medmost.upgrades.runner import Upgrade
from medmost.upgrades.steps import Step
from support.console.server import console_env
from support.memory.app import memory_env

JOB = Route(RouteName.JOBS, address="housekeeping.journal")


class Killed(Exception):  # not an error of the code under test
    pass


def counting(calls: list, name: str, batches: int, *, delays_start: bool = False) -> Step:
    def convert(_tx, _context, after: int) -> int | None:
        calls.append((name, after))
        return after + 1 if after + 1 < batches else None

    return Step(name, convert, delays_start)


async def test_only_the_steps_that_the_main_path_needs_delay_the_start(tmp_path, monkeypatch):
    calls = []
    listed = (counting(calls, "a", 2), counting(calls, "b", 2, delays_start=True), counting(calls, "c", 1))
    monkeypatch.setattr(steps, "STEPS", listed)
    async with memory_env(tmp_path) as env:
        with capture_logs() as logged:
            await Upgrade(env.context, env.database).run_before_start()
            assert calls == [("b", 0), ("b", 1)]
            for _ in range(2):
                await Upgrade(env.context, env.database).run_all()
    assert calls[2:] == [("a", 0), ("a", 1), ("c", 0)]
    assert [(line["step"], line.get("done")) for line in logged] == [
        ("2/3", "100%"),
        ("2/3", None),
        ("1/3", "100%"),
        ("1/3", None),
    ]


async def test_status_counts_every_unfinished_step(tmp_path, capsys):
    async with memory_env(tmp_path) as env:
        upgrade = Upgrade(env.context, env.database)
        await upgrade.run_before_start()
        print_status(await current_status(env.engine))
        assert str(sum(not step.delays_start for step in steps.STEPS)) in capsys.readouterr().out
        assert (await current_status(env.engine)).upgrade_steps == len(await env.database.read(steps.pending))
        await upgrade.run_all()
        assert (await current_status(env.engine)).upgrade_steps == 0


async def test_scan_of_results_logs_its_progress(tmp_path):
    async with memory_env(tmp_path) as env:
        await env.database.write(partial(settings.set_setting, name=result_review.SETTING, value="{}"))
        review = ResultReview(env.engine.pollers[Side.EMIAS], None, env.gosuslugi)
        with capture_logs() as logged:
            assert [await review.scan_page() for _ in range(4)] == [True, True, False, False]
    assert [line.get("scanned") for line in logged] == [0, None]


async def test_step_that_another_process_has_finished_is_not_repeated(tmp_path, monkeypatch):
    calls = []
    monkeypatch.setattr(steps, "STEPS", (counting(calls, "a", 3),))
    async with memory_env(tmp_path) as env:
        first, second = (Upgrade(env.context, env.database) for _ in range(2))
        assert await first.run_next_batch()
        await second.run_all()
        assert not await first.run_next_batch()
    assert calls == [("a", 0), ("a", 1), ("a", 2)]


async def test_passes_that_release_0_11_0_has_finished_read_no_pair(tmp_path, monkeypatch):
    finished = dict.fromkeys(
        ("clinics.indexed", "values.cleaned", "quarantine_read.emias", "quarantine_read.gosuslugi"), "done"
    )
    async with memory_env(tmp_path) as env:
        # Release 0.11.0 has no such passes.
        later = dict.fromkeys(
            (
                *("upgrade.schedule_index", "upgrade.offered_slots", "upgrade.unlinked_requests"),
                *("upgrade.other_zones", "upgrade.booked_schedules", "upgrade.document_people"),
            ),
            "done",
        )
        for name, value in (finished | later | {"lists.noted": "1"}).items():
            await env.database.write(partial(settings.set_setting, name=name, value=value))
        monkeypatch.delattr(indexes.pairs, "ids_in_states")
        monkeypatch.delattr(indexes.record_clinics, "listed_pairs")
        await Upgrade(env.context, env.database).run_all()
        assert await env.database.read(steps.pending) == []


@pytest.mark.slow
async def test_upgrade_survives_a_kill_in_every_batch(tmp_path, monkeypatch):
    failing = [Streak(route).failed(now=1.0, code="MM-X") for route in (JOB, routes.OVERLOAD)]
    attempts = []

    def store_as_released(tx) -> None:
        tx.execute("DELETE FROM record_clinic")
        for name in names:
            settings.delete(tx, name)
        tx.execute("INSERT INTO membership (member, owner) VALUES ('week:1', 'Schedule/s')")
        for name, streak in zip((f"route_jobs.{JOB.address}", "overload"), failing, strict=True):
            settings.set_setting(tx, name, msgspec.json.encode(streak).decode())
        settings.set_setting(tx, "failed sign-ins", "2")
        settings.set_setting(tx, "failed sign-ins cause", "ESIA-1")

    def dump(tx) -> tuple:
        stored = streaks.load(tx)
        assert [stored[streak.route] for streak in failing] == failing
        clinics = tx.execute("SELECT * FROM record_clinic ORDER BY 1, 2").fetchall()
        rows = clinics, tx.execute("SELECT * FROM membership").fetchall()
        return stored[routes.SIGN_IN], *rows

    def killed_once(step: Step) -> Step:
        def convert(tx, context, after: int) -> int | None:
            position = step.convert(tx, context, after)
            attempts.append((step.setting, after))
            if len(attempts) % 2:
                raise Killed  # before the commit
            return position

        return replace(step, convert=convert)

    names = [step.setting for step in steps.STEPS]
    monkeypatch.setattr(indexes, "BATCH_SIZE", 5)
    async with memory_env(tmp_path) as env:
        env.populate(10, 1, date.today())  # noqa: DTZ011  # any day will do
        await env.synchronize()
        now = env.context.clock.now()
        monkeypatch.setattr(env.context.clock, "now", lambda: now)
        await env.database.write(store_as_released)
        await Upgrade(env.context, env.database).run_all()
        expected = await env.database.read(dump)
        assert all(expected)

        await env.database.write(lambda tx: tx.execute("DELETE FROM membership"))
        await env.database.write(partial(settings.delete_with_prefix, prefix="route."))
        await env.database.write(store_as_released)
        monkeypatch.setattr(steps, "STEPS", tuple(map(killed_once, steps.STEPS)))
        while await env.database.read(steps.pending):
            upgrade = Upgrade(env.context, env.database)
            with suppress(Killed):
                await upgrade.run_before_start()
                await upgrade.run_all()
        assert await env.database.read(dump) == expected
    assert attempts[::2] == attempts[1::2], "each batch is repeated, and no earlier one"
    assert ({name for name, _ in attempts}, any(after for _, after in attempts)) == (set(names), True)


@pytest.mark.slow
async def test_service_runs_the_remaining_steps_without_long_pauses(tmp_path, monkeypatch):
    calls = []
    async with console_env(tmp_path) as env:
        monkeypatch.setattr(steps, "STEPS", (counting(calls, "a", 2),))
        table = jobs.job_table(env.app, operation_runner(env.app), asyncio.Event(), ALL)
        (job,) = (job for job in table if job.name == "Upgrade.run_next_batch")
        assert [(await job.step(), job.busy_delay()) for _ in range(2)] == [
            (True, runner.PAUSE_SECONDS),
            (False, None),
        ]
