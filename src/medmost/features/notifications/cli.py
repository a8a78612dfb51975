"""`medmost notify …`: whether notices arrive, what is open, and that somebody has it in hand."""

from __future__ import annotations

from typing import Any

import typer
from rich.text import Text

from medmost.features.notifications.schemas import AcknowledgeTroubles, ListTroubles, SendTestNotices
from medmost.terminal.execute import act, ask
from medmost.terminal.formatting import at, named, table, words
from medmost.terminal.options import Config, Json
from medmost.terminal.output import out, say, tell

app = typer.Typer()


@app.command("test")
def send_test(config: Config = None, json: Json = False) -> None:
    """Отправить проверочное уведомление всем. 0 — принято всюду, 1 — не всюду или некому."""
    ask(config, SendTestNotices(), json, show_trial)


@app.command("list")
def list_(config: Config = None, json: Json = False) -> None:
    """О чём отправлены уведомления и что не кончилось.
    0 — ничего или всё подтверждено, 1 — ждёт подтверждения.
    """
    ask(config, ListTroubles(), json, show_open, at_terminal=print_incidents)


@app.command("ack")
def ack(config: Config = None, json: Json = False) -> None:
    """Подтвердить: происшествиями занимаются, второму дежурному не звонить."""
    act(config, AcknowledgeTroubles(), json)


def show_trial(rows: list[dict[str, Any]]) -> None:
    if not rows:
        tell("Некому: впишите contacts.people в medmost.toml", "Nobody: set contacts.people in medmost.toml")
    for one in rows:
        outcome = (say("принято", "taken"), "") if one["taken"] else (say("не принято", "not taken"), "red")
        out.print(Text.assemble(f"{one['name']}  {one['channel']}  ", outcome))


def show_open(rows: list[dict[str, Any]]) -> None:
    if not rows:
        tell("Происшествий нет", "Nothing is open")
    for one in rows:
        where = " ".join(filter(None, (one["notice"], one["system"], one["kind"], one["code"])))
        seen = (
            (say("подтверждено", "acknowledged"), "")
            if one["acknowledged"]
            else (say("ждёт", "waits"), "red")
        )
        out.print(Text.assemble(f"{one['since']}  {one['event']}  {where}  ", seen))


def print_incidents(rows: list[dict[str, Any]]) -> None:
    """What notifications were sent about and is not over."""
    if not rows:
        tell("Открытых уведомлений нет", "Nothing is open")
        return
    text = words()
    listed = table(say("с", "since"), say("событие", "event"), say("где", "where"), text["state"])
    for row in rows:
        event = text.get(f"event_{row['event']}", row["event"])
        where = " · ".join(named(name) for name in (row["system"], row["kind"]) if name)
        state = say("в работе", "acknowledged") if row["acknowledged"] else say("ждёт", "waits")
        listed.add_row(at(row["since"]), f"{event} {row['code']}".strip(), where, state)
    out.print(listed)
