"""Tests for changing limits, maintenance windows and the polling interval in the console at run time."""

import asyncio
from collections.abc import AsyncIterator
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import msgspec
import pytest

from medmost.config.limits import apply_overrides, validate_limits
from medmost.config.settings import SafetyStopSettings
from medmost.crypto.cipher import Cipher
from medmost.domain.record import BOTH, Side
from medmost.domain.safety_stops import Limit
from medmost.domain.values.moscow_time import MOSCOW
from medmost.mapping.drift.classify import SchemaChange
from medmost.queue.embedded import Wakeup
from medmost.store.backends.postgresql import PostgresqlDatabase
from medmost.store.controls import drift
from medmost.sync.drift.held_fields import record_finding, release_fields
from medmost.sync.engine.engine import Engine
from medmost.sync.engine.live_settings import LiveSettings, Override, limits_of, store_override
from medmost.sync.engine.schedule import PollInterval
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.unit_of_work import UnitOfWork
from support.console.server import CONFIG, Client, ConsoleEnv, console_env
from support.databases import FreshDatabase
from support.memory.app import MASTER_KEY, mappings
from support.memory.systems import MemorySystem

pytestmark = pytest.mark.slow

SAFETY_STOPS = {
    "deletes_percent": 10,
    "deletes_least": 5,
    "deletes_most": 50,
    "changes_percent": 40,
    "changes_least": 9,
}


@pytest.fixture
async def harness(tmp_path: Path) -> AsyncIterator[ConsoleEnv]:
    async with console_env(tmp_path) as env:
        yield env


async def sends(client: Client, path: str, **form: Any) -> tuple[int, str]:
    """Submit the limits form and return the response status and text."""
    data = {"_csrf": client.csrf_token, "seen": "?", **form}
    async with client.session.post(f"/limits/{path}", data=data, allow_redirects=False) as response:
        return response.status, await response.text()


async def test_changed_limits_apply_immediately_and_persist(harness: ConsoleEnv) -> None:
    engine = harness.backend.engine
    context = harness.backend.context
    async with harness.browser("senior") as client:
        assert (await sends(client, "poll", min="6", max="7,5"))[0] == 303
        assert (await sends(client, "emias", per_minute="900", reason="просит ЕМИАС"))[0] == 303
        assert (await client.request("PUT", "/api/v1/limits/brakes", {"values": SAFETY_STOPS}))[0] == 200
        _, response = await client.request("GET", "/api/v1/schedule")
    assert (engine.schedule.poll_interval, engine.freshness.poll_interval) == (
        PollInterval(360, 450),
        PollInterval(360, 450),
    )
    assert (harness.backend.emias.allowed, context.limits.deletes) == (900, Limit(10, 5, 50))
    assert {section: entry["by"] for section, entry in response["changed"].items()} == dict.fromkeys(
        ("poll", "emias", "brakes"), "senior"
    )
    _, journal = await harness.operate("journal.page", act="limits.set")
    assert {"place": "emias", "per_minute": 900, "reason": "просит ЕМИАС"}.items() <= journal["rows"][
        1
    ].items()
    engine.schedule.set_interval(PollInterval())  # as in a newly started process
    await LiveSettings(harness.app.config, engine).check()
    assert engine.schedule.poll_interval == PollInterval(360, 450)
    assert (await harness.operate("limits.reset", place="poll", actor="senior"))[0] == 0
    assert engine.schedule.poll_interval == PollInterval(300, 900)


async def test_window_without_both_times_is_rejected(harness: ConsoleEnv) -> None:
    async with harness.browser("senior") as client:
        for window in ({"day": "daily", "date": "2030-01-01"}, {"day": "sun"}, {"begin": "01:00"}):
            status, page = await sends(client, "emias", per_minute="900", **window)
            assert (status, "время начала и окончания" in page) == (400, True)
    assert (await harness.operate("schedule"))[1]["changed"] == {}


async def test_maximum_of_changes_is_optional(harness: ConsoleEnv) -> None:
    limits = harness.backend.context.limits
    async with harness.browser("senior") as client:
        assert (await sends(client, "brakes", **SAFETY_STOPS))[0] == 303
        assert limits.changes.of(1_000_000) == 400_000
        assert (await client.request("GET", "/api/v1/schedule"))[1]["brakes"] == SAFETY_STOPS
        assert (await sends(client, "brakes", **SAFETY_STOPS, changes_most=700))[0] == 303
        _, page = await sends(client, "brakes", **SAFETY_STOPS, changes_most=8)
    assert "MM-LIMIT-VALUE" in page
    assert 'name="changes_most"' in page
    assert limits.changes.of(1_000_000) == 700


def test_override_without_a_maximum_of_changes_keeps_the_configured_one() -> None:
    config = msgspec.structs.replace(CONFIG, brakes=SafetyStopSettings(changes_most=700))
    override = validate_limits(config, "brakes", SAFETY_STOPS)
    assert limits_of(apply_overrides(config, {"brakes": override})).changes == Limit(40, 9, 700)


async def test_every_worker_applies_changed_limit(fresh_postgresql: FreshDatabase) -> None:
    """Check that a change made by one process applies to another that shares the database."""
    url = fresh_postgresql()
    first_db, second_db = [await PostgresqlDatabase(url, None).open() for _ in range(2)]
    systems = {side: MemorySystem(side) for side in BOTH}
    engine = Engine(
        Context(dict(mappings()), Cipher(MASTER_KEY)), second_db, dict(systems), Wakeup(), PollInterval()
    )
    stop = asyncio.Event()
    reload_task = asyncio.create_task(LiveSettings(CONFIG, engine).run_until(stop, every=0.05))
    override = Override(values={"per_minute": 700, "maintenance": ["daily 00:00-24:00"]}, by="anna", at=0)
    await first_db.write(lambda tx: store_override(tx, "emias", override))
    async with asyncio.timeout(20):
        while systems[Side.EMIAS].allowed != 700:
            await asyncio.sleep(0.02)
    assert engine.context.in_maintenance(Side.EMIAS)
    stop.set()
    await reload_task
    for database in (first_db, second_db):
        await database.close()


async def test_every_worker_applies_field_hold(fresh_postgresql: FreshDatabase) -> None:
    """Check that the hold and release of the phone field by one process apply to the other."""
    url = fresh_postgresql()
    field_key = (Side.EMIAS, "policy")
    first_db, second_db = [await PostgresqlDatabase(url, None).open() for _ in range(2)]
    systems = {side: MemorySystem(side) for side in BOTH}
    first, engine = [
        Engine(
            Context(dict(mappings()), Cipher(MASTER_KEY)), database, dict(systems), Wakeup(), PollInterval()
        )
        for database in (first_db, second_db)
    ]
    stop = asyncio.Event()
    reload_task = asyncio.create_task(LiveSettings(CONFIG, engine).run_until(stop, every=0.05))

    def lose(tx: Any) -> None:
        work = UnitOfWork(tx, first.context, "test")
        record_finding(work, field_key, SchemaChange(what="lost", risk="breaking", field="phone", at="phone"))
        work.save()

    def regain(tx: Any) -> None:
        work = UnitOfWork(tx, first.context, "test")
        release_fields(work, drift.active(tx), "returned")
        work.save()

    for action, expected_holds in ((lose, {field_key: frozenset(["phone"])}), (regain, {})):
        await first_db.write(action)
        async with asyncio.timeout(20):
            while engine.context.schema_watch.held != expected_holds:
                await asyncio.sleep(0.02)
    stop.set()
    await reload_task
    for database in (first_db, second_db):
        await database.close()


@pytest.mark.parametrize(
    ("setting", "form", "message"),
    [
        ("poll", {"min": "1", "max": "10"}, "интервал опроса должен быть от 5 до 15 минут"),
        ("poll", {"min": "12", "max": "7"}, "наименьший интервал опроса не должен превышать наибольший"),
        ("poll", {"min": "часто", "max": "10"}, "нужны числа"),
        ("emias", {"per_minute": "70000"}, "от 60 до 60000"),
        ("emias", {"per_minute": "900", "window": "ночью"}, "окно работ пишется так"),
        ("brakes", SAFETY_STOPS | {"deletes_percent": 101}, "от 0 до 100"),
    ],
)
async def test_out_of_range_limit_is_rejected(
    harness: ConsoleEnv, setting: str, form: dict[str, Any], message: str
) -> None:
    async with harness.browser("admin") as client:
        status, text = await sends(client, setting, **form)
    assert (status, message in text, "MM-LIMIT-VALUE" in text) == (400, True, True)
    assert (await harness.operate("schedule"))[1]["changed"] == {}


async def test_one_time_maintenance_window_can_be_added_and_removed(harness: ConsoleEnv) -> None:
    context = harness.backend.context
    now = datetime.now(UTC).astimezone(MOSCOW)
    start = now - timedelta(minutes=5)
    end = now + timedelta(minutes=5)
    night = {"day": "daily", "date": f"{start:%Y-%m-%d}", "begin": f"{start:%H:%M}", "end": f"{end:%H:%M}"}
    async with harness.browser("senior") as client:
        assert (await sends(client, "emias", per_minute="60000", **night))[0] == 303
        assert (context.in_maintenance(Side.EMIAS), context.in_maintenance(Side.GOSUSLUGI)) == (True, False)
        _, page = await client.request("GET", "/schedule")
        assert f"{start:%d.%m.%Y} {start:%H:%M}–{end:%H:%M}" in page.decode()
        assert (await sends(client, "emias", per_minute="60000"))[0] == 303  # remove the window
    assert not context.in_maintenance(Side.EMIAS)
