"""`medmost brakes …`: what stands still until a person has looked."""

from __future__ import annotations

import sys
from typing import Annotated, Any, Final

import typer
from rich.table import Table
from rich.text import Text

from medmost.features.brakes.schemas import ListBrakes, ReleaseBrakes, ShowBrake
from medmost.i18n.brakes import REASONS
from medmost.terminal.execute import act, ask
from medmost.terminal.formatting import in_words, named, table, words
from medmost.terminal.options import Config, Json
from medmost.terminal.output import lang, out, say, tell
from medmost.terminal.results import OPERATIONS

PAGE: Final = 100


"""Records that one call shows."""


app = typer.Typer()


@app.command("list")
def list_(config: Config = None, json: Json = False) -> None:
    """Какие защитные остановки сработали и почему. 0 — никаких, 1 — есть."""
    ask(config, ListBrakes(), json, show)


@app.command("show")
def show_held(
    id_: Annotated[int, typer.Argument(metavar="ID")],
    after: Annotated[int | None, typer.Option(help="дальше этой записи")] = None,
    config: Config = None,
    json: Json = False,
) -> None:
    """Что ждёт за защитной остановкой: запись за записью."""
    ask(config, ShowBrake(id=id_, after=after, limit=PAGE, values=True), json, held)


@app.command("release")
def release(
    ids: Annotated[list[int], typer.Argument(metavar="ID…")],
    reason: Annotated[str | None, typer.Option(help="почему можно продолжить")] = None,
    only: Annotated[list[str] | None, typer.Option(help="только это изменение, номер из show")] = None,
    kind: Annotated[str | None, typer.Option(help="только этот тип данных, если стоят все")] = None,
    config: Config = None,
    json: Json = False,
) -> None:
    """Продолжить обмен: причина понята."""
    if reason is None and not json and sys.stdin.isatty() and sys.stdout.isatty():
        reason = typer.prompt(say("Почему можно продолжить", "Why may it go on"), default="")
    request = ReleaseBrakes(ids=ids, reason=reason or "", only=only or [], kind=kind)
    act(config, request, json)


def show(rows: list[dict[str, Any]]) -> None:
    if not rows:
        tell("Защитных остановок нет", "No safety stop is on")
    for one in rows:
        reason = REASONS[one["code"]]
        where = " ".join(
            map(
                in_words,
                filter(None, (one["system"], one["kind"] or say("все типы данных", "all data types"))),
            )
        )
        rest = f"  {where}  {one['since']}  {one['why']}"
        out.print(Text.assemble(f"{one['id']}  ", (one["code"], "red"), rest))
        out.print("   " + say(f"{reason.ru}. {reason.do_ru}", f"{reason.en}. {reason.do_en}"))


def held(stop: dict[str, Any]) -> None:
    """Prints what a stop holds, and how to let some of it through."""
    show([stop])
    if not stop["rows"]:
        tell("За ней ничего не ждёт", "Nothing waits behind it")
        return
    numbers = ", ".join(f"{in_words(kind)} {number}" for kind, number in stop["count"].items())
    tell(f"Ждёт: {numbers}; удалений {stop['deletes']}", f"Waiting: {numbers}; deletions {stop['deletes']}")
    out.print(held_changes(stop["rows"]))
    if stop["more"] is not None:
        out.print(say("Дальше", "More") + f": medmost brakes show {stop['id']} --after {stop['more']}")
    command = f"medmost brakes release {stop['id']} --only {stop['rows'][0]['id']}"
    out.print(say("Пропустить одно", "To let one through") + f": {command}")


def held_changes(rows: list[dict[str, Any]]) -> Table:
    """Returns what waits behind a safety stop as a table."""
    text = words()
    listed = table(say("номер", "id"), text["kind"], text["record"], say("куда", "to"), text["brake_does"])
    for row in rows:
        does = say(*OPERATIONS[row["does"]]) if row["does"] else "–"
        fields = ", ".join(field["title"][lang()] for field in row.get("fields", []))
        let = f" ({text['brake_let']})" if row["let_through"] else ""
        what = (f"{does}: {fields}" if fields else does) + let
        listed.add_row(row["id"], named(row["kind"]), row["key"] or "–", named(row["side"]), what)
    return listed
