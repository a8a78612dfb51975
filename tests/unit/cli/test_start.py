"""Tests that a command imports only the modules it needs, because every call pays the startup cost."""

import subprocess
import sys

import pytest
import typer

from medmost.cli.lazy_commands import prune_commands
from medmost.cli.main import app

pytestmark = pytest.mark.slow

SLOW_IMPORTS = (
    "asyncio",
    "cryptography",
    "lxml",
    "sqlalchemy",
    "sqlite3",
    "structlog",
    "yaml",
    "medmost.app",
    "medmost.mapping",
    "medmost.features.daily_work.notifications.notifier",
    "medmost.features.citizens.links.cli",
)


def test_command_list_imports_no_heavy_modules() -> None:
    code = f"import sys, medmost.cli.main; print([name for name in {SLOW_IMPORTS!r} if name in sys.modules])"
    result = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=True)
    assert result.stdout.strip() == "[]"


def test_operations_do_not_compile_the_patterns_of_consent_periods() -> None:
    code = "import sys, medmost.bootstrap, medmost.dispatch; print(*sys.modules)"
    result = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=True)
    assert "medmost.features.citizens.links.row_dates" in result.stdout.split()
    assert "medmost.domain.consents.consent_periods" not in result.stdout.split()


FULL_PROGRAM = typer.main.get_command(app)


@pytest.mark.parametrize("called", [[], *([name] for name in FULL_PROGRAM.commands)])
def test_invoked_command_is_fully_loaded_and_others_are_listed(called: list[str]) -> None:
    program = typer.main.get_command(prune_commands(app, [*called, "--json"]))
    assert [(name, command.help) for name, command in program.commands.items()] == [
        (name, command.help) for name, command in FULL_PROGRAM.commands.items()
    ]
    for name in called:
        command = program.commands[name]
        expected = FULL_PROGRAM.commands[name]
        assert [parameter.opts for parameter in command.params] == [
            parameter.opts for parameter in expected.params
        ]
        assert list(getattr(command, "commands", ())) == list(getattr(expected, "commands", ()))


UNUSED = (*SLOW_IMPORTS, "pydantic")


def test_help_imports_no_slow_modules() -> None:
    code = (
        "import sys; from medmost.cli.start import main\n"
        "sys.argv = ['medmost', '--help']\n"
        "try: main()\n"
        "except SystemExit: pass\n"
        f"heavy = [name for name in {UNUSED!r} if name in sys.modules]\n"
        "print(heavy)"
    )
    result = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=True)
    assert "status" in result.stdout
    assert result.stdout.splitlines()[-1] == "[]"


def test_process_that_used_duckdb_ends_without_leak_warnings() -> None:
    code = "import duckdb, medmost.cli.start as start; duckdb.connect().close(); start.main()"
    result = subprocess.run(
        [sys.executable, "-c", code, "--version"], capture_output=True, text=True, check=True
    )
    assert result.stderr == ""
