"""Test an upgrade from the previous release, and that `medmost restore` lets that release run again.

`make test-rollback` builds the previous release with its own dependencies and runs these tests.
"""

import asyncio
import csv
import os
import sqlite3
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, closing
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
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

    async def run(self, *arguments: str, code: int | None = 0) -> str:
        """Run a command, assert that it exits with `code` (None: 0 or 1), and return its combined output."""
        environ = os.environ | {"MEDMOST_CONFIG": str(self.systems.folder), "MEDMOST_LANG": "en"}
        process = await asyncio.create_subprocess_exec(
            f"{PREVIOUS_BIN}/medmost",
            *arguments,
            env=environ,
            stdout=asyncio.subprocess.PIPE,
            stderr=asyncio.subprocess.STDOUT,
        )
        output = (await process.communicate())[0].decode()
        assert process.returncode in ((0, 1) if code is None else (code,)), (
            f"medmost {' '.join(arguments)}: {process.returncode}\n{output}"
        )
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


async def write_links(
    systems: Systems, path: Path, count: int, consent: str = "согласие на бумаге"
) -> list[str]:
    """Write a list of the first citizens with a trusted account, and return their policy numbers."""
    linked = [person for person in await systems.citizens() if person["trusted"]][:count]
    with path.open("w", newline="") as file:
        writer = csv.writer(file)
        writer.writerow(["oid", "policy_number", "consent"])
        writer.writerows([person["oid"], person["policy_number"], consent] for person in linked)
    return [person["policy_number"] for person in linked]


async def test_upgrade_keeps_marked_results_and_corrects_a_missed_change(tmp_path: Path) -> None:
    """Any write of a result would need a new signature if the results went to REMD."""
    async with previous_release(tmp_path) as previous:
        systems = previous.systems

        async def conclusions() -> dict[str, str]:
            copies = (await systems.export("gosuslugi", "results")).values()
            return {
                copy["Номер документа"]: copy["Заключение"]
                for copy in copies
                if copy.get("Номер документа") in refs
            }

        async def run(*arguments: str) -> str:
            result = await command(systems, *arguments)
            assert result.code == 0, str(result)
            return result.out

        def potassium(value: float) -> list[dict]:
            return [{"name": "Калий", "value": value, "unit": "ммоль/л", "interpretation": "HH"}]

        withdrawn, linked = await write_links(systems, tmp_path / "links.csv", 2)
        usual = {
            "type": "LAB",
            "title": "Калий",
            "status": "FINAL",
            "specimen": "Моча",
            "observations": potassium(7),
        }
        refs = {}
        for name, number in (("withdrawn", withdrawn), ("linked", linked), ("missed", linked)):
            text = "Гемолиза нет" if name == "withdrawn" else "Биоматериал: слева"
            own = {"documentId": name, "policyNumber": number, "conclusion": text}
            refs[name] = str((await systems.as_user("emias", "POST", "results", usual | own))["id"])
        await previous.run("link", "import", str(tmp_path / "links.csv"))
        await previous.run("migrate")
        for name in ("withdrawn", "linked"):
            await systems.change("emias", "results", refs[name], observations=potassium(8))
        await previous.run("sync")
        await previous.run("link", "revoke", "1")
        # The clinic makes this change while neither release is running.
        await systems.change("emias", "results", refs["missed"], conclusion="Биоматериал: справа")
        before = await conclusions()
        assert ["исправлен" in before[name] for name in refs] == [True, True, False]
        assert "слева" in before["missed"]
        last_effect = await systems.last_effect("gosuslugi")

        await run("sync")
        for name in ("withdrawn", "linked"):
            await systems.change("emias", "results", refs[name], ehrId="saved again")
        await run("sync")
        await command(systems, "audit", "--kind", "result", "--repair")
        await write_links(
            systems, tmp_path / "links.csv", 1, f"новое согласие от {datetime.now(UTC):%d.%m.%Y}"
        )
        await run("link", "import", str(tmp_path / "links.csv"))
        await run("sync")
        await run("audit", "--kind", "result")
        after = await conclusions()
        assert after | {"missed": before["missed"]} == before
        assert "справа" in after["missed"]
        assert "исправлен" in after["missed"]
        assert len(await systems.effects("gosuslugi", last_effect, "medmost")) == 1
        assert "MM-BRAKE" not in await run("safety-stops", "list")

        await systems.change("emias", "results", refs["withdrawn"], observations=potassium(9))
        await run("sync")
        assert "Калий 9" in (await conclusions())["withdrawn"]


async def test_previous_release_works_after_rollback(tmp_path: Path) -> None:
    async with previous_release(tmp_path) as previous:
        systems = previous.systems
        await write_links(systems, tmp_path / "links.csv", 5)
        await previous.run("migrate")
        await previous.run("link", "import", str(tmp_path / "links.csv"))
        await previous.run("sync")
        before = await previous.run("status", "--json")
        previous_revision = schema_revision(systems)
        backup = tmp_path / "backup.db"
        await previous.run("backup", str(backup))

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
        if schema_revision(systems) != previous_revision:
            (backup,) = systems.folder.glob("state.db.before-update-*")
            assert "MM-STATE-NEWER" in await previous.run("status", code=1)
        else:
            await previous.run("journal", "verify")
        await previous.run("restore", str(backup))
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


@pytest.mark.parametrize("release", ["current", "previous"])
@pytest.mark.ci_variants(first=1)
async def test_booking_that_medmost_has_ended_is_no_cancellation_after_a_restore(
    tmp_path: Path, release: str
) -> None:
    async with previous_release(tmp_path) as previous:
        systems = previous.systems

        async def current(*arguments: str, code: int | None = 0) -> None:
            result = await command(systems, *arguments)
            assert result.code in ((0, 1) if code is None else (code,)), str(result)

        async def copies() -> list[tuple[str, bool]]:
            shown = (await systems.export("gosuslugi", "visits")).values()
            own = [copy for copy in shown if copy.get("Начало приёма", "").startswith(f"{day:%d.%m.%Y}")]
            return [
                (copy["Статус записи"], "Причина отмены" in copy) for copy in own if not copy.get("удалено")
            ]

        def at(hour: int) -> dict[str, str]:
            return {"startTime": f"{day}T{hour}:00:00+03:00", "endTime": f"{day}T{hour}:15:00+03:00"}

        (number,) = await write_links(systems, tmp_path / "links.csv", 1)
        day = datetime.now(UTC).date() + timedelta(days=200)
        other = next(
            visit for visit in (await systems.export("emias", "visits")).values() if "doctor" in visit
        )
        booking = {
            "policyNumber": number,
            "status": "BOOKED",
            "lpuOid": other["lpuOid"],
            "doctor": other["doctor"],
        }
        ref = str((await systems.as_user("emias", "POST", "visits", booking | at(10)))["id"])
        await previous.run("link", "import", str(tmp_path / "links.csv"))
        await previous.run("migrate")
        assert await copies() == [("Записан", False)]
        backup = tmp_path / "backup.db"
        await previous.run("backup", str(backup))

        await current("link", "revoke", "1")
        await systems.change("emias", "visits", ref, **at(12))
        await current("sync")
        assert await copies() == [("Отклонена", True)]

        last_effect = await systems.last_effect("emias")
        run = previous.run if release == "previous" else current
        await run("restore", str(backup))
        await run("sync")
        await systems.change("emias", "visits", ref, roomNumber="77")
        await run("sync")
        assert await systems.effects("emias", last_effect, "medmost") == []
        await write_links(
            systems, tmp_path / "links.csv", 1, f"новое согласие от {datetime.now(UTC):%d.%m.%Y}"
        )
        await run("link", "import", str(tmp_path / "links.csv"))
        # The restored pair may be held, if the list has the new record before the tombstone of the old one.
        await run("sync", code=None)
        await run("sync", code=None)
        assert await systems.effects("emias", last_effect, "medmost") == []
