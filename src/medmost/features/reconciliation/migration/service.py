"""The request handler for migrations and their dry runs.

A migration backs up the database, reads and pairs the records of both systems, delivers the differences and
finishes with an audit. If it is interrupted, the next migration resumes from the point that it reached.
"""

import asyncio
import contextlib
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from datetime import UTC, datetime
from functools import partial
from pathlib import Path
from typing import Any

import msgspec

from medmost.app import App
from medmost.config.guesses import unconfirmed_error
from medmost.domain.record import BOTH, Side
from medmost.domain.rollout.stages import Stage
from medmost.features.common.service import append_journal_entry, resolve_kinds
from medmost.features.daily_work.status.service import deliver_all
from medmost.features.reconciliation.audit import open_findings
from medmost.features.reconciliation.audit.report import check_target
from medmost.features.reconciliation.audit.sliced import audit_in_full, audit_in_slices
from medmost.features.reconciliation.migration.dry_run import plan_migration
from medmost.features.reconciliation.migration.recent import RecentRecords
from medmost.features.reconciliation.migration.report import write_plan
from medmost.features.reconciliation.migration.schemas import (
    ComparedKinds,
    Migrate,
    MigrationResult,
    PlannedMigration,
)
from medmost.features.reconciliation.migration.slices import read_list
from medmost.features.reconciliation.runs import store as runs
from medmost.features.reconciliation.runs.progress import (
    RunTracker,
    hold_run_lease,
    send_notifications,
    track_run,
)
from medmost.files.access import make_directory
from medmost.operations.progress import Progress
from medmost.store.controls import stages as kind_stages
from medmost.store.transaction import Transaction
from medmost.sync.inbound.poll import PollResult

BACKUPS = "backups"
DELIVERY_INTERVAL_SECONDS = 0.5
"""The interval between checks for due deliveries while the systems are being read."""


async def migrate(app: App, request: Migrate, progress: Progress) -> MigrationResult | PlannedMigration:
    """Synchronize both systems, or only plan the changes if `request.dry_run` is set."""
    kinds = resolve_kinds(app, request.kind)
    if request.dry_run:
        return await _run_plan(app, kinds, request, progress)
    if app.context.guesses:
        raise unconfirmed_error(app.context.guesses)
    async with hold_run_lease(app, "migration", request):
        return await _run_migration(app, kinds, request, progress)


async def _run_migration(app: App, kinds: list[str], request: Migrate, progress: Progress) -> MigrationResult:
    """Resume the latest migration if it covers the same kinds and was interrupted, or start a new one."""
    interrupted = await app.database.read(partial(_find_interrupted, kind=request.kind))
    resumed_id = interrupted.id if interrupted else None
    async with (
        send_notifications(app),
        track_run(app, "migration", request, progress, resumes=resumed_id) as run,
    ):
        earlier = interrupted.summary if interrupted else {}
        run.summary = {name: earlier.get(name) for name in ("backup", "recent_at")}
        if run.summary["backup"] is None:  # an earlier attempt may have been interrupted during the backup
            run.summary["backup"] = await _back_up(app)
        await app.database.write(
            partial(_record_start, app=app, actor=request.actor, run=run, resumes=interrupted is not None)
        )
        recent = RecentRecords(app, kinds, run)
        async with _watching(recent):
            async with _delivering(app):
                poll_results = await _read_all(app, kinds, run, recent)
            synced = await deliver_all(app, poll_results, run)
        result = MigrationResult(
            **msgspec.structs.asdict(synced),
            run=run.id,
            resumed=interrupted is not None,
            backup=run.summary["backup"],
            recent_at=recent.completed_at,
            writes_enabled=any(Stage(synced.status.kinds[kind].stage).share for kind in kinds),
        )
        if request.compare:
            result.compared = await _final_audit(app, kinds, run)
        if result.compared:  # the audit has also read the rows that earlier runs skipped
            audited = result.compared.kinds
            result.skipped |= {kind: row["skipped"] for kind, row in audited.items() if "skipped" in row}
        run.summary |= _summary(result, kinds)
        fields = msgspec.to_builtins(result)
        run.report = {
            name: fields[name]
            for name in ("read", "errors", "skipped", "backup", "compared")
            if name in fields
        }
    return result


# ---------------------------------------------------------------- preparation
async def _run_plan(app: App, kinds: list[str], request: Migrate, progress: Progress) -> PlannedMigration:
    target = check_target(Path(request.report)) if request.report else None
    async with hold_run_lease(app, "plan", request), track_run(app, "plan", request, progress) as run:
        plan = await plan_migration(app.context, app.database, app.systems, kinds, run)
        writes = plan.writes()
        minutes = {
            side.value: -(-writes[side.value] // getattr(app.config.systems, side.value).per_minute)
            for side in BOTH
        }
        result = PlannedMigration(
            run=run.id,
            planned=sum(writes.values()),
            writes=writes,
            kinds=plan.counts(),
            minutes=minutes,
            **msgspec.structs.asdict(plan),
        )
        run.summary |= {"planned": result.planned, "kinds": result.kinds, "errors": plan.errors}
        run.report = msgspec.to_builtins(result)
    if target is not None:
        titles = {name: mapping.kind for name, mapping in app.context.mappings.items()}
        await asyncio.to_thread(write_plan, plan, target, titles, request.lang)
        result.report = target.name
    return result


def _find_interrupted(tx: Transaction, kind: str | None) -> runs.RunRow | None:
    """Return the latest migration if it covers the same kinds and did not complete, or None."""
    latest = next(iter(runs.newest(tx, "migration", limit=1)), None)
    same_kinds = latest is not None and latest.wish.get("kind") == kind
    return latest if latest is not None and same_kinds and latest.state in ("lost", "failed") else None


async def _back_up(app: App) -> str | None:
    """Back up the database and return the path. Return None for a server, which has its own backups."""
    if app.database.shared:
        return None
    directory = app.config.folder / BACKUPS
    timestamp = datetime.fromtimestamp(app.context.clock.now(), UTC).strftime("%Y%m%d-%H%M%S")
    await asyncio.to_thread(make_directory, directory, 0o700)
    target = directory / f"before-migration-{timestamp}.db"
    await app.database.backup(target)
    return str(target)


def _record_start(tx: Transaction, app: App, actor: str, run: RunTracker, resumes: bool) -> None:
    """Record who started the migration and the legal basis for transferring policies without a link."""
    entry = {
        "act": "migration.resume" if resumes else "migration.begin",
        "run": run.id,
        "mapping": app.mapping_hash,
    }
    entry |= {"actor": actor, "basis": app.config.legal.policy_basis}
    entry |= {"backup": Path(backup_path).name} if (backup_path := run.summary["backup"]) else {}
    append_journal_entry(tx, app, entry)
    runs.save_summary(tx, run.id, run.summary)


# ---------------------------------------------------------------- reading
async def _read_all(
    app: App, kinds: list[str], run: RunTracker, recent: RecentRecords
) -> dict[tuple[Side, str], PollResult]:
    """Read all kinds from both systems, starting each kind as soon as its parent kinds have been read.

    Independent kinds are read concurrently, because the order API has a low rate limit. Each page advances
    its cursor, so an interruption loses no progress.
    """
    results: dict[tuple[Side, str], PollResult] = {}
    is_read = {kind: asyncio.Event() for kind in kinds}

    async def read(kind: str, parents: set[str]) -> None:
        for parent in parents:
            await is_read[parent].wait()
        results.update(await _read_kind(app, kind, run, recent))
        is_read[kind].set()

    try:
        async with asyncio.TaskGroup() as group:
            for position, kind in enumerate(kinds):  # parents precede their children in `kinds`
                group.create_task(
                    read(kind, set(app.context.kind(kind).parents.values()) & set(kinds[:position]))
                )
    except ExceptionGroup as errors:
        raise errors.exceptions[0] from None
    return results


async def _read_kind(
    app: App, kind: str, run: RunTracker, recent: RecentRecords
) -> dict[tuple[Side, str], PollResult]:
    """Read one kind from both systems concurrently."""
    totals: dict[Side, int | None] = {}

    async def read(side: Side) -> PollResult:
        def report_progress(done: int, total: int | None) -> None:
            totals[side] = total
            estimate = total if total is not None else totals.get(side.other)  # one system reports no total
            run(f"{kind} {side}", done, None if estimate is None else max(estimate, done))

        result = await read_list(app, run.id, kind, side, report_progress, recent=recent)
        recent.mark_read(side, kind, failed=result.error is not None)
        run(f"{kind} {side}", result.read, result.read)
        return result

    return {
        (side, kind): result
        for side, result in zip(BOTH, await asyncio.gather(*map(read, BOTH)), strict=True)
    }


@asynccontextmanager
async def _watching(recent: RecentRecords) -> AsyncIterator[None]:
    """Report the completion of the recent records while the block runs, or at its end."""
    watcher = asyncio.create_task(recent.watch())
    try:
        yield
    finally:
        watcher.cancel()
        with contextlib.suppress(asyncio.CancelledError):
            await watcher
    await recent.check()


@asynccontextmanager
async def _delivering(app: App) -> AsyncIterator[None]:
    """Send deliveries in the background while the block runs, unless a running engine already does."""
    if app.engine.running:
        yield
        return
    is_read = asyncio.Event()

    async def deliver() -> None:
        while not is_read.is_set():
            await app.engine.run_until_idle(0.0)
            with contextlib.suppress(TimeoutError):
                await asyncio.wait_for(is_read.wait(), DELIVERY_INTERVAL_SECONDS)

    delivery_task = asyncio.create_task(deliver())
    try:
        yield
    finally:
        is_read.set()
        await delivery_task


# ---------------------------------------------------------------- verification
async def _final_audit(app: App, kinds: list[str], run: RunTracker) -> ComparedKinds | None:
    """Audit the kinds in the `full` stage, or return None if there are none.

    Kinds in other stages are not expected to be in sync yet. With a shared database, all workers take part.
    """
    stages = await app.database.read(kind_stages.stages)
    full = [kind for kind in kinds if stages[kind].stage == Stage.FULL]
    if not full:
        return None
    await app.database.release_cache()
    if app.database.shared:
        report = await audit_in_slices(app, full, "sliced", run)
    else:
        report = await audit_in_full(app, full, run, min_memory_mb=0)  # every record has a pair by now
    await open_findings.track(app, report, report.findings)
    return ComparedKinds(report.healthy, report.summary()["kinds"], report.findings[:100], report.scope)


def _summary(result: MigrationResult, migrated: list[str]) -> dict[str, Any]:
    kinds = [result.status.kinds[name] for name in migrated]
    return {
        "read": result.read,
        "pairs": sum(kind.pairs for kind in kinds),
        "level": sum(kind.level for kind in kinds),
        "healthy": result.compared.healthy if result.compared else None,
        "writes_enabled": result.writes_enabled,
    }
