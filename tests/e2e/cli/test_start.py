"""`medmost status` is answered without loading the program, and says the same as the whole program."""

from __future__ import annotations

import asyncio
import os
import sys
from collections.abc import AsyncIterator
from typing import Any

import orjson
import pytest
import pytest_asyncio

from support.e2e.acting import settled
from support.e2e.processes import Systems, medmost, stand

pytestmark = [pytest.mark.asyncio(loop_scope="module"), pytest.mark.slow]
MOVING = ("token_seconds", "last_ok", "skew_seconds", "calls_per_minute")
SHOWN_MODULES = """
import sys
from {module} import main
try:
    main()
finally:
    loaded = [name for name in {names!r} if name in sys.modules]
    print(*loaded, file=sys.stderr)
"""
ALWAYS_TOO_HEAVY = (
    "typer", "pydantic", "rich", "sqlalchemy", "structlog", "lxml", "jinja2", "aiohttp", "medmost.app"
)  # fmt: skip
FOR_CALLS = ("asyncio", "cryptography", "sqlite3")


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def systems(tmp_path_factory: pytest.TempPathFactory) -> AsyncIterator[Systems]:
    async with stand(tmp_path_factory.mktemp("start"), people=12, seed=5) as found:
        yield found


async def status(systems: Systems, module: str = "medmost.cli.start") -> tuple[dict[str, Any], set[str]]:
    """The answer of a program that begins in `module`, without what moves by itself, and the heavy modules
    that it has loaded."""
    code = SHOWN_MODULES.format(module=module, names=ALWAYS_TOO_HEAVY + FOR_CALLS)
    environ = {**os.environ, **systems.environ, "MEDMOST_CONFIG": str(systems.folder)}
    process = await asyncio.create_subprocess_exec(
        sys.executable, "-c", code, "status", "--json", env=environ, stdout=-1, stderr=-1
    )
    out, err = await process.communicate()
    answer = orjson.loads(out)
    for system in answer["systems"].values():
        for name in MOVING:
            system.pop(name)
    for kind in answer["kinds"].values():
        kind.pop("freshness_seconds")
    return answer, set(err.decode().split())


async def test_running_process_answers_and_nothing_heavy_is_loaded(systems: Systems) -> None:
    async with medmost(systems, poll=(3600, 3600)) as running:
        await settled(running)
        answer, loaded = await status(systems)
        assert answer["kinds"]["policy"]["pairs"] > 0
        assert not loaded


async def test_state_at_rest_is_read_without_the_program(systems: Systems) -> None:
    whole, _ = await status(systems, "medmost.cli.main")
    quick, loaded = await status(systems)
    assert quick == whole
    assert loaded <= set(FOR_CALLS)


async def test_changed_configuration_is_taken_in_first(systems: Systems) -> None:
    await status(systems)
    file = systems.folder / "medmost.toml"
    text = file.read_text()
    file.write_text(text + "\n")
    try:
        assert "medmost.app" in (await status(systems))[1]
        assert "medmost.app" not in (await status(systems))[1]
    finally:
        file.write_text(text)
