"""A complete medmost between two in-memory systems.

A test changes the systems or injects faults, and then synchronizes them:

    async with memory_env(tmp_path) as env:
        ref = env.emias.put("policy", {...})
        await env.synchronize()
"""

from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager
from dataclasses import dataclass
from datetime import UTC, date, datetime
from functools import cache, partial
from pathlib import Path
from typing import Any

from medmost.config.system_files import with_channels
from medmost.crypto.cipher import Cipher
from medmost.crypto.patient_key_file import PatientKeyFile
from medmost.domain.record import BOTH, Side
from medmost.mapping import load_mappings
from medmost.mapping.compiler import KindMapping
from medmost.queue.embedded import Wakeup
from medmost.store import erasure, key_ring, settings
from medmost.store.backends.sqlite import SqliteDatabase
from medmost.store.clock import StoreClock
from medmost.store.controls import stages
from medmost.store.database import Database
from medmost.store.records.consents import links
from medmost.store.records.outbox import deliveries
from medmost.sync.engine.engine import Engine, PollInterval
from medmost.sync.pairs.context import Context
from medmost.sync.rereads.patient_links import read_backlog
from medmost_stand.world import World, build_world
from support.clocks import ManualClock as ManualClock  # noqa: PLC0414  # tests import it with `memory_env`
from support.memory.database import InlineDatabase, empty_database
from support.memory.systems import MemorySystem

MASTER_KEY = bytes(range(32))


class SkippingClock(StoreClock):
    """The real time plus the waits that `MemoryEnv.skip_waits` has skipped."""

    def __init__(self) -> None:
        self.skipped_seconds = 0.0

    def now(self) -> float:
        return super().now() + self.skipped_seconds


@dataclass
class MemoryEnv:
    """The engine, its database and both in-memory systems."""

    context: Context
    database: Database
    systems: dict[Side, MemorySystem]
    engine: Engine

    @property
    def gosuslugi(self) -> MemorySystem:
        return self.systems[Side.GOSUSLUGI]

    @property
    def emias(self) -> MemorySystem:
        return self.systems[Side.EMIAS]

    async def synchronize(self, rounds: int = 4) -> None:
        """Poll and deliver until a polling cycle finds no changes, at most `rounds` times."""
        for _ in range(rounds):
            results = await self.engine.poll_once()
            for deliverer in self.engine.deliverers.values():
                await deliverer.run_until_idle(1.0)
            if not any(result.new for result in results.values()):
                return

    def skip_waits(self) -> None:
        """Make `engine.run_until_idle` advance the clock instead of waiting for a postponed delivery.

        Operations call that method, so without this, a delay of a minute makes the test take a minute.
        """
        clock = self.context.clock
        run_until_idle = self.engine.run_until_idle
        assert isinstance(clock, SkippingClock)

        async def run_without_waiting(timeout: float | None = None) -> None:
            await run_until_idle(0.0)
            deadline = clock.now() + (self.context.wait_timeout if timeout is None else timeout)
            while (due_at := await self.database.read(deliveries.next_wake)) and due_at <= deadline:
                clock.skipped_seconds += max(due_at - clock.now(), 0.01)
                await run_until_idle(0.0)

        self.engine.run_until_idle = run_without_waiting  # type: ignore[method-assign]  # only this engine

    async def link(self, *policies: str) -> None:
        """Link these policies, as if their holders had given consent, and read their records."""
        cipher = self.context.cipher
        now = self.context.clock.now()

        def add(tx: Any) -> None:
            for number in policies:
                link = {
                    "account": f"oid-{number}",
                    "policy_number": number,
                    "consent": {},
                    "consent_hash": "",
                }
                links.add(tx, cipher, at=now, **link)

        await self.database.write(add)
        patients = [links.patient_index(cipher, number) for number in policies]
        await read_backlog(self.context, self.database, self.engine.pollers, patients)

    async def states(self, kind: str) -> dict[str, int]:
        """Return the number of open pairs of a kind in each state."""
        query = "SELECT state, COUNT(*) FROM pair WHERE kind = ? AND state != 'closed' GROUP BY state"
        return dict(await self.database.read(lambda tx: tx.execute(query, (kind,)).fetchall()))

    def populate(self, people: int, seed: int, today: date) -> World:
        """Fill both systems with the simulator's synthetic data. EMIAS rejects bookings of occupied slots."""
        world = build_world(people, seed, today)
        kinds = {mapping.kind.collection: name for name, mapping in self.context.mappings.items()}
        for side, seeds in zip(BOTH, (world.gosuslugi, world.emias), strict=True):
            for collection, kind in kinds.items():
                for seed_record in seeds.get(collection, []):
                    self.systems[side].put(kind, seed_record.body, seed_record.id, seed_record.changed_at)
        occupied = {doc["startTime"] + doc["scheduleId"] for doc in self._booked() if doc.get("scheduleId")}
        self.emias.reject_writes(
            "visit",
            "SIM_SLOT_TAKEN",
            "Это время уже занято",
            lambda doc: _slot_key(doc) in occupied and _is_new_booking(doc),
        )
        return world

    def _booked(self) -> list[dict[str, Any]]:
        docs = [self.emias.doc("visit", ref) for ref in self.emias.refs("visit")]
        return [doc for doc in docs if doc["status"] == "BOOKED"]


def _slot_key(doc: dict[str, Any]) -> str:
    return f"{doc.get('startTime')}{doc.get('scheduleId')}"


def _is_new_booking(doc: dict[str, Any]) -> bool:
    return doc.get("status") == "BOOKED" and "id" not in doc


def _change_time(clock: StoreClock) -> datetime:
    """Return the timestamp of a change in a system, by the engine's clock.

    A change advances a `ManualClock`, so that it is later than everything that happened before it.
    """
    if isinstance(clock, ManualClock):
        clock.at = round(clock.at + 0.001, 3)  # medmost compares whole milliseconds
    return datetime.fromtimestamp(clock.now(), UTC)


@cache
def mappings() -> dict[str, KindMapping]:
    """Return the built-in mappings. They are immutable, so they are compiled only once."""
    return load_mappings()


@asynccontextmanager
async def memory_env(
    folder: Path,
    stage: str = "full",
    poll_interval: PollInterval | None = None,
    overlay: Path | None = None,
    systems: dict[Side, MemorySystem] | None = None,
    in_flight: int = 64,
    connections: dict[Side, int] | None = None,
    master: bytes = MASTER_KEY,
    patient_keys: bool = False,
    channels: Mapping[str, Any] | None = None,
    database: Database | None = None,
    threads: bool = False,
    compiled: dict[str, KindMapping] | None = None,
    **context_options: Any,
) -> AsyncIterator[MemoryEnv]:
    """Create a medmost with an empty database, or reopen the one in `folder`.

    Args:
        folder: The directory for the database and the key file.
        stage: The stage of every kind.
        overlay: A directory with mapping files that override the built-in ones.
        systems: The systems of a previous environment, to simulate a restart.
        patient_keys: Whether each patient has a separate encryption key, stored in a key file.
        channels: The Gosuslugi channel of each kind, as in `[gosuslugi.channels]`.
        database: An open database to use instead of a file. It is closed on exit.
        threads: Whether the database file is accessed on separate threads, as in production. Tests of
            concurrent tasks need this. For other tests, switching threads only adds a third to the CPU time.
        compiled: Mappings to use instead of the built-in ones, so that tests can share them.
        context_options: Keyword arguments for the engine's `Context`.
    """
    kind_mappings = load_mappings(overlay) if overlay is not None else dict(compiled or mappings())
    kind_mappings = with_channels(kind_mappings, channels or {})
    context_options.setdefault("clock", SkippingClock())
    context_options.setdefault("paper_recipients", ("remd",))
    context = Context(kind_mappings, Cipher(master), **context_options)
    context.cipher.patient_key_file = PatientKeyFile.read(folder / "medmost.people") if patient_keys else None
    path = folder / "state.db"
    if database is None:
        if threads and not path.exists():
            path.write_bytes(empty_database())
        database = await (SqliteDatabase if threads else InlineDatabase)(path).open()

    def initialize(tx: Any) -> None:
        fresh = settings.check_key(tx, context.cipher)
        if patient_keys:
            erasure.verify_patient_keys(tx, context.cipher, folder / "medmost.people", make=True, fresh=fresh)
        for kind in context.mappings:
            stages.set_stage(tx, kind, stage)

    try:
        await database.write(initialize)
    except BaseException:
        await database.close()
        raise
    database.keys = key_ring.CipherKeys(context.cipher)
    systems = systems or {side: MemorySystem(side, partial(_change_time, context.clock)) for side in BOTH}
    engine = Engine(
        context,
        database,
        dict(systems),
        Wakeup(),
        poll_interval or PollInterval(),
        in_flight=in_flight,
        connections=connections,
    )
    try:
        yield MemoryEnv(context, database, systems, engine)
    finally:
        await database.close()
