"""Tests for the prompts of `user add`, and its default role, which is the least privileged one."""

import io
from typing import Any

import pytest
from msgspec import structs
from typer.testing import CliRunner

from medmost.features.administration.users import cli as users
from medmost.features.administration.users.schemas import AddUser


class Terminal(io.StringIO):
    def isatty(self) -> bool:
        return True


@pytest.fixture
def captured_request(monkeypatch: pytest.MonkeyPatch) -> dict[str, Any]:
    """Capture the fields of the request that `user add` sends."""
    fields: dict[str, Any] = {}

    def perform(_config: Any, request: AddUser) -> tuple[int, Any]:
        fields.update(structs.asdict(request))
        return 0, {}

    monkeypatch.setattr(users, "perform", perform)
    return fields


def test_role_defaults_to_viewer_without_a_terminal(captured_request: dict[str, Any]) -> None:
    result = CliRunner().invoke(users.app, ["add", "anna"], input="a long password\n")
    assert (result.exit_code, captured_request["role"], captured_request["password"]) == (
        0,
        "viewer",
        "a long password",
    )
    assert "medmost user role anna" in result.stderr


def test_explicit_role_is_used(captured_request: dict[str, Any]) -> None:
    result = CliRunner().invoke(users.app, ["add", "anna", "--role", "admin"], input="a long password\n")
    assert (result.exit_code, captured_request["role"], result.stderr) == (0, "admin", "")


def test_role_is_prompted_for_in_a_terminal(
    captured_request: dict[str, Any], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("sys.stdin", Terminal())
    inputs = iter(["clerk", "a long password", "a long password"])
    monkeypatch.setattr(users.typer, "prompt", lambda *_, **__: next(inputs))
    with pytest.raises(users.typer.Exit):
        users.add(name="anna")
    assert (captured_request["role"], captured_request["password"]) == ("clerk", "a long password")


def test_password_is_confirmed_in_russian(
    captured_request: dict[str, Any], monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setenv("MEDMOST_LANG", "ru")
    monkeypatch.setattr("sys.stdin", Terminal())
    inputs = iter(["a mistyped password", "a long password", "a long password", "a long password"])
    monkeypatch.setattr("getpass.getpass", lambda _prompt: next(inputs))
    with pytest.raises(users.typer.Exit):
        users.add(name="anna", role="clerk")
    output = capsys.readouterr()
    assert output.out.startswith("Пароль:Повторите пароль:" * 2)
    assert output.err == "Пароли не совпадают. Попробуйте ещё раз.\n"
    assert captured_request["password"] == "a long password"
