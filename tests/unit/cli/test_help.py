"""`--help` speaks the language asked for, for every command and option."""

from __future__ import annotations

import re
import subprocess
import sys

import pytest
import typer

from medmost.cli.help import translate
from medmost.cli.main import app

CYRILLIC = re.compile("[а-яё]", re.IGNORECASE)


def texts(command: object) -> list[str]:
    """What the help of a command and of all below it says."""
    own = [getattr(one, "help", None) or "" for one in (command, *command.params)]
    return own + [text for below in getattr(command, "commands", {}).values() for text in texts(below)]


def test_every_command_is_explained_in_english(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("MEDMOST_LANG", "en")
    command = typer.main.get_command(app)
    translate(command)
    said = texts(command)
    assert len(said) > 100
    assert [text for text in said if CYRILLIC.search(text)] == []


@pytest.mark.parametrize(
    "words", [["--lang", "en", "status", "--help"], ["--lang=en", "--help"], ["--help", "--lang", "en"]]
)
def test_language_of_the_command_line_holds_for_help(words: list[str]) -> None:
    ran = subprocess.run(
        [sys.executable, "-m", "medmost.cli.main", *words], capture_output=True, text=True, check=True
    )
    assert not CYRILLIC.search(ran.stdout)
