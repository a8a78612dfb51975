"""The `medmost patient` command."""

from typing import Annotated

import typer

from medmost.domain.errors import Fatal
from medmost.domain.values.pair_ids import format_pair_id
from medmost.features.citizens.links.choices import LINK_STATE_LABELS
from medmost.features.daily_work.patients.choices import VISIBLE_LABELS
from medmost.features.daily_work.patients.schemas import (
    Explanation,
    FindPatients,
    Patient,
    ReadPatient,
    ShowPatient,
)
from medmost.terminal.execute import exit_for_error, fetch, run_and_print
from medmost.terminal.formatting import at, display_name, table, translate
from medmost.terminal.options import Config, Json
from medmost.terminal.output import lang, out
from medmost.translation import gettext as _

app = typer.Typer(no_args_is_help=True)


@app.command("show")
def patient_show(
    number: Annotated[
        str, typer.Argument(help="policy number, SNILS, account, document number or record ID")
    ],
    config: Config = None,
    json: Json = False,
    *,
    values: Annotated[bool, typer.Option("--values", help="show values (personal data!)")] = False,
    read: Annotated[
        bool, typer.Option("--read", help="first read the records that have not been polled")
    ] = False,
    after: Annotated[int | None, typer.Option(min=0, help="continue after this record")] = None,
) -> None:
    """Show a patient's link, and whether the citizen sees each record."""
    if read:
        fetch(config, ReadPatient())
    found = fetch(config, FindPatients(number))
    if len(found) != 1:
        message = _("{count} patients match; use a record ID from medmost records show, or try --read")
        raise exit_for_error(Fatal("MM-CLI-SEARCH", message.format(count=len(found))))
    run_and_print(config, ShowPatient(found[0], after, values), json, print_patient)


def print_patient(patient: Patient) -> None:
    numbers = ", ".join(period.number for period in patient.numbers if period.number)
    out.print(f"{patient.name or translate('Patient')}: {numbers}", style="bold")
    for link in patient.links:
        period = f"{at(link.created_at)} – {at(link.ended_at) if link.ended_at else '…'}"
        reason = f" ({link.reason[lang()]})" if link.reason else ""
        out.print(f"  {link.account}, {period}: {LINK_STATE_LABELS[lang()][link.state]}{reason}")
    if patient.obstacle:
        out.print(_describe(patient.obstacle), style="red")
    rows = table("ID", translate("Record"), display_name("gosuslugi"), translate("Reason"))
    for item in patient.records:
        name = f"{item.title or item.record.kind_title[lang()]} {item.date[:10] or item.record.key}"
        rows.add_row(
            format_pair_id(item.record.pair),
            f"{name} ({translate('matches the search')})" if item.record.pair == patient.pair else name,
            VISIBLE_LABELS[lang()][item.visible],
            _describe(item.cause) if item.cause and item.cause != patient.obstacle else "",
        )
    out.print(rows)
    if patient.more:
        out.print(_(t"More records: --after {patient.more}"))


def _describe(cause: Explanation) -> str:
    since = f" ({at(cause.since)})" if cause.since else ""
    return f"{cause.text[lang()]}{since}. {cause.advice[lang()]}"
