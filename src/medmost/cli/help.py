"""Localization of `--help`.

The Russian text is defined with each command, and the English translation is in `help.po`.
"""

from __future__ import annotations

import importlib
import os
import sys
from collections.abc import Sequence
from pathlib import Path
from types import ModuleType
from typing import Any

import typer

from medmost.terminal.output import lang


def choose_language(args: Sequence[str]) -> None:
    """Apply `--lang` before the command line is parsed, because an earlier `--help` would exit first."""
    for index, arg in enumerate(args):
        if arg == "--lang" and index + 1 < len(args):
            os.environ["MEDMOST_LANG"] = args[index + 1]
        elif arg.startswith("--lang="):
            os.environ["MEDMOST_LANG"] = arg.partition("=")[2]


def load_help() -> None:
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
        _apply_english(command, {texts["ru"][name]: text for name, text in texts["en"].items()})


def _apply_russian(command: Any) -> None:
    """Translate Typer's built-in headings and the description of `--help` into Russian."""
    from typer import rich_utils

    rich_utils.ARGUMENTS_PANEL_TITLE = "Что указать"
    rich_utils.OPTIONS_PANEL_TITLE = "Ключи"
    rich_utils.COMMANDS_PANEL_TITLE = "Команды"
    rich_utils.DEFAULT_STRING = "[если не указано: {}]"
    rich_utils.ENVVAR_STRING = "[переменная: {}]"
    rich_utils.REQUIRED_LONG_STRING = "[обязательно]"
    _translate_usage(command)


def _translate_usage(command: Any) -> None:
    usage, option = command.get_usage, command.get_help_option(typer.Context(command))
    command.get_usage = lambda context: usage(context).replace("Usage:", "Вызов:", 1)
    if option is not None:
        option.help = "Показать эту подсказку."
    for subcommand in getattr(command, "commands", {}).values():
        _translate_usage(subcommand)


def _apply_english(command: Any, english: dict[str, str]) -> None:
    for item in (command, *command.params):
        text = getattr(item, "help", None)
        if text:
            item.help = english.get(" ".join(text.split()), text)
    for subcommand in getattr(command, "commands", {}).values():
        _apply_english(subcommand, english)
