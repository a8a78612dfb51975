"""A whole medmost over both systems in memory: what a person or a network does to them, then `settles`.

async with town(tmp_path) as here:
    ref = here.emias.put("policy", {...})
    await here.settles()
"""

from __future__ import annotations

import sqlite3
import tempfile
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager, closing
from dataclasses import dataclass
from datetime import UTC, date, datetime
from functools import cache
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
from medmost.store.clock import Clock
from medmost.store.controls import stages
from medmost.store.database import Database
from medmost.store.records import links
from medmost.store.schema import upgrade
from medmost.sync.engine.engine import Engine, PollInterval
from medmost.sync.inbound.patient_links import read_backlog
from medmost.sync.pairs.context import Context
from medmost_stand.world import World, build_world
from support.memory.systems import MemorySystem

MASTER = bytes(range(32))


class HandClock(Clock):
    """Moves when a test moves it."""

    def __init__(self) -> None:
        self.at = 1_795_000_000.0

    def now(self) -> float:
        return self.at


@dataclass
class Town:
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

    async def settles(self, rounds: int = 4) -> None:
        """Polls and delivers until a round brings nothing new."""
        for _ in range(rounds):
            passed = await self.engine.poll_once()
            for deliverer in self.engine.deliverers.values():
                await deliverer.run_until_idle(1.0)
            if not any(one.new for one in passed.values()):
                return

    async def links(self, *policies: str) -> None:
        """These patients have given their consent."""
        cipher, now = self.context.cipher, self.context.clock.now()

        def add(tx: Any) -> None:
            for number in policies:
                given = {
                    "account": f"oid-{number}",
                    "policy_number": number,
                    "consent": {},
                    "consent_hash": "",
                }
                links.add(tx, cipher, at=now, **given)

        await self.database.write(add)
        patients = [links.patient_index(cipher, number) for number in policies]
        await read_backlog(self.context, self.database, self.engine.pollers, patients)

    async def states(self, kind: str) -> dict[str, int]:
        """How many pairs of a kind stand how."""
        query = "SELECT state, COUNT(*) FROM pair WHERE kind = ? AND state != 'closed' GROUP BY state"
        return dict(await self.database.read(lambda tx: tx.execute(query, (kind,)).fetchall()))

    def inhabit(self, people: int, seed: int, today: date) -> World:
        """The stand's synthetic world moves in; EMIAS refuses visits on hours that are taken there."""
        world = build_world(people, seed, today)
        kinds = {mapping.kind.collection: name for name, mapping in self.context.mappings.items()}
        for side, seeds in zip(BOTH, (world.gosuslugi, world.emias), strict=True):
            for collection, kind in kinds.items():
                for one in seeds.get(collection, []):
                    self.systems[side].put(kind, one.body, one.id, one.changed_at)
        taken = {doc["startTime"] + doc["scheduleId"] for doc in self._booked() if doc.get("scheduleId")}
        self.emias.refuses(
            "visit", "SIM_SLOT_TAKEN", "Это время уже занято", lambda doc: _hour(doc) in taken and _fresh(doc)
        )
        return world

    def _booked(self) -> list[dict[str, Any]]:
        docs = [self.emias.doc("visit", ref) for ref in self.emias.refs("visit")]
        return [doc for doc in docs if doc["status"] == "BOOKED"]


def _hour(doc: dict[str, Any]) -> str:
    return f"{doc.get('startTime')}{doc.get('scheduleId')}"


def _fresh(doc: dict[str, Any]) -> bool:
    return doc.get("status") == "BOOKED" and "id" not in doc


def _now() -> datetime:
    """The clock that medmost reads too: a change is as young as it looks."""
    return datetime.now(UTC)


@cache
def mappings() -> dict[str, KindMapping]:
    """Read and compiled once: they are values."""
    return load_mappings()


@cache
def empty_state() -> bytes:
    """A migrated state without rows: every town begins with a copy."""
    with tempfile.TemporaryDirectory() as folder:
        path = Path(folder) / "state.db"
        upgrade.upgrade(path)
        with closing(sqlite3.connect(path)) as base:
            base.execute("PRAGMA journal_mode = delete")
        return path.read_bytes()


@asynccontextmanager
async def town(
    folder: Path,
    stage: str = "full",
    pace: PollInterval | None = None,
    overlay: Path | None = None,
    systems: dict[Side, MemorySystem] | None = None,
    in_flight: int = 64,
    master: bytes = MASTER,
    people: bool = False,
    channels: Mapping[str, Any] | None = None,
    database: Database | None = None,
    **house_rules: Any,
) -> AsyncIterator[Town]:
    """An empty town; every kind stands at `stage`. `house_rules`: what this house has other than usual.

    `people`: patients have keys of their own, in a file beside the state.

    `database`: an open one in place of a file in `folder`; it is closed in the end.

    `channels`: kind -> channel to Gosuslugi, as `[gosuslugi.channels]` has it.

    `overlay`: mapping files of its own. `systems`:
    those of a town that was closed, so that medmost starts again.
    """
    read = load_mappings(overlay) if overlay is not None else dict(mappings())
    read = with_channels(read, channels or {})
    context = Context(read, Cipher(master), **house_rules)
    context.cipher.people = PatientKeyFile.read(folder / "medmost.people") if people else None
    path = folder / "state.db"
    if database is None:
        if not path.exists():
            path.write_bytes(empty_state())
        database = await SqliteDatabase(path).open()

    def open_kinds(tx: Any) -> None:
        fresh = settings.check_key(tx, context.cipher)
        if people:
            erasure.verify_patient_keys(tx, context.cipher, folder / "medmost.people", make=True, fresh=fresh)
        for kind in context.mappings:
            stages.set_stage(tx, kind, stage)

    await database.write(open_kinds)
    database.keys = key_ring.CipherKeys(context.cipher)
    systems = systems or {side: MemorySystem(side, _now) for side in BOTH}
    engine = Engine(context, database, dict(systems), Wakeup(), pace or PollInterval(), in_flight=in_flight)
    try:
        yield Town(context, database, systems, engine)
    finally:
        await database.close()
