"""Months of the journal can be archived, and remain verifiable after the database has deleted them."""

from collections.abc import AsyncIterator, Callable
from functools import partial
from pathlib import Path
from typing import Any

import msgspec
import psycopg
import pytest
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat

from medmost.app import App
from medmost.config.settings import JournalSettings
from medmost.crypto.signing_key import read_public
from medmost.dispatch import operate
from medmost.domain.errors import Fatal
from medmost.features.administration.journal.anchoring import CheckpointService
from medmost.features.administration.journal.export import verify_files
from medmost.store import retention
from medmost.store.backends import postgresql_partitions
from medmost.store.backends.postgresql import PostgresqlDatabase
from medmost.store.history import journal
from medmost.store.history.journal_chain import ChainPage
from medmost.store.history.months import Month
from medmost.store.sizes import sizes
from medmost.store.transaction import Transaction
from medmost.sync.pairs.context import RetentionPeriods
from support.console.server import CONFIG, app_of
from support.databases import FreshDatabase
from support.memory.app import ManualClock, memory_env

MONTHS = [Month(2090, 11), Month(2090, 12), Month(2091, 1)]


async def write_months(app: App, clock: ManualClock) -> None:
    """Write three entries of each of two writers, and a signed checkpoint, in each month."""
    for month in MONTHS:
        for day, writer in enumerate(("main", "main-2") * 3):
            clock.at = month.start + day * 86400.0
            entry = {"act": "test", "month": str(month)}
            await app.database.write(
                partial(journal.append, writer=writer, at=clock.at, entry=entry, pairs=[1])
            )
        await CheckpointService(app).create_checkpoint()
    clock.at = Month(2091, 6).start


@pytest.fixture(params=["sqlite", "postgresql"])
async def app(request: pytest.FixtureRequest, tmp_path: Path) -> AsyncIterator[App]:
    on_server = request.param == "postgresql"
    clock = ManualClock()
    database = (
        await PostgresqlDatabase(request.getfixturevalue("fresh_postgresql")()).open() if on_server else None
    )
    key = Ed25519PrivateKey.generate().private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())
    (tmp_path / "journal.pem").write_bytes(key)
    (tmp_path / "journal.pem").chmod(0o600)
    config = msgspec.structs.replace(
        CONFIG, journal=JournalSettings(key=key.decode()), references={"journal.key": "file:journal.pem"}
    )
    async with memory_env(
        tmp_path, database=database, clock=clock, retention=RetentionPeriods(journal=30)
    ) as here:
        application = app_of(here, tmp_path, config)
        await write_months(application, clock)
        yield application


async def does(app: App, name: str, /, **args: Any) -> Any:
    return (await operate(app, name, args, lambda *_: None))[1]


async def test_archives_are_verified_after_their_months_are_deleted(app: App, tmp_path: Path) -> None:
    november, december, january = files = [tmp_path / str(month) for month in MONTHS]
    for file in files:
        assert (await does(app, "journal.write", file=str(file), month=file.name))["entries"] == 6
    for month in ("2091-06", "2091", "2090-13"):
        with pytest.raises(Fatal, match="month that has ended"):
            await does(app, "journal.write", file=str(tmp_path / "none"), month=month)
    await app.database.write(lambda tx: retention.purge_journal(tx, app.context.cipher, MONTHS[2].start))
    await does(app, "journal.write", file=str(current := tmp_path / "current"))
    keys = [read_public((await does(app, "journal.key")).encode())]

    def faults(*paths: Path) -> str:
        return " ".join(verify_files(paths, keys).broken)

    assert (await does(app, "journal.verify"))["broken"] == []
    assert [faults(december), faults(january, november, december), faults(*files, current)] == [""] * 3
    assert verify_files([november, december], keys).entries == 12
    assert "were removed" in faults(november, january)
    lines = december.read_bytes().splitlines(keepends=True)
    for changed, fault in (
        ([lines[0].replace(b'"test"', b'"else"'), *lines[1:]], "was changed"),
        (lines[1:], "was removed"),
        (lines[:5] + lines[6:], "the log was truncated"),
        (lines[:-1], "were removed"),
        ([*lines[:-1], lines[-1].replace(b"2090-12", b"2090-10")], "no valid checkpoint"),
    ):
        december.write_bytes(b"".join(changed))
        assert fault in faults(december)


def write_between_pages(
    app: App, monkeypatch: pytest.MonkeyPatch, work: Callable[[Transaction], object]
) -> list[ChainPage]:
    """Commit `work` and a new entry after each page of two entries. Return the list of the pages read."""
    pages = []
    read_long = app.database.read_long

    async def read_then_write(read: Any) -> Any:
        result = await read_long(read)
        if isinstance(result, ChainPage):
            pages.append(result)
            now = app.context.clock.now()
            await app.database.write(work)
            await app.database.write(lambda tx: journal.append(tx, "main", now, {"act": "test"}, []))
            await app.database.write(lambda tx: journal.checkpoint(tx, app.context.cipher, now))
        return result

    monkeypatch.setattr(journal, "PAGE", 2)
    monkeypatch.setattr(app.database, "read_long", read_then_write)
    return pages


def purge_before_january(app: App) -> Callable[[Transaction], int]:
    return partial(retention.purge_journal, cipher=app.context.cipher, before=MONTHS[2].start)


@pytest.mark.parametrize(
    ("tampering", "fault"),
    [
        ("SELECT 1", ""),
        ("DELETE FROM journal WHERE writer = 'main-2' AND seq = 7", "entry 7 was removed"),
        ("UPDATE journal SET entry = '{}' WHERE writer = 'main-2' AND seq = 7", "entry 7 was changed"),
        ("DELETE FROM journal WHERE writer = 'main-2'", "the log was truncated"),
    ],
)
async def test_verification_tells_concurrent_retention_from_tampering(
    app: App, monkeypatch: pytest.MonkeyPatch, tampering: str, fault: str
) -> None:
    purge = purge_before_january(app)
    pages = write_between_pages(app, monkeypatch, lambda tx: (purge(tx), tx.execute(tampering)))
    faults = (await does(app, "journal.verify"))["broken"]
    assert [fault in text for text in faults] == ([True] if fault else [])
    assert pages[1].start[0] > pages[0].entries[-1][0]  # the second page had a newer snapshot


@pytest.mark.parametrize(("month", "entries"), [("", 7), ("2090-11", 0), ("2091-01", 6)])
async def test_export_is_valid_if_retention_overtakes_it(
    app: App, monkeypatch: pytest.MonkeyPatch, tmp_path: Path, month: str, entries: int
) -> None:
    pages = write_between_pages(app, monkeypatch, purge_before_january(app))
    file = tmp_path / "export"
    exported = await does(app, "journal.write", file=str(file), month=month)
    result = verify_files([file], [read_public((await does(app, "journal.key")).encode())])
    assert (result.broken, result.entries, exported["entries"]) == ([], entries, entries)
    assert len(pages) > 2


@pytest.mark.parametrize("app", ["postgresql"], indirect=True)
async def test_duplicate_in_another_partition_is_found_at_the_end_of_a_page(
    app: App, monkeypatch: pytest.MonkeyPatch
) -> None:
    duplicate = (
        "INSERT INTO journal (writer, seq, at, entry, hash) "
        "SELECT writer, seq, ?, entry, hash FROM journal WHERE writer = 'main-2' AND seq = 2"
    )
    await app.database.write(lambda tx: tx.execute(duplicate, (app.database.now(),)))
    monkeypatch.setattr(journal, "PAGE", 2)
    [fault] = (await does(app, "journal.verify"))["broken"]
    assert "entry 2 was added" in fault


async def test_each_month_gets_a_partition_until_retention_empties_it(
    fresh_postgresql: FreshDatabase, tmp_path: Path
) -> None:
    def entries_by_partition() -> dict[str, int]:
        return dict(connection.execute("SELECT tableoid::regclass::text, COUNT(*) FROM journal GROUP BY 1"))

    def exists(month: Month) -> bool:
        name = f"journal_{month.year}_{month.month:02}"
        return connection.execute("SELECT to_regclass(%s) IS NOT NULL", (name,)).fetchone() == (True,)

    url = fresh_postgresql()
    with psycopg.connect(url, autocommit=True) as connection:
        async with memory_env(tmp_path, database=await PostgresqlDatabase(url).open()) as env:
            database = env.database
            cipher = env.context.cipher
            assert exists(Month.containing(database.now()).next())
            postgresql_partitions.maintain(connection, MONTHS[0].start)
            for month in MONTHS:
                entry = {"act": "test"}
                await database.write(
                    partial(journal.append, writer="main", at=month.start, entry=entry, pairs=[])
                )
            assert entries_by_partition() == {
                "journal_2090_11": 1,
                "journal_2090_12": 1,
                "journal_default": 1,
            }
            await database.write(lambda tx: retention.purge_journal(tx, cipher, MONTHS[1].start))
            postgresql_partitions.maintain(connection, MONTHS[2].start)
            assert entries_by_partition() == {"journal_2090_12": 1, "journal_2091_01": 1}
            assert not exists(MONTHS[0])
            assert await database.read(lambda tx: journal.verify(tx, cipher)) == []
            assert (await database.read(sizes))["journal"].bytes > 0
