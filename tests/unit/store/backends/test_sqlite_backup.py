"""An SQLite backup does not block writes, and a backup that reports success exists and opens."""

import asyncio
import sqlite3
import threading
from collections.abc import AsyncIterator
from contextlib import closing
from pathlib import Path

import pytest

from medmost.domain.errors import Fatal, Unusable
from medmost.store import settings
from medmost.store.backends.sqlite import SqliteDatabase
from medmost.store.backends.sqlite_backup import back_up
from medmost.store.transaction import Transaction
from support.memory.database import empty_database


@pytest.fixture
async def database(tmp_path: Path) -> AsyncIterator[SqliteDatabase]:
    (tmp_path / "state.db").write_bytes(empty_database())
    opened = await SqliteDatabase(tmp_path / "state.db").open()
    await opened.write(lambda tx: settings.set_setting(tx, "value", "committed"))
    yield opened
    await opened.close()


def value_in(path: Path) -> str | None:
    with closing(sqlite3.connect(path)) as connection:
        return settings.setting(connection, "value")


async def test_backup_and_write_run_concurrently(database: SqliteDatabase, tmp_path: Path) -> None:
    writing = threading.Event()
    backed_up = threading.Event()

    def write(tx: Transaction) -> bool:
        settings.set_setting(tx, "value", "later")
        writing.set()
        return backed_up.wait(30)

    transaction = asyncio.create_task(database.write(write))
    await asyncio.to_thread(writing.wait)
    await database.backup(tmp_path / "copy.db")
    backed_up.set()
    assert await transaction, "the backup waited for the writer"
    assert value_in(tmp_path / "copy.db") == "committed"
    assert [path.name for path in tmp_path.iterdir() if "state.db" not in path.name] == ["copy.db"]


@pytest.mark.parametrize(
    "name", ["state.db", "state.db-wal", "alias", "medmost.key", "directory", "no/copy.db"]
)
async def test_unsuitable_target_is_rejected(database: SqliteDatabase, tmp_path: Path, name: str) -> None:
    (tmp_path / "alias").symlink_to("state.db")
    (tmp_path / "medmost.key").write_text("secret")
    (tmp_path / "directory").mkdir()
    with pytest.raises(Fatal, match="MM-STATE-BACKUP"):
        await database.backup(tmp_path / name)
    await database.write(lambda tx: settings.set_setting(tx, "value", "still in use"))
    assert value_in(database.path) == "still in use"
    assert (tmp_path / "medmost.key").read_text() == "secret"


async def test_failed_backup_retains_the_previous_one(database: SqliteDatabase, tmp_path: Path) -> None:
    copy = tmp_path / "copy.db"
    corrupt = tmp_path / "corrupt.db"
    await database.backup(copy)
    with closing(sqlite3.connect(copy)) as connection:
        (page,) = connection.execute("SELECT rootpage FROM sqlite_master WHERE name = 'pair'").fetchone()
        (size,) = connection.execute("PRAGMA page_size").fetchone()
    content = bytearray(copy.read_bytes())
    content[(page - 1) * size : page * size] = b"\xff" * size
    corrupt.write_bytes(content)
    with pytest.raises(Unusable, match="MM-STATE-DAMAGED"):
        back_up(corrupt, copy)
    assert value_in(copy) == "committed"
    assert not [path for path in tmp_path.iterdir() if "unfinished" in path.name]


async def test_lock_timeout_has_an_error_code(database: SqliteDatabase) -> None:
    await database.write(lambda tx: tx.execute("PRAGMA busy_timeout = 10").fetchall())
    with closing(sqlite3.connect(database.path, isolation_level=None)) as other:
        other.execute("BEGIN IMMEDIATE")
        with pytest.raises(Unusable, match="MM-STATE-CONTENDED"):
            await database.write(lambda tx: settings.set_setting(tx, "value", "blocked"))
    await database.write(lambda tx: settings.set_setting(tx, "value", "free"))
