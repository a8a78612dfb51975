"""The throughput of creates on PostgreSQL with one, two and four workers, and the locking between them."""

import asyncio
import time
from collections.abc import Iterator

import psycopg

from benchmarks.city.population import PER_PERSON
from benchmarks.measure import Row, Size, Wanted
from benchmarks.postgresql import temporary_database
from benchmarks.queueing import addresses
from benchmarks.service import Service, SlotsOnly, running, temporary_city, today
from benchmarks.simulator import START_SECONDS
from medmost.domain.record import Side

WORKERS = (1, 2, 4)
LATENCY_SECONDS = 0.1
"""The response time of a write. Without it, a single worker would use all CPU time of a small machine."""
SAMPLE_SECONDS = 0.02
WRITERS = (
    "SELECT COUNT(DISTINCT application_name) FROM pg_stat_activity "
    "WHERE datname = current_database() AND application_name ~ '^medmost [0-9]+$'"
)
IS_LOCKED = (
    "SELECT COUNT(*) > 0 FROM pg_locks WHERE locktype = 'advisory' AND objsubid = 1 "
    "AND mode = 'ExclusiveLock' AND granted "
    "AND database = (SELECT oid FROM pg_database WHERE datname = current_database())"
)


def workers(size: Size, wanted: Wanted) -> Iterator[Row]:
    """Yield `workers.N.creates` and `workers.N.locked`, the share of time that the global lock is held."""
    counts = [n for n in WORKERS if wanted(f"workers.{n}.creates") or wanted(f"workers.{n}.locked")]
    with addresses(["postgresql"] if counts else [], start=size.services) as servers:
        for count in counts if servers else ():
            with temporary_database(servers["postgresql"]) as url:
                yield from (row for row in asyncio.run(_measure(url, count, size)) if wanted(row.name))


async def _measure(url: str, count: int, size: Size) -> list[Row]:
    population = SlotsOnly(size.slots // 2 // PER_PERSON["slot"], today())
    async with temporary_city(population, url) as city:
        await city.command("pause", "slot")
        async with running(city, count) as service:
            with psycopg.connect(url, autocommit=True) as connection:
                async with asyncio.timeout(START_SECONDS):
                    while connection.execute(WRITERS).fetchall()[0][0] < count:
                        service.check_running()
                        await asyncio.sleep(0.1)
                    await service.request("sync")
                    rate, locked_share = await _create_slots(service, connection, population.count("slot"))
    return [
        Row(name=f"workers.{count}.creates", value=round(rate, 1), unit="records/s"),
        Row(name=f"workers.{count}.locked", value=round(100 * locked_share, 1), unit="%"),
    ]


async def _create_slots(service: Service, connection: psycopg.Connection, total: int) -> tuple[float, float]:
    """Resume the deliveries. Return the creates per second and the share of samples with the lock held."""
    target = service.city.systems[Side.GOSUSLUGI]
    target.latency_seconds, slots = LATENCY_SECONDS, target.collections["slot"]
    started_at = time.perf_counter()
    await service.request("pause", paused=False, kind="slot")
    samples: list[bool] = []
    while not samples or len(slots) < total:
        service.check_running()
        samples.append(await asyncio.to_thread(lambda: connection.execute(IS_LOCKED).fetchall()[0][0]))
        await asyncio.sleep(SAMPLE_SECONDS)
    seconds = time.perf_counter() - started_at
    if slots.duplicates():
        raise RuntimeError(f"{slots.duplicates()} slots were created twice")
    return total / seconds, sum(samples) / len(samples)
