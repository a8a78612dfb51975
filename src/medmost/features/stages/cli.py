"""The `medmost stage` and `medmost gate` commands, which manage rollout stages and promotion criteria."""

from __future__ import annotations

from datetime import datetime
from typing import Annotated, Any
from zoneinfo import ZoneInfo

import typer
from rich.text import Text

from medmost.features.stages.schemas import ApproveStage, SetStage, ShowGates, ShowStages
from medmost.terminal.execute import ask
from medmost.terminal.formatting import display_name, stage, table, terminal_name, translations
from medmost.terminal.options import Config, Json, KindArgument
from medmost.terminal.output import lang, localized, out, print_localized

app = typer.Typer()


gate_app = typer.Typer()


@app.command("show")
def stage_show(config: Config = None, json: Json = False) -> None:
    """Показать этапы типов данных и переходы, ожидающие утверждения."""
    ask(config, ShowStages(), json, at_terminal=print_stages)


@app.command("set")
def stage_set(
    kind: KindArgument,
    stage: Annotated[str, typer.Argument(help="новый этап, например shadow или full")],
    config: Config = None,
    json: Json = False,
) -> None:
    """Сменить этап. Переход, расширяющий запись, должен утвердить другой пользователь."""
    ask(config, SetStage(kind=kind, stage=stage), json)


@app.command("approve")
def stage_approve(kind: KindArgument, config: Config = None, json: Json = False) -> None:
    """Утвердить смену этапа, предложенную другим пользователем."""
    ask(config, ApproveStage(kind=kind), json)


@gate_app.command("show")
def gate_show(
    kind: Annotated[str | None, typer.Argument(help="тип данных (по умолчанию все)")] = None,
    config: Config = None,
    json: Json = False,
) -> None:
    """Показать критерии перехода, их пороги и текущие значения.

    Код возврата 1, если выполнены не все критерии.
    """
    ask(config, ShowGates(kind=kind), json, print_gates)


def print_gates(gates: list[dict[str, Any]]) -> None:
    """Print the promotion criteria of each kind that is on trial."""
    on_trial = [gate for gate in gates if gate["trial"]]
    if not on_trial:
        print_localized(
            "Ни один тип данных не проходит испытания: medmost stage set ТИП double-entry (или shadow)",
            "No data type is on trial: medmost stage set TYPE double-entry (or shadow)",
        )
    for gate in on_trial:
        verdict = (
            localized("переход возможен", "open")
            if gate["open"]
            else localized("переход пока невозможен", "shut")
        )
        since = datetime.fromtimestamp(gate["trial"]["since"], ZoneInfo("Europe/Moscow"))
        color = "green" if gate["open"] else "red"
        out.print(
            Text.assemble(
                (terminal_name(gate["kind"]), "bold"), f" {terminal_name(gate['stage'])}: ", (verdict, color)
            ),
            end=" ",
        )
        print_localized(
            f"(сравнений {gate['trial']['compared']} с {since:%d.%m.%Y %H:%M})",
            f"({gate['trial']['compared']} comparisons since {since:%Y-%m-%d %H:%M})",
        )
        for condition in gate["conditions"]:
            symbol = ("✓", "green") if condition["holds"] else ("✗", "red")
            remaining = (
                f" (+{condition['lacking']})" if condition["lacking"] and not condition["holds"] else ""
            )
            out.print(
                Text.assemble("  ", symbol, f" {localized(condition['ru'], condition['en'])}{remaining}")
            )
        if gate["documents"]:
            _print_documents(gate["documents"])
        for warning in gate["warnings"]:
            out.print(f"  ! {warning[lang()]}", style="yellow")
        _print_forecast(gate)


def _print_documents(planned: dict[str, Any]) -> None:
    """Print how many planned documents are complete, and which data the others are missing."""
    complete, incomplete = planned["whole"], planned["lacking"]
    print_localized(
        f"  Документов готово {complete}, не хватает данных у {incomplete}",
        f"  Documents: {complete} ready, {incomplete} lack data",
    )
    for row in planned["lacks"]:
        out.print(f"    {row['records']}: {row[lang()]}")


def _print_forecast(gate: dict[str, Any]) -> None:
    """Print the next command or the estimated time until the gate opens, and warn of changed settings."""
    kind, next_stage = gate["kind"], gate["next"]
    if gate["open"] and next_stage:
        print_localized(
            f"  Дальше: medmost stage set {kind} {next_stage}",
            f"  Next: medmost stage set {kind} {next_stage}",
        )
    elif not gate["open"] and gate["forecast_days"] is not None:
        days = gate["forecast_days"]
        print_localized(
            f"  При нынешнем темпе откроется через {days:.3g} дн.",
            f"  At this pace it opens in {days:.3g} days",
        )
    if gate["trial"]["settings_changed"]:
        print_localized(
            "  Настройки условий с тех пор изменились: они вступят в силу, когда счёт начнётся заново",
            "  The gate's settings have changed since: they count once the counting begins anew",
        )


def print_stages(result: dict[str, Any]) -> None:
    """Print each kind with its stage, any safety stop or pause, and the stage that awaits approval."""
    labels = translations()
    rows = table(labels["kind"], labels["stage"], labels["state"], labels["what_proposed"])
    for kind, row in result.items():
        blocker = row["brake"] or (labels["paused"] if row["paused"] else "")
        proposed = (row["proposal"] or {}).get("stage")
        rows.add_row(
            f"{display_name(kind)} ({kind})",
            f"{stage(row['stage'])} ({row['stage']})",
            blocker,
            stage(proposed) if proposed else "",
        )
    out.print(rows)
