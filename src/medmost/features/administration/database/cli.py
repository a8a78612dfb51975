"""The `medmost database` commands, which operate on the entire state database."""

import os
from collections.abc import Callable
from contextlib import closing
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

import typer
from rich.table import Table

from medmost.domain.errors import Fatal
from medmost.features.administration.database.schemas import Backup
from medmost.terminal.config import load_command_config
from medmost.terminal.execute import finish, perform
from medmost.terminal.options import Config, Json
from medmost.terminal.output import err, localized, out
from medmost.terminal.progress import show_progress
from medmost.translation import gettext as _
from medmost.translation import pgettext

if TYPE_CHECKING:
    from medmost.config import Config as Settings
    from medmost.features.administration.database.restore import RestoreResult
    from medmost.store.sizes import Accuracy
    from medmost.store.transaction import Transaction


TITLES = {
    "journal": _("audit log"),
    "decided_reports": _("decided citizen reports"),
    "decided_conflicts": _("resolved conflicts"),
    "ended_proposals": _("completed bulk operations"),
    "judged_values": _("values of reviewed comparisons"),
    "registered_documents": _("files of registered documents"),
    "other_documents": _("files of rejected or unconfirmed documents"),
    "webhook_ids": _("IDs of received webhooks"),
    "link_attempts": _("failed attempts to link a policy"),
    "troubles": _("incidents for the shift report"),
    "bookings": _("bookings from Gosuslugi"),
    "ended_records": _("expired records"),
}
"""Russian and English titles of the retention classes in `store.retention`."""

app = typer.Typer()


@app.command("move")
def move(
    to: Annotated[str, typer.Argument(help="URL such as postgresql://USER@HOST/DATABASE")],
    config: Config = None,
    json: Json = False,
) -> None:
    """Copy the SQLite database to an empty PostgreSQL database."""
    moved = _move(load_command_config(config), to)
    if json:
        finish((0, {"rows": moved}), json)
    out.print(_(t"{moved} rows moved; now set state.url"))


def _move(config: Settings, to: str) -> int:
    from medmost.config.urls import is_postgresql
    from medmost.features.administration.database.to_postgresql import copy_to_postgresql
    from medmost.store.backends.sqlite_lock import StateLock

    if config.state.on_server or not config.state.path.exists():
        raise Fatal("MM-CLI-STATE", _("there is no SQLite state database to move"))
    if not is_postgresql(to):
        raise Fatal(
            "MM-CLI-STATE",
            _(
                "the target must be a URL like postgresql://USER@HOST/DATABASE; the password is taken from "
                "state.password"
            ),
        )
    lock = StateLock(config.state.path)
    lock.acquire()
    try:
        with show_progress("move"):
            moved = copy_to_postgresql(config.state.path, to, config.state.password or None, err.print)
    finally:
        lock.release()
    return sum(moved.values())


@app.command("restored")
def restored(config: Config = None, json: Json = False) -> None:
    """Run after pg_restore: make polling read the lost period again, and prevent reuse of pair IDs."""
    import asyncio

    asyncio.run(_restored(load_command_config(config)))
    if json:
        finish((0, {"ready": True}), json)
    out.print(
        _(
            "Run this command on every medmost host before any worker starts, because each host has its own "
            "withdrawal log. If a log is lost, repeat its withdrawals and erasures: medmost link revoke, "
            "medmost erase"
        )
    )
    out.print(_("Next: repeat the lost restrictions, start the service and run medmost sync"))


async def _restored(config: Settings) -> None:
    from medmost.app import open_state
    from medmost.features.administration.database.restore import make_ready

    if not config.state.on_server:
        raise Fatal("MM-CLI-STATE", _("use medmost restore to restore an SQLite database"))
    database = await open_state(config)
    try:
        await database.write(lambda tx: make_ready(tx, config, None, database.server_identity))
    finally:
        await database.close()


@app.command("size")
def size(json: Json = False, config: Config = None) -> None:
    """Show the size of each database table, to help choose retention periods (keep.*)."""
    import asyncio

    import msgspec

    from medmost.store.sizes import sizes

    found = asyncio.run(_query(load_command_config(config), sizes))
    if json:
        out.print_json(msgspec.json.encode(found).decode())
        return
    table = Table("", localized(_("rows")), localized(_("MB")), box=None)
    for name, table_size in found.items():
        table.add_row(
            name, _format_rows(table_size.rows, table_size.accuracy), f"{table_size.bytes / 1e6:.1f}"
        )
    out.print(table)
    _explain_rows({table_size.accuracy for table_size in found.values()})


def _format_rows(rows: int, accuracy: Accuracy = "exact") -> str:
    number = f"{rows:,}".replace(",", " ")
    return {"exact": number, "estimated": f"~{number}", "unknown": "?"}[accuracy]


def _explain_rows(accuracies: set[Accuracy]) -> None:
    if "estimated" in accuracies:
        out.print(_("~ is an estimate by PostgreSQL."))
    if "unknown" in accuracies:
        out.print(_("? means that PostgreSQL has no statistics for the table. Run ANALYZE."))


@app.command("retention")
def retention(json: Json = False, config: Config = None) -> None:
    """Show each data class's retention period, its size and what the next cleanup will delete. The command
    deletes nothing.
    """
    import asyncio
    import time
    from functools import partial

    import msgspec

    from medmost.store.retention import review

    settings = load_command_config(config)
    found = asyncio.run(
        _query(settings, partial(review, days=msgspec.to_builtins(settings.keep), now=time.time()))
    )
    if json:
        out.print_json(msgspec.json.encode(found).decode())
        return
    headers = (
        localized(_("days")),
        localized(_("rows")),
        localized(_("MB")),
        localized(_("to delete")),
        localized(_("setting")),
    )
    table = Table("", *headers, box=None)
    for entry in found:
        days = str(entry.days) if entry.setting or entry.days else localized(_("per record"))
        rows, over = _format_rows(entry.rows, entry.accuracy), _format_rows(entry.over)
        setting = f"keep.{entry.setting}" if entry.setting else "–"
        table.add_row(localized(TITLES[entry.name]), days, rows, f"{entry.bytes / 1e6:.1f}", over, setting)
    out.print(table)
    _explain_rows({entry.accuracy for entry in found})


async def _query[T](config: Settings, query: Callable[[Transaction], T]) -> T:
    """Run a read-only query on the state database. This is safe while medmost is running."""
    import sqlite3

    if config.state.on_server:
        from medmost.app import open_state

        database = await open_state(config)
        try:
            return await database.read(query)
        finally:
            await database.close()
    if not config.state.path.exists():
        raise Fatal("MM-CLI-STATE", _("the state database does not exist yet"))
    with closing(sqlite3.connect(f"{config.state.path.absolute().as_uri()}?mode=ro", uri=True)) as file:
        return query(file)


def back_up_state(folder: Path | None, file: Path, as_json: bool) -> None:
    """Write the backup from this process, because a sandboxed service sees a different file system."""
    from medmost.store.backends.sqlite_backup import back_up
    from medmost.store.backends.sqlite_errors import pg_dump_required
    from medmost.terminal.results import print_confirmation

    config = load_command_config(folder)
    target = file.resolve()
    if config.state.on_server:
        raise pg_dump_required()
    if config.state.path.exists():
        with show_progress("backup") as progress:
            back_up(config.state.path, target, progress)
    else:  # the database has not been created yet, or only the running service can see it
        before = target.stat() if target.exists() else None
        perform(folder, Backup(file=str(target)))
        if not target.exists() or (before is not None and os.path.samestat(before, target.stat())):
            raise Fatal(
                "MM-STATE-BACKUP",
                _(
                    t"this command cannot see the database {config.state.path}, and the service wrote the "
                    t"backup to its private file system: run the command with the service's state.url and "
                    t"environment"
                ),
            )
    finish((0, {"file": str(target)}), as_json, at_terminal=print_confirmation)


def restore_summary(result: RestoreResult) -> dict[str, Any]:
    """Return the previous database's path, the number of withdrawals copied and the lost decisions."""
    import msgspec

    return {
        "previous_database": str(result.previous) if result.previous else None,
        "withdrawals": result.revoked,
        "lost_decisions": msgspec.to_builtins(result.lost),
    }


def print_restored(result: dict[str, Any]) -> None:
    withdrawals = result["withdrawals"]
    previous = result["previous_database"] or localized(pgettext("state", "none"))
    out.print(_(t"Restored. Previous database: {previous}"))
    if withdrawals is None:
        out.print(
            _(
                "The previous database cannot be read. Before you start medmost, revoke the consents that "
                "were withdrawn after the backup: medmost link list, medmost link revoke"
            )
        )
    elif withdrawals:
        out.print(_(t"Consent withdrawals preserved: {withdrawals}"))
    _print_lost_decisions(result["lost_decisions"])
    out.print(_("Next: repeat the lost restrictions, start the service and run medmost sync"))


def _print_lost_decisions(lost: dict[str, Any] | None) -> None:
    if lost is None:
        out.print(
            _("The lost decisions are unknown. Check the stages, pauses, clinics, links and users yourself.")
        )
        return
    for heading, commands in (
        (_("Before you start the service, repeat these restrictions:"), lost["before_start"]),
        (_("After medmost sync, repeat these decisions with the usual approvals:"), lost["after_sync"]),
    ):
        if commands:
            out.print(heading)
            out.print("\n".join(f"  {command}" for command in commands))
    if lost["links"] or lost["users"]:
        message = _("Added or changed after the backup: links: {links}, users: {users}")
        out.print(message.format(links=lost["links"], users=lost["users"]))
