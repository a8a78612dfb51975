"""The `medmost conflicts` commands: list, inspect and resolve conflicts, and restore replaced values."""

from typing import Annotated

import typer
from msgspec import UNSET

from medmost.domain.errors import Fatal
from medmost.domain.record import SYSTEM_NAMES
from medmost.features.daily_work.bulk.schemas import Bulk
from medmost.features.records.conflicts.schemas import (
    Conflict,
    ConflictLine,
    ConflictPage,
    ListConflictPage,
    ListConflicts,
    ResolveAlike,
    ResolveConflict,
    RestoreValue,
    ShowConflict,
)
from medmost.i18n.choices import CONFLICT_STATE_LABELS, EDIT_LABELS, PRESENCE_LABELS, RESOLUTION_LABELS
from medmost.terminal.execute import ask_in_terminal, fetch, run_and_confirm, run_and_print
from medmost.terminal.formatting import at, display_name, table, translate
from medmost.terminal.options import Clinic, Config, Json, Kind, Older
from medmost.terminal.output import lang, out, print_error
from medmost.translation import gettext as _


def print_bulk_result(bulk: Bulk) -> None:
    """Print the number of conflicts that a bulk decision resolved, or that it needs approval."""
    if bulk.state == "proposed":
        out.print(_(t"{bulk.number} conflicts. A shift lead must approve the decision in the web console"))
    else:
        out.print(_("Conflicts resolved: {done}").format(done=bulk.result.done if bulk.result else 0))


def print_conflicts(page: ConflictPage) -> None:
    """Print a table of conflicts. If values were requested, include both and indicate the likely one."""
    if not page.rows:
        out.print(_("No conflicts"))
        return
    has_values = page.rows[0].codes is not UNSET
    sides = tuple(map(display_name, SYSTEM_NAMES)) if has_values else ()
    conflict_table = table("ID", translate("Record"), translate("Field"), *sides)
    for row in page.rows:
        key = f"{display_name(row.kind)} · {row.key}"
        side_values = [_format_side(row, side) for side in SYSTEM_NAMES] if has_values else []
        conflict_table.add_row(str(row.id), key, row.title[lang()], *side_values)
    out.print(conflict_table)
    if page.more is not None:
        shown = len(page.rows)
        total = page.count
        out.print(_(t"Showing {shown} of {total}; see --limit"))
    out.print(_("Details: medmost conflicts show ID; to resolve: medmost conflicts resolve ID --take emias"))


def _format_side(row: ConflictLine, side: str) -> str:
    """Format one system's value in a conflict, and indicate if it is probably the correct one."""
    from medmost.i18n.formatting import format_value

    if row.field == "*":
        return PRESENCE_LABELS[lang()].get(row.presence.get(side, ""), "–")
    value = format_value(getattr(row, side), row.codes or {}, lang()) or "–"
    return f"{value} ({translate('probably correct')})" if row.likely == side else value


def print_conflict(row: Conflict) -> None:
    """Print a conflict: each system's value, when and by whom it was changed, and how to resolve it."""
    from medmost.i18n.formatting import decider

    out.print(f"{display_name(row.kind)} · {row.key}: {row.title[lang()]}", style="bold")
    for side in SYSTEM_NAMES:
        value = _format_side(row, side) if row.codes is not UNSET or row.field == "*" else translate("hidden")
        out.print(f"  {display_name(side)}: {value}")
        if edit := row.edits.get(side):
            by = f", {edit.by}" if edit.by else ""
            out.print(f"    {EDIT_LABELS[lang()][edit.what]} {at(edit.at)}{by}")
    if row.state != "open":
        how = f": {RESOLUTION_LABELS[lang()][row.how]}" if row.how else ""
        by = f", {decider(row.decided_by, lang())}, {at(row.decided_at)}" if row.decided_by else ""
        out.print(f"{CONFLICT_STATE_LABELS[lang()][row.state]}{how}{by}")
        return
    if row.before_rollback:
        out.print(
            _(
                "The copy at Gosuslugi was deleted before medmost's database was restored, possibly by "
                "medmost itself. Keep the EMIAS record unless the citizen confirms the deletion."
            )
        )
    command = f"medmost conflicts resolve {row.id} --take emias"
    out.print(_(t"To resolve: {command} (or gosuslugi)"))
    if row.alike > 1:
        out.print(_(t"Similar conflicts: {row.alike}. To resolve them all: {command} --alike"))


conflicts_app = typer.Typer(no_args_is_help=True, help="Review and resolve conflicts")


@conflicts_app.command("list")
def conflicts_list(
    *,
    config: Config = None,
    state: Annotated[str, typer.Option(help="open, decided, resolved, void")] = "open",
    values: Annotated[bool, typer.Option("--values", help="show values (personal data!)")] = False,
    json: Json = False,
    kind: Kind = None,
    field: Annotated[str | None, typer.Option(help="only this field")] = None,
    clinic: Clinic = None,
    older: Older = None,
    limit: Annotated[int, typer.Option(min=1, help="maximum number of results")] = 1000,
) -> None:
    """List the conflicts that need a decision.

    Exit with 0 even if there are some.
    """
    if json:
        request = ListConflicts(
            state=state, values=values, kind=kind, field=field, clinic=clinic, older=older, limit=limit
        )
        run_and_print(config, request, json)
    page_request = ListConflictPage(
        state=state, values=values, kind=kind, field=field, clinic=clinic, older=older, limit=limit
    )
    page = fetch(config, page_request)
    while page.more is not None and len(page.rows) < limit:
        page_request.after = page.more
        page_request.limit = limit - len(page.rows)
        next_page = fetch(config, page_request)
        next_page.rows[:0] = page.rows
        page = next_page
    print_conflicts(page)


@conflicts_app.command("show")
def conflicts_show(
    id_: Annotated[int, typer.Argument(metavar="ID", help="ID from conflicts list")],
    values: Annotated[bool, typer.Option("--values", help="show values (personal data!)")] = False,
    config: Config = None,
    json: Json = False,
) -> None:
    """Show each system's value in a conflict, with the time and author of the change."""
    run_and_print(config, ShowConflict(id=id_, values=values), json, at_terminal=print_conflict)


@conflicts_app.command("resolve")
def conflicts_resolve(
    id_: Annotated[int, typer.Argument(metavar="ID", help="ID from conflicts list")],
    *,
    take: Annotated[str | None, typer.Option(help="system whose value to accept: gosuslugi or emias")] = None,
    set_: Annotated[
        str | None,
        typer.Option("--set", metavar="FIELD=VALUE", help="set another value in both systems"),
    ] = None,
    alike: Annotated[
        bool, typer.Option("--alike", help="also resolve all equivalent conflicts (with --take)")
    ] = False,
    config: Config = None,
    json: Json = False,
) -> None:
    """Resolve a conflict.

    The decision is rejected if the record has changed in the meantime.
    """
    if (take is None) == (set_ is None) or take not in (None, "gosuslugi", "emias") or (alike and not take):
        print_error(Fatal("MM-CLI-RESOLVE", _("specify either --take gosuslugi|emias or --set FIELD=VALUE")))
        raise typer.Exit(2)
    if alike and take is not None:
        for_group = ResolveAlike(id=id_, take=take)
        ask_in_terminal(config, for_group, json)
        run_and_print(config, for_group, json, at_terminal=print_bulk_result)
    field, __, value = (set_ or "").partition("=")
    request = ResolveConflict(id=id_, take=take, field=field, value=value or None)
    ask_in_terminal(config, request, json)
    run_and_confirm(config, request, json)


@conflicts_app.command("restore")
def conflicts_restore(
    id_: Annotated[int, typer.Argument(metavar="ID", help="ID from conflicts list")],
    take: Annotated[str, typer.Option(help="system whose previous value is correct: gosuslugi or emias")],
    config: Config = None,
    json: Json = False,
) -> None:
    """Restore an overwritten value in both systems."""
    request = RestoreValue(id=id_, take=take)
    ask_in_terminal(config, request, json)
    run_and_confirm(config, request, json)
