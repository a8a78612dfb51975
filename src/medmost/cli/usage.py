"""Top-level error handling. Invalid usage prints a one-line hint and exits with status 2."""

from __future__ import annotations

import sys
from typing import Any

import typer
from typer.core import TyperGroup
from typer.exceptions import Abort, TyperException

from medmost.cli.help import choose_language, load_help, translate
from medmost.domain.errors import Fatal, MedmostError
from medmost.files.access import to_file_error
from medmost.terminal.encoding import configure_output_encoding
from medmost.terminal.execute import exit_for_error
from medmost.terminal.output import print_error


class Commands(TyperGroup):
    """The root command group. It converts an unhandled `MedmostError` into an exit with `ended_by`."""

    def invoke(self, ctx: Any) -> Any:
        try:
            return super().invoke(ctx)
        except MedmostError as error:
            raise exit_for_error(error) from error


def run_commands(app: typer.Typer) -> int:
    """Run the command specified by `sys.argv` and return its exit code."""
    configure_output_encoding()
    choose_language(sys.argv[1:])
    command = typer.main.get_command(app)
    if _shows_help(app, sys.argv[1:]):  # preparing help is slow, so skip it otherwise
        load_help()
        translate(command)
    try:
        _reject_repeated_options(command, sys.argv[1:])
        code = command(standalone_mode=False)
    except Fatal as error:
        print_error(error)
        return 2
    except Abort:
        return 130
    except TyperException as error:
        if type(error).__name__ == "NoArgsIsHelpError":
            error.show()  # type: ignore[attr-defined]  # NoArgsIsHelpError defines it
        else:
            print_error(sentence(error))
        return 2
    except OSError as error:
        file_error = to_file_error(error)
        if file_error is None:
            raise
        print_error(file_error)
        return 2
    return code if isinstance(code, int) else 0


def _reject_repeated_options(command: Any, words: list[str]) -> None:
    """Reject an option that takes one value but was given several. Typer would silently use the last.

    `--config` and `--lang` are exempt because wrapper scripts rely on overriding them.
    """
    values: dict[str, str] = {}
    remaining = iter(words)
    for word in remaining:
        name, equals, value = word.partition("=")
        option = next((param for param in command.params if name in param.opts and name[:1] == "-"), None)
        if option is None:
            command = getattr(command, "commands", {}).get(word, command)
        elif not option.is_flag:
            value = value if equals else next(remaining, "")
            if (
                not (option.multiple or name in ("--config", "--lang"))
                and values.setdefault(name, value) != value
            ):
                raise Fatal(
                    "MM-CLI-USAGE",
                    f"Ключ {name} принимает одно значение: выполните команду для каждого значения отдельно",
                    f"{name} takes a single value: run the command once for each value",
                )


def _shows_help(app: typer.Typer, args: list[str]) -> bool:
    """Return whether the arguments will display help. A group without a subcommand also does."""
    groups = {group.name for group in app.registered_groups}
    return "--help" in args or not args or args[-1] in groups


def sentence(error: TyperException) -> Fatal:
    """Convert a Typer usage error into an error that describes the problem and refers to `--help`."""
    context = getattr(error, "ctx", None)
    help_command = f"{context.command_path if context is not None else 'medmost'} --help"
    ru = _russian_message(error, context)
    return Fatal(
        "MM-CLI-USAGE",
        f"{ru}; как вызывать, покажет {help_command}",
        f"{error.format_message().rstrip('.')}; run {help_command} for usage",
    )


def _russian_message(error: TyperException, context: Any) -> str:
    name = type(error).__name__
    parameter = getattr(error, "param", None)
    hint = "" if parameter is None else parameter.get_error_hint()
    if name == "NoSuchOption":
        return f"Нет такого ключа: {getattr(error, 'option_name', '')}"
    if name == "MissingParameter":
        return f"Не хватает {hint}"
    if parameter is not None:
        return f"Не подходит значение {hint}"
    if error.message.startswith("No such command") and context is not None:
        commands = ", ".join(context.command.list_commands(context))
        return f"Нет такой команды: {error.message.split(chr(39))[1]}; есть {commands}"
    return f"Команда составлена неверно ({error.message.rstrip('.')})"
