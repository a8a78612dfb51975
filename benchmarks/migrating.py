"""The API calls, CPU time and storage that `medmost migrate` needs on SQLite.

The benchmarks use only commands, so they can measure any release. Other load has little effect on them.
"""

import asyncio
from collections.abc import Iterator

from benchmarks.city.population import KINDS, PER_PERSON, Population
from benchmarks.measure import Row, Size, Wanted
from benchmarks.service import SlotsOnly, temporary_city, today
from medmost.domain.record import Side


def migrating(size: Size, wanted: Wanted) -> Iterator[Row]:
    """Yield the migration benchmarks.

    `create.calls` and `create.cpu` are the totals for migrating slots that exist only in EMIAS.
    `migrate.cpu` and `migrate.storage` are the costs per pair of migrating a city. All of them include the
    start of the command and the final audit.
    """
    for names, measure in (
        (("create.calls", "create.cpu"), _create_slots),
        (("migrate.cpu", "migrate.storage"), _migrate_city),
    ):
        if any(map(wanted, names)):
            yield from (row for row in asyncio.run(measure(size)) if wanted(row.name))


async def _create_slots(size: Size) -> list[Row]:
    population = SlotsOnly(size.slots // PER_PERSON["slot"], today())
    async with temporary_city(population, programs=size.programs) as city:
        await city.command("status", codes=(0, 1))  # creates the database
        finished = await city.command("migrate")
        if (created := len(city.systems[Side.GOSUSLUGI].collections["slot"])) != size.slots:
            raise RuntimeError(f"{created} of {size.slots} slots were created")
        calls = sum(system.calls["slot"] for system in city.systems.values())
    return [
        Row(name="create.calls", value=calls, unit="calls"),
        Row(name="create.cpu", value=round(finished.cpu_seconds, 2), unit="s"),
    ]


async def _migrate_city(size: Size) -> list[Row]:
    population = Population(size.patients, today())
    async with temporary_city(population, programs=size.programs) as city:
        await city.command("sync", "--kind", "policy")
        await city.link_patients()
        finished = await city.command("migrate")
        database_bytes = sum(file.stat().st_size for file in city.folder.glob("state.db*"))
    pairs = sum(map(population.count, KINDS))
    return [
        Row(name="migrate.cpu", value=round(1000 * finished.cpu_seconds / pairs, 3), unit="ms"),
        Row(name="migrate.storage", value=round(database_bytes / pairs / 1000, 2), unit="KB"),
    ]
