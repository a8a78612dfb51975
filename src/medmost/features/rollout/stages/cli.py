"""The `medmost stage` and `medmost gate` commands, which manage rollout stages and promotion criteria."""

import math
from pathlib import Path
from typing import Annotated, Final

import typer
from rich.text import Text

from medmost.domain.rollout.stages import Stage
from medmost.features.rollout.stages.schemas import (
    CHANGE_DETAILS,
    ApproveStage,
    CancelTrial,
    Gate,
    GateCondition,
    KindState,
    PlannedCounts,
    RestartTrial,
    SetStage,
    ShowGates,
    ShowStages,
    StageRequest,
)
from medmost.features.rollout.stages.warnings import stage_warnings
from medmost.terminal.config import load, warn
from medmost.terminal.execute import ask_in_terminal, finish, perform, run_and_print
from medmost.terminal.formatting import at, display_name, stage, table, translate
from medmost.terminal.options import Config, Json, Proposals
from medmost.terminal.output import lang, localized, out
from medmost.translation import Message, join
from medmost.translation import gettext as _

KindsArgument = Annotated[str, typer.Argument(help="data type, comma-separated list, or all")]

SAMPLE_CRITERIA: Final = ("never", "fidelity", "fields")
REMAINING_WORK: Final = {
    "outages": _("a recovery from an outage"),
    "freshness": _("faster polling"),
    "conflicts": _("a review of conflicts"),
    "review": _("a review of differences"),
}

app = typer.Typer()

gate_app = typer.Typer()


@app.command("show")
def stage_show(config: Config = None, json: Json = False) -> None:
    """Show each data type's stage and the proposals awaiting approval."""
    run_and_print(config, ShowStages(), json, at_terminal=print_stages)


@app.command("set")
def stage_set(
    kind: KindsArgument,
    stage: Annotated[
        str,
        typer.Argument(
            help="stopped, observe (reads), shadow or double-entry (trials), roll-out:1, 5, 25 or 100 "
            "(percent of patients), or full"
        ),
    ],
    config: Config = None,
    json: Json = False,
) -> None:
    """Change the stage. A change that allows more writes needs another user's approval."""
    _change_stage(config, SetStage(kind=kind, stage=stage), json)


@app.command("approve")
def stage_approve(
    kind: KindsArgument, proposals: Proposals = None, config: Config = None, json: Json = False
) -> None:
    """Approve a stage change that another user proposed."""
    _change_stage(config, ApproveStage(kind=kind, seen=" ".join(proposals) if proposals else None), json)


@app.command("cancel")
def stage_cancel(kind: KindsArgument, config: Config = None, json: Json = False) -> None:
    """Cancel a trial and return to the previous stage. This needs another user's approval."""
    _change_stage(config, CancelTrial(kind=kind), json)


@app.command("restart")
def stage_restart(kind: KindsArgument, config: Config = None, json: Json = False) -> None:
    """Restart a trial with the current criteria. Its earlier comparisons no longer count."""
    _change_stage(config, RestartTrial(kind=kind), json)


@gate_app.command("show")
def gate_show(
    kind: Annotated[str | None, typer.Argument(help="data type (default: all)")] = None,
    config: Config = None,
    json: Json = False,
    show_all: Annotated[bool, typer.Option("--all", help="print every criterion")] = False,
) -> None:
    """Show what a trial still needs, with the threshold and current value of each criterion.

    Exit with 1 if any is not met.
    """
    run_and_print(config, ShowGates(kind=kind), json, lambda gates: print_gates(gates, show_all=show_all))


def _change_stage(folder: Path | None, request: StageRequest, json: bool) -> None:
    """Run a stage change. Its warnings go to stderr, so that the JSON result has no new keys."""
    ask_in_terminal(folder, request, json, always=isinstance(request, ApproveStage))
    code, result = perform(folder, request)
    proposed = result["proposed"].split(",") if "proposed" in result else []
    current = {kind: stage for kind, stage in result.items() if stage in tuple(Stage) and kind != "proposed"}
    if current:
        config = load(folder)
        for kind, name in current.items():
            for warning in stage_warnings(config, kind, name, proposed):
                warn(warning)
    finish((code, result), json, at_terminal=print_stage_change)


def print_stage_change(result: dict[str, str]) -> None:
    """Print each kind's stage, and how to approve a change that was only proposed."""
    for kind, current in result.items():
        if kind not in CHANGE_DETAILS:
            out.print(f"{display_name(kind)}: {stage(current)} ({current})")
    if canceled := result.get("cancels_trial"):
        out.print(_(t"This change cancels the trial of: {canceled}"))
    if proposed := result.get("proposed"):
        target = ", ".join(f"{stage(name)} ({name})" for name in proposed.split(","))
        command = result["next"]
        out.print(_(t"Proposed stage: {target}. Another user must run: {command}"))


def print_gates(gates: list[Gate], *, show_all: bool = False) -> None:
    """Print the promotion criteria of each kind that is on trial."""
    on_trial = [(gate, gate.trial) for gate in gates if gate.trial]
    if not on_trial:
        out.print(_("No data type is on trial: medmost stage set TYPE double-entry (or shadow)"))
    for gate, trial in on_trial:
        verdict = localized(_("Ready: all criteria are met") if gate.open else _remaining_work(gate))
        since = at(trial.since)
        color = "green" if gate.open else "red"
        out.print(
            Text.assemble((display_name(gate.kind), "bold"), f", {stage(gate.stage)}. ", (verdict, color)),
            end=" ",
        )
        out.print(_(t"({trial.compared} comparisons since {since})"))
        for condition in gate.conditions if show_all else _main_obstacles(gate):
            if not condition.is_required:
                continue
            symbol = ("✓", "green") if condition.holds else ("✗", "red")
            out.print(Text.assemble("  ", symbol, f" {localized(_with_forecast(condition))}"))
        if gate.documents:
            _print_documents(gate.documents)
        for warning in gate.warnings:
            out.print(f"  ! {warning[lang()]}", style="yellow")
        _print_forecast(gate)


def _with_forecast(condition: GateCondition) -> Message:
    if not condition.forecast_days:
        return Message.of(condition)
    days = math.ceil(condition.forecast_days)
    return _(t"{Message.of(condition)}; days left: {days}")


def _main_obstacles(gate: Gate) -> list[GateCondition]:
    """Return the unmet criteria. Of the fields, only the one that needs most is included."""
    unmet = [condition for condition in gate.conditions if not condition.holds]
    fields = [condition for condition in unmet if condition.name == "fields"]
    worst = max(fields, key=lambda condition: condition.lacking or math.inf, default=None)
    return [condition for condition in unmet if condition.name != "fields" or condition is worst]


def _remaining_work(gate: Gate) -> Message:
    """Summarize the unmet criteria, such as "Not ready: 49 more comparisons and an audit"."""
    unmet = [condition for condition in gate.conditions if not condition.holds]
    # A comparison counts toward every criterion, but covers only one operation.
    to_cover = sum(condition.lacking or 0 for condition in unmet if condition.name == "cover")
    comparisons = max([to_cover, *(condition.lacking or 0 for condition in unmet)])
    days = 0
    others = []
    for condition in unmet:
        if condition.name in ("duration", "step"):
            days = max(days, math.ceil(condition.threshold - (condition.present or 0)))
        elif condition.name == "audit":
            others.append(_("an audit") if condition.present is None else _("an audit without differences"))
        elif condition.name in SAMPLE_CRITERIA and condition.threshold and condition.lacking is None:
            others.append(_("more patients"))
        elif not condition.lacking and (condition.present is not None or not comparisons):
            others.append(REMAINING_WORK.get(condition.name, _("better comparison results")))
    needs = []
    if comparisons:
        many = _(t"{comparisons} more comparisons")
        needs.append(_("1 more comparison") if comparisons == 1 else many)
    if days:
        needs.append(_("1 more day") if days == 1 else _(t"{days} more days"))
    *first, last = [*needs, *dict.fromkeys(others)]
    listed = _(t"{join(', ', first)} and {last}") if first else last
    return _(t"Not ready: {listed}")


def _print_documents(planned: PlannedCounts) -> None:
    """Print how many planned documents are complete, and which data the others are missing."""
    complete = planned.whole
    incomplete = planned.lacking
    out.print(_(t"  Documents: {complete} ready, {incomplete} have missing data"))
    for row in planned.lacks:
        out.print(f"    {row.records}: {localized(Message.of(row))}")


def _print_forecast(gate: Gate) -> None:
    """Print the next command or the estimated time until the gate opens, and warn of changed settings."""
    kind = gate.kind
    next_stage = gate.next
    if gate.open and next_stage:
        out.print(_(t"  Next: medmost stage set {kind} {str(next_stage)}"))
    elif not gate.open and gate.forecast_days is not None:
        days = gate.forecast_days and math.ceil(gate.forecast_days)
        out.print(_(t"  At the current rate, days until the criteria are met: {days}"))
    if gate.trial and gate.trial.settings_changed:
        out.print(_("  The criteria settings have changed. They take effect when the next trial starts"))


def print_stages(result: dict[str, KindState]) -> None:
    """Print each kind with its stage, any safety stop or pause, and the stage that awaits approval."""
    rows = table(
        translate("Data type"), translate("Stage"), translate("State"), translate("awaiting approval")
    )
    for kind, row in result.items():
        blocker = row.brake or (translate("paused") if row.paused else "")
        proposed = stage(row.proposal.stage) if row.proposal else ""
        if row.proposal_cancels_trial:
            proposed = localized(_(t"{proposed} (cancels the trial)"))
        if row.proposal_id:
            proposed += f", ID {row.proposal_id}"
        rows.add_row(
            f"{display_name(kind)} ({kind})",
            f"{stage(row.stage)} ({row.stage})",
            blocker,
            proposed,
        )
    out.print(rows)
