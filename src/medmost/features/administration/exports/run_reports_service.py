"""Export the report of an audit, a plan or a migration."""

import asyncio

import msgspec

from medmost.app import App
from medmost.features.common.service import append_journal_entry
from medmost.features.reconciliation.audit.report import report_file
from medmost.features.reconciliation.audit.schemas import AuditReport
from medmost.features.reconciliation.migration.dry_run import Plan
from medmost.features.reconciliation.migration.report import plan_file
from medmost.features.reconciliation.migration.result_report import result_file
from medmost.features.reconciliation.runs.schemas import (
    MakeReport,
    ReportFile,
    ShowRun,
)
from medmost.features.reconciliation.runs.service import not_found_error, show_run


async def make_report(app: App, request: MakeReport) -> ReportFile:
    """Return the report of an audit, plan or migration as a printable page or a workbook.

    Raises:
        Fatal: MM-RUN-NONE if the run does not exist or has no stored report.
    """
    run = await show_run(app, ShowRun(request.what, request.id))
    stored = run.report
    kinds = {name: mapping.kind for name, mapping in app.context.mappings.items()}
    if not stored:
        raise not_found_error(request.id)
    suffix = f".{request.format}"
    if request.what == "plan":
        content = await asyncio.to_thread(
            plan_file, msgspec.convert(stored, Plan), suffix, kinds, request.lang
        )
    elif request.what == "migration":
        content = await asyncio.to_thread(result_file, run, suffix, kinds, request.lang)
    else:
        report = msgspec.convert(stored, AuditReport)
        for position in run.repaired:
            report.findings[position].plan = f"repaired; {report.findings[position].plan}"
        signed = (run.signed_by, run.signed_at or "") if run.signed_by else None
        content = await asyncio.to_thread(report_file, report, suffix, kinds, request.lang, signed=signed)
    entry = {"act": "export", "what": f"{request.what} {request.id}", "actor": request.actor}
    await app.database.write(lambda tx: append_journal_entry(tx, app, entry))
    return ReportFile(f"medmost-{request.what}-{request.id}{suffix}", content)
