"""The `medmost clinics` commands."""

from __future__ import annotations

from typing import Annotated

import typer

from medmost.features.clinics.presenters import describe_last_result, describe_state
from medmost.features.clinics.schemas import (
    ClinicActivity,
    ClinicConnection,
    ConnectClinics,
    ConnectionChange,
    DisconnectClinics,
    ListClinicActivity,
    ListClinicConnections,
)
from medmost.i18n.formatting import format_number
from medmost.terminal.execute import fetch, run_and_print
from medmost.terminal.formatting import display_name, table
from medmost.terminal.options import Config, Json, Kind
from medmost.terminal.output import lang, localized, out, print_localized
from medmost.translation import Message
from medmost.translation import gettext as _

clinics_app = typer.Typer(
    invoke_without_command=True, help="Show which clinics are sending, quiet or have problems."
)
Clinics = Annotated[
    list[str],
    typer.Argument(metavar="OID…", help="OIDs of clinics, or others for all clinics without their own entry"),
]


@clinics_app.callback()
def clinics(
    context: typer.Context,
    search: Annotated[str | None, typer.Option(help="a part of the clinic's name, or its OID")] = None,
    config: Config = None,
    json: Json = False,
) -> None:
    def print_with_others(rows: list[ClinicActivity]) -> None:
        print_clinics(rows)
        print_others(fetch(config, ListClinicConnections())[0])

    if context.invoked_subcommand is None:
        run_and_print(config, ListClinicActivity(search), json, print_with_others)


@clinics_app.command()
def connect(oids: Clinics, kind: Kind = None, config: Config = None, json: Json = False) -> None:
    """Connect clinics, and deliver the records that were not copied.

    The first run proposes the connection. It takes effect when a different user runs the same command.
    """
    run_and_print(config, ConnectClinics(oids, kind), json, print_change)


@clinics_app.command()
def disconnect(oids: Clinics, kind: Kind = None, config: Config = None, json: Json = False) -> None:
    """Disconnect clinics immediately, so that their records get no first copy at Gosuslugi.

    Existing copies stay current, and citizens' bookings are delivered.
    """
    run_and_print(config, DisconnectClinics(oids, kind), json, print_change)


def print_change(change: ConnectionChange) -> None:
    grid = table(*map(localized, (_("Clinic"), _("Clinic OID"), _("Connection"))))
    proposers: set[str] = set()
    for clinic in change.clinics:
        name = localized(_("Other clinics")) if clinic.oid == "others" else clinic.name
        grid.add_row(name, clinic.oid, _describe_entry(clinic))
        proposers.update(state.proposed_by for state in clinic.kinds.values() if state.proposed_by)
    out.print(grid)
    if proposers:
        message = _("Proposed by {users}. To approve, a different user must run medmost clinics connect.")
        print_localized(message.format(users=", ".join(sorted(proposers))))
    for warning in change.warnings:
        print_localized(Message(warning["ru"], warning["en"]))


def print_others(others: ClinicConnection) -> None:
    print_localized(_("Other clinics (others): {state}").format(state=_describe_entry(others)))


def _describe_entry(clinic: ClinicConnection) -> str:
    disconnected = [kind for kind, state in clinic.kinds.items() if not state.connected]
    return _describe(disconnected, [kind for kind, state in clinic.kinds.items() if state.proposed_by])


def _describe(disconnected_kinds: list[str], proposed_kinds: list[str]) -> str:
    state = _("connected")
    if disconnected_kinds:
        state = _("not connected: {kinds}").format(kinds=", ".join(map(display_name, disconnected_kinds)))
    return localized(_("{state}; awaits approval").format(state=state) if proposed_kinds else state)


def print_clinics(rows: list[ClinicActivity]) -> None:
    if not rows:
        print_localized(_("No clinics found."))
        return
    headings = (
        _("Clinic"),
        _("State"),
        _("Connection"),
        _("Changes today"),
        _("In 7 days"),
        _("Last result"),
        _("In tasks"),
        _("Stop ID"),
    )
    grid = table(*map(localized, headings))
    for clinic in rows:
        grid.add_row(
            clinic.name,
            describe_state(clinic, lang()),
            _describe(clinic.disconnected_kinds, clinic.proposed_kinds),
            format_number(clinic.changes_today, lang()),
            format_number(clinic.changes_in_7_days, lang()),
            describe_last_result(clinic, lang()),
            format_number(clinic.records_in_tasks, lang()),
            ", ".join(map(str, clinic.safety_stops)),
        )
    out.print(grid)
