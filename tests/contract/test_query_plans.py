"""No routine work scans a table that grows with the population, on either database."""

import asyncio
import time
from collections.abc import AsyncIterator, Callable
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple

import pytest

from medmost.app import App
from medmost.config.horizons import horizons_of
from medmost.dispatch import operate
from medmost.features.administration.keys import rotation
from medmost.features.daily_work.patients import store as patient_store
from medmost.features.records.pairs.invalid_records_service import list_causes
from medmost.features.records.pairs.schemas import ListCauses, ListPairs
from medmost.features.records.pairs.service import list_pairs
from medmost.server.jobs import jobs
from medmost.store import reindex
from medmost.store.backends.postgresql import PostgresqlDatabase
from medmost.store.leader import SoleProcess
from medmost.store.records import horizon, pairs, refs
from medmost.store.transaction import Transaction
from medmost.sync.engine import housekeeping
from medmost.sync.engine.roles import ALL
from medmost.upgrades import steps as upgrade_steps
from support import query_plans
from support.console.server import app_of
from support.memory.app import MemoryEnv, memory_env
from support.memory.erasure import ANNA, populate_patients


class LargeInstallation(NamedTuple):
    """An installation with a long history, and a function that returns the scans since its previous call."""

    backend: MemoryEnv
    app: App
    statements: dict[str, Any]
    scans: Callable[[], dict[str, str]]

    async def operate(self, name: str, /, **args: Any) -> Any:
        return (await operate(self.app, name, args, lambda *_: None))[1]


@pytest.fixture(params=["sqlite", "postgresql"])
async def large(
    request: pytest.FixtureRequest, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> AsyncIterator[LargeInstallation]:
    # Filling the tables can take longer than the lease, and housekeeping would then skip its first round.
    monkeypatch.setattr("medmost.store.leader.LEASE_SECONDS", 600.0)
    database = None
    find = partial(query_plans.sqlite_scans, tmp_path / "state.db")
    if request.param == "postgresql":
        url = request.getfixturevalue("fresh_postgresql")()
        database = await PostgresqlDatabase(url).open()
        find = partial(query_plans.postgresql_scans, url)
    async with memory_env(tmp_path, patient_keys=True, database=database) as here:
        await populate_patients(here)
        leader = here.engine.leaders.leader_for("schedule")
        assert await leader.is_leader()
        await housekeeping.run_housekeeping(here.context, here.database, leader)
        await here.database.write(upgrade_steps.skip_all)  # as in a new installation
        await here.database.write(partial(query_plans.grow, now=time.time()))
        statements = query_plans.record(here.database)

        def scans() -> dict[str, str]:
            recorded = list(statements.items())
            statements.clear()
            return find(recorded)

        yield LargeInstallation(here, app_of(here, tmp_path), statements, scans)


async def run_background_jobs(large: LargeInstallation) -> None:
    """Run the jobs of `medmost run` until each has had its first round."""
    expected = (
        "FROM cursor",
        "DELETE FROM conflict",
        "state = 'behind' AND behind = '' AND NOT EXISTS",
        "SELECT DISTINCT pair.id + 0",
        "FROM books",
        "state = 'waiting' ORDER",
    )
    stop = asyncio.Event()
    engine, *others = map(asyncio.create_task, jobs(large.app, partial(operate, large.app), stop, ALL))
    try:
        async with asyncio.timeout(60):
            while not all(any(text in query for query in list(large.statements)) for text in expected):
                assert not engine.done()
                await asyncio.sleep(0.05)
    finally:
        stop.set()
        await engine
        for task in others:
            task.cancel()  # some of them would first finish a long pause
        results = await asyncio.gather(*others, return_exceptions=True)
    assert not [result for result in results if isinstance(result, Exception)]


async def scans_of_pruning(large: LargeInstallation) -> dict[str, str]:
    context = large.backend.context
    database = large.backend.database
    context = replace(context, horizons=horizons_of({"result": 30}, context.mappings))
    query = "SELECT id FROM pair WHERE kind = 'result' AND state = 'level' AND id > 0"
    ids = await database.read(lambda tx: [id_ for (id_,) in tx.execute(query)])
    assert ids
    await database.write(lambda tx: horizon.save_days(tx, "result", dict.fromkeys(ids, 0)))
    large.scans()
    await housekeeping.run_housekeeping(context, database, SoleProcess())
    scans = large.scans()
    assert await database.read(lambda tx: tx.execute(query).fetchall()) == []
    return scans


async def assert_scans_are_detected(large: LargeInstallation) -> None:
    """Check the detector itself, on scans with and without an index."""
    queries = {
        "SELECT id FROM pair WHERE bucket = 7",
        "SELECT id FROM pair WHERE kind = 'result' AND state = 'no_consent' AND bucket = 7",
        "DELETE FROM document WHERE edition = 'none'",
    }
    for query in (*queries, "SELECT kind FROM pair WHERE id = 7"):
        await large.backend.database.write(lambda tx, query=query: tx.execute(query).rowcount)
    assert large.scans().keys() == queries


async def test_routine_work_scans_no_growing_table(
    large: LargeInstallation, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(patient_store, "SAMPLE_SIZE", 10)  # a full sample would cover most of these tables
    scans_by_job = {}
    await assert_scans_are_detected(large)
    await large.operate("sync")
    scans_by_job["idle cycle"] = large.scans()
    await run_background_jobs(large)
    scans_by_job["background jobs"] = large.scans()
    for name in ("status", "counts", "shift.show", "clinics.activity"):
        await large.operate(name)
    for sample in (refs.count_up_to, refs.first_states):  # the bookings among the visits
        await large.backend.database.read(partial(sample, kind="visit", side="gosuslugi", limit=10))
    scans_by_job["status"] = large.scans()
    for state in (None, "outdated", "conflict"):
        await list_pairs(large.app, ListPairs(state=state))
    await list_causes(large.app, ListCauses())
    scans_by_job["review list"] = large.scans()
    for filters in (
        {},
        {"act": "link.add"},
        {"actor": "officer"},
        {"way": "0a1b"},
        {"by_people": True},
        {"act": "incidents"},
    ):
        await large.operate("journal.page", **filters)
    scans_by_job["journal"] = large.scans()
    await large.operate("person.erase", policy=ANNA, actor="officer")
    scans_by_job["erasure"] = large.scans()
    row = {"oid": "1000000001", "policy_number": ANNA, "consent": {"text": "на бумаге"}}
    await large.operate("link.import", rows=[row], deliver=True)
    assert any("DELETE FROM pending_read" in query for query in large.statements)
    scans_by_job["relinking"] = large.scans()
    scans_by_job["pruning"] = await scans_of_pruning(large)
    report = [
        f"{job}: {query} -> {plan}" for job, scans in scans_by_job.items() for query, plan in scans.items()
    ]
    assert not report, "\n".join(report)


async def test_lookups_scan_no_kind_that_the_statistics_lack(large: LargeInstallation) -> None:
    """During a migration, each kind is new to the planner at first."""

    def add_kind(tx: Transaction) -> None:
        for table, column in (("pair", "id"), ("alias", "pair"), ("former_key", "pair")):
            tx.execute(f"UPDATE {table} SET kind = 'new' WHERE {column} < -1000")  # noqa: S608  # constants

    def look_up(tx: Transaction) -> None:
        keys = [b"first", b"second", b"third"]
        pairs.ids_by_keys(tx, "new", keys)
        pairs.ids_of_patient(tx, b"patient", ["new"])
        refs.query_previous_keys(tx, "new", keys)()
        refs.find(tx, "new", "emias", ["first", "second", "third"])

    await large.backend.database.write(add_kind)
    large.statements.clear()
    await large.backend.database.read(look_up)
    assert large.scans() == {}


async def test_key_rotation_scans_nothing_under_the_exclusive_lock(
    large: LargeInstallation, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(reindex, "BATCH_SIZE", 20)
    cipher = large.backend.context.cipher
    database = large.backend.database
    author = rotation.RotationAuthor("officer", "main", time.time())
    await database.write(
        lambda tx: rotation.start_rotation(tx, cipher, ["policy"], [cipher.master_key], author)
    )
    assert 0 < await database.write(lambda tx: reindex.convert_next_batch(tx, cipher)) < 0.1
    assert large.scans() == {}
