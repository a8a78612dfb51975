"""Tests for global options, aliases, suggestions, shell completion and the choice of language."""

import os
import re
import subprocess
import sys
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any
from unittest import mock

import orjson
import pytest
import typer

from medmost import __version__
from medmost.cli.arguments import scan
from medmost.cli.command_names import ALIASES, EXAMPLES, SECTIONS
from medmost.cli.main import app, main
from medmost.terminal.output import LOCALE_VARIABLES, lang
from support.e2e.guides import walk_commands

ROOT_COMMAND = typer.main.get_command(app)
Run = Callable[..., tuple[int, str]]


@pytest.fixture
def run(capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch) -> Run:
    """Return a function that runs a command in this process and returns its exit code and all its output."""

    def run_command(*args: str) -> tuple[int, str]:
        monkeypatch.setattr(sys, "argv", ["medmost", *args])
        with mock.patch.dict(os.environ), pytest.raises(SystemExit) as exc_info:
            main()
        return exc_info.value.code, "".join(capsys.readouterr())

    return run_command


def leaves(command: Any = ROOT_COMMAND, name: str = "") -> Iterator[tuple[str, Any]]:
    if not hasattr(command, "commands"):
        yield name.strip(), command
    for subcommand_name, subcommand in getattr(command, "commands", {}).items():
        yield from leaves(subcommand, f"{name} {subcommand_name}")


def test_version_option(run: Run) -> None:
    assert run("--version") == (0, f"medmost {__version__}\n")
    assert run("version") == (0, f"{__version__}\n")


@pytest.mark.parametrize("position", range(3))
def test_global_options_work_in_any_position(run: Run, tmp_path: Path, position: int) -> None:
    arguments = ["config", "show"]
    arguments[position:position] = ["--config", str(tmp_path / "absent"), "--lang=en"]
    code, output = run(*arguments)
    assert code == 2
    assert str(tmp_path / "absent") in output
    assert output.isascii()


def test_option_value_is_not_taken_for_a_global_option_or_an_alias() -> None:
    arguments = ["pause", "--reason", "--lang", "records", "--", "--config"]
    assert scan(ROOT_COMMAND, arguments).args == arguments


@pytest.mark.parametrize(("name", "alias"), [(name, alias) for name in ALIASES for alias in ALIASES[name]])
def test_alias_runs_its_command(name: str, alias: str) -> None:
    *group, _ = name.split()
    same_name = scan(ROOT_COMMAND, group).command.commands.get(alias)
    assert same_name is None or same_name.hidden
    assert scan(ROOT_COMMAND, [*group, alias]).words == name.split()


def test_alias_loads_a_lazy_group(run: Run, tmp_path: Path) -> None:
    assert "MM-CFG" in run("database", "size", "--config", str(tmp_path))[1]


@pytest.mark.parametrize(
    ("arguments", "suggestion"),
    [(["stauts"], "status?"), (["stage", "aprove"], "approve?"), (["sync", "--jsn"], "--json?")],
)
@pytest.mark.parametrize("language", ["ru", "en"])
def test_typo_gets_one_suggestion(run: Run, arguments: list[str], suggestion: str, language: str) -> None:
    code, output = run(*arguments, "--lang", language)
    assert code == 2
    assert suggestion in output
    assert "dictionaries" not in output


def test_every_command_that_reports_something_accepts_json() -> None:
    without_json = {name for name, command in leaves() if all("--json" not in p.opts for p in command.params)}
    assert without_json == {"run", "worker", "demo", "completion"}


def test_offline_commands_print_json(run: Run, tmp_path: Path) -> None:
    assert orjson.loads(run("init", str(tmp_path), "--json")[1]) == {"folder": str(tmp_path)}
    assert "policy" in orjson.loads(run("mapping", "check", "--json", "--config", str(tmp_path))[1])["kinds"]


def medmost(*args: str, **environ: str) -> str:
    command = [sys.executable, "-m", "medmost", *args]
    return subprocess.run(
        command, env=os.environ | environ, capture_output=True, text=True, check=True
    ).stdout


def test_help_is_grouped_and_shows_one_name_per_command() -> None:
    output = medmost("-h", LC_ALL="en_US.UTF-8")
    positions = [output.index(f"─ {section.title} ─") for section in SECTIONS]
    assert positions == sorted(positions)
    assert ("safety-stops" in output, "brakes" in output) == (True, False)
    assert "<bool>" not in output


def test_help_shows_the_commands_of_going_live_in_the_order_of_the_guides(run: Run) -> None:
    examples = re.findall(r"^│ +medmost (\w+.*?) *│$", medmost("-h", LC_ALL="en_US.UTF-8"), re.MULTILINE)
    assert examples == list(EXAMPLES.values())
    guides = [command for command in walk_commands("en", rest=False) if "--dry-run" not in command]
    names = list(dict.fromkeys(command.split()[1] for command in guides))
    assert [name for name in names if name in EXAMPLES] == [
        name for name in EXAMPLES if name not in ("demo", "run")
    ]
    for example in examples:
        assert run(*example.split(), "--help")[0] == 0, example


def test_bash_completes_commands_and_options() -> None:
    script = """eval "$(medmost completion bash)"
    try() { COMP_WORDS=(medmost "$@"); COMP_CWORD=$#; _medmost_completion medmost; echo "${COMPREPLY[*]}"; }
    try safe; try safety-stops release --re"""
    environ = os.environ | {"PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}"}
    result = subprocess.run(["bash", "-c", script], env=environ, capture_output=True, text=True, check=True)
    assert result.stdout.splitlines() == ["safety-stops", "--reason"]


@pytest.mark.parametrize(
    ("environ", "expected"),
    [
        ({}, "ru"),
        ({"LANG": "C"}, "ru"),
        ({"LANG": "C.UTF-8"}, "ru"),
        ({"LANG": "de_DE.UTF-8"}, "ru"),
        ({"LANG": "en_US.UTF-8"}, "en"),
        ({"LANG": "en_US.UTF-8", "LC_ALL": "C"}, "ru"),
        ({"LANG": "ru_RU.UTF-8", "LC_MESSAGES": "en_GB", "LC_ALL": ""}, "en"),
        ({"LANG": "en_US.UTF-8", "MEDMOST_LANG": "ru"}, "ru"),
        ({"LC_ALL": "ru_RU.UTF-8", "MEDMOST_LANG": "en"}, "en"),
    ],
)
def test_language_follows_the_environment(
    monkeypatch: pytest.MonkeyPatch, environ: dict[str, str], expected: str
) -> None:
    for name in (*LOCALE_VARIABLES, "MEDMOST_LANG"):
        monkeypatch.setenv(name, environ.get(name, ""))
    assert lang() == expected


def test_lang_option_overrides_the_environment(run: Run, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("MEDMOST_LANG", "en")
    assert "Нет такой команды" in run("frobnicate", "--lang", "ru")[1]
