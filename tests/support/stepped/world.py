"""Production sync components between two in-memory systems, for tests that choose the order of events.

The context, database, `Poller`, `Receiver`, `claim`, `send` and `apply_results` are production code. Their
coroutines are stepped explicitly, so a worker can pause, fail or be killed before and after every request.
"""

import contextvars
import sqlite3
import tempfile
from collections import Counter
from collections.abc import Coroutine
from contextlib import closing
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from functools import cache, partial
from pathlib import Path
from types import SimpleNamespace
from typing import Any

from medmost.crypto.cipher import Cipher
from medmost.domain.errors import MedmostError
from medmost.domain.reads.read_purposes import READ
from medmost.domain.record import BOTH, Doc, Side
from medmost.domain.wait_reasons import WaitReason
from medmost.features.records.conflicts.schemas import ResolveConflict
from medmost.features.records.conflicts.service import resolve_conflict
from medmost.mapping import load_mappings
from medmost.queue.embedded import Wakeup
from medmost.store.backends.sqlite import SqliteDatabase
from medmost.store.controls import stages
from medmost.store.database import Work
from medmost.store.records.consents import links
from medmost.sync.inbound.ingest import ingest_mapped
from medmost.sync.inbound.poll import Poller
from medmost.sync.inbound.webhooks import Receiver
from medmost.sync.outbound import claim, results, send
from medmost.sync.outbound.deliver import Deliverer
from medmost.sync.outbound.send import OutboundRequest, Outcome
from medmost.sync.pairs.context import Context
from medmost.sync.rereads.patient_links import close_link, read_backlog
from simulation.database import open_connection
from support.clocks import ManualClock
from support.console.conflicts import listed_conflicts
from support.memory.database import empty_database
from support.memory.records import Effect, Stored, TickingClock
from support.stepped.systems import Behavior, PausePoint, PendingEvents, SteppedSystem, Webhook
from support.stepped.users import (
    KINDS,
    PATIENTS,
    UNLINKED_PATIENT,
    Lineage,
    Users,
    casefolded,
    synced_fields,
)
from support.stored_links import all_links

MAPPINGS = {name: mapping for name, mapping in load_mappings().items() if name in KINDS}
CIPHER = Cipher(bytes(range(32)))


class BlockingDatabase(SqliteDatabase):
    """A SQLite database that runs every transaction immediately, without yielding to the event loop."""

    def __init__(self, path: Path) -> None:
        self.path = path
        self._writer = self._reader = self._failed = None
        self._writer = self._reader = open_connection(path)

    async def write[T](self, work: Work[T]) -> T:
        return self._transaction(work)

    async def read[T](self, work: Work[T]) -> T:
        return self._run_read(work)

    def write_sync[T](self, work: Work[T]) -> T:
        return self._transaction(work)

    def read_sync[T](self, work: Work[T]) -> T:
        return self._run_read(work)

    def close_sync(self) -> None:
        for handle in (self._reader, self._writer):
            assert handle is not None
            handle.close()


class SpacedClock(TickingClock):
    """A clock whose timestamps are too far apart to tie in a field whose owner is `latest`."""

    def __call__(self) -> datetime:
        self.at += timedelta(seconds=3)
        return self.at


class SteppedPoller(Poller):
    """A poller that fetches records sequentially, because only a single coroutine can be stepped."""

    async def read_records(self, refs: list[tuple[str, str]], *, is_history: bool = False) -> int:
        read = [await self.system.read(kind, ref) for kind, ref in refs]
        observations = [self.context.map_observation(record) for record in read if record is not None]
        return (
            await self.database.write(lambda tx: ingest_mapped(tx, self.context, observations, purpose=READ))
        ).new_count


@dataclass(eq=False)
class Task:
    """A running coroutine. `at` is its current pause point, or None before its first step.

    Each task has its own context variables, as it would on an event loop.
    """

    name: str
    coroutine: Coroutine[Any, Any, Any]
    at: PausePoint | None = None
    request: OutboundRequest | None = None
    context: contextvars.Context = field(default_factory=contextvars.copy_context)


@dataclass
class Ledger:
    """The history that the final checks need."""

    problems: list[str] = field(default_factory=list)
    faults: Counter[str] = field(default_factory=Counter)
    # (pair or ref, field) resolved by an operator.
    exempt: set[tuple[str, str]] = field(default_factory=set)
    # Patients whose baselines were erased by a withdrawal.
    unlinked: set[str] = field(default_factory=set)
    statuses: dict[str, list[str]] = field(default_factory=dict)  # ref -> statuses that users set
    undone: set[str] = field(default_factory=set)  # rooms and doctors of moves that a withdrawal undid
    trace: list[str] = field(default_factory=list)


class World:
    """The systems, database and workers of one test."""

    def __init__(self, directory: Path, behavior: Behavior) -> None:
        self.directory = directory
        self.behavior = behavior
        self.clock = ManualClock()
        self.ledger = Ledger()
        self.lineage = Lineage()
        self.context = Context(dict(MAPPINGS), CIPHER, self.clock)
        self.users = Users(dict(MAPPINGS), self.lineage)
        self.pending = PendingEvents(self.clock.now)
        stamps = SpacedClock()
        self.systems = {
            side: SteppedSystem(side, self.pending, stamps, dict(MAPPINGS), behavior, self._check_effect)
            for side in BOTH
        }
        self.tasks: list[Task] = []
        self.results: list[Outcome] = []
        self.in_transit: list[PausePoint] = []
        self._create_database()
        self._start()
        for patient in PATIENTS:
            if patient != UNLINKED_PATIENT:
                self.link(patient)

    @property
    def path(self) -> Path:
        return self.directory / "history.sqlite"

    def _create_database(self) -> None:
        self.path.write_bytes(database_template())

    def _open_database(self) -> BlockingDatabase:
        return BlockingDatabase(self.path)

    def _start(self) -> None:
        self.wakeup = Wakeup()
        self.database = self._open_database()
        self.pollers = {
            side: SteppedPoller(self.context, self.database, self.systems[side], self.wakeup) for side in BOTH
        }
        self.deliverers = {
            side: Deliverer(self.context, self.database, self.systems[side], self.wakeup) for side in BOTH
        }
        secret = "whsec_" + "c2ltdWxhdGlvbg=="
        self.receivers = {
            side: Receiver(self.context, self.database, self.systems[side], self.wakeup, secret)
            for side in BOTH
        }

    # ------------------------------------------------------------ tasks
    def start_task(
        self, name: str, coroutine: Coroutine[Any, Any, Any], request: OutboundRequest | None = None
    ) -> Task:
        task = Task(name, coroutine, request=request)
        self.tasks.append(task)
        return task

    def step(self, task: Task, error: MedmostError | None = None) -> bool:
        """Run a task to its next pause point, raising `error` in it if set. Return False if the task has
        ended.
        """
        try:
            resume = partial(task.coroutine.throw, error) if error else partial(task.coroutine.send, None)
            task.at = task.context.run(resume)
        except StopIteration:
            self.tasks.remove(task)
            return False
        except MedmostError as failure:  # in production, the caller logs this error and continues
            self.tasks.remove(task)
            self.ledger.trace.append(f"    {task.name} ended with {failure.code}")
            return False
        return True

    def finish(self, task: Task) -> None:
        while self.step(task):
            continue

    def drop(self, task: Task, *, leaves: bool) -> None:
        """Kill a worker. If `leaves` is set, its current request stays in transit and can still arrive."""
        self.tasks.remove(task)
        if leaves and task.at is not None and task.at.before and task.at.arrive is not None:
            self.in_transit.append(task.at)
        task.context.run(task.coroutine.close)

    def deliver(self, side: Side, limit: int = 3) -> list[Task]:
        requests = self.database.write_sync(lambda tx: claim.claim(tx, self.context, side, limit)).requests
        return [
            self.start_task(
                f"{request.op} {request.kind} {request.pair}→{side}", self._send(request), request
            )
            for request in requests
        ]

    async def _send(self, request: OutboundRequest) -> None:
        classify_match = self.deliverers[request.side]._classify_match
        outcome = await send.send(request, self.systems[request.side], classify_match, self.clock.now)
        self.results.append(outcome)

    def commit_results(self) -> None:
        """Commit all received results in one transaction, as the deliverer does."""
        outcomes = self.results
        self.results = []
        if not outcomes:
            return
        self.ledger.trace += [
            f"    pair {outcome.request.pair} {outcome.request.op}→{outcome.request.side}: "
            f"{outcome.result} {getattr(outcome.error, 'code', '')}"
            for outcome in outcomes
        ]
        self.database.write_sync(lambda tx: results.apply_results(tx, self.context, outcomes, lambda: 0.5))

    def poll(self, side: Side, kind: str) -> Task:
        return self.start_task(f"poll {side} {kind}", self.pollers[side].poll_once(kind))

    def receive_webhook(self, webhook: Webhook) -> Task:
        ingest = self.receivers[webhook.side]._ingest(webhook.id, webhook.kind, webhook.payload)
        return self.start_task(f"hook {webhook.id}", ingest)

    # ------------------------------------------------------------ user operations in medmost
    def link(self, patient: str) -> None:
        def add(tx: sqlite3.Connection) -> int | None:
            return links.add(
                tx,
                CIPHER,
                account=f"oid {patient}",
                policy_number=patient,
                consent={},
                consent_hash="",
                at=0.0,
            )

        if self.database.write_sync(add) is not None:
            index = links.patient_index(CIPHER, patient)
            self.start_task(
                f"backlog {patient}", read_backlog(self.context, self.database, self.pollers, [index])
            )

    def unlink(self, patient: str) -> None:
        listed = self.database.read_sync(lambda tx: all_links(tx, CIPHER))
        for link in listed:
            if link.policy_number == patient and link.state == "active":
                self.database.write_sync(lambda tx, id_=link.id: close_link(tx, self.context, id_, "test"))

    def resolve_conflict(self, number: int, take: Side) -> None:
        """Resolve one open conflict as an operator would."""
        conflicts = self.database.read_sync(lambda tx: listed_conflicts(tx, CIPHER))
        if not conflicts:
            return
        conflict = conflicts[number % len(conflicts)]
        app: Any = SimpleNamespace(
            context=self.context,
            database=self.database,
            wakeup=self.wakeup,
            engine=SimpleNamespace(running=True),
        )
        call = resolve_conflict(app, ResolveConflict(id=conflict.id, take=take))
        try:
            call.send(None)
        except StopIteration:
            query = "SELECT ref FROM alias WHERE pair = ?"
            refs = self.database.read_sync(lambda tx: [ref for (ref,) in tx.execute(query, (conflict.pair,))])
            self.ledger.exempt |= {(name, conflict.field) for name in (str(conflict.pair), *refs)}
            self.ledger.trace.append(f"    decided {conflict.pair}.{conflict.field} for {take}")
        except MedmostError as stale:
            self.ledger.trace.append(f"    {stale.code}")

    def value_exists(self, value: str) -> bool:
        """Return whether a record still exists that received this value or a value that replaced it."""
        record_keys = [
            (side, kind, ref) for side, kind, ref, _, entered in self.lineage.entered if entered == value
        ]
        exists = any(ref in self.systems[side].refs(kind) for side, kind, ref in record_keys)
        return exists or any(self.value_exists(later) for later in self.lineage.children.get(value, ()))

    # ------------------------------------------------------------ timeouts and restarts

    def arrive(self, point: PausePoint, *, delivered: bool = True) -> None:
        self.in_transit.remove(point)
        if delivered and point.arrive is not None:
            self.ledger.faults["late arrival"] += 1
            point.arrive()

    def restart(self, draws: list[int]) -> None:
        for number, task in enumerate(list(self.tasks)):
            self.drop(task, leaves=(draws[number % len(draws)] + number) % 2 == 0)
        self.results.clear()
        self.database.close_sync()
        self._start()

    def close(self) -> None:
        for task in list(self.tasks):
            self.drop(task, leaves=False)
        self.database.close_sync()

    # ------------------------------------------------------------ checks after each write
    def _check_effect(
        self, system: SteppedSystem, kind: str, stored: Stored, effect: Effect, before: Doc | None
    ) -> None:
        side = system.side
        mapping = MAPPINGS[kind]
        fields = mapping.read(side, stored.doc).fields if stored.doc is not None else {}
        previous = mapping.read(side, before).fields if before is not None else {}
        for name in synced_fields(mapping.kind):
            if isinstance(fields.get(name), str):
                self.lineage.systems_by_value[casefolded(fields[name])].add(side)
        if effect.by != "medmost":
            return
        self.ledger.trace.append(f"    {side} {effect.op} {kind} {stored.ref} v{stored.version} by medmost")
        patient = fields.get("policy_number")
        for name, value in fields.items():
            owner = (
                self.lineage.patient.get(casefolded(value))
                if isinstance(value, str) and kind != "policy"
                else None
            )
            if owner not in (None, patient):
                self.ledger.problems.append(
                    f"wrong patient: {name} of another patient in {kind} {stored.ref} at {side}"
                )
        if kind != "policy" and patient == UNLINKED_PATIENT:
            self.ledger.problems.append(f"unlinked: {kind} {stored.ref} written at {side}")
        if (
            (kind, side, effect.op) == ("visit", Side.GOSUSLUGI, "put")
            and patient in self.ledger.unlinked
            and fields.get("starts_at") != previous.get("starts_at")
            and "Перенос отклонён" in (fields.get("comment") or "")
        ):
            self.ledger.undone |= {casefolded(previous.get(name)) for name in ("room", "doctor_name")}
        if effect.op == "delete" and mapping.kind.source is None and not self.ledger.exempt:
            lost = [
                n
                for n, v in previous.items()
                if casefolded(v) in self.lineage.patient
                and self.lineage.systems_by_value[casefolded(v)] != set(BOTH)
            ]
            # A booking that the clinic no longer has is retracted together with the portal's edits.
            is_retraction = (kind, side) == ("visit", Side.GOSUSLUGI) and not self.systems[
                side.other
            ].find_duplicate(kind, mapping.write(side.other, previous, None))
            if lost and not is_retraction:
                self.ledger.problems.append(
                    f"lost edit: {kind} {stored.ref} deleted at {side} with new {lost}"
                )


@cache
def database_template() -> bytes:
    """Return the cached contents of an empty, migrated database with every kind enabled."""
    with tempfile.TemporaryDirectory() as directory:
        path = Path(directory) / "template.sqlite"
        path.write_bytes(empty_database())
        with closing(sqlite3.connect(path)) as tx, tx:
            for kind in KINDS:
                stages.set_stage(tx, kind, "full")
        return path.read_bytes()


def blocking_reasons(tx: sqlite3.Connection) -> set[str]:
    """Return the wait reasons that last until a user fixes an invalid record or reviews a policy."""
    query = "SELECT id FROM pair WHERE kind = 'policy' AND state IN ('invalid', 'ambiguous', 'quarantined')"
    return {WaitReason.UNREADABLE, *(f"{WaitReason.PREVIOUS_HOLDER}:{id_}" for (id_,) in tx.execute(query))}


def next_wake(tx: sqlite3.Connection) -> float | None:
    """Return the next wake-up time like `deliveries.next_wake`, but ignore deliveries that need a user."""
    query = (
        "SELECT CASE state WHEN 'in_flight' THEN lease_until ELSE not_before END, reason FROM delivery "
        "WHERE state IN ('waiting', 'in_flight', 'awaiting_answer')"
    )
    blocked = blocking_reasons(tx)
    return min((at for at, reason in tx.execute(query) if reason not in blocked), default=None)
