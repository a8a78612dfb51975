"""The `medmost journal` commands, which export the journal and verify its integrity."""

import sys
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import orjson
import typer

from medmost.domain.errors import Fatal
from medmost.features.administration.exports.schemas import Export
from medmost.features.administration.journal.schemas import (
    ExportedJournal,
    ShowJournalKey,
    Verified,
    VerifyJournal,
    WriteJournal,
)
from medmost.terminal.execute import actor, exit_for_error, fetch, finish, perform, run_and_print
from medmost.terminal.formatting import at
from medmost.terminal.options import Config, Json
from medmost.terminal.output import lang, out
from medmost.terminal.progress import show_progress
from medmost.translation import gettext as _

if TYPE_CHECKING:
    from medmost.crypto.signing_key import PublicKey
    from medmost.features.administration.journal.export import VerificationResult

app = typer.Typer()


@app.command("verify")
def verify(
    files: Annotated[
        list[Path] | None,
        typer.Argument(
            metavar="FILE",
            help="log exports and checkpoint files (default: this installation's audit log)",
        ),
    ] = None,
    *,
    keys: Annotated[
        list[Path] | None,
        typer.Option("--key", help="public key in PEM format; repeat for previous keys"),
    ] = None,
    authority: Annotated[
        Path | None,
        typer.Option("--authority", help="certificate of the timestamp service or its CA, in PEM format"),
    ] = None,
    digests: Annotated[
        list[str] | None, typer.Option("--digest", help="checkpoint digest from a notification")
    ] = None,
    config: Config = None,
    json: Json = False,
) -> None:
    """Verify the integrity of the audit log.

    Verifying files needs no configuration or database. Exit with 1 if an entry was changed, removed or
    inserted.
    """
    if not files:
        run_and_print(config, VerifyJournal(), json, at_terminal=show_faults)
        return
    import msgspec

    from medmost.features.administration.journal.export import verify_files

    with show_progress("journal.verify"):
        proof = verify_files(files, [_read_key(path) for path in keys or ()], authority, digests or ())
    finish(
        (1 if proof.broken else 0, msgspec.to_builtins(proof)), json, at_terminal=lambda _: show_proof(proof)
    )


def _read_key(path: Path) -> PublicKey:
    from medmost.crypto.signing_key import read_public

    try:
        return read_public(path.read_bytes())
    except ValueError as error:
        raise Fatal(
            "MM-CLI-KEY", _(t"{path} is not a journal public key; run `medmost journal key` to print the key")
        ) from error


@app.command("export")
def export(
    *,
    config: Config = None,
    act: Annotated[
        str | None, typer.Option("--act", help="only these actions: stage.set, migration.begin …")
    ] = None,
    who: Annotated[str | None, typer.Option("--actor", help="only this user's actions")] = None,
    way: Annotated[
        str | None, typer.Option("--way", help="only this trace (the ID is in the record's history)")
    ] = None,
    to: Annotated[
        Path | None,
        typer.Option(
            "--to", help="write the entire log and its checkpoints to a file that a third party can verify"
        ),
    ] = None,
    month: Annotated[
        str,
        typer.Option("--month", metavar="YYYY-MM", help="with --to: write an archive of one month (in UTC)"),
    ] = "",
    json: Json = False,
) -> None:
    """Export the audit log as JSON Lines, newest first.

    It never contains keys or values of patient records.
    """
    if month and to is None:
        raise exit_for_error(Fatal("MM-CLI-EXPORT", _("--month requires --to")))
    if to is not None:
        if act or who or way:
            raise exit_for_error(
                Fatal("MM-CLI-EXPORT", _("--to exports the entire journal and cannot be filtered"))
            )
        run_and_print(config, WriteJournal(file=str(to.resolve()), month=month), json, show_file)
    result = fetch(config, Export(what="journal", act=act, actor=who, way=way, by=actor()))
    for row in result.rows:
        entry = dict(zip(result.columns, row, strict=True))
        sys.stdout.buffer.write(orjson.dumps(entry | orjson.loads(entry.pop("more"))) + b"\n")


@app.command("key")
def key(config: Config = None, json: Json = False) -> None:
    """Print the public key that verifies the audit log's checkpoints."""
    code, pem = perform(config, ShowJournalKey())
    finish((code, {"public_key": pem}), json, lambda _: out.print(pem, end=""))


# ---------------------------------------------------------------- output
def show_file(result: ExportedJournal) -> None:
    count = result.entries
    file = result.file
    out.print(_(t"{count} entries in {file}"))


def show_faults(result: Verified | VerificationResult) -> None:
    faults = result.broken if lang() == "en" else result.broken_ru
    if not faults:
        out.print(_("The audit log has not been altered"))
    for fault in faults:
        out.print(_(t"The audit log has been altered: {fault}"), style="red")


def show_proof(proof: VerificationResult) -> None:
    show_faults(proof)
    count = proof.entries
    out.print(_(t"Entries: {count}"))
    if proof.until:
        until = at(proof.until)
        out.print(_(t"Last checkpoint: {until}"))
    if count := proof.deleted:
        days = proof.keep_days
        out.print(_(t"Deleted after the retention period ({days} days): {count}"))
    if count := proof.stamps:
        since = at(proof.stamped_since)
        out.print(_(t"Timestamps: {count}, starting {since}"))
    if count := proof.unchecked_stamps:
        out.print(_(t"Timestamps not verified: {count}; specify --authority"))
