"""Console pages for the progress, results and trend of audits and migrations."""

from collections.abc import Mapping
from typing import Any, Final

import msgspec
from litestar import Response, get, post
from litestar.exceptions import NotFoundException
from litestar.params import FromPath
from litestar.response import Redirect

from medmost.auth.roles import AUTO_REFRESH, REPORTS, SETTINGS, STATE, VALUES, Right
from medmost.features.common.views import findings_context, kinds_of
from medmost.features.reconciliation.audit.report import describe_repair
from medmost.features.reconciliation.audit.schemas import (
    FOR_INFORMATION,
    MAX_OPEN_FINDINGS,
    AuditFinding,
    ListFindings,
    RepairFindings,
)
from medmost.features.reconciliation.runs.choices import (
    AUDIT_LABELS,
    PLAN_LABELS,
    RUN_LIST_LABELS,
    RUN_STATE_LABELS,
    RUN_TYPE_LABELS,
    TOTAL_LABELS,
)
from medmost.features.reconciliation.runs.schemas import (
    FieldValues,
    ListRuns,
    MakeReport,
    ReportedRun,
    ReviewFindings,
    ShowFindingValues,
    ShowRun,
    SignRun,
    StartRun,
)
from medmost.i18n.formatting import compared, format_value
from medmost.web.confirmations import said, skipped_suffix
from medmost.web.csv_export import XLSX
from medmost.web.filters import MAX_DIGITS, return_address
from medmost.web.guards import WebRequest, page_language
from medmost.web.params import Id, Ports, current_user
from medmost.web.ports import ConsolePorts
from medmost.web.rendering import render_screen

RUN_TYPES: Final = ("audit", "plan", "migration")
MAX_LISTED_RUNS: Final = 30
MAX_LISTED_FINDINGS: Final = 200
"""The maximum number of findings on the page. The exported report contains the full list."""
ACTIVE_STATES: Final = ("asked", "running")


async def _render_runs(request: WebRequest, ports: ConsolePorts) -> Response[str]:
    runs_by_type = {what: await ports.run(ListRuns(what, limit=MAX_LISTED_RUNS)) for what in RUN_TYPES}
    has_active_runs = any(item.state in ACTIVE_STATES for rows in runs_by_type.values() for item in rows)
    completed_audits = [
        item for item in reversed(runs_by_type["audit"]) if item.state == "done" and item.summary
    ]
    kinds = await kinds_of(ports)
    choices = [StartRun(what, kind) for what in ("audit", "plan") for kind in (None, *kinds)]
    return render_screen(
        request,
        "runs.html",
        start_effects=await ports.effects(choices),
        runs_by_type=runs_by_type,
        has_active_runs=has_active_runs,
        completed_audits=completed_audits,
        kinds=kinds,
        migrations=await ports.effects([StartRun("migration", kind) for kind in (None, *kinds)]),
        run_list_labels=RUN_LIST_LABELS,
        run_state_labels=RUN_STATE_LABELS,
        total_labels=TOTAL_LABELS,
    )


@get("/runs", include_in_schema=False, opt=STATE)
async def runs(request: WebRequest, ports: Ports) -> Response[str]:
    return await _render_runs(request, ports)


@get("/runs/now", include_in_schema=False, opt=AUTO_REFRESH)
async def runs_now(request: WebRequest, ports: Ports) -> Response[str]:
    """Render the list of runs for the automatic refresh while a run is in progress."""
    return await _render_runs(request, ports)


@post("/runs", include_in_schema=False, opt={"right": Right.WORK}, status_code=303)
async def start(request: WebRequest, ports: Ports) -> Redirect:
    """Queue an audit or a migration plan to run in the background."""
    what = "plan" if (await request.form()).get("what") == "plan" else "audit"
    return await _queue_run(request, ports, what)


@post("/runs/migration", include_in_schema=False, opt=SETTINGS, status_code=303)
async def migrate(request: WebRequest, ports: Ports) -> Redirect:
    """Queue a migration. It writes only as much as each kind's stage allows."""
    return await _queue_run(request, ports, "migration")


async def _queue_run(request: WebRequest, ports: ConsolePorts, what: str) -> Redirect:
    kind = str((await request.form()).get("kind", "")) or None
    operation = StartRun(what=what, kind=kind)
    await ports.run(operation)
    return Redirect(f"/runs?said={said(operation, 'run_asked')}", status_code=303)


@post("/findings/repair", include_in_schema=False, opt={"right": Right.BULK}, status_code=303)
async def repair(request: WebRequest, ports: Ports) -> Redirect:
    """Repair the findings that a page listed, and return to that page."""
    ids = [str(id_) for id_ in (await request.form()).getall("id", [])]
    operation = RepairFindings(ids[:MAX_OPEN_FINDINGS])
    totals = await ports.run(operation)
    if totals.left or totals.held:
        confirmation = "repair_partly" + skipped_suffix(operation)
    elif totals.pending or not totals.queued:
        confirmation = said(operation, "repair_queued")
    else:
        confirmation = "repaired" + skipped_suffix(operation)
    default = "/tasks"
    for name, page in (("run", "/runs/audit"), ("pair", "/pairs")):
        number = request.query_params.get(name, "")
        if number.isascii() and number.isdigit() and len(number) < MAX_DIGITS:
            default = f"{page}/{number}"
    return Redirect(return_address(request, default, said=confirmation), status_code=303)


@post("/runs/{what:str}/{id_:int}/sign", include_in_schema=False, opt={"right": Right.SIGN}, status_code=303)
async def sign(ports: Ports, what: FromPath[str], id_: Id) -> Redirect:
    """Record that the current user signed off the report of a run."""
    await ports.run(SignRun(what, id_))
    return Redirect(f"/runs/{what}/{id_}?said=signed", status_code=303)


@post(
    "/runs/{what:str}/{id_:int}/report",
    include_in_schema=False,
    opt=REPORTS,
    status_code=200,
)
async def report(request: WebRequest, ports: Ports, what: FromPath[str], id_: Id) -> Response[bytes]:
    """Download the report as an HTML page or a workbook."""
    as_html = (await request.form()).get("format") != "xlsx"
    operation = MakeReport(
        what=what, id=id_, format="html" if as_html else "xlsx", lang=page_language(request)
    )
    file = await ports.run(operation)
    headers = {"content-disposition": f'attachment; filename="{file.name}"'}
    return Response(file.content, media_type="text/html; charset=utf-8" if as_html else XLSX, headers=headers)


@get("/runs/{what:str}/{id_:int}/findings/{number:int}", include_in_schema=False, opt=VALUES)
async def finding(
    request: WebRequest, ports: Ports, what: FromPath[str], id_: Id, number: Id
) -> Response[str]:
    """Fetch the current values of a finding from both systems and show them side by side."""
    values = {"": await ports.run(ShowFindingValues(what, id_, number))}
    report = _audit_report(await ports.run(ShowRun(what, id_)))
    ids = _finding_ids(report["findings"][number : number + 1])
    context = await _values_context(request, ports, ids, values, {"run": id_} if what == "audit" else {})
    return render_screen(request, "finding.html", run_type=what, run_id=id_, index=number, **context)


@get("/findings/review", include_in_schema=False, opt=VALUES)
async def review(request: WebRequest, ports: Ports) -> Response[str]:
    """Show the current values of the findings that a task, a record or a run lists, with their repair."""
    ids = request.query_params.getall("id", [])[:MAX_OPEN_FINDINGS]
    back = {name: value for name, value in request.query_params.items() if name not in ("id", "lang")}
    context = await _values_context(request, ports, ids, await ports.run(ReviewFindings(ids)), back)
    return render_screen(request, "finding.html", run_id=None, **context)


async def _values_context(
    request: WebRequest,
    ports: ConsolePorts,
    ids: list[str],
    values: Mapping[str, list[FieldValues]],
    back: Mapping[str, Any],
) -> dict[str, Any]:
    """Return the variables of `finding.html`, which is the only page that offers a repair."""
    lang = page_language(request)

    def side_by_side(row: FieldValues) -> tuple[object, ...]:
        portal, clinic = (format_value(value, row.codes, lang) for value in (row.gosuslugi, row.emias))
        return row.title[lang], compared(portal, clinic), compared(clinic, portal)

    context = await findings_context(request, ports, ListFindings(ids=ids), back)
    repairable = [row.id for row in context["open_findings"] if row.is_repairable]
    # With the digest of each finding, the others are still repaired if one of them changes.
    repairs = [RepairFindings(repairable), *(RepairFindings([id_]) for id_ in repairable)]
    whole, *parts = await ports.effects(repairs)
    tables = {id_: [side_by_side(row) for row in rows] for id_, rows in values.items()}
    return context | {"values": tables, "repair_effect": whole, "finding_effects": parts}


def _audit_report(run: ReportedRun) -> dict[str, Any]:
    stored = run.report or {}
    return stored.get("compared") or stored  # the report of a migration contains its final audit


def _finding_ids(findings: list[dict[str, Any]]) -> list[str]:
    return [finding.id for finding in msgspec.convert(findings, list[AuditFinding])]


@get("/runs/{what:str}/{id_:int}", include_in_schema=False, opt=REPORTS)
async def run(request: WebRequest, ports: Ports, what: FromPath[str], id_: Id) -> Response[str]:
    """Show a run and its report: the counts by kind and the individual findings, with masked keys."""
    if what not in RUN_TYPES:
        raise NotFoundException
    details = await ports.run(ShowRun(what, id_))
    report = _audit_report(details)
    findings = list(report.get("findings") or [])
    ids = _finding_ids(findings[:MAX_LISTED_FINDINGS])
    still_open = await ports.run(ListFindings(ids=ids)) if current_user(request).may(Right.RECORDS) else []
    pairs = {row.id: row.pair for row in still_open}
    findings += [item for item in report.get("foreign") or [] if item.get("what") in FOR_INFORMATION]

    def describe_plan(plan: str, kind: str) -> str:
        definition = ports.kinds.get(kind)
        return describe_repair(plan, definition, page_language(request)) if definition else plan

    return render_screen(
        request,
        "run.html",
        describe_plan=describe_plan,
        run=details,
        report=report,
        count_rows=_count_rows(report.get("kinds") or {}, details.summary.get("kinds") or {}),
        findings=findings[:MAX_LISTED_FINDINGS],
        finding_count=len(findings),
        finding_pairs={index: pairs[id_] for index, id_ in enumerate(ids) if id_ in pairs},
        sign_effect=await ports.effect(SignRun(what, id_)),
        audit_labels=AUDIT_LABELS,
        total_labels=TOTAL_LABELS,
        plan_labels=PLAN_LABELS,
        run_state_labels=RUN_STATE_LABELS,
        run_type_labels=RUN_TYPE_LABELS,
    )


def _count_rows(
    reported: Mapping[str, Mapping[str, Any]], summary: Mapping[str, Mapping[str, int]]
) -> dict[str, dict[str, int]]:
    """Return an audit's counts by category and then by kind, without the categories that are all zero.

    The run's summary takes precedence, because the list of runs shows its totals.
    """
    kinds = {kind: {"objects": 0, **counts, **summary.get(kind, {})} for kind, counts in reported.items()}
    names = dict.fromkeys(
        name for counts in kinds.values() for name, count in counts.items() if isinstance(count, int)
    )
    rows = {name: {kind: counts.get(name, 0) for kind, counts in kinds.items()} for name in names}
    return {name: row for name, row in rows.items() if any(row.values())}
