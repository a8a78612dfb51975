"""`medmost check`: looks at both ends, explains what it finds, and writes a report for an application."""

from __future__ import annotations

from datetime import datetime
from pathlib import Path
from typing import Annotated, Any

import typer
from rich.text import Text

from medmost import __version__
from medmost.domain.record import SYSTEM_NAMES, Side
from medmost.features.checks.schemas import CheckSystems
from medmost.terminal.config import configured
from medmost.terminal.execute import finish, perform
from medmost.terminal.options import Config, Json
from medmost.terminal.output import lang, out, say, tell


def check(
    config: Config = None,
    report: Annotated[Path | None, typer.Option("--report", help="файл .html или .json к заявке")] = None,
    json: Json = False,
) -> None:
    """Обе системы отвечают, подпись и токены приняты, образцы записей понятны; что не так и что делать."""
    from medmost.features.checks.report import check_report_target, write_check_report

    if report is not None:
        check_report_target(report)
    code, result = perform(config, CheckSystems())
    if report is not None:
        write_check_report(result, _facts(config), report, lang())
        result = result | {"report": str(report)}
    finish((code, result), json, print_findings)


def _facts(config: Path | None) -> dict[str, str]:
    """What a reader of the report has to know of this installation; nothing secret."""
    settings = configured(config)
    facts = {
        "when": f"{datetime.now().astimezone():%d.%m.%Y %H:%M %z}",
        "where": settings.environment.name,
        "version": __version__,
    }
    for side, end in ((Side.GOSUSLUGI, settings.systems.gosuslugi), (Side.EMIAS, settings.systems.emias)):
        facts |= {f"address_{side.value}": end.base_url, f"title_{side.value}": say(*SYSTEM_NAMES[side])}
    return facts


def print_findings(result: dict[str, Any]) -> None:
    colours = {"ok": "green", "warning": "yellow", "problem": "red"}
    for one in result["findings"]:
        colour = "red" if one.get("red") else colours[one["severity"]]
        words = say(one["ru"], one["en"])
        out.print(Text.assemble((one["code"], colour), " ", (words, "bold red" if one.get("red") else "")))
        if one.get("todo_ru"):
            out.print(f"    {say(one['todo_ru'], one['todo_en'])}")
    if result.get("report"):
        tell(f"Отчёт: {result['report']}", f"Report: {result['report']}")
