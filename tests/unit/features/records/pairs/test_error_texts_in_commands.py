"""Every command that reports a rejected or failing write prints the system's text only with `--values`."""

import asyncio
from pathlib import Path
from typing import Any

import msgspec
import pytest
from typer.testing import CliRunner

from medmost.cli.main import app
from medmost.dispatch import operate, run
from medmost.domain.errors import Transient
from medmost.features.daily_work.tasks.schemas import ListTasks
from medmost.features.records.pairs import cli as records_cli
from medmost.operations.base import Request
from medmost.systems.contract import Write
from medmost.terminal import execute
from medmost.translation import verbatim
from support.memory.clinic import FIRST
from support.memory.connections import PILOT, City, open_city

pytestmark = pytest.mark.slow

TEXT = "quoted"


async def assert_text_needs_values(city: City, monkeypatch: pytest.MonkeyPatch, command: str) -> None:
    loop = asyncio.get_running_loop()

    def perform(_: Path | None, request: Request[Any]) -> tuple[int, Any]:
        operation = operate(city.app, request.operation, msgspec.to_builtins(request))
        return asyncio.run_coroutine_threadsafe(operation, loop).result()

    for module in (execute, records_cli):
        monkeypatch.setattr(module, "perform", perform)
    plain = await asyncio.to_thread(CliRunner().invoke, app, command, catch_exceptions=False)
    full = await asyncio.to_thread(CliRunner().invoke, app, f"{command} --values", catch_exceptions=False)
    assert TEXT not in plain.output, command
    assert TEXT in full.output, command
    assert full.exit_code == plain.exit_code


async def test_rejection(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    async with open_city(tmp_path) as city:
        city.env.gosuslugi.reject_writes("result", reason=TEXT)
        city.enter("new", PILOT)
        await city.sync()
        (task,) = await run(city.app, ListTasks())
        for command in ("records list", f"records show {FIRST}", f"patient show {FIRST}", f"tasks {task.id}"):
            await assert_text_needs_values(city, monkeypatch, f"{command} --json")
        await assert_text_needs_values(city, monkeypatch, f"tasks {task.id}")


async def test_failed_delivery(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    async def fail(_: Write) -> None:
        error = Transient("MM-SYS-DOWN", verbatim("failed"))
        error.explanation = ("HTTP 500", TEXT)
        raise error

    async with open_city(tmp_path) as city:
        monkeypatch.setattr(city.env.gosuslugi, "write", fail)
        city.enter("new", PILOT)
        await city.sync()
        await city.env.database.write(lambda tx: tx.execute("UPDATE delivery SET state = 'dead'").rowcount)
        await assert_text_needs_values(city, monkeypatch, "failed-deliveries list")
