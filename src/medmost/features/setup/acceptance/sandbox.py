"""The acceptance test environment: the real systems with a temporary engine and state database."""

import secrets
import time
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager
from dataclasses import dataclass, field, replace
from pathlib import Path

from medmost.crypto.cipher import Cipher
from medmost.domain.record import BOTH, Fields, Side
from medmost.features.setup.acceptance.cleanup import clear
from medmost.features.setup.acceptance.isolation import TestRecordsOnly
from medmost.features.setup.acceptance.sample_records import TestRecords
from medmost.files.tempdir import PrivateDirectory
from medmost.queue.embedded import Wakeup
from medmost.store import settings
from medmost.store.backends.sqlite import SqliteDatabase
from medmost.store.controls import stages
from medmost.store.database import Database
from medmost.store.records import pair_queries
from medmost.store.records.consents import links
from medmost.store.transaction import Transaction
from medmost.sync.engine.engine import Engine
from medmost.sync.engine.schedule import PollInterval
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.schema_profiles import SchemaWatch
from medmost.sync.rereads.patient_links import read_backlog
from medmost.systems.contract import System, Write

DELIVERY_TIMEOUT_SECONDS = 20.0
"""The number of seconds to wait for pending deliveries. Correctly working systems need no wait."""
ROUNDS = 6
AFFECTED_KINDS = {"visit": ("slot",)}
"""The other kinds that a change to a kind affects. Booking a visit occupies its slot."""
MAX_WAIT_SECONDS = 60.0
MAX_RUN_SECONDS = 600.0
"""Limits in seconds on the total wait for failed requests and on the run. Later tests are skipped."""
SHORT_TIMEOUT_SECONDS = 1.0
"""The value that replaces `DELIVERY_TIMEOUT_SECONDS` once a system has used more than half of it."""


@dataclass
class Sandbox:
    context: Context
    database: Database
    systems: dict[Side, TestRecordsOnly]
    engine: Engine
    objects: TestRecords
    unfiltered_systems: Mapping[Side, System]  # for read-only checks
    timeout_seconds: float = DELIVERY_TIMEOUT_SECONDS
    # Change feeds that have already failed an earlier requirement.
    failed_lists: set[tuple[Side, str]] = field(default_factory=set)
    wasted_seconds: float = 0.0  # seconds spent on tests that ended in a transient error
    started_at: float = field(default_factory=time.monotonic)
    unreachable_systems: list[Side] = field(
        default_factory=list
    )  # unreachable systems, which prevent all tests
    refs: dict[str, str] = field(default_factory=dict)  # records that later requirements use

    async def create_as_user(self, side: Side, kind: str, fields: Fields, key: str | None = None) -> str:
        """Create a record as a user would, and return its ref. Errors from the system propagate."""
        doc = self.context.mappings[kind].write(side, fields, None)
        key = key or secrets.token_hex(16)
        write = Write(kind=kind, ref=None, doc=doc, base=None, expected=0, key=key, origin=None)
        return (await self.systems[side].write_as_user(write)).ref

    async def change(self, side: Side, kind: str, ref: str, fields: Fields) -> None:
        """Change fields of a record as a user would. Errors from the system propagate."""
        system = self.unfiltered_systems[side]
        record = await system.read(kind, ref)
        if record is None or record.doc is None:
            raise LookupError(f"{kind} {ref} is not at {side}")
        doc = self.context.mappings[kind].write(side, fields, record.doc)
        key = secrets.token_hex(16)
        await self.systems[side].write_as_user(
            Write(kind=kind, ref=ref, doc=doc, base=record.doc, expected=record.version, key=key, origin=None)
        )

    async def synchronize(self, kind: str | None = None, timeout_seconds: float | None = None) -> int:
        """Poll and deliver until a cycle finds no changes, and return the number of accepted writes.

        If `kind` is given, poll only that kind and the kinds it affects, because real systems can be slow.
        """
        kinds = None if kind is None else [kind, *AFFECTED_KINDS.get(kind, ())]
        before = self.writes
        deadline = time.monotonic() + (self.timeout_seconds if timeout_seconds is None else timeout_seconds)
        for _ in range(ROUNDS):
            polls = await self.engine.poll_once(kinds)
            errors = {feed: poll.error for feed, poll in polls.items() if poll.error is not None}
            await self._deliver(deadline)
            if timeout_seconds is None and deadline - time.monotonic() < self.timeout_seconds / 2:
                # Wait for a slow system only once.
                self.timeout_seconds = min(self.timeout_seconds, SHORT_TIMEOUT_SECONDS)
            if not any(system.is_disconnected for system in self.systems.values()):
                # Report each error once, so that it does not fail later requirements too.
                for feed in errors.keys() - self.failed_lists:
                    self.failed_lists.add(feed)
                    raise errors[feed]
            if not any(poll.new for poll in polls.values()):
                break
        return self.writes - before

    async def _deliver(self, until: float) -> None:
        for deliverer in self.engine.deliverers.values():
            await deliverer.run_until_idle(max(until - time.monotonic(), 0.0))

    @property
    def writes(self) -> int:
        return sum(end.writes for end in self.systems.values())

    async def find_records(self, side: Side, kind: str, like: Fields) -> dict[str, Fields]:
        """Return the canonical fields, by ref, of undeleted test records with the same key as `like`."""
        mapping = self.context.mappings[kind]
        found = {}
        for known, ref in list(self.systems[side].created):
            record = await self.unfiltered_systems[side].read(kind, ref) if known == kind else None
            if record is None or record.doc is None:
                continue
            fields = mapping.read(side, record.doc).fields
            if all(fields.get(name) == like[name] for name in mapping.kind.key):
                found[ref] = fields
        return found

    async def states(self, kind: str) -> dict[str, int]:
        """Return the number of open pairs of a kind in each state."""
        return await self.database.read(lambda tx: pair_queries.count_open(tx, kind))

    async def link(self, *numbers: str) -> None:
        """Record consent for the test patients with these policy numbers."""
        cipher = self.context.cipher
        now = self.context.clock.now()

        def add(tx: Transaction) -> None:
            for number in numbers:
                links.add(
                    tx, cipher, account=number, policy_number=number, consent={}, consent_hash="", at=now
                )

        await self.database.write(add)
        patients = [links.patient_index(cipher, number) for number in numbers]
        await read_backlog(self.context, self.database, self.engine.pollers, patients)

    async def clear(self) -> list[str]:
        """Delete the test records, and return the remaining ones as `side kind ref`."""
        return await clear(
            self.systems, self.context.mappings, self.context.kind_order, min(self.timeout_seconds / 10, 1.0)
        )


@asynccontextmanager
async def open_sandbox(
    context: Context,
    unfiltered_systems: Mapping[Side, System],
    objects: TestRecords,
    timeout_seconds: float = DELIVERY_TIMEOUT_SECONDS,
) -> AsyncIterator[Sandbox]:
    """Yield a sandbox for the systems, with a temporary state database encrypted with a throwaway key."""
    test_context = replace(
        context, cipher=Cipher(secrets.token_bytes(32)), schema_watch=SchemaWatch(), deadline=10.0, lease=35.0
    )
    with PrivateDirectory() as folder:
        database = await SqliteDatabase(Path(folder) / "state.db").open()
        try:
            await database.write(lambda tx: _open_all(tx, test_context))
            systems = {side: TestRecordsOnly(unfiltered_systems[side]) for side in BOTH}
            engine = Engine(test_context, database, systems, Wakeup(), PollInterval(300.0, 900.0))
            yield Sandbox(
                test_context, database, systems, engine, objects, unfiltered_systems, timeout_seconds
            )
        finally:
            await database.close()


def _open_all(tx: Transaction, context: Context) -> None:
    settings.check_key(tx, context.cipher)
    for kind in context.mappings:
        stages.set_stage(tx, kind, "full")
