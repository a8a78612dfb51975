"""Measure bookings through FER with two workers on PostgreSQL, in a city with Moscow's number of schedules.

Citizens first arrive as fast as medmost serves them, which gives its capacity, and then at multiples of that
rate. Finally, EMIAS becomes the bottleneck. The benchmark starts its own PostgreSQL server.

See docs/dev/benchmarks.md.
"""

import argparse
import asyncio
import os
import signal
import statistics
import sys
import tempfile
import time
from collections.abc import AsyncIterator, Sequence
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any, Final

import aiohttp
import orjson
import psycopg

from benchmarks.city.citizens import STEPS, Citizens, Outcome, hub_client
from benchmarks.city.database import Server, postgresql
from benchmarks.city.installation import Installation, cpu_seconds, installed
from benchmarks.city.phases import Figures, is_ready, until
from benchmarks.city.population import PER_PERSON, PERSONAL, SCHEDULES_PER_ORGANIZATION, Population, mappings
from benchmarks.measure import PROGRAMS, add_beside_option, machine
from benchmarks.service import today
from medmost.domain.record import Fields, Side
from medmost_stand.data.rejection import RequestRejected
from medmost_stand.gosuslugi.fer.client import HubSession, text_of
from medmost_stand.world.identifiers import snils

PEAK_PER_SECOND: Final = 17
"""The estimated bookings per second in Moscow's busiest hour."""
CONCURRENT_CITIZENS: Final = 32
MAX_CONCURRENT_SESSIONS: Final = 64
"""Enough for over 100 bookings a second, although each waits for two calls to EMIAS."""
LATENCY_SECONDS: Final = 0.2
"""The response time of every call to EMIAS."""
SLOW_LATENCY_SECONDS: Final = 2.0
SLOW_MULTIPLE: Final = 1.5
"""The arrivals at a slow EMIAS, relative to the bookings that the connections allow."""
CALLS_PER_BOOKING: Final = 2
MIN_BOOKINGS: Final = 10
PEOPLE_PER_BOOKING: Final = 20
"""The people for each booking of the first phase. By default, their slots last for 130 bookings a second."""
SLOTS_PER_DOCTOR: Final = 24
SPECIALITIES: Final = ("602", "3", "6", "603", "2")
RAMP_UP_SHARE: Final = 0.4
"""The part of a rush in which the queues fill. It is not measured."""
LIST_REQUESTS: Final = {"clinics": "GetMOInfoExtended", "positions": "GetServicePostSpecsInfo"}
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


@dataclass(frozen=True)
class RushPopulation(BookingPopulation):
    """A city with many schedules. Only the district internists whom its people visit have slots."""

    schedules: int = 55_000

    def count(self, kind: str) -> int:
        if kind == "organization":
            return self.schedules // SCHEDULES_PER_ORGANIZATION
        return self.schedules if kind == "schedule" else super().count(kind)

    def fields(self, kind: str, number: int) -> Fields:
        fields = super().fields(kind, number)
        if kind == "schedule":
            position = number // self.count("organization")
            return fields | {"speciality_code": SPECIALITIES[position % len(SPECIALITIES)]}
        if kind == "slot":
            doctor, position = divmod(number, SLOTS_PER_DOCTOR)
            first_day = super().fields(kind, position)
            return first_day | {"schedule_id": f"sch-{self._internist(doctor)}"}
        if kind == "policy":
            schedule = self._internist(number * PER_PERSON["slot"] // SLOTS_PER_DOCTOR)
            return fields | {"clinic_oid": super().fields("schedule", schedule)["organization_oid"]}
        return fields

    def _internist(self, doctor: int) -> int:
        """Return the schedule number of a district internist. Consecutive ones are in other clinics."""
        position, clinic = divmod(doctor, self.count("organization"))
        return position * len(SPECIALITIES) * self.count("organization") + clinic


class Hub:
    """A hub that sends only the three essential requests, and validates the responses as the real one does.

    It is for scripts that need a small city. Citizens alternate between the workers.
    """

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
        "hub_and_emias_cpu_ms": 1000 * time.process_time(),
        "statements": server.statements(),
        "lock_wait_ms": server.global_lock_wait_ms(),
    }


def _rounded(figures: Figures) -> Figures:
    return {name: round(value, 4) for name, value in figures.items()}


def summarize(outcomes: Sequence[Outcome], seconds: float) -> Figures:
    """Return the figures of the sessions that ended within a period. Durations cover only bookings."""
    durations = sorted(outcome.waited_seconds for outcome in outcomes if not outcome.rejected_at)
    at_first_step = sum(outcome.rejected_at == STEPS[0] for outcome in outcomes)
    figures: Figures = {
        "confirmed": len(durations),
        "failed": len(outcomes) - len(durations),
        "rejected_at_first_step": at_first_step,
        "rejected_later": len(outcomes) - len(durations) - at_first_step,
        "per_second": len(durations) / seconds,
    }
    if durations:
        figures["median_seconds"] = statistics.median(durations)
        figures["p95_seconds"] = durations[len(durations) * 95 // 100]
    return figures


def check_visits(city: Installation, confirmed_policies: Sequence[str]) -> None:
    visits = city.systems[Side.EMIAS].collections["visit"]
    records = [mappings()["visit"].read(Side.EMIAS, doc).fields for doc in visits]
    booked = {fields["policy_number"] for fields in records if fields["status"] == "booked"}
    if (missing := set(confirmed_policies) - booked) or visits.duplicates():
        raise RuntimeError(f"EMIAS has {len(missing)} missing and {visits.duplicates()} duplicate visits")


@dataclass(frozen=True)
class Benchmark:
    """The phases of the benchmark, on the running workers of one release."""

    citizens: Citizens
    server: Server
    pids: Sequence[int]
    args: argparse.Namespace

    def _used_since(self, before: Figures) -> Figures:
        return {name: total - before[name] for name, total in counters(self.server, self.pids).items()}

    async def single_list(self, step: str) -> Figures:
        """Repeat one request on the otherwise idle service."""
        session = self.citizens.next_session()
        for warm_up in (STEPS[0], step):
            await session.send(warm_up)
        before = counters(self.server, self.pids)
        stop_at = time.monotonic() + self.args.seconds / 10
        durations = []
        while time.monotonic() < stop_at:
            session.waited_seconds = 0.0
            await session.send(step)
            durations.append(session.waited_seconds)
        used = self._used_since(before)
        cpu_ms = (used["cpu_ms"] + used["database_cpu_ms"]) / len(durations)
        return _rounded({"median_ms": 1000 * statistics.median(durations), "cpu_ms": cpu_ms})

    async def maximum(self) -> Figures:
        """Measure the capacity, and the cost of a booking at that rate."""
        before = counters(self.server, self.pids)
        started_at = time.monotonic()
        outcomes = await self.citizens.back_to_back(
            MAX_CONCURRENT_SESSIONS, self.args.bookings, self.args.seconds
        )
        seconds = time.monotonic() - started_at
        used = self._used_since(before)
        figures = summarize(outcomes, seconds)
        if not figures["confirmed"]:
            raise RuntimeError(f"no booking was confirmed: {self.citizens.last_rejection}")
        figures |= {f"{name}_per_booking": total / figures["confirmed"] for name, total in used.items()}
        figures["per_core"] = 1000 * figures["confirmed"] / (used["cpu_ms"] + used["database_cpu_ms"])
        # A process has one write connection, so it waits for the lock at most once at any time.
        figures["lock_wait_percent"] = 100 * used["lock_wait_ms"] / 1000 / seconds / len(WORKERS)
        return _rounded(figures)

    async def rush(self, multiple: float, capacity: float) -> Figures:
        """Let citizens arrive at a multiple of the capacity, and pause between their steps."""
        seconds = self.args.seconds
        measured_from = time.monotonic() + RAMP_UP_SHARE * seconds
        outcomes = await self.citizens.at_rate(multiple * capacity, seconds, self.args.pause)
        measured = [outcome for outcome in outcomes if outcome.ended_at >= measured_from]
        figures = summarize(measured, (1 - RAMP_UP_SHARE) * seconds)
        of_capacity = 100 * figures["per_second"] / capacity
        shares = {"percent_of_capacity": of_capacity, "percent_of_arrivals": min(100, of_capacity / multiple)}
        return _rounded({"multiple": multiple, "arrivals_per_second": multiple * capacity} | figures | shares)

    async def run(self) -> dict[str, Any]:
        results: dict[str, Any] = {name: await self.single_list(step) for name, step in LIST_REQUESTS.items()}
        results["maximum"] = await self.maximum()
        _log(f"capacity: {results['maximum']['per_second']:.1f} bookings per second")
        results["rush"] = [
            await self.rush(multiple, results["maximum"]["per_second"])
            for multiple in sorted(self.args.multiples)  # a higher one can leave a backlog
        ]
        return results


async def fill(city: Installation, server: Server) -> None:
    await city.command("key", "people")
    await city.command("sync")
    with psycopg.connect(server.url, autocommit=True) as connection:
        connection.execute("VACUUM ANALYZE")  # autovacuum would do this within a minute
        connection.execute("CHECKPOINT")


@asynccontextmanager
async def started(
    city: Installation, server: Server, citizens: Citizens, args: argparse.Namespace, latency_seconds: float
) -> AsyncIterator[Benchmark]:
    """Run the workers for these citizens. Once they are ready, EMIAS takes this time for every call."""
    emias = city.systems[Side.EMIAS]
    emias.latency_seconds = emias.read_latency_seconds = 0.0
    async with serving(city) as addresses:
        citizens.addresses = list(addresses.values())
        await citizens.back_to_back(len(WORKERS), 2 * len(WORKERS), float("inf"))  # fills the caches
        emias.latency_seconds = emias.read_latency_seconds = latency_seconds
        yield Benchmark(citizens, server, list(addresses), args)


async def slow_clinic(
    city: Installation, server: Server, citizens: Citizens, args: argparse.Namespace
) -> Figures:
    """Let more citizens arrive than the connections to a slow EMIAS allow.

    The workers have few connections, so that the result does not depend on the speed of the machine.
    """
    visits = city.systems[Side.EMIAS].collections["visit"]
    capacity = len(WORKERS) * args.connections / (CALLS_PER_BOOKING * SLOW_LATENCY_SECONDS)
    with city.configured(SYSTEMS__EMIAS__IN_FLIGHT=args.connections):
        async with started(city, server, citizens, args, SLOW_LATENCY_SECONDS) as benchmark:
            visits_before, confirmed_before = len(visits), len(citizens.confirmed_policies)
            figures = await benchmark.rush(SLOW_MULTIPLE, capacity)
    confirmed = len(citizens.confirmed_policies) - confirmed_before
    needless = len(visits) - visits_before - confirmed
    return figures | {"confirmed_in_whole_phase": confirmed, "visits_for_rejected": needless}


async def measure(city: Installation, server: Server, args: argparse.Namespace) -> dict[str, Any]:
    async with hub_client() as http:
        citizens = Citizens(http, city.population, [])
        async with started(city, server, citizens, args, LATENCY_SECONDS) as benchmark:
            results = await benchmark.run()
        _log("EMIAS becomes slow")
        results["slow_clinic"] = await slow_clinic(city, server, citizens, args)
    check_visits(city, citizens.confirmed_policies)
    return results


async def measure_releases(folder: Path, args: argparse.Namespace) -> dict[str, Any]:
    """Fill an installation of each release concurrently, and then measure one at a time."""
    population = RushPopulation(PEOPLE_PER_BOOKING * args.bookings, today(), schedules=args.schedules)
    setup = {
        "workers": len(WORKERS),
        "cores": os.cpu_count() or 0,
        "requests": len(STEPS),
        "schedules": args.schedules,
        "clinics": population.count("organization"),
        "attached_only": args.attached_only,
        "seconds": args.seconds,
        "pause_seconds": args.pause,
        "slow_clinic_connections": args.connections,
    }
    results: dict[str, Any] = {"machine": machine(), "setup": setup}
    settings = CHANNELS | {"SYSTEMS__GOSUSLUGI__FER__ATTACHED_ONLY": str(args.attached_only).lower()}
    releases = {"current": PROGRAMS} | ({"beside": args.beside} if args.beside else {})
    async with AsyncExitStack() as stack:
        installations = {}
        _log(f"building a city with {args.schedules:,} schedules")
        for name, programs in releases.items():
            (folder / name).mkdir()
            server = stack.enter_context(postgresql(folder / f"{name}-server"))
            city = await stack.enter_async_context(installed(folder / name, population, server.url))
            city.programs = programs
            stack.enter_context(city.configured(**settings))
            installations[name] = city, server
        async with asyncio.TaskGroup() as tasks:
            for installation in installations.values():
                tasks.create_task(fill(*installation))
        for name, installation in installations.items():
            _log(f"measuring {releases[name]}")
            figures = await measure(*installation, args)
            results |= figures if name == "current" else {name: figures}
    return results


def _log(text: str) -> None:
    print(f"{time.strftime('%H:%M:%S')} {text}", file=sys.stderr, flush=True)


def _main_figures(results: dict[str, Any]) -> Figures:
    maximum = results["maximum"]
    figures = {
        "CPU time of a booking, with PostgreSQL's, ms": 1000 / maximum["per_core"],
        "confirmed per second": maximum["per_second"],
        "confirmed per second and core": maximum["per_core"],
    }
    for rush in results["rush"]:
        figures[f"confirmed at {rush['multiple']:g} times the capacity, % of it"] = rush[
            "percent_of_capacity"
        ]
    figures["slow clinic: confirmed, % of the capacity"] = results["slow_clinic"]["percent_of_capacity"]
    figures["slow clinic: visits for rejected citizens"] = results["slow_clinic"]["visits_for_rejected"]
    for name in LIST_REQUESTS:
        figures[f"list of {name}: median, ms"] = results[name]["median_ms"]
        figures[f"list of {name}: CPU time, ms"] = results[name]["cpu_ms"]
    return figures


def comparison(results: dict[str, Any]) -> str:
    """Return a table of the main figures of both releases."""
    lines = [f"{'':<48}{'beside':>9}{'current':>9}{'ratio':>7}"]
    before = _main_figures(results["beside"])
    for title, value in _main_figures(results).items():
        ratio = f"{value / before[title]:.2f}" if before[title] else "–"
        lines.append(f"{title:<48}{before[title]:>9.1f}{value:>9.1f}{ratio:>7}")
    return "\n".join(lines)


def _parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.city.bookings", description=__doc__)
    add = parser.add_argument
    add("--bookings", type=int, default=600, help="most bookings with which to measure the capacity")
    add("--seconds", type=float, default=45, help="time for which citizens arrive in each phase")
    add("--multiples", type=float, nargs="*", default=[1, 2, 3], help="arrival rates, relative to capacity")
    add("--pause", type=float, default=1, help="average seconds between a citizen's steps in a rush")
    add("--connections", type=int, default=8, help="connections of each worker to the slow EMIAS")
    add("--schedules", type=int, default=RushPopulation.schedules, help="number of open schedules")
    add("--attached-only", action="store_true", help="enable the setting gosuslugi.fer.attached_only")
    add_beside_option(parser)
    add("--json", type=Path, help="file to write the results to")
    args = parser.parse_args()
    if args.bookings < MIN_BOOKINGS:
        parser.error(f"--bookings must be at least {MIN_BOOKINGS}")
    min_schedules = max(2 * SCHEDULES_PER_ORGANIZATION, 10 * args.bookings)  # enough district internists
    if args.schedules < min_schedules:
        parser.error(f"--schedules must be at least {min_schedules}")
    if min(args.seconds, args.connections, *args.multiples) <= 0:
        parser.error("--seconds, --connections and --multiples must be positive")
    return args


def main() -> None:
    args = _parse_arguments()
    signal.signal(signal.SIGTERM, lambda *_: signal.raise_signal(signal.SIGINT))  # also stop the servers
    with tempfile.TemporaryDirectory(prefix="medmost-city-") as name:
        results = asyncio.run(measure_releases(Path(name), args))
    text = orjson.dumps(results, option=orjson.OPT_INDENT_2).decode()
    print(text)
    if args.beside:
        print(comparison(results), file=sys.stderr)
    if args.json:
        args.json.write_text(text + "\n")


if __name__ == "__main__":
    main()
