"""The clinics' counters behave the same on SQLite and PostgreSQL."""

from collections.abc import AsyncIterator
from datetime import datetime
from pathlib import Path

import pytest

from medmost.store.backends.postgresql import PostgresqlDatabase
from medmost.store.database import Database
from medmost.store.history import clinic_activity
from medmost.store.history.clinic_activity import Change, Totals
from medmost.store.records.indexes import clinics
from support.memory.app import memory_env

DAY = 86_400
MIDNIGHT = datetime.fromisoformat("2026-03-02T00:00+03:00").timestamp()


@pytest.fixture(params=["sqlite", "postgresql"])
async def database(request: pytest.FixtureRequest, tmp_path: Path) -> AsyncIterator[Database]:
    server = None
    if request.param == "postgresql":
        server = await PostgresqlDatabase(request.getfixturevalue("fresh_postgresql")()).open()
    async with memory_env(tmp_path, database=server) as env:
        yield env.database


async def test_counters_follow_moscow_days_across_writers_and_weeks(database: Database) -> None:
    async def add(now: float, writer: str = "main", *, is_result: bool = False) -> Totals:
        changes = [Change("1.2", now, is_result), Change("1.2", 5.0, True), Change("1.3", now, True)]
        await database.write(lambda tx: clinic_activity.add(tx, changes, now, writer))
        return (await database.read(lambda tx: clinic_activity.totals(tx, now)))["1.2"]

    await add(MIDNIGHT - 1)
    await add(MIDNIGHT, is_result=True)
    await add(MIDNIGHT + 1)
    assert await add(MIDNIGHT + 2, "main-2") == (3, 4, MIDNIGHT + 2, MIDNIGHT)
    assert (await add(MIDNIGHT + 6 * DAY))[:2] == (1, 4)
    assert await add(MIDNIGHT + 7 * DAY) == (1, 2, MIDNIGHT + 7 * DAY, MIDNIGHT)
    await add(MIDNIGHT + 702 * DAY, is_result=True)  # a wrong clock, which is then corrected
    assert await add(MIDNIGHT + 8 * DAY) == (1, 3, MIDNIGHT + 8 * DAY, MIDNIGHT)
    assert await add(MIDNIGHT + 9 * DAY) == (1, 4, MIDNIGHT + 9 * DAY, MIDNIGHT)


async def test_indexed_clinics_are_listed_once(database: Database) -> None:
    await database.write(lambda tx: clinics.save(tx, enumerate(["1.4", "1.2", "", "1.2", "1.3"])))
    assert await database.read(lambda tx: clinics.organizations(tx, 9)) == ["1.2", "1.3", "1.4"]
    assert await database.read(lambda tx: clinics.organizations(tx, 2)) == ["1.2", "1.3"]


async def test_filters_offer_a_clinic_once_one_of_its_records_is_listed(database) -> None:
    async def offered(**options):
        return await database.read(lambda tx: clinics.organizations(tx, 10, **options))

    await database.write(lambda tx: clinics.save(tx, [(1, "1.1")]))
    await database.write(lambda tx: clinics.save_unlisted(tx, {2: "1.1", 3: "1.2", 4: "1.3", 5: "1.3"}))
    assert (await offered(), await offered(only_listed=True)) == (["1.1", "1.2", "1.3"], ["1.1"])
    await database.write(lambda tx: clinics.save(tx, [(3, "1.2")]))
    await database.write(lambda tx: clinics.save_unlisted(tx, {4: "1.4", 6: "1.2"}))
    assert await offered(only_listed=True) == ["1.1", "1.2"]
