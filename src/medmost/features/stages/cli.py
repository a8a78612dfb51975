"""`medmost stage` and `medmost gate`: how much of a kind medmost writes, and what it has to show first."""

from __future__ import annotations

from datetime import datetime
from typing import Annotated, Any
from zoneinfo import ZoneInfo

import typer
from rich.text import Text

from medmost.features.stages.schemas import ApproveStage, SetStage, ShowGates, ShowStages
from medmost.terminal.execute import ask
from medmost.terminal.formatting import in_words, named, stage, table, words
from medmost.terminal.options import Config, Json
from medmost.terminal.output import lang, out, say, tell

app = typer.Typer()


gate_app = typer.Typer()


@app.command("show")
def stage_show(config: Config = None, json: Json = False) -> None:
    """Этап каждого типа данных и предложения, которые ждут второго человека."""
    ask(config, ShowStages(), json, at_terminal=print_stages)


@app.command("set")
def stage_set(kind: str, stage: str, config: Config = None, json: Json = False) -> None:
    """Сменить этап. Если тип данных станет писать больше, это предложение: его открывает другой человек."""
    ask(config, SetStage(kind=kind, stage=stage), json)


@app.command("approve")
def stage_approve(kind: str, config: Config = None, json: Json = False) -> None:
    """Открыть этап, который предложил другой человек."""
    ask(config, ApproveStage(kind=kind), json)


@gate_app.command("show")
def gate_show(
    kind: Annotated[str | None, typer.Argument()] = None, config: Config = None, json: Json = False
) -> None:
    """Каждое условие с порогом и нынешним значением, и сколько осталось. Код 1: переход пока невозможен."""
    ask(config, ShowGates(kind=kind), json, shown)


def shown(found: list[dict[str, Any]]) -> None:
    tried = [one for one in found if one["trial"]]
    if not tried:
        tell(
            "Ни один тип данных не проходит испытания: medmost stage set ТИП double-entry (или shadow)",
            "No data type is on trial: medmost stage set TYPE double-entry (or shadow)",
        )
    for one in tried:
        open_ = say("переход возможен", "open") if one["open"] else say("переход пока невозможен", "shut")
        since = datetime.fromtimestamp(one["trial"]["since"], ZoneInfo("Europe/Moscow"))
        colour = "green" if one["open"] else "red"
        out.print(
            Text.assemble((in_words(one["kind"]), "bold"), f" {in_words(one['stage'])}: ", (open_, colour)),
            end=" ",
        )
        tell(
            f"(сравнений {one['trial']['compared']} с {since:%d.%m.%Y %H:%M})",
            f"({one['trial']['compared']} comparisons since {since:%Y-%m-%d %H:%M})",
        )
        for condition in one["conditions"]:
            mark = ("✓", "green") if condition["holds"] else ("✗", "red")
            more = f" (+{condition['lacking']})" if condition["lacking"] and not condition["holds"] else ""
            out.print(Text.assemble("  ", mark, f" {say(condition['ru'], condition['en'])}{more}"))
        if one["documents"]:
            _documents(one["documents"])
        _forecast(one)


def _documents(planned: dict[str, Any]) -> None:
    """What the documents lack that medmost would make."""
    whole, lacking = planned["whole"], planned["lacking"]
    tell(
        f"  Документов готово {whole}, не хватает данных у {lacking}",
        f"  Documents: {whole} ready, {lacking} lack data",
    )
    for row in planned["lacks"]:
        out.print(f"    {row['records']}: {row[lang()]}")


def _forecast(one: dict[str, Any]) -> None:
    kind, further = one["kind"], one["next"]
    if one["open"] and further:
        tell(f"  Дальше: medmost stage set {kind} {further}", f"  Next: medmost stage set {kind} {further}")
    elif not one["open"] and one["forecast_days"] is not None:
        days = one["forecast_days"]
        tell(
            f"  При нынешнем темпе откроется через {days:.3g} дн.",
            f"  At this pace it opens in {days:.3g} days",
        )
    if one["trial"]["settings_changed"]:
        tell(
            "  Настройки условий с тех пор изменились: они вступят в силу, когда счёт начнётся заново",
            "  The gate's settings have changed since: they count once the counting begins anew",
        )


def print_stages(result: dict[str, Any]) -> None:
    """Each data type with its stage, what holds it up, and the stage that waits for approval."""
    text = words()
    rows = table(text["kind"], text["stage"], text["state"], text["what_proposed"])
    for kind, row in result.items():
        held = row["brake"] or (text["paused"] if row["paused"] else "")
        proposed = (row["proposal"] or {}).get("stage")
        rows.add_row(
            f"{named(kind)} ({kind})", f"{stage(row['stage'])} ({row['stage']})", held,
            stage(proposed) if proposed else "",
        )  # fmt: skip
    out.print(rows)
