"""Restore the state database from a backup."""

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
from medmost.config.system_files import kind_folders, systems_of, with_channels
from medmost.crypto.cipher import Cipher
from medmost.crypto.data_keys import DataKeys
from medmost.domain.errors import Fatal
from medmost.features.administration.database.lost_decisions import LostDecisions, find_lost_decisions
from medmost.features.administration.keys.key_file import KeyFile
from medmost.files.access import inherit_owner, reason, to_file_error
from medmost.mapping import load_mappings
from medmost.store import key_ring, settings
from medmost.store.backends.sqlite_errors import pg_dump_required, translate_file_error
from medmost.store.backends.sqlite_lock import StateLock
from medmost.store.recovery_files import WithdrawalEntry
from medmost.store.schema import upgrade
from medmost.store.transaction import Transaction
from medmost.sync.engine.recovery import recover
from medmost.sync.pairs.context import Context
from medmost.translation import gettext as _


class RestoreResult(msgspec.Struct):
    """The result of a restore.

    Attributes:
        previous: The path to which the previous database was moved, if there was one.
        revoked: The number of links revoked since the backup, or None if it cannot be determined.
        lost: The decisions that only the previous database has, or None if they cannot be determined.
    """

    previous: Path | None
    revoked: int | None
    lost: LostDecisions | None


def restore_state(config: Config, backup: Path) -> RestoreResult:
    """Replace the state database with `backup`, and retain the previous database in the same directory.

    Both systems have changed since the backup was made. Polling continues from the backup's cursors. It
    detects completed writes by comparing values and origin IDs, so nothing is sent twice. IDs allocated since
    the backup are never reused, because both systems still store origin IDs derived from them. Consent
    withdrawals are copied from the previous database if it is still readable.

    A backup made before a key rotation is opened with a previous key stored next to the current key file. The
    restored database uses the current key.

    Raises:
        Fatal: The file is not a state database for this key, or a running process has locked the database.
    """
    if config.state.on_server:
        raise pg_dump_required()
    state = config.state.path
    lock = StateLock(state)
    lock.acquire()
    try:
        fresh = state.with_name(state.name + ".new")
        try:
            _copy(backup, fresh)
            _check(fresh, backup.name)
            ended = _revoked_links(state)
            erased = _erased_marks(state)
            upgrade.upgrade(fresh, keep_copy=False)
            with closing(sqlite3.connect(fresh, isolation_level=None)) as connection:
                lost = _lost_decisions(config, connection)
                connection.execute("BEGIN IMMEDIATE")
                present = cipher_of(config)
                cipher = _opened(connection, [present, *map(Cipher, _previous_keys(config))])
                key_ring.rewrap_restored_keys(
                    connection, cipher, present.master_key, _keys_of(config, state), time.time()
                )
                connection.executemany("INSERT OR IGNORE INTO erased_mark (mark) VALUES (?)", erased)
                if erased:
                    key_ring.increment_version(connection)
                revoked = make_ready(connection, config, ended)
                connection.execute("COMMIT")
            previous = _set_aside(state)
            os.replace(fresh, state)  # noqa: PTH105  # atomic within a file system
        except (OSError, sqlite3.Error) as error:
            raise translate_file_error(state, error) or _unwritable(state, error) from error
        finally:
            for tail in ("", "-wal", "-shm"):
                fresh.with_name(fresh.name + tail).unlink(missing_ok=True)
        return RestoreResult(previous, None if ended is None else revoked, lost)
    finally:
        lock.release()


def _copy(backup: Path, fresh: Path) -> None:
    """Copy the backup to a working file, because SQLite creates files next to any database that it reads.

    The `-wal` file is copied too. If the backup is a file copy of a running installation, that file contains
    the most recent transactions.
    """
    try:
        for suffix in ("", "-wal"):
            source = backup.with_name(backup.name + suffix)
            target = fresh.with_name(fresh.name + suffix)
            if suffix and not source.exists():
                continue
            shutil.copyfile(source, target)
            target.chmod(0o600)
            inherit_owner(target)
    except OSError as error:
        storage_error = to_file_error(error)
        if storage_error is None:
            raise
        raise storage_error from error


def _check(copy: Path, name: str) -> None:
    """Raise Fatal (MM-CLI-BACKUP) unless `copy` is an intact state database.

    `name` is the backup's file name, for the error message.
    """
    try:
        with closing(sqlite3.connect(copy)) as connection:
            verdict = connection.execute("PRAGMA integrity_check(1)").fetchone()[0]
            connection.execute("SELECT id FROM pair LIMIT 1").fetchone()
    except sqlite3.Error as error:
        raise Fatal("MM-CLI-BACKUP", _(t"{name} is not a database backup")) from error
    if verdict != "ok":
        raise Fatal("MM-CLI-BACKUP", _(t"{name} is damaged"))


def _opened(connection: sqlite3.Connection, ciphers: Sequence[Cipher]) -> Cipher:
    """Return the first cipher whose key matches the database, or raise Fatal if none matches."""
    for number, cipher in enumerate(ciphers, 1):
        try:
            settings.check_key(connection, cipher)
        except Fatal:
            if number == len(ciphers):
                raise
        else:
            return cipher
    raise key_ring.wrong_key_error()


def _previous_keys(config: Config) -> list[bytes]:
    """Return the previous keys that `medmost key rotate` saved next to the key file, newest first."""
    scheme, __, name = config.references.get("state.key", "").partition(":")
    return KeyFile(config.folder / name).previous_keys() if scheme == "file" else []


def _keys_of(config: Config, state: Path) -> DataKeys | None:
    """Return the data keys of the database being replaced, or None if it is unreadable."""
    try:
        with closing(sqlite3.connect(f"{state.absolute().as_uri()}?mode=ro", uri=True)) as connection:
            return _opened(connection, [cipher_of(config)]).keys
    except sqlite3.Error, Fatal:
        return None


def _revoked_links(state: Path) -> set[WithdrawalEntry] | None:
    """Return the links revoked in the previous database, or None if it is missing or unreadable."""
    if not state.exists():
        return None
    try:
        with closing(sqlite3.connect(state)) as connection:
            query = "SELECT id, consent_hash, created_at FROM link WHERE state = 'revoked'"
            return {WithdrawalEntry(*row) for row in connection.execute(query)}
    except sqlite3.Error:
        return None


def _erased_marks(state: Path) -> list[tuple[str]]:
    """Return the erasure markers in the previous database, or an empty list if they cannot be read."""
    try:
        with closing(sqlite3.connect(f"{state.absolute().as_uri()}?mode=ro", uri=True)) as connection:
            return connection.execute("SELECT mark FROM erased_mark").fetchall()
    except sqlite3.Error:  # missing, unreadable, or from a release without erasure
        return []


def _lost_decisions(config: Config, backup: Transaction) -> LostDecisions | None:
    """Compare the backup with the database being replaced. Return None if that one is missing or damaged."""
    mappings = load_mappings(kind_folders(config.folder, systems_of(config)))
    mappings = with_channels(mappings, config.systems.gosuslugi.channels)
    state = config.state.path
    try:
        with closing(sqlite3.connect(f"{state.absolute().as_uri()}?mode=ro", uri=True)) as previous:
            return find_lost_decisions(
                previous,
                backup,
                initial_stages={kind: config.stage(kind) for kind in mappings},
                clinic_kinds=[kind for kind, mapping in mappings.items() if mapping.kind.belongs_to_clinic],
                now=time.time(),
            )
    except sqlite3.Error, msgspec.DecodeError, ValueError:
        return None


def make_ready(tx: Transaction, config: Config, ended: set[WithdrawalEntry] | None, server: str = "") -> int:
    """Recover a database that an operator has restored, and return the number of links revoked."""
    context = Context(load_mappings(kind_folders(config.folder, systems_of(config))), cipher_of(config))
    settings.check_key(tx, context.cipher)
    return recover(tx, context, recovery_files_of(config), ended or (), server)


def _set_aside(state: Path) -> Path | None:
    """Rename the previous database and its write-ahead log, and return the new path."""
    if not state.exists():
        return None
    previous = state.with_name(f"{state.name}.before-{time.strftime('%Y%m%d-%H%M%S')}")
    for suffix in ("-wal", "-shm", ""):
        part = state.with_name(state.name + suffix)
        if part.exists():
            os.replace(part, previous.with_name(previous.name + suffix))  # noqa: PTH105  # atomic within a file system
    return previous


def _unwritable(state: Path, error: Exception) -> Fatal:
    message = reason(state, error, internal=True)
    return Fatal("MM-STATE-WRITE", _(t"the state database cannot be written: {message}"))
