"""The audit in slices, which any worker can execute and an interrupted run can resume.

The nightly audit covers the records that changed since the last audit and a rotating share of the others.
With the scope `sliced`, the slices cover every record. Small kinds, and kinds whose lists cannot be read in
ranges, are always compared in full.
"""

from __future__ import annotations

import math
from collections.abc import AsyncIterator, Iterator, Sequence
from functools import partial
from itertools import product
from typing import Final

import msgspec

from medmost.app import App
from medmost.config.validation import MIN_AUDIT_MEMORY_MB
from medmost.domain.errors import Transient
from medmost.domain.record import BOTH, Side
from medmost.domain.states import PairState
from medmost.features.audit import coverage
from medmost.features.audit.compare import Classifier, audit
from medmost.features.audit.documents import registry_for
from medmost.features.audit.reservations import reserving_system
from medmost.features.audit.schemas import AuditFinding, AuditReport, KindCounts, Scope
from medmost.features.audit.scratch_db import DIGEST_CACHE_FILE
from medmost.features.audit.verify_range import RangeVerifier
from medmost.features.runs import store as runs
from medmost.features.runs.progress import RunTracker
from medmost.features.runs.slices import lists
from medmost.features.runs.slices import store as slices
from medmost.features.runs.slices.execution import execute_all
from medmost.features.runs.slices.store import Slice
from medmost.operations.progress import Progress, no_progress
from medmost.store.records import counts, pair_queries, pairs
from medmost.store.transaction import Transaction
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
    app: App, kinds: Sequence[str], progress: Progress, min_memory_mb: int = MIN_AUDIT_MEMORY_MB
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
    )

    def record(tx: Transaction) -> None:
        for kind, side in product(kinds, BOTH):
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
    await database.write(partial(_record_coverage, parts=finished, scope=scope, at=started_at))
    report.slices = await database.read(partial(coverage.verified_slices, kinds=kinds))
    report.finished = coverage.iso_time(clock.now())
    return report


def _resume(tx: Transaction, run_id: int, now: float) -> float | None:
    """Adopt the slices of the previous audit if it was interrupted and has the same scope and kinds.

    Return the time at which that audit started, or None if there is nothing to resume.
    """
    current = runs.by_id(tx, run_id)
    started_at = None
    assert current is not None
    slices.delete(tx, slices.of_audit(run_id))  # a resumed migration has delivered more since its last audit
    for previous in runs.newest(tx, "audit", before=run_id, limit=1) if current.what == "audit" else ():
        if (
            previous.state in ("lost", "failed")
            and all(previous.wish.get(name) == current.wish.get(name) for name in ("kind", "scope"))
            and now - (previous.beat_at or 0) < RESUME_WITHIN_SECONDS
            and slices.adopt(tx, run_id, slices.of_run(previous.id))
        ):
            started_at = previous.started_at
    slices.delete(tx, slices.OF_ENDED_AUDITS)
    return started_at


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
            # The receiving system has no copies of the records of unlinked patients.
            size = total - (by_state.get(PairState.NO_CONSENT, 0) if kind.source is side.other else 0)
            for since_ms, until_ms in await _ranges(app, name, side, None if scope == "sliced" else size):
                planned += [part async for part in _split(app, name, side, since_ms, until_ms)]
        has_registry = registry_for(app.systems, name) is not None
        if reserving_system(app.systems, name) or (
            has_registry and await _is_registry_due(app, name, planned)
        ):
            planned.append(Slice(task="documents", kind=name))
    return [Slice(task="compare", kind=" ".join(in_full)), *planned] if in_full else planned


async def _is_registry_due(app: App, kind: str, planned: Sequence[Slice]) -> bool:
    """Return whether to compare the registry: once per rotation, and for as long as a document is lost."""
    if any(part.kind == kind and not part.since_ms for part in planned):
        return True
    earlier = await app.database.read(partial(_latest_findings, kinds=[kind]))
    return any(finding.what == "document_lost" for finding in earlier)


async def _ranges(app: App, kind: str, side: Side, list_size: int | None) -> list[tuple[int, int]]:
    """Return the rotating and the recent range of a list, or its entire range if `list_size` is None."""
    now_ms = _system_time_ms(app, side, app.context.clock.now())
    if list_size is None:
        return [(0, now_ms)]
    share = max(1, math.ceil(list_size / app.config.audit.rotation_days))

    def query(tx: Transaction) -> list[tuple[int, int]]:
        recent = coverage.recent_since(tx, kind, side, now_ms)
        start = coverage.rotation_start(tx, kind, side)
        start = start if start < recent else 0
        return [
            (start, pair_queries.end_after(tx, kind, side, since_ms=start, until_ms=recent, size=share)),
            (recent, now_ms),
        ]

    return await app.database.read(query)


async def _split(app: App, kind: str, side: Side, since_ms: int, until_ms: int) -> AsyncIterator[Slice]:
    while since_ms < until_ms:
        end_ms = await app.database.read(
            partial(
                pair_queries.end_after,
                kind=kind,
                side=side,
                since_ms=since_ms,
                until_ms=until_ms,
                size=SLICE_RECORDS,
            )
        )
        yield Slice(task="verify", kind=kind, side=side.value, since_ms=since_ms, until_ms=end_ms)
        since_ms = end_ms


# ---------------------------------------------------------------- execution
async def execute_slice(app: App, part: Slice, progress: Progress = no_progress) -> None:
    """Audit one slice and set its result to the report."""
    if part.task == "compare":
        report = await audit_in_full(app, part.kind.split(), progress)
    elif part.task == "documents":
        classifier = Classifier(app.context, app.database, app.systems)
        classifier.report.kinds[part.kind] = KindCounts()
        await classifier.check_side_effects(part.kind)
        report = await classifier.confirm()
    else:
        report = await _verify(app, part)
    part.result = msgspec.to_builtins(report)


async def _verify(app: App, part: Slice) -> AuditReport:
    """Audit one range of a list."""
    side = Side(part.side)
    run = await app.database.read(partial(runs.by_id, id_=part.run))
    covers_all = run is not None and run.wish.get("scope") != "nightly"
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
    for finding in await app.database.read(partial(_latest_findings, kinds=report.partial)):
        if finding.identity not in known and finding.what not in ("document_lost", "slot_leaked"):
            classifier.add_earlier_finding(finding)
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


def _record_coverage(tx: Transaction, parts: Sequence[Slice], scope: Scope, at: float) -> None:
    """Store the verified ranges, advance the rotation of each list and delete the slices."""
    ranges: dict[tuple[str, Side], list[tuple[int, int]]] = {}
    for part in parts:
        if part.task == "verify" and part.until_ms is not None:
            ranges.setdefault((part.kind, Side(part.side)), []).append((part.since_ms, part.until_ms))
    for (kind, side), verified in ranges.items():
        joined = list(_join(verified))
        if scope == "nightly":  # a share that has reached the recent range completes the rotation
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
