"""Measure quick reads on a FHIR server: their requests while it is idle, and the delay of its changes.

Start an empty server with `tools/services.py start hapi`, and pass its URL.
"""

import argparse
import asyncio
import os
import statistics
import tempfile
import time
from collections.abc import Awaitable, Sequence
from pathlib import Path

import aiohttp

from benchmarks.city.installation import Installation, installed
from benchmarks.city.population import DAY, mappings
from benchmarks.city.verification import VALUES, Patients, report_resources
from benchmarks.service import running
from medmost.domain.record import Doc, Side
from medmost_demo.fhir_clinic import put_all

QUICK_SECONDS = 5
WAIT_SECONDS = 400.0
BURST_BATCH = 10
"""The number of reports in each transaction of a burst."""


class Laboratory:
    """A source of reports with unique titles, which measures when each change reaches Gosuslugi."""

    def __init__(self, city: Installation, session: aiohttp.ClientSession, url: str, values: int) -> None:
        self._value_count = values
        self._session = session
        self._url = url
        self._patients = [patient["id"] for patient in city.systems[Side.EMIAS].collections["policy"]]
        self._arrivals: dict[str, asyncio.Future[float]] = {}
        city.systems[Side.GOSUSLUGI].on_write = self._on_write

    def _on_write(self, kind: str, doc: Doc) -> None:
        if kind == "result":
            title = mappings()[kind].read_field("title", Side.GOSUSLUGI, doc).fields["title"]
            if arrival := self._arrivals.pop(title, None):
                arrival.set_result(time.monotonic())

    def _resources(self, number: int) -> list[Doc]:
        """Return the resources of a report, which comes last."""
        patient = self._patients[number % len(self._patients)]
        *parts, report = report_resources(patient, f"{patient}-{number}", self._value_count)
        return [*parts, report | {"code": {"text": f"Анализ {number}"}}]

    async def _delays(self, titles: Sequence[str], change: Awaitable[object]) -> Awaitable[list[float]]:
        """Make a change, and return an awaitable of the seconds from the server's response to each write."""
        arrivals = [asyncio.get_running_loop().create_future() for _ in titles]
        self._arrivals |= zip(titles, arrivals, strict=True)
        await change
        stored_at = time.monotonic()

        async def wait() -> list[float]:
            times = await asyncio.wait_for(asyncio.gather(*arrivals), WAIT_SECONDS)
            return [max(0.0, at - stored_at) for at in times]

        return wait()

    async def add(self, numbers: Sequence[int]) -> Awaitable[list[float]]:
        resources = [resource for number in numbers for resource in self._resources(number)]
        titles = [f"Анализ {number}" for number in numbers]
        return await self._delays(titles, put_all(self._session, self._url, resources))

    async def correct(self, numbers: Sequence[int]) -> Awaitable[list[float]]:
        titles = [f"Исправленный анализ {number}" for number in numbers]
        reports = [
            self._resources(number)[-1] | {"status": "corrected", "code": {"text": title}}
            for number, title in zip(numbers, titles, strict=True)
        ]
        return await self._delays(titles, put_all(self._session, self._url, reports))

    async def delete(self, numbers: Sequence[int]) -> Awaitable[list[float]]:
        """Delete reports that have been corrected."""

        async def send() -> None:
            for number in numbers:
                url = f"{self._url}/DiagnosticReport/{self._resources(number)[-1]['id']}"
                async with self._session.delete(url) as response:
                    response.raise_for_status()

        return await self._delays([f"Исправленный анализ {number}" for number in numbers], send())


async def _report(name: str, waits: Sequence[Awaitable[list[float]]]) -> None:
    seconds = [delay for delays in await asyncio.gather(*waits) for delay in delays]
    print(
        f"{name}: {len(seconds)} reports, median {statistics.median(seconds):.1f} s, "
        f"maximum {max(seconds):.1f} s, load average {os.getloadavg()[0]:.1f}",
        flush=True,
    )


async def _measure_changes(laboratory: Laboratory, changes: int, burst: int) -> None:
    """Spread single changes evenly over the interval of quick reads, and then store a burst."""
    steps = {"new": laboratory.add, "corrected": laboratory.correct, "deleted": laboratory.delete}
    for name, step in steps.items():
        waits = []
        started_at = time.monotonic()
        for number in range(changes):
            due_at = started_at + number * QUICK_SECONDS * (1 + 1 / changes)
            await asyncio.sleep(due_at - time.monotonic())
            waits.append(await step([number]))
        await _report(name, waits)
    numbers = range(changes, changes + burst)
    started_at = time.monotonic()
    waits = [
        await laboratory.add(numbers[start : start + BURST_BATCH]) for start in range(0, burst, BURST_BATCH)
    ]
    await _report(f"burst, stored in {time.monotonic() - started_at:.0f} s", waits)


async def measure(folder: Path, options: argparse.Namespace) -> None:
    patients = Patients(options.patients, int(time.time()) // DAY * DAY, linked=options.patients)
    async with (
        installed(folder, patients, f"sqlite:///{folder}/state.db", options.url) as city,
        aiohttp.ClientSession(headers={"Accept": "application/fhir+json"}) as session,
    ):
        await city.command("sync")
        await city.link_patients()
        await city.command("sync")
        calls = city.systems[Side.EMIAS].calls
        with city.configured(POLL__QUICK=QUICK_SECONDS, SYSTEMS__EMIAS__PER_MINUTE=options.per_minute):
            async with running(city):
                await asyncio.sleep(6 * QUICK_SECONDS)  # the first cycles and verification passes
                before = calls["fhir"]
                await asyncio.sleep(options.idle_seconds)
                per_minute = (calls["fhir"] - before) * 60 / options.idle_seconds
                print(f"idle: {per_minute:.0f} requests per minute", flush=True)
                await _measure_changes(
                    Laboratory(city, session, options.url, options.values), options.changes, options.burst
                )


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.city.quick_reads", description=__doc__)
    parser.add_argument("url", help="the base URL of a disposable FHIR server")
    parser.add_argument("--patients", type=int, default=50, help="the number of linked patients")
    parser.add_argument("--changes", type=int, default=10, help="the number of single changes of each type")
    parser.add_argument(
        "--values", type=int, default=VALUES, help="the number of Observations in each report"
    )
    parser.add_argument("--per-minute", type=int, default=600, help="the rate limit of the server")
    parser.add_argument("--burst", type=int, default=300, help="the number of reports in the burst")
    parser.add_argument("--idle-seconds", type=float, default=330, help="by default, it includes one poll")
    with tempfile.TemporaryDirectory(prefix="medmost-bench-") as folder:
        asyncio.run(measure(Path(folder), parser.parse_args()))


if __name__ == "__main__":
    main()
