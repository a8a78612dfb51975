"""PostgreSQL benchmarks: ingesting a page, delivering single writes, and adding a second worker.

The server from `make services` is used if its URL is set in the environment. Otherwise, a temporary server
runs for the duration of the benchmark.
"""

import asyncio
import os
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path
from random import Random
from secrets import token_hex
from urllib.parse import urlsplit

import aiohttp
import psycopg

from benchmarks.bare_page import BarePage
from benchmarks.end_to_end import SyncedApp, changed, delivered, synced_app
from benchmarks.ingest import changed_at_emias
from benchmarks.measure import Row, Size, Wanted, in_turns_async, rates
from benchmarks.queueing import addresses
from benchmarks.records import observations, policies
from medmost.app import App
from medmost.crypto.cipher import Cipher
from medmost.domain.reads.read_purposes import ReadPurpose
from medmost.domain.record import BOTH, Doc, Observation, Side
from medmost.mapping import load_mappings
from medmost.store.backends.postgresql import PostgresqlDatabase
from medmost.store.controls import stages
from medmost.sync.inbound.ingest import ingest_mapped
from medmost.sync.pairs.context import Context

PAIRS = 10_000
WORKER = {"MEDMOST_DELIVER__IN_FLIGHT": "8"}
"""Limits concurrent writes so that, with 20 ms responses, a worker is bound by latency rather than CPU."""
LATENCY_MS = 20
MAX_IN_FLIGHT = 64
"""Concurrent writes without added latency."""


def postgresql(size: Size, wanted: Wanted) -> Iterator[Row]:
    """Yield `postgresql.absorb`, `postgresql.absorb.rows`, `postgresql.deliver` and `postgresql.workers`."""
    with addresses(["postgresql"], start=size.services) as urls:
        if not urls:
            return
        if wanted("postgresql.absorb") or wanted("postgresql.absorb.rows"):
            with temporary_database(urls["postgresql"]) as url:
                yield from (row for row in asyncio.run(_measure_ingest(url, size)) if wanted(row.name))
        for name, benchmark in (
            ("postgresql.deliver", _measure_delivery),
            ("postgresql.workers", _measure_workers),
        ):
            if wanted(name):
                with temporary_database(urls["postgresql"]) as url:
                    yield asyncio.run(benchmark(url, size))


@contextmanager
def temporary_database(server: str) -> Iterator[str]:
    name = f"bench_{token_hex(4)}"
    with psycopg.connect(server, autocommit=True) as connection:
        connection.execute(f"CREATE DATABASE {name}")
        try:
            yield urlsplit(server)._replace(path=f"/{name}").geturl()
        finally:
            connection.execute(f"DROP DATABASE {name} WITH (FORCE)")


# ---------------------------------------------------------------- ingest
async def _measure_ingest(url: str, size: Size) -> list[Row]:
    """Compare ingesting a page of changes with a minimal transaction, and with only rewriting its rows."""
    context = Context(load_mappings(), Cipher(os.urandom(32)))
    records = policies(min(size.state, PAIRS), seed=51)
    database = await PostgresqlDatabase(url).open()
    bare = BarePage(url, context)
    await database.write(lambda tx: stages.set_stage(tx, "policy", "full"))
    for start in range(0, len(records), size.page):
        batch = records[start : start + size.page]
        for side in BOTH:
            mapped = [
                context.map_observation(observation)
                for observation in observations(context.mappings["policy"], side, batch)
            ]
            await database.write(
                partial(ingest_mapped, context=context, records=mapped, purpose=ReadPurpose("bench"))
            )
    bare.fill()
    ids = dict(await database.read(lambda tx: tx.execute("SELECT e_ref, id FROM pair").fetchall()))
    rng = Random(1)
    versions = iter(range(2, 1000))

    def page() -> Sequence[Observation]:
        return changed_at_emias(context, rng.sample(records, size.page), next(versions))

    async def with_medmost() -> float:
        changes = page()
        started = time.perf_counter()
        mapped = [context.map_observation(observation) for observation in changes]
        await database.write(lambda tx: ingest_mapped(tx, context, mapped, purpose=ReadPurpose("bench")))
        return time.perf_counter() - started

    async def minimal() -> float:
        return bare.page({ids[observation.ref]: observation for observation in page()})

    async def rows_alone() -> float:
        return bare.page({ids[observation.ref]: observation for observation in page()}, rows_alone=True)

    seconds, minimal_seconds, rows_seconds = await in_turns_async(
        size.rounds, [with_medmost, minimal, rows_alone]
    )
    await database.close()
    bare.close()
    return [
        rates("postgresql.absorb", "records/s", size.page, seconds, minimal_seconds),
        rates("postgresql.absorb.rows", "records/s", size.page, seconds, rows_seconds),
    ]


# ---------------------------------------------------------------- delivery
async def _measure_delivery(url: str, size: Size) -> Row:
    """Measure the delivery of single writes.

    The ceiling claims the same number of rows, sends a PUT for each and deletes them. It has no leases,
    read-backs or baseline updates.
    """
    limits = {f"MEDMOST_SYSTEMS__{side.value.upper()}__IN_FLIGHT": str(MAX_IN_FLIGHT) for side in BOTH}
    async with synced_app(_small(size), MEDMOST_STATE__URL=url, **limits) as setup:
        gosuslugi_docs, emias_docs = await _split_policies(setup)
        rng = Random(1)
        rounds = iter(range(1, 1000))
        queue = psycopg.connect(url, autocommit=True)
        queue.execute("CREATE TABLE owed (ref text PRIMARY KEY, state text)")
        queue.execute("ANALYZE")  # autovacuum would do this within a minute
        puts = min(size.puts, len(gosuslugi_docs), len(emias_docs))

        async def with_medmost() -> float:
            round_number = next(rounds)
            return await delivered(
                setup.app, [changed(doc, round_number) for doc in rng.sample(gosuslugi_docs, puts)]
            )

        async def direct() -> float:
            sample = {str(doc["id"]): doc for doc in rng.sample(emias_docs, puts)}
            round_number = next(rounds)
            with queue.cursor() as cursor:
                cursor.executemany("INSERT INTO owed VALUES (%s, 'due')", [(ref,) for ref in sample])
            started = time.perf_counter()
            while await _claim_put_ack(queue, setup, sample, round_number):
                continue
            return time.perf_counter() - started

        medians = await in_turns_async(size.rounds, [with_medmost, direct])
        queue.close()
    return rates("postgresql.deliver", "PUT/s", puts, *medians)


async def _claim_put_ack(
    queue: psycopg.Connection, setup: SyncedApp, docs: dict[str, Doc], round_number: int
) -> int:
    due = f"SELECT ref FROM owed WHERE state = 'due' LIMIT {MAX_IN_FLIGHT} FOR UPDATE SKIP LOCKED"  # no input
    rows = queue.execute(f"UPDATE owed SET state = 'out' WHERE ref IN ({due}) RETURNING ref").fetchall()

    async def put(ref: str) -> None:
        doc = docs[ref]
        version = int(docs[ref]["version"])
        body = {name: value for name, value in doc.items() if name not in ("id", "version", "updatedAt")}
        await setup.bare[Side.EMIAS].put(ref, {**body, "phone": f"+7910{round_number:07d}"}, version)
        doc["version"] = version + 1

    await asyncio.gather(*(put(ref) for (ref,) in rows))
    queue.execute("DELETE FROM owed WHERE ref = ANY(%s)", ([ref for (ref,) in rows],))
    return len(rows)


async def _split_policies(setup: SyncedApp) -> tuple[list[Doc], list[Doc]]:
    """Return Gosuslugi policies to edit, and different EMIAS policies for the direct requests."""
    docs = {
        side: [doc async for page in session.pages() for doc in page] for side, session in setup.bare.items()
    }
    added = [doc for doc in docs[Side.GOSUSLUGI] if str(doc.get("Электронная почта")).startswith("person")]
    gosuslugi_docs = added[: len(added) // 2]
    numbers = {doc["Номер полиса"] for doc in gosuslugi_docs}
    emias_docs = [doc for doc in docs[Side.EMIAS] if str(doc.get("email")).startswith("person")]
    return gosuslugi_docs, [doc for doc in emias_docs if doc["policyNumber"] not in numbers]


def _small(size: Size) -> Size:
    return Size(rounds=size.rounds, stand=min(size.stand, 3000), puts=size.puts, page=size.page)


# ---------------------------------------------------------------- one worker and two workers
async def _measure_workers(url: str, size: Size) -> Row:
    """Compare the throughput of two delivery workers with that of one, if EMIAS responds after 20 ms."""
    async with synced_app(_small(size), MEDMOST_STATE__URL=url) as setup:
        docs = [doc async for page in setup.bare[Side.GOSUSLUGI].pages() for doc in page]
        added = [doc for doc in docs if str(doc.get("Электронная почта")).startswith("person")]
        base = setup.stand.urls[Side.EMIAS]
        faults = {"rules": [{"method": "PUT", "path": "/api/v1/*", "effect": "latency", "ms": LATENCY_MS}]}
        async with aiohttp.ClientSession(base) as session:
            await (await session.put("/stand/faults", json=faults)).read()
            with ExitStack() as stack, tempfile.TemporaryDirectory() as logs:
                throughputs = []
                for number in (1, 2):
                    stack.enter_context(_worker(setup, url, Path(logs) / f"{number}.log"))
                    await _change_all(setup.app, added, number, size.page)
                    throughputs.append(await _rate(session, len(added)))
    one_worker, two_workers = throughputs
    return Row(
        name="postgresql.workers",
        unit="PUT/s",
        value=round(two_workers, 1),
        ceiling=None,
        peer=round(one_worker, 1),
        ratio=round(two_workers / one_worker, 2),
    )


async def _change_all(app: App, docs: Sequence[Doc], round_number: int, page_size: int) -> None:
    """Make all changes due for EMIAS in one transaction, so that no worker is idle during the measurement."""
    mapped = [app.context.map_observation(changed(doc, round_number)) for doc in docs]
    pages = [mapped[start : start + page_size] for start in range(0, len(mapped), page_size)]
    await app.database.write(
        lambda tx: [ingest_mapped(tx, app.context, batch, purpose=ReadPurpose("bench")) for batch in pages]
    )


@contextmanager
def _worker(setup: SyncedApp, url: str, log: Path) -> Iterator[None]:
    """Start a worker, wait until it is running, and stop it when the block exits."""
    command = [sys.executable, "-m", "medmost.cli.main", "worker", "--roles", "deliver"]
    with log.open("wb") as output:
        environ = setup.stand.environ(MEDMOST_STATE__URL=url, **WORKER)
        process = subprocess.Popen(command, env=environ, stdout=output, stderr=output, start_new_session=True)
    try:
        while b"a worker runs" not in log.read_bytes():
            if process.poll() is not None:
                raise RuntimeError(log.read_text())
            time.sleep(0.1)
        yield
    finally:
        process.terminate()
        process.wait()


async def _rate(session: aiohttp.ClientSession, due: int) -> float:
    """Return the writes per second that EMIAS receives between 25% and 75% of the due deliveries.

    The first quarter is excluded because workers start with low concurrency.
    """

    async def count(after: int) -> int:
        async with session.get(f"/stand/effects?after={after}") as response:
            return (await response.read()).count(b"\n")

    before = await count(0)
    samples = [(0, time.perf_counter())]
    for _ in range(3000):
        await asyncio.sleep(0.05)
        samples.append((await count(before), time.perf_counter()))
        if samples[-1][0] >= due * 3 // 4:
            break
    else:
        raise RuntimeError(f"only {samples[-1][0]} of {due} deliveries were written")
    # With few deliveries, one sample can cover both marks.
    first, started = next((sample for sample in samples[:-1] if sample[0] >= due // 4), samples[-2])
    last, ended = samples[-1]
    return (last - first) / (ended - started)
