"""Long lists accept `--limit`, and are complete without it."""

import asyncio
from pathlib import Path
from typing import Any

import msgspec
import orjson
import pytest
from typer.testing import CliRunner

from medmost.cli.main import app
from medmost.dispatch import operate
from medmost.domain.errors import Transient
from medmost.operations.base import Request
from medmost.systems.contract import Write
from medmost.terminal import execute
from medmost.translation import verbatim
from support.memory.connections import PILOT, open_city

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("command", ["link list", "failed-deliveries list"])
async def test_limit_shortens_a_list(command: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    loop = asyncio.get_running_loop()

    def perform(_: Path | None, request: Request[Any]) -> tuple[int, Any]:
        operation = operate(city.app, request.operation, msgspec.to_builtins(request))
        return asyncio.run_coroutine_threadsafe(operation, loop).result()

    async def fail(_: Write) -> None:
        raise Transient("MM-SYS-DOWN", verbatim("failed"))

    async def invoke(options: str) -> Any:
        return await asyncio.to_thread(CliRunner().invoke, app, f"{command} --json {options}")

    monkeypatch.setattr(execute, "perform", perform)
    async with open_city(tmp_path) as city:
        await city.env.link("7799000000000017")
        monkeypatch.setattr(city.env.gosuslugi, "write", fail)
        city.enter("one", PILOT)
        city.enter("two", PILOT)
        await city.sync()
        await city.env.database.write(lambda tx: tx.execute("UPDATE delivery SET state = 'dead'").rowcount)
        complete, limited = await invoke(""), await invoke("--limit 1")
        assert len(rows := orjson.loads(complete.stdout)) > 1
        assert not complete.stderr
        assert orjson.loads(limited.stdout) == rows[:1]
        assert "--limit" in limited.stderr
        assert (await invoke("--limit 0")).exit_code == 2
