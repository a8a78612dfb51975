"""What only a server has: several writers, lost connections, a COMMIT without an answer,
a state that moved in.
"""

from __future__ import annotations

import asyncio
import shutil
import sqlite3
import threading
import time
from collections.abc import AsyncIterator, Iterable
from contextlib import closing, suppress
from functools import partial
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import psycopg
import pytest
from structlog.testing import capture_logs

from medmost.crypto.cipher import Cipher
from medmost.crypto.master_key import LocalKey
from medmost.domain.errors import Fatal, Unusable
from medmost.domain.record import Pair, SideState
from medmost.features.journal import checkpoints
from medmost.features.journal.checkpoints import Checkpoint
from medmost.features.keys import rotation
from medmost.features.keys.rotation import By
from medmost.features.runs import store as runs
from medmost.features.runs.progress import leading
from medmost.features.runs.schemas import AuditNow, Migrate
from medmost.features.state.to_postgresql import copy_to_postgresql
from medmost.store import key_ring, leader, settings
from medmost.store.backends.postgresql import PostgresqlDatabase
from medmost.store.backends.postgresql_connection import SETTINGS
from medmost.store.backends.postgresql_sql import LONG
from medmost.store.backends.sqlite import SqliteDatabase
from medmost.store.clock import Clock
from medmost.store.controls import stages
from medmost.store.history import events, journal
from medmost.store.records import counts as state_counts
from medmost.store.records import deliveries, pairs, refs
from medmost.store.records.deliveries import Delivery
from medmost.store.records.pairs import PairRow
from medmost.store.schema import upgrade
from medmost.store.transaction import Transaction
from support.databases import FreshDatabase
from support.memory.app import HandClock

CIPHER = Cipher(bytes(range(32)))
pytestmark = pytest.mark.slow


def count_up(tx: Transaction, name: str) -> int:
    """Counts in a row that several writers share."""
    row = tx.execute(
        "INSERT INTO setting (name, value) VALUES (?, '1') ON CONFLICT (name) "
        "DO UPDATE SET value = CAST(CAST(setting.value AS BIGINT) + 1 AS TEXT) RETURNING value",
        (name,),
    ).fetchone()
    return int(row[0])


@pytest.fixture
def url(fresh_postgresql: FreshDatabase) -> str:
    return fresh_postgresql()


@pytest.fixture
async def two(url: str) -> AsyncIterator[tuple[PostgresqlDatabase, PostgresqlDatabase]]:
    one, other = await PostgresqlDatabase(url).open(), await PostgresqlDatabase(url).open()
    yield one, other
    await one.close()
    await other.close()


def new_pair(tx: Transaction) -> int:
    id_ = pairs.next_id(tx)
    pairs.save(tx, CIPHER, [PairRow(Pair(id=id_, kind="policy"))])
    return id_


def due(pair: int) -> Delivery:
    return Delivery(pair, "emias", "policy", 0, "due", 0, 0, 0.0, 0.0, None, "", "")


# ---------------------------------------------------------------- several writers
async def test_processes_have_names_of_their_own(url: str) -> None:
    one, other = await PostgresqlDatabase(url).open(), await PostgresqlDatabase(url).open()
    assert [one.writer, other.writer] == ["main", "main-2"]
    await one.close()
    third = await PostgresqlDatabase(url).open()
    assert third.writer == "main"
    await other.close()
    await third.close()


async def test_two_writers_never_give_one_id(two: tuple[PostgresqlDatabase, PostgresqlDatabase]) -> None:
    given = await asyncio.gather(*(one.write(new_pair) for one in two * 20))
    assert sorted(given) == list(range(1, 41))


async def test_a_row_is_claimed_by_one_only(two: tuple[PostgresqlDatabase, PostgresqlDatabase]) -> None:
    def fill(tx: Transaction) -> None:
        pairs.save(tx, CIPHER, [PairRow(Pair(id=id_, kind="policy")) for id_ in range(1, 101)])
        deliveries.save(tx, [due(id_) for id_ in range(1, 101)])

    def claim(tx: Transaction) -> list[int]:
        rows = deliveries.claim(tx, "emias", (0, "policy"), limit=5, until=9.0)
        deliveries.save(tx, rows)
        return [row.pair for row in rows]

    await two[0].write(fill)
    claimed = [id_ for ids in await asyncio.gather(*(one.write(claim) for one in two * 10)) for id_ in ids]
    assert sorted(claimed) == list(range(1, 101))


@pytest.mark.parametrize("what", ["claim", "wake"])
async def test_old_statistics_widen_no_limit(url: str, what: str) -> None:
    """The server believes that the table holds one row:
    it may then choose anew for each row that it compares.
    """

    def fill(tx: Transaction, ids: range) -> None:
        pairs.save(tx, CIPHER, [PairRow(Pair(id=id_, kind="policy")) for id_ in ids])
        rows = [due(id_) for id_ in ids]
        for row in rows:
            row.state = "due" if what == "claim" else "waiting"
        deliveries.save(tx, rows)

    database = await PostgresqlDatabase(url).open()
    await database.write(lambda tx: fill(tx, range(1, 2)))
    with psycopg.connect(url, autocommit=True) as server:
        server.execute("VACUUM ANALYZE delivery")
        server.execute("VACUUM ANALYZE pair")
    await database.write(lambda tx: fill(tx, range(2, 51)))
    if what == "claim":
        number = len(
            await database.write(lambda tx: deliveries.claim(tx, "emias", (0, "policy"), limit=5, until=9.0))
        )
    else:
        number = await database.write(lambda tx: deliveries.wake(tx, 1.0, limit=5).rowcount)
    await database.close()
    assert number == 5


async def test_a_claim_passes_by_locked_pairs(two: tuple[PostgresqlDatabase, PostgresqlDatabase]) -> None:
    def fill(tx: Transaction) -> None:
        pairs.save(tx, CIPHER, [PairRow(Pair(id=id_, kind="policy")) for id_ in (1, 2)])
        deliveries.save(tx, [due(1), due(2)])

    await two[0].write(fill)
    held, done = threading.Event(), threading.Event()

    def work_on_first(tx: Transaction) -> None:
        pairs.by_ids(tx, CIPHER, [1])
        held.set()
        assert done.wait(60)

    working = asyncio.create_task(two[0].write(work_on_first))
    assert await asyncio.to_thread(held.wait, 60)
    claimed = await two[1].write(lambda tx: deliveries.claim(tx, "emias", (0, "policy"), limit=5, until=9.0))
    done.set()
    await working
    assert [one.pair for one in claimed] == [2]


async def test_only_one_process_holds_a_lease(two: tuple[PostgresqlDatabase, PostgresqlDatabase]) -> None:
    for now in range(0, 1000, 100):
        takes = [
            partial(leader.take_lease, name="poll", holder=one.writer, now=now, seconds=50.0) for one in two
        ]
        taken = await asyncio.gather(*(one.write(take) for one, take in zip(two, takes, strict=True)))
        assert sum(token is not None for token in taken) == 1


def idle_apps(databases: Iterable[PostgresqlDatabase], clock: Clock) -> list[Any]:
    """Stand-ins for processes that carry out one command, each over its own connection."""
    return [
        SimpleNamespace(
            database=one,
            context=SimpleNamespace(clock=clock),
            engine=SimpleNamespace(leaders=leader.Leaders(clock, one.writer, one), running=False),
        )
        for one in databases
    ]


async def test_migration_shares_the_allowed_calls_with_workers(
    two: tuple[PostgresqlDatabase, PostgresqlDatabase],
) -> None:
    migrating, worker = idle_apps(two, Clock())
    stop = asyncio.Event()
    working = asyncio.create_task(worker.engine.leaders.keep(stop, delivers=True))
    async with leading(migrating, "migration", Migrate()):
        until = time.monotonic() + 30
        while migrating.engine.leaders.delivering != 2 and time.monotonic() < until:
            await asyncio.sleep(0.05)
        assert migrating.engine.leaders.delivering == 2
    count = partial(leader.count_leases, beginning=leader.DELIVERS, now=time.time())
    assert await two[0].read(count) == 1, "the worker has all calls again"
    stop.set()
    await working


async def test_run_counts_as_lost_once_its_process_has_ended(
    two: tuple[PostgresqlDatabase, PostgresqlDatabase],
) -> None:
    clock, audit = HandClock(), AuditNow()
    apps = idle_apps(two, clock)

    async def state_beside() -> str:
        """Another process begins an audit, too."""
        async with leading(apps[1], "audit", audit):
            (run,) = await two[1].read(lambda tx: runs.newest(tx, "audit"))
        return run.state

    async with leading(apps[0], "audit", audit):
        await two[0].write(lambda tx: runs.begin(tx, "audit", "", {}, clock.now()))
        assert await state_beside() == "running"
        clock.at += leader.LEASE_SECONDS + 1  # nothing more is heard of the first
        assert await state_beside() == "lost"


async def test_work_that_meets_another_begins_anew(
    two: tuple[PostgresqlDatabase, PostgresqlDatabase],
) -> None:
    """Two units of work lock two rows crosswise:
    the server ends one of them, and both are done in the end.
    """
    await two[0].write(lambda tx: [settings.set_setting(tx, name, "0") for name in "ab"])
    together = threading.Barrier(2)
    tries = []

    def crosswise(tx: Transaction, first: str, second: str) -> None:
        tries.append(first)
        count_up(tx, first)
        if len(tries) <= 2:
            together.wait(60)
        count_up(tx, second)

    await asyncio.gather(
        two[0].write(lambda tx: crosswise(tx, "a", "b")), two[1].write(lambda tx: crosswise(tx, "b", "a"))
    )
    assert len(tries) == 3
    assert await two[0].read(lambda tx: (settings.setting(tx, "a"), settings.setting(tx, "b"))) == ("2", "2")


async def test_gathered_sums_stay_the_same(two: tuple[PostgresqlDatabase, PostgresqlDatabase]) -> None:
    async def come(one: PostgresqlDatabase) -> None:
        for _ in range(10):
            await one.write(new_pair)
            await one.write(state_counts.compact)

    await asyncio.gather(*(come(one) for one in two))
    assert await two[0].read(lambda tx: state_counts.by_kind(tx, "pair")) == {"policy": {"level": 20}}
    kept = await two[0].read(lambda tx: tx.execute("SELECT COUNT(*) FROM tally_change").fetchone()[0])
    assert kept <= 2


async def test_chains_of_two_writers_hold(two: tuple[PostgresqlDatabase, PostgresqlDatabase]) -> None:
    await asyncio.gather(
        *(
            one.write(lambda tx, by=one.writer: journal.append(tx, by, 1.0, {"act": "t"}, []))
            for one in two * 5
        )  # type: ignore[misc]  # lambda defaults are untyped
    )
    await two[0].write(lambda tx: journal.checkpoint(tx, CIPHER, 2.0))
    assert await two[0].read(lambda tx: journal.verify(tx, CIPHER)) == []
    assert {writer: seq for writer, (seq, _) in (await two[0].read(journal.heads)).items()} == {
        "main": 5,
        "main-2": 5,
    }


async def test_a_page_is_never_looked_up_by_a_plan_of_former_days(url: str) -> None:
    """The server keeps a plan that it has made a few times,
    also when its table has become a thousand times longer.
    """

    def look(tx: Transaction, page: list[str]) -> None:
        for _ in range(20):
            refs.find(tx, "policy", "emias", page)

    database = await PostgresqlDatabase(url).open()
    kept = "SELECT COUNT(*) FROM pg_prepared_statements WHERE statement LIKE '%FROM alias%'"
    counts = []
    for length in (LONG + 1, LONG):
        await database.read(lambda tx, length=length: look(tx, [f"e{n}" for n in range(length)]))  # type: ignore[misc]  # lambda defaults are untyped
        counts.append(await database.read(lambda tx: tx.execute(kept).fetchone()[0]))
    await database.close()
    assert counts == [0, 1]


# ---------------------------------------------------------------- a server that goes away
def cut(url: str) -> int:
    """Ends every other session of this database, as a restart does."""
    query = (
        "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname = "
        "current_database() AND pid != %s"
    )
    with psycopg.connect(url, autocommit=True) as connection:
        return len(connection.execute(query, (connection.info.backend_pid,)).fetchall())


async def test_work_goes_on_after_a_restart(url: str) -> None:
    database = await PostgresqlDatabase(url).open()
    tries = []

    def cut_off_once(tx: Transaction) -> None:
        tries.append(tx)
        count_up(tx, "n")
        if len(tries) == 1:
            cut(url)
        count_up(tx, "m")

    await database.write(cut_off_once)
    assert len(tries) == 2
    assert await database.read(lambda tx: (settings.setting(tx, "n"), settings.setting(tx, "m"))) == (
        "1",
        "1",
    )
    assert database.writer == "main"
    await database.close()


async def test_a_stopped_process_holds_up_nobody_for_long(url: str) -> None:
    """Stopped between two statements of a pipeline it seems to be at work, and keeps its locks."""
    database = await PostgresqlDatabase(url, silence=0.6).open()
    await database.write(lambda tx: settings.set_setting(tx, "n", "0"))
    stopped = psycopg.connect(url, autocommit=True, application_name="medmost 1")
    with suppress(psycopg.OperationalError), stopped.pipeline():  # whose end finds no server any more
        stopped.execute("BEGIN")
        stopped.execute("UPDATE setting SET value = 'late' WHERE name = 'n' RETURNING name").fetchone()
        async with asyncio.timeout(60):
            assert await database.write(lambda tx: count_up(tx, "n")) == 1
    assert stopped.broken
    assert await database.read(lambda tx: settings.setting(tx, "n")) == "1"
    await database.close()


class _LosesAnAnswer(PostgresqlDatabase):
    """Its connection ends at a COMMIT: before the server has heard it, or after."""

    heard = False
    left = 1

    def _commit(self, connection: psycopg.Connection) -> None:
        if self.left:
            self.left -= 1
            if self.heard:
                with connection.pipeline():  # whose end waits for the answer
                    super()._commit(connection)
            connection.close()
        super()._commit(connection)


@pytest.mark.parametrize("heard", [True, False], ids=["committed", "not committed"])
async def test_a_commit_without_answer_counts_once(url: str, heard: bool) -> None:
    database = await _LosesAnAnswer(url).open()
    database.heard, tries = heard, []

    def count(tx: Transaction) -> None:
        tries.append(tx)
        count_up(tx, "n")

    await database.write(count)
    assert await database.read(lambda tx: settings.setting(tx, "n")) == "1"
    assert len(tries) == (1 if heard else 2)
    await database.close()


async def test_a_server_that_stays_away_is_told(url: str) -> None:
    database = PostgresqlDatabase(
        url.replace(url.rsplit(":", 1)[1].split("/", maxsplit=1)[0], "1"), patience=0.0
    )
    with pytest.raises(Unusable) as told:
        await database.open()
    assert told.value.code == "MM-STATE-SERVER"
    assert "PostgreSQL" in told.value.ru
    await database.close()


async def test_a_newer_state_is_refused(url: str) -> None:
    with psycopg.connect(url, autocommit=True) as connection:
        connection.execute("UPDATE alembic_version SET version_num = '9999'")
        connection.execute("COMMENT ON TABLE alembic_version IS '9999'")
    database = PostgresqlDatabase(url)
    with pytest.raises(Fatal) as refused:
        await database.open()
    assert refused.value.code == "MM-STATE-NEWER"
    await database.close()


async def test_a_migration_that_was_cut_leaves_nothing(
    postgresql_url: str, url: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The schema of a database is made whole or not at all; the next start makes it."""
    empty = url + "_empty"
    with psycopg.connect(postgresql_url, autocommit=True) as server:
        server.execute(f"CREATE DATABASE {empty.rsplit('/', 1)[1]}")
    try:
        from alembic import op

        done: list[str] = []
        execute = op.execute

        def cut_off(statement: str) -> None:
            done.append(statement)
            if "CREATE TABLE key_ring" in statement:
                cut(empty)
            execute(statement)

        with monkeypatch.context() as patched:
            patched.setattr(op, "execute", cut_off)
            database = PostgresqlDatabase(empty)
            with pytest.raises(Unusable):
                await database.open()
            await database.close()
        assert any("CREATE TABLE person_policy" in one for one in done)
        with psycopg.connect(empty, autocommit=True) as connection:
            assert upgrade.server_revision(connection) is None
            assert connection.execute("SELECT to_regclass('pair')").fetchone() == (None,)
        database = await PostgresqlDatabase(empty).open()
        assert await database.write(new_pair) == 1
        await database.close()
    finally:
        with psycopg.connect(postgresql_url, autocommit=True) as server:
            server.execute(f"DROP DATABASE {empty.rsplit('/', 1)[1]} WITH (FORCE)")


# ---------------------------------------------------------------- a schema that changes while others work
NEXT = """
import sqlalchemy as sa
from alembic import op
revision, down_revision = "{}", "{}"
def upgrade():
    op.{}
"""


@pytest.fixture
def next_release(tmp_path: Path) -> Path:
    """The migrations of a medmost to come:
    one adds a column, one takes another away that nobody needs by then.
    """
    made = tmp_path / "migrations"
    shutil.copytree(upgrade.MIGRATIONS, made)
    adds, takes = "add_column('stage', sa.Column('note', sa.String))", "drop_column('stage', 'paused')"
    (made / "versions" / "9001_note.py").write_text(NEXT.format("9001", upgrade.newest(), adds))
    (made / "versions" / "9002_contract_paused.py").write_text(NEXT.format("9002", "9001", takes))
    return made


async def test_a_new_release_starts_beside_the_old(
    url: str, next_release: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Added columns do not disturb who works there;
    what is taken away waits until no older program is left.
    """

    def pause(tx: Transaction) -> None:
        stages.set_stage(tx, "policy", "full")
        stages.set_paused(tx, "policy", True)

    async def opened(*, new: bool) -> PostgresqlDatabase:
        with monkeypatch.context() as patched:
            if new:
                patched.setattr(upgrade, "MIGRATIONS", next_release)
            return await PostgresqlDatabase(url).open()

    def revision() -> str | None:
        with psycopg.connect(url, autocommit=True) as connection:
            return upgrade.server_revision(connection)

    old = await opened(new=False)
    new = await opened(new=True)
    assert revision() == "9001"
    await old.write(pause)
    again = await opened(new=False)  # a worker of the old release that was started anew
    assert (await again.read(stages.stages))["policy"][2]
    for one in (old, again, new):
        await one.close()
    await (await opened(new=True)).close()
    assert revision() == "9002"
    with pytest.raises(Fatal, match="MM-STATE-NEWER"):
        await opened(new=False)


async def test_long_migrations_end_and_others_wait(
    url: str, next_release: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A large table takes hours; the limits are those of everyday statements,
    here far shorter than the migration.
    """
    versions = next_release / "versions"
    (versions / "9002_contract_paused.py").unlink()
    (versions / "9002_long.py").write_text(NEXT.format("9002", "9001", "execute('SELECT pg_sleep(1.5)')"))
    monkeypatch.setattr(upgrade, "MIGRATIONS", next_release)
    monkeypatch.setitem(SETTINGS, "statement_timeout", "500ms")
    two = await asyncio.gather(*(PostgresqlDatabase(url, silence=0.4).open() for _ in range(2)))
    limit = "SELECT current_setting('statement_timeout')"
    assert await two[0].write(lambda tx: tx.execute(limit).fetchone()[0]) == "500ms"
    for database in two:
        await database.close()
    with psycopg.connect(url) as connection:
        assert upgrade.server_revision(connection) == "9002"


async def test_a_refused_migration_is_told_in_words(
    url: str, next_release: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    refused = "execute('SET TRANSACTION READ ONLY; CREATE TABLE more (id integer)')"
    (next_release / "versions" / "9001_note.py").write_text(NEXT.format("9001", upgrade.newest(), refused))
    monkeypatch.setattr(upgrade, "MIGRATIONS", next_release)
    with pytest.raises(Unusable, match="MM-STATE-SERVER"):
        await PostgresqlDatabase(url).open()


# ---------------------------------------------------------------- moving in
async def filled(path: Path) -> None:
    database = await SqliteDatabase(path).open()

    def fill(tx: Transaction) -> None:
        for _ in range(3):
            deliveries.save(tx, [due(new_pair(tx))])
        events.add_event(tx, 1, "brake")
        settings.set_setting(tx, "имя", "значение")
        journal.append(tx, "main", 1.5, {"act": "test"}, [1, 2])

    await database.write(fill)
    await database.close()


async def test_a_moved_state_is_the_same(tmp_path: Path, url: str) -> None:
    path = tmp_path / "state.db"
    await filled(path)
    before = path.read_bytes()
    told: dict[str, int] = {}
    moved = copy_to_postgresql(path, url, None, told.__setitem__)
    assert moved == told
    assert (moved["pair"], moved["delivery"], moved["journal_pair"]) == (3, 3, 2)
    assert path.read_bytes() == before
    database = await PostgresqlDatabase(url).open()
    assert await database.read(lambda tx: settings.setting(tx, "имя")) == "значение"
    assert await database.read(lambda tx: journal.verify(tx, CIPHER)) == []
    signed = Checkpoint(
        statement=await database.read(lambda tx: checkpoints.state_heads(tx, CIPHER, 5.0, 1095)),
        key="test",
        signature=b"signature",
    )
    await database.write(lambda tx: checkpoints.add(tx, signed))
    assert await database.read(checkpoints.last_times) == (5.0, 0.0)
    assert await database.read(lambda tx: checkpoints.later(tx, 4.0)) == [signed]
    assert sorted(await database.read(lambda tx: pairs.by_ids(tx, CIPHER, [1, 2, 3]))) == [1, 2, 3]
    await database.write(lambda tx: events.add_event(tx, 2.0, "next"))
    assert [row[0] for row in await database.read(lambda tx: events.events_after(tx, 0))] == [1, 2]
    await database.close()


async def test_large_tables_move_past_limits(
    tmp_path: Path, url: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    path = tmp_path / "state.db"
    await filled(path)
    with closing(sqlite3.connect(path)) as file, file:
        file.executemany("INSERT INTO inbox VALUES ('emias', ?, 1.0)", ((f"msg_{n}",) for n in range(50_000)))
    monkeypatch.setitem(SETTINGS, "statement_timeout", "50ms")
    assert copy_to_postgresql(path, url, None, lambda *_: None)["inbox"] == 50_000


async def test_nothing_is_moved_over_a_state(tmp_path: Path, url: str) -> None:
    path = tmp_path / "state.db"
    await filled(path)
    database = await PostgresqlDatabase(url).open()
    await database.write(lambda tx: settings.set_setting(tx, "kept", "1"))
    with pytest.raises(Fatal) as refused:
        copy_to_postgresql(path, url, None, lambda *_: None)
    assert refused.value.code == "MM-STATE-MOVE"
    assert await database.read(lambda tx: tx.execute("SELECT COUNT(*) FROM pair").fetchone()[0]) == 0
    assert await database.read(lambda tx: settings.setting(tx, "kept")) == "1"
    await database.close()


async def test_a_neighbour_goes_by_keys_that_were_changed(
    two: tuple[PostgresqlDatabase, PostgresqlDatabase],
) -> None:
    """It learns of them in its next unit of work,
    and works on with them when its own key opens the state no more.
    """
    ciphers = [Cipher(bytes(range(32))) for _ in two]
    new = LocalKey(bytes(32))

    def write(tx: Transaction, cipher: Cipher, id_: int) -> None:
        index = cipher.blind("key policy", str(id_))
        pair = Pair(id=id_, kind="policy", gosuslugi=SideState(ref=f"ref-{id_}"))
        pairs.save(tx, cipher, [PairRow(pair, key_index=index, key_live=True, patient_index=index)])

    def find(tx: Transaction, cipher: Cipher, id_: int) -> str | None:
        ids = pairs.ids_by_keys(tx, "policy", [cipher.blind("key policy", str(id_))])
        (row,) = pairs.by_ids(tx, cipher, [id_ for found in ids.values() for id_ in found]).values()
        return row.pair.gosuslugi.ref

    async def both_find(upto: int) -> None:
        for database, cipher in zip(two, ciphers, strict=True):
            assert [await database.read(partial(find, cipher=cipher, id_=one)) for one in range(1, upto)] == [
                f"ref-{one}" for one in range(1, upto)
            ]

    for database, cipher in zip(two, ciphers, strict=True):
        await database.write(partial(settings.check_key, cipher=cipher))
        database.keys = key_ring.FollowedKeys(cipher)
    await two[0].write(partial(write, cipher=ciphers[0], id_=1))
    by = By("officer", "main", 1.0)
    both = [ciphers[0].outside, new]
    await two[0].write(lambda tx: rotation.begin(tx, ciphers[0], ["policy"], both, by))
    await two[1].write(partial(write, cipher=ciphers[1], id_=2))
    await both_find(3)
    kid = ciphers[0].kid
    assert await rotation.seal_all_anew(two[0], ciphers[0], lambda *_: None, rests=lambda: False) == 1
    ciphers[0].outside = new
    assert await two[0].write(lambda tx: rotation.end(tx, ciphers[0], kid, [new], by))
    await two[1].write(partial(write, cipher=ciphers[1], id_=3))
    await both_find(4)
    with pytest.raises(Fatal, match="another key"):
        await two[1].write(partial(settings.check_key, cipher=Cipher(bytes(range(32)))))


async def test_who_waits_for_an_update_says_so(url: str) -> None:
    """It takes as long as the state is large; who has waited finds it done."""
    with psycopg.connect(url, autocommit=True) as updates, psycopg.connect(url, autocommit=True) as waits:
        updates.execute("SELECT pg_advisory_lock(%s)", (upgrade.TURN,))
        updates.execute("UPDATE alembic_version SET version_num = '0016'")
        with capture_logs() as lines:
            waiting = asyncio.create_task(asyncio.to_thread(upgrade.upgrade_server, waits))
            async with asyncio.timeout(30):
                while not lines:
                    await asyncio.sleep(0.01)
            assert "another process is migrating the database" in lines[0]["event"]
            assert not waiting.done()
            updates.execute("UPDATE alembic_version SET version_num = %s", (upgrade.newest(),))
            updates.execute("SELECT pg_advisory_unlock(%s)", (upgrade.TURN,))
            await waiting
        assert upgrade.server_revision(waits) == upgrade.newest()
