"""Measure bookings through FER with two workers on PostgreSQL, and their waits for the global lock.

Usage: `python -m benchmarks.city.bookings --json deploy/bookings.json`. Citizens first arrive as fast as
medmost serves them, and then at Moscow's peak rate. The benchmark starts its own PostgreSQL server.
"""

from __future__ import annotations

import argparse
import asyncio
import os
import signal
import statistics
import tempfile
import time
from collections.abc import AsyncIterator, Sequence
from contextlib import AsyncExitStack, asynccontextmanager
from functools import partial
from pathlib import Path
from typing import Final

import aiohttp
import orjson
import psycopg

from benchmarks.city.database import Server, postgresql
from benchmarks.city.installation import Installation, cpu_seconds, installed
from benchmarks.city.phases import Figures, is_ready, until
from benchmarks.city.population import PER_PERSON, PERSONAL, Population, mappings
from benchmarks.measure import machine
from benchmarks.service import today
from medmost.domain.record import Fields, Side
from medmost_stand.data.rejection import RequestRejected
from medmost_stand.gosuslugi.fer.client import HubSession, text_of
from medmost_stand.world.identifiers import snils

PEAK_PER_SECOND: Final = 17
"""The estimated bookings per second in Moscow's busiest hour."""
CONCURRENT_CITIZENS: Final = 32
LATENCY_SECONDS: Final = 0.2
"""The response time of every call to EMIAS."""
MIN_BOOKINGS: Final = 10
WORKERS: Final = (("run",), ("worker", "--roles", "receive,deliver"))
CHANNELS: Final = {
    f"SYSTEMS__GOSUSLUGI__CHANNELS__{kind}": "fer" for kind in ("ORGANIZATION", "SCHEDULE", "SLOT", "VISIT")
}


class BookingPopulation(Population):
    """A city without medical records, in which each schedule has its own doctor and no end date."""

    def count(self, kind: str) -> int:
        return 0 if kind in PERSONAL else super().count(kind)

    def fields(self, kind: str, number: int) -> Fields:
        fields = super().fields(kind, number)
        if kind != "schedule":
            return fields
        return fields | {"doctor_snils": snils(200_000_000 + number), "from_date": None, "to_date": None}


class Hub:
    """The hub's side of the bookings. Citizens alternate between the workers, and each wants another slot."""

    def __init__(self, population: Population, addresses: Sequence[str]) -> None:
        self._population = population
        self._addresses = addresses
        self._chosen_slots: set[str] = set()
        self.confirmed_policies: list[str] = []

    async def book(self, person: int) -> float | None:
        """Identify a citizen, list a doctor's day and book. Return the seconds, or None if a call failed."""
        policy = self._population.fields("policy", person)
        slot = self._population.fields("slot", person * PER_PERSON["slot"])
        schedule = self._population.fields("schedule", int(slot["schedule_id"].removeprefix("sch-")))
        patient = {
            "OMS_Number": policy["policy_number"],
            "First_Name": policy["first_name"],
            "Last_Name": policy["last_name"],
            "Birth_Date": policy["birth_date"],
        }
        clinic = {"MO_OID": schedule["organization_oid"]}
        day = slot["starts_at"][:10]
        search = {
            "Specialist_SNILS": schedule["doctor_snils"],
            "Start_Date_Range": day,
            "End_Date_Range": day,
        }
        session = HubSession(self._addresses[person % len(self._addresses)])
        started_at = time.monotonic()
        try:
            await session.call_method("GetPatientInfo", {"Patient_Data": patient})
            times = await session.call_method("GetScheduleInfo", search | clinic)
            slot_id = min({str(item.text) for item in times.iter("{*}Slot_Id")} - self._chosen_slots)
            self._chosen_slots.add(slot_id)
            response = await session.call_method("CreateAppointment", {"Slot_Id": slot_id} | clinic)
        except RequestRejected:
            return None
        if not text_of(response, "Book_Id_Mis"):
            raise RuntimeError("a booking was confirmed without an ID")
        self.confirmed_policies.append(policy["policy_number"])
        return time.monotonic() - started_at

    async def at_peak_rate(self, people: range) -> list[float | None]:
        async def arrive(position: int, person: int) -> float | None:
            await asyncio.sleep(position / PEAK_PER_SECOND)
            return await self.book(person)

        return await asyncio.gather(*(arrive(*item) for item in enumerate(people)))

    async def without_pauses(self, people: range) -> list[float | None]:
        sessions = asyncio.Semaphore(CONCURRENT_CITIZENS)

        async def arrive(person: int) -> float | None:
            async with sessions:
                return await self.book(person)

        return await asyncio.gather(*map(arrive, people))


@asynccontextmanager
async def serving(city: Installation) -> AsyncIterator[dict[int, str]]:
    """Run the workers, and yield the address of each one's booking endpoint by process ID."""
    addresses = {}
    async with AsyncExitStack() as stack, aiohttp.ClientSession() as session:
        for command in WORKERS:
            city.choose_console_port()
            [process] = await stack.enter_async_context(city.running(command))
            await until(partial(is_ready, city, session, process), "medmost did not start")
            addresses[process.pid] = f"{city.console}/fer/ErWebService"
        await city.command("sync")  # waits for the first polling cycle
        yield addresses


def counters(server: Server, pids: Sequence[int]) -> Figures:
    """Return the running totals that are reported per booking."""
    return {
        "cpu_ms": 1000 * sum(map(cpu_seconds, pids)),
        "database_cpu_ms": 1000 * server.cpu_seconds(),
        "statements": server.statements(),
        "lock_wait_ms": server.global_lock_wait_ms(),
    }


def summarize(outcomes: Sequence[float | None], seconds: float, used: Figures) -> Figures:
    durations = sorted(duration for duration in outcomes if duration is not None)
    if not durations:
        raise RuntimeError("no booking was confirmed")
    return {
        "confirmed": len(durations),
        "failed": len(outcomes) - len(durations),
        "per_second": len(durations) / seconds,
        "median_seconds": statistics.median(durations),
        "p95_seconds": durations[len(durations) * 95 // 100],
        # A process has one write connection, so it waits for the lock at most once at any time.
        "lock_wait_percent": 100 * used["lock_wait_ms"] / 1000 / seconds / len(WORKERS),
    } | {f"{name}_per_booking": total / len(outcomes) for name, total in used.items()}


def check_visits(city: Installation, confirmed_policies: Sequence[str]) -> None:
    visits = city.systems[Side.EMIAS].collections["visit"]
    records = [mappings()["visit"].read(Side.EMIAS, doc).fields for doc in visits]
    booked = {fields["policy_number"] for fields in records if fields["status"] == "booked"}
    if (missing := set(confirmed_policies) - booked) or visits.duplicates():
        raise RuntimeError(f"EMIAS has {len(missing)} missing and {visits.duplicates()} duplicate visits")


async def measure(folder: Path, server: Server, bookings: int) -> dict[str, Figures]:
    population = BookingPopulation(2 * bookings + len(WORKERS), today())
    results: dict[str, Figures] = {
        "machine": machine(),
        "setup": {"workers": len(WORKERS), "cores": os.cpu_count() or 0},
    }
    async with installed(folder, population, server.url) as city:
        with city.configured(**CHANNELS):
            await city.command("key", "people")
            await city.command("sync")
            with psycopg.connect(server.url, autocommit=True) as connection:
                connection.execute("ANALYZE")  # autovacuum would do this within a minute
            async with serving(city) as addresses:
                emias = city.systems[Side.EMIAS]
                emias.latency_seconds = LATENCY_SECONDS
                emias.read_latency_seconds = LATENCY_SECONDS
                hub = Hub(population, list(addresses.values()))
                await hub.without_pauses(range(2 * bookings, population.people))  # loads the templates
                for phase, send, people in (
                    ("maximum", hub.without_pauses, range(bookings, 2 * bookings)),
                    ("peak", hub.at_peak_rate, range(bookings)),  # last, because it can leave a backlog
                ):
                    before = counters(server, list(addresses))
                    started_at = time.monotonic()
                    outcomes = await send(people)
                    seconds = time.monotonic() - started_at
                    after = counters(server, list(addresses))
                    figures = summarize(
                        outcomes, seconds, {name: after[name] - before[name] for name in after}
                    )
                    results[phase] = {name: round(value, 4) for name, value in figures.items()}
        check_visits(city, hub.confirmed_policies)
    return results


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.city.bookings", description=__doc__)
    parser.add_argument("--bookings", type=int, default=300, help="number of bookings in each phase")
    parser.add_argument("--json", type=Path, help="file to write the results to")
    args = parser.parse_args()
    if args.bookings < MIN_BOOKINGS:
        parser.error(f"--bookings must be at least {MIN_BOOKINGS}")
    signal.signal(signal.SIGTERM, lambda *_: signal.raise_signal(signal.SIGINT))  # also stop the servers
    with (
        tempfile.TemporaryDirectory(prefix="medmost-city-") as name,
        postgresql(Path(name) / "server") as server,
    ):
        results = asyncio.run(measure(Path(name), server, args.bookings))
    text = orjson.dumps(results, option=orjson.OPT_INDENT_2).decode()
    print(text)
    if args.json:
        args.json.write_text(text + "\n")


if __name__ == "__main__":
    main()
