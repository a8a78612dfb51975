"""Audits and migrations in slices, between the generated systems of the city benchmark."""

import asyncio
import base64
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from datetime import datetime, timedelta
from itertools import product
from pathlib import Path
from typing import Any

import msgspec
import orjson
import pytest
from benchmarks.city.installation import Installation, installed
from benchmarks.city.population import DAY, PERSONAL, Population, document
from typer import BadParameter
from typer.testing import CliRunner

from medmost.app import App
from medmost.bootstrap import open_app
from medmost.config import load_config
from medmost.dispatch import run
from medmost.domain.errors import Transient
from medmost.domain.record import Side
from medmost.features.reconciliation.audit import compare, sliced
from medmost.features.reconciliation.audit.cli import print_audit
from medmost.features.reconciliation.audit.schemas import AuditNow, AuditResult, Scope
from medmost.features.reconciliation.audit.service import audit_now
from medmost.features.reconciliation.migration import slices as migration_slices
from medmost.features.reconciliation.migration.recent import RecentRecords
from medmost.features.reconciliation.migration.schemas import Migrate, MigrationResult
from medmost.features.reconciliation.migration.service import migrate
from medmost.features.reconciliation.runs import store as runs
from medmost.features.reconciliation.runs.cli import app as runs_command
from medmost.features.reconciliation.runs.cli import print_runs
from medmost.features.reconciliation.runs.progress import RunTracker
from medmost.features.reconciliation.runs.schemas import ListRuns
from medmost.features.reconciliation.runs.slices import store as slices
from medmost.features.reconciliation.runs.slices.store import Slice
from medmost.operations.progress import no_progress
from medmost.server import run_scheduler as scheduler
from medmost.store import rollback
from medmost.store.controls import stages
from medmost.store.leader import LEASE_SECONDS
from medmost.store.records.consents import links
from medmost.store.transaction import Transaction
from medmost.systems.clock import MachineClock
from medmost.systems.clock_skew import RemoteClock
from medmost.systems.http.limits import request_purpose
from medmost.terminal.output import out
from support.console.server import app_of, console_env, policy
from support.databases import FreshDatabase
from support.memory.app import memory_env

pytestmark = pytest.mark.slow

PATIENTS = 60
SLOTS = 120
NIGHTS = 6
SETTINGS = {
    "MEDMOST_SYSTEMS__GOSUSLUGI__PAGE_SIZE": "5",
    "MEDMOST_SYSTEMS__EMIAS__PAGE_SIZE": "5",
    "MEDMOST_AUDIT__ROTATION_DAYS": str(NIGHTS),
}


@pytest.fixture(autouse=True)
def small_slices(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sliced, "MAX_SMALL_KIND_PAIRS", 10)
    monkeypatch.setattr(sliced, "SLICE_RECORDS", 30)
    monkeypatch.setattr(migration_slices, "PAGES_BETWEEN_SPLITS", 2)
    monkeypatch.setattr(scheduler, "SLICE_INTERVAL_SECONDS", 0.01)
    monkeypatch.setattr(compare.Classifier.confirm, "__defaults__", ((0.0, 0.0),))


@asynccontextmanager
async def city(
    directory: Path, url: str = "sqlite:///state.db", copied: float = 1.0
) -> AsyncIterator[Installation]:
    async with installed(
        directory, Population(PATIENTS, int(time.time()) // DAY * DAY, copied), url
    ) as installation:
        yield installation


def open_installation(installation: Installation) -> Any:
    return open_app(load_config(installation.folder, installation.environ | SETTINGS))


async def audit(app: App, scope: Scope, kind: str | None = "slot") -> AuditResult:
    return await audit_now(app, AuditNow(kind=kind, scope=scope, actor="test"), no_progress)


async def migrate_slots(app: App) -> tuple[MigrationResult, int]:
    """Return the result of a migration and the number of records that it read from EMIAS."""
    steps: dict[str, int] = {}
    request = Migrate(kind="slot", compare=False, actor="test")
    result = await migrate(app, request, lambda step, done, _: steps.update({step: done}))
    assert isinstance(result, MigrationResult)
    return result, steps["slot emias"]


def tamper(installation: Installation, side: Side, number: int, damage: str) -> None:
    """Change a slot without a new version or modification time, so that polling cannot notice."""
    slots = installation.systems[side].collections["slot"]
    doc = orjson.loads(slots._file.execute("SELECT body FROM record WHERE id = ?", (number,)).fetchone()[0])
    if damage == "lost":
        slots._file.execute("DELETE FROM record WHERE id = ?", (number,))
        position = slots._ids.index(number)
        del slots._ids[position], slots._times[position]
        return
    fields = installation.population.fields("slot", number) | {"status": damage}
    body = orjson.dumps(doc | document("slot", side, fields))
    slots._file.execute("UPDATE record SET body = ? WHERE id = ?", (body, number))


def finding_refs(result: AuditResult) -> list[tuple[str, str | None]]:
    return sorted(
        (finding.what, finding.refs["emias"] or finding.refs["gosuslugi"]) for finding in result.findings
    )


async def test_nightly_audits_read_a_share_and_find_every_difference_within_a_rotation(
    tmp_path: Path,
) -> None:
    async with city(tmp_path) as installation, open_installation(installation) as app:
        await app.engine.poll_once(["organization", "schedule", "slot"])
        tamper(installation, Side.GOSUSLUGI, 7, "busy")
        tamper(installation, Side.GOSUSLUGI, 50, "lost")
        tamper(installation, Side.EMIAS, SLOTS - 3, "busy")
        expected = [
            ("missing_at_gosuslugi", "r50"),
            ("neither_changed", f"r{SLOTS - 3}"),
            ("neither_changed", "r7"),
        ]
        source = installation.systems[Side.EMIAS]
        results = []
        for _ in range(NIGHTS + 1):
            before = source.listed
            results.append(await audit(app, "nightly"))
            assert source.listed - before <= SLOTS // NIGHTS + 15
        assert finding_refs(results[0]) == [("neither_changed", "r7")]
        assert finding_refs(results[-1]) == expected  # earlier findings are reported until they are fixed
        assert None in [part.verified_at for part in results[0].slices]
        assert None not in [part.verified_at for part in results[-1].slices]
        assert results[-1].partial == ["slot"]
        assert finding_refs(await audit(app, "sliced")) == finding_refs(await audit(app, "full")) == expected
        tamper(installation, Side.GOSUSLUGI, 7, "free")
        assert finding_refs(await audit(app, "nightly")) == expected[:2]


async def test_nightly_audit_checks_all_recent_changes(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    # The estimate of a system's clock lags by the response time, which would leave the newest changes to the
    # next audit on a busy machine. These systems use the local clock.
    monkeypatch.setattr(sliced, "_system_time_ms", lambda _app, _side, local: int(local * 1000) + 1)
    async with city(tmp_path) as installation, open_installation(installation) as app:
        await app.engine.poll_once(["organization", "schedule", "slot"])
        assert (await audit(app, "full")).healthy
        await asyncio.sleep(1.0)  # Gosuslugi reports whole seconds
        fields = installation.population.fields
        slots = {s: installation.systems[s].collections["slot"] for s in Side}
        slots[Side.EMIAS].put(document("slot", Side.EMIAS, fields("slot", 100) | {"status": "busy"}), 100)
        slots[Side.EMIAS].put(document("slot", Side.EMIAS, fields("slot", SLOTS)))
        slots[Side.GOSUSLUGI].put(document("slot", Side.GOSUSLUGI, fields("slot", 90)))
        result = await audit(app, "nightly")
        assert [category for category, _ in finding_refs(result)] == [
            "differing",
            "duplicate",
            "missing_at_gosuslugi",
        ]


async def test_audit_in_slices_counts_unlinked_patients_and_small_kinds(tmp_path: Path) -> None:
    async with city(tmp_path, copied=0.0) as installation, open_installation(installation) as app:
        await app.engine.poll_once(["organization", "result"])
        await app.engine.run_until_idle()
        result = await audit(app, "sliced", "result")
        assert (result.healthy, result.kinds["result"].no_consent) == (True, 3 * PATIENTS)
        small = await audit(app, "nightly", "organization")
        assert (small.partial, small.kinds["organization"].level) == ([], 1)


async def test_audit_in_slices_counts_each_pair_once(tmp_path: Path) -> None:
    async with city(tmp_path) as installation, open_installation(installation) as app:
        await app.engine.poll_once(["organization", "schedule", "slot"])
        tamper(installation, Side.GOSUSLUGI, 7, "busy")
        tamper(installation, Side.GOSUSLUGI, 50, "lost")
        tamper(installation, Side.EMIAS, 60, "busy")
        tamper(installation, Side.EMIAS, 70, "lost")
        tamper(installation, Side.EMIAS, 80, "busy")
        tamper(installation, Side.GOSUSLUGI, 80, "closed")
        for side in Side:  # these two are in sync again
            tamper(installation, side, 90, "busy")
        in_slices, in_full = [(await audit(app, scope)).kinds["slot"] for scope in ("sliced", "full")]
    assert (in_full.objects, in_full.findings) == (SLOTS, 5)
    for name in ("objects", "level", "findings", "differing", "missing_at_emias", "missing_at_gosuslugi"):
        assert getattr(in_slices, name) == getattr(in_full, name), name


async def test_final_audit_counts_the_same_on_both_databases(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The population has conflicts, invalid records, duplicates and records in only one system."""
    monkeypatch.setattr(sliced, "MAX_SMALL_KIND_PAIRS", 0)
    monkeypatch.setattr(sliced, "SLICE_RECORDS", 10_000)  # these lists are not sorted by time
    async with console_env(tmp_path, people=150) as env:
        links_of_all = [
            {"oid": str(1000000001 + number), "policy_number": doc["policyNumber"], "consent": {"text": "да"}}
            for number, ref in enumerate(env.backend.emias.refs("policy")[:40])
            if "policyNumber" in (doc := env.backend.emias.doc("policy", ref))
        ]
        await env.operate("link.import", rows=links_of_all)
        await env.backend.synchronize()
        broken = env.backend.gosuslugi.refs("policy")[3]
        env.backend.gosuslugi.edit("policy", broken, **{"Дата рождения": "31.02.1980"})
        _, in_one_process = await env.operate("migrate")

        async def in_slices(app: App, kinds: list[str], tracker: RunTracker, **_: Any) -> Any:
            return await sliced.audit_in_slices(app, kinds, "sliced", tracker)

        monkeypatch.setattr("medmost.features.reconciliation.migration.service.audit_in_full", in_slices)
        _, shared = await env.operate("migrate")
    expected = in_one_process["compared"]["kinds"]
    assert expected["policy"]["objects"] > expected["policy"]["level"] > 100
    assert (shared["compared"]["scope"], shared["compared"]["kinds"]) == ("sliced", expected)


async def test_interrupted_audit_executes_only_the_unfinished_slices(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    execute = sliced.execute_slice
    executed = []

    async def fail_once(app: App, part: Slice, progress: Any) -> None:
        executed.append(part.id)
        if len(executed) == 4:
            raise Transient("MM-SYS-DOWN", "система недоступна", "the system is down")
        await execute(app, part, progress)

    monkeypatch.setattr(sliced, "execute_slice", fail_once)
    async with city(tmp_path) as installation, open_installation(installation) as app:
        await app.engine.poll_once(["organization", "schedule", "slot"])
        tamper(installation, Side.GOSUSLUGI, 7, "busy")
        with pytest.raises(Transient):
            await audit(app, "sliced")
        result = await audit(app, "sliced")
        assert len(executed) == len(set(executed)) + 1
        assert (result.kinds["slot"].gosuslugi, result.kinds["slot"].emias) == (SLOTS, SLOTS)
        assert (finding_refs(result), result.kinds["slot"].findings) == ([("neither_changed", "r7")], 1)


async def test_audit_from_before_a_recovery_is_not_resumed(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def fail(*_: Any, **__: Any) -> None:
        raise Transient("MM-SYS-DOWN", "система недоступна", "the system is down")

    async with city(tmp_path) as installation, open_installation(installation) as app:
        await app.engine.poll_once(["organization", "schedule", "slot"])
        with monkeypatch.context() as patch, pytest.raises(Transient):  # noqa: PT012  # the patch ends too
            patch.setattr(sliced, "execute_slice", fail)
            await audit(app, "sliced")
        recovered_at = app.context.clock.now() + 2
        await app.database.write(lambda tx: rollback.renew_identifiers(tx, recovered_at))
        monkeypatch.setattr(app.context.clock, "now", lambda: time.time() + 4)
        result = await audit(app, "sliced")
        assert datetime.fromisoformat(result.started).timestamp() >= recovered_at


@pytest.mark.parametrize(("audited_at", "is_due"), [(None, True), (99.0, True), (101.0, False)])
async def test_first_audit_after_a_recovery_compares_the_registry(
    tmp_path: Path, audited_at: float | None, is_due: bool
) -> None:
    def prepare(tx: Transaction) -> None:
        rollback.renew_identifiers(tx, 100.0)
        if audited_at is not None:
            run = runs.start(tx, "audit", "test", {}, audited_at)
            summary = orjson.dumps({"kinds": {"result": {"level": 1}}}).decode()
            tx.execute("UPDATE run SET state = 'done', summary = ? WHERE id = ?", (summary, run))

    async with memory_env(tmp_path) as env:
        await env.database.write(prepare)
        assert await sliced._is_registry_due(app_of(env, tmp_path), "result", []) == is_due


async def test_audit_whose_slices_were_taken_does_not_report_success(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def replace_audit(app: App, part: Slice, progress: Any) -> None:
        await app.database.write(lambda tx: slices.delete(tx, slices.of_run(part.run)))

    monkeypatch.setattr(sliced, "execute_slice", replace_audit)
    async with city(tmp_path) as installation, open_installation(installation) as app:
        with pytest.raises(Transient) as raised:
            await audit(app, "nightly")
        assert raised.value.code == "MM-RUN-REPLACED"


async def test_slice_of_a_dead_worker_is_taken_over_and_its_late_result_is_rejected(tmp_path: Path) -> None:
    def scenario(tx: Transaction) -> None:
        run = runs.start(tx, "audit", "test", {}, 0.0)
        slices.add(tx, run, [Slice(task="verify", kind="slot", side=Side.EMIAS.value, until_ms=1)])
        first = slices.claim(tx, slices.OF_ACTIVE_RUNS, 100.0)
        assert slices.claim(tx, slices.OF_ACTIVE_RUNS, 101.0) is None
        second = slices.claim(tx, slices.OF_ACTIVE_RUNS, 101.0 + LEASE_SECONDS)
        assert first is not None
        assert second is not None
        assert (slices.save(tx, first), slices.save(tx, second)) == (False, True)

    async with memory_env(tmp_path, threads=True) as env:
        await env.database.write(scenario)


@pytest.mark.parametrize("database", ["sqlite", pytest.param("postgresql", marks=pytest.mark.slow)])
@pytest.mark.ci_variants(first=1)
async def test_migration_completes_the_last_90_days_before_it_needs_the_rest(
    tmp_path: Path, request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch, database: str
) -> None:
    """The first attempt fails as soon as it asks for older records, and the second one resumes."""
    url = request.getfixturevalue("fresh_postgresql")() if database == "postgresql" else "sqlite:///state.db"
    async with city(tmp_path, url, copied=0.0) as installation, open_installation(installation) as app:
        population = installation.population
        target = installation.systems[Side.GOSUSLUGI]
        changes = app.systems[Side.EMIAS].changes
        await app.engine.poll_once(["policy"])

        def link(tx: Transaction) -> None:
            for account, number in population.links():
                terms = {"consent": {}, "consent_hash": "", "at": time.time()}
                links.add(tx, app.context.cipher, account=str(account), policy_number=number, **terms)

        def expected(days: int) -> dict[str, int]:
            since = population.today - days * DAY
            numbers = {kind: range(population.count(kind)) for kind in PERSONAL}
            return {
                kind: sum(
                    population.is_synchronized(kind, n) and population.modified_at(kind, n) >= since
                    for n in numbers[kind]
                )
                for kind in PERSONAL
            }

        def only_recent(kind: str, cursor: Any) -> AsyncIterator[Any]:
            if kind in PERSONAL and cursor is None:
                raise Transient("MM-SYS-DOWN", "система недоступна", "the system is down")
            return changes(kind, cursor)

        await app.database.write(link)
        monkeypatch.setattr("medmost.systems.retries.LIST_DELAYS", ())
        with monkeypatch.context() as patch:
            patch.setattr(app.systems[Side.EMIAS], "changes", only_recent)
            first = await migrate(app, Migrate(compare=False, actor="test"), no_progress)
        assert (len(first.errors), bool(first.recent_at)) == (len(PERSONAL), True)
        assert {kind: target.writes[kind] for kind in PERSONAL} == expected(90)
        listed = await run(app, ListRuns(what="migration"))
        with out.capture() as printed:
            print_runs(listed)
        assert "90" in printed.get().splitlines()[-1]
        steps: set[str] = set()
        second = await migrate(app, Migrate(actor="test"), lambda step, *_: steps.add(step))
        assert (second.errors, second.compared.healthy) == ({}, True)
        assert {kind: target.writes[kind] for kind in PERSONAL} == expected(9999)
        assert ("slices" in steps) == (database == "postgresql")  # the workers share the final audit
        assert await app.database.read(lambda tx: tx.execute("SELECT * FROM run_slice").fetchall()) == []


async def test_recent_records_are_not_reported_while_they_are_unsent(tmp_path: Path) -> None:
    async with city(tmp_path, copied=0.0) as installation, open_installation(installation) as app:
        await app.database.write(lambda tx: stages.set_paused(tx, "organization", True))
        result = await migrate(app, Migrate(compare=False, actor="test"), no_progress)
        assert (result.errors, result.recent_at) == ({}, None)


@pytest.mark.slow
async def test_worker_takes_part_in_a_resumed_migration_and_in_an_audit(
    tmp_path: Path, fresh_postgresql: FreshDatabase, monkeypatch: pytest.MonkeyPatch
) -> None:
    async with (
        city(tmp_path, fresh_postgresql(), copied=0.0) as installation,
        open_installation(installation) as app,
        open_installation(installation) as worker,
    ):
        await app.engine.poll_once(["organization", "schedule"])
        source = installation.systems[Side.EMIAS]
        changes = app.systems[Side.EMIAS].changes
        page_count = 0

        async def fail_midway(kind: str, cursor: Any) -> AsyncIterator[Any]:
            nonlocal page_count
            async for page in changes(kind, cursor):
                page_count += 1
                if page_count == 8:
                    raise Transient("MM-SYS-DOWN", "система недоступна", "the system is down")
                yield page

        monkeypatch.setattr("medmost.systems.retries.LIST_DELAYS", ())
        monkeypatch.setattr(app.systems[Side.EMIAS], "changes", fail_midway)
        first, read_first = await migrate_slots(app)
        assert first.errors == {"slot emias": "MM-SYS-DOWN"}

        # The process that runs the migration and the audit only waits, so the worker has to do all the work.
        async def wait_only(*_: Any) -> bool:
            return False

        monkeypatch.setattr("medmost.features.reconciliation.runs.slices.execution.execute_next", wait_only)
        monkeypatch.setattr("medmost.features.reconciliation.runs.slices.execution.WAIT_SECONDS", 0.02)
        stop = asyncio.Event()
        working = asyncio.create_task(scheduler.execute_slices(worker, stop))
        try:
            async with asyncio.timeout(120):
                second, read_second = await migrate_slots(app)
                result = await audit(app, "sliced")
        finally:
            stop.set()
            await working
        assert (second.errors, second.status.kinds["slot"].level) == ({}, SLOTS)
        assert 0 < read_first == SLOTS - read_second
        copies = installation.systems[Side.GOSUSLUGI].collections["slot"]
        assert (len(copies), copies.duplicates()) == (SLOTS, 0)
        assert (result.healthy, result.kinds["slot"].emias) == (True, SLOTS)
        assert await app.database.read(lambda tx: tx.execute("SELECT * FROM run_slice").fetchall()) == []
        before = source.listed
        await app.engine.poll_once(["slot"])
        assert source.listed == before, "polling continues from the end of the list"


async def test_page_file_and_terminal_report_when_slices_were_verified(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("MEDMOST_LANG", "en")
    async with console_env(tmp_path) as env:
        for number in range(12):
            env.backend.emias.put("policy", policy(number))
        await env.backend.synchronize()
        code, result = await env.operate("audit", kind="policy", scope="nightly")
        assert (code, result["partial"]) == (0, ["policy"])
        async with env.browser("operator") as client:
            _, page = await client.request("GET", "/runs/audit/1")
        _, file = await env.operate("runs.report", what="audit", id=1)
    assert "Последняя проверка по частям" in page.decode()
    assert "Последняя проверка по частям" in base64.b64decode(file["content"]).decode()
    with out.capture() as printed:
        print_audit(msgspec.convert(result, AuditResult))
    assert "the oldest slice was verified" in printed.get()


def test_list_read_by_an_audit_does_not_hide_a_clock_jump_from_polling() -> None:
    local = MachineClock()
    clock = RemoteClock(local)
    now = local.now()
    clock.finished("slot", now, local.monotonic())
    set_back = now - timedelta(hours=1)
    with request_purpose("audit"):
        clock.finished("slot", set_back, local.monotonic())
    assert clock.backward_jump("slot", set_back, local.monotonic()) >= timedelta(hours=1)


def test_negative_limit_of_the_run_list_is_a_usage_error() -> None:
    result = CliRunner().invoke(runs_command, ["list", "--limit", "-1"], standalone_mode=False)
    assert isinstance(result.exception, BadParameter)


async def test_recent_records_are_not_reported_while_a_new_link_has_unread_ones(tmp_path: Path) -> None:
    async with city(tmp_path, copied=0.0) as installation, open_installation(installation) as app:
        await app.engine.poll_once()
        account, number = next(installation.population.links())
        terms = {"account": str(account), "consent": {}, "consent_hash": "", "at": time.time()}
        await app.database.write(lambda tx: links.add(tx, app.context.cipher, policy_number=number, **terms))
        run_ = RunTracker(app, 0, no_progress)
        recent = RecentRecords(app, list(app.context.mappings), run_)
        for side, kind in product(Side, recent.kinds):
            recent.mark_read(side, kind)
        await app.engine.run_until_idle(0.0)
        await recent.check()
        assert recent.completed_at is None
        await app.engine.read_single_records()
        await app.engine.run_until_idle(0.0)
        await recent.check()
        assert recent.completed_at is not None
