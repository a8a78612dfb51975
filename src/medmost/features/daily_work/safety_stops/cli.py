"""The `medmost safety-stops` commands: list, inspect and release safety stops."""

from typing import Annotated, Final

import typer
from rich.table import Table
from rich.text import Text

from medmost.features.daily_work.safety_stops.schemas import (
    HeldChange,
    HeldChanges,
    ListSafetyStops,
    ReleaseSafetyStops,
    SafetyStop,
    ShowSafetyStop,
)
from medmost.i18n.choices import OPERATION_LABELS
from medmost.i18n.safety_stops import REASONS
from medmost.terminal.execute import ask_in_terminal, fetch, is_interactive, run_and_confirm, run_and_print
from medmost.terminal.formatting import at, display_name, table, translate
from medmost.terminal.options import Config, Json
from medmost.terminal.output import lang, localized, out, print_wrapped
from medmost.translation import gettext as _

PAGE: Final = 100
"""The number of records that one command prints."""

app = typer.Typer()


@app.command("list")
def list_(config: Config = None, json: Json = False) -> None:
    """List the active safety stops and their causes.

    Exit with 1 if there are any.
    """
    run_and_print(config, ListSafetyStops(), json, print_safety_stops)


@app.command("show")
def show_held(
    id_: Annotated[int, typer.Argument(metavar="ID", help="ID from safety-stops list")],
    after: Annotated[int | None, typer.Option(help="start after this record")] = None,
    config: Config = None,
    json: Json = False,
) -> None:
    """List the changes that a safety stop holds."""
    run_and_print(
        config, ShowSafetyStop(id=id_, after=after, limit=PAGE, values=True), json, print_held_changes
    )


@app.command("release")
def release(
    ids: Annotated[list[int], typer.Argument(metavar="ID…", help="ID from safety-stops list")],
    *,
    reason: Annotated[str | None, typer.Option(help="justification for the audit log")] = None,
    only: Annotated[
        list[str] | None, typer.Option(help="only this change (an ID from safety-stops show)")
    ] = None,
    kind: Annotated[str | None, typer.Option(help="only this data type, if all are stopped")] = None,
    config: Config = None,
    json: Json = False,
) -> None:
    """Release safety stops and resume synchronization."""
    if reason is None and is_interactive(json):
        reason = typer.prompt(localized(_("Reason for resuming")), default="")
    request = ReleaseSafetyStops(ids=ids, reason=reason or "", only=only or [], kind=kind)
    if is_interactive(json):
        request.as_of = fetch(config, ShowSafetyStop(ids[0], limit=1)).as_of
        ask_in_terminal(config, request, json)
    run_and_confirm(config, request, json)


def print_safety_stops(rows: list[SafetyStop]) -> None:
    """Print each active safety stop with its reason and the recommended action."""
    if not rows:
        out.print(_("No active safety stops"))
        return
    from medmost.i18n.formatting import describe_safety_stop

    stops = table("ID", _("code"), _("system"), translate("Data type"), _("since"))
    for safety_stop in rows:
        kind = display_name(safety_stop.kind) if safety_stop.kind else localized(_("all"))
        system = display_name(safety_stop.system) or localized(_("both"))
        stops.add_row(str(safety_stop.id), Text(safety_stop.code, "red"), system, kind, at(safety_stop.since))
    out.print(stops)
    for safety_stop in rows:
        reason = REASONS[safety_stop.code]
        cause = localized(reason.cause)
        sentences = (
            f"{cause[:1].upper()}{cause[1:]}",
            describe_safety_stop(safety_stop.why, lang()),
            _describe_scope(safety_stop),
            localized(reason.action),
        )
        text = " ".join(f"{part.rstrip('.')}." for part in sentences if part)
        print_wrapped(f"{safety_stop.id}: ", text)


def _describe_scope(safety_stop: SafetyStop) -> str:
    if safety_stop.holds == "all":
        return ""
    if not safety_stop.clinics:
        return localized(_("Only the suspect changes are held, in all clinics"))
    message = _("Only the suspect changes are held, in these clinics: {clinics}")
    names = safety_stop.clinic_names
    clinics = [f"{names[oid]} ({oid})" if oid in names else oid for oid in safety_stop.clinics]
    return localized(message.format(clinics=", ".join(clinics)))


def print_held_changes(safety_stop: HeldChanges) -> None:
    """Print the changes that a safety stop holds, and the command that releases one of them."""
    print_safety_stops([safety_stop])
    if not safety_stop.rows:
        out.print(_("No changes are held"))
        return
    counts = ", ".join(f"{display_name(kind)} {count}" for kind, count in safety_stop.count.items())
    out.print(_(t"Held: {counts}; deletions {safety_stop.deletes}"))
    out.print(held_changes_table(safety_stop.rows))
    if safety_stop.more is not None:
        out.print(
            localized(_("Next page"))
            + f": medmost safety-stops show {safety_stop.id} --after {safety_stop.more}"
        )
    command = f"medmost safety-stops release {safety_stop.id} --only {safety_stop.rows[0].id}"
    out.print(localized(_("To allow one change")) + f": {command}")


def held_changes_table(rows: list[HeldChange]) -> Table:
    """Return a table of the changes that a safety stop holds."""
    change_table = table("ID", translate("Data type"), translate("Record"), _("to"), translate("Action"))
    for row in rows:
        operation = OPERATION_LABELS[lang()][row.does] if row.does else "–"
        fields = ", ".join(field.title[lang()] for field in row.fields or ())
        released_label = f" ({translate('allowed', context='held change')})" if row.let_through else ""
        description = (f"{operation}: {fields}" if fields else operation) + released_label
        change_table.add_row(
            row.id, display_name(row.kind), row.key or "–", display_name(row.side), description
        )
    return change_table
