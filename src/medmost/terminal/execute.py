"""Execution of operations from commands.

An operation is sent to the running medmost process if there is one. Otherwise, it runs in the current process
under the state lock.
"""

import os
import pwd
import sys
from collections.abc import Callable
from pathlib import Path
from typing import TYPE_CHECKING, Any

import typer

from medmost.domain.errors import Fatal, MedmostError
from medmost.operations.progress import Progress
from medmost.terminal.config import load_command_config, print_restart_warning
from medmost.terminal.output import as_json, err, lang, localized, print_error
from medmost.terminal.progress import STEP_TITLES, show_progress
from medmost.terminal.responses import typed
from medmost.translation import gettext as _

if TYPE_CHECKING:
    from medmost.config import Config
    from medmost.operations.base import Request, WriteOperation

PREPARES_CHANNELS = ("stage.show", "stage.set", "channel.forget", "dictionaries.load")
"""Operations that are allowed while a kind's records are still paired through its previous channel."""


def perform(
    folder: Path | None,
    request: Request[Any],
    *,
    on_connect: Callable[[], None] | None = None,
    preview: bool = False,
) -> tuple[int, Any]:
    """Execute an operation and return its exit code and JSON-compatible result.

    On error, exit with status 2 for invalid usage or configuration and 1 for other failures. `on_connect` is
    called before the operation is sent to a running service. With `preview`, the result is the effect.
    """
    import msgspec

    from medmost.operations.base import PREVIEW, WriteOperation
    from medmost.terminal.control_client import send_to_server

    if isinstance(request, WriteOperation):
        request.actor = actor()
    args = msgspec.to_builtins(request)
    if args.get("seen", "") is None:
        del args["seen"]  # during an upgrade, the running service may not know the argument
    if preview:
        args[PREVIEW] = True
    changed: list[str] = []
    try:
        config = load_command_config(folder)
        output = request.output_file if request.output_file and args[request.output_file.field] else None
        if output is not None:
            output.check(Path(args[output.field]))
        with show_progress(request.operation if request.operation in STEP_TITLES else None) as progress:
            outcome = send_to_server(
                config.folder,
                request.operation,
                args,
                progress,
                output,
                on_connect=on_connect,
                on_changed_files=changed.extend,
            )
            if outcome is not None:
                return outcome
            import asyncio  # slow to import and needed only for local execution

            return asyncio.run(_perform_locally(config, type(request), args, progress))
    except MedmostError as error:
        raise exit_for_error(error) from error
    finally:
        if request.operation != "check":  # it reports them as a finding
            print_restart_warning(changed)


def fetch[T](folder: Path | None, request: Request[T]) -> T:
    """Execute a read-only operation and return its response."""
    import msgspec

    try:
        return msgspec.convert(perform(folder, request)[1], request.response_type(), strict=False)
    except msgspec.ValidationError as error:
        message = _("the running service belongs to another release; restart it")
        raise exit_for_error(Fatal("MM-CLI-OPERATION", message)) from error


def is_interactive(json: bool) -> bool:
    """Return whether a user, and not a script, runs the command."""
    return not json and sys.stdin.isatty() and sys.stdout.isatty()


def ask_in_terminal(
    folder: Path | None, request: WriteOperation[Any], json: bool, *, always: bool = False
) -> None:
    """Print an operation's effect, ask for a confirmation, and bind the request to that effect.

    A script is not asked. Unless `always` is set, as for an approval, only an effect with a warning asks.
    """
    import msgspec

    from medmost.i18n.effects import effect_warnings
    from medmost.operations.effects import Effect

    if not is_interactive(json):
        return
    effect = msgspec.convert(perform(folder, request, preview=True)[1], Effect)
    if not effect.is_empty and (always or effect.asks):
        for sentence in filter(None, (localized(effect.summary), *effect_warnings(effect, lang()))):
            typer.echo(sentence)
        if not typer.confirm(localized(_("Continue?"))):
            raise typer.Exit(1)
    if request.seen is None:
        request.seen = effect.digest


def run_and_print[T](
    folder: Path | None,
    request: Request[T],
    json: bool,
    render: Callable[[T], None] | None = None,
    *,
    at_terminal: Callable[[T], None] | None = None,
) -> None:
    """Execute an operation, print the result with `finish` and exit. Formatters receive a typed response."""
    response_type = request.response_type()
    finish(
        perform(folder, request),
        json,
        typed(response_type, render) if render else None,
        at_terminal=typed(response_type, at_terminal) if at_terminal else None,
        limit=getattr(request, "limit", None),
    )


def run_and_confirm(folder: Path | None, request: Request[Any], json: bool) -> None:
    """Execute a state-changing operation, print a confirmation and exit."""
    from medmost.terminal.results import print_confirmation

    finish(perform(folder, request), json, at_terminal=print_confirmation)


def finish(
    outcome: tuple[int, Any],
    json: bool,
    render: Callable[[Any], None] | None = None,
    *,
    at_terminal: Callable[[Any], None] | None = None,
    limit: int | None = None,
) -> None:
    """Print a result and exit with its exit code.

    Args:
        outcome: The exit code and the result.
        json: Whether to print JSON instead of using a formatter.
        render: A formatter for terminals, pipes and files alike.
        at_terminal: A formatter for a command that prints JSON into a pipe, which scripts rely on.
        limit: The requested number of rows. If the result reaches it, a message on stderr warns that the list
            may be truncated.
    """
    code, result = outcome
    if json:
        as_json(result)
    elif at_terminal is not None and sys.stdout.isatty():
        at_terminal(result)
    elif render is not None:
        render(result)
    else:
        as_json(result)
    if limit and isinstance(result, list) and len(result) >= limit:
        err.print(_(t"Showing the first {len(result)}. There may be more; see --limit"))
    raise typer.Exit(code)


def actor() -> str:
    """Return the name of the operating system user to record in the journal.

    Containers and cron jobs often have no `USER` variable, and their user ID may have no name.
    """
    if name := os.environ.get("SUDO_USER") or os.environ.get("USER"):
        return name
    try:
        return pwd.getpwuid(os.getuid()).pw_name
    except KeyError:
        return f"uid:{os.getuid()}"


def exit_for_error(error: MedmostError) -> typer.Exit:
    """Print an error and return the exit to raise: 2 for invalid usage or configuration, otherwise 1."""
    print_error(error)
    usage_prefixes = (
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
        "MM-STATE-ENCODING",
        "MM-STATE-POOLER",
        "MM-STATE-VERSION",
        "MM-AUDIT-REPORT",
        "MM-ACC-ANSWER",
        "MM-USER",
    )
    return typer.Exit(2 if error.code.startswith(usage_prefixes) else 1)


async def _perform_locally(
    config: Config, request_type: type[Request[Any]], args: dict[str, Any], progress: Progress
) -> tuple[int, Any]:
    """Execute an operation in this process. Used if no other process holds the state."""
    from medmost.bootstrap import open_app
    from medmost.handlers import run_command
    from medmost.logging import configure
    from medmost.store.history.journal import CLI_UID

    configure(json=False)
    changing_channels = request_type.operation in PREPARES_CHANNELS
    async with open_app(config, changing_channels=changing_channels, for_command=True) as app:
        CLI_UID.set(os.getuid())
        return await run_command(app, request_type, args, progress)
