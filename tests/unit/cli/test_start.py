"""A command loads only what it needs: people wait for it at every call."""

from __future__ import annotations

import subprocess
import sys

import pytest
import typer

from medmost.cli.lazy_commands import only_called
from medmost.cli.main import app

HEAVY = (
    "asyncio",
    "cryptography",
    "lxml",
    "sqlalchemy",
    "sqlite3",
    "structlog",
    "yaml",
    "medmost.app",
    "medmost.mapping",
    "medmost.features.notifications.notifier",
    "medmost.features.links.cli",
)


def test_the_list_of_commands_loads_nothing_heavy() -> None:
    told = f"import sys, medmost.cli.main; print([name for name in {HEAVY!r} if name in sys.modules])"
    ran = subprocess.run([sys.executable, "-c", told], capture_output=True, text=True, check=True)
    assert ran.stdout.strip() == "[]"


WHOLE = typer.main.get_command(app)


@pytest.mark.parametrize("called", [[], *([name] for name in WHOLE.commands)])
def test_called_command_is_whole_and_all_others_are_listed(called: list[str]) -> None:
    program = typer.main.get_command(only_called(app, [*called, "--json"]))
    assert [(name, one.help) for name, one in program.commands.items()] == [
        (name, one.help) for name, one in WHOLE.commands.items()
    ]
    for name in called:
        one, right = program.commands[name], WHOLE.commands[name]
        assert [parameter.opts for parameter in one.params] == [parameter.opts for parameter in right.params]
        assert list(getattr(one, "commands", ())) == list(getattr(right, "commands", ()))


UNUSED = (*HEAVY, "pydantic", "markdown_it", "pygments")


def test_help_loads_no_markdown_and_no_tracebacks() -> None:
    """They take a third of the time, and help has none of them; who wants them later gets the real ones."""
    code = (
        "import sys; from medmost.cli.start import main\n"
        "sys.argv = ['medmost', '--help']\n"
        "try: main()\n"
        "except SystemExit: pass\n"
        f"heavy = [name for name in {UNUSED!r} if name in sys.modules]\n"
        "from rich.markdown import Markdown\n"
        "print(heavy, Markdown('**a**').markup)"
    )
    ran = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=True)
    assert "status" in ran.stdout
    assert ran.stdout.splitlines()[-1] == "[] **a**"
