"""Every command that the documentation gives is one that the program takes,
with its options and arguments.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterator
from pathlib import Path

import pytest
import typer
from typer.exceptions import Exit, TyperException

from medmost.cli.main import app
from medmost_stand.main import _parser
from support.paths import ROOT

PAGES = sorted([*ROOT.glob("README*.md"), ROOT / "CONTRIBUTING.md", *ROOT.glob("docs/[er][nu]/*.md")])
COMMAND = typer.main.get_command(app)
PROGRAMS = ("medmost", "medmost-stand")
BEFORE = ("sudo", "exec", "nohup", "time")
EXAMPLES = dict.fromkeys(("ID", "IDS", "N", "PAIR", "NUMBER", "НОМЕР", "RUN"), "17")
"""What stands for a placeholder of which the program takes some values only."""


def typed(page: Path) -> list[str]:
    """Lines to be typed."""
    return [
        line
        for block in re.findall(r"```sh\n(.*?)```", page.read_text("utf-8"), re.DOTALL)
        for line in whole_lines(block)
    ]


def named(page: Path) -> list[str]:
    """Commands within sentences and tables."""
    text = re.sub(r"```.*?```", "", page.read_text("utf-8"), flags=re.DOTALL)
    return [line.replace("\\|", "|") for line in re.findall(r"`(medmost(?:-stand)? [^`]+)`", text)]


def whole_lines(block: str) -> Iterator[str]:
    """Lines as a shell reads them: a quotation may go over several."""
    line = ""
    for part in block.replace("\\\n", " ").splitlines():
        line += part
        try:
            shlex.split(line, comments=True)
        except ValueError:
            continue
        yield line
        line = ""
    assert not line, line


def calls(line: str) -> Iterator[list[str]]:
    """The calls of our programs in a line, each as its words."""
    split = shlex.shlex(line, posix=True, punctuation_chars=True)
    split.whitespace_split = True
    words: list[str] = []
    for word in [*split, ";"]:
        if not set(word) <= set("();<>|&"):
            words.append(word)
            continue
        while words and (words[0] in BEFORE or words[0].startswith("-") or "=" in words[0]):
            words = words[2:] if words[0] == "-u" else words[1:]
        if words and words[0].rpartition("/")[2] in PROGRAMS:
            yield [words[0].rpartition("/")[2], *(one for one in words[1:] if one not in ("…", "..."))]
        words = []


def complaint(program: str, words: list[str], *, whole: bool) -> str | None:
    """What the program has against a command line, which it does not run.

    Not `whole`: arguments may be missing.
    """
    words = [EXAMPLES.get(word.strip("…[]"), word) for word in words]
    if program == "medmost-stand":
        try:
            _parser().parse_args(words)
        except SystemExit as error:
            return "medmost-stand does not take it" if error.code else None
        return None
    command, name, context = COMMAND, "medmost", None
    while hasattr(command, "commands") and words and words[0] != "--help":
        context = command.make_context(name, words, parent=context)
        words = [*context._protected_args, *context.args]
        if words:
            name, command, words = command.resolve_command(context, words)
    if hasattr(command, "commands"):
        return None  # a group of commands is named as a whole
    try:
        command.make_context(name, words, parent=context)
    except Exit:  # --help
        return None
    except TyperException as error:
        unfinished = type(error).__name__ in ("MissingParameter", "BadOptionUsage")
        return None if unfinished and not whole else error.format_message()
    return None


def wrong(lines: list[str], *, whole: bool) -> dict[str, str]:
    found = {}
    for line in lines:
        for program, *words in calls(line):
            try:
                error = complaint(program, words, whole=whole)
            except TyperException as unknown:
                error = unknown.format_message()
            if error is not None:
                found[line] = error
    return found


@pytest.mark.parametrize("page", PAGES, ids=[str(page.relative_to(ROOT)) for page in PAGES])
def test_documented_commands_are_taken(page: Path) -> None:
    assert wrong(typed(page), whole=True) == {}
    assert wrong(named(page), whole=False) == {}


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
def test_a_wrong_command_is_noticed(line: str) -> None:
    assert wrong([line], whole=True)


def test_there_are_commands_to_look_at() -> None:
    assert sum(len(list(calls(line))) for page in PAGES for line in typed(page)) > 60
    assert sum(len(named(page)) for page in PAGES) > 300
