"""Whoever is let into the console without a named role gets the least one."""

from __future__ import annotations

import io
from typing import Any

import pytest
from msgspec import structs
from typer.testing import CliRunner

from medmost.features.users import cli as users
from medmost.features.users.schemas import AddUser
from medmost.terminal import execute as performing


@pytest.fixture
def asked(monkeypatch: pytest.MonkeyPatch) -> dict[str, Any]:
    """What `user add` asks the state for."""
    told: dict[str, Any] = {}

    def perform(_config: Any, request: AddUser) -> tuple[int, Any]:
        told.update(structs.asdict(request))
        return 0, {}

    monkeypatch.setattr(performing, "perform", perform)
    return told


def test_without_a_terminal_it_is_the_least(asked: dict[str, Any]) -> None:
    ran = CliRunner().invoke(users.app, ["add", "anna"], input="a long password\n")
    assert (ran.exit_code, asked["role"], asked["password"]) == (0, "viewer", "a long password")
    assert "medmost user role anna" in ran.stderr


def test_named_role_is_taken_as_before(asked: dict[str, Any]) -> None:
    ran = CliRunner().invoke(users.app, ["add", "anna", "--role", "admin"], input="a long password\n")
    assert (ran.exit_code, asked["role"], ran.stderr) == (0, "admin", "")


def test_role_is_asked_for_at_a_terminal(asked: dict[str, Any], monkeypatch: pytest.MonkeyPatch) -> None:
    class Terminal(io.StringIO):
        def isatty(self) -> bool:
            return True

    monkeypatch.setattr("sys.stdin", Terminal())
    answers = iter(["clerk", "a long password"])
    monkeypatch.setattr(users.typer, "prompt", lambda *_, **__: next(answers))
    with pytest.raises(users.typer.Exit):
        users.add("anna")
    assert (asked["role"], asked["password"]) == ("clerk", "a long password")
