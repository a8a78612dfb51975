"""The cost of links, long histories and erasures on PostgreSQL.

The benchmarks use only commands, so they can measure any release. CPU times include the database server and
the start of the command.
"""

import asyncio
import os
import tempfile
import time
from collections.abc import Iterable, Iterator
from pathlib import Path

import psycopg

from benchmarks.city.database import Server, postgresql
from benchmarks.city.installation import Installation
from benchmarks.city.population import Population, document, policy_number
from benchmarks.measure import Row, Size, Wanted
from benchmarks.postgresql import temporary_database
from benchmarks.service import running, temporary_city, today
from medmost.crypto.patient_keys import key_path_of
from medmost.domain.record import Side

LATENCY_SECONDS = 0.1
TIMEOUT_SECONDS = 600


class _LinkedPatients(Population):
    """A city that has only policies and an organization. Everyone has consented."""

    def count(self, kind: str) -> int:
        return super().count(kind) if kind in ("organization", "policy") else 0

    def is_linked(self, person: int) -> bool:  # noqa: ARG002  # overrides
        return True


def patients(size: Size, wanted: Wanted) -> Iterator[Row]:
    """Yield the groups `patients.bulk`, `patients.link` and `patients.erasures`."""
    if not size.services:
        return
    benchmarks = {"bulk": (_bulk, size.links), "link": (_link, 1), "erasures": (_erasures, 3)}

    async def measure(name: str, server: Server, url: str) -> list[Row]:
        benchmark, people = benchmarks[name]
        async with temporary_city(_LinkedPatients(people, today()), url, size.programs) as city:
            await city.command("key", "people")
            await city.command("sync")
            return await benchmark(city, server, size)

    with tempfile.TemporaryDirectory(prefix="medmost-bench-") as folder, postgresql(Path(folder)) as server:
        for name in benchmarks:
            if wanted(f"patients.{name}"):
                with temporary_database(server.url) as url:
                    yield from asyncio.run(measure(name, server, url))


def _add_results(city: Installation, people: Iterable[int]) -> None:
    results = city.systems[Side.EMIAS].collections["result"]
    template = Population(1, today())
    for person in people:
        fields = template.fields("result", len(results)) | {"policy_number": policy_number(person)}
        results.put(document("result", Side.EMIAS, fields))


async def _bulk(city: Installation, server: Server, size: Size) -> list[Row]:
    """Measure a link, a result after another policy was renumbered, and a result in a long history."""
    rows = []
    for name, people in (("import", ()), ("spread", range(size.links)), ("history", [1] * size.links)):
        _add_results(city, people)
        statements = server.statements()
        written = server.written_rows()
        seconds = server.cpu_seconds()
        finished = await (city.command("sync", "--kind", "result") if people else city.link_patients())
        totals = {
            ("cpu", "ms"): 1000 * (finished.cpu_seconds + server.cpu_seconds() - seconds),
            ("statements", "statements"): server.statements() - statements,
            ("rows", "rows"): server.written_rows() - written,
        }
        rows += [
            Row(name=f"patients.bulk.{name}.{figure}", value=round(total / size.links, 3), unit=unit)
            for (figure, unit), total in totals.items()
        ]
        if name == "import":
            fields = city.population.fields("policy", 0) | {"policy_number": policy_number(size.links)}
            city.systems[Side.EMIAS].collections["policy"].put(document("policy", Side.EMIAS, fields), 0)
            await city.command("sync", "--kind", "policy")
    if (created := len(city.systems[Side.GOSUSLUGI].collections["result"])) != 2 * size.links:
        raise RuntimeError(f"{created} of {2 * size.links} results were created")
    return rows


async def _link(city: Installation, _: Server, size: Size) -> list[Row]:
    """Measure the time from a consent until the patient's history is in Gosuslugi."""
    _add_results(city, [0] * size.history)
    [(account, number)] = city.population.links()
    row = {"oid": str(account), "policy_number": number, "consent": {"text": "paper"}}
    async with running(city) as service, asyncio.timeout(TIMEOUT_SECONDS):
        await service.request("sync")
        for system in city.systems.values():
            system.latency_seconds = system.read_latency_seconds = LATENCY_SECONDS
        started_at = time.monotonic()
        await service.request("link.import", rows=[row])
        while len(city.systems[Side.GOSUSLUGI].collections["result"]) < size.history:
            service.check_running()
            await asyncio.sleep(0.05)
        return [Row(name="patients.link", value=round(time.monotonic() - started_at, 2), unit="s")]


async def _erasures(city: Installation, _: Server, size: Size) -> list[Row]:
    """Measure the memory of two commands after many erasures. The ceiling is their memory without any."""

    async def memory_mb(person: int) -> dict[str, float]:
        commands = (
            ("status",),
            ("erase", policy_number(person), str(city.folder / f"{person}.txt"), "--reason", "benchmark"),
        )
        return {words[0]: round((await city.command(*words)).memory_mb, 1) for words in commands}

    before = await memory_mb(0)
    _record_erasures(city.environ["MEDMOST_STATE__URL"], size.erasures)
    await city.command("sync")  # destroys the keys
    if (city.folder / "medmost.people").stat().st_size < 1000 * size.erasures:
        raise RuntimeError("the keys were not destroyed")
    return [
        Row(
            name=f"patients.erasures.{name}",
            value=after,
            unit="MB",
            ceiling=before[name],
            ratio=round(before[name] / after, 3),
        )
        for name, after in (await memory_mb(1)).items()
    ]


def _record_erasures(url: str, count: int) -> None:
    """Store the rows that every process loads for an erasure: a key path and two markers."""
    with psycopg.connect(url) as connection, connection.cursor() as cursor:
        cursor.executemany(
            "INSERT INTO erasure (id, at, erased_by, ways) VALUES (%s, %s, 'benchmark', %s)",
            [(str(number), time.time(), key_path_of(os.urandom(16), 0)) for number in range(count)],
        )
        cursor.execute(
            "INSERT INTO erased_mark (mark) SELECT md5(n::text) FROM generate_series(1, %s) AS n",
            (2 * count,),
        )
