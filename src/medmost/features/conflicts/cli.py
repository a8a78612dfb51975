from __future__ import annotations

import sys
from typing import Annotated, Any, Final

import typer

from medmost.domain.errors import Fatal
from medmost.domain.record import SYSTEM_NAMES
from medmost.features.conflicts.schemas import (
    ListConflictPage,
    ListConflicts,
    ResolveAlike,
    ResolveConflict,
    RestoreValue,
    ShowConflict,
)
from medmost.terminal.execute import act, ask, perform
from medmost.terminal.formatting import at, named, table, words
from medmost.terminal.options import Clinic, Config, Json, Kind, Older
from medmost.terminal.output import complain, lang, out, say, tell


def decided_together(bulk: dict[str, Any]) -> None:
    """Says how many conflicts one answer has decided, or who has to approve it."""
    if bulk["state"] == "proposed":
        ru = f"Таких противоречий {bulk['number']}: утвердить должен другой человек, на пульте"
        out.print(say(ru, f"There are {bulk['number']}: another person has to approve at the console"))
    else:
        out.print(say(f"Решено: {bulk['result']['done']}", f"Decided: {bulk['result']['done']}"))


def print_conflicts(page: dict[str, Any]) -> None:
    """Conflicts with their record and, where they were asked for, both values and which looks right."""
    if not page["rows"]:
        tell("Противоречий нет", "No conflicts")
        return
    text, values = words(), "codes" in page["rows"][0]
    sides = tuple(map(named, SYSTEM_NAMES)) if values else ()
    listed = table(say("номер", "id"), text["record"], text["field"], *sides)
    for row in page["rows"]:
        key = f"{named(row['kind'])} · {row['key']}"
        shown = [_side_of(row, side) for side in SYSTEM_NAMES] if values else []
        listed.add_row(str(row["id"]), key, row["title"][lang()], *shown)
    out.print(listed)
    if page["more"] is not None:
        number = page["count"]
        tell(f"Всего {number}, остальные — в пульте", f"{number} in all, the others at the console")
    ru = "Подробно: medmost conflicts show НОМЕР; решить: medmost conflicts resolve НОМЕР --take emias"
    tell(ru, "More: medmost conflicts show ID; to decide: medmost conflicts resolve ID --take emias")


def _side_of(row: dict[str, Any], side: str) -> str:
    """What a system says in a conflict, and whether that looks right."""
    from medmost.i18n.formatting import in_words

    text = words()
    if row["field"] == "*":
        return text.get(f"presence_{row['presence'].get(side)}", "–")
    value = in_words(row[side], row["codes"], lang()) or "–"
    return f"{value} ({text['likely']})" if row["likely"] == side else value


def print_conflict(row: dict[str, Any]) -> None:
    """One conflict: what each system says, when that was changed and by whom, and how to decide."""
    from medmost.i18n.formatting import decider

    text = words()
    out.print(f"{named(row['kind'])} · {row['key']}: {row['title'][lang()]}", style="bold")
    for side in SYSTEM_NAMES:
        value = _side_of(row, side) if "codes" in row or row["field"] == "*" else text["hidden_short"]
        out.print(f"  {named(side)}: {value}")
        if edit := row["edits"].get(side):
            by = f", {edit['by']}" if edit["by"] else ""
            out.print(f"    {text['edited_' + edit['what']]} {at(edit['at'])}{by}")
    if row["state"] != "open":
        how = f": {text['how_' + row['how']]}" if row["how"] else ""
        by = f", {decider(row['decided_by'], lang())}, {at(row['decided_at'])}" if row["decided_by"] else ""
        out.print(f"{text['state_' + row['state']]}{how}{by}")
        return
    command = f"medmost conflicts resolve {row['id']} --take emias"
    tell(f"Решить: {command} (или gosuslugi)", f"To decide: {command} (or gosuslugi)")
    if row["alike"] > 1:
        ru = f"Таких противоречий {row['alike']}, решить все сразу: {command} --alike"
        tell(ru, f"There are {row['alike']} of them; to decide all at once: {command} --alike")


def print_conflicts_plain(rows: list[dict[str, Any]]) -> None:
    if not rows:
        tell("Противоречий нет", "No conflicts")
    for row in rows:
        values = f": {row['gosuslugi']!r} | {row['emias']!r}" if "gosuslugi" in row else ""
        out.print(f"{row['id']}  {row['kind']} {row['field']}{values}")


conflicts_app = typer.Typer(no_args_is_help=True, help="Противоречия, которые решает человек")


MOST_CONFLICTS: Final = 200


"""Conflicts that a terminal shows at once."""


@conflicts_app.command("list")
def conflicts_list(
    config: Config = None,
    state: Annotated[str, typer.Option(help="open, decided, resolved, void")] = "open",
    values: Annotated[bool, typer.Option("--values", help="показать значения (личные данные!)")] = False,
    json: Json = False,
    kind: Kind = None,
    field: Annotated[str | None, typer.Option(help="только об этом поле")] = None,
    clinic: Clinic = None,
    older: Older = None,
) -> None:
    """Противоречия, которые требуют решения."""
    if json or not sys.stdout.isatty():
        request = ListConflicts(
            state=state, values=values, kind=kind, field=field, clinic=clinic, older=older
        )
        ask(config, request, json, print_conflicts_plain)
    chosen = ListConflictPage(
        state=state, values=values, kind=kind, field=field, clinic=clinic, older=older, limit=MOST_CONFLICTS
    )
    _, page = perform(config, chosen)
    print_conflicts(page)


@conflicts_app.command("show")
def conflicts_show(
    id_: Annotated[int, typer.Argument(metavar="ID")],
    values: Annotated[bool, typer.Option("--values", help="показать значения (личные данные!)")] = False,
    config: Config = None,
    json: Json = False,
) -> None:
    """Одно противоречие: что говорит каждая система, когда это изменили и кто."""
    ask(config, ShowConflict(id=id_, values=values), json, at_terminal=print_conflict)


@conflicts_app.command("resolve")
def conflicts_resolve(
    id_: Annotated[int, typer.Argument(metavar="ID")],
    take: Annotated[str | None, typer.Option(help="gosuslugi или emias")] = None,
    set_: Annotated[str | None, typer.Option("--set", metavar="FIELD=VALUE")] = None,
    alike: Annotated[bool, typer.Option("--alike", help="и все такие же, вместе с --take")] = False,
    config: Config = None,
    json: Json = False,
) -> None:
    """Решить противоречие. Если запись с тех пор изменилась, ответ не принимается."""
    if (take is None) == (set_ is None) or take not in (None, "gosuslugi", "emias") or (alike and not take):
        complain(Fatal("MM-CLI-RESOLVE", "Нужно одно из двух: --take gosuslugi|emias или --set ПОЛЕ=ЗНАЧЕНИЕ",
                       "give either --take gosuslugi|emias or --set FIELD=VALUE"))  # fmt: skip
        raise typer.Exit(2)
    if alike and take is not None:
        ask(config, ResolveAlike(id=id_, take=take), json, at_terminal=decided_together)
    field, _, value = (set_ or "").partition("=")
    request = ResolveConflict(id=id_, take=take, field=field, value=value or None)
    act(config, request, json)


@conflicts_app.command("restore")
def conflicts_restore(
    id_: Annotated[int, typer.Argument(metavar="ID")],
    take: Annotated[str, typer.Option(help="gosuslugi или emias: чьё прежнее значение верно")],
    config: Config = None,
    json: Json = False,
) -> None:
    """Вернуть в обе системы значение, которое заменило решение."""
    act(config, RestoreValue(id=id_, take=take), json)
