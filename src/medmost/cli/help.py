"""Layout and localization of `--help`.

Help texts are the commands' English docstrings and `help` arguments. They are translated only when they
are displayed, so that other commands do not load the catalog.
"""

from collections.abc import Iterator
from typing import Any, Final

import typer

from medmost.cli.arguments import HELP_OPTIONS
from medmost.cli.command_names import EXAMPLES, SECTIONS
from medmost.terminal.output import lang
from medmost.translation import Domain

HELP: Final = Domain("help")
TYPER_TEXTS: Final = {
    "ARGUMENTS_PANEL_TITLE": "Arguments",
    "OPTIONS_PANEL_TITLE": "Options",
    "COMMANDS_PANEL_TITLE": "Commands",
    "DEFAULT_STRING": "[default: {}]",
    "ENVVAR_STRING": "[env var: {}]",
    "REQUIRED_LONG_STRING": "[required]",
}
"""Typer's built-in texts, by their names in `typer.rich_utils`."""
USAGE: Final = "Usage:"
HELP_OPTION: Final = "Show this message and exit."


def prepare_help(root: Any) -> None:
    """Localize the help and group the commands into sections."""
    translate_help(root)
    for section in SECTIONS:
        for name in section.commands:
            root.commands[name].rich_help_panel = _translated(section.title, lang())
    for name, arguments in EXAMPLES.items():
        summary = root.commands[name].help.partition("\n")[0]
        root.commands[name].short_help = f"\b\n{summary}\n  medmost {arguments}"  # \b keeps the line break
    _format_flags(root)


def _format_flags(command: Any) -> None:
    for param in command.get_params(_context(command)):
        if getattr(param, "is_flag", False):
            param.metavar = ""  # Typer would print <bool>, although a flag takes no value
    for subcommand in getattr(command, "commands", {}).values():
        _format_flags(subcommand)


def _context(command: Any) -> typer.Context:
    return typer.Context(command, help_option_names=list(HELP_OPTIONS))


def translate_help(root: Any) -> None:
    """Translate medmost's help texts and Typer's built-in texts into the current language."""
    translate_commands(root, lang())
    if lang() != "en":
        from typer import rich_utils

        for name, text in TYPER_TEXTS.items():
            setattr(rich_utils, name, _translated(text, lang()))
        _translate_usage(root)


def translate_commands(root: Any, language: str) -> None:
    """Translate the help of a command, its options and its subcommands."""
    for item in items_with_help(root):
        item.help = _translated(unwrap(item.help), language)


def items_with_help(command: Any) -> Iterator[Any]:
    """Yield the command, its parameters and all subcommands with theirs, if they have a help text."""
    yield from (item for item in (command, *command.params) if getattr(item, "help", None))
    for subcommand in getattr(command, "commands", {}).values():
        yield from items_with_help(subcommand)


def unwrap(text: str) -> str:
    """Join the lines of each paragraph. Typer would keep a docstring's line breaks."""
    return "\n\n".join(" ".join(paragraph.split()) for paragraph in text.split("\n\n"))


def _translated(text: str, language: str) -> str:
    return HELP.translations(language).gettext(text)


def _translate_usage(command: Any) -> None:
    usage = command.get_usage
    option = command.get_help_option(_context(command))
    command.get_usage = lambda context: usage(context).replace(USAGE, _translated(USAGE, lang()), 1)
    if option is not None:
        option.help = _translated(HELP_OPTION, lang())
    for subcommand in getattr(command, "commands", {}).values():
        _translate_usage(subcommand)
