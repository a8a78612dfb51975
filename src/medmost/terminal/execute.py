"""Runs an operation where the state is: in the process that holds it, or here under the state's lock."""

from __future__ import annotations

import os
import sys
from collections.abc import Callable
from pathlib import Path
from typing import TYPE_CHECKING, Any

import typer

from medmost.domain.errors import MedmostError
from medmost.operations.progress import Progress
from medmost.terminal.config import configured
from medmost.terminal.output import as_json, bars, complain, err, say

if TYPE_CHECKING:
    from medmost.config import Config
    from medmost.operations.base import Request

PREPARES_CHANNELS = ("stage.show", "stage.set", "channel.forget", "dictionaries.load")
"""Operations that work while a kind's records are still paired through a former channel."""


def perform(folder: Path | None, request: Request[Any]) -> tuple[int, Any]:
    """Returns the exit code, and the answer as JSON has it.

    Ends the program with 2 for wrong use or configuration, 1 for other trouble.
    """
    import msgspec

    from medmost.operations.base import Act
    from medmost.terminal.control_client import ask as ask_running

    if isinstance(request, Act):
        request.actor = actor()
    args = msgspec.to_builtins(request)
    try:
        config = configured(folder)
        with bars() as progress:
            answer = ask_running(config.folder, request.operation, args, progress)
            if answer is not None:
                return answer
            import asyncio  # slow to load, and only who holds the state itself needs it

            return asyncio.run(_perform(config, request.operation, args, progress))
    except MedmostError as error:
        raise ended_by(error) from error


def ask(
    folder: Path | None,
    request: Request[Any],
    json: bool,
    shown: Callable[[Any], None] | None = None,
    *,
    at_terminal: Callable[[Any], None] | None = None,
) -> None:
    """Performs a request, shows the answer as `finish` does, and ends the program."""
    limit = getattr(request, "limit", None)
    finish(perform(folder, request), json, shown, at_terminal=at_terminal, limit=limit)


def act(folder: Path | None, request: Request[Any], json: bool) -> None:
    """Performs a request that changes something, says what was done, and ends the program."""
    from medmost.terminal.results import done

    ask(folder, request, json, at_terminal=done)


def finish(
    answer: tuple[int, Any],
    json: bool,
    shown: Callable[[Any], None] | None = None,
    *,
    at_terminal: Callable[[Any], None] | None = None,
    limit: int | None = None,
) -> None:
    """Shows a result and ends the program with its exit code.

    `at_terminal` speaks to a person; a pipe or a file gets what `shown` prints, or JSON where there is none.
    `limit`: rows that were asked for; a list that has as many may go on, which is said on stderr.
    """
    code, result = answer
    if json:
        as_json(result)
    elif at_terminal is not None and sys.stdout.isatty():
        at_terminal(result)
    elif shown is not None:
        shown(result)
    else:
        as_json(result)
    if limit and isinstance(result, list) and len(result) >= limit:
        ru = f"Показаны первые {len(result)}; список может быть длиннее, см. --limit"
        err.print(say(ru, f"The first {len(result)} are shown; there may be more, see --limit"))
    raise typer.Exit(code)


def actor() -> str:
    """Who acts, for the journal: the account this command runs under."""
    return os.environ.get("SUDO_USER") or os.environ.get("USER") or "operator"


def ended_by(error: MedmostError) -> typer.Exit:
    """Tells the error and gives the end of the program: 2 for wrong use or settings, 1 for trouble."""
    complain(error)
    wrong = (
        "MM-CFG",
        "MM-CHANNEL",
        "MM-CLI",
        "MM-DICT",
        "MM-DOC",
        "MM-MAP",
        "MM-KEY",
        "MM-STAGE",
        "MM-ENTRY",
        "MM-STATE-BUSY",
        "MM-AUDIT-REPORT",
        "MM-ACC-ANSWER",
        "MM-USER",
    )
    return typer.Exit(2 if error.code.startswith(wrong) else 1)


async def _perform(config: Config, do: str, args: dict[str, Any], progress: Progress) -> tuple[int, Any]:
    """Carries out an operation here, where no other process holds the state."""
    from medmost.bootstrap import open_app
    from medmost.dispatch import operate
    from medmost.logging import configure

    configure(json=False)
    async with open_app(config, changing_channels=do in PREPARES_CHANNELS) as app:
        return await operate(app, do, args, progress)
