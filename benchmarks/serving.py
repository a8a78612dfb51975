"""The state on PostgreSQL: a page on its way in, single writes on their way out,
and what a second worker is worth.

The server of `make services` is taken where its address is in the environment;
else a private one starts and ends here.
"""

from __future__ import annotations

import asyncio
import os
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from pathlib import Path
from random import Random
from secrets import token_hex
from urllib.parse import urlsplit

import aiohttp
import psycopg

from benchmarks.absorbing import changed_at_emias
from benchmarks.bare_page import BarePage
from benchmarks.flowing import Town, changed, delivered, town
from benchmarks.measure import QUICK, Row, Size, Wanted, in_turns_async, rates
from benchmarks.queueing import addresses
from benchmarks.records import observations, policies
from medmost.app import App
from medmost.crypto.cipher import Cipher
from medmost.domain.record import BOTH, Doc, Observation, Side
from medmost.mapping import load_mappings
from medmost.store.backends.postgresql import PostgresqlDatabase
from medmost.store.controls import stages
from medmost.sync.inbound.ingest import ingest_mapped
from medmost.sync.pairs.context import Context

PAIRS = 10_000
WORKER = {"MEDMOST_DELIVER__IN_FLIGHT": "8"}
"""Writes on the wire at once: with answers after 20 ms one worker is held by them, not by its processor."""
ANSWERS_MS = 20
WIRE = 64
"""Writes on the wire at once where answers come at once:
what `deliver.in_flight` is unless a system allows less.
"""


def serving(size: Size, wanted: Wanted) -> Iterator[Row]:
    """`postgresql.absorb` and `.absorb.rows`, `.deliver`, `.workers`."""
    with addresses(["postgresql"], start=size != QUICK) as urls:
        if not urls:
            return
        if wanted("postgresql.absorb") or wanted("postgresql.absorb.rows"):
            with _database(urls["postgresql"]) as url:
                yield from (row for row in asyncio.run(_absorbing(url, size)) if wanted(row.name))
        for name, way in (("postgresql.deliver", _delivering), ("postgresql.workers", _working)):
            if wanted(name):
                with _database(urls["postgresql"]) as url:
                    yield asyncio.run(way(url, size))


@contextmanager
def _database(server: str) -> Iterator[str]:
    name = f"bench_{token_hex(4)}"
    with psycopg.connect(server, autocommit=True) as connection:
        connection.execute(f"CREATE DATABASE {name}")
        try:
            yield urlsplit(server)._replace(path=f"/{name}").geturl()
        finally:
            connection.execute(f"DROP DATABASE {name} WITH (FORCE)")


# ---------------------------------------------------------------- a page on its way in
async def _absorbing(url: str, size: Size) -> list[Row]:
    """A page of changed policies among many, beside the bare transaction; and beside its rows alone."""
    context, many = (
        Context(load_mappings(), Cipher(os.urandom(32))),
        policies(min(size.state, PAIRS), seed=51),
    )
    database, bare = await PostgresqlDatabase(url).open(), BarePage(url, context)
    await database.write(lambda tx: stages.set_stage(tx, "policy", "full"))
    for start in range(0, len(many), size.page):
        part = many[start : start + size.page]
        for side in BOTH:
            seen = [
                context.map_observation(one) for one in observations(context.mappings["policy"], side, part)
            ]
            await database.write(lambda tx, seen=seen: ingest_mapped(tx, context, seen, act="bench"))  # type: ignore[misc]  # a lambda's default
    bare.fill()
    ids = dict(await database.read(lambda tx: tx.execute("SELECT e_ref, id FROM pair").fetchall()))
    rng, versions = Random(1), iter(range(2, 1000))

    def page() -> Sequence[Observation]:
        return changed_at_emias(context, rng.sample(many, size.page), next(versions))

    async def ours() -> float:
        told = page()
        started = time.perf_counter()
        seen = [context.map_observation(one) for one in told]
        await database.write(lambda tx: ingest_mapped(tx, context, seen, act="bench"))
        return time.perf_counter() - started

    async def by_hand() -> float:
        return bare.page({ids[one.ref]: one for one in page()})

    async def rows_alone() -> float:
        return bare.page({ids[one.ref]: one for one in page()}, rows_alone=True)

    taken, compared, alone = await in_turns_async(size.rounds, [ours, by_hand, rows_alone])
    await database.close()
    bare.close()
    return [
        rates("postgresql.absorb", "records/s", size.page, taken, compared),
        rates("postgresql.absorb.rows", "records/s", size.page, taken, alone),
    ]


# ---------------------------------------------------------------- single writes on their way out
async def _delivering(url: str, size: Size) -> Row:
    """The ceiling claims as many rows, sends a PUT for each and deletes them:
    no lease, no look, nothing settled.
    """
    wire = {f"MEDMOST_SYSTEMS__{side.value.upper()}__IN_FLIGHT": str(WIRE) for side in BOTH}
    async with town(_small(size), MEDMOST_STATE__URL=url, **wire) as here:
        mine, others = await _halves(here)
        rng, turns = Random(1), iter(range(1, 1000))
        queue = psycopg.connect(url, autocommit=True)
        queue.execute("CREATE TABLE owed (ref text PRIMARY KEY, state text)")
        queue.execute("ANALYZE")  # the server does so by itself within a minute of work
        puts = min(size.puts, len(mine), len(others))

        async def ours() -> float:
            now = next(turns)
            return await delivered(here.app, [changed(doc, now) for doc in rng.sample(mine, puts)])

        async def bare() -> float:
            chosen, now = {str(doc["id"]): doc for doc in rng.sample(others, puts)}, next(turns)
            with queue.cursor() as cursor:
                cursor.executemany("INSERT INTO owed VALUES (%s, 'due')", [(ref,) for ref in chosen])
            started = time.perf_counter()
            while await _claim_put_ack(queue, here, chosen, now):
                continue
            return time.perf_counter() - started

        taken = await in_turns_async(size.rounds, [ours, bare])
        queue.close()
    return rates("postgresql.deliver", "PUT/s", puts, *taken)


async def _claim_put_ack(queue: psycopg.Connection, here: Town, docs: dict[str, Doc], turn: int) -> int:
    due = f"SELECT ref FROM owed WHERE state = 'due' LIMIT {WIRE} FOR UPDATE SKIP LOCKED"  # a constant
    rows = queue.execute(f"UPDATE owed SET state = 'out' WHERE ref IN ({due}) RETURNING ref").fetchall()

    async def put(ref: str) -> None:
        doc, version = docs[ref], int(docs[ref]["version"])
        body = {name: value for name, value in doc.items() if name not in ("id", "version", "updatedAt")}
        await here.bare[Side.EMIAS].put(ref, {**body, "phone": f"+7910{turn:07d}"}, version)
        doc["version"] = version + 1

    await asyncio.gather(*(put(ref) for (ref,) in rows))
    queue.execute("DELETE FROM owed WHERE ref = ANY(%s)", ([ref for (ref,) in rows],))
    return len(rows)


async def _halves(here: Town) -> tuple[list[Doc], list[Doc]]:
    """Policies as Gosuslugi shows them, to be changed there; and others as EMIAS does, for bare calls."""
    docs = {side: [doc async for page in one.pages() for doc in page] for side, one in here.bare.items()}
    added = [doc for doc in docs[Side.GOSUSLUGI] if str(doc.get("Электронная почта")).startswith("person")]
    mine = added[: len(added) // 2]
    numbers = {doc["Номер полиса"] for doc in mine}
    there = [doc for doc in docs[Side.EMIAS] if str(doc.get("email")).startswith("person")]
    return mine, [doc for doc in there if doc["policyNumber"] not in numbers]


def _small(size: Size) -> Size:
    return Size(rounds=size.rounds, stand=min(size.stand, 3000), puts=size.puts, page=size.page)


# ---------------------------------------------------------------- one worker and two
async def _working(url: str, size: Size) -> Row:
    """Writes a second of two `medmost worker --roles deliver`, beside those of one;
    EMIAS answers after 20 ms.
    """
    async with town(_small(size), MEDMOST_STATE__URL=url) as here:
        docs = [doc async for page in here.bare[Side.GOSUSLUGI].pages() for doc in page]
        added = [doc for doc in docs if str(doc.get("Электронная почта")).startswith("person")]
        base = here.stand.urls[Side.EMIAS]
        late = {"rules": [{"method": "PUT", "path": "/api/v1/*", "effect": "latency", "ms": ANSWERS_MS}]}
        async with aiohttp.ClientSession(base) as session:
            await (await session.put("/stand/faults", json=late)).read()
            with ExitStack() as stack, tempfile.TemporaryDirectory() as logs:
                found = []
                for number in (1, 2):
                    stack.enter_context(_worker(here, url, Path(logs) / f"{number}.log"))
                    await _change_all(here.app, added, number, size.page)
                    found.append(await _rate(session, len(added)))
    one, two = found
    return Row(
        name="postgresql.workers", unit="PUT/s", value=round(two, 1), ceiling=None, peer=round(one, 1),
        ratio=round(two / one, 2),
    )  # fmt: skip


async def _change_all(app: App, docs: Sequence[Doc], turn: int, page: int) -> None:
    """All of it at once due for EMIAS, so that no worker runs out of work while it is watched."""
    seen = [app.context.map_observation(changed(doc, turn)) for doc in docs]
    parts = [seen[start : start + page] for start in range(0, len(seen), page)]
    await app.database.write(lambda tx: [ingest_mapped(tx, app.context, part, act="bench") for part in parts])


@contextmanager
def _worker(here: Town, url: str, log: Path) -> Iterator[None]:
    """Runs when the block begins."""
    command = [sys.executable, "-m", "medmost.cli.main", "worker", "--roles", "deliver"]
    with log.open("wb") as written:
        environ = here.stand.environ(MEDMOST_STATE__URL=url, **WORKER)
        process = subprocess.Popen(
            command, env=environ, stdout=written, stderr=written, start_new_session=True
        )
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
    """Writes a second, as EMIAS counts them, between a quarter of what is due and three:
    workers begin with few.
    """

    async def count(after: int) -> int:
        async with session.get(f"/stand/effects?after={after}") as answer:
            return (await answer.read()).count(b"\n")

    before, seen = await count(0), [(0, 0.0)]
    for _ in range(3000):
        await asyncio.sleep(0.05)
        seen.append((await count(before), time.perf_counter()))
        if seen[-1][0] >= due * 3 // 4:
            break
    else:
        raise RuntimeError(f"only {seen[-1][0]} of {due} were written")
    first, began = next(one for one in seen if one[0] >= due // 4)
    last, ended = seen[-1]
    return (last - first) / (ended - began)
