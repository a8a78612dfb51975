"""The `medmost clinics` commands."""

from typing import Annotated, Final

import typer
from rich.console import Group
from rich.padding import Padding
from rich.text import Text

from medmost.features.common.connection_texts import describe_waiting
from medmost.features.daily_work.clinics.presenters import (
    APPROVAL_EFFECT,
    describe_disconnection,
    describe_last_result,
    describe_state,
)
from medmost.features.daily_work.clinics.schemas import (
    ClinicActivity,
    ClinicConnection,
    ConnectClinics,
    ConnectionChange,
    ConnectionProposal,
    DisconnectClinics,
    ListClinicActivity,
    ListClinicConnections,
    ListConnectionProposals,
    RejectConnection,
)
from medmost.i18n.formatting import format_number
from medmost.terminal.execute import ask_in_terminal, fetch, run_and_print
from medmost.terminal.formatting import display_name, table, translate
from medmost.terminal.options import Config, Json, Kind
from medmost.terminal.output import lang, localized, out
from medmost.translation import Message
from medmost.translation import gettext as _

MIN_CLINIC_WIDTH: Final = 32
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
        connections = fetch(config, ListClinicConnections())
        print_others(connections[0])
        _print_proposals_for(connections, config)

    if context.invoked_subcommand is None:
        run_and_print(config, ListClinicActivity(search), json, print_with_others)


@clinics_app.command()
def connect(
    oids: Clinics,
    kind: Kind = None,
    proposal: Annotated[
        str | None, typer.Option(metavar="ID", help="approve only if the proposal has this ID")
    ] = None,
    config: Config = None,
    json: Json = False,
) -> None:
    """Connect clinics, and deliver the records that were not copied.

    The first run proposes the connection. It takes effect when a different user runs the same command.
    """

    def print_with_proposals(change: ConnectionChange) -> None:
        print_change(change)
        _print_proposals_for(change.clinics, config)

    request = ConnectClinics(oids, kind, seen=proposal)
    ask_in_terminal(config, request, json)
    run_and_print(config, request, json, print_with_proposals)


@clinics_app.command()
def reject(oids: Clinics, kind: Kind = None, config: Config = None, json: Json = False) -> None:
    """Reject or withdraw a proposal to connect clinics."""

    def print_rejection(change: ConnectionChange) -> None:
        print_change(change)
        out.print(translate("The proposal is rejected. No connection has changed."))

    run_and_print(config, RejectConnection(oids, kind), json, print_rejection)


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
        out.print(message.format(users=", ".join(sorted(proposers))))
    for warning in change.warnings:
        out.print(Message(warning["ru"], warning["en"]))


def _print_proposals_for(connections: list[ClinicConnection], config: Config) -> None:
    proposed = {clinic.oid for clinic in connections for state in clinic.kinds.values() if state.proposed_by}
    if not proposed:
        return
    for proposal in fetch(config, ListConnectionProposals()):
        if not proposed.isdisjoint(proposal.clinics):
            print_proposal(proposal)


def print_proposal(proposal: ConnectionProposal) -> None:
    kind = display_name(proposal.kind) if proposal.kind else translate("all data types")
    title = translate("{user} proposes to connect ({kind})").format(user=proposal.by, kind=kind)
    names = (name if name == oid else f"{name} ({oid})" for oid, name in proposal.clinics.items())
    counts = (
        f"{display_name(name)}: {describe_waiting(waiting, lang())}"
        for name, waiting in proposal.waiting.items()
    )
    out.print(f"\n{title}: {', '.join(names)}")
    out.print(_(t"Proposal ID: {proposal.id}"))
    if proposal.departments:
        out.print(f"{translate('Departments that are connected too')}: {proposal.departments}")
    out.print(f"{translate('Records waiting')} – {'; '.join(counts)}")
    out.print(APPROVAL_EFFECT.text(lang()))


def print_others(others: ClinicConnection) -> None:
    out.print(_(t"Other clinics (others): {_describe_entry(others)}"))


def _describe_entry(clinic: ClinicConnection) -> str:
    disconnected = [kind for kind, state in clinic.kinds.items() if not state.connected]
    return _describe(disconnected, [kind for kind, state in clinic.kinds.items() if state.proposed_by])


def _describe(disconnected_kinds: list[str], proposed_kinds: list[str]) -> str:
    state = _("connected")
    if disconnected_kinds:
        state = _("not connected: {kinds}").format(kinds=", ".join(map(display_name, disconnected_kinds)))
    return localized(_(t"{state}; awaits approval") if proposed_kinds else state)


def _describe_clinic(clinic: ClinicActivity) -> Group:
    """Return a clinic's name and OID, followed by its state on indented lines."""
    state = []
    if clinic.disconnected_kinds:
        state.append(_describe(clinic.disconnected_kinds, []))
        state.append(describe_disconnection(clinic, lang()))
        state.append(f"{translate('Records waiting')}: {describe_waiting(clinic.own_waiting, lang())}")
        if clinic.waiting != clinic.own_waiting:
            state[-1] += f" ({translate('with departments')}: {describe_waiting(clinic.waiting, lang())})"
    if not clinic.disconnected_kinds or clinic.state == "quiet":
        state.append(describe_state(clinic, lang()))
    if clinic.awaits_approval:
        state.append(localized(_("awaits approval")))
    title = clinic.oid if clinic.name == clinic.oid else f"{clinic.name}\n{clinic.oid}"
    return Group(Text(title), Padding.indent(Text("\n".join(filter(None, state))), 2))


def print_clinics(rows: list[ClinicActivity]) -> None:
    if not rows:
        out.print(_("No clinics found."))
        return
    headings = (
        _("Clinic"),
        _("Changes today"),
        _("In 7 days"),
        _("Last result"),
        _("In tasks"),
        _("Stop ID"),
    )
    grid = table(*map(localized, headings))
    # A wrapped OID could not be copied.
    grid.columns[0].width = max(MIN_CLINIC_WIDTH, *(len(clinic.oid) for clinic in rows))
    for clinic in rows:
        grid.add_row(
            _describe_clinic(clinic),
            format_number(clinic.changes_today, lang()),
            format_number(clinic.changes_in_7_days, lang()),
            describe_last_result(clinic, lang()),
            format_number(clinic.records_in_tasks, lang()),
            ", ".join(map(str, clinic.safety_stops)),
        )
    out.print(grid)
