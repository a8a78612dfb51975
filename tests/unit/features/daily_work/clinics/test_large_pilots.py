"""A pilot with more records than one transaction can plan or one statement can count."""

import asyncio
from collections import Counter
from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from medmost.dispatch import run
from medmost.features.daily_work.clinics import connection_service
from medmost.features.daily_work.status.cli import print_status
from medmost.features.daily_work.status.presenters import _is_everything_in_sync
from medmost.features.daily_work.status.schemas import ShowStatus, SyncNow
from medmost.features.reconciliation.audit.schemas import AuditNow
from medmost.features.reconciliation.migration.schemas import Migrate
from medmost.features.rollout.stages.gate import AUDIT_SETTING_PREFIX
from medmost.store import settings
from medmost.store.backends.postgresql import PostgresqlDatabase
from medmost.store.controls import connection_scans
from medmost.store.records import estimates
from medmost.sync.rereads import connections
from support.memory.connections import LATER, PILOT, City, open_city

pytestmark = pytest.mark.slow

both_databases = pytest.mark.parametrize("url", ["sqlite", "postgresql"], indirect=True)
on_postgresql = pytest.mark.parametrize("url", ["postgresql"], indirect=True)
CLINICS = {"department": f"{PILOT}.0.5", "later": LATER, "nowhere": None, "pilot": PILOT}


@pytest.fixture
def url(request: pytest.FixtureRequest) -> str | None:
    is_server = getattr(request, "param", "") == "postgresql"
    return request.getfixturevalue("fresh_postgresql")() if is_server else None


@pytest.fixture
async def city(url: str | None, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[City]:
    """Five withheld results for each of `CLINICS`. A batch has two records, and a command plans none."""
    monkeypatch.setenv("MEDMOST_LANG", "en")
    async with open_city(tmp_path, database=await PostgresqlDatabase(url).open() if url else None) as city:
        await city.disconnect("others")
        for number in range(5):
            for name, oid in CLINICS.items():
                city.enter(f"{name}{number}", oid)
        await city.sync()
        monkeypatch.setattr(connection_scans, "PAGE_SIZE", 2)
        monkeypatch.setattr(connection_scans, "MAX_PAGES", 1)
        monkeypatch.setattr(connection_service, "MAX_BATCHES_WITHOUT_SERVICE", 0)
        yield city


def results_of(*names: str) -> list[str]:
    return [f"{name}{number}" for name in names for number in range(5)]


@both_databases
async def test_sync_and_migrate_finish_a_pending_connection(city: City) -> None:
    await city.connect(PILOT)
    assert city.published == []
    assert SyncNow().exit_code(await run(city.app, SyncNow())) == 0
    assert city.published == results_of("department", "pilot")
    await city.connect("others")
    assert (await run(city.app, Migrate(dry_run=True, kind="result", actor="olga"))).planned == 10
    await run(city.app, Migrate(compare=False, actor="olga"))
    assert city.published == results_of(*CLINICS)


async def test_service_resumes_a_pending_connection_at_its_start(city: City) -> None:
    await city.connect(LATER, kind="result")
    stop = asyncio.Event()
    service = asyncio.create_task(city.env.engine.run(stop))
    try:
        async with asyncio.timeout(30):
            while len(city.published) < 5:
                await asyncio.sleep(0.05)
    finally:
        stop.set()
        await service
    assert city.published == results_of("later")


async def test_small_connection_is_complete_when_the_service_responds(city: City, monkeypatch) -> None:
    monkeypatch.setattr(city.env.engine, "running", True)
    await city.propose(LATER, kind="result")
    await city.propose(LATER, kind="result", actor="petr")
    assert not await city.env.database.read(connection_scans.connecting_kinds)
    assert (await city.env.states("result"))["withheld"] == 15


async def test_pending_connection_satisfies_neither_the_overview_nor_a_gate(city: City) -> None:
    async def claims() -> tuple[bool, bool]:
        await run(city.app, AuditNow(kind="result", actor="olga"))
        audit = await city.env.database.read(
            lambda tx: settings.setting(tx, f"{AUDIT_SETTING_PREFIX}.result")
        )
        return _is_everything_in_sync(await run(city.app, ShowStatus())), audit is not None

    await city.connect("others", kind="result")
    assert await claims() == (False, False)
    await run(city.app, SyncNow())
    assert await claims() == (True, True)


async def test_pending_connection_is_neither_in_sync_nor_a_finding(
    city: City, capsys: pytest.CaptureFixture[str]
) -> None:
    request = AuditNow(kind="result", actor="olga")
    assert request.exit_code(await run(city.app, request)) == 0
    assert ShowStatus().exit_code(await run(city.app, ShowStatus())) == 0
    await city.connect("others", kind="result")
    await connections.plan_next_batch(city.env.context, city.env.database)
    await city.sync()
    assert len(city.published) == 2
    status = await run(city.app, ShowStatus())
    assert ShowStatus().exit_code(status) == 1
    print_status(status)
    output = capsys.readouterr().out
    assert "still being queued" in output
    assert "withheld from the patient" not in output
    audit = await run(city.app, request)
    assert (request.exit_code(audit), audit.healthy, audit.findings) == (1, False, [])


@pytest.mark.parametrize(("disconnected", "expected"), [("others", ["later"]), (PILOT, ["later", "nowhere"])])
async def test_disconnection_overtakes_a_pending_connection(
    city: City, disconnected: str, expected: list[str]
) -> None:
    await city.connect("others", LATER, kind="result")
    for _ in range(4):
        await connections.plan_next_batch(city.env.context, city.env.database)
    await city.disconnect(disconnected)
    assert SyncNow().exit_code(await run(city.app, SyncNow())) == 0
    assert city.published == results_of(*expected)


@on_postgresql
async def test_workers_share_the_stored_position(city: City, url: str) -> None:
    await city.connect("others", kind="result")

    async def work() -> list[int]:
        database = await PostgresqlDatabase(url).open()
        taken: list[int] = []
        try:
            while ids := await database.write(lambda tx: connection_scans.take_batch(tx, ["result"])):
                taken += ids
        finally:
            await database.close()
        return taken

    first, second = await asyncio.gather(work(), work())
    assert len(first) + len(second) == len({*first, *second}) == 20


@on_postgresql
async def test_only_a_large_database_gets_a_marked_estimate(
    city: City, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    await city.connect(LATER)
    await run(city.app, SyncNow())
    monkeypatch.setattr(estimates, "PAGE_SIZE", 4)
    monkeypatch.setattr(estimates, "SAMPLE_PAIRS", 9)
    exact = (await run(city.app, ShowStatus())).kinds["result"]
    assert (exact.not_connected, exact.not_connected_margin) == (15, 0)
    monkeypatch.setattr(estimates, "MAX_SMALL_DATABASE_PAIRS", 10)
    status = await run(city.app, ShowStatus())
    assert (ShowStatus().exit_code(status), status.kinds["result"].not_connected_margin) == (0, 5)
    print_status(status)
    output = capsys.readouterr().out
    assert "is not connected: about 15" in output
    assert "withheld from the patient: fewer than 5" in output


@pytest.mark.parametrize("sampled", [0, 1000])
def test_clinic_that_a_sample_misses_is_not_counted_as_zero(sampled: int) -> None:
    count = estimates.ClinicSample(50_000, Counter({LATER: sampled})).count_where(lambda oid: oid == PILOT)
    assert 0 < count.value <= count.margin
