"""Where the programme works: the real systems, an engine and a state of its own that end with it."""

from __future__ import annotations

import secrets
import time
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager
from dataclasses import dataclass, field, replace
from pathlib import Path

from medmost.crypto.cipher import Cipher
from medmost.domain.record import BOTH, Fields, Side
from medmost.features.acceptance.cleanup import clear
from medmost.features.acceptance.isolation import TestRecordsOnly
from medmost.features.acceptance.sample_records import TestRecords
from medmost.files.tempdir import PrivateFolder
from medmost.queue.embedded import Doorbell
from medmost.store import settings
from medmost.store.backends.sqlite import SqliteDatabase
from medmost.store.controls import stages
from medmost.store.database import Database
from medmost.store.records import links
from medmost.store.transaction import Transaction
from medmost.sync.engine.engine import Engine
from medmost.sync.engine.schedule import PollInterval
from medmost.sync.inbound.patient_links import read_backlog
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.schema_profiles import SchemaWatch
from medmost.systems.contract import System, Write

PATIENCE = 20.0
"""Seconds that what has to wait is given; a right pair of systems needs none of them."""
ROUNDS = 6
ALONG = {"visit": ("slot",)}
"""What changes with a record of a kind: a booked visit takes its hour."""
LONGEST, WHOLE = 60.0, 600.0
"""Seconds without an answer, all together, and of the whole run, after which nothing more is tried."""
LATER = 1.0
"""The same, once a system has used up its patience."""


@dataclass
class Workbench:
    context: Context
    database: Database
    systems: dict[Side, TestRecordsOnly]
    engine: Engine
    objects: TestRecords
    ends: Mapping[Side, System]  # without blinkers, for what only reads
    patience: float = PATIENCE
    # lists that a former requirement has failed for
    broken: set[tuple[Side, str]] = field(default_factory=set)
    waited: float = 0.0  # seconds that ended without an answer
    began: float = field(default_factory=time.monotonic)
    silent: list[Side] = field(default_factory=list)  # they do not answer: nothing can be tried
    refs: dict[str, str] = field(default_factory=dict)  # what requirements leave for those after them

    async def enter(self, side: Side, kind: str, fields: Fields, key: str | None = None) -> str:
        """A person's new record at one side; its ref. Raises what the system raises."""
        doc = self.context.mappings[kind].write(side, fields, None)
        key = key or secrets.token_hex(16)
        write = Write(kind=kind, ref=None, doc=doc, base=None, expected=0, key=key, origin=None)
        return (await self.systems[side].enter(write)).ref

    async def change(self, side: Side, kind: str, ref: str, fields: Fields) -> None:
        """A person changes these fields of a record. Raises what the system raises."""
        end = self.ends[side]
        seen = await end.read(kind, ref)
        if seen is None or seen.doc is None:
            raise LookupError(f"{kind} {ref} is not at {side}")
        doc = self.context.mappings[kind].write(side, fields, seen.doc)
        key = secrets.token_hex(16)
        await self.systems[side].enter(
            Write(kind=kind, ref=ref, doc=doc, base=seen.doc, expected=seen.version, key=key, origin=None)
        )

    async def level(self, kind: str | None = None, patience: float | None = None) -> int:
        """Looks and delivers until a round brings nothing new. How many writes the systems took meanwhile.

        `kind`: look only at it and at what it changes; a real system may take its time over each call.
        """
        kinds = None if kind is None else [kind, *ALONG.get(kind, ())]
        before, until = self.writes, time.monotonic() + (self.patience if patience is None else patience)
        for _ in range(ROUNDS):
            passed = await self.engine.poll_once(kinds)
            errors = {where: one.error for where, one in passed.items() if one.error is not None}
            await self._deliver(until)
            if patience is None and until - time.monotonic() < self.patience / 2:
                self.patience = min(self.patience, LATER)  # what keeps everybody waiting is waited for once
            if not any(end.cut for end in self.systems.values()):
                # told once: what comes after it is tried for its own sake
                for where in errors.keys() - self.broken:
                    self.broken.add(where)
                    raise errors[where]
            if not any(one.new for one in passed.values()):
                break
        return self.writes - before

    async def _deliver(self, until: float) -> None:
        for deliverer in self.engine.deliverers.values():
            await deliverer.run_until_idle(max(until - time.monotonic(), 0.0))

    @property
    def writes(self) -> int:
        return sum(end.writes for end in self.systems.values())

    async def shown(self, side: Side, kind: str, like: Fields) -> dict[str, Fields]:
        """Live test records of one natural key at a side: ref -> canonical fields."""
        mapping, found = self.context.mappings[kind], {}
        for known, ref in list(self.systems[side].made):
            seen = await self.ends[side].read(kind, ref) if known == kind else None
            if seen is None or seen.doc is None:
                continue
            fields = mapping.read(side, seen.doc).fields
            if all(fields.get(name) == like[name] for name in mapping.kind.key):
                found[ref] = fields
        return found

    async def states(self, kind: str) -> dict[str, int]:
        """How many pairs of a kind stand how."""
        query = "SELECT state, COUNT(*) FROM pair WHERE kind = ? AND state != 'closed' GROUP BY state"
        return dict(await self.database.read(lambda tx: tx.execute(query, (kind,)).fetchall()))

    async def link(self, *numbers: str) -> None:
        """These test patients have given their consent."""
        cipher, now = self.context.cipher, self.context.clock.now()

        def add(tx: Transaction) -> None:
            for number in numbers:
                links.add(
                    tx, cipher, account=number, policy_number=number, consent={}, consent_hash="", at=now
                )

        await self.database.write(add)
        patients = [links.patient_index(cipher, number) for number in numbers]
        await read_backlog(self.context, self.database, self.engine.pollers, patients)

    async def clear(self) -> list[str]:
        """Removes all that was made; what could not be removed, as `side kind ref`."""
        return await clear(
            self.systems, self.context.mappings, self.context.kind_order, min(self.patience / 10, 1.0)
        )


@asynccontextmanager
async def open_rig(
    context: Context, ends: Mapping[Side, System], objects: TestRecords, patience: float = PATIENCE
) -> AsyncIterator[Workbench]:
    """A rig over `ends`. Its state lies in a temporary folder, under a key that nobody keeps."""
    own = replace(
        context, cipher=Cipher(secrets.token_bytes(32)), watch=SchemaWatch(), deadline=10.0, lease=35.0
    )
    with PrivateFolder() as folder:
        database = await SqliteDatabase(Path(folder) / "state.db").open()
        try:
            await database.write(lambda tx: _open_all(tx, own))
            systems = {side: TestRecordsOnly(ends[side]) for side in BOTH}
            engine = Engine(own, database, systems, Doorbell(), PollInterval(300.0, 900.0))
            yield Workbench(own, database, systems, engine, objects, ends, patience)
        finally:
            await database.close()


def _open_all(tx: Transaction, context: Context) -> None:
    settings.check_key(tx, context.cipher)
    for kind in context.mappings:
        stages.set_stage(tx, kind, "full")
