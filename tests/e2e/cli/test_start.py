"""Tests that `medmost status` is cheap while the service runs, and never prevents it from starting."""

import asyncio
import os
import sys
from collections.abc import AsyncIterator
from typing import Any

import orjson
import pytest
import pytest_asyncio

from medmost.store.backends.sqlite_lock import COMMAND, StateLock
from support.e2e.processes import Systems, command, medmost, simulator_process
from support.e2e.user_actions import wait_for_initial_sync

pytestmark = [pytest.mark.asyncio(loop_scope="module"), pytest.mark.slow]
VOLATILE_FIELDS = ("token_seconds", "last_ok", "skew_seconds", "calls_per_minute")
SCRIPT = """
import sys
from {module} import main
try:
    main()
finally:
    loaded = [name for name in {names!r} if name in sys.modules]
    print(*loaded, file=sys.stderr)
"""
FORBIDDEN_MODULES = (
    "typer",
    "pydantic",
    "rich",
    "sqlalchemy",
    "structlog",
    "lxml",
    "jinja2",
    "aiohttp",
    "medmost.app",
    "asyncio",
    "cryptography",
    "sqlite3",
)


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def systems(tmp_path_factory: pytest.TempPathFactory) -> AsyncIterator[Systems]:
    async with simulator_process(tmp_path_factory.mktemp("start"), people=12, seed=5) as simulator:
        yield simulator


async def run_status(
    systems: Systems, module: str = "medmost.cli.start", names: tuple[str, ...] = FORBIDDEN_MODULES
) -> tuple[dict[str, Any], set[str]]:
    """Run `status` through the entry point in `module`.

    Return the result without its volatile fields, and the modules in `names` that were imported.
    """
    code = SCRIPT.format(module=module, names=names)
    environ = {**os.environ, **systems.environ, "MEDMOST_CONFIG": str(systems.folder)}
    process = await asyncio.create_subprocess_exec(
        sys.executable, "-c", code, "status", "--json", env=environ, stdout=-1, stderr=-1
    )
    out, err = await process.communicate()
    result = orjson.loads(out)
    for system in result["systems"].values():
        for name in VOLATILE_FIELDS:
            system.pop(name)
    for kind in result["kinds"].values():
        kind.pop("freshness_seconds")
    return result, set(err.decode().split())


async def test_status_from_running_process_imports_no_heavy_modules(systems: Systems) -> None:
    async with medmost(systems, poll=(3600, 3600)) as service:
        await wait_for_initial_sync(service)
        result, loaded = await run_status(systems)
        assert result["kinds"]["policy"]["pairs"] > 0
        assert not loaded
        assert result.keys() == (await run_status(systems, "medmost.cli.main"))[0].keys()


async def test_command_without_a_service_imports_only_its_own_operations(systems: Systems) -> None:
    own = "medmost.features.daily_work.status.service"
    _, loaded = await run_status(systems, names=(own, "medmost.features.reconciliation.migration.service"))
    assert own in loaded
    assert "medmost.features.reconciliation.migration.service" not in loaded


async def test_service_starts_while_a_command_holds_the_database(systems: Systems) -> None:
    await command(systems, "status")
    assert (systems.folder / "state.db.lock").read_bytes() == COMMAND
    probe = StateLock(systems.folder / "state.db")
    probe.acquire(for_command=True)
    asyncio.get_running_loop().call_later(2, probe.release)
    async with medmost(systems, poll=(3600, 3600)) as service:
        assert (await service.status())["kinds"]
