"""The `medmost conflicts` commands: list, inspect and resolve conflicts, and restore replaced values."""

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
from medmost.terminal.formatting import at, display_name, table, translations
from medmost.terminal.options import Clinic, Config, Json, Kind, Older
from medmost.terminal.output import lang, localized, out, print_error, print_localized


def print_bulk_result(bulk: dict[str, Any]) -> None:
    """Print the number of conflicts that a bulk decision resolved, or that it needs approval."""
    if bulk["state"] == "proposed":
        ru = f"Таких противоречий {bulk['number']}: утвердить должен другой человек, на пульте"
        out.print(localized(ru, f"There are {bulk['number']}: another person has to approve at the console"))
    else:
        out.print(localized(f"Решено: {bulk['result']['done']}", f"Decided: {bulk['result']['done']}"))


def print_conflicts(page: dict[str, Any]) -> None:
    """Print a table of conflicts. If values were requested, include both and indicate the likely one."""
    if not page["rows"]:
        print_localized("Противоречий нет", "No conflicts")
        return
    labels, has_values = translations(), "codes" in page["rows"][0]
    sides = tuple(map(display_name, SYSTEM_NAMES)) if has_values else ()
    conflict_table = table(localized("номер", "id"), labels["record"], labels["field"], *sides)
    for row in page["rows"]:
        key = f"{display_name(row['kind'])} · {row['key']}"
        side_values = [_format_side(row, side) for side in SYSTEM_NAMES] if has_values else []
        conflict_table.add_row(str(row["id"]), key, row["title"][lang()], *side_values)
    out.print(conflict_table)
    if page["more"] is not None:
        total = page["count"]
        print_localized(f"Всего {total}, остальные — в пульте", f"{total} in all, the others at the console")
    ru = "Подробно: medmost conflicts show НОМЕР; решить: medmost conflicts resolve НОМЕР --take emias"
    print_localized(
        ru, "More: medmost conflicts show ID; to decide: medmost conflicts resolve ID --take emias"
    )


def _format_side(row: dict[str, Any], side: str) -> str:
    """Format one system's value in a conflict, and indicate if it is probably the correct one."""
    from medmost.i18n.formatting import format_value

    labels = translations()
    if row["field"] == "*":
        return labels.get(f"presence_{row['presence'].get(side)}", "–")
    value = format_value(row[side], row["codes"], lang()) or "–"
    return f"{value} ({labels['likely']})" if row["likely"] == side else value


def print_conflict(row: dict[str, Any]) -> None:
    """Print a conflict: each system's value, when and by whom it was changed, and how to resolve it."""
    from medmost.i18n.formatting import decider

    labels = translations()
    out.print(f"{display_name(row['kind'])} · {row['key']}: {row['title'][lang()]}", style="bold")
    for side in SYSTEM_NAMES:
        value = _format_side(row, side) if "codes" in row or row["field"] == "*" else labels["hidden_short"]
        out.print(f"  {display_name(side)}: {value}")
        if edit := row["edits"].get(side):
            by = f", {edit['by']}" if edit["by"] else ""
            out.print(f"    {labels['edited_' + edit['what']]} {at(edit['at'])}{by}")
    if row["state"] != "open":
        how = f": {labels['how_' + row['how']]}" if row["how"] else ""
        by = f", {decider(row['decided_by'], lang())}, {at(row['decided_at'])}" if row["decided_by"] else ""
        out.print(f"{labels['state_' + row['state']]}{how}{by}")
        return
    command = f"medmost conflicts resolve {row['id']} --take emias"
    print_localized(f"Решить: {command} (или gosuslugi)", f"To decide: {command} (or gosuslugi)")
    if row["alike"] > 1:
        ru = f"Таких противоречий {row['alike']}, решить все сразу: {command} --alike"
        print_localized(ru, f"There are {row['alike']} of them; to decide all at once: {command} --alike")


def print_conflicts_plain(rows: list[dict[str, Any]]) -> None:
    if not rows:
        print_localized("Противоречий нет", "No conflicts")
    for row in rows:
        values = f": {row['gosuslugi']!r} | {row['emias']!r}" if "gosuslugi" in row else ""
        out.print(f"{row['id']}  {row['kind']} {row['field']}{values}")


conflicts_app = typer.Typer(no_args_is_help=True, help="Просмотр и разрешение конфликтов")


MAX_CONFLICTS: Final = 200
"""The maximum number of conflicts that are printed in a terminal."""


@conflicts_app.command("list")
def conflicts_list(
    config: Config = None,
    state: Annotated[str, typer.Option(help="open, decided, resolved, void")] = "open",
    values: Annotated[
        bool, typer.Option("--values", help="показать значения (персональные данные!)")
    ] = False,
    json: Json = False,
    kind: Kind = None,
    field: Annotated[str | None, typer.Option(help="только это поле")] = None,
    clinic: Clinic = None,
    older: Older = None,
) -> None:
    """Показать конфликты, которые требуют решения.

    Код возврата 0, даже если они есть.
    """
    if json or not sys.stdout.isatty():
        request = ListConflicts(
            state=state, values=values, kind=kind, field=field, clinic=clinic, older=older
        )
        ask(config, request, json, print_conflicts_plain)
    page_request = ListConflictPage(
        state=state, values=values, kind=kind, field=field, clinic=clinic, older=older, limit=MAX_CONFLICTS
    )
    _, page = perform(config, page_request)
    print_conflicts(page)


@conflicts_app.command("show")
def conflicts_show(
    id_: Annotated[int, typer.Argument(metavar="ID", help="ID из conflicts list")],
    values: Annotated[
        bool, typer.Option("--values", help="показать значения (персональные данные!)")
    ] = False,
    config: Config = None,
    json: Json = False,
) -> None:
    """Показать значения обеих систем в конфликте, время и автора изменения."""
    ask(config, ShowConflict(id=id_, values=values), json, at_terminal=print_conflict)


@conflicts_app.command("resolve")
def conflicts_resolve(
    id_: Annotated[int, typer.Argument(metavar="ID", help="ID из conflicts list")],
    take: Annotated[str | None, typer.Option(help="чьё значение принять: gosuslugi или emias")] = None,
    set_: Annotated[
        str | None,
        typer.Option("--set", metavar="FIELD=VALUE", help="задать другое значение в обеих системах"),
    ] = None,
    alike: Annotated[
        bool, typer.Option("--alike", help="разрешить и все аналогичные конфликты (вместе с --take)")
    ] = False,
    config: Config = None,
    json: Json = False,
) -> None:
    """Разрешить конфликт.

    Если запись за это время изменилась, решение отклоняется.
    """
    if (take is None) == (set_ is None) or take not in (None, "gosuslugi", "emias") or (alike and not take):
        print_error(
            Fatal(
                "MM-CLI-RESOLVE",
                "Нужно одно из двух: --take gosuslugi|emias или --set ПОЛЕ=ЗНАЧЕНИЕ",
                "give either --take gosuslugi|emias or --set FIELD=VALUE",
            )
        )
        raise typer.Exit(2)
    if alike and take is not None:
        ask(config, ResolveAlike(id=id_, take=take), json, at_terminal=print_bulk_result)
    field, _, value = (set_ or "").partition("=")
    request = ResolveConflict(id=id_, take=take, field=field, value=value or None)
    act(config, request, json)


@conflicts_app.command("restore")
def conflicts_restore(
    id_: Annotated[int, typer.Argument(metavar="ID", help="ID из conflicts list")],
    take: Annotated[str, typer.Option(help="чьё прежнее значение верно: gosuslugi или emias")],
    config: Config = None,
    json: Json = False,
) -> None:
    """Восстановить перезаписанное значение в обеих системах."""
    act(config, RestoreValue(id=id_, take=take), json)
