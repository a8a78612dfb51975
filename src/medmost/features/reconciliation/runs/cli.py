"""The `medmost runs` commands, which report the progress and results of audits, plans and migrations."""

from typing import Annotated

import typer

from medmost.features.reconciliation.runs.choices import RUN_STATE_LABELS, TOTAL_LABELS
from medmost.features.reconciliation.runs.schemas import ListRuns, ReportedRun, Run, ShowRun, SignRun
from medmost.terminal.execute import finish, perform, run_and_print
from medmost.terminal.formatting import at, format_counts, table, translate
from medmost.terminal.options import Config, Json
from medmost.terminal.output import err, lang, localized, out
from medmost.translation import gettext as _

app = typer.Typer()

RunTypeArgument = Annotated[str, typer.Argument(help="audit, plan or migration")]


@app.command("list")
def list_(
    what: RunTypeArgument = "audit",
    config: Config = None,
    limit: Annotated[int, typer.Option(min=0, help="maximum number of results")] = 20,
    json: Json = False,
) -> None:
    """List recent runs, newest first."""
    run_and_print(config, ListRuns(what=what, limit=limit), json, print_runs)


@app.command("show")
def show(
    what: RunTypeArgument,
    id_: Annotated[int, typer.Argument(metavar="ID", help="ID from runs list")],
    config: Config = None,
    json: Json = False,
) -> None:
    """Show one run and its report."""
    run_and_print(config, ShowRun(what=what, id=id_), json, at_terminal=print_run)


@app.command("sign")
def sign(
    what: RunTypeArgument,
    id_: Annotated[int, typer.Argument(metavar="ID", help="ID from runs list")],
    config: Config = None,
    json: Json = False,
    by: Annotated[str, typer.Option("--by", help="signer's name and job title")] = "",
) -> None:
    """Sign off a run's result. The audit log stores the signature and the report's digest."""
    from medmost.terminal.results import print_confirmation

    code, result = perform(config, SignRun(what=what, id=id_, by=by))
    if not result.pop("writes_enabled", True):
        message = _("This migration transferred no records, because their stages did not allow writes")
        err.print(message, style="yellow")
    finish((code, result), json, at_terminal=print_confirmation)


def print_runs(rows: list[Run]) -> None:
    """Print a table of audits, plans or migrations, newest first."""
    if not rows:
        out.print(_("No runs yet"))
        return
    run_table = table("ID", _("started"), translate("State"), translate("Result"))
    for run in rows:
        state = RUN_STATE_LABELS[lang()].get(run.outcome, run.state)
        if run.stands_still:
            state += f", {translate('stalled')}"
        counts = {name: value for name, value in run.summary.items() if name in TOTAL_LABELS[lang()]}
        eta = run.progress.eta_seconds if run.state == "running" else None
        remaining = "" if eta is None else localized(_(t"{eta} s left"))
        run_table.add_row(
            str(run.id),
            at(run.started_at or run.asked_at),
            state,
            format_counts(counts, TOTAL_LABELS) or remaining,
        )
    out.print(run_table)
    if rows[0].outcome != "read_only" and (recent_at := rows[0].summary.get("recent_at")):
        out.print(_(t"The last 90 days were complete at {at(recent_at)}"))


def print_run(run: ReportedRun) -> None:
    """Print a run's result, who started it and who signed it off."""
    print_runs([run])
    out.print(_(t"Started by: {run.actor}"))
    if run.signed_by:
        signature = f"{run.signed_by}, {at(run.signed_at)}"
        out.print(_(t"Signed off by: {signature}"))
    if run.report is not None:
        command = f"medmost runs show {run.what} {run.id} --json"
        out.print(_(t"Full report: {command}"))
