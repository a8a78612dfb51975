"""Tests that every documented command line is accepted, including its options and arguments."""

import re
from pathlib import Path

import pytest
import typer
from typer.exceptions import Exit, TyperException

from medmost.cli.main import app
from medmost_stand.main import _parser
from support.documented_commands import PAGES, calls, shell_lines
from support.paths import ROOT

pytestmark = pytest.mark.slow

COMMAND = typer.main.get_command(app)
EXAMPLES = dict.fromkeys(("ID", "IDS", "N", "PAIR", "NUMBER", "НОМЕР", "RUN"), "17") | {"SHELL": "bash"}
"""Sample values for placeholders whose values the program validates."""


def inline_commands(page: Path) -> list[str]:
    """Return the commands in the page's paragraphs and tables."""
    text = re.sub(r"```.*?```", "", page.read_text("utf-8"), flags=re.DOTALL)
    return [line.replace("\\|", "|") for line in re.findall(r"`(medmost(?:-stand)? [^`]+)`", text)]


def parse_error(program: str, args: list[str], *, complete: bool) -> str | None:
    """Parse a command line without running it, and return the error message or None.

    If `complete` is false, missing arguments are allowed.
    """
    args = [EXAMPLES.get(arg.strip("…[]$"), arg) for arg in args]
    if program == "medmost-stand":
        try:
            _parser().parse_args(args)
        except SystemExit as error:
            return "medmost-stand does not take it" if error.code else None
        return None
    command = COMMAND
    name = "medmost"
    context = None
    while hasattr(command, "commands") and args and args[0] not in ("--help", "--version"):
        context = command.make_context(name, args, parent=context)
        args = [*context._protected_args, *context.args]
        if args:
            name, command, args = command.resolve_command(context, args)
    if hasattr(command, "commands"):
        return None  # The text refers to a command group.
    try:
        command.make_context(name, args, parent=context)
    except Exit:  # raised by --help
        return None
    except TyperException as error:
        unfinished = type(error).__name__ in ("MissingParameter", "BadOptionUsage")
        return None if unfinished and not complete else error.format_message()
    return None


def invalid_lines(lines: list[str], *, complete: bool) -> dict[str, str]:
    errors = {}
    for line in lines:
        for program, *args in calls(line):
            try:
                error = parse_error(program, args, complete=complete)
            except TyperException as unknown:
                error = unknown.format_message()
            if error is not None:
                errors[line] = error
    return errors


@pytest.mark.parametrize("page", PAGES, ids=[str(page.relative_to(ROOT)) for page in PAGES])
def test_documented_commands_are_accepted(page: Path) -> None:
    assert invalid_lines(shell_lines(page), complete=True) == {}
    assert invalid_lines(inline_commands(page), complete=False) == {}


@pytest.mark.parametrize(
    "line",
    [
        "medmost lnk list",
        "medmost link lst",
        "medmost link import",
        "medmost link list --valus",
        "medmost link revoke x",
        "cd x && medmost stage set policy",
        "medmost-stand --peple 3",
        "echo y | sudo -u medmost medmost check now",
    ],
)
def test_invalid_command_is_detected(line: str) -> None:
    assert invalid_lines([line], complete=True)


def test_commands_are_extracted_from_the_documentation() -> None:
    assert sum(len(list(calls(line))) for page in PAGES for line in shell_lines(page)) > 60
    assert sum(len(inline_commands(page)) for page in PAGES) > 300
