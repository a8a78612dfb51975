"""Test that `medmost restore` lets the previous release run again after an upgrade.

`make test-rollback` builds the previous release with its own dependencies and runs this test.
"""

from __future__ import annotations

import asyncio
import csv
import os
import sqlite3
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, closing
from dataclasses import dataclass
from pathlib import Path

import aiohttp
import orjson
import pytest
from tools.ports import free_port

from support.e2e.processes import SYSTEMS, Systems, command, until

PREVIOUS_BIN = os.environ.get("MEDMOST_FORMER")
pytestmark = [
    pytest.mark.slow,
    pytest.mark.full,
    pytest.mark.timeout(600),
    pytest.mark.skipif(not PREVIOUS_BIN, reason="the released program: make test-rollback builds it"),
]


@dataclass
class PreviousRelease:
    """The previous release of medmost, with the simulator from the same release."""

    systems: Systems

    async def run(self, *arguments: str, code: int = 0) -> str:
        """Run a command, assert that it exits with `code`, and return its combined output."""
        environ = os.environ | {"MEDMOST_CONFIG": str(self.systems.folder), "MEDMOST_LANG": "en"}
        process = await asyncio.create_subprocess_exec(
            f"{PREVIOUS_BIN}/medmost",
            *arguments,
            env=environ,
            stdout=asyncio.subprocess.PIPE,
            stderr=asyncio.subprocess.STDOUT,
        )
        output = (await process.communicate())[0].decode()
        assert process.returncode == code, f"medmost {' '.join(arguments)}: {process.returncode}\n{output}"
        return output


@asynccontextmanager
async def previous_release(directory: Path) -> AsyncIterator[PreviousRelease]:
    urls = {system: f"http://127.0.0.1:{free_port()}" for system in SYSTEMS}
    ports = [
        argument for name, url in urls.items() for argument in (f"--{name}-port", url.rpartition(":")[2])
    ]
    console = f"http://127.0.0.1:{free_port()}"
    config = directory / "medmost"
    with (directory / "stand.log").open("wb") as log:
        process = await asyncio.create_subprocess_exec(
            f"{PREVIOUS_BIN}/medmost-stand",
            "--people",
            "30",
            "--seed",
            "5",
            "--write-config",
            str(config),
            "--console-url",
            console,
            *ports,
            stdout=log,
            stderr=log,
        )
    async with aiohttp.ClientSession() as session:
        try:
            for url in urls.values():
                await until(lambda url=url: _is_up(session, url), f"the stand at {url}")
            yield PreviousRelease(Systems(config, urls, console, {}, session))
        finally:
            process.terminate()
            await process.wait()


async def _is_up(session: aiohttp.ClientSession, url: str) -> bool:
    try:
        async with session.get(f"{url}/health") as response:
            return response.status == 200
    except aiohttp.ClientError:
        return False


def schema_revision(systems: Systems) -> str:
    with closing(sqlite3.connect(systems.folder / "state.db")) as connection:
        return connection.execute("SELECT version_num FROM alembic_version").fetchone()[0]


async def test_previous_release_works_after_rollback(tmp_path: Path) -> None:
    async with previous_release(tmp_path) as previous:
        systems = previous.systems
        linked = [person for person in await systems.citizens() if person["trusted"]][:5]
        with (tmp_path / "links.csv").open("w", newline="") as file:
            writer = csv.writer(file)
            writer.writerow(["oid", "policy_number", "consent"])
            writer.writerows(
                [person["oid"], person["policy_number"], "согласие на бумаге"] for person in linked
            )
        await previous.run("migrate")
        await previous.run("link", "import", str(tmp_path / "links.csv"))
        await previous.run("sync")
        before = await previous.run("status", "--json")
        previous_revision = schema_revision(systems)

        result = await command(systems, "sync")
        assert result.code == 0, str(result)
        ref = next(iter(await systems.export("emias", "policies")))
        await systems.change("emias", "policies", ref, phone="+79990000001")
        result = await command(systems, "link", "revoke", "1")
        assert result.code == 0, str(result)
        result = await command(systems, "sync")
        assert result.code == 0, str(result)
        assert "+7(999)0000001" in str(await systems.export("gosuslugi", "policies"))

        last_effects = {system: await systems.last_effect(system) for system in SYSTEMS}
        if schema_revision(systems) != previous_revision:  # otherwise, there is nothing to restore
            (copy,) = systems.folder.glob("state.db.before-update-*")
            assert "MM-STATE-NEWER" in await previous.run("status", code=1)
            await previous.run("restore", str(copy))
        await previous.run("sync")
        for system in SYSTEMS:
            assert await systems.effects(system, last_effects[system], "medmost") == []
        await previous.run("audit")
        await previous.run("journal", "verify")
        states = {
            link["id"]: link["state"] for link in orjson.loads(await previous.run("link", "list", "--json"))
        }
        assert states == {1: "revoked"} | dict.fromkeys(range(2, 6), "active")
        await systems.change("emias", "policies", ref, phone="+79990000002")
        await previous.run("sync")
        assert "+7(999)0000002" in str(await systems.export("gosuslugi", "policies"))
        after = orjson.loads(await previous.run("status", "--json"))
        assert after["kinds"]["policy"]["level"] == orjson.loads(before)["kinds"]["policy"]["level"]
