"""A wrong command line: one sentence that says what to do, exit 2."""

from __future__ import annotations

import sys
from typing import Any

import typer
from typer.core import TyperGroup
from typer.exceptions import Abort, TyperException

from medmost.cli.help import choose_language, load_help, translate
from medmost.domain.errors import Fatal, MedmostError
from medmost.files.access import unusable
from medmost.terminal.encoding import write_any_letter
from medmost.terminal.execute import ended_by
from medmost.terminal.output import complain


class Commands(TyperGroup):
    """Ends the program as `ended_by` says with an error that none of its commands has caught."""

    def invoke(self, ctx: Any) -> Any:
        try:
            return super().invoke(ctx)
        except MedmostError as error:
            raise ended_by(error) from error


def run_commands(app: typer.Typer) -> int:
    """Runs the command of this process' command line. The exit code."""
    write_any_letter()
    choose_language(sys.argv[1:])
    command = typer.main.get_command(app)
    if _shows_help(app, sys.argv[1:]):  # only then: to make its words ready takes a moment
        load_help()
        translate(command)
    try:
        code = command(standalone_mode=False)
    except Abort:
        return 130
    except TyperException as error:
        if type(error).__name__ == "NoArgsIsHelpError":
            error.show()  # type: ignore[attr-defined]  # that class of typer has it
        else:
            complain(sentence(error))
        return 2
    except OSError as error:
        trouble = unusable(error)
        if trouble is None:
            raise
        complain(trouble)
        return 2
    return code if isinstance(code, int) else 0


def _shows_help(app: typer.Typer, words: list[str]) -> bool:
    """Tells whether this command line ends in a page of help, as it does with a group of commands alone."""
    groups = {group.name for group in app.registered_groups}
    return "--help" in words or not words or words[-1] in groups


def sentence(error: TyperException) -> Fatal:
    """What is wrong with the command line, and where to look."""
    context = getattr(error, "ctx", None)
    where = f"{context.command_path if context is not None else 'medmost'} --help"
    ru = _russian(error, context)
    return Fatal(
        "MM-CLI-USAGE",
        f"{ru}; как вызывать, покажет {where}",
        f"{error.format_message().rstrip('.')}; {where} shows what there is",
    )


def _russian(error: TyperException, context: Any) -> str:
    name = type(error).__name__
    parameter = getattr(error, "param", None)
    shown = "" if parameter is None else parameter.get_error_hint()
    if name == "NoSuchOption":
        return f"Нет такого ключа: {getattr(error, 'option_name', '')}"
    if name == "MissingParameter":
        return f"Не хватает {shown}"
    if parameter is not None:
        return f"Не подходит значение {shown}"
    if error.message.startswith("No such command") and context is not None:
        known = ", ".join(context.command.list_commands(context))
        return f"Нет такой команды: {error.message.split(chr(39))[1]}; есть {known}"
    return f"Команда составлена неверно ({error.message.rstrip('.')})"
