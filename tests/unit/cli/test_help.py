"""Tests that `--help` uses the requested language for every command and option."""

import re
import subprocess
import sys

import pytest
import typer

from medmost.cli.help import translate_commands, translate_help
from medmost.cli.main import app

CYRILLIC = re.compile("[а-яё]", re.IGNORECASE)
LIST_OF_VALUES = re.compile(r"[a-z-]+(, [a-z-]+)+( …)?")


def help_texts(command: object) -> list[str]:
    """Return the help texts of a command, its parameters and all its subcommands."""
    texts = [getattr(item, "help", None) or "" for item in (command, *command.params)]
    return texts + [
        text for subcommand in getattr(command, "commands", {}).values() for text in help_texts(subcommand)
    ]


def test_every_command_has_english_help(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("MEDMOST_LANG", "en")
    command = typer.main.get_command(app)
    translate_help(command)
    texts = help_texts(command)
    assert len(texts) > 100
    assert [text for text in texts if CYRILLIC.search(text)] == []


def test_every_command_has_russian_help() -> None:
    command = typer.main.get_command(app)
    translate_commands(command, "ru")
    texts = [text for text in help_texts(command) if text and not LIST_OF_VALUES.fullmatch(text)]
    assert len(texts) > 100
    assert [text for text in texts if not CYRILLIC.search(text)] == []


@pytest.mark.parametrize(
    "arguments", [["--lang", "en", "status", "--help"], ["--lang=en", "--help"], ["--help", "--lang", "en"]]
)
@pytest.mark.ci_variants(first=1)
def test_lang_option_applies_to_help(arguments: list[str]) -> None:
    result = subprocess.run(
        [sys.executable, "-m", "medmost.cli.main", *arguments], capture_output=True, text=True, check=True
    )
    assert not CYRILLIC.search(result.stdout)
