"""The audit in slices, which any worker can execute and an interrupted run can resume.

The nightly audit covers the records that changed since the last audit and a rotating share of the others.
With the scope `sliced`, the slices cover every record. Small kinds, and kinds whose lists cannot be read in
ranges, are always compared in full.
"""

from collections.abc import AsyncIterator, Iterator, Mapping, Sequence
from functools import partial
from itertools import product
from typing import Final

import msgspec

from medmost.app import App
from medmost.config.system_files import systems_of
from medmost.config.validation import MIN_AUDIT_MEMORY_MB
from medmost.domain.errors import Transient
from medmost.domain.record import BOTH, Side
from medmost.domain.states import PairState
from medmost.features.reconciliation.audit import coverage
from medmost.features.reconciliation.audit.compare import Classifier, audit
from medmost.features.reconciliation.audit.documents import registry_for
from medmost.features.reconciliation.audit.reservations import reserving_system
from medmost.features.reconciliation.audit.rotation import Rotation
from medmost.features.reconciliation.audit.schemas import AuditFinding, AuditReport, KindCounts, Scope
from medmost.features.reconciliation.audit.scratch_db import DIGEST_CACHE_FILE
from medmost.features.reconciliation.audit.verify_range import RangeVerifier
from medmost.features.reconciliation.runs import store as runs
from medmost.features.reconciliation.runs.progress import RunTracker
from medmost.features.reconciliation.runs.slices import lists
from medmost.features.reconciliation.runs.slices import store as slices
from medmost.features.reconciliation.runs.slices.execution import execute_all
from medmost.features.reconciliation.runs.slices.store import Slice
from medmost.operations.progress import Progress, no_progress
from medmost.store import rollback
from medmost.store.records import counts, pair_counts, pairs
from medmost.store.transaction import Transaction
from medmost.sync.rereads.list_ranges import scheduled_start_ms
from medmost.translation import gettext as _

SLICE_RECORDS = 50_000
MAX_SMALL_KIND_PAIRS = 1_000
"""The number of pairs up to which a kind is compared in full, because ranges would save almost nothing."""
RESUME_WITHIN_SECONDS: Final = 12 * 3600.0
"""How long after its last progress an interrupted audit is resumed instead of being started again."""
RESULTS_PER_READ: Final = 100
BASE_MEMORY_MB = 32
PAIRS_PER_MB = 10_000
"""A full audit needs a base amount of memory in megabytes, plus more for each pair."""


async def audit_in_full(
    app: App,
    kinds: Sequence[str],
    progress: Progress,
    min_memory_mb: int = MIN_AUDIT_MEMORY_MB,
    *,
    skips_ended: bool = False,
) -> AuditReport:
    """Compare all records of these kinds in this process.

    DuckDB fills whatever memory it is given, so its limit grows with the number of pairs, from
    `min_memory_mb` up to the `audit.memory` setting.
    """
    started_at = app.context.clock.now()
    pair_count = await app.database.read(lambda tx: counts.count(tx, "pair", list(PairState)))
    needed_mb = max(min_memory_mb, BASE_MEMORY_MB + pair_count // PAIRS_PER_MB)
    report = await audit(
        app.context,
        app.database,
        app.systems,
        kinds,
        progress,
        mapping=app.mapping_hash,
        memory=min(app.config.audit.memory, needed_mb),
        notes=app.config.folder / DIGEST_CACHE_FILE,
        starts_ms=await _scheduled_starts(app, kinds) if skips_ended else {},
    )

    def record(tx: Transaction) -> None:
        for kind, side in product(kinds, BOTH):
            coverage.set_rotation_start(tx, kind, side, 0)
            coverage.mark_verified(
                tx, kind, side, since_ms=0, until_ms=_system_time_ms(app, side, started_at), at=started_at
            )

    await app.database.write(record)
    return report


def _system_time_ms(app: App, side: Side, local_time: float) -> int:
    return int((local_time + (app.systems[side].health().skew_seconds or 0.0)) * 1000)


async def audit_in_slices(app: App, kinds: Sequence[str], scope: Scope, run: RunTracker) -> AuditReport:
    """Plan or resume the slices of an audit, wait for all of them and return their combined report."""
    database = app.database
    clock = app.context.clock
    selection = slices.of_audit(run.id)
    started_at = await database.write(partial(_resume, run_id=run.id, now=clock.now()))
    if started_at is None:
        started_at = clock.now()
        planned = await _plan(app, kinds, scope)
        await database.write(partial(slices.add, run=run.id, slices=planned))

    slice_count = sum((await database.read(partial(slices.count_by_state, selection=selection))).values())

    async def report_progress() -> None:
        by_state = await database.read(partial(slices.count_by_state, selection=selection))
        run("slices", by_state.get("done", 0), sum(by_state.values()))

    execute = partial(execute_slice, app, progress=run)
    if error := await execute_all(database, clock, selection, execute, report_progress):
        raise error
    report = AuditReport(started=coverage.iso_time(started_at), mapping=app.mapping_hash, scope=scope)
    report.kinds = {kind: KindCounts() for kind in kinds}
    finished: list[Slice] = []
    while batch := await database.read(
        partial(
            slices.select,
            selection=selection,
            after=finished[-1].id if finished else 0,
            limit=RESULTS_PER_READ,
        )
    ):
        for part in batch:
            report.add(msgspec.convert(part.result, AuditReport))
            part.result = {}
        finished += batch
    if not finished or len(finished) != slice_count:
        raise Transient("MM-RUN-REPLACED", _("a later audit has replaced this one: see medmost runs list"))
    for kind_counts in report.kinds.values():  # pairs that changed during the audit can be subtracted twice
        kind_counts.level = max(0, kind_counts.level)
    if scope == "nightly":
        report.partial = [kind for kind in kinds if any(part.kind == kind and part.side for part in finished)]
        await _confirm_earlier_findings(app, report)
    skipped = await _scheduled_starts(app, report.partial)
    await database.write(partial(_record_coverage, parts=finished, skipped=skipped, at=started_at))
    report.slices = await database.read(partial(coverage.verified_slices, kinds=kinds))
    report.finished = coverage.iso_time(clock.now())
    return report


def _resume(tx: Transaction, run_id: int, now: float) -> float | None:
    """Adopt the slices of the previous audit if it was interrupted and has the same scope and kinds.

    Return the time at which that audit started, or None if there is nothing to resume.
    """
    current = runs.by_id(tx, run_id)
    recovered_at = rollback.recovered_at(tx)
    started_at = None
    assert current is not None
    slices.delete(tx, slices.of_audit(run_id))  # a resumed migration has delivered more since its last audit
    for previous in runs.newest(tx, "audit", before=run_id, limit=1) if current.what == "audit" else ():
        if (
            previous.state in ("lost", "failed")
            and all(previous.wish.get(name) == current.wish.get(name) for name in ("kind", "scope"))
            and now - (previous.beat_at or 0) < RESUME_WITHIN_SECONDS
            and not _predates_recovery(previous, recovered_at)  # its slices omit the lost period
            and slices.adopt(tx, run_id, slices.of_run(previous.id))
        ):
            started_at = previous.started_at
    slices.delete(tx, slices.OF_ENDED_AUDITS)
    return started_at


def _predates_recovery(run: runs.RunRow, recovered_at: float | None) -> bool:
    return recovered_at is not None and (run.started_at or 0.0) < recovered_at


# ---------------------------------------------------------------- planning
async def _plan(app: App, kinds: Sequence[str], scope: Scope) -> list[Slice]:
    """Return the slices of an audit."""
    sorted_sides = lists.sorted_lists(app)
    planned = []
    in_full = []
    states = await app.database.read(lambda tx: counts.by_kind(tx, "pair"))
    for name in kinds:
        kind = app.context.kind(name)
        by_state = states.get(name, {})
        sides = [side for side in BOTH if kind.is_remote(side)]
        total = sum(by_state.get(state, 0) for state in pairs.OPEN)
        if total <= MAX_SMALL_KIND_PAIRS or any(side not in sorted_sides for side in sides):
            in_full.append(name)
            continue
        for side in sides:
            for since_ms, until_ms in await _ranges(app, name, side, scope):
                planned += [part async for part in _split(app, name, side, since_ms, until_ms)]
        has_registry = registry_for(app.systems, name) is not None
        if reserving_system(app.systems, name) or (
            has_registry and await _is_registry_due(app, name, planned)
        ):
            planned.append(Slice(task="documents", kind=name))
    return [Slice(task="compare", kind=" ".join(in_full)), *planned] if in_full else planned


async def _is_registry_due(app: App, kind: str, planned: Sequence[Slice]) -> bool:
    """Return whether to compare the registry.

    It is compared once per rotation, and after a failure, a lost document or a recovery of the database.
    """
    if any(part.kind == kind and not part.since_ms for part in planned):
        return True
    recovered_at = await app.database.read(rollback.recovered_at)
    audits = await app.database.read(partial(runs.newest, what="audit", limit=runs.MAX_REPORTS))
    latest = next((run for run in audits if run.summary.get("kinds", {}).get(kind)), None)
    if latest is None:
        if recovered_at is not None:
            return True
    elif latest.summary["kinds"][kind].get("registry_unavailable") or _predates_recovery(
        latest, recovered_at
    ):
        return True
    earlier = await app.database.read(partial(_latest_findings, kinds=[kind]))
    return any(finding.what == "document_lost" for finding in earlier)


async def _ranges(app: App, kind: str, side: Side, scope: Scope) -> list[tuple[int, int]]:
    """Return the rotating and the recent range of a list, or its entire range."""
    now = app.context.clock.now()
    now_ms = _system_time_ms(app, side, now)
    if scope == "sliced":
        return [(0, now_ms)]
    since_ms = await app.database.read(partial(scheduled_start_ms, context=app.context, kind=kind, side=side))
    days = app.config.audit.rotation_days
    rotation = Rotation(kind=kind, side=side, days=days, now=now, since_ms=since_ms, until_ms=now_ms)
    return await rotation.ranges(app.database)


async def _scheduled_starts(app: App, kinds: Sequence[str]) -> dict[tuple[str, Side], int]:
    """Return the first modification time of each list whose ended records a scheduled audit skips."""
    starts = {}
    for kind in (kind for kind in kinds if app.context.kind(kind).expires):
        for side, system in systems_of(app.config).items():
            definition = system.for_kind(kind)
            if definition.lists_changes and not definition.python:
                start = partial(scheduled_start_ms, context=app.context, kind=kind, side=side)
                if since_ms := await app.database.read(start):
                    starts[kind, side] = since_ms
    return starts


async def _split(app: App, kind: str, side: Side, since_ms: int, until_ms: int) -> AsyncIterator[Slice]:
    while since_ms < until_ms:
        end_ms = await pair_counts.end_after(
            app.database, kind, side, since_ms=since_ms, until_ms=until_ms, size=SLICE_RECORDS
        )
        yield Slice(task="verify", kind=kind, side=side.value, since_ms=since_ms, until_ms=end_ms)
        since_ms = end_ms


# ---------------------------------------------------------------- execution
async def execute_slice(app: App, part: Slice, progress: Progress = no_progress) -> None:
    """Audit one slice and set its result to the report."""
    if part.task == "compare":
        report = await audit_in_full(
            app, part.kind.split(), progress, skips_ended=await _is_nightly(app, part)
        )
    elif part.task == "documents":
        classifier = Classifier(app.context, app.database, app.systems)
        classifier.report.kinds[part.kind] = KindCounts()
        await classifier.check_side_effects(part.kind)
        report = await classifier.confirm()
    else:
        report = await _verify(app, part)
    part.result = msgspec.to_builtins(report)


async def _is_nightly(app: App, part: Slice) -> bool:
    run = await app.database.read(partial(runs.by_id, id_=part.run))
    return run is None or run.wish.get("scope") == "nightly"


async def _verify(app: App, part: Slice) -> AuditReport:
    """Audit one range of a list."""
    side = Side(part.side)
    covers_all = not await _is_nightly(app, part)
    classifier = Classifier(app.context, app.database, app.systems)
    verifier = RangeVerifier(
        app.context, app.database, app.systems[side], classifier, part, covers_all=covers_all
    )
    await verifier.verify(lists.sorted_lists(app)[side])
    report = await classifier.confirm()
    # The other system's slice compared these pairs with an outdated stored record, and found them in sync.
    report.kinds[part.kind].level -= len(verifier.recounted)
    return report


async def _confirm_earlier_findings(app: App, report: AuditReport) -> None:
    """Add the findings of earlier audits that still exist, although their ranges were not read this time."""
    classifier = Classifier(app.context, app.database, app.systems)
    known = {finding.identity for finding in report.findings}
    earlier = await app.database.read(partial(_latest_findings, kinds=report.partial))
    await classifier.add_earlier_findings(
        [
            finding
            for finding in earlier
            if finding.identity not in known and finding.what not in ("document_lost", "slot_leaked")
        ]
    )
    confirmed = await classifier.confirm()
    for finding in confirmed.findings:
        if finding.identity not in known:
            report.find(finding)


def _latest_findings(tx: Transaction, kinds: Sequence[str]) -> list[AuditFinding]:
    """Return the findings of the latest completed audit of each kind."""
    remaining = set(kinds)
    findings = []
    for run in runs.newest(tx, "audit", limit=runs.MAX_REPORTS):
        covered = remaining & run.summary.get("kinds", {}).keys() if run.state == "done" else set()
        if covered and run.summary.get("findings"):
            stored = (runs.report(tx, run.id) or {}).get("findings", [])
            findings += [msgspec.convert(item, AuditFinding) for item in stored if item["kind"] in covered]
        remaining -= covered
    return findings


def _record_coverage(
    tx: Transaction, parts: Sequence[Slice], skipped: Mapping[tuple[str, Side], int], at: float
) -> None:
    """Store the verified and the skipped ranges, advance each rotation and delete the slices."""
    for (kind, side), until_ms in skipped.items():
        coverage.mark_verified(tx, kind, side, since_ms=0, until_ms=until_ms, at=at)
    ranges: dict[tuple[str, Side], list[tuple[int, int]]] = {}
    for part in parts:
        if part.task == "verify" and part.until_ms is not None:
            ranges.setdefault((part.kind, Side(part.side)), []).append((part.since_ms, part.until_ms))
    for (kind, side), verified in ranges.items():
        joined = list(_join(verified))
        # A range that has reached the present completes the rotation.
        coverage.set_rotation_start(tx, kind, side, joined[0][1] if len(joined) > 1 else 0)
        for since_ms, until_ms in joined:
            coverage.mark_verified(tx, kind, side, since_ms=since_ms, until_ms=until_ms, at=at)
    slices.delete(tx, slices.of_audit(parts[0].run))


def _join(ranges: Sequence[tuple[int, int]]) -> Iterator[tuple[int, int]]:
    """Yield the ranges in order, with adjacent ranges joined."""
    (start, end), *rest = sorted(ranges)
    for since_ms, until_ms in rest:
        if since_ms > end:
            yield start, end
            start = since_ms
        end = until_ms
    yield start, end
