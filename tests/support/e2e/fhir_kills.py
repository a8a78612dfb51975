"""Kill `medmost run` while it synchronizes the simulated Gosuslugi with a third-party FHIR server.

Users change policies in both systems, and each system's own history must show each change exactly once.
For a longer run, use `make fhir ARGS="--server hapi --kills 100 --people 150 --seed 7"`.
"""

from __future__ import annotations

import argparse
import asyncio
import os
import random
import re
import shutil
import sys
import tempfile
import time
from collections import Counter
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import aiohttp

from medmost_demo.fhir_clinic import fhir_server, fill
from support.e2e.processes import (
    Body,
    Process,
    Systems,
    answers,
    command,
    link_everyone,
    medmost,
    stand,
    until,
)

OMS = "https://fhir.ru/ig/core/systems/oms"
MARK = "urn:medmost:origin"
ROUND = 20
"""The maximum number of kills between two verifications. Each kill needs two policies of its own."""
FAST = {"MEDMOST_POLL__MIN": "1", "MEDMOST_POLL__MAX": "1"}


@dataclass
class Toll:
    """The counts and errors of a run."""

    kills: int = 0
    changes: int = 0
    marked: int = 0
    seconds: float = 0.0
    trouble: list[str] = field(default_factory=list)

    def __str__(self) -> str:
        return (
            f"{self.kills} kills, {self.changes} changes of people, "
            f"{self.marked} records made by medmost at the "
            f"server, {self.seconds:.0f} s, {len(self.trouble)} troubles"
        )


class Clinic:
    """A client that reads and edits the FHIR server as the clinic's staff would."""

    def __init__(self, session: aiohttp.ClientSession, url: str) -> None:
        """`session` must request uncached responses."""
        self._session, self._url = session, url

    async def _call(self, method: str, path: str, body: Body | None = None) -> Body:
        async with self._session.request(method, f"{self._url}/{path}", json=body) as answer:
            assert answer.status < 300, await answer.text()
            return dict(await answer.json(content_type=None))

    async def rows(self, path: str) -> list[Body]:
        return [
            entry["resource"]
            for entry in (await self._call("GET", path)).get("entry", ())
            if "resource" in entry
        ]

    async def patient(self, policy: str) -> Body:
        return (await self.rows(f"Patient?identifier={OMS}|{policy}"))[0]

    async def set_phone(self, policy: str, phone: str) -> None:
        patient = await self.patient(policy)
        others = [one for one in patient.get("telecom", ()) if one["system"] != "phone"]
        patient["telecom"] = [*others, {"system": "phone", "value": phone}]
        await self._call("PUT", f"Patient/{patient['id']}", patient)

    async def emails(self, policy: str) -> list[str]:
        """Return the patient's email address in each version of the resource, newest first."""
        versions = await self.rows(f"Patient/{(await self.patient(policy))['id']}/_history")
        return [email_of(version) for version in versions]

    async def marks(self) -> list[str]:
        """Return the origin ID of each resource that medmost created."""
        made: dict[str, Body] = {}
        for kind in ("Patient", "Appointment"):
            start = 0
            while rows := await self.rows(f"{kind}?_sort=_id&_count=50&_offset={start}"):
                made |= {f"{kind}/{row['id']}": row for row in rows}
                start += len(rows)
        rows = list(made.values())
        return [mark["value"] for one in rows for mark in one.get("identifier", ()) if mark["system"] == MARK]


def email_of(patient: Body) -> str:
    return next((one["value"] for one in patient.get("telecom", ()) if one["system"] == "email"), "")


def stands_in(systems: Systems, server: str, url: str) -> None:
    """Replace EMIAS with the FHIR server in the generated configuration."""
    if server == "medplum":
        (systems.folder / "systems").mkdir()
        shutil.copyfile(Path(__file__).with_name("medplum.yaml"), systems.folder / "systems" / "medplum.yaml")
    name, file = {"hapi": "fhir-r4"}.get(server, server), systems.folder / "systems.toml"
    before, table, emias = file.read_text().partition("[emias]\n")
    file.write_text(before + table + re.sub("base_url = .*", f'system = "{name}"\nbase_url = "{url}"', emias))


async def untroubled(systems: Systems, linked: list[Body]) -> dict[str, str]:
    """Return the Gosuslugi ID of each linked, active and synchronized policy, by policy number."""
    told = (await command(systems, "status", "--json")).json()["kinds"]["policy"]["named"]
    troubled = {one["gosuslugi"] for rows in told.values() for one in rows}
    numbers = {one["policy_number"] for one in linked}
    policies = await systems.export("gosuslugi", "policies")
    return {
        body["Номер полиса"]: ref
        for ref, body in policies.items()
        if body["Номер полиса"] in numbers and ref not in troubled and body["Статус"] == "Действует"
    }


class Round:
    """A series of kills with two edits before each, and the checks of their outcome."""

    def __init__(self, systems: Systems, clinic: Clinic, policies: dict[str, str], number: int) -> None:
        self._systems, self._clinic, self._policies, self._number = systems, clinic, policies, number
        self.phones: dict[str, str] = {}
        self.emails: dict[str, str] = {}
        self._before = 0

    async def kill(self, kills: int, chance: random.Random, log: Path) -> None:
        """Repeatedly change a policy in each system, start medmost and kill it shortly afterward."""
        self._before = await self._systems.last_effect("gosuslugi")
        chosen = chance.sample(sorted(self._policies), 2 * kills)
        environ = {**os.environ, "MEDMOST_CONFIG": str(self._systems.folder), **FAST}
        process = Process("medmost", ["medmost.cli.main", "run"], log, environ)
        for turn, (one, other) in enumerate(zip(chosen[:kills], chosen[kills:], strict=True)):
            self.phones[one] = f"+7910{self._number:03}{turn:04}"
            self.emails[other] = f"after-kill-{self._number}-{turn}@example.ru"
            await self._clinic.set_phone(one, self.phones[one])
            changed = {"Электронная почта": self.emails[other]}
            await self._systems.change("gosuslugi", "policies", self._policies[other], **changed)
            await process.start()
            await answers(f"{self._systems.console}/health/live", process)
            await asyncio.sleep(chance.uniform(0.0, 1.5))
            assert process.running, process.tail()
            await process.kill()

    async def written(self) -> Counter[Any]:
        """Return how many times medmost wrote each Gosuslugi policy during this round."""
        effects = await self._systems.effects("gosuslugi", self._before, client="medmost")
        return Counter(one["id"] for one in effects if one["collection"] == "policies")

    async def arrived(self) -> bool:
        there = [email_of(await self._clinic.patient(policy)) for policy in self.emails]
        wanted = {self._policies[policy] for policy in self.phones}
        return there == list(self.emails.values()) and set(await self.written()) == wanted

    async def troubles(self) -> list[str]:
        """Return a description of each change that was not written exactly once."""
        twice = [
            f"{ref} was written {times} times" for ref, times in (await self.written()).items() if times != 1
        ]
        for policy, email in self.emails.items():
            if (times := (await self._clinic.emails(policy)).count(email)) != 1:
                twice.append(f"{email} was written {times} times")
        return twice


async def play(folder: Path, server: str, url: str, *, people: int, kills: int, seed: int) -> Toll:
    """Fill the empty server, synchronize both systems, and then kill medmost `kills` times."""
    toll, chance, began = Toll(), random.Random(seed), time.monotonic()
    await fill(url, people, seed)
    fresh = {"Cache-Control": "no-cache"}
    async with (
        stand(folder, people=people, seed=seed) as systems,
        aiohttp.ClientSession(headers=fresh) as session,
    ):
        stands_in(systems, server, url)
        clinic = Clinic(session, url)
        linked = await link_everyone(systems)
        moved = await command(systems, "migrate", "--json", within=900)
        assert moved.code == 0, str(moved)
        policies = await untroubled(systems, linked)
        while toll.kills < kills and not toll.trouble:
            number = min(ROUND, kills - toll.kills, len(policies) // 2)
            turn = Round(systems, clinic, policies, toll.kills)
            await turn.kill(number, chance, folder / "killed.log")
            async with medmost(systems, poll=(1, 1)) as running:
                await until(turn.arrived, "every change at the other side", within=240)
                await running.quiet()
            toll.kills += number
            toll.changes += 2 * number
            toll.trouble += await turn.troubles()
        marks = await clinic.marks()
        toll.marked = len(marks)
        toll.trouble += [
            f"{mark} was made {times} times" for mark, times in Counter(marks).items() if times > 1
        ]
    toll.seconds = time.monotonic() - began
    return toll


async def main() -> int:
    parser = argparse.ArgumentParser(prog="make fhir", description=__doc__)
    parser.add_argument("--server", choices=("hapi", "medplum"), default="hapi")
    parser.add_argument("--kills", type=int, default=50)
    parser.add_argument("--people", type=int, default=100)
    parser.add_argument("--seed", type=int, default=1)
    given = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="medmost-fhir-") as name:
        async with fhir_server(Path(name), None, given.server) as url:
            folder = Path(name, "run")
            folder.mkdir()
            toll = await play(
                folder, given.server, url, people=given.people, kills=given.kills, seed=given.seed
            )
    for line in toll.trouble:
        sys.stdout.write(f"  {line}\n")
    sys.stdout.write(f"{given.server}, seed {given.seed}: {toll}\n")
    return 1 if toll.trouble else 0


if __name__ == "__main__":
    sys.exit(asyncio.run(main()))
