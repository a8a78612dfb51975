"""After an update that was a mistake `medmost restore` brings the released program back to work.

`make former` builds that program, with its own packages, and plays this.
"""

from __future__ import annotations

import asyncio
import csv
import os
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass
from pathlib import Path

import aiohttp
import orjson
import pytest

from support.e2e.processes import SYSTEMS, Systems, command, until
from support.ports import free_port

FORMER = os.environ.get("MEDMOST_FORMER")
pytestmark = [
    pytest.mark.slow,
    pytest.mark.timeout(600),
    pytest.mark.skipif(not FORMER, reason="the released program: make former builds it"),
]


@dataclass
class FormerProgram:
    """The released medmost beside its own stand."""

    systems: Systems

    async def run(self, *arguments: str, code: int = 0) -> str:
        """Runs a command of it, which has to end with `code`; returns all that it has printed."""
        environ = os.environ | {"MEDMOST_CONFIG": str(self.systems.folder), "MEDMOST_LANG": "en"}
        process = await asyncio.create_subprocess_exec(
            f"{FORMER}/medmost", *arguments,
            env=environ, stdout=asyncio.subprocess.PIPE, stderr=asyncio.subprocess.STDOUT,
        )  # fmt: skip
        said = (await process.communicate())[0].decode()
        assert process.returncode == code, f"medmost {' '.join(arguments)}: {process.returncode}\n{said}"
        return said


@asynccontextmanager
async def former_program(folder: Path) -> AsyncIterator[FormerProgram]:
    urls = {system: f"http://127.0.0.1:{free_port()}" for system in SYSTEMS}
    ports = [word for name, url in urls.items() for word in (f"--{name}-port", url.rpartition(":")[2])]
    console, config = f"http://127.0.0.1:{free_port()}", folder / "medmost"
    with (folder / "stand.log").open("wb") as log:
        process = await asyncio.create_subprocess_exec(
            f"{FORMER}/medmost-stand", "--people", "30", "--seed", "5", "--write-config", str(config),
            "--console-url", console, *ports, stdout=log, stderr=log,
        )  # fmt: skip
    async with aiohttp.ClientSession() as session:
        try:
            for url in urls.values():
                await until(lambda url=url: _answers(session, url), f"the stand at {url}")
            yield FormerProgram(Systems(config, urls, console, {}, session))
        finally:
            process.terminate()
            await process.wait()


async def _answers(session: aiohttp.ClientSession, url: str) -> bool:
    try:
        async with session.get(f"{url}/health") as answer:
            return answer.status == 200
    except aiohttp.ClientError:
        return False


async def test_the_released_program_goes_on_after_an_update_was_taken_back(tmp_path: Path) -> None:
    async with former_program(tmp_path) as former:
        systems = former.systems
        linked = [one for one in await systems.people() if one["trusted"]][:5]
        with (tmp_path / "links.csv").open("w", newline="") as lines:
            writer = csv.writer(lines)
            writer.writerow(["oid", "policy_number", "consent"])
            writer.writerows([one["oid"], one["policy_number"], "согласие на бумаге"] for one in linked)
        await former.run("migrate")
        await former.run("link", "import", str(tmp_path / "links.csv"))
        await former.run("sync")
        before = await former.run("status", "--json")

        ran = await command(systems, "sync")
        assert ran.code == 0, str(ran)
        ref = next(iter(await systems.export("emias", "policies")))
        await systems.change("emias", "policies", ref, phone="+79990000001")
        ran = await command(systems, "link", "revoke", "1")
        assert ran.code == 0, str(ran)
        ran = await command(systems, "sync")
        assert ran.code == 0, str(ran)
        assert "+7(999)0000001" in str(await systems.export("gosuslugi", "policies"))
        (copy,) = systems.folder.glob("state.db.before-update-*")

        assert "MM-STATE-NEWER" in await former.run("status", code=1)
        last = {system: await systems.last_effect(system) for system in SYSTEMS}
        await former.run("restore", str(copy))
        await former.run("sync")
        assert [await systems.effects(system, last[system], "medmost") for system in SYSTEMS] == [[], []]
        await former.run("audit")
        await former.run("journal", "verify")
        states = {one["id"]: one["state"] for one in orjson.loads(await former.run("link", "list", "--json"))}
        assert states == {1: "revoked"} | dict.fromkeys(range(2, 6), "active")
        await systems.change("emias", "policies", ref, phone="+79990000002")
        await former.run("sync")
        assert "+7(999)0000002" in str(await systems.export("gosuslugi", "policies"))
        now = orjson.loads(await former.run("status", "--json"))
        assert now["kinds"]["policy"]["level"] == orjson.loads(before)["kinds"]["policy"]["level"]
