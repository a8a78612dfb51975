"""Layout and localization of `--help`.

The Russian text is defined with each command, and the English translation is in `help.po`.
"""

from __future__ import annotations

import importlib
import sys
from pathlib import Path
from types import ModuleType
from typing import Any

import typer

from medmost.cli.arguments import HELP_OPTIONS
from medmost.cli.command_names import ALIASES, SECTIONS
from medmost.terminal.output import lang, localized


def prepare_help(root: Any) -> None:
    """Localize the help, group the commands into sections and list each alias next to its command."""
    _load_renderer()
    translate(root)
    for section in SECTIONS:
        for name in section.commands:
            root.commands[name].rich_help_panel = localized(section.ru, section.en)
    _format_names(root, [])


def _format_names(command: Any, path: list[str]) -> None:
    if alias := ALIASES.get(" ".join(path)):
        command.name = f"{path[-1]}, {alias}"
    if command.help:  # Typer would keep the docstring's line breaks
        command.help = "\n\n".join(map(_one_line, command.help.split("\n\n")))
    for param in command.get_params(_context(command)):
        if getattr(param, "is_flag", False):
            param.metavar = ""  # Typer would print <bool>, although a flag takes no value
    for name, subcommand in getattr(command, "commands", {}).items():
        _format_names(subcommand, [*path, name])


def _context(command: Any) -> typer.Context:
    return typer.Context(command, help_option_names=list(HELP_OPTIONS))


def _load_renderer() -> None:
    """Import Typer's help renderer without Rich's Markdown and traceback modules.

    The help uses neither of them, and they account for a third of the time.
    """
    members = {"rich.markdown": "Markdown", "rich.traceback": "Traceback"}
    unused = members.keys() - sys.modules.keys()
    for name in unused:
        sys.modules[name] = ModuleType(name)
        setattr(sys.modules[name], members[name], type(members[name], (), {}))
    importlib.import_module("typer.rich_utils")
    for name in unused:
        del sys.modules[name]


def translate(command: Any) -> None:
    """Localize the help of a command, its options and its subcommands.

    For English, translate medmost's help texts. For Russian, translate Typer's built-in texts.
    """
    if lang() == "ru":
        _apply_russian(command)
    else:
        from medmost.i18n.catalog import load_catalog

        texts = load_catalog(Path(__file__).parent / "locale" / "help.po")
        _apply_english(command, {_one_line(texts["ru"][name]): text for name, text in texts["en"].items()})


def _apply_russian(command: Any) -> None:
    """Translate Typer's built-in headings and the description of `--help` into Russian."""
    from typer import rich_utils

    rich_utils.ARGUMENTS_PANEL_TITLE = "Аргументы"
    rich_utils.OPTIONS_PANEL_TITLE = "Параметры"
    rich_utils.COMMANDS_PANEL_TITLE = "Команды"
    rich_utils.DEFAULT_STRING = "[по умолчанию: {}]"
    rich_utils.ENVVAR_STRING = "[переменная: {}]"
    rich_utils.REQUIRED_LONG_STRING = "[обязательно]"
    _translate_usage(command)


def _translate_usage(command: Any) -> None:
    usage = command.get_usage
    option = command.get_help_option(_context(command))
    command.get_usage = lambda context: usage(context).replace("Usage:", "Использование:", 1)
    if option is not None:
        option.help = "показать справку и выйти"
    for subcommand in getattr(command, "commands", {}).values():
        _translate_usage(subcommand)


def _one_line(text: str) -> str:
    return " ".join(text.split())


def _apply_english(command: Any, english: dict[str, str]) -> None:
    for item in (command, *command.params):
        text = getattr(item, "help", None)
        if text:
            item.help = english.get(_one_line(text), text)
    for subcommand in getattr(command, "commands", {}).values():
        _apply_english(subcommand, english)
