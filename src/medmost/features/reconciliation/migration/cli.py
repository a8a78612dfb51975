"""The `medmost migrate` command and its output."""

import os
from pathlib import Path
from typing import Annotated

import typer

from medmost.features.daily_work.status.cli import print_synced
from medmost.features.reconciliation.audit.report_text import LABELS
from medmost.features.reconciliation.migration.schemas import Migrate, MigrationResult, PlannedMigration
from medmost.terminal.execute import finish, perform
from medmost.terminal.formatting import at, display_name, table
from medmost.terminal.options import Config, Json, Kind
from medmost.terminal.output import err, lang, localized, out
from medmost.terminal.responses import typed
from medmost.translation import gettext as _


def migrate(
    *,
    config: Config = None,
    kind: Kind = None,
    dry_run: Annotated[
        bool, typer.Option("--dry-run", help="print the plan without writing anything")
    ] = False,
    resume: Annotated[bool, typer.Option("--resume", help="resume an interrupted migration")] = False,  # noqa: ARG001  # resuming is automatic
    report: Annotated[
        Path | None, typer.Option("--report", help="write the plan to an .html, .xlsx or .json file")
    ] = None,
    per_minute: Annotated[
        int | None,
        typer.Option(
            "--per-minute",
            min=1,
            help="maximum number of requests per minute; ignored if the service is running",
        ),
    ] = None,
    json: Json = False,
) -> None:
    """Run the initial synchronization of all records.

    An interrupted migration resumes automatically. Exit with 1 if differences remain or errors occur.
    """
    if report is not None and not dry_run:
        raise typer.BadParameter(localized(_("--report requires --dry-run")))
    if per_minute is not None:
        for system in ("GOSUSLUGI", "EMIAS"):
            os.environ[f"MEDMOST_SYSTEMS__{system}__PER_MINUTE"] = str(per_minute)
    target = str(report.resolve()) if report else None
    request = Migrate(kind=kind, dry_run=dry_run, report=target, lang=lang())
    render = typed(PlannedMigration, print_plan) if dry_run else typed(MigrationResult, print_migration)
    on_connect = None if per_minute is None else _warn_about_ignored_limit
    finish(perform(config, request, on_connect=on_connect), json, render)


def _warn_about_ignored_limit() -> None:
    message = _(
        "--per-minute is ignored because the service is running. Its limits are the settings "
        "systems.gosuslugi.per_minute and systems.emias.per_minute"
    )
    err.print(message, style="yellow")


def print_migration(result: MigrationResult) -> None:
    """Print the status after a migration, the backup path, the audit result and how to sign it off."""
    print_synced(result)
    if result.backup:
        out.print(_(t"Copy of the database at the start of this run: {result.backup}"))
    if not result.writes_enabled:
        out.print(
            _(
                "The records were only read and matched, because their stages do not allow writes. "
                "See medmost stage show, then run the migration again"
            ),
            style="yellow",
        )
        return
    if result.recent_at:
        out.print(_(t"The last 90 days were complete at {at(result.recent_at)}"))
    elif result.status.unsigned:
        message = _("The last 90 days are not complete. The service sends each document when it is signed")
        out.print(message, style="yellow")
    compared = result.compared
    if not compared:
        out.print(_("Audit skipped: no data type is in stage full yet"))
    elif compared.healthy:
        out.print(_("Audit: no new differences"))
    elif not compared.findings and any(
        "registry_unavailable" in counts for counts in compared.kinds.values()
    ):
        out.print(LABELS["registry_unavailable"])
    else:
        out.print(_("Audit: differences found, see medmost audit"))
    run = result.run
    out.print(_(t"To sign off the result: medmost runs sign migration {run}"))


def print_plan(result: PlannedMigration) -> None:
    """Print a migration plan, with one row for each kind, outcome and target system."""
    from medmost.features.reconciliation.migration.report import LABELS

    rows = table(*(localized(LABELS[name]) for name in ("kind", "what", "side", "count")))
    for group in result.groups:
        side = localized(LABELS[group.side]) if group.side else ""
        rows.add_row(display_name(group.kind), localized(LABELS[group.what]), side, str(group.count))
    out.print(rows)
    for source, code in result.errors.items():
        out.print(f"{', '.join(map(display_name, source.split()))}: {code}", style="red")
    for warning in result.warnings:
        out.print(f"! {warning[lang()]}", style="yellow")
    write_count = result.planned
    out.print(_(t"Records to send: {write_count}. Nothing was written"))
