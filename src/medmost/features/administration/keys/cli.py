"""The `medmost key` commands, which manage the encryption keys of the state database."""

from typing import Annotated

import typer

from medmost.features.administration.keys.schemas import CreatePatientKeys, RotatedKey, RotateKey
from medmost.terminal.execute import run_and_print
from medmost.terminal.options import Config, Json
from medmost.terminal.output import out
from medmost.translation import gettext as _

app = typer.Typer()


@app.command("rotate")
def rotate(
    to: Annotated[
        str | None,
        typer.Option(
            "--to",
            metavar="REF",
            help="new key: file:…, env:…, command:…, vault:… or pkcs11:… (default: replace the key file)",
        ),
    ] = None,
    config: Config = None,
    json: Json = False,
) -> None:
    """Rotate the key without stopping medmost. If interrupted, run it again to continue."""
    run_and_print(config, RotateKey(to=to), json, print_rotation)


@app.command("people")
def people(config: Config = None, json: Json = False) -> None:
    """Create the patient key file for a PostgreSQL database. Stop all other processes first."""
    run_and_print(config, CreatePatientKeys(), json, print_patient_key_file)


def print_patient_key_file(result: dict[str, str | None]) -> None:
    if result["file"]:
        out.print(_(t"Patient key file: {result['file']}"))
    else:
        out.print(_("The file was not created because the directory is not writable"))


def print_rotation(rotated: RotatedKey) -> None:
    if not rotated.done:
        out.print(_("Another process rotated the key in the meantime"))
        return
    count = rotated.bodies
    out.print(_(t"Key rotated; records re-encrypted: {count}"))
    if rotated.set:
        line = f'state.key = "{rotated.set}"'
        out.print(
            _(t"Set {line} in medmost.toml and restart medmost. Until then, the previous key also works")
        )
    if rotated.former_key:
        previous_key = rotated.former_key
        out.print(
            _(
                t"Previous key: {previous_key}. It decrypts the existing database backups: store it with "
                t"them or destroy it"
            )
        )
