"""Kill a migration repeatedly, and verify the result with the simulator's exports and write log.

`make chaos-migration` runs it at full size. Pass `--people`, `--kills` and `--seed` to change the defaults.

Kills are timed in CPU seconds, so that they cover the entire migration even on a busy machine.
"""

import argparse
import asyncio
import os
import random
import sys
import tempfile
import time
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import orjson

from support.e2e.assert_in_sync import duplicate_writes, sync_differences
from support.e2e.processes import (
    COLLECTIONS,
    SYSTEMS,
    Process,
    Systems,
    command,
    link_all_citizens,
    simulator_process,
)

STARTUP_SECONDS = {True: 1.0, False: 0.05}
"""The CPU seconds before the earliest kill, in a new interpreter and in a forked process."""
TICKS = os.sysconf("SC_CLK_TCK")
ENDED = "ended"
"""The step of a migration that had completed but not yet exited when it was killed."""
SHORT_LEASE = {"MEDMOST_DELIVER__DEADLINE": "4"}
"""A setting for small migrations. After a kill, an unconfirmed write waits for 3.25 deadlines."""
IMPORT_TIMEOUT_SECONDS = 900.0
"""The timeout in seconds for a command that processes all records."""


@dataclass
class RunResult:
    objects: int = 0
    records: int = 0
    kills: int = 0
    kills_by_step: dict[str, int] = field(default_factory=dict)
    peak_mb: float = 0.0
    seconds: float = 0.0
    """The time from the first start of the migration to its completion."""
    processor: float = 0.0
    """The total CPU seconds of all migration processes."""
    writes: dict[str, int] = field(default_factory=dict)
    runs: list[dict[str, Any]] = field(default_factory=list)
    errors: list[str] = field(default_factory=list)

    def __str__(self) -> str:
        writes = ", ".join(f"{number} writes at {system}" for system, number in sorted(self.writes.items()))
        steps = ", ".join(f"{number} {step}" for step, number in self.kills_by_step.items())
        return (
            f"{self.objects} objects in {self.records} records, {self.kills} kills ({steps}), "
            f"peak {self.peak_mb:.0f} MB, {writes}, {self.seconds:.0f} s, {self.processor:.0f} "
            f"CPU seconds in medmost, {len(self.errors)} errors"
        )


async def migrate(
    systems: Systems, kills: int, seed: int, longest: float, *, alone: bool = False
) -> RunResult:
    """Kill a migration up to `kills` times, each within `longest` CPU seconds, and then let it finish.

    Pass `alone` to measure its memory and time without the preloaded modules.
    """
    rng = random.Random(seed)
    stats = RunResult()
    linked = {str(item["policy_number"]) for item in await link_all_citizens(systems)}
    reimport = await command(
        systems, "link", "import", str(systems.folder.parent / "links.csv"), within=IMPORT_TIMEOUT_SECONDS
    )
    if (reimport.code, reimport.json()["present"]) != (0, len(linked)):
        stats.errors.append(f"an import of consents cannot be repeated: {reimport}")
    before = {system: await systems.last_effect(system) for system in SYSTEMS}
    process = _medmost(systems, "migrate", alone=alone)
    step = ""
    started_at = time.monotonic()
    while stats.kills < kills and step != ENDED:
        await process.start()
        if not await _monitor(process, STARTUP_SECONDS[alone] + rng.uniform(0, longest), stats):
            break  # it finished before the kill
        await process.kill()
        stats.kills += 1
        step = await _step(systems)
        stats.kills_by_step[step] = stats.kills_by_step.get(step, 0) + 1
        if step != ENDED:
            process = _medmost(systems, "migrate", "--resume", alone=alone)
    if step != ENDED and (process.running or process.code != 0):
        await process.start()
        await _monitor(process, float("inf"), stats)
    stats.seconds = time.monotonic() - started_at
    if step != ENDED and process.code != 0:
        stats.errors.append(f"the last migration ended with {process.code}: {process.tail()}")
    stats.writes = {system: await systems.last_effect(system) - before[system] for system in SYSTEMS}
    stats.runs = (await command(systems, "runs", "list", "migration", "--json")).json()
    stats.objects = stats.runs[0]["summary"].get("pairs", 0)
    stats.records = sum(
        [len(await systems.export(system, item)) for system in SYSTEMS for item in COLLECTIONS]
    )
    stats.errors += [*await sync_differences(systems, linked), *await duplicate_writes(systems)]
    return stats


async def audit(systems: Systems) -> str:
    """Run an audit and return a summary of its time and memory use."""
    process = _medmost(systems, "audit", alone=True)
    stats = RunResult()
    started_at = time.monotonic()
    await process.start()
    await _monitor(process, float("inf"), stats)
    seconds = time.monotonic() - started_at
    return (
        f"an audit after it: exit {process.code}, peak {stats.peak_mb:.0f} MB, {seconds:.0f} s, "
        f"{stats.processor:.0f} of them processor seconds of medmost"
    )


def _medmost(systems: Systems, *arguments: str, alone: bool) -> Process:
    environ = {**os.environ, "MEDMOST_CONFIG": str(systems.folder), **systems.environ}
    name = arguments[0]
    log = systems.folder.parent / f"{name}.log"
    return Process(f"medmost {name}", ["medmost.cli.start", *arguments, "--json"], log, environ, alone=alone)


async def _monitor(process: Process, seconds: float, stats: RunResult) -> bool:
    """Monitor a process until it has used `seconds` of CPU time. Return False if it exited first."""
    used = 0.0
    while process.running and used < seconds:
        used, peak = _resource_usage(process.pid) or (used, 0.0)
        stats.peak_mb = max(stats.peak_mb, peak)
        await asyncio.sleep(0.05)
    stats.processor += used
    return process.running


def _resource_usage(pid: int) -> tuple[float, float] | None:
    """Return the CPU seconds and the peak memory in MB of a process, or None if it has exited."""
    try:
        times = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[11:13]
        lines = Path(f"/proc/{pid}/status").read_text().splitlines()
    except FileNotFoundError, ProcessLookupError:
        return None
    peak = next((int(line.split()[1]) / 1024 for line in lines if line.startswith("VmHWM")), 0.0)
    return sum(map(int, times)) / TICKS, peak


async def _step(systems: Systems) -> str:
    """Return the step that the migration had reached when it was killed."""
    output = (await command(systems, "runs", "list", "migration", "--limit", "1", "--json")).out
    run = orjson.loads(output)[0] if output.startswith("[\n") else {"state": "", "progress": {"steps": {}}}
    steps = list(run["progress"]["steps"])
    if run["state"] == "done":
        return ENDED
    if not steps:
        return "beginning"
    return "delivering" if "deliveries" in steps else "reading"


async def main() -> int:
    parser = argparse.ArgumentParser(prog="make chaos-migration", description=__doc__)
    parser.add_argument(
        "--people", type=int, default=31_000, help="about 6.5 objects each, in twelve records"
    )
    parser.add_argument("--kills", type=int, default=20)
    parser.add_argument(
        "--longest", type=float, default=30.0, help="processor seconds from a start to a kill at most"
    )
    parser.add_argument("--seed", type=int, default=random.SystemRandom().randrange(10**6))
    parser.add_argument(
        "--limits",
        choices=("usual", "none"),
        default="none",
        help="the simulator's limit of calls per minute",
    )
    args = parser.parse_args()
    sys.stdout.write(f"seed {args.seed}\n")
    sys.stdout.flush()
    with tempfile.TemporaryDirectory(prefix="medmost-migration-") as directory:
        extra_args = [] if args.limits == "usual" else ["--limit", str(10**9)]
        async with simulator_process(
            Path(directory), people=args.people, seed=args.seed, arguments=extra_args
        ) as systems:
            stats = await migrate(systems, args.kills, args.seed, args.longest, alone=True)
            audited = await audit(systems)
    sys.stdout.write("\n".join([str(stats), audited, *stats.errors[:50], ""]))
    return 1 if stats.errors else 0


if __name__ == "__main__":
    sys.exit(asyncio.run(main()))
