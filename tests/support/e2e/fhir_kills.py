"""Kill `medmost run` while it synchronizes the simulated Gosuslugi with a third-party FHIR server.

Users change policies in both systems, and each system's own history must show each change exactly once.
For a longer run, use `make chaos-fhir ARGS="--server hapi --kills 100 --people 150 --seed 7"`.
"""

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
    command,
    link_all_citizens,
    medmost,
    simulator_process,
    until,
    wait_until_ready,
)

OMS = "https://fhir.ru/ig/core/systems/oms"
ORIGIN_SYSTEM = "urn:medmost:origin"
ROUND = 20
"""The maximum number of kills between two verifications. Each kill needs two policies of its own."""
FAST = {"MEDMOST_POLL__MIN": "1", "MEDMOST_POLL__MAX": "1", "MEDMOST_SYSTEMS__EMIAS__OVERLAP": "10"}
"""With the default overlap, each polling cycle of the first two minutes would read the entire server."""


@dataclass
class RunResult:
    """The counts and errors of a run."""

    kills: int = 0
    changes: int = 0
    marked: int = 0
    seconds: float = 0.0
    errors: list[str] = field(default_factory=list)

    def __str__(self) -> str:
        return (
            f"{self.kills} kills, {self.changes} user changes, "
            f"{self.marked} records created by medmost at the "
            f"server, {self.seconds:.0f} s, {len(self.errors)} errors"
        )


class FhirStaff:
    """A client that reads and edits the FHIR server as the clinic's staff would."""

    def __init__(self, session: aiohttp.ClientSession, url: str) -> None:
        """`session` must request uncached responses."""
        self._session = session
        self._url = url

    async def _call(self, method: str, path: str, body: Body | None = None) -> Body:
        async with self._session.request(method, f"{self._url}/{path}", json=body) as response:
            assert response.status < 300, await response.text()
            return dict(await response.json(content_type=None))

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
        others = [contact for contact in patient.get("telecom", ()) if contact["system"] != "phone"]
        patient["telecom"] = [*others, {"system": "phone", "value": phone}]
        await self._call("PUT", f"Patient/{patient['id']}", patient)

    async def emails(self, policy: str) -> list[str]:
        """Return the patient's email address in each version of the resource, newest first."""
        versions = await self.rows(f"Patient/{(await self.patient(policy))['id']}/_history")
        return [email_of(version) for version in versions]

    async def marks(self) -> list[str]:
        """Return the origin ID of each resource that medmost created."""
        created: dict[str, Body] = {}
        for kind in ("Patient", "Appointment"):
            start = 0
            while rows := await self.rows(f"{kind}?_sort=_id&_count=50&_offset={start}"):
                created |= {f"{kind}/{row['id']}": row for row in rows}
                start += len(rows)
        rows = list(created.values())
        return [
            identifier["value"]
            for patient in rows
            for identifier in patient.get("identifier", ())
            if identifier["system"] == ORIGIN_SYSTEM
        ]


def email_of(patient: Body) -> str:
    return next(
        (contact["value"] for contact in patient.get("telecom", ()) if contact["system"] == "email"), ""
    )


def replace_emias(systems: Systems, server: str, url: str) -> None:
    """Replace EMIAS with the FHIR server in the generated configuration."""
    if server == "medplum":
        (systems.folder / "systems").mkdir()
        shutil.copyfile(Path(__file__).with_name("medplum.yaml"), systems.folder / "systems" / "medplum.yaml")
    name = {"hapi": "fhir-r4"}.get(server, server)
    file = systems.folder / "systems.toml"
    before, table, emias = file.read_text().partition("[emias]\n")
    file.write_text(before + table + re.sub("base_url = .*", f'system = "{name}"\nbase_url = "{url}"', emias))


async def synced_policies(systems: Systems, linked: list[Body]) -> dict[str, str]:
    """Return the Gosuslugi ID of each linked, active and synchronized policy, by policy number."""
    listed = (await command(systems, "status", "--json")).json()["kinds"]["policy"]["named"]
    blocked_refs = {row["gosuslugi"] for rows in listed.values() for row in rows}
    numbers = {row["policy_number"] for row in linked}
    policies = await systems.export("gosuslugi", "policies")
    return {
        body["Номер полиса"]: ref
        for ref, body in policies.items()
        if body["Номер полиса"] in numbers and ref not in blocked_refs and body["Статус"] == "Действует"
    }


class Round:
    """A series of kills with two edits before each, and the checks of their outcome."""

    def __init__(self, systems: Systems, clinic: FhirStaff, policies: dict[str, str], number: int) -> None:
        self._systems = systems
        self._clinic = clinic
        self._policies = policies
        self._number = number
        self.phones: dict[str, str] = {}
        self.emails: dict[str, str] = {}
        self._before = 0

    async def kill(self, kills: int, rng: random.Random, log: Path) -> None:
        """Repeatedly change a policy in each system, start medmost and kill it shortly afterward."""
        self._before = await self._systems.last_effect("gosuslugi")
        selected = rng.sample(sorted(self._policies), 2 * kills)
        environ = {**os.environ, "MEDMOST_CONFIG": str(self._systems.folder), **FAST}
        process = Process("medmost", ["medmost.cli.main", "run"], log, environ)
        for index, (first, other) in enumerate(zip(selected[:kills], selected[kills:], strict=True)):
            self.phones[first] = f"+7910{self._number:03}{index:04}"
            self.emails[other] = f"after-kill-{self._number}-{index}@example.ru"
            await self._clinic.set_phone(first, self.phones[first])
            changed = {"Электронная почта": self.emails[other]}
            await self._systems.change("gosuslugi", "policies", self._policies[other], **changed)
            await process.start()
            await wait_until_ready(f"{self._systems.console}/health/live", process)
            await asyncio.sleep(rng.uniform(0.0, 1.5))
            assert process.running, process.tail()
            await process.kill()

    async def written(self) -> Counter[Any]:
        """Return how many times medmost wrote each Gosuslugi policy during this round."""
        effects = await self._systems.effects("gosuslugi", self._before, client="medmost")
        return Counter(effect["id"] for effect in effects if effect["collection"] == "policies")

    async def arrived(self) -> bool:
        current_emails = [email_of(await self._clinic.patient(policy)) for policy in self.emails]
        expected = {self._policies[policy] for policy in self.phones}
        return current_emails == list(self.emails.values()) and set(await self.written()) == expected

    async def errors(self) -> list[str]:
        """Return a description of each change that was not written exactly once."""
        duplicates = [
            f"{ref} was written {times} times" for ref, times in (await self.written()).items() if times != 1
        ]
        for policy, email in self.emails.items():
            if (times := (await self._clinic.emails(policy)).count(email)) != 1:
                duplicates.append(f"{email} was written {times} times")
        return duplicates


async def run_scenario(
    folder: Path, server: str, url: str, *, people: int, kills: int, seed: int
) -> RunResult:
    """Fill the empty server, synchronize both systems, and then kill medmost `kills` times."""
    stats = RunResult()
    rng = random.Random(seed)
    started_at = time.monotonic()
    await fill(url, people, seed)
    fresh = {"Cache-Control": "no-cache"}
    async with (
        simulator_process(folder, people=people, seed=seed) as systems,
        aiohttp.ClientSession(headers=fresh) as session,
    ):
        replace_emias(systems, server, url)
        clinic = FhirStaff(session, url)
        linked = await link_all_citizens(systems)
        moved = await command(systems, "migrate", "--json", within=900)
        assert moved.code == 0, str(moved)
        policies = await synced_policies(systems, linked)
        while stats.kills < kills and not stats.errors:
            number = min(ROUND, kills - stats.kills, len(policies) // 2)
            kill_round = Round(systems, clinic, policies, stats.kills)
            await kill_round.kill(number, rng, folder / "killed.log")
            async with medmost(systems, **FAST) as service:
                await until(kill_round.arrived, "every change at the other side", within=240)
                await service.wait_until_idle()
            stats.kills += number
            stats.changes += 2 * number
            stats.errors += await kill_round.errors()
        origin_ids = await clinic.marks()
        stats.marked = len(origin_ids)
        stats.errors += [
            f"{origin_id} was made {times} times"
            for origin_id, times in Counter(origin_ids).items()
            if times > 1
        ]
    stats.seconds = time.monotonic() - started_at
    return stats


async def main() -> int:
    parser = argparse.ArgumentParser(prog="make chaos-fhir", description=__doc__)
    parser.add_argument("--server", choices=("hapi", "medplum"), default="hapi")
    parser.add_argument("--kills", type=int, default=50)
    parser.add_argument("--people", type=int, default=100)
    parser.add_argument("--seed", type=int, default=1)
    args = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="medmost-fhir-") as name:
        async with fhir_server(Path(name), None, args.server) as url:
            directory = Path(name, "run")
            directory.mkdir()
            stats = await run_scenario(
                directory, args.server, url, people=args.people, kills=args.kills, seed=args.seed
            )
    for line in stats.errors:
        sys.stdout.write(f"  {line}\n")
    sys.stdout.write(f"{args.server}, seed {args.seed}: {stats}\n")
    return 1 if stats.errors else 0


if __name__ == "__main__":
    sys.exit(asyncio.run(main()))
