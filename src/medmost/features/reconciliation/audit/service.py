"""Request handlers that run an audit, store and report its findings, and optionally repair them."""

import asyncio
from collections.abc import Collection
from pathlib import Path
from typing import Any

import msgspec

from medmost.app import App
from medmost.domain import routes
from medmost.domain.errors import Transient
from medmost.domain.rollout.stages import Stage
from medmost.features.common.service import resolve_kinds
from medmost.features.daily_work.status.service import until_delivered
from medmost.features.reconciliation.audit import lost_period, open_findings
from medmost.features.reconciliation.audit.lost_period import LostRecord
from medmost.features.reconciliation.audit.owner_changes import ingest_owner_changes
from medmost.features.reconciliation.audit.period import compared_periods
from medmost.features.reconciliation.audit.period_report import write_period
from medmost.features.reconciliation.audit.repair import (
    Planned,
    find_undelivered,
    plan,
    release_quarantined,
    repair,
)
from medmost.features.reconciliation.audit.report import check_target, finding_rows, write_report
from medmost.features.reconciliation.audit.restores import changed_around_restore
from medmost.features.reconciliation.audit.schedule import SCHEDULE, count_result
from medmost.features.reconciliation.audit.schemas import (
    FOR_INFORMATION,
    MAX_DISPLAYED_FINDINGS,
    WRONG_COPIES,
    AuditFinding,
    AuditNow,
    AuditReport,
    AuditResult,
    ComparedPeriods,
    Period,
    ShowPeriod,
)
from medmost.features.reconciliation.audit.sliced import audit_in_full, audit_in_slices
from medmost.features.reconciliation.runs import store as runs
from medmost.features.reconciliation.runs.progress import RunTracker, hold_run_lease, track_run
from medmost.features.rollout.stages.gate import Refs, record_audit_result
from medmost.operations.progress import Progress
from medmost.store.controls import connection_scans
from medmost.store.controls import stages as kind_stages
from medmost.store.history import events, journal
from medmost.store.transaction import Transaction

DAY = 86400.0
TREND_RUNS = 30


async def audit_now(app: App, request: AuditNow, progress: Progress) -> AuditResult:
    """Read and compare both systems. Differences already waiting for an operator are not findings."""
    kinds = resolve_kinds(app, request.kind)
    target = check_target(Path(request.report)) if request.report else None
    since_ms = None
    if request.emias_restored_to is not None:
        since_ms = lost_period.parse_restore_time(request.emias_restored_to, app.context.clock.now())
    async with hold_run_lease(app, "audit", request), track_run(app, "audit", request, progress) as run:
        lost = [] if since_ms is None else await lost_period.find_lost(app, kinds, since_ms)
        if request.repair:
            await lost_period.recover(app, lost)
        connecting = await app.database.read(connection_scans.connecting_kinds)
        if request.scope == "full":
            report = await audit_in_full(app, kinds, run, skips_ended=request.actor == SCHEDULE)
        else:
            report = await audit_in_slices(app, kinds, request.scope, run)
        connecting |= await app.database.read(connection_scans.connecting_kinds)
        report.connecting = [kind for kind in kinds if kind in connecting]
        for item in await app.database.read_long(lambda tx: changed_around_restore(tx, app.context, kinds)):
            report.kinds[item.kind].increment(item.what)
            report.foreign.append(item)
        if since_ms is not None:
            for item in await app.database.read_long(
                lambda tx: lost_period.find_held(tx, app.context, kinds)
            ):
                report.kinds[item.kind].increment(item.what)
                report.foreign.insert(0, item)
        result = await _process_report(app, request, report, run, lost)
    await _count_run(app, request, report)
    titles = {name: mapping.kind for name, mapping in app.context.mappings.items()}
    lang = request.lang
    result["totals"] = [
        {"title": titles[kind].title.text(lang), **_table_counts(report, kind), **counts}
        for kind, counts in report.summary()["kinds"].items()
    ]
    unknown = [finding for finding in report.foreign if finding.what in FOR_INFORMATION]
    result["lines"] = finding_rows([*report.findings, *unknown][:MAX_DISPLAYED_FINDINGS], titles, lang)
    stages = await app.database.read(kind_stages.stages)
    result["unsent"] = [
        {
            "kind": kind,
            "title": titles[kind].title.text(lang),
            "stage": str(stage),
        }
        for kind in app.context.mappings
        if any(finding.kind == kind for finding in report.findings)
        and not (stage := stages[kind].stage).share
        and stage != Stage.DOUBLE_ENTRY
    ]
    if target is not None:
        trend = await app.database.read(lambda tx: runs.newest(tx, "audit", limit=TREND_RUNS))
        await asyncio.to_thread(write_report, report, target, titles, lang, trend[::-1])
        result["report"] = target.name
    return msgspec.convert(result, AuditResult)


async def _count_run(app: App, request: AuditNow, report: AuditReport) -> None:
    """Count a finished audit as a success, and a scheduled one that missed the registry as a failure."""
    is_complete = not any(counts.registry_unavailable for counts in report.kinds.values())
    if is_complete or request.actor == SCHEDULE:
        code = None if is_complete else routes.REGISTRY_NOT_COMPARED
        now = app.context.clock.now()
        await app.database.write(lambda tx: count_result(tx, app.config.audit, now, code, is_temporary=True))


def _table_counts(report: AuditReport, kind: str) -> dict[str, int]:
    """Return the counts that the printed table needs in addition to the summary.

    `other_findings` concern documents, reservations, copies and references, so they add no objects.
    `level_copies` are wrong copies with equal fields, which are printed as new differences.
    """
    counts = report.kinds[kind]
    new_orphans = sum(finding.kind == kind and finding.what == "orphan" for finding in report.findings)
    level_copies = min(counts.level, sum(item.kind == kind and item.is_level for item in report.findings))
    lost_sources = sum(item.kind == kind and item.what == "lost_at_restore" for item in report.findings)
    wrong_copies = counts.outdated_copy + counts.misplaced_copy + lost_sources - level_copies
    return {
        "known": sum(counts.known.values()),
        "foreign": counts.foreign,
        "withheld": counts.known.get("withheld", 0),
        "unsent": counts.unsent,
        "moving": counts.moving,
        "level_copies": level_copies,
        "other_findings": new_orphans + wrong_copies + counts.document_lost + counts.slot_leaked,
    }


async def _process_report(
    app: App, request: AuditNow, report: AuditReport, run: RunTracker, lost: list[LostRecord]
) -> dict[str, Any]:
    """Plan the repair and apply it if requested, then store the report and send notifications."""
    repaired = None
    planned = Planned(set(), {})
    try:
        planned = await plan(app.context, app.database, app.systems, report.findings)
    except Transient:  # the findings are still valid without a repair plan
        run.summary["planned"] = False
    lost_period.add_to_report(report, lost, is_recovered=request.repair)
    released = await _release_quarantined(app, report) if request.repair else 0
    if request.repair and (report.findings or released or lost):
        repaired = await repair(app.context, app.database, app.systems, report.findings)
        repaired.released = released
        app.wakeup.notify("deliver.gosuslugi", "deliver.emias")
        await until_delivered(app)
        await find_undelivered(app.context, app.database, report.findings, repaired)
    unresolved = report.findings if repaired is None else repaired.left
    if repaired is None and request.actor == SCHEDULE:
        unresolved = await ingest_owner_changes(app, report.findings)
    await _update_gates(app, report, [*unresolved, *(repaired.pending if repaired else ())])
    # The writes of a repair can also end the findings that it has left, such as a missing parent.
    is_settling = repaired is not None and bool(repaired.pending or lost)
    await open_findings.track(app, report, unresolved, planned, is_settling=is_settling)
    result = report.as_json()
    run.summary |= report.summary()
    if repaired is not None:
        result["repaired"] = msgspec.to_builtins(repaired)
        run.summary["repaired"] = repaired.written
    result["run"], run.report = run.id, dict(result)
    await app.database.write(
        lambda tx: _record_result(
            tx,
            app,
            run,
            actor=request.actor,
            report=report,
            out_of_sync={finding.kind for finding in unresolved},
        )
    )
    app.wakeup.notify("notify")
    return result


async def _release_quarantined(app: App, report: AuditReport) -> int:
    kinds = [kind for kind in app.context.mappings if kind in report.kinds]
    return await release_quarantined(app.context, app.database, app.systems, kinds)


async def _update_gates(app: App, report: AuditReport, unresolved: list[AuditFinding]) -> None:
    """Store the unresolved findings, because unexplained differences block the promotion of a kind."""
    differing: dict[str, list[Refs]] = {}
    for finding in unresolved:
        if not finding.awaits_stage:
            refs = {} if finding.what in WRONG_COPIES else finding.refs  # no comparison excuses a wrong copy
            differing.setdefault(finding.kind, []).append(refs)
    # An incomplete audit can block a promotion, but it is not the audit that a promotion needs.
    kinds = [
        kind
        for kind, counts in report.kinds.items()
        if kind in differing
        or not (kind in (*report.partial, *report.connecting) or counts.registry_unavailable)
    ]
    await app.database.write(lambda tx: record_audit_result(tx, app.context, kinds, differing))


def _record_result(
    tx: Transaction,
    app: App,
    run: RunTracker,
    *,
    actor: str,
    report: AuditReport,
    out_of_sync: Collection[str],
) -> None:
    """Write the journal entry, and an audit event for each kind in the `full` stage.

    Kinds in other stages are expected to differ, so they do not trigger notifications.
    """
    now = app.context.clock.now()
    stages = kind_stages.stages(tx)
    for kind, counts in report.kinds.items():
        if stages[kind].stage == Stage.FULL:
            failed = counts.unlisted or counts.skipped or kind in out_of_sync
            is_incomplete = counts.registry_unavailable or kind in report.connecting
            if is_incomplete and not failed:  # a document or a copy may still be missing
                continue
            events.add_event(
                tx, now, "audit" if failed else "audit-ok", system="", kind=kind, code="MM-AUDIT-APART"
            )
    entry = {"act": "audit", "run": run.id, "actor": actor}
    entry |= {
        name: run.summary[name]
        for name in ("objects", "level", "findings", "repaired")
        if name in run.summary
    }
    journal.append(tx, app.context.writer, now, entry, [])


async def show_period(app: App, request: ShowPeriod) -> ComparedPeriods:
    """Return audit statistics for the last `request.days` days and for the preceding period."""
    days = request.days
    now = app.context.clock.now()
    target = check_target(Path(request.report)) if request.report else None

    def query(tx: Transaction) -> tuple[Period, Period]:
        since = now - days * DAY
        previous_since = now - 2 * days * DAY
        return compared_periods(
            runs.between(tx, "audit", previous_since, since), runs.between(tx, "audit", since, now + 1)
        )

    previous, current = await app.database.read(query)
    result = ComparedPeriods(days, current, previous)
    if target is not None:
        titles = {name: mapping.kind for name, mapping in app.context.mappings.items()}
        await asyncio.to_thread(write_period, days, previous, current, target, titles, lang=request.lang)
        result.report = target.name
    return result
