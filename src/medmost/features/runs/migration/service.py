"""Migration: a plan that writes nothing; then a copy of the state, both systems read and tied together,
brought level, compared afresh; and taken up where it stood after whatever ended it.
"""

from __future__ import annotations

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
from medmost.domain.record import BOTH, Side
from medmost.domain.stages import Stage
from medmost.features.common.service import known_kinds, note
from medmost.features.runs import store as runs
from medmost.features.runs.audit.report import check_target
from medmost.features.runs.audit.service import compare_all
from medmost.features.runs.migration.dry_run import plan_migration
from medmost.features.runs.migration.report import write_plan
from medmost.features.runs.progress import Following, alarming, following, leading
from medmost.features.runs.schemas import ComparedKinds, Migrate, Migrated, PlannedMigration
from medmost.features.status.schemas import Status
from medmost.features.status.service import deliver_all
from medmost.files.access import make_folder
from medmost.operations.progress import Progress
from medmost.store.controls import stages as kind_stages
from medmost.store.transaction import Transaction
from medmost.sync.inbound.poll import PollResult

BACKUPS = "backups"
LOOK_SECONDS = 0.5
"""While lists are read, deliveries are looked for this often."""
LEAST_MEMORY, PAIRS_A_MEGABYTE = 32, 10_000
"""For the comparison at the end: a small migration stays small."""


async def migrate(app: App, request: Migrate, progress: Progress) -> Migrated | PlannedMigration:
    """Brings the two systems level, or only says what would be done."""
    kinds = known_kinds(app, request.kind)
    if request.dry_run:
        return await _plan(app, kinds, request, progress)
    async with leading(app, "migration", request):
        return await _bring_level(app, kinds, request, progress)


async def _bring_level(app: App, kinds: list[str], request: Migrate, progress: Progress) -> Migrated:
    """Goes on with the last migration of these kinds where that was cut off, else begins one."""
    cut_off = await app.database.read(partial(_cut_off, kind=request.kind))
    goes_on = cut_off.id if cut_off else None
    async with alarming(app), following(app, "migration", request, progress, resumes=goes_on) as run:
        run.summary = {"backup": cut_off.summary.get("backup") if cut_off else None}
        if run.summary["backup"] is None:  # it may have been ended while it was made
            run.summary["backup"] = await _back_up(app)
        await app.database.write(
            partial(_note, app=app, actor=request.actor, run=run, resumes=cut_off is not None)
        )
        async with _delivering(app):
            passed = await _read_all(app, kinds, run)
        synced = await deliver_all(app, passed, run)
        answer = Migrated(
            **msgspec.structs.asdict(synced),
            run=run.id,
            resumed=cut_off is not None,
            backup=run.summary["backup"],
        )
        if request.compare:
            answer.compared = await _compare(app, kinds, answer.status, run)
        run.summary |= _summary(answer)
        members = msgspec.to_builtins(answer)
        run.report = {
            name: members[name] for name in ("read", "errors", "backup", "compared") if name in members
        }
    return answer


# ---------------------------------------------------------------- before
async def _plan(app: App, kinds: list[str], request: Migrate, progress: Progress) -> PlannedMigration:
    target = check_target(Path(request.report)) if request.report else None
    async with leading(app, "plan", request), following(app, "plan", request, progress) as run:
        plan = await plan_migration(app.context, app.database, app.systems, kinds, run)
        writes = plan.writes()
        minutes = {
            side.value: -(-writes[side.value] // getattr(app.config.systems, side.value).per_minute)
            for side in BOTH
        }
        answer = PlannedMigration(
            run=run.id, planned=sum(writes.values()), writes=writes, kinds=plan.counts(), minutes=minutes,
            **msgspec.structs.asdict(plan),
        )  # fmt: skip
        run.summary |= {"planned": answer.planned, "kinds": answer.kinds, "errors": plan.errors}
        run.report = msgspec.to_builtins(answer)
    if target is not None:
        titles = {name: mapping.kind for name, mapping in app.context.mappings.items()}
        write_plan(plan, target, titles, request.lang)
        answer.report = target.name
    return answer


def _cut_off(tx: Transaction, kind: str | None) -> runs.Run | None:
    """The last migration of the same kinds, where it did not reach its end."""
    last = next(iter(runs.newest(tx, "migration", limit=1)), None)
    same = last is not None and last.wish.get("kind") == kind
    return last if last is not None and same and last.state in ("lost", "failed") else None


async def _back_up(app: App) -> str | None:
    """A copy of the state as it was; None where its server is backed up by its own means."""
    if app.database.shared:
        return None
    folder = app.config.folder / BACKUPS
    stamp = datetime.fromtimestamp(app.context.clock.now(), UTC).strftime("%Y%m%d-%H%M%S")
    await asyncio.to_thread(make_folder, folder, 0o700)
    target = folder / f"before-migration-{stamp}.db"
    await app.database.backup(target)
    return str(target)


def _note(tx: Transaction, app: App, actor: str, run: Following, resumes: bool) -> None:
    """The journal says who migrates on what legal ground, and that policies flow without a link."""
    entry = {
        "act": "migration.resume" if resumes else "migration.begin",
        "run": run.id,
        "mapping": app.mapping_hash,
    }
    entry |= {"actor": actor, "basis": app.config.legal.policy_basis}
    entry |= {"backup": Path(copy).name} if (copy := run.summary["backup"]) else {}
    note(tx, app, entry)
    runs.note(tx, run.id, run.summary)


# ---------------------------------------------------------------- reading
async def _read_all(app: App, kinds: list[str], run: Following) -> dict[tuple[Side, str], PollResult]:
    """Reads both systems, each data type as soon as those that it names are in.

    All others go on at the same time: the order API lets only so many requests pass in a minute. Each page
    moves its cursor: what is in stays in.
    """
    passed: dict[tuple[Side, str], PollResult] = {}
    is_read = {kind: asyncio.Event() for kind in kinds}

    async def read(kind: str, after: set[str]) -> None:
        for parent in after:
            await is_read[parent].wait()
        passed.update(await _read_kind(app, kind, run))
        is_read[kind].set()

    try:
        async with asyncio.TaskGroup() as group:
            for number, kind in enumerate(kinds):  # parents come first
                group.create_task(
                    read(kind, set(app.context.kind(kind).parents.values()) & set(kinds[:number]))
                )
    except ExceptionGroup as failed:
        raise failed.exceptions[0] from None
    return passed


async def _read_kind(app: App, kind: str, run: Following) -> dict[tuple[Side, str], PollResult]:
    """Reads one data type at both systems at the same time."""
    totals: dict[Side, int | None] = {}

    async def read(side: Side) -> PollResult:
        def tell_progress(done: int, total: int | None) -> None:
            totals[side] = total
            guess = total if total is not None else totals.get(side.other)  # one of them does not say
            run(f"{kind} {side}", done, None if guess is None else max(guess, done))

        passed = await app.engine.pollers[side].poll_to_end(kind, tell_progress)
        run(f"{kind} {side}", passed.read, passed.read)
        return passed

    return {
        (side, kind): passed
        for side, passed in zip(BOTH, await asyncio.gather(*map(read, BOTH)), strict=True)
    }


@asynccontextmanager
async def _delivering(app: App) -> AsyncIterator[None]:
    """Delivers at the same time what has been read, as a running medmost does by itself."""
    if app.engine.running:
        yield
        return
    is_read = asyncio.Event()

    async def deliver() -> None:
        while not is_read.is_set():
            await app.engine.run_until_idle(0.0)
            with contextlib.suppress(TimeoutError):
                await asyncio.wait_for(is_read.wait(), LOOK_SECONDS)

    delivering = asyncio.create_task(deliver())
    try:
        yield
    finally:
        is_read.set()
        await delivering


# ---------------------------------------------------------------- after
async def _compare(app: App, kinds: list[str], status: Status, run: Following) -> ComparedKinds | None:
    """Compares both systems afresh in kinds that medmost writes in full; others cannot be level yet."""
    stages = await app.database.read(kind_stages.stages)
    full = [kind for kind in kinds if stages[kind].stage == Stage.FULL]
    if not full:
        return None
    pairs = sum(kind.pairs for kind in status.kinds.values())
    await app.database.forget_pages()
    report = await compare_all(app, full, run, LEAST_MEMORY + pairs // PAIRS_A_MEGABYTE)
    return ComparedKinds(report.healthy, report.summary()["kinds"], report.findings[:100])


def _summary(answer: Migrated) -> dict[str, Any]:
    kinds = answer.status.kinds.values()
    return {
        "read": answer.read,
        "pairs": sum(kind.pairs for kind in kinds),
        "level": sum(kind.level for kind in kinds),
        "healthy": answer.compared.healthy if answer.compared else None,
    }
