"""The `medmost clinics` command."""

from __future__ import annotations

from typing import Annotated

import typer

from medmost.features.clinics.presenters import describe_last_result, describe_state
from medmost.features.clinics.schemas import ClinicActivity, ListClinicActivity
from medmost.i18n.formatting import format_number
from medmost.terminal.execute import run_and_print
from medmost.terminal.formatting import table
from medmost.terminal.options import Config, Json
from medmost.terminal.output import lang, localized, out, print_localized
from medmost.translation import gettext as _


def clinics(
    search: Annotated[str | None, typer.Option(help="a part of the clinic's name, or its OID")] = None,
    config: Config = None,
    json: Json = False,
) -> None:
    """Show which clinics are sending, quiet or have problems."""
    run_and_print(config, ListClinicActivity(search), json, print_clinics)


def print_clinics(rows: list[ClinicActivity]) -> None:
    if not rows:
        print_localized(_("No clinics found."))
        return
    headings = (
        _("Clinic"),
        _("State"),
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
            format_number(clinic.changes_today, lang()),
            format_number(clinic.changes_in_7_days, lang()),
            describe_last_result(clinic, lang()),
            format_number(clinic.records_in_tasks, lang()),
            ", ".join(map(str, clinic.safety_stops)),
        )
    out.print(grid)
