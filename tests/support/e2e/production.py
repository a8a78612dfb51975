"""Servers, workers and a verifiable write load for tests of a production setup."""

import asyncio
import json
import os
import random
import shutil
import subprocess
import sys
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager, contextmanager, suppress
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from tools.ports import free_port

from services.brokers import TOOL
from support.e2e.assert_in_sync import duplicate_writes, sync_differences
from support.e2e.kills import TrackedChange, lost_changes, make_tracked_changes
from support.e2e.processes import Process, Systems, command, link_all_citizens, until
from support.paths import ROOT

FAST = {"MEDMOST_POLL__MIN": "2", "MEDMOST_POLL__MAX": "2", "MEDMOST_DELIVER__DEADLINE": "3"}
CONSOLE_ROLES = "poll,receive,relay,deliver,schedule,audit,notify,console"
DELIVERY_ROLES = "poll,relay,deliver,schedule"
TIMEOUT_SECONDS = 120.0
PREVIOUS_RELEASE = (ROOT / "Makefile").read_text().partition("\nRELEASED := ")[2].split()[0]


def missing(reason: str) -> None:
    """Skip the test, or fail it if the run requires all services."""
    (pytest.fail if os.environ.get("MEDMOST_REQUIRE_SERVICES") == "1" else pytest.skip)(reason)


def services(folder: Path, *arguments: str) -> subprocess.CompletedProcess[str]:
    tool = [sys.executable, str(TOOL), *arguments, "--folder", str(folder)]
    return subprocess.run(tool, capture_output=True, text=True, check=False)


@contextmanager
def own_server(name: str, folder: Path) -> Iterator[dict[str, Any]]:
    """Start a server that no other test uses, and yield its entry from the state file."""
    try:
        if (started := services(folder, "start", name)).returncode:
            missing(started.stderr)
        yield json.loads((folder / "state.json").read_text())[name]
    finally:
        services(folder, "stop").check_returncode()


def released_source(commit: str, directory: Path) -> dict[str, str]:
    """Extract a release, and return the variables that make Python run it with the current dependencies."""
    archive = subprocess.run(["git", "-C", ROOT, "archive", commit, "src"], capture_output=True, check=False)
    if archive.returncode:
        pytest.skip("this copy of the repository has no history")
    subprocess.run(["tar", "-x", "-C", directory], input=archive.stdout, check=True)
    return {"PYTHONPATH": str(directory / "src"), "PYTHONDONTWRITEBYTECODE": ""}


def add_host(systems: Systems, name: str) -> Systems:
    """Return another medmost host, which has the same settings and keys but its own withdrawal log."""
    folder = systems.folder.with_name(name)
    shutil.copytree(systems.folder, folder, ignore=shutil.ignore_patterns("*.recovery.*", "*.sock"))
    return replace(systems, folder=folder)


def worker(systems: Systems, name: str, roles: str, *, alone: bool = False, **environ: str) -> Process:
    variables = {**os.environ, "MEDMOST_CONFIG": str(systems.folder), **systems.environ, **FAST, **environ}
    variables["MEDMOST_METRICS__PORT"] = str(free_port())
    log = systems.folder.parent / f"{name}.log"
    return Process(name, ["medmost.cli.main", "worker", "--roles", roles], log, variables, alone=alone)


async def start_worker(process: Process) -> None:
    async def started() -> bool:
        assert process.running, process.tail()
        return "worker" in process.log.read_text() and '"roles"' in process.log.read_text()

    await process.start()
    await until(started, f"{process.name} to start", TIMEOUT_SECONDS)


@asynccontextmanager
async def running(*workers: Process) -> AsyncIterator[None]:
    try:
        await asyncio.gather(*map(start_worker, workers))
        yield
    finally:
        await asyncio.gather(*(process.stop() for process in workers if process.running))


async def link_and_migrate(systems: Systems, **environ: str) -> list[str]:
    """Link all citizens and synchronize their records. Return their policy numbers."""
    linked = [str(person["policy_number"]) for person in await link_all_citizens(systems)]
    migrated = await command(systems, "migrate", within=TIMEOUT_SECONDS, **environ)
    assert migrated.code == 0, str(migrated)
    return linked


class Load:
    """Changes with unique values in both systems, and the check that each one arrives exactly once."""

    def __init__(self, systems: Systems, linked: list[str]) -> None:
        self._systems = systems
        self._linked = linked
        self._chance = random.Random(1)
        self.changes: list[TrackedChange] = []

    @asynccontextmanager
    async def applied(self) -> AsyncIterator[None]:
        task = asyncio.create_task(
            make_tracked_changes(self._systems, self._linked, self._chance, self.changes)
        )
        try:
            yield
            await self.continues(1)  # the load has survived the block
        finally:
            task.cancel()
            with suppress(asyncio.CancelledError):
                await task

    async def continues(self, count: int = 2) -> list[TrackedChange]:
        """Wait for `count` more changes, and return them."""
        before = len(self.changes)

        async def has_more_changes() -> bool:
            return len(self.changes) >= before + count

        await until(has_more_changes, "more changes", TIMEOUT_SECONDS)
        return self.changes[before:]

    async def is_delivered(self) -> None:
        """Wait until new changes have reached the other system."""
        await self._arrive(await self.continues())

    async def _arrive(self, changes: list[TrackedChange]) -> None:
        lost: list[str] = []

        async def arrived() -> bool:
            await asyncio.sleep(0.3)
            followed, lost[:] = await lost_changes(self._systems, changes)
            return bool(followed) and not lost

        try:
            await until(arrived, "all changes to arrive", TIMEOUT_SECONDS)
        except AssertionError as error:
            raise AssertionError(f"{error}: {lost}") from None

    async def verify(self) -> None:
        """Assert that every change arrives, that the systems agree and that no write was applied twice."""

        async def in_sync() -> bool:
            return not await sync_differences(self._systems, self._linked)

        await self._arrive(self.changes)
        await until(in_sync, "both systems to agree", TIMEOUT_SECONDS)
        assert await duplicate_writes(self._systems) == []
