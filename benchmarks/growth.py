"""The CPU time of routine work in a running service, compared with a service that has a tenth of the data.

Both services run at the same time and get the same requests in turns, so other load affects them equally.
On PostgreSQL, the time includes that of the service's database connections.
"""

import asyncio
import statistics
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from contextlib import ExitStack, asynccontextmanager, suppress
from dataclasses import dataclass
from typing import Any
from uuid import uuid4

import psycopg

from benchmarks.city.population import Population
from benchmarks.measure import Row, Size, Wanted
from benchmarks.postgresql import temporary_database
from benchmarks.queueing import addresses
from benchmarks.service import Service, running, temporary_city, today

FACTOR = 10
OPERATIONS = ("idle", "status", "erase", "relink")
STATUS_REQUESTS = 20
"""The number of `status` requests per measurement, because one is too short to measure."""
LINKS_PER_REQUEST = 200
CONNECTIONS = (
    "SELECT pid FROM pg_stat_activity WHERE datname = current_database() AND application_name ^@ 'medmost'"
)


def growth(size: Size, wanted: Wanted) -> Iterator[Row]:
    """Yield `growth.DATABASE.OPERATION` in CPU milliseconds. The ceiling is the smaller service's result.

    The operations are an idle minute, a `status` request, and erasing and relinking one patient.
    """

    def is_wanted(database: str) -> bool:
        return any(wanted(f"growth.{database}.{operation}") for operation in OPERATIONS)

    rows = asyncio.run(_measure("sqlite", ["", ""], size)) if is_wanted("sqlite") else []
    with addresses(["postgresql"] if is_wanted("postgresql") else [], start=size.services) as servers:
        for name, server in servers.items():
            with ExitStack() as stack:
                urls = [stack.enter_context(temporary_database(server)) for _ in range(2)]
                rows += asyncio.run(_measure(name, urls, size))
    yield from (row for row in rows if wanted(row.name))


@dataclass
class _Subject:
    """A service that has synchronized its city."""

    service: Service
    database_url: str
    links: list[dict[str, Any]]

    def cpu_seconds(self) -> dict[int, float]:
        """Return the CPU time of the service and of each of its database connections, by process ID."""
        pids = [process.pid for process in self.service.processes]
        if self.database_url:
            with psycopg.connect(self.database_url) as connection:
                pids += [pid for (pid,) in connection.execute(CONNECTIONS)]
        seconds = {}
        for pid in pids:
            with suppress(OSError):  # a connection that has just closed
                seconds[pid] = time.clock_gettime(_cpu_clock(pid))
        return seconds

    async def cost(self, work: Awaitable[object]) -> float:
        """Return the CPU milliseconds that the service uses while `work` is awaited."""
        before = self.cpu_seconds()
        await work
        return 1000 * sum(seconds - before.get(pid, 0.0) for pid, seconds in self.cpu_seconds().items())

    async def status(self, _: int) -> float:
        async def repeat() -> None:
            for _ in range(STATUS_REQUESTS):
                await self.service.request("status")

        return await self.cost(repeat()) / STATUS_REQUESTS

    async def erase(self, patient: int) -> float:
        policy = self.links[patient]["policy_number"]
        return await self.cost(self.service.request("person.erase", policy=policy, reason="benchmark"))

    async def relink(self, patient: int) -> float:
        """Link an erased patient again. The cost includes the polling cycle that restores their records."""
        row = {**self.links[patient], "consent": {"text": f"new consent {uuid4()}"}}
        return await self.cost(self.link([row]))

    async def link(self, rows: list[dict[str, Any]]) -> None:
        for start in range(0, len(rows), LINKS_PER_REQUEST):
            result = await self.service.request("link.import", rows=rows[start : start + LINKS_PER_REQUEST])
            if result["refused"]:
                raise RuntimeError(f"a link was rejected: {result['refused'][0]}")
        await self.service.request("sync")


def _cpu_clock(pid: int) -> int:
    """Return the ID of a process's CPU clock, like `clock_getcpuclockid` on Linux.

    The times in /proc have a resolution of only 10 ms.
    """
    return ~pid << 3 | 2


@asynccontextmanager
async def _synchronized(people: int, database_url: str) -> AsyncIterator[_Subject]:
    population = Population(people, today(), copied=1.0)
    links = [
        {"oid": str(account), "policy_number": number, "consent": {"text": "paper"}}
        for account, number in population.links()
    ]
    async with temporary_city(population, database_url) as city, running(city) as service:
        subject = _Subject(service, database_url, links)
        await service.request("sync")
        await subject.link(links)
        yield subject


async def _measure(database: str, urls: list[str], size: Size) -> list[Row]:
    async with (
        _synchronized(size.patients, urls[1]) as large,
        _synchronized(size.patients // FACTOR, urls[0]) as small,
    ):
        subjects = (small, large)
        await asyncio.sleep(size.idle_seconds / 6)  # lets both services finish their work after the start
        idle = await asyncio.gather(*(each.cost(asyncio.sleep(size.idle_seconds)) for each in subjects))
        costs = {"idle": [milliseconds * 60 / size.idle_seconds for milliseconds in idle]}
        for operation in (_Subject.status, _Subject.erase, _Subject.relink):
            costs[operation.__name__] = await _in_turns(operation, subjects, size.rounds)
    return [
        Row(
            name=f"growth.{database}.{name}",
            value=round(large_ms, 3),
            unit="ms",
            ceiling=round(small_ms, 3),
            ratio=round(small_ms / large_ms, 3) if large_ms else 1.0,
        )
        for name, (small_ms, large_ms) in costs.items()
    ]


async def _in_turns(
    operation: Callable[[_Subject, int], Awaitable[float]], subjects: tuple[_Subject, ...], rounds: int
) -> list[float]:
    """Return the median cost for each subject. The first round is a warm-up."""
    patients = min(1 + 3 * rounds, *(len(subject.links) for subject in subjects))
    samples = [[await operation(subject, patient) for subject in subjects] for patient in range(patients)]
    return [statistics.median(series) for series in zip(*samples[1:], strict=True)]
