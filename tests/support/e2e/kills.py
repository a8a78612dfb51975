"""Kill `medmost run` repeatedly while users edit both systems and responses are delayed or lost.

For a longer run, use `make chaos`, or `python -m support.e2e.kills --kills 200 --seconds 600 --seed 7`.
"""

import argparse
import asyncio
import os
import random
import sys
import tempfile
import time
from collections.abc import Collection
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import datetime
from pathlib import Path

from support.corrections import without_correction_mark
from support.e2e.assert_in_sync import duplicate_writes, wait_until_in_sync
from support.e2e.every_fault import cancel_double_bookings
from support.e2e.processes import (
    SERVER_FIELDS,
    SYSTEMS,
    Body,
    Process,
    Systems,
    command,
    link_all_citizens,
    medmost,
    simulator_process,
)

DELAY_MS = 200
UNCONFIRMED_SECONDS = 0.9 * DELAY_MS / 1000
"""The time in seconds after a write is applied during which its response is certainly still pending."""
WRITES = {"gosuslugi": "/api/exchange/v1/*", "emias": "/api/v1/*"}
SETTINGS = {"MEDMOST_POLL__MIN": "3", "MEDMOST_POLL__MAX": "3", "MEDMOST_DELIVER__DEADLINE": "3"}
SYNC_TIMEOUT_SECONDS = 60.0


@dataclass
class RunResult:
    """The counts and errors of a run."""

    kills: int = 0
    unconfirmed: int = 0
    effects: dict[str, int] = field(default_factory=dict)
    user_actions: int = 0
    verified: int = 0
    sync_seconds: float = 0.0
    seconds: float = 0.0
    errors: list[str] = field(default_factory=list)

    def __str__(self) -> str:
        writes = ", ".join(f"{number} writes at {system}" for system, number in sorted(self.effects.items()))
        return (
            f"{self.kills} kills, {self.unconfirmed} with a write in flight; {self.user_actions} "
            "user actions, "
            f"{self.verified} of them verified; {writes}; "
            f"in sync {self.sync_seconds:.1f} s after the last "
            f"fault; {self.seconds:.0f} s in total; {len(self.errors)} errors"
        )


# Faults
async def inject_faults(systems: Systems, seed: int) -> None:
    """Delay the response to every write, and lose one response in five after the write is applied."""
    for system in SYSTEMS:
        rule = {"path": WRITES[system], "seed": seed}
        late: list[Body] = [
            rule | {"effect": "latency", "ms": DELAY_MS, "method": method} for method in ("POST", "PUT")
        ]
        lost: list[Body] = [
            rule | {"effect": "answer-lost", "share": 0.2, "method": method}
            for method in ("POST", "PUT", "DELETE")
        ]
        await systems.faults(system, *late, *lost)


class WriteMonitor:
    """A monitor of the simulator's write log that detects writes whose response is still pending."""

    def __init__(self, systems: Systems) -> None:
        self._systems = systems
        self._last = dict.fromkeys(SYSTEMS, 0)
        self._at = 0.0

    async def poll(self) -> bool:
        """Return whether a write is in flight."""
        for system in SYSTEMS:
            for effect in await self._systems.effects(system, self._last[system]):
                self._last[system] = int(effect["n"])
                if effect["client"] != "person":
                    self._at = max(self._at, datetime.fromisoformat(effect["at"]).timestamp())
        return self.at(time.time())

    def at(self, timestamp: float) -> bool:
        return 0 <= timestamp - self._at < UNCONFIRMED_SECONDS

    async def busy(self, within: float) -> None:
        """Wait until a write is in flight or the timeout expires."""
        deadline = time.monotonic() + within
        while not await self.poll() and time.monotonic() < deadline:
            await asyncio.sleep(0.01)


async def kill_once(
    systems: Systems, process: Process, wire: WriteMonitor, rng: random.Random, stats: RunResult
) -> None:
    """Start medmost and kill it, alternately at a random time and while a write is in flight."""
    await process.start()
    if stats.kills % 2:
        await asyncio.sleep(rng.uniform(0.05, 1.6))
    else:
        await wire.busy(within=8)
    await wire.poll()
    if not process.running:
        stats.errors.append(f"medmost exited unexpectedly with {process.code}")
        return
    timestamp = time.time()
    await process.kill()
    stats.kills += 1
    stats.unconfirmed += wire.at(timestamp)


# Traceable edits
@dataclass
class TrackedChange:
    """An edit with a unique value, and the record that must eventually contain it."""

    system: str
    collection: str
    ref: str
    key: str
    value: str
    version: int


async def make_tracked_changes(
    systems: Systems, linked: list[str], rng: random.Random, user_edits: list[TrackedChange]
) -> None:
    """Alternately change an email address in Gosuslugi and add a result in EMIAS, until canceled."""
    planted = [(await systems.planted("gosuslugi"))["policies"], (await systems.planted("emias"))["results"]]
    planted_refs = {
        ref
        for groups in planted
        for ref in (*groups["conflict"], *groups.get("overruled", ()), *groups["invalid"])
    }
    while True:
        number = rng.choice(linked)
        value = f"witness{len(user_edits)}@example.ru"
        if len(user_edits) % 2:
            policies = await systems.export("gosuslugi", "policies")
            matches = [
                ref
                for ref, record in policies.items()
                if record.get("Номер полиса") == number and ref not in planted_refs
            ]
            if matches and policies[matches[0]].get("Телефон"):
                response = await systems.change(
                    "gosuslugi", "policies", matches[0], **{"Электронная почта": value}
                )
                user_edits.append(
                    TrackedChange("gosuslugi", "policies", matches[0], number, value, response["редакция"])
                )
        else:
            results = await systems.export("emias", "results")
            own_results = [
                record
                for ref, record in results.items()
                if ref not in planted_refs and record.get("policyNumber") == number
            ]
            template = own_results[0] if own_results else None
            if template is not None:
                copied = {
                    name: field_value for name, field_value in template.items() if name not in SERVER_FIELDS
                }
                body = copied | {
                    "documentId": f"witness-{len(user_edits)}",
                    "conclusion": value,
                    "status": "FINAL",
                }
                response = await systems.as_user("emias", "POST", "results", body)
                user_edits.append(
                    TrackedChange("emias", "results", response["id"], body["documentId"], value, 1)
                )
        await asyncio.sleep(0.5)


async def lost_changes(systems: Systems, user_edits: list[TrackedChange]) -> tuple[int, list[str]]:
    """Return the number of edits that were verified, and a description of each lost or duplicated edit."""
    policies = {system: (await systems.export(system, "policies")).values() for system in SYSTEMS}
    results = (await systems.export("gosuslugi", "results")).values()
    emails = {
        "gosuslugi": {
            item.get("Номер полиса"): item.get("Электронная почта") for item in policies["gosuslugi"]
        },
        "emias": {item.get("policyNumber"): item.get("email") for item in policies["emias"]},
    }
    later: dict[tuple[str, str], int] = {}
    for system in SYSTEMS:
        for item in await systems.effects(system):
            if item["client"] == "person":
                later[system, str(item["id"])] = int(item["version"])
    followed = 0
    lost = []
    for item in user_edits:
        if later.get((item.system, item.ref), 0) > item.version:
            continue  # a later edit has replaced the value
        followed += 1
        if item.collection == "policies":
            outdated = [system for system in SYSTEMS if emails[system].get(item.key) != item.value]
            lost += [f"{item.value} is not at {system}" for system in outdated]
        else:
            matches = [body for body in results if body.get("Номер документа") == item.key]
            if [without_correction_mark(body.get("Заключение")) for body in matches] != [item.value]:
                lost.append(f"{item.key} is at Gosuslugi {len(matches)} times")
    return followed, lost


# Scenario
async def run_kills(systems: Systems, *, kills: int, seconds: float, seed: int) -> RunResult:
    """Kill medmost repeatedly, then stop the faults and user activity, and verify convergence.

    The run continues until it has `kills` kills and as many traceable edits, and `seconds` have passed.
    """
    started_at = time.monotonic()
    stats = RunResult()
    rng = random.Random(seed)
    wire = WriteMonitor(systems)
    linked = [str(citizen["policy_number"]) for citizen in await link_all_citizens(systems)]
    user_edits: list[TrackedChange] = []
    environ = {**os.environ, "MEDMOST_CONFIG": str(systems.folder), **systems.environ, **SETTINGS}
    arguments = ["medmost.cli.main", "run"]
    process = Process("medmost", arguments, systems.folder.parent / "killed.log", environ)
    await inject_faults(systems, seed)
    for system in SYSTEMS:
        await systems.life(system, 5)
    editor_task = asyncio.create_task(make_tracked_changes(systems, linked, rng, user_edits))
    try:
        while not stats.errors and (
            min(stats.kills, len(user_edits)) < kills or time.monotonic() - started_at < seconds
        ):
            await kill_once(systems, process, wire, rng, stats)
            if editor_task.done():
                editor_task.result()
    finally:
        editor_task.cancel()
        with suppress(asyncio.CancelledError):
            await editor_task
        if process.running:
            await process.kill()
    for system in SYSTEMS:
        await systems.life(system, 0)
        await systems.faults(system)
    await _verify_recovery(systems, linked, user_edits, stats)
    stats.seconds = time.monotonic() - started_at
    return stats


async def _verify_recovery(
    systems: Systems, linked: Collection[str], user_edits: list[TrackedChange], stats: RunResult
) -> None:
    async with medmost(systems, **SETTINGS) as service:
        patients = asyncio.create_task(cancel_double_bookings(systems))
        try:
            stats.sync_seconds = await wait_until_in_sync(systems, service, linked, SYNC_TIMEOUT_SECONDS)
        except AssertionError as error:
            stats.errors.append(str(error))
        patients.cancel()
        with suppress(asyncio.CancelledError):
            await patients
        code = await service.process.stop()
        if code != 0:
            stats.errors.append(f"medmost stopped with {code}")
    stats.errors += await duplicate_writes(systems)
    stats.verified, lost = await lost_changes(systems, user_edits)
    stats.errors += lost
    for system in SYSTEMS:
        effects = await systems.effects(system)
        stats.effects[system] = sum(effect["client"] != "person" for effect in effects)
        stats.user_actions += sum(effect["client"] == "person" for effect in effects)
    for name in (("journal", "verify"), ("audit", "--json"), ("status", "--json")):
        result = await command(systems, *name)
        if result.code != 0:
            details = result.json()["findings"] if "audit" in name and result.out else str(result)
            stats.errors.append(f"medmost {' '.join(name)}: {details}")


async def main() -> int:
    parser = argparse.ArgumentParser(
        prog="make chaos", description="SIGKILLs of medmost between two faulty systems"
    )
    parser.add_argument("--kills", type=int, default=100)
    parser.add_argument("--seconds", type=float, default=0.0, help="the minimum duration of the run")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--people", type=int, default=150)
    args = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="medmost-chaos-") as directory:
        async with simulator_process(Path(directory), people=args.people, seed=args.seed) as systems:
            stats = await run_kills(systems, kills=args.kills, seconds=args.seconds, seed=args.seed)
    for line in stats.errors:
        sys.stdout.write(f"  {line}\n")
    sys.stdout.write(f"chaos seed {args.seed}: {stats}\n")
    return 1 if stats.errors else 0


if __name__ == "__main__":
    sys.exit(asyncio.run(main()))
