"""The `medmost failed-deliveries` commands: list, retry and drop failed deliveries."""

from typing import Annotated

import typer

from medmost.features.records.failed_deliveries.schemas import (
    DropFailedDeliveries,
    FailedDelivery,
    ListFailedDeliveries,
    RetryFailedDeliveries,
)
from medmost.i18n.formatting import delivery_reason
from medmost.terminal.execute import ask_in_terminal, run_and_confirm, run_and_print
from medmost.terminal.formatting import at, display_name, table, translate
from medmost.terminal.options import Clinic, Config, Json, Kind, Limit, Older, Values
from medmost.terminal.output import lang, localized, out
from medmost.translation import gettext as _


def print_failed_deliveries(rows: list[FailedDelivery]) -> None:
    """Print a table of failed deliveries."""
    if not rows:
        out.print(_("No failed deliveries"))
        return
    delivery_table = table("ID", translate("Record"), _("to"), _("since"), translate("Reason"))
    for row in rows:
        reason = localized(
            _("{reason}, {attempts} attempts").format(
                reason=delivery_reason(row.reason, lang()), attempts=row.attempts
            )
        )
        if row.response:
            reason += f"; {row.response}"
        key = f"{row.kind_title[lang()]} {row.key or ''}".strip()
        delivery_table.add_row(row.id, key, display_name(row.side), at(row.since), reason)
    out.print(delivery_table)
    out.print(
        _("To retry: medmost failed-deliveries retry ID; to discard: medmost failed-deliveries drop ID")
    )


failed_deliveries_app = typer.Typer(no_args_is_help=True, help="Manage changes not delivered within 72 hours")


@failed_deliveries_app.command("list")
def failed_list(
    *,
    config: Config = None,
    json: Json = False,
    kind: Kind = None,
    clinic: Clinic = None,
    older: Older = None,
    limit: Limit = None,
    values: Values = False,
) -> None:
    """List the changes that were not delivered within 72 hours.

    Exit with 0 even if there are some.
    """
    request = ListFailedDeliveries(kind=kind, clinic=clinic, older=older, limit=limit, values=values)
    run_and_print(config, request, json, at_terminal=print_failed_deliveries)


@failed_deliveries_app.command("retry")
def failed_retry(
    ids: Annotated[list[str], typer.Argument(help="IDs from failed-deliveries list")],
    config: Config = None,
    json: Json = False,
) -> None:
    """Retry failed deliveries."""
    run_and_confirm(config, RetryFailedDeliveries(ids=ids), json)


@failed_deliveries_app.command("drop")
def failed_drop(
    ids: Annotated[list[str], typer.Argument(help="IDs from failed-deliveries list")],
    config: Config = None,
    json: Json = False,
) -> None:
    """Discard failed deliveries.

    A copy that they would have corrected is withdrawn.
    """
    request = DropFailedDeliveries(ids=ids)
    ask_in_terminal(config, request, json)
    run_and_confirm(config, request, json)
