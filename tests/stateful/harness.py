"""A harness with the real engine and store between two in-memory systems, which a test can restart."""

from __future__ import annotations

import asyncio
import sqlite3
from collections import Counter
from collections.abc import Callable, Coroutine
from functools import partial
from pathlib import Path
from types import SimpleNamespace
from typing import Any, TypeVar

from medmost.crypto.cipher import Cipher
from medmost.dispatch import operate
from medmost.domain.errors import Fatal, MedmostError, Transient
from medmost.domain.record import BOTH, Doc, Side
from medmost.mapping import load_mappings
from medmost.queue.embedded import Wakeup
from medmost.store.backends.sqlite import SqliteDatabase
from medmost.store.clock import StoreClock
from medmost.store.controls import stages
from medmost.store.history import counters, journal
from medmost.store.records import deliveries, links, pairs
from medmost.sync.engine.engine import Engine, PollInterval
from medmost.sync.inbound.ingest import ingest_mapped
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.unit_of_work import UnitOfWork
from medmost.sync.rereads.patient_links import close_link, read_backlog
from support.memory.database import InlineExecutor, empty_database
from support.memory.systems import MemorySystem, both_systems

T = TypeVar("T")
KINDS = ("policy", "visit", "result", "vaccination")
MAPPINGS = {name: mapping for name, mapping in load_mappings().items() if name in KINDS}
CIPHER = Cipher(bytes(range(32)))
HOUR = 3600.0


class Killed(Exception):
    """A simulated process kill."""


class ManualClock(StoreClock):
    """A clock that advances only if the test sets it."""

    at = 1_795_000_000.0

    def now(self) -> float:
        return self.at


class InlineLoop(asyncio.SelectorEventLoop):
    """An event loop that runs the jobs of an `InlineExecutor` without the cost of thread synchronization."""

    def run_in_executor(self, executor: Any, func: Callable[..., Any], *args: Any) -> asyncio.Future[Any]:
        if not isinstance(executor, InlineExecutor):
            return super().run_in_executor(executor, func, *args)
        future = self.create_future()
        try:
            finish = partial(future.set_result, func(*args))
        except Exception as error:
            finish = partial(future.set_exception, error)
        self.call_soon(lambda: future.cancelled() or finish())  # other tasks run before the caller resumes
        return future


class Harness:
    """One installation and the actions that a test can perform on it.

    Each action runs to completion on a private event loop.
    """

    def __init__(self, directory: Path) -> None:
        self.loop = InlineLoop()
        self.path = directory / "state.db"
        self.path.write_bytes(empty_database())
        self.clock = ManualClock()
        self.context = Context(MAPPINGS, CIPHER, clock=self.clock)
        self.systems: dict[Side, MemorySystem] = both_systems(page=7)
        self.start()
        self.write(lambda tx: [stages.set_stage(tx, kind, "full") for kind in KINDS])

    # Process lifecycle.
    def start(self) -> None:
        self.database = self.run(SqliteDatabase(self.path, InlineExecutor()).open())
        self.write(deliveries.release_in_flight)
        self.engine = Engine(self.context, self.database, dict(self.systems), Wakeup(), PollInterval())
        self.engine.running = True  # stops commands from delivering, so the test controls it
        self.app = SimpleNamespace(
            database=self.database,
            context=self.context,
            engine=self.engine,
            wakeup=self.engine.wakeup,
            systems=self.systems,
        )

    def kill(self) -> None:
        """Cancel the requests in flight and close the database connections, as a kill would."""
        for task in asyncio.all_tasks(self.loop):
            task.cancel()
        self.loop.run_until_complete(asyncio.sleep(0))
        for connection in (self.database._reader, self.database._writer):
            if connection is not None:
                connection.close()

    def restart(self) -> None:
        self.kill()
        self.start()

    def close(self) -> None:
        self.kill()
        self.loop.close()

    def run(self, work: Coroutine[Any, Any, T]) -> T:
        return self.loop.run_until_complete(work)

    def write(self, work: Callable[[sqlite3.Connection], T]) -> T:
        return self.run(self.database.write(work))

    def query(self, work: Callable[[sqlite3.Connection], T]) -> T:
        return self.run(self.database.read(work))

    # Engine and operator actions.
    def poll(self, side: Side, kind: str) -> None:
        self.run(self.engine._poll_kind(side, kind))

    def receive_webhook(self, side: Side, kind: str, ref: str) -> None:
        """Read and ingest the current record, as a webhook does."""

        async def ingest() -> None:
            observation = await self.systems[side].read(kind, ref)
            if observation is not None:
                observations = [self.context.map_observation(observation)]
                await self.database.write(
                    lambda tx: ingest_mapped(tx, self.context, observations, action="webhook")
                )

        self.run(_ignore_system_errors(ingest()))

    def read_pending_records(self, side: Side) -> None:
        """Read the records that are pending a read, requesting each at most once."""
        attempted: set[tuple[str, str]] = set()
        while self.run(self.engine._read_pending_records(side, attempted)):
            continue

    def deliver(self, side: Side) -> None:
        self.run(self.engine.deliverers[side].run_until_idle(0.0))

    def kill_during_delivery(self, side: Side, when: str) -> None:
        """Kill the process before a request takes effect ("before") or before its response ("after")."""
        system = self.systems[side]

        def kill() -> None:
            raise Killed

        if when == "before":
            system.before_call("write", kill)
        else:
            system.drop_responses(1)
        try:
            self.deliver(side)
        except Killed:
            pass
        finally:
            system._callbacks.clear()
        self.restart()

    def resolve_conflicts(self, take: Side) -> int:
        """Resolve every open conflict in favor of `take` and return the number resolved."""
        _, rows = self.run(operate(self.app, "conflicts.list", {}))  # type: ignore[arg-type]  # the namespace has the attributes of App that the commands use
        resolved = 0
        for row in rows:
            try:
                self.run(operate(self.app, "conflicts.resolve", {"id": row["id"], "take": take.value}))  # type: ignore[arg-type]  # as above
                resolved += 1
            except Fatal as error:
                assert error.code.startswith("MM-CONFLICT"), error  # noqa: PT017  # any other error is a bug
        return resolved

    def handle_dead_letters(self, action: str) -> None:
        """Retry or drop all dead letters, if any exist."""
        _, rows = self.run(operate(self.app, "dead.list", {}))  # type: ignore[arg-type]  # as above
        if rows:
            self.run(operate(self.app, f"dead.{action}", {"ids": [row["id"] for row in rows]}))  # type: ignore[arg-type]  # as above

    def release_holds(self) -> None:
        """Release all brakes and every held pair that can be released."""
        held = "SELECT kind, id FROM pair WHERE state IN ('ambiguous', 'quarantined')"
        for kind, id_ in self.query(lambda tx: tx.execute(held).fetchall()):
            row = self.query(lambda tx, id_=id_: pairs.by_ids(tx, CIPHER, [id_]))[id_]  # type: ignore[misc]  # lambda defaults are untyped
            fields = row.pair.emias.current or row.pair.gosuslugi.current or {}
            key = [str(fields.get(name)) for name in MAPPINGS[kind].kind.key]
            try:
                self.run(operate(self.app, "pairs.release", {"kind": kind, "key": "|".join(key)}))  # type: ignore[arg-type]  # as above
            except (Fatal, Transient) as error:  # the record is read first, and its system may be down
                assert error.code in ("MM-CLI-TWINS", "MM-CLI-NOTHELD", "MM-SYS-UNREACHABLE"), error  # noqa: PT017  # any other error is a bug
        _, rows = self.run(operate(self.app, "brakes.list", {}))  # type: ignore[arg-type]  # as above
        for row in rows:
            self.run(operate(self.app, "brakes.release", {"ids": [row["id"]]}))  # type: ignore[arg-type]  # as above

    def link(self, policy: str) -> None:
        arguments = {"account": f"oid-{policy}", "policy_number": policy, "consent": {}, "consent_hash": ""}
        self.write(lambda tx: links.add(tx, CIPHER, at=self.clock.now(), **arguments))
        patients = [links.patient_index(CIPHER, policy)]
        self.run(
            _ignore_system_errors(read_backlog(self.context, self.database, self.engine.pollers, patients))
        )

    def unlink(self, policy: str) -> None:
        for link in self.query(lambda tx: links.list_all(tx, CIPHER)):
            if link.policy_number == policy and link.state == "active":
                self.write(lambda tx, link=link: close_link(tx, self.context, link.id, "operator"))  # type: ignore[misc]  # lambda defaults are untyped

    def suspended_policies(self) -> set[str]:
        """Return the policy numbers of the links that wait for an operator's confirmation."""
        stored = self.query(lambda tx: links.list_all(tx, CIPHER))
        return {link.policy_number for link in stored if link.suspension and link.revoked_at is None}

    def progress(self) -> tuple[int, ...]:
        """Return the numbers of journal entries and of changes in each system."""
        entries = self.query(lambda tx: tx.execute("SELECT COUNT(*) FROM journal").fetchone())
        return (*entries, *(len(system.effects) for system in self.systems.values()))

    def is_idle(self) -> bool:
        """Return whether no delivery exists."""
        return self.query(lambda tx: tx.execute("SELECT 1 FROM delivery").fetchone()) is None

    # Invariants.
    def violations(self) -> list[str]:
        """Return a description of each violated invariant."""
        return [*self._duplicate_writes(), *self.query(self._database_violations)]

    def _duplicate_writes(self) -> list[str]:
        """Report each idempotency key that took effect more than once."""
        problems = []
        for side, system in self.systems.items():
            keys = Counter(effect.key for effect in system.written() if effect.key)
            problems += [
                f"{side}: key {key} took effect {times} times" for key, times in keys.items() if times > 1
            ]
        return problems

    def _database_violations(self, tx: sqlite3.Connection) -> list[str]:
        """Validate the journal, the aliases, the counters and the deliveries in the database."""
        problems = journal.verify(tx, CIPHER)
        query = (
            "SELECT kind, side, ref, COUNT(DISTINCT pair) n FROM alias GROUP BY kind, side, ref HAVING n > 1"
        )
        problems += [
            f"{kind} {ref} at {side} belongs to {n} pairs" for kind, side, ref, n in tx.execute(query)
        ]
        sums: Counter[str] = Counter()
        for (system, kind, account), count in counters.totals(tx).items():
            if account == "detected":
                sums[f"{system} {kind}"] += count
            elif account not in ("delivered", "refusals"):
                sums[f"{system} {kind}"] -= count
        problems += [
            f"the counters of {name} differ by {difference}"
            for name, difference in sums.items()
            if difference
        ]
        return problems + self._missing_deliveries(tx)

    def _missing_deliveries(self, tx: sqlite3.Connection) -> list[str]:
        """Report unconfirmed writes that have no delivery row (rule: delivery-while-behind)."""
        ids = [id_ for (id_,) in tx.execute("SELECT id FROM pair")]
        work = UnitOfWork(tx, self.context, "check")
        work.load(ids)
        rows = deliveries.of_pairs(tx, ids)
        problems = []
        for row in work.rows.values():
            for side in BOTH:
                unconfirmed = row.pair.side(side).sent is not None
                if unconfirmed and (row.pair.id, side.value) not in rows:
                    problems.append(f"pair {row.pair.id}: the unconfirmed write to {side} has no delivery")
        return problems


async def _ignore_system_errors(work: Coroutine[Any, Any, Any]) -> None:
    """Run `work` and ignore system errors, because the next poll catches up."""
    try:
        await work
    except MedmostError as error:
        assert error.code.startswith("MM-SYS"), error  # noqa: PT017  # any other error is a bug


def parse_fields(side: Side, kind: str, doc: Doc) -> dict[str, Any]:
    return MAPPINGS[kind].read(side, doc).fields
