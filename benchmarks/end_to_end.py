"""End-to-end benchmarks of full reads, deliveries and audits over HTTP.

They run against the simulator and are compared with direct requests to it.
"""

import asyncio
import tempfile
import time
from collections.abc import AsyncIterator, Iterator, Sequence
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import dataclass
from pathlib import Path
from random import Random

from benchmarks.measure import Row, Size, Wanted, in_turns_async, rates
from benchmarks.records import policies
from benchmarks.simulator import RawClient, Simulator, bare, run_simulator
from medmost.app import App
from medmost.bootstrap import open_app
from medmost.domain.reads.read_purposes import ReadPurpose
from medmost.domain.record import BOTH, Doc, Observation, Side
from medmost.features.reconciliation.audit.compare import audit
from medmost.sync.inbound.ingest import ingest_mapped

KIND = "policy"


@dataclass
class SyncedApp:
    """An application that has ingested all policies of both systems, and a direct session for each system."""

    app: App
    bare: dict[Side, RawClient]
    stand: Simulator


def end_to_end(size: Size, wanted: Wanted) -> Iterator[Row]:
    """Yield `pull`, `deliver` and `audit` for policies, after filling and synchronizing both systems."""
    yield from asyncio.run(_measure(size, wanted))


async def _measure(size: Size, wanted: Wanted) -> list[Row]:
    async with synced_app(size) as setup:
        benchmarks = {"pull": _pull, "audit": _audit, "deliver": _deliver}
        return [await benchmark(setup, size) for name, benchmark in benchmarks.items() if wanted(name)]


@asynccontextmanager
async def synced_app(size: Size, **settings: str) -> AsyncIterator[SyncedApp]:
    """Start and fill the simulator, and open a synchronized application.

    `settings` are passed to `Simulator.config`.
    """
    with tempfile.TemporaryDirectory(prefix="medmost-bench-") as directory:
        folder = Path(directory)
        with run_simulator(folder) as simulator:
            config = simulator.config(**settings)
            async with AsyncExitStack() as stack:
                sessions = {
                    side: await stack.enter_async_context(bare(config, side, simulator.urls[side]))
                    for side in BOTH
                }
                app = await stack.enter_async_context(open_app(config))
                await _fill(app, sessions, size)
                yield SyncedApp(app, sessions, simulator)


async def _fill(app: App, sessions: dict[Side, RawClient], size: Size) -> None:
    mapping = app.context.mappings[KIND]
    records = policies(size.stand)
    for side, session in sessions.items():
        await session.create([mapping.write(side, fields, None) for fields in records])
    await app.engine.poll_once([KIND])
    await app.engine.run_until_idle()


# ---------------------------------------------------------------- reading
async def _pull(setup: SyncedApp, size: Size) -> Row:
    system = setup.app.systems[Side.EMIAS]
    session = setup.bare[Side.EMIAS]
    count = await session.count()

    async def with_medmost() -> None:
        async for page in system.everything(KIND):
            del page

    async def direct() -> None:
        await session.count()

    return rates("pull", "records/s", count, *await in_turns_async(size.rounds, [with_medmost, direct]))


async def _audit(setup: SyncedApp, size: Size) -> Row:
    """Measure an audit, counting the records of both sides. The ceiling reads both sides concurrently."""
    app = setup.app
    count = sum([await session.count() for session in setup.bare.values()])

    async def with_medmost() -> None:
        await audit(app.context, app.database, app.systems, [KIND], lambda *_: None, pauses=())

    async def direct() -> None:
        await asyncio.gather(*(session.count() for session in setup.bare.values()))

    return rates(
        "audit", "records/s", count, *await in_turns_async(min(size.rounds, 3), [with_medmost, direct])
    )


# ---------------------------------------------------------------- delivering
async def _deliver(setup: SyncedApp, size: Size) -> Row:
    """Measure the delivery of Gosuslugi edits to EMIAS. Half of the policies are reserved for the ceiling."""
    docs = {
        side: [doc async for page in session.pages() for doc in page] for side, session in setup.bare.items()
    }
    added = [doc for doc in docs[Side.GOSUSLUGI] if str(doc.get("Электронная почта")).startswith("person")]
    emias_docs = [doc for doc in docs[Side.EMIAS] if str(doc.get("email")).startswith("person")]
    half = added[: len(added) // 2]
    numbers = {doc["Номер полиса"] for doc in half}
    others = [doc for doc in emias_docs if doc["policyNumber"] not in numbers]
    rng = Random(1)
    rounds = iter(range(1, 1000))

    async def with_medmost() -> float:
        round_number = next(rounds)
        return await delivered(setup.app, [changed(doc, round_number) for doc in rng.sample(half, size.puts)])

    async def direct() -> float:
        limit = _in_flight(setup.app)
        return await _put_all(setup.bare[Side.EMIAS], rng.sample(others, size.puts), limit, next(rounds))

    return rates("deliver", "PUT/s", size.puts, *await in_turns_async(size.rounds, [with_medmost, direct]))


def _in_flight(app: App) -> int:
    config = app.config
    return min(config.deliver.in_flight, config.systems.emias.in_flight)


def changed(doc: Doc, round_number: int) -> Observation:
    phone = f"+7(910){round_number % 1000:03d}{int(doc['Номер полиса'][-5:-1]):04d}"
    return Observation(
        side=Side.GOSUSLUGI,
        kind=KIND,
        ref=str(doc["id"]),
        version=1000 + round_number,
        doc={**doc, "Телефон": phone},
    )


async def delivered(app: App, changes: Sequence[Observation]) -> float:
    """Ingest and deliver the changes. Return the seconds spent on delivery, up to the last commit."""
    mapped = [app.context.map_observation(change) for change in changes]
    await app.database.write(lambda tx: ingest_mapped(tx, app.context, mapped, purpose=ReadPurpose("bench")))
    started = time.perf_counter()
    await app.engine.deliverers[Side.EMIAS].run_until_idle()
    elapsed = time.perf_counter() - started
    query = (
        "SELECT side, state, reason, attempts, COUNT(*) FROM delivery GROUP BY side, state, reason, attempts"
    )
    remaining = await app.database.read(lambda tx: tx.execute(query).fetchall())
    if remaining:
        raise RuntimeError(f"some deliveries did not complete: {remaining}")
    return elapsed


async def _put_all(session: RawClient, docs: Sequence[Doc], in_flight: int, round_number: int) -> float:
    pending = iter(docs)

    async def worker() -> None:
        for doc in pending:
            version = int(doc["version"])
            body = {name: value for name, value in doc.items() if name not in ("id", "version", "updatedAt")}
            await session.put(str(doc["id"]), {**body, "phone": f"+7910{round_number:07d}"}, version)
            doc["version"] = version + 1

    started = time.perf_counter()
    await asyncio.gather(*(worker() for _ in range(in_flight)))
    return time.perf_counter() - started
