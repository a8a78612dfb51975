"""A medmost process in the simulation, built from the production engine, adapters and webhook receivers.

Only the transport, the clocks, the random generator and the database executors differ from `medmost.app`. The
database is a real SQLite file.
"""

import asyncio
import re
import sqlite3
import tempfile
import traceback
from collections import defaultdict
from collections.abc import Callable, Mapping
from contextlib import closing
from datetime import UTC, datetime
from functools import cache, partial
from itertools import takewhile
from pathlib import Path
from random import Random
from types import SimpleNamespace
from typing import TYPE_CHECKING, Any

import orjson
import structlog
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from standardwebhooks import webhooks

from medmost.app import TokenStore
from medmost.bootstrap import LEASE_IN_DEADLINES
from medmost.config.quick_lists import candidate_kinds
from medmost.crypto.cipher import Cipher
from medmost.crypto.patient_key_file import PatientKeyFile
from medmost.domain.appointments.table import UnlinkedBookings
from medmost.domain.consents.consent import moscow_date
from medmost.domain.errors import Fatal, MedmostError
from medmost.domain.reads.rereads import StatedTimes
from medmost.domain.record import BOTH, Side, SideState
from medmost.features.administration.erasure.schemas import ErasePerson
from medmost.features.administration.erasure.service import erase_person
from medmost.features.citizens.links.bulk_import_service import add_links
from medmost.features.citizens.links.row_validation import ConsentRow, read_row
from medmost.features.citizens.links.schemas import ImportLinks
from medmost.features.records.conflicts.schemas import ResolveConflict
from medmost.features.records.conflicts.service import resolve_conflict
from medmost.features.rollout.mappings.drift_service import end_drift
from medmost.features.rollout.mappings.schemas import EndDrift
from medmost.mapping import load_mappings
from medmost.queue.embedded import Wakeup
from medmost.store import key_ring, settings
from medmost.store.backends.sqlite import SqliteDatabase
from medmost.store.clock import StoreClock
from medmost.store.controls import drift, safety_stops, stages
from medmost.store.database import Work
from medmost.store.history import counters, journal
from medmost.store.records import pairs
from medmost.store.records.consents import links
from medmost.store.records.outbox import deliveries
from medmost.store.schema import upgrade
from medmost.sync.drift.held_fields import restore_holds
from medmost.sync.engine.engine import Engine, PollInterval
from medmost.sync.engine.quick_reads import QuickPlan
from medmost.sync.inbound.webhooks import Receiver
from medmost.sync.matching.link_extension import compare_linked, record_holder_decision
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.unit_of_work import UnitOfWork
from medmost.sync.rereads.patient_links import close_link, read_backlog
from medmost.sync.stops import safety_stops as safety_stop_checks
from medmost.systems.adapter.definition.language import SystemFile
from medmost.systems.connect import connect
from medmost.systems.contract import System
from medmost.systems.settings import EmiasSettings, GosuslugiSettings
from simulation.database import open_connection
from simulation.documents import KIND
from simulation.loop import OWNER, SimulatedThreadPool
from simulation.system_model import EPOCH
from simulation.transport import SimTransport
from support.console.conflicts import listed_conflicts
from support.decrypted_state import decrypted_bodies
from support.stored_links import all_links
from support.unexpected import raise_unexpected_errors

if TYPE_CHECKING:
    from simulation.runner import Simulation

MASTER = bytes(range(32))
PATIENT_KEYS = "medmost.people"
SECRET = "whsec_" + "c2ltdWxhdGlvbg=="
MAPPINGS = {name: mapping for name, mapping in load_mappings().items() if name in KIND.values()}
PLURALS = {kind: collection for collection, kind in KIND.items()}
SQLITE_FULL = 13
"""The SQLite error code for a full disk."""


class WallClock(StoreClock):
    """The wall clock of the simulated host, including its skew."""

    def __init__(self, simulation: Simulation) -> None:
        self.simulation = simulation

    def now(self) -> float:
        return EPOCH + self.simulation.loop.now + self.simulation.clock_skew


class AdapterClock:
    """The clock for adapters. It provides the host's wall time and the loop's monotonic time."""

    def __init__(self, simulation: Simulation) -> None:
        self.simulation = simulation

    def now(self) -> datetime:
        return datetime.fromtimestamp(EPOCH + self.simulation.loop.now + self.simulation.clock_skew, UTC)

    def monotonic(self) -> float:
        return self.simulation.loop.now

    async def sleep(self, seconds: float) -> None:
        await asyncio.sleep(seconds)


class SimDatabase(SqliteDatabase):
    """A database that runs on inline executors and can simulate a crash or a full disk."""

    def __init__(self, path: Path, cipher: Cipher) -> None:
        super().__init__(path, SimulatedThreadPool(writes=False))
        self._writer_thread = SimulatedThreadPool(writes=True)
        self.cipher = cipher
        self.keys = key_ring.CipherKeys(cipher)
        self.failing_writes = 0

    def _open(self) -> None:
        self._writer = self._reader = open_connection(self.path)

    async def check(self) -> None:
        """Skip the integrity check, which needs a thread. The simulation never corrupts the file."""

    def _transaction[T](self, work: Work[T]) -> T:
        if self.failing_writes:
            self.failing_writes -= 1
            error = sqlite3.OperationalError("database or disk is full")
            error.sqlite_errorcode = SQLITE_FULL
            raise error
        return super()._transaction(work)

    def write_sync[T](self, work: Work[T]) -> T:
        return self._transaction(work)

    def read_sync[T](self, work: Work[T]) -> T:
        return self._run_read(work)

    def disconnect(self) -> None:
        """Close the connections as a crash would. An uncommitted transaction is rolled back."""
        for handle in (self._reader, self._writer):
            if handle is not None:
                handle.close()
        self._reader = self._writer = None


class Process:
    """The equivalent of one `medmost run` process, from startup until it exits or is killed."""

    mappings = MAPPINGS
    files: Mapping[Side, SystemFile] | None = None
    stated_times = StatedTimes()

    def __init__(self, simulation: Simulation, owner: int, path: Path) -> None:
        self.simulation = simulation
        self.owner = owner
        self.path = path
        self.stop: asyncio.Event | None = None
        self.ready = False
        self.task_context = simulation.loop.environment.copy()
        self.task_context.run(OWNER.set, owner)
        self.tasks: set[asyncio.Task[Any] | None] = set()
        self.cipher = Cipher(
            MASTER
        )  # the engine's caches belong to the cipher, and must end with the process
        self.cipher.patient_key_file = PatientKeyFile.read(simulation.directory / PATIENT_KEYS)
        self.database = SimDatabase(path, self.cipher)
        self.context = Context(
            {name: self.mappings[name] for name in simulation.kinds},
            self.cipher,
            WallClock(simulation),
            Random(simulation.seed * 1000 + owner),
            deadline=simulation.plan.deadline,
            lease=simulation.plan.deadline * LEASE_IN_DEADLINES,
            unlinked_bookings=UnlinkedBookings.FORWARD
            if simulation.plan.forwards
            else UnlinkedBookings.DECLINE,
            stated_times=self.stated_times,
        )
        raise_unexpected_errors()
        self.wakeup = Wakeup()
        self.engine: Engine | None = None
        self.receivers: dict[str, Receiver] = {}
        self.main = self.start_task(self._main())

    def start_task(self, coroutine: Any) -> asyncio.Task[Any]:
        task = self.simulation.loop.create_task(coroutine, context=self.task_context.copy())
        task.add_done_callback(self._on_task_done, context=self.simulation.loop.environment)
        self.tasks.add(task)
        task.add_done_callback(self.tasks.discard, context=self.simulation.loop.environment)
        return task

    def _on_task_done(self, task: asyncio.Task[Any]) -> None:
        """Record an unexpected exception, which indicates a bug in medmost or in the simulation."""
        # Retrieve the exception even if the process was killed, so that asyncio does not log it.
        error = None if task.cancelled() else task.exception()
        if (
            error is not None
            and not isinstance(error, MedmostError)
            and self.owner not in self.simulation.loop.dead
        ):
            self.simulation.loop.errors.append("".join(traceback.format_exception(error))[-1500:])

    def _restore_holds(self, tx: sqlite3.Connection) -> None:
        """Restore the held and suspect fields, as every startup does."""
        work = UnitOfWork(tx, self.context, "drift.start")
        restore_holds(work)

    async def _main(self) -> None:
        simulation = self.simulation
        self.stop = asyncio.Event()
        try:
            await self.database.open()
            await self.database.write(deliveries.release_in_flight)
            await self.database.read(self._restore_holds)
            systems = await self._connect_systems()
            self.engine = Engine(
                self.context,
                self.database,
                systems,
                self.wakeup,
                PollInterval(*simulation.poll_interval),
                in_flight=simulation.in_flight,
                subscribe=self._subscribe,
                quick=QuickPlan(
                    simulation.plan.quick_seconds,
                    candidate_kinds(self.context.mappings),
                    lambda _, outcome: simulation.quick_reads.update([outcome]),
                ),
            )
            self.receivers = {
                side.value: Receiver(self.context, self.database, systems[side], self.wakeup, SECRET)
                for side in BOTH
            }
            self.ready = True
            await self._run_engine()
            # Shut down like the web server: reject new requests and wait for the current ones.
            self.ready = False
            if others := self.tasks - {asyncio.current_task()}:
                await asyncio.wait(others)
            await self.database.close()
        except Fatal as error:
            simulation.loop.schedule(0.0, simulation.on_process_exit, self, error.code)
            return
        simulation.loop.schedule(0.0, simulation.on_process_exit, self, "")

    async def _run_engine(self) -> None:
        assert self.engine is not None
        assert self.stop is not None
        await self.engine.run(self.stop)

    async def _connect_systems(self) -> dict[Side, System]:
        key, certificate = credentials()
        deadlines = {
            "deadline": self.simulation.plan.deadline,
            "list_deadline": 3 * self.simulation.plan.deadline,
        }
        gosuslugi = GosuslugiSettings(
            base_url="http://gosuslugi",
            webhook_secret=SECRET,
            api_key="key",
            signer="ecdsa",
            key=key,
            certificate=certificate,
            per_minute=self.simulation.per_minute,
            collections=PLURALS,
            **deadlines,
        )
        emias = self.emias_settings = EmiasSettings(
            base_url="http://emias",
            webhook_secret=SECRET,
            client_id="id",
            client_secret="secret",
            api_key="key",
            per_minute=self.simulation.per_minute,
            collections=PLURALS,
            **deadlines,
        )
        transports: dict[Side, Any] = {
            side: SimTransport(self.simulation, self.simulation.systems[side.value], self.owner)
            for side in BOTH
        }
        vault = TokenStore(self.database, self.cipher)
        clock = AdapterClock(self.simulation)
        return await connect(gosuslugi, emias, vault, clock=clock, transports=transports, files=self.files)

    async def _subscribe(self, system: System) -> None:
        collections = [MAPPINGS[name].kind.collection for name in self.simulation.kinds]
        await system.subscribe(f"http://medmost/hooks/{system.side}", SECRET, collections)

    def kill(self) -> None:
        """Kill the process immediately.

        Disconnect the database first, so that no further write can commit.
        """
        self.database.disconnect()
        self.simulation.loop.kill_owner(self.owner)
        self.ready = False

    # ------------------------------------------------------------ webhooks and user operations
    def receive_webhook(
        self, side: str, headers: dict[str, str], body: bytes, callback: Callable[[str], None]
    ) -> None:
        """Handle an incoming webhook and pass the result to `callback`."""

        async def receive() -> None:
            result = await self.receivers[side].receive(headers, body)
            self.simulation.loop.schedule(0.0, callback, result)

        self.start_task(receive())

    def _listed_consent(self, patient: str) -> ConsentRow:
        """Return the patient's row in the clinic's list of paper consents, which never changes."""
        row = {"oid": f"1{patient}", "policy_number": patient, "consent": {"text": "бланк № 17"}}
        return read_row(1, row, moscow_date(self.context.clock.now()))

    async def _repeat_import(self, ended: list[links.StoredLink]) -> None:
        """Import the rows of these links again. The effect log is not updated, because this is no consent."""
        app: Any = SimpleNamespace(context=self.context)
        rows = [self._listed_consent(link.account[1:]) for link in ended]
        await self.database.write(lambda tx: add_links(tx, app, rows, ImportLinks([], again=True)))

    def link(self, patient: str) -> None:
        request = self._listed_consent(patient).link_request

        async def run() -> None:
            def add(tx: sqlite3.Connection) -> int | None:
                link_id = links.add(
                    tx,
                    self.cipher,
                    account=request.account,
                    policy_number=patient,
                    consent=request.consent,
                    consent_hash=request.consent_hash,
                    at=self.context.clock.now(),
                )
                if link_id is not None:
                    compare_linked(tx, self.context, links.patient_index(self.cipher, patient))
                    self.simulation.log.linked(patient, self.simulation.loop.now)
                return link_id

            if await self.database.write(add) is not None and self.engine is not None:
                index = links.patient_index(self.cipher, patient)
                try:
                    await read_backlog(self.context, self.database, self.engine.pollers, [index])
                except MedmostError:
                    return  # the engine retries the remaining records

        self.start_task(run())

    def unlink(self, patient: str) -> None:
        def close(tx: sqlite3.Connection, id_: int) -> None:
            close_link(tx, self.context, id_, "test")
            self.simulation.log.unlinked(patient, self.simulation.loop.now)

        async def run() -> None:
            for link in await self.database.read(lambda tx: all_links(tx, self.cipher)):
                if link.policy_number == patient and link.state == "active":
                    await self.database.write(lambda tx, id_=link.id: close(tx, id_))  # type: ignore[misc]  # default argument
                    await self._repeat_import([link])

        self.start_task(run())

    def erase(self, patient: str) -> None:
        """Erase a patient's data on request, and discard the erasure certificate."""
        config = SimpleNamespace(
            environment=SimpleNamespace(name="test"),
            legal=SimpleNamespace(operator=""),
            folder=self.simulation.directory,
        )
        app: Any = SimpleNamespace(context=self.context, database=self.database, config=config)

        async def run() -> None:
            index = links.patient_index(self.cipher, patient)
            ended = await self.database.read(lambda tx: links.all_for_patients(tx, self.cipher, [index]))
            try:
                erased = await erase_person(app, ErasePerson(patient, actor="officer"))
            except MedmostError as error:
                if error.code != "MM-ERASE-NOBODY":  # already erased under another number
                    raise
                return
            Path(erased.act).unlink()
            await self._repeat_import([link for link in ended if "text" in link.consent][:1])

        self.start_task(run())

    def resolve_conflict(self, draw: float, take: str) -> None:
        """Resolve one open conflict as an operator would.

        `draw` selects it, and `take` is the winning side.
        """

        async def run() -> None:
            conflicts = await self.database.read(lambda tx: listed_conflicts(tx, self.cipher))
            if not conflicts:
                return
            conflict = conflicts[int(draw * len(conflicts))]
            app: Any = SimpleNamespace(
                context=self.context,
                database=self.database,
                wakeup=self.wakeup,
                engine=SimpleNamespace(running=True),
            )
            query = "SELECT ref FROM alias WHERE pair = ?"
            refs = await self.database.read(
                lambda tx: [ref for (ref,) in tx.execute(query, (conflict.pair,))]
            )
            decisions = [self.simulation.log.decisions[ref, conflict.field] for ref in refs]
            now = self.simulation.loop.now
            # Record this first, because the process may be killed during the call.
            for times in decisions:
                times.append(now)
            try:
                winner = await self.choose_winner(app, conflict.id, Side(take))
                await resolve_conflict(app, ResolveConflict(id=conflict.id, take=winner))
            except MedmostError:
                for times in decisions:
                    times.remove(now)  # a concurrent decision may still be valid
                return
            self.simulation.log.record_decision(conflict.id)

        self.start_task(run())

    async def choose_winner(self, app: Any, conflict_id: int, drawn: Side) -> Side:
        return drawn

    def review_safety_stops(self) -> None:
        """Act as an operator: release safety stops, confirm new policies and clear resolved drift."""

        def release_safety_stops(tx: sqlite3.Connection) -> None:
            held = safety_stops.active(tx)
            for safety_stop in held:
                self.simulation.faults.record(f"brake {safety_stop.code}", ("level",))
            if held:
                safety_stop_checks.release(tx, self.context, held, "operator")
                self.simulation.log.safety_stops_released(
                    {PLURALS.get(safety_stop.kind, "") for safety_stop in held}
                )

        async def run() -> None:
            if await self.database.read(safety_stops.active):
                await self.database.write(release_safety_stops)
                self.wakeup.notify("deliver.gosuslugi", "deliver.emias")
            if "new policy" in self.simulation.faults.rates:
                await self._confirm_policy_holders()
            held = [
                finding.id for finding in await self.database.read(drift.active) if finding.risk == "breaking"
            ]
            if (
                held and not self.simulation.systems["emias"].renames_field
            ):  # the EMIAS release was rolled back
                app: Any = SimpleNamespace(
                    context=self.context,
                    database=self.database,
                    wakeup=self.wakeup,
                    engine=SimpleNamespace(running=True),
                )
                await end_drift(app, EndDrift(held))

        self.start_task(run())

    async def _confirm_policy_holders(self) -> None:
        """Confirm the holders of new policies. In these runs, no two patients share a SNILS."""
        for id_ in await self.database.read(
            lambda tx: pairs.ids_in_states(tx, ["policy"], ["ambiguous"], 20)
        ):
            await self.database.write(
                partial(record_holder_decision, context=self.context, id_=id_, same=True, actor="operator")
            )

    def pause(self, side: str, *, paused: bool) -> None:
        """Pause or resume writes to a system, as an operator would."""

        def set_paused(tx: sqlite3.Connection) -> None:
            settings.pause_system(tx, side, paused)
            if paused:
                self.simulation.log.paused.setdefault(side, self.simulation.loop.now)
            else:
                self.simulation.log.paused.pop(side, None)

        async def run() -> None:
            await self.database.write(set_paused)
            self.wakeup.notify("deliver.gosuslugi", "deliver.emias")

        self.start_task(run())

    # ------------------------------------------------------------ state that the oracle may inspect
    def detected_drift(self) -> bool:
        """Return whether medmost has reported schema drift in policies."""
        query = "SELECT 1 FROM event WHERE event = 'drift' AND kind = 'policy'"
        if self.database._reader is not None:
            return self.database._reader.execute(query).fetchone() is not None
        # This process has exited and the next has not started.
        with closing(open_connection(self.path)) as state:
            return state.execute(query).fetchone() is not None

    def states_of(self, side: str, collection: str, ref: str, pair: int | None) -> tuple[str, ...]:
        """Return the states of a record's pair, or of all pairs in the collection if no record is specified.

        The result includes "conflict" if the pair has an open conflict, even if its own state is different.
        """
        if self.owner in self.simulation.loop.dead or not self.ready or self.database._reader is None:
            return ("new",)
        tx = self.database._reader
        if pair is not None:
            query = (
                "SELECT state FROM pair WHERE id = ? "
                "UNION SELECT 'conflict' FROM conflict WHERE pair = ? AND state = 'open'"
            )
            rows = tx.execute(query, (pair, pair)).fetchall()
        elif ref:
            join_template = (
                "FROM alias a JOIN {} p ON p.{} = a.pair WHERE a.kind = ? AND a.side = ? AND a.ref = ?"
            )
            query = (
                f"SELECT p.state {join_template.format('pair', 'id')} "
                f"UNION SELECT 'conflict' {join_template.format('conflict', 'pair')} AND p.state = 'open'"
            )
            rows = tx.execute(query, 2 * (KIND.get(collection, ""), side, ref)).fetchall()
        elif collection:
            rows = tx.execute(
                "SELECT DISTINCT state FROM pair WHERE kind = ?", (KIND.get(collection, ""),)
            ).fetchall()
        else:
            rows = tx.execute("SELECT DISTINCT state FROM pair").fetchall()
        return tuple(sorted(state for (state,) in rows)) or ("new",)


def create_patient_keys(directory: Path) -> None:
    PatientKeyFile.create(directory / PATIENT_KEYS)


def decrypted_contents(path: Path) -> bytes:
    """Return all data in a copy of the database that the remaining keys can decrypt."""
    return decrypted_bodies(path, path.parent / PATIENT_KEYS, MASTER)


@cache
def credentials() -> tuple[str, str]:
    """Return a cached private key and certificate for the ECDSA test signer."""
    key = ec.generate_private_key(ec.SECP256R1())
    name = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, "simulation")])
    certificate = (
        x509.CertificateBuilder()
        .subject_name(name)
        .issuer_name(name)
        .public_key(key.public_key())
        .serial_number(1)
        .not_valid_before(datetime(2026, 1, 1, tzinfo=UTC))
        .not_valid_after(datetime(2036, 1, 1, tzinfo=UTC))
        .sign(key, hashes.SHA256())
    )
    private = key.private_bytes(
        serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    )
    return private.decode(), certificate.public_bytes(serialization.Encoding.PEM).decode()


@cache
def database_template() -> bytes:
    """Return the cached contents of an empty, migrated database with every kind enabled."""
    with tempfile.TemporaryDirectory() as directory:
        path = Path(directory) / "template.sqlite"
        upgrade.upgrade(path)
        with closing(sqlite3.connect(path)) as tx, tx:
            for kind in KIND.values():
                stages.set_stage(tx, kind, "full")
            settings.check_key(tx, Cipher(MASTER))
            pairs.start_epoch(tx, EPOCH)
        return path.read_bytes()


class _SimulatedDatetime(datetime):
    """A replacement for `datetime` that validates webhook timestamps against the simulated clock."""

    at: Callable[[], float] = staticmethod(lambda: EPOCH)

    @classmethod
    def now(cls, tz: Any = None) -> datetime:  # type: ignore[override]  # always called this way
        return datetime.fromtimestamp(cls.at(), tz or UTC)


def set_webhook_clock(at: Callable[[], float]) -> None:
    _SimulatedDatetime.at = staticmethod(at)  # type: ignore[assignment]  # a plain function
    webhooks.datetime = _SimulatedDatetime  # type: ignore[misc]  # the library has no injectable clock


def capture_logs(callback: Callable[[str], None]) -> None:
    """Pass every log line to `callback`, so that the oracle can search it for personal data."""

    def capture(_: Any, method: str, event: dict[str, Any]) -> Any:
        callback(f"{method} {event}")
        raise structlog.DropEvent

    structlog.configure(
        processors=[capture],
        wrapper_class=structlog.make_filtering_bound_logger(20),
        cache_logger_on_first_use=False,
    )


def pending_deliveries(database: SimDatabase) -> list[tuple[Any, ...]]:
    """Return the pending deliveries."""
    return database.read_sync(lambda tx: tx.execute(_DELIVERIES_QUERY).fetchall())


_DELIVERIES_QUERY = "SELECT pair, side, state, reason, first_at, attempts FROM delivery"


def dump_state(database: SimDatabase) -> dict[str, Any]:
    """Return a snapshot of medmost's database as plain values for the oracle."""
    cipher = database.cipher

    def read_snapshot(tx: sqlite3.Connection) -> dict[str, Any]:
        conflicts = [
            entry
            for state in ("open", "decided", "resolved", "void")
            for entry in listed_conflicts(tx, cipher, state)
        ]
        states_by_pair = _journal_states(tx)
        return {
            "pairs": tx.execute(
                "SELECT id, kind, state, behind, g_ref, g_version, g_presence, e_ref, e_version, "
                "e_presence FROM pair"
            ).fetchall(),
            "held": {
                row.pair.id: row.pair.hold
                for row in pairs.by_ids(
                    tx, cipher, [n for (n,) in tx.execute("SELECT id FROM pair WHERE state = 'ambiguous'")]
                ).values()
            },
            # Decrypted lazily, only if all other invariants hold.
            "bodies": lambda: database.read_sync(lambda tx: _bodies(tx, cipher)),
            "aliases": tx.execute(
                "SELECT kind, side, ref, pair FROM alias WHERE pair IS NOT NULL"
            ).fetchall(),
            "rows": tx.execute(_DELIVERIES_QUERY).fetchall(),
            "conflicts": [
                (entry.id, entry.pair, entry.field, entry.state, entry.gosuslugi, entry.emias)
                for entry in conflicts
            ],
            "counters": counters.totals(tx),
            "journal": journal.verify(tx, cipher),
            "journal_states": {pair: states[-1] for pair, states in states_by_pair.items()},
            "first_versions": _first_versions(states_by_pair),
            "linked_versions": _first_versions(
                {pair: _since_link(states) for pair, states in states_by_pair.items()}
            ),
            "misbound_bodies": _misbound_bodies(tx, cipher),
            "entries": tx.execute("SELECT COUNT(*) FROM journal").fetchone()[0],
            "cursors": tx.execute("SELECT system, kind, position FROM cursor").fetchall(),
            "brakes": [entry.code for entry in safety_stops.active(tx)],
            "events": tx.execute("SELECT event, system, kind, code FROM event").fetchall(),
            "links": tx.execute(
                "SELECT COUNT(*), COUNT(DISTINCT policy_index), COUNT(DISTINCT account_index) FROM link "
                "WHERE state = 'active'"
            ).fetchone(),
        }

    return database.read_sync(read_snapshot)


def _bodies(tx: sqlite3.Connection, cipher: Cipher) -> dict[int, dict[str, Any]]:
    rows = pairs.by_ids(tx, cipher, [n for (n,) in tx.execute("SELECT id FROM pair")])
    return {id_: {side.value: _body(row.pair.side(side)) for side in BOTH} for id_, row in rows.items()}


def _body(state: SideState) -> dict[str, Any]:
    """Return everything that is stored for one side of a pair."""
    sent = state.sent and [state.sent.doc, state.sent.fields, state.sent.source, state.sent.before]
    return {
        "doc": state.doc,
        "now": state.current,
        "settled": state.baseline,
        "late": state.late_values,
        "sent": sent,
    }


def _journal_states(tx: sqlite3.Connection) -> dict[int, list[str]]:
    """Return the journaled states of each pair in order, such as "level g3 e4"."""
    history: dict[int, list[str]] = defaultdict(list)
    for (entry,) in tx.execute("SELECT entry FROM journal ORDER BY seq"):
        for pair, state in orjson.loads(entry).get("pairs", {}).items():
            history[int(pair)].append(state)
    return history


def _since_link(states: list[str]) -> list[str]:
    """Return the states after the last one without consent, which erased the baselines."""
    return list(takewhile(lambda state: not state.startswith("no_consent"), reversed(states)))[::-1]


def _first_versions(states_by_pair: dict[int, list[str]]) -> dict[int, tuple[int, int]]:
    """Return the Gosuslugi and EMIAS versions at which medmost first had both valid records of each pair."""
    pattern = re.compile(r"(?:level|behind|conflict) g([1-9]\d*) e([1-9]\d*)")
    matches = {
        pair: next(filter(None, map(pattern.match, states)), None) for pair, states in states_by_pair.items()
    }
    return {pair: (int(match[1]), int(match[2])) for pair, match in matches.items() if match is not None}


def _misbound_bodies(tx: sqlite3.Connection, cipher: Cipher) -> list[str]:
    """Report encrypted bodies that can be decrypted for a different row, patient or column."""
    rows = tx.execute(
        "SELECT id, patient_index, g_body FROM pair WHERE g_body IS NOT NULL ORDER BY id LIMIT 2"
    )
    problems = []
    for id_, patient, body in rows.fetchall():
        for column, row, patient_index in (
            ("g", id_ + 1, patient),
            ("g", id_, b"another"),
            ("e", id_, patient),
        ):
            try:
                cipher.decrypt(f"{pairs.TABLE}.{column}", row, patient_index, body)
            except Fatal:
                continue
            problems.append(f"the body of pair {id_} can be decrypted as column {column} of row {row}")
    return problems
