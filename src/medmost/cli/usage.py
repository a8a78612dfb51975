"""The root command group and top-level error handling. Invalid usage prints one line and exits with 2."""

import os
import sys
from difflib import get_close_matches
from typing import Any

import typer
from typer.core import TyperGroup
from typer.exceptions import Abort, TyperException

from medmost.cli.arguments import scan
from medmost.cli.command_names import SECTIONS, aliases_in
from medmost.cli.help import prepare_help, translate_help
from medmost.domain.errors import Fatal, MedmostError
from medmost.files.access import to_file_error
from medmost.terminal.encoding import configure_output_encoding
from medmost.terminal.execute import exit_for_error
from medmost.terminal.output import print_error
from medmost.translation import Message, verbatim
from medmost.translation import gettext as _

COMPLETE_VARIABLE = "_MEDMOST_COMPLETE"
"""The environment variable that the completion script sets when it calls medmost."""


class Commands(TyperGroup):
    """The root command group, which accepts aliases, and global options in any position."""

    def parse_args(self, ctx: Any, args: list[str]) -> list[str]:
        return super().parse_args(ctx, scan(self, args).args)

    def list_commands(self, ctx: Any) -> list[str]:
        """Return the command names in the order of the help's sections."""
        listed = [name for section in SECTIONS for name in section.commands]
        return listed + [name for name in super().list_commands(ctx) if name not in listed]

    def shell_complete(self, ctx: Any, incomplete: str) -> list[Any]:
        """Complete a command name. Offer aliases if no name matches."""
        return super().shell_complete(ctx, incomplete) or [
            _renamed(item, alias)
            for alias, name in aliases_in([]).items()
            if alias.startswith(incomplete)
            for item in TyperGroup.shell_complete(self, ctx, name)
            if item.value == name
        ]

    def invoke(self, ctx: Any) -> Any:
        try:
            return super().invoke(ctx)
        except MedmostError as error:
            raise exit_for_error(error) from error


def _renamed(item: Any, value: str) -> Any:
    item.value = value
    return item


def run_commands(app: typer.Typer) -> int:
    """Run the command specified by `sys.argv` and return its exit code."""
    configure_output_encoding()
    command = typer.main.get_command(app)
    line = scan(command, sys.argv[1:])
    if language := line.global_options.get("--lang"):  # help and usage errors precede the root callback
        os.environ["MEDMOST_LANG"] = language
    if os.environ.get(COMPLETE_VARIABLE):
        from typer.completion import completion_init  # type: ignore[attr-defined]  # not in its __all__

        completion_init()
        translate_help(command)
    elif line.shows_help:  # preparing help is slow, so skip it otherwise
        prepare_help(command)
    try:
        if name := line.repeated_option:
            raise Fatal(
                "MM-CLI-USAGE", _(t"{name} takes a single value: run the command once for each value")
            )
        code = command(prog_name="medmost", standalone_mode=False)
    except Fatal as error:
        print_error(error)
        return 2
    except Abort:
        return 130
    except TyperException as error:
        if type(error).__name__ == "NoArgsIsHelpError":
            error.show()  # type: ignore[attr-defined]  # NoArgsIsHelpError defines it
        else:
            print_error(usage_error(error))
        return 2
    except OSError as error:
        file_error = to_file_error(error)
        if file_error is None:
            raise
        print_error(file_error)
        return 2
    return code if isinstance(code, int) else 0


def usage_error(error: TyperException) -> Fatal:
    """Convert a Typer usage error into an error that describes the problem and refers to `--help`."""
    context = getattr(error, "ctx", None)
    help_command = f"{context.command_path if context is not None else 'medmost'} --help"
    if error.message.startswith("No such command") and context is not None:
        typo = error.message.split("'")[1]
        problem = _(t"No such command '{typo}'")
        names = [*context.command.commands, *aliases_in(context.command_path.split()[1:])]
        suggestions = get_close_matches(typo, names, n=1)
    elif type(error).__name__ == "NoSuchOption":
        typo = getattr(error, "option_name", "")
        problem = Message(_(t"No such option: {typo}").ru, error.message)
        suggestions = get_close_matches(typo, getattr(error, "possibilities", None) or (), n=1, cutoff=0.7)
    else:
        problem = Message(_summary(error).ru, error.format_message().rstrip("."))
        suggestions = []
    if suggestions:
        problem = _(t"{problem}. Did you mean {suggestions[0]}?")
    else:
        problem = verbatim("{reason}.").format(reason=problem)
    return Fatal("MM-CLI-USAGE", _(t"{problem} Run {help_command} for usage"))


def _summary(error: TyperException) -> Message:
    """Return a translatable summary of an error. Typer's own, more detailed text exists only in English."""
    parameter = getattr(error, "param", None)
    hint = "" if parameter is None else parameter.get_error_hint()
    if type(error).__name__ == "MissingParameter":
        return _(t"Missing {hint}")
    if parameter is not None:
        return _(t"Invalid value for {hint}")
    if error.message.startswith("Missing command"):
        return _("Missing command")
    return _(t"Invalid command ({error.message.rstrip('.')})")
