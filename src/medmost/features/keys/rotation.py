"""Rotate the data keys while medmost is running.

`begin` creates the new data keys and converts all blind indexes in one transaction. After that, all writes
use the new keys, and `seal_all_anew` re-encrypts the existing data in batches. `end` discards the previous
encryption keys. An interrupted rotation can be resumed from any point.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable, Iterable, Sequence
from functools import partial
from typing import Final, NamedTuple

import msgspec

from medmost.crypto.cipher import Cipher
from medmost.crypto.data_keys import rotated_keys
from medmost.crypto.master_key import MasterKey
from medmost.features.keys import reencrypt
from medmost.store import erasure, key_ring, settings
from medmost.store.controls import bulk_proposals
from medmost.store.database import Database
from medmost.store.history import journal
from medmost.store.records import pairs
from medmost.store.transaction import Transaction, lock_exclusive

PAUSE_FACTOR = 19.0
"""The pause after a batch, as a multiple of its duration. This limits the rotation to 5% of database time."""

INDEXES = ("patient", "account", "snils", "person", "canary", "document", "policy check")
INDEXES_OF_KIND = ("key", "hour")


class RotationAuthor(NamedTuple):
    """The actor, journal writer and time of a rotation, for its journal entries."""

    actor: str
    writer: str
    at: float


def start_rotation(
    tx: Transaction, cipher: Cipher, kinds: Iterable[str], outside: Sequence[MasterKey], by: RotationAuthor
) -> None:
    """Create new data keys, encrypt them with each master key in `outside`, and convert the blind indexes."""
    lock_exclusive(tx)
    purposes = [*INDEXES, *(f"{name} {kind}" for kind in sorted(set(kinds)) for name in INDEXES_OF_KIND)]
    keys = rotated_keys(cipher.keys, purposes, pairs.next_id(tx) - 1, by.at)
    new_cipher = cipher.with_keys(keys)
    chain_starts = journal.chain_starts(tx, cipher)
    convert_indexes(tx, lambda index: cipher.moved(index, new_cipher))
    for writer, (seq, digest) in chain_starts.items():
        if seq:
            journal.set_chain_start(tx, new_cipher, writer, seq, digest)
    key_ring.write(tx, keys, outside, by.at)
    _write_journal_entry(tx, "key.rotate", by)


async def seal_all_anew(
    database: Database, cipher: Cipher, on_progress: Callable[[int, int], None], *, rests: Callable[[], bool]
) -> int:
    """Re-encrypt all values with the current keys, and return the number that were updated.

    Args:
        on_progress: Receives the number of processed rows and the total.
        rests: Returns whether to pause between batches because other work needs the database.
    """
    total = await database.read(reencrypt.count)
    done = reencrypted = 0
    for table in reencrypt.TABLES:
        last = reencrypt.initial_cursor(table)
        while last is not None:
            started = time.monotonic()
            last, rows, changed = await database.write(
                partial(reencrypt.reencrypt_batch, cipher=cipher, spec=table, after=last)
            )
            done, reencrypted = done + rows, reencrypted + changed
            on_progress(done, max(done, total))
            if changed and rests():
                await asyncio.sleep(PAUSE_FACTOR * (time.monotonic() - started))
    return reencrypted


def end(
    tx: Transaction, cipher: Cipher, kid: bytes, outside: Sequence[MasterKey], by: RotationAuthor
) -> bool:
    """Discard the previous encryption keys, which no longer protect any data.

    `kid` identifies the keys that all values were re-encrypted with. Return False if the keys have changed
    again since then. In that case, the process that changed them must finish the rotation.
    """
    lock_exclusive(tx)
    if cipher.kid != kid:
        return False
    key_ring.write(tx, msgspec.structs.replace(cipher.keys, leaving={}), outside, by.at)
    if cipher.people is not None:
        bulk_proposals.migrate_free_text(tx, cipher)
    if cipher.people is not None and erasure.since(tx) is None:
        settings.set_setting(tx, erasure.PATIENT_KEYS_SINCE, str(by.at))
    _write_journal_entry(tx, "key.rotated", by)
    return True


def _write_journal_entry(tx: Transaction, act: str, by: RotationAuthor) -> None:
    journal.append(tx, by.writer, by.at, {"act": act, "actor": by.actor}, [])


# ---------------------------------------------------------------- blind indexes
PAGE: Final = 2000
BY_ID: Final = (
    ("pair", ("key_index", "patient_index")),
    ("citizen_report", ("patient_index", "account_index")),
    ("comparison", ("patient_index",)),
    ("conflict", ("patient_index",)),
    ("document", ("patient_index", "doctor_index")),
    ("link", ("policy_index", "account_index")),
)
"""The tables that have a separate primary key, with their blind index columns."""
BY_INDEX: Final = (
    ("former_key", "key_index", ("kind", "pair")),
    ("former_patient", "patient_index", ("pair",)),
    ("known_snils", "snils_index", ("pair",)),
)
"""The tables whose primary key includes the blind index."""
CANARY: Final = "canary."
"""The prefix of settings that store a blind index in hexadecimal. See `sync.guards.environment_guard`."""

IndexConverter = Callable[[bytes], bytes]


def convert_indexes(tx: Transaction, convert: IndexConverter) -> None:
    """Replace every blind index with the result of `convert`. The caller must exclude other writers."""
    for table, columns in BY_ID:
        _convert_in_place(tx, table, columns, convert)
    for table, index, others in BY_INDEX:
        _convert_through_copy(tx, table, index, others, convert)
    select_sql = "SELECT name, value FROM setting WHERE substr(name, 1, ?) = ?"
    for name, value in tx.execute(select_sql, (len(CANARY), CANARY)).fetchall():
        tx.execute("UPDATE setting SET value = ? WHERE name = ?", (convert(bytes.fromhex(value)).hex(), name))


def _convert_in_place(tx: Transaction, table: str, columns: Sequence[str], convert: IndexConverter) -> None:
    select_sql = f"SELECT id, {', '.join(columns)} FROM {table} WHERE id > ? ORDER BY id LIMIT {PAGE}"  # noqa: S608  # identifiers are constants
    # Increment the version to invalidate cached copies of the pair.
    assignments = [f"{column} = ?" for column in columns] + (
        ["row_version = row_version + 1"] if table == "pair" else []
    )
    update_sql = f"UPDATE {table} SET {', '.join(assignments)} WHERE id = ?"  # noqa: S608  # identifiers are constants
    last_id = -1
    while rows := tx.execute(select_sql, (last_id,)).fetchall():
        last_id = rows[-1][0]
        tx.executemany(
            update_sql, [(*(index and convert(index) for index in indexes), id_) for id_, *indexes in rows]
        )


def _convert_through_copy(
    tx: Transaction, table: str, index: str, other_columns: Sequence[str], convert: IndexConverter
) -> None:
    """Convert the indexes through a temporary copy, because changing a row's key changes its sort order."""
    names = ", ".join((index, *other_columns))
    query = f"SELECT row_number() OVER () AS place, {names} FROM {table}"  # noqa: S608  # identifiers are constants
    tx.execute(f"CREATE TEMPORARY TABLE leaving AS {query}")
    tx.execute("CREATE INDEX leaving_place ON leaving (place)")
    tx.execute(f"DELETE FROM {table}")  # noqa: S608  # identifiers are constants
    select_sql = f"SELECT {names} FROM leaving WHERE place > ? AND place <= ?"  # noqa: S608  # identifiers are constants
    insert_sql = f"INSERT INTO {table} ({names}) VALUES ({', '.join('?' * (1 + len(other_columns)))})"  # noqa: S608  # identifiers are constants
    start = 0
    while rows := tx.execute(select_sql, (start, start + PAGE)).fetchall():
        start += PAGE
        tx.executemany(insert_sql, [(convert(old_index), *rest) for old_index, *rest in rows])
    tx.execute("DROP TABLE leaving")
