"""Measure the time from a webhook to Gosuslugi during a migration, and in the idle service afterward.

Usage: `python -m benchmarks.city.latency --pairs 100000`. The benchmark starts its own PostgreSQL server.
"""

import argparse
import asyncio
import os
import statistics
import tempfile
import time
from collections.abc import Callable
from itertools import count
from pathlib import Path

import aiohttp

from benchmarks.city.database import Server, postgresql
from benchmarks.city.installation import Installation, installed
from benchmarks.city.phases import WAIT_SECONDS, Phases, until
from benchmarks.city.population import DAY, PER_PERSON, RealisticPopulation, mappings
from medmost.domain.record import Doc, Side

INTERVAL_SECONDS = 0.25
IDLE_RESULTS = 100
MIN_RESULTS = 20


class Probe:
    """A source of new results that measures when each reaches Gosuslugi."""

    def __init__(self, city: Installation, phases: Phases, session: aiohttp.ClientSession) -> None:
        population = city.population
        self._phases = phases
        self._session = session
        self._population = population
        self._numbers = (
            n for n in count(population.count("result")) if population.is_synchronized("result", n)
        )
        self._arrivals: dict[str, asyncio.Event] = {}
        city.systems[Side.GOSUSLUGI].on_write = self._on_write

    def _on_write(self, kind: str, doc: Doc) -> None:
        if kind == "result":
            name = mappings()[kind].read_field("document_id", Side.GOSUSLUGI, doc).fields["document_id"]
            if arrival := self._arrivals.pop(name, None):
                arrival.set()

    async def _send(self) -> float:
        number = next(self._numbers)
        started_at = time.monotonic()
        arrival = self._arrivals[self._population.fields("result", number)["document_id"]] = asyncio.Event()
        await self._phases.change(self._session, "result", number)
        await asyncio.wait_for(arrival.wait(), WAIT_SECONDS)
        return time.monotonic() - started_at

    async def measure(self, continues: Callable[[int], bool]) -> list[float]:
        """Send results at a constant rate while `continues(sent)` is true, and return their times."""
        sent: list[asyncio.Task[float]] = []
        async with asyncio.TaskGroup() as group:
            while continues(len(sent)):
                sent.append(group.create_task(self._send()))
                await asyncio.sleep(INTERVAL_SECONDS)
        return [task.result() for task in sent]


def report(phase: str, seconds: list[float]) -> float:
    """Print the distribution of a phase with the machine's load, and return its 95th percentile."""
    if len(seconds) < MIN_RESULTS:
        raise RuntimeError(f"the {phase} phase lasted for only {len(seconds)} results: increase --pairs")
    percentile = statistics.quantiles(seconds, n=20, method="inclusive")[-1]
    print(
        f"{phase}: {len(seconds)} results, median {statistics.median(seconds):.3f} s, "
        f"95th percentile {percentile:.3f} s, maximum {max(seconds):.3f} s, "
        f"load average {os.getloadavg()[0]:.1f}",
        flush=True,
    )
    return percentile


async def measure(folder: Path, server: Server, args: argparse.Namespace) -> None:
    population = RealisticPopulation(args.pairs // sum(PER_PERSON.values()), int(time.time()) // DAY * DAY)
    async with (
        installed(folder, population, server.url) as city,
        # The service may close an idle connection just as a webhook reuses it.
        aiohttp.ClientSession(connector=aiohttp.TCPConnector(force_close=True)) as session,
    ):
        phases = Phases(city, population, server, args.workers)
        target = city.systems[Side.GOSUSLUGI]
        await phases.read_policies()
        await phases.import_links()
        target.latency_seconds = target.read_latency_seconds = args.response_ms / 1000
        probe = Probe(city, phases, session)
        async with phases.started():
            migration = asyncio.create_task(city.command("migrate", codes=(0, 1)))

            async def copies_results() -> bool:  # no result is created until Gosuslugi's list has been read
                return bool(target.writes["result"]) or migration.done()

            await until(copies_results, "the migration did not start")
            busy = report("migration", await probe.measure(lambda _: not migration.done()))
            await migration
            await phases.settle()
            idle = report("idle", await probe.measure(lambda sent: sent < IDLE_RESULTS))
    print(f"95th percentile during the migration relative to idle: {busy / idle:.1f}")


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.city.latency", description=__doc__)
    parser.add_argument("--pairs", type=int, default=100_000, help="number of records in EMIAS")
    parser.add_argument("--workers", type=int, default=1, help="number of medmost processes")
    parser.add_argument("--response-ms", type=float, default=100, help="response time of Gosuslugi")
    args = parser.parse_args()
    if args.pairs < 1000 or args.workers < 1 or args.response_ms < 0:
        parser.error("--pairs must be at least 1000, --workers positive and --response-ms not negative")
    with (
        tempfile.TemporaryDirectory(prefix="medmost-city-") as name,
        postgresql(Path(name) / "server") as server,
    ):
        asyncio.run(measure(Path(name), server, args))


if __name__ == "__main__":
    main()
