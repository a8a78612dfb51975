"""`medmost runs …`: audits, plans and migrations, how far they are and what they came to."""

from __future__ import annotations

from typing import Annotated, Any

import typer

from medmost.features.runs.schemas import ListRuns, ShowRun, SignRun
from medmost.terminal.execute import act, ask
from medmost.terminal.formatting import at, counted, table, words
from medmost.terminal.options import Config, Json
from medmost.terminal.output import out, say, tell

app = typer.Typer()


What = Annotated[str, typer.Argument(help="audit, plan или migration")]


@app.command("list")
def list_(
    what: What = "audit",
    config: Config = None,
    limit: Annotated[int, typer.Option(help="не больше стольких")] = 20,
    json: Json = False,
) -> None:
    """Последние прогоны, новые сверху."""
    ask(config, ListRuns(what=what, limit=limit), json, _listed, at_terminal=print_runs)


@app.command("show")
def show(
    what: What, id_: Annotated[int, typer.Argument(metavar="ID")], config: Config = None, json: Json = False
) -> None:
    """Один прогон с его отчётом."""
    ask(config, ShowRun(what=what, id=id_), json)


@app.command("sign")
def sign(
    what: What,
    id_: Annotated[int, typer.Argument(metavar="ID")],
    config: Config = None,
    json: Json = False,
    by: Annotated[str, typer.Option("--by", help="кто принимает: имя и должность")] = "",
) -> None:
    """Принять итог: подпись и отпечаток отчёта остаются в журнале."""
    act(config, SignRun(what=what, id=id_, by=by), json)


def _listed(runs: list[dict[str, Any]]) -> None:
    for run in runs:
        steps = [step for step in run["progress"]["steps"].values() if step[1] is not None]
        done, total = sum(step[0] for step in steps), sum(step[1] for step in steps)
        eta = run["progress"]["eta_seconds"]
        left = "" if eta is None or run["state"] != "running" else say(f", ещё {eta} с", f", {eta} s left")
        still = say(" СТОИТ", " STANDS STILL") if run["stands_still"] else ""
        summary = ", ".join(
            f"{name} {value}" for name, value in run["summary"].items() if isinstance(value, int)
        )
        line = (
            f"{run['id']}  {run['state']}{still}  {run['started_at'] or run['asked_at']}  "
            f"{done}/{total}{left}"
        )
        out.print(f"{line}  {summary}")


def print_runs(rows: list[dict[str, Any]]) -> None:
    """Audits, plans or migrations, the newest first."""
    if not rows:
        tell("Ещё ни одной не было", "There was none yet")
        return
    text = words()
    listed = table(say("номер", "id"), say("начало", "begun"), text["state"], text["outcome"])
    for run in rows:
        state = text.get(f"run_{run['state']}", run["state"])
        if run["stands_still"]:
            state += f", {text['stands_still']}"
        numbers = {name: value for name, value in run["summary"].items() if f"sum_{name}" in text}
        eta = run["progress"]["eta_seconds"] if run["state"] == "running" else None
        left = "" if eta is None else say(f"ещё {eta} с", f"{eta} s left")
        listed.add_row(
            str(run["id"]), at(run["started_at"] or run["asked_at"]), state, counted(numbers, "sum_") or left
        )
    out.print(listed)
