"""One process of medmost on the simulated machine:
the real engine, adapters, receivers and state, put together.

What differs from `medmost.app` is what the design names as seams: transport, clocks, randomness, the executor
of the store. The state is one real SQLite file.
"""

from __future__ import annotations

import asyncio
import re
import sqlite3
import tempfile
import traceback
from collections import defaultdict
from collections.abc import Callable
from contextlib import closing
from datetime import UTC, datetime
from functools import cache, partial
from pathlib import Path
from random import Random
from types import SimpleNamespace
from typing import TYPE_CHECKING, Any, TypeVar

import orjson
import structlog
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from standardwebhooks import webhooks

from medmost.app import TokenStore
from medmost.bootstrap import LEASE_IN_DEADLINES
from medmost.crypto.cipher import Cipher
from medmost.crypto.patient_key_file import PatientKeyFile
from medmost.domain.errors import Fatal, MedmostError
from medmost.domain.record import BOTH, Side, SideState
from medmost.features.conflicts.schemas import ResolveConflict
from medmost.features.conflicts.service import resolve_conflict
from medmost.features.erasure.schemas import ErasePerson
from medmost.features.erasure.service import erase_person
from medmost.features.mappings.drift import end_drift
from medmost.features.mappings.schemas import EndDrift
from medmost.mapping import load_mappings
from medmost.queue.embedded import Wakeup
from medmost.store import key_ring, settings
from medmost.store.backends.sqlite import SqliteDatabase
from medmost.store.clock import Clock
from medmost.store.controls import brakes, drift, stages
from medmost.store.database import Work
from medmost.store.history import counters, journal
from medmost.store.records import deliveries, links, pairs
from medmost.store.schema import upgrade
from medmost.sync.engine.engine import Engine, PollInterval
from medmost.sync.guards import brakes as brake_checks
from medmost.sync.guards import missing_fields
from medmost.sync.guards.held_fields import restore_holds
from medmost.sync.inbound.patient_links import close_link, read_backlog
from medmost.sync.inbound.policy_changes import compare_linked, record_holder_decision
from medmost.sync.inbound.webhooks import Receiver
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.unit_of_work import UnitOfWork
from medmost.systems.connect import connect
from medmost.systems.contract import System
from medmost.systems.settings import EmiasSettings, GosuslugiSettings
from simulation.loop import OWNER, Inline
from simulation.model import EPOCH
from simulation.papers import KIND
from simulation.state import connection
from simulation.wire import Wire
from support.console.conflicts import listed_conflicts
from support.decrypted_state import opened_bodies
from support.unexpected import raise_unexpected_errors

if TYPE_CHECKING:
    from simulation.town import Town

T = TypeVar("T")
MASTER = bytes(range(32))
CIPHER = Cipher(MASTER)
SECRET = "whsec_" + "c2ltdWxhdGlvbg=="
MAPPINGS = {name: mapping for name, mapping in load_mappings().items() if name in KIND.values()}
PLURALS = {kind: collection for collection, kind in KIND.items()}
FULL = 13
"""SQLITE_FULL."""


class WallClock(Clock):
    """Wall time as this machine believes it to be."""

    def __init__(self, town: Town) -> None:
        self.town = town

    def now(self) -> float:
        return EPOCH + self.town.loop.now + self.town.our_skew


class MachineTime:
    """What the adapters ask for: the same wall clock, and the loop's own time, which never runs backwards."""

    def __init__(self, town: Town) -> None:
        self.town = town

    def now(self) -> datetime:
        return datetime.fromtimestamp(EPOCH + self.town.loop.now + self.town.our_skew, UTC)

    def monotonic(self) -> float:
        return self.town.loop.now

    async def sleep(self, seconds: float) -> None:
        await asyncio.sleep(seconds)


class SimDatabase(SqliteDatabase):
    """The state on the loop's inline executors; it can be cut off, and its disk can be full."""

    def __init__(self, path: Path) -> None:
        super().__init__(path, Inline(writes=False))
        self._writer_thread = Inline(writes=True)
        self.keys = key_ring.CipherKeys(CIPHER)
        self.full = 0

    def _open(self) -> None:
        self._writer = self._reader = connection(self.path)

    async def check(self) -> None:
        """A simulation's file is never damaged, and its loop has no threads."""

    def _transaction(self, work: Work[T]) -> T:
        if self.full:
            self.full -= 1
            error = sqlite3.OperationalError("database or disk is full")
            error.sqlite_errorcode = FULL
            raise error
        return super()._transaction(work)

    def do(self, work: Work[T]) -> T:
        return self._transaction(work)

    def look(self, work: Work[T]) -> T:
        return self._look(work)

    def cut(self) -> None:
        """Nothing reaches the file any more; what had not committed is rolled back."""
        for one in (self._reader, self._writer):
            if one is not None:
                one.close()
        self._reader = self._writer = None


class Process:
    """A `medmost run` from its start to its end, whichever it is."""

    def __init__(self, town: Town, owner: int, path: Path) -> None:
        self.town, self.owner, self.path = town, owner, path
        self.stop: asyncio.Event | None = None
        self.ready = False
        self.variables = town.loop.world.copy()
        self.variables.run(OWNER.set, owner)
        self.asked: set[asyncio.Task[Any] | None] = set()
        self.database = SimDatabase(path)
        self.context = Context(
            {name: MAPPINGS[name] for name in town.kinds}, CIPHER, WallClock(town),
            Random(town.seed * 1000 + owner),
            deadline=town.plan.deadline, lease=town.plan.deadline * LEASE_IN_DEADLINES,
        )  # fmt: skip
        raise_unexpected_errors()
        self.wakeup = Wakeup()
        self.engine: Engine | None = None
        self.receivers: dict[str, Receiver] = {}
        self.main = self.begin(self._main())

    def begin(self, run: Any) -> asyncio.Task[Any]:
        task = self.town.loop.create_task(run, context=self.variables.copy())
        task.add_done_callback(self._done, context=self.town.loop.world)
        self.asked.add(task)
        task.add_done_callback(self.asked.discard, context=self.town.loop.world)
        return task

    def _done(self, task: asyncio.Task[Any]) -> None:
        """What is no error of medmost's own kind is a mistake in it, or in the simulation."""
        error = None if task.cancelled() else task.exception()  # asked of the dead, too: nobody else does
        if (
            error is not None
            and not isinstance(error, MedmostError)
            and self.owner not in self.town.loop.dead
        ):
            self.town.loop.failed.append("".join(traceback.format_exception(error))[-1500:])

    def _recall(self, tx: sqlite3.Connection) -> None:
        """Fields that were held, or in doubt, are so still, as after any start."""
        work = UnitOfWork(tx, self.context, "drift.start")
        restore_holds(work)
        missing_fields.restore(work)

    async def _main(self) -> None:
        town = self.town
        self.stop = asyncio.Event()
        try:
            await self.database.open()
            await self.database.write(deliveries.release_in_flight)
            await self.database.read(self._recall)
            systems = await self._systems()
            self.engine = Engine(
                self.context, self.database, systems, self.wakeup, PollInterval(*town.pace),
                in_flight=town.in_flight,
                subscribe=self._subscribe,
            )  # fmt: skip
            self.receivers = {
                side.value: Receiver(self.context, self.database, systems[side], self.wakeup, SECRET)
                for side in BOTH
            }
            self.ready = True
            await self.engine.run(self.stop)
            # as the control socket and the web server do: nobody new, and those under way end
            self.ready = False
            if others := self.asked - {asyncio.current_task()}:
                await asyncio.wait(others)
            await self.database.close()
        except Fatal as error:
            town.loop.soon(0.0, town.ended, self, error.code)
            return
        town.loop.soon(0.0, town.ended, self, "")

    async def _systems(self) -> dict[Side, System]:
        key, certificate = credentials()
        deadlines = {"deadline": self.town.plan.deadline, "list_deadline": 3 * self.town.plan.deadline}
        gosuslugi = GosuslugiSettings(
            base_url="http://gosuslugi", webhook_secret=SECRET, api_key="key", signer="ecdsa", key=key,
            certificate=certificate, per_minute=self.town.per_minute, collections=PLURALS, **deadlines,
        )  # fmt: skip
        emias = EmiasSettings(
            base_url="http://emias", webhook_secret=SECRET, client_id="id", client_secret="secret",
            api_key="key",
            per_minute=self.town.per_minute, collections=PLURALS, **deadlines,
        )  # fmt: skip
        wires: dict[Side, Any] = {
            side: Wire(self.town, self.town.portals[side.value], self.owner) for side in BOTH
        }
        vault, clock = TokenStore(self.database, CIPHER), MachineTime(self.town)
        return await connect(gosuslugi, emias, vault, clock, wires)

    async def _subscribe(self, system: System) -> None:
        collections = [MAPPINGS[name].kind.collection for name in self.town.kinds]
        await system.subscribe(f"http://medmost/hooks/{system.side}", SECRET, collections)

    def kill(self) -> None:
        """At once: the file is out of reach first, then no step of it ever runs again."""
        self.database.cut()
        self.town.loop.lay_out(self.owner)
        self.ready = False

    # ------------------------------------------------------------ what people do at medmost
    def take(self, side: str, headers: dict[str, str], body: bytes, then: Callable[[str], None]) -> None:
        """A notice arrives."""

        async def receive() -> None:
            verdict = await self.receivers[side].take(headers, body)
            self.town.loop.soon(0.0, then, verdict)

        self.begin(receive())

    def link(self, patient: str) -> None:
        async def run() -> None:
            def add(tx: sqlite3.Connection) -> int | None:
                made = links.add(tx, CIPHER, account=f"oid {patient}", policy_number=patient, consent={},
                                 consent_hash="", at=self.context.clock.now())  # fmt: skip
                if made is not None:
                    compare_linked(tx, self.context, links.patient_index(CIPHER, patient))
                    self.town.log.linked(patient, self.town.loop.now)
                return made

            if await self.database.write(add) is not None and self.engine is not None:
                index = links.patient_index(CIPHER, patient)
                try:
                    await read_backlog(self.context, self.database, self.engine.pollers, [index])
                except MedmostError:
                    return  # what is left over is read by the engine

        self.begin(run())

    def unlink(self, patient: str) -> None:
        def close(tx: sqlite3.Connection, id_: int) -> None:
            close_link(tx, self.context, id_, "test")
            self.town.log.unlinked(patient, self.town.loop.now)

        async def run() -> None:
            for link in await self.database.read(lambda tx: links.list_all(tx, CIPHER)):
                if link.policy_number == patient and link.state == "active":
                    await self.database.write(lambda tx, id_=link.id: close(tx, id_))  # type: ignore[misc]  # a default

        self.begin(run())

    def erase(self, patient: str) -> None:
        """A person demands that medmost destroys what it knows; the act goes to nobody."""
        config = SimpleNamespace(environment=SimpleNamespace(name="test"), legal=SimpleNamespace(operator=""),
                                 folder=self.town.folder)  # fmt: skip
        app: Any = SimpleNamespace(context=self.context, database=self.database, config=config)

        async def run() -> None:
            try:
                erased = await erase_person(app, ErasePerson(patient, actor="officer"))
            except MedmostError as error:
                if error.code != "MM-ERASE-NOBODY":  # already erased under another number
                    raise
                return
            Path(erased.act).unlink()

        self.begin(run())

    def decide(self, draw: float, take: str) -> None:
        """A person answers one of the open conflicts."""

        async def run() -> None:
            found = await self.database.read(lambda tx: listed_conflicts(tx, CIPHER))
            if not found:
                return
            one = found[int(draw * len(found))]
            app: Any = SimpleNamespace(context=self.context, database=self.database, wakeup=self.wakeup,
                                       engine=SimpleNamespace(running=True))  # fmt: skip
            query = "SELECT ref FROM alias WHERE pair = ?"
            refs = await self.database.read(lambda tx: [ref for (ref,) in tx.execute(query, (one.pair,))])
            about = [(ref, one.field) for ref in refs]
            self.town.log.exempt.update(about)  # before: the process may die over it
            try:
                await resolve_conflict(app, ResolveConflict(id=one.id, take=Side(take)))
            except MedmostError:
                self.town.log.exempt.subtract(about)  # another operator's may stand
                return
            self.town.log.decided(one.id)

        self.begin(run())

    def look_at_brakes(self) -> None:
        """A person has looked at what stands still, and lets it go on."""

        def let_go(tx: sqlite3.Connection) -> None:
            held = brakes.standing(tx)
            for one in held:
                self.town.weather.note(f"brake {one.code}", ("level",))
            if held:
                brake_checks.release(tx, self.context, held, "operator")
                self.town.log.looked_at({PLURALS.get(one.kind, "") for one in held})

        async def run() -> None:
            if await self.database.read(brakes.standing):
                await self.database.write(let_go)
                self.wakeup.ring("deliver.gosuslugi", "deliver.emias")
            if "new policy" in self.town.weather.shares:
                await self._say_whose_policy()
            held = [one.id for one in await self.database.read(drift.standing) if one.risk == "breaking"]
            if held and not self.town.portals["emias"].renames:  # the release was taken back
                app: Any = SimpleNamespace(context=self.context, database=self.database, wakeup=self.wakeup,
                                           engine=SimpleNamespace(running=True))  # fmt: skip
                await end_drift(app, EndDrift(held))

        self.begin(run())

    async def _say_whose_policy(self) -> None:
        """A person answers whose new policies are: here nobody has the SNILS of another."""
        for id_ in await self.database.read(
            lambda tx: pairs.ids_in_states(tx, ["policy"], ["ambiguous"], 20)
        ):
            await self.database.write(
                partial(record_holder_decision, context=self.context, id_=id_, same=True, actor="operator")
            )

    def pause(self, side: str, *, paused: bool) -> None:
        """A person lets nothing be sent to a system, or lets it go on."""

        def note(tx: sqlite3.Connection) -> None:
            settings.pause_system(tx, side, paused)
            if paused:
                self.town.log.paused.setdefault(side, self.town.loop.now)
            else:
                self.town.log.paused.pop(side, None)

        async def run() -> None:
            await self.database.write(note)
            self.wakeup.ring("deliver.gosuslugi", "deliver.emias")

        self.begin(run())

    # ------------------------------------------------------------ what the oracle may know of medmost
    def noticed_drift(self) -> bool:
        """Says whether medmost has told of a field of policies that came to stand elsewhere, or vanished."""
        query = "SELECT 1 FROM event WHERE event = 'drift' AND kind = 'policy'"
        if self.database._reader is not None:
            return self.database._reader.execute(query).fetchone() is not None
        with closing(connection(self.path)) as state:  # this process has ended, and no other has begun
            return state.execute(query).fetchone() is not None

    def states_of(self, side: str, collection: str, ref: str, pair: int | None) -> tuple[str, ...]:
        """States of the pair of a record, or of all pairs of a kind where a call names none.

        A pair that is behind in one field and asks a person about another is in both.
        """
        if self.owner in self.town.loop.dead or not self.ready or self.database._reader is None:
            return ("new",)
        tx = self.database._reader
        if pair is not None:
            query = ("SELECT state FROM pair WHERE id = ? "
                     "UNION SELECT 'conflict' FROM conflict WHERE pair = ? AND state = 'open'")  # fmt: skip
            rows = tx.execute(query, (pair, pair)).fetchall()
        elif ref:
            its = "FROM alias a JOIN {} p ON p.{} = a.pair WHERE a.kind = ? AND a.side = ? AND a.ref = ?"
            query = (
                f"SELECT p.state {its.format('pair', 'id')} "
                f"UNION SELECT 'conflict' {its.format('conflict', 'pair')} AND p.state = 'open'"
            )
            rows = tx.execute(query, 2 * (KIND.get(collection, ""), side, ref)).fetchall()
        elif collection:
            rows = tx.execute(
                "SELECT DISTINCT state FROM pair WHERE kind = ?", (KIND.get(collection, ""),)
            ).fetchall()
        else:
            rows = tx.execute("SELECT DISTINCT state FROM pair").fetchall()
        return tuple(sorted(state for (state,) in rows)) or ("new",)


def new_people_keys(folder: Path) -> None:
    """Gives patients keys of their own: one cipher serves all runs, and in this one nobody was erased yet."""
    CIPHER.people, CIPHER.erased = PatientKeyFile.create(folder / "medmost.people"), frozenset()
    CIPHER.take(CIPHER.keys, 0)


def opened(path: Path) -> bytes:
    """Returns all that the keys still open in a copy of the state."""
    assert CIPHER.people is not None
    return opened_bodies(path, CIPHER.people.path, MASTER)


@cache
def credentials() -> tuple[str, str]:
    """A key and a certificate for the stand-in signature, made once per process."""
    key = ec.generate_private_key(ec.SECP256R1())
    name = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, "simulation")])
    made = (
        x509.CertificateBuilder().subject_name(name).issuer_name(name).public_key(key.public_key()).serial_number(1)
        .not_valid_before(datetime(2026, 1, 1, tzinfo=UTC)).not_valid_after(datetime(2036, 1, 1, tzinfo=UTC))
        .sign(key, hashes.SHA256())
    )  # fmt: skip
    private = key.private_bytes(
        serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    )
    return private.decode(), made.public_bytes(serialization.Encoding.PEM).decode()


@cache
def template() -> bytes:
    """A migrated, empty state with every kind open, made once per process."""
    with tempfile.TemporaryDirectory() as folder:
        path = Path(folder) / "template.sqlite"
        upgrade.upgrade(path)
        with closing(sqlite3.connect(path)) as tx, tx:
            for kind in KIND.values():
                stages.set_stage(tx, kind, "full")
            settings.check_key(tx, CIPHER)
            pairs.start_epoch(tx, EPOCH)
        return path.read_bytes()


class _Now(datetime):
    """The clock that signatures of notices are checked against."""

    at: Callable[[], float] = staticmethod(lambda: EPOCH)

    @classmethod
    def now(cls, tz: Any = None) -> datetime:  # type: ignore[override]  # the one way it is called
        return datetime.fromtimestamp(cls.at(), tz or UTC)


def our_clock_for_notices(at: Callable[[], float]) -> None:
    _Now.at = staticmethod(at)  # type: ignore[assignment]  # a plain function
    webhooks.datetime = _Now  # type: ignore[misc]  # the library has no seam for its clock


def quiet_logs(keep: Callable[[str], None]) -> None:
    """Log lines go to the oracle, which looks for people in them."""

    def note(_: Any, method: str, event: dict[str, Any]) -> Any:
        keep(f"{method} {event}")
        raise structlog.DropEvent

    structlog.configure(
        processors=[note],
        wrapper_class=structlog.make_filtering_bound_logger(20),
        cache_logger_on_first_use=False,
    )


def rows(database: SimDatabase) -> list[tuple[Any, ...]]:
    """The delivery rows: what medmost still has to do."""
    return database.look(lambda tx: tx.execute(_ROWS).fetchall())


_ROWS = "SELECT pair, side, state, reason, first_at, attempts FROM delivery"


def dump(database: SimDatabase) -> dict[str, Any]:
    """What medmost says of its own state: plain values for the oracle."""

    def look(tx: sqlite3.Connection) -> dict[str, Any]:
        listed = [
            one
            for state in ("open", "decided", "resolved", "void")
            for one in listed_conflicts(tx, CIPHER, state)
        ]
        told = _told(tx)
        return {
            "pairs": tx.execute(
                "SELECT id, kind, state, behind, g_ref, g_version, g_presence, e_ref, e_version, "
                "e_presence FROM pair"
            ).fetchall(),
            "held": {row.pair.id: row.pair.hold for row in pairs.by_ids(
                tx, CIPHER, [n for (n,
                ) in tx.execute("SELECT id FROM pair WHERE state = 'ambiguous'")]).values()},
            "bodies": lambda: database.look(_bodies),  # opened only where all else is right
            "aliases": tx.execute(
                "SELECT kind, side, ref, pair FROM alias WHERE pair IS NOT NULL"
            ).fetchall(),
            "rows": tx.execute(_ROWS).fetchall(),
            "conflicts": [(one.id, one.pair, one.field, one.state, one.gosuslugi,
            one.emias) for one in listed],
            "books": counters.totals(tx),
            "journal": journal.verify(tx, CIPHER),
            "told": {pair: words[-1] for pair, words in told.items()},
            "met": _met(told),
            "moved": _opened_elsewhere(tx),
            "entries": tx.execute("SELECT COUNT(*) FROM journal").fetchone()[0],
            "cursors": tx.execute("SELECT system, kind, position FROM cursor").fetchall(),
            "brakes": [one.code for one in brakes.standing(tx)],
            "events": tx.execute("SELECT event, system, kind, code FROM event").fetchall(),
            "links": tx.execute(
                "SELECT COUNT(*), COUNT(DISTINCT policy_index), COUNT(DISTINCT account_index) FROM link "
                "WHERE state = 'active'").fetchone(),
        }  # fmt: skip

    return database.look(look)


def _bodies(tx: sqlite3.Connection) -> dict[int, dict[str, Any]]:
    rows = pairs.by_ids(tx, CIPHER, [n for (n,) in tx.execute("SELECT id FROM pair")])
    return {id_: {side.value: _body(row.pair.side(side)) for side in BOTH} for id_, row in rows.items()}


def _body(state: SideState) -> dict[str, Any]:
    """All that is kept of one side's record."""
    sent = state.sent and [state.sent.doc, state.sent.fields, state.sent.source, state.sent.before]
    return {"doc": state.doc, "now": state.now, "settled": state.settled, "late": state.late, "sent": sent}


def _told(tx: sqlite3.Connection) -> dict[int, list[str]]:
    """What the journal said of each pair, in its order: "level g3 e4"."""
    found: dict[int, list[str]] = defaultdict(list)
    for (entry,) in tx.execute("SELECT entry FROM journal ORDER BY seq"):
        for pair, words in orjson.loads(entry).get("pairs", {}).items():
            found[int(pair)].append(words)
    return found


def _met(told: dict[int, list[str]]) -> dict[int, tuple[int, int]]:
    """Versions at Gosuslugi and at EMIAS with which medmost first knew both records of a pair,
    and could read them.
    """
    both = re.compile(r"(?:level|behind|conflict) g([1-9]\d*) e([1-9]\d*)")
    found = {pair: next(filter(None, map(both.match, words)), None) for pair, words in told.items()}
    return {pair: (int(one[1]), int(one[2])) for pair, one in found.items() if one is not None}


def _opened_elsewhere(tx: sqlite3.Connection) -> list[str]:
    """Bodies that open in another pair's row, for another patient or in another column: none should."""
    rows = tx.execute(
        "SELECT id, patient_index, g_body FROM pair WHERE g_body IS NOT NULL ORDER BY id LIMIT 2"
    )
    found = []
    for id_, patient, body in rows.fetchall():
        for column, row, whose in (("g", id_ + 1, patient), ("g", id_, b"another"), ("e", id_, patient)):
            try:
                CIPHER.open(f"{pairs.TABLE}.{column}", row, whose, body)
            except Fatal:
                continue
            found.append(f"a body of pair {id_} opens as {column} of {row}")
    return found
