"""Audits: on demand and by schedule, with what they found kept, told of, reported and mended."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from pathlib import Path
from typing import Any

import msgspec

from medmost.app import App
from medmost.domain.errors import Transient
from medmost.domain.stages import Stage
from medmost.features.common.service import known_kinds
from medmost.features.runs import store as runs
from medmost.features.runs.audit.compare import audit
from medmost.features.runs.audit.period import compared_periods
from medmost.features.runs.audit.period_report import write_period
from medmost.features.runs.audit.repair import plan, release_quarantined, repair
from medmost.features.runs.audit.report import check_target, finding_rows, write_report
from medmost.features.runs.audit.schemas import AuditReport, Finding
from medmost.features.runs.progress import Following, following, leading
from medmost.features.runs.schemas import Audited, AuditNow, ComparedPeriods, Period, ShowPeriod
from medmost.features.stages.gate import Refs, note_audit
from medmost.features.status.service import until_delivered
from medmost.operations.progress import Progress
from medmost.store.controls import stages as kind_stages
from medmost.store.history import events, journal
from medmost.store.transaction import Transaction

DAY = 86400.0
TREND_RUNS = 30
NOTES = "audit-notes.db"
NAMED = 50
"""Findings that are told in words; a report has them all."""


async def audit_now(app: App, request: AuditNow, progress: Progress) -> Audited:
    """Compares both systems afresh; what a person has on the list already is no finding."""
    kinds = known_kinds(app, request.kind)
    target = check_target(Path(request.report)) if request.report else None
    async with leading(app, "audit", request), following(app, "audit", request, progress) as run:
        report = await compare_all(app, kinds, run)
        answer = await _after(app, request, report, run)
    titles, lang = {name: mapping.kind for name, mapping in app.context.mappings.items()}, request.lang
    answer["totals"] = [
        {"title": titles[kind].title_ru if lang == "ru" else titles[kind].title_en, **counts}
        for kind, counts in report.summary()["kinds"].items()
    ]
    unknown = [one for one in report.foreign if one.what == "document_unknown"]
    answer["lines"] = finding_rows([*report.findings, *unknown][:NAMED], titles, lang)
    stages = await app.database.read(kind_stages.stages)
    answer["unsent"] = [
        {
            "kind": kind,
            "title": titles[kind].title_ru if lang == "ru" else titles[kind].title_en,
            "stage": str(stage),
        }
        for kind in app.context.mappings
        if any(one.kind == kind for one in report.findings)
        and not (stage := stages[kind].stage).share
        and stage != Stage.DOUBLE_ENTRY
    ]
    if target is not None:
        trend = await app.database.read(lambda tx: runs.newest(tx, "audit", limit=TREND_RUNS))
        write_report(report, target, titles, lang, trend[::-1])
        answer["report"] = target.name
    return msgspec.convert(answer, Audited)


async def compare_all(
    app: App, kinds: Sequence[str], progress: Progress, most: int | None = None
) -> AuditReport:
    """An audit as this installation has it set; `most`: megabytes that the comparison may take at most."""
    return await audit(
        app.context,
        app.database,
        app.systems,
        kinds,
        progress,
        mapping=app.mapping_hash,
        memory=min(app.config.audit.memory, most or app.config.audit.memory),
        notes=app.config.folder / NOTES,
    )


async def _after(app: App, request: AuditNow, report: AuditReport, run: Following) -> dict[str, Any]:
    """Foretells the repair, or does it; keeps the report, tells who wants to know."""
    repaired = None
    try:
        await plan(app.context, app.database, app.systems, report.findings)
    except Transient:  # the findings stand without it
        run.summary["planned"] = False
    released = await _release_quarantined(app, report) if request.repair else 0
    if request.repair and (report.findings or released):
        repaired = await repair(app.context, app.database, app.systems, report.findings)
        repaired.released = released
        app.bell.ring("deliver.gosuslugi", "deliver.emias")
        await until_delivered(app)
    left = report.findings if repaired is None else repaired.left
    await _to_the_gates(app, report, left)
    answer = report.as_json()
    run.summary |= report.summary()
    if repaired is not None:
        answer["repaired"] = msgspec.to_builtins(repaired)
        run.summary["repaired"] = repaired.queued + repaired.listed + repaired.released
    answer["run"], run.report = run.id, dict(answer)
    await app.database.write(
        lambda tx: _tell(tx, app, run, request.actor, report, {one.kind for one in left})
    )
    app.bell.ring("notify")
    return answer


async def _release_quarantined(app: App, report: AuditReport) -> int:
    kinds = [kind for kind in app.context.mappings if kind in report.kinds]
    return await release_quarantined(app.context, app.database, app.systems, kinds)


async def _to_the_gates(app: App, report: AuditReport, left: list[Finding]) -> None:
    """A kind on trial goes on only where its last audit left nothing that nobody can explain."""
    differing: dict[str, list[Refs]] = {}
    for one in left:
        differing.setdefault(one.kind, []).append(one.refs)
    await app.database.write(lambda tx: note_audit(tx, app.context, list(report.kinds), differing))


def _tell(
    tx: Transaction, app: App, run: Following, actor: str, report: AuditReport, apart: Collection[str]
) -> None:
    """A notice for each kind that medmost keeps level in full: the others differ by their nature."""
    now, stages = app.context.clock.now(), kind_stages.stages(tx)
    for kind, counts in report.kinds.items():
        if stages[kind].stage == Stage.FULL:
            bad = counts.unlisted or kind in apart
            events.add_event(tx, now, "audit" if bad else "audit-ok", "", kind, "MM-AUDIT-APART")
    entry = {"act": "audit", "run": run.id, "actor": actor}
    entry |= {
        name: run.summary[name]
        for name in ("objects", "level", "findings", "repaired")
        if name in run.summary
    }
    journal.append(tx, app.context.writer, now, entry, [])


async def show_period(app: App, request: ShowPeriod) -> ComparedPeriods:
    """Returns the audits of the last `days` beside those of the same time before."""
    days, now = request.days, app.context.clock.now()
    target = check_target(Path(request.report)) if request.report else None

    def look(tx: Transaction) -> tuple[Period, Period]:
        since, before = now - days * DAY, now - 2 * days * DAY
        return compared_periods(
            runs.between(tx, "audit", before, since), runs.between(tx, "audit", since, now + 1)
        )

    former, present = await app.database.read(look)
    answer = ComparedPeriods(days, present, former)
    if target is not None:
        titles = {name: mapping.kind for name, mapping in app.context.mappings.items()}
        write_period(days, former, present, target, titles, request.lang)
        answer.report = target.name
    return answer
