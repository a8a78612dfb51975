"""The `medmost erase` command, which destroys a patient's data on request."""

from pathlib import Path
from typing import Annotated

import typer

from medmost.features.administration.erasure.schemas import ErasedPerson, ErasePerson
from medmost.features.administration.erasure.warnings import BOOKING_ENDS, wrong_copies_warning
from medmost.terminal.execute import ask_in_terminal, run_and_print
from medmost.terminal.options import Config, Json
from medmost.terminal.output import out
from medmost.translation import gettext as _


def erase(
    policy: Annotated[str, typer.Argument(help="current or previous policy number")],
    act: Annotated[Path, typer.Argument(help="file to write the erasure certificate to")],
    reason: Annotated[str, typer.Option("--reason", help="reason to include in the certificate")],
    config: Config = None,
    json: Json = False,
) -> None:
    """Permanently erase a patient's data.

    The command writes an erasure certificate with an extract from the audit log.
    """
    request = ErasePerson(policy=policy, file=str(act.resolve()), reason=reason)
    ask_in_terminal(config, request, json)
    run_and_print(config, request, json, show)


def show(erased: ErasedPerson) -> None:
    out.print(_(t"Data erased. Certificate: {erased.act}"))
    day = erased.clear_from
    before = erased.destroy_copies_before
    out.print(_(t"From {day}, no backup will contain the data"))
    if before:
        out.print(
            _(t"Backups made before {before} are an exception: destroy them or their encryption key"),
            style="bold",
        )
    out.print(BOOKING_ENDS)
    if erased.wrong_copies:
        out.print(wrong_copies_warning(erased.wrong_copies), style="bold")
    if erased.remaining_cards:
        message = _(
            "Policies with the same SNILS remain, because they are held or have other details: pairs {ids}. "
            "If one is this patient's, run the command again with its number"
        )
        out.print(message.format(ids=", ".join(map(str, erased.remaining_cards))), style="bold")
