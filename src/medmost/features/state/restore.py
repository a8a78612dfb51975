"""Bringing a state back from a backup."""

from __future__ import annotations

import os
import shutil
import sqlite3
import time
from collections.abc import Sequence
from contextlib import closing
from pathlib import Path

import msgspec

from medmost.app import cipher_of, recovery_files_of
from medmost.config import Config
from medmost.config.system_files import kind_folders, systems_of
from medmost.crypto.cipher import Cipher
from medmost.crypto.data_keys import DataKeys
from medmost.domain.errors import Fatal
from medmost.features.keys.key_file import KeyFile
from medmost.files.access import hand_over, reason, unusable
from medmost.mapping import load_mappings
from medmost.store import key_ring, settings
from medmost.store.backends.sqlite_errors import by_its_own_means, file_trouble
from medmost.store.backends.sqlite_lock import StateLock
from medmost.store.recovery_files import Withdrawal
from medmost.store.schema import upgrade
from medmost.store.transaction import Transaction
from medmost.sync.engine.recovery import recover
from medmost.sync.pairs.context import Context


class Restored(msgspec.Struct):
    """`kept`: where the former state is now.

    `revoked`: links ended since the backup; None where nobody can tell.
    """

    kept: Path | None
    revoked: int | None


def restore_state(config: Config, backup: Path) -> Restored:
    """Puts `backup` in place of the state; the former state stays beside it.

    Both systems have moved on since the backup was made. Cursors are forgotten, so that the next pass reads
    everything and finds by comparison and by our own marks what had been carried already: nothing is sent
    twice. Ids given since are never given again, because marks made with them live on in both systems.
    Consents withdrawn since are taken over from the former state where it can still be read.

    A backup from before the key was changed opens with the former key that lies beside the present one,
    and lies under the present one then.

    Raises:
        Fatal: the file is no state of this key, or a running medmost holds the state.
    """
    if config.state.on_server:
        raise by_its_own_means()
    state = config.state.path
    lock = StateLock(state)
    lock.take()
    try:
        fresh = state.with_name(state.name + ".new")
        try:
            _copy(backup, fresh)
            _check(fresh, backup.name)
            ended, erased = _revoked_links(state), _erased_marks(state)
            upgrade.upgrade(fresh, keep_copy=False)
            with closing(sqlite3.connect(fresh, isolation_level=None)) as connection:
                connection.execute("BEGIN IMMEDIATE")
                present = cipher_of(config)
                cipher = _opened(connection, [present, *map(Cipher, _former_keys(config))])
                key_ring.adopt(connection, cipher, present.outside, _keys_of(config, state), time.time())
                connection.executemany("INSERT OR IGNORE INTO erased_mark (mark) VALUES (?)", erased)
                if erased:
                    key_ring.count_change(connection)
                revoked = make_ready(connection, config, ended)
                connection.execute("COMMIT")
            kept = _set_aside(state)
            os.replace(fresh, state)  # noqa: PTH105  # atomic on one disk
        except (OSError, sqlite3.Error) as error:
            raise file_trouble(state, error) or _unwritable(state, error) from error
        finally:
            for tail in ("", "-wal", "-shm"):
                fresh.with_name(fresh.name + tail).unlink(missing_ok=True)
        return Restored(kept, None if ended is None else revoked)
    finally:
        lock.release()


def _copy(backup: Path, fresh: Path) -> None:
    """Copies first, then checks: SQLite writes beside what it reads, and a backup may lie anywhere.

    Where somebody has copied the files of a running medmost, the newest entries are in the one with `-wal`.
    """
    try:
        for tail in ("", "-wal"):
            part, made = backup.with_name(backup.name + tail), fresh.with_name(fresh.name + tail)
            if tail and not part.exists():
                continue
            shutil.copyfile(part, made)
            made.chmod(0o600)
            hand_over(made)
    except OSError as error:
        trouble = unusable(error)
        if trouble is None:
            raise
        raise trouble from error


def _check(copy: Path, name: str) -> None:
    """Raises Fatal MM-CLI-BACKUP for what is no whole state. `name`: the backup's own."""
    try:
        with closing(sqlite3.connect(copy)) as connection:
            verdict = connection.execute("PRAGMA integrity_check(1)").fetchone()[0]
            connection.execute("SELECT id FROM pair LIMIT 1").fetchone()
    except sqlite3.Error as error:
        raise Fatal(
            "MM-CLI-BACKUP", f"{name} не копия базы состояния", f"{name} is no backup of a state"
        ) from error
    if verdict != "ok":
        raise Fatal("MM-CLI-BACKUP", f"{name} повреждён", f"{name} is damaged")


def _opened(connection: sqlite3.Connection, ciphers: Sequence[Cipher]) -> Cipher:
    """Returns the first one whose key fits. Raises Fatal where none does."""
    for number, cipher in enumerate(ciphers, 1):
        try:
            settings.check_key(connection, cipher)
        except Fatal:
            if number == len(ciphers):
                raise
        else:
            return cipher
    raise key_ring.other_key()


def _former_keys(config: Config) -> list[bytes]:
    """Returns what `medmost key rotate` has left beside the key file, the newest first."""
    scheme, _, name = config.references.get("state.key", "").partition(":")
    return KeyFile(config.folder / name).former() if scheme == "file" else []


def _keys_of(config: Config, state: Path) -> DataKeys | None:
    """Returns the data keys of the state that gives way; None where it cannot be read."""
    try:
        with closing(sqlite3.connect(f"{state.absolute().as_uri()}?mode=ro", uri=True)) as connection:
            return _opened(connection, [cipher_of(config)]).keys
    except (sqlite3.Error, Fatal):
        return None


def _revoked_links(state: Path) -> set[Withdrawal] | None:
    """The links that the former state knows as ended; None where it is gone or unreadable."""
    if not state.exists():
        return None
    try:
        with closing(sqlite3.connect(state)) as connection:
            query = "SELECT id, consent_hash, created_at FROM link WHERE state = 'revoked'"
            return {Withdrawal(*row) for row in connection.execute(query)}
    except sqlite3.Error:
        return None


def _erased_marks(state: Path) -> list[tuple[str]]:
    """Returns the marks of people who were erased; none where the former state cannot tell."""
    try:
        with closing(sqlite3.connect(f"{state.absolute().as_uri()}?mode=ro", uri=True)) as connection:
            return connection.execute("SELECT mark FROM erased_mark").fetchall()
    except sqlite3.Error:  # gone, unreadable, or of a release that erased nobody
        return []


def make_ready(tx: Transaction, config: Config, ended: set[Withdrawal] | None, server: str = "") -> int:
    """Recover a database that an operator has restored, and return the number of links revoked."""
    context = Context(load_mappings(kind_folders(config.folder, systems_of(config))), cipher_of(config))
    settings.check_key(tx, context.cipher)
    return recover(tx, context, recovery_files_of(config), ended or (), server)


def _set_aside(state: Path) -> Path | None:
    """The former state with its write-ahead log, under another name."""
    if not state.exists():
        return None
    kept = state.with_name(f"{state.name}.before-{time.strftime('%Y%m%d-%H%M%S')}")
    for tail in ("-wal", "-shm", ""):
        part = state.with_name(state.name + tail)
        if part.exists():
            os.replace(part, kept.with_name(kept.name + tail))  # noqa: PTH105  # atomic on one disk
    return kept


def _unwritable(state: Path, error: Exception) -> Fatal:
    ru, en = reason(state, error, ours=True)
    return Fatal(
        "MM-STATE-WRITE",
        f"База состояния не записывается: {ru}",
        f"the state database cannot be written: {en}",
    )
