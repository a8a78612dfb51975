"""In a terminal, a command prints an operation's warning and binds the request to the confirmed effect."""

from pathlib import Path

import msgspec
import pytest
import typer

from medmost.domain.errors import Fatal
from medmost.features.records.conflicts.schemas import ResolveAlike
from medmost.operations.base import PREVIEW
from medmost.terminal import execute
from support.console.server import console_env

pytestmark = pytest.mark.slow


async def test_confirmed_request_is_refused_if_its_effect_has_changed(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    async with console_env(tmp_path) as env:
        await env.create_conflicts(3)
        request = ResolveAlike(id=1, take="emias")
        preview = await env.operate(request.operation, **msgspec.to_builtins(request), **{PREVIEW: True})
        capsys.readouterr()
        answers = [True, False]
        monkeypatch.setattr(execute, "perform", lambda *_, **__: preview)
        monkeypatch.setattr(execute, "is_interactive", lambda _: True)
        monkeypatch.setattr(typer, "confirm", lambda _: answers.pop())
        with pytest.raises(typer.Exit):
            execute.ask_in_terminal(None, request, json=False)
        execute.ask_in_terminal(None, request, json=False)
        assert ": 3)." in capsys.readouterr().out

        await env.operate("conflicts.resolve", id=2, take="gosuslugi")
        with pytest.raises(Fatal, match="MM-ACTION-STALE"):
            await env.operate(request.operation, **msgspec.to_builtins(request))
