"""A harness with the real engine and store between two in-memory systems, which a test can restart."""

from __future__ import annotations

import asyncio
import sqlite3
import tempfile
from collections import Counter
from collections.abc import Callable, Coroutine
from concurrent.futures import Executor, Future
from functools import cache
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
from medmost.store.clock import Clock
from medmost.store.controls import stages
from medmost.store.history import counters, journal
from medmost.store.records import deliveries, links, pairs
from medmost.store.schema import upgrade
from medmost.sync.engine.engine import Engine, PollInterval
from medmost.sync.inbound.ingest import ingest_mapped
from medmost.sync.inbound.patient_links import close_link, read_backlog
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.unit_of_work import UnitOfWork
from support.memory.systems import MemorySystem, both_systems

T = TypeVar("T")
KINDS = ("policy", "visit", "result", "vaccination")
MAPPINGS = {name: mapping for name, mapping in load_mappings().items() if name in KINDS}
CIPHER = Cipher(bytes(range(32)))
HOUR = 3600.0


class Killed(Exception):
    """A simulated process kill."""


class Inline(Executor):
    """An executor that runs work immediately in the caller's thread."""

    def submit(self, fn: Callable[..., T], /, *args: Any, **kwargs: Any) -> Future[T]:
        done: Future[T] = Future()
        try:
            done.set_result(fn(*args, **kwargs))
        except Exception as error:
            done.set_exception(error)
        return done


class HandClock(Clock):
    at = 1_795_000_000.0

    def now(self) -> float:
        return self.at


@cache
def empty_state() -> bytes:
    """Return the contents of an empty, migrated database."""
    with tempfile.TemporaryDirectory() as folder:
        path = Path(folder) / "state.db"
        upgrade.upgrade(path)
        return path.read_bytes()


class Bridge:
    """One installation and the actions that a test can perform on it.

    Each action runs to completion on a private event loop.
    """

    def __init__(self, folder: Path) -> None:
        self.loop = asyncio.new_event_loop()
        self.path = folder / "state.db"
        self.path.write_bytes(empty_state())
        self.clock = HandClock()
        self.context = Context(MAPPINGS, CIPHER, clock=self.clock)
        self.systems: dict[Side, MemorySystem] = both_systems(page=7)
        self.starts()
        self.do(lambda tx: [stages.set_stage(tx, kind, "full") for kind in KINDS])

    # Process lifecycle.
    def starts(self) -> None:
        self.database = self.run(SqliteDatabase(self.path, Inline()).open())
        self.do(deliveries.release_in_flight)
        self.engine = Engine(self.context, self.database, dict(self.systems), Wakeup(), PollInterval())
        self.engine.running = True  # stops commands from delivering, so the test controls it
        self.app = SimpleNamespace(
            database=self.database,
            context=self.context,
            engine=self.engine,
            wakeup=self.engine.wakeup,
            systems=self.systems,
        )

    def dies(self) -> None:
        """Cancel the requests in flight and close the database connections, as a kill would."""
        for task in asyncio.all_tasks(self.loop):
            task.cancel()
        self.loop.run_until_complete(asyncio.sleep(0))
        for connection in (self.database._reader, self.database._writer):
            if connection is not None:
                connection.close()

    def restarts(self) -> None:
        self.dies()
        self.starts()

    def ends(self) -> None:
        self.dies()
        self.loop.close()

    def run(self, work: Coroutine[Any, Any, T]) -> T:
        return self.loop.run_until_complete(work)

    def do(self, work: Callable[[sqlite3.Connection], T]) -> T:
        return self.run(self.database.write(work))

    def look(self, work: Callable[[sqlite3.Connection], T]) -> T:
        return self.run(self.database.read(work))

    # Engine and operator actions.
    def polls(self, side: Side, kind: str) -> None:
        self.run(self.engine._poll_kind(side, kind))

    def hears(self, side: Side, kind: str, ref: str) -> None:
        """Read and ingest the current record, as a webhook does."""

        async def look() -> None:
            found = await self.systems[side].read(kind, ref)
            if found is not None:
                observations = [self.context.map_observation(found)]
                await self.database.write(
                    lambda tx: ingest_mapped(tx, self.context, observations, act="webhook")
                )

        self.run(_forgiven(look()))

    def reads_left_over(self, side: Side) -> None:
        """Read the records that are pending a read, requesting each at most once."""
        attempted: set[tuple[str, str]] = set()
        while self.run(self.engine._read_pending_records(side, attempted)):
            continue

    def delivers(self, side: Side) -> None:
        self.run(self.engine.deliverers[side].run_until_idle(0.0))

    def dies_delivering(self, side: Side, when: str) -> None:
        """Kill the process before a request takes effect ("before") or before its response ("after")."""
        system = self.systems[side]

        def kill() -> None:
            raise Killed

        if when == "before":
            system.meanwhile("write", kill)
        else:
            system.loses_answers(1)
        try:
            self.delivers(side)
        except Killed:
            pass
        finally:
            system._meanwhile.clear()
        self.restarts()

    def decides(self, take: Side) -> int:
        """Resolve every open conflict in favor of `take` and return the number resolved."""
        _, rows = self.run(operate(self.app, "conflicts.list", {}))  # type: ignore[arg-type]  # what they use of an App is there
        decided = 0
        for row in rows:
            try:
                self.run(operate(self.app, "conflicts.resolve", {"id": row["id"], "take": take.value}))  # type: ignore[arg-type]  # as above
                decided += 1
            except Fatal as error:
                assert error.code.startswith("MM-CONFLICT"), error  # noqa: PT017  # any other one is a mistake
        return decided

    def dead(self, act: str) -> None:
        _, rows = self.run(operate(self.app, "dead.list", {}))  # type: ignore[arg-type]  # as above
        if rows:
            self.run(operate(self.app, f"dead.{act}", {"ids": [row["id"] for row in rows]}))  # type: ignore[arg-type]  # as above

    def releases(self) -> None:
        """Release all brakes and every held pair that can be released."""
        held = "SELECT kind, id FROM pair WHERE state IN ('ambiguous', 'quarantined')"
        for kind, id_ in self.look(lambda tx: tx.execute(held).fetchall()):
            row = self.look(lambda tx, id_=id_: pairs.by_ids(tx, CIPHER, [id_]))[id_]  # type: ignore[misc]  # lambda defaults are untyped
            fields = row.pair.emias.now or row.pair.gosuslugi.now or {}
            key = [str(fields.get(name)) for name in MAPPINGS[kind].kind.key]
            try:
                self.run(operate(self.app, "pairs.release", {"kind": kind, "key": "|".join(key)}))  # type: ignore[arg-type]  # as above
            except (Fatal, Transient) as error:  # the record is read first, and its system may be down
                assert error.code in ("MM-CLI-TWINS", "MM-CLI-NOTHELD", "MM-SYS-UNREACHABLE"), error  # noqa: PT017  # any other one is a mistake
        _, rows = self.run(operate(self.app, "brakes.list", {}))  # type: ignore[arg-type]  # as above
        for row in rows:
            self.run(operate(self.app, "brakes.release", {"ids": [row["id"]]}))  # type: ignore[arg-type]  # as above

    def links(self, policy: str) -> None:
        arguments = {"account": f"oid-{policy}", "policy_number": policy, "consent": {}, "consent_hash": ""}
        self.do(lambda tx: links.add(tx, CIPHER, at=self.clock.now(), **arguments))
        patients = [links.patient_index(CIPHER, policy)]
        self.run(_forgiven(read_backlog(self.context, self.database, self.engine.pollers, patients)))

    def unlinks(self, policy: str) -> None:
        for one in self.look(lambda tx: links.list_all(tx, CIPHER)):
            if one.policy_number == policy and one.state == "active":
                self.do(lambda tx, one=one: close_link(tx, self.context, one.id, "operator"))  # type: ignore[misc]  # lambda defaults are untyped

    def suspended(self) -> set[str]:
        """Return the policy numbers of the links that wait for an operator's confirmation."""
        stored = self.look(lambda tx: links.list_all(tx, CIPHER))
        return {link.policy_number for link in stored if link.suspension and link.revoked_at is None}

    # Invariants.
    def troubles(self) -> list[str]:
        """Return a description of each violated invariant."""
        return [*self._doubled(), *self.look(self._wrong_rows)]

    def _doubled(self) -> list[str]:
        found = []
        for side, system in self.systems.items():
            keys = Counter(effect.key for effect in system.written() if effect.key)
            found += [
                f"{side}: key {key} took effect {times} times" for key, times in keys.items() if times > 1
            ]
        return found

    def _wrong_rows(self, tx: sqlite3.Connection) -> list[str]:
        found = journal.verify(tx, CIPHER)
        bound = (
            "SELECT kind, side, ref, COUNT(DISTINCT pair) n FROM alias GROUP BY kind, side, ref HAVING n > 1"
        )
        found += [f"{kind} {ref} at {side} belongs to {n} pairs" for kind, side, ref, n in tx.execute(bound)]
        sums: Counter[str] = Counter()
        for (system, kind, account), count in counters.totals(tx).items():
            if account == "detected":
                sums[f"{system} {kind}"] += count
            elif account not in ("delivered", "refusals"):
                sums[f"{system} {kind}"] -= count
        found += [f"books of {name} are out by {rest}" for name, rest in sums.items() if rest]
        return found + self._rows_and_merge(tx)

    def _rows_and_merge(self, tx: sqlite3.Connection) -> list[str]:
        """Report unconfirmed writes that have no delivery row (rule: delivery-while-behind)."""
        ids = [id_ for (id_,) in tx.execute("SELECT id FROM pair")]
        work = UnitOfWork(tx, self.context, "look")
        work.load(ids)
        rows = deliveries.of_pairs(tx, ids)
        found = []
        for row in work.rows.values():
            for side in BOTH:
                unanswered = row.pair.side(side).sent is not None
                if unanswered and (row.pair.id, side.value) not in rows:
                    found.append(f"pair {row.pair.id}: nobody asks what became of the write at {side}")
        return found


async def _forgiven(work: Coroutine[Any, Any, Any]) -> None:
    """Run `work` and ignore system errors, because the next poll catches up."""
    try:
        await work
    except MedmostError as error:
        assert error.code.startswith("MM-SYS"), error  # noqa: PT017  # any other one is a mistake


def read(side: Side, kind: str, doc: Doc) -> dict[str, Any]:
    return MAPPINGS[kind].read(side, doc).fields
