"""What `--help` says in the language asked for: Russian beside each command, English in `help.po`."""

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


def choose_language(words: Sequence[str]) -> None:
    """Takes `--lang` from the command line before it is read: `--help` may come first and end it."""
    for place, word in enumerate(words):
        if word == "--lang" and place + 1 < len(words):
            os.environ["MEDMOST_LANG"] = words[place + 1]
        elif word.startswith("--lang="):
            os.environ["MEDMOST_LANG"] = word.partition("=")[2]


def load_help() -> None:
    """Loads what draws help without Markdown and tracebacks, which ours has none of: a third of the time."""
    members = {"rich.markdown": "Markdown", "rich.traceback": "Traceback"}
    unused = members.keys() - sys.modules.keys()
    for name in unused:
        sys.modules[name] = ModuleType(name)
        setattr(sys.modules[name], members[name], type(members[name], (), {}))
    importlib.import_module("typer.rich_utils")
    for name in unused:
        del sys.modules[name]


def translate(command: Any) -> None:
    """Puts English into a command, its options and all commands below it, where English is asked for.

    Where Russian is, it puts that into what Typer itself says.
    """
    if lang() == "ru":
        _put_russian(command)
    else:
        from medmost.i18n.catalog import catalogue

        texts = catalogue(Path(__file__).parent / "locale" / "help.po")
        _put(command, {texts["ru"][name]: text for name, text in texts["en"].items()})


def _put_russian(command: Any) -> None:
    """Puts Russian into the frame of `--help`: its headings, and what it says of `--help` itself."""
    from typer import rich_utils

    rich_utils.ARGUMENTS_PANEL_TITLE = "Что указать"
    rich_utils.OPTIONS_PANEL_TITLE = "Ключи"
    rich_utils.COMMANDS_PANEL_TITLE = "Команды"
    rich_utils.DEFAULT_STRING = "[если не указано: {}]"
    rich_utils.ENVVAR_STRING = "[переменная: {}]"
    rich_utils.REQUIRED_LONG_STRING = "[обязательно]"
    _explain_help(command)


def _explain_help(command: Any) -> None:
    usage, option = command.get_usage, command.get_help_option(typer.Context(command))
    command.get_usage = lambda context: usage(context).replace("Usage:", "Вызов:", 1)
    if option is not None:
        option.help = "Показать эту подсказку."
    for below in getattr(command, "commands", {}).values():
        _explain_help(below)


def _put(command: Any, english: dict[str, str]) -> None:
    for item in (command, *command.params):
        text = getattr(item, "help", None)
        if text:
            item.help = english.get(" ".join(text.split()), text)
    for below in getattr(command, "commands", {}).values():
        _put(below, english)
