"""The `medmost notifications` commands."""

import typer
from rich.text import Text

from medmost.features.daily_work.notifications.schemas import (
    AcknowledgeTroubles,
    Alert,
    ListTroubles,
    SendTestNotices,
    Taken,
)
from medmost.i18n.choices import EVENT_LABELS
from medmost.terminal.execute import run_and_confirm, run_and_print
from medmost.terminal.formatting import at, display_name, table, translate
from medmost.terminal.options import Config, Json
from medmost.terminal.output import lang, localized, out
from medmost.translation import gettext as _

app = typer.Typer()


@app.command("test")
def send_test(config: Config = None, json: Json = False) -> None:
    """Send a test notification to every recipient.

    Exit with 1 if a delivery fails or there are no recipients.
    """
    run_and_print(config, SendTestNotices(), json, print_test_results)


@app.command("list")
def list_(config: Config = None, json: Json = False) -> None:
    """List open incidents.

    Exit with 1 if any is unacknowledged.
    """
    run_and_print(config, ListTroubles(), json, print_incidents)


@app.command("ack")
def ack(config: Config = None, json: Json = False) -> None:
    """Acknowledge open incidents, which stops escalation to the next recipient."""
    run_and_confirm(config, AcknowledgeTroubles(), json)


def print_test_results(rows: list[Taken]) -> None:
    """Print whether each address accepted the test notification."""
    if not rows:
        out.print(_("No recipients: set contacts.people in medmost.toml"))
    for row in rows:
        outcome = (localized(_("delivered")), "") if row.taken else (localized(_("not delivered")), "red")
        out.print(
            Text.assemble(
                f"{row.name}  {row.channel}  ", outcome, f": {row.reason[lang()]}" if row.reason else ""
            )
        )


def print_incidents(rows: list[Alert]) -> None:
    """Print the open incidents as a table."""
    if not rows:
        out.print(_("No open incidents"))
        return
    incident_table = table(_("since"), _("event"), _("where"), translate("State"))
    for row in rows:
        event = EVENT_LABELS[lang()].get(row.subject or row.event, row.event)
        location = " · ".join(display_name(name) for name in (row.system, row.kind) if name)
        state = localized(_("acknowledged")) if row.acknowledged else localized(_("unacknowledged"))
        incident_table.add_row(at(row.since), f"{event} {row.code}".strip(), location, state)
    out.print(incident_table)
