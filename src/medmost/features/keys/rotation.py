"""Changes the keys of a state while everything runs.

`begin` is one transaction: new data keys, and every blind index under them. From then on all that is written
is sealed with the new keys, and `seal_all_anew` brings the rest over, a page at a time. `end` gives up the
former keys of bodies. Killed anywhere in between, it goes on from there.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable, Iterable, Sequence
from functools import partial
from typing import Final, NamedTuple

import msgspec

from medmost.crypto.cipher import Cipher
from medmost.crypto.data_keys import next_keys
from medmost.crypto.master_key import OutsideKey
from medmost.features.keys import reencrypt
from medmost.store import erasure, key_ring, settings
from medmost.store.controls import bulk_proposals
from medmost.store.database import Database
from medmost.store.history import journal
from medmost.store.records import pairs
from medmost.store.transaction import Transaction, alone

REST = 19.0
"""So many times as long as a page took the next one waits, so that others lose a twentieth of their time."""

INDEXES = ("patient", "account", "snils", "person", "canary", "document", "policy check")
INDEXES_OF_KIND = ("key", "hour")


class By(NamedTuple):
    """Who changes the keys, and when: for the journal."""

    actor: str
    writer: str
    at: float


def begin(
    tx: Transaction, cipher: Cipher, kinds: Iterable[str], outside: Sequence[OutsideKey], by: By
) -> None:
    """Gives the state new data keys, sealed for each key of `outside`, and moves the blind indexes."""
    alone(tx)
    purposes = [*INDEXES, *(f"{name} {kind}" for kind in sorted(set(kinds)) for name in INDEXES_OF_KIND)]
    keys = next_keys(cipher.keys, purposes, pairs.next_id(tx) - 1, by.at)
    new = cipher.with_keys(keys)
    beginnings = journal.beginnings(tx, cipher)
    move_indexes(tx, lambda index: cipher.moved(index, new))
    for writer, (seq, digest) in beginnings.items():
        if seq:
            journal.begin_at(tx, new, writer, seq, digest)
    key_ring.write(tx, keys, outside, by.at)
    _note(tx, "key.rotate", by)


async def seal_all_anew(
    database: Database, cipher: Cipher, told: Callable[[int, int], None], *, rests: Callable[[], bool]
) -> int:
    """Seals every body with the present keys and returns how many were not.

    `told` hears how many rows are done, and of how many. `rests`:
    whether others are at work, so that time has to be left to them.
    """
    total = await database.read(reencrypt.count)
    done = number = 0
    for table in reencrypt.TABLES:
        last = reencrypt.first(table)
        while last is not None:
            began = time.monotonic()
            last, rows, changed = await database.write(
                partial(reencrypt.seal_anew, cipher=cipher, of=table, after=last)
            )
            done, number = done + rows, number + changed
            told(done, max(done, total))
            if changed and rests():
                await asyncio.sleep(REST * (time.monotonic() - began))
    return number


def end(tx: Transaction, cipher: Cipher, kid: bytes, outside: Sequence[OutsideKey], by: By) -> bool:
    """Gives up the former keys of bodies: nothing lies under them any more.

    `kid` names the keys that all bodies were sealed with. False where the state has got others meanwhile:
    whoever changed them has to end it.
    """
    alone(tx)
    if cipher.kid != kid:
        return False
    key_ring.write(tx, msgspec.structs.replace(cipher.keys, leaving={}), outside, by.at)
    if cipher.people is not None:
        bulk_proposals.put_words_under_patients(tx, cipher)
    if cipher.people is not None and erasure.since(tx) is None:
        settings.set_setting(tx, erasure.SINCE, str(by.at))
    _note(tx, "key.rotated", by)
    return True


def _note(tx: Transaction, act: str, by: By) -> None:
    journal.append(tx, by.writer, by.at, {"act": act, "actor": by.actor}, [])


# ---------------------------------------------------------------- blind indexes
PAGE: Final = 2000
BY_ID: Final = (
    ("pair", ("key_index", "patient_index")),
    ("comparison", ("patient_index",)),
    ("conflict", ("patient_index",)),
    ("document", ("patient_index", "doctor_index")),
    ("link", ("policy_index", "account_index")),
)
"""Tables with a key of their own beside the indexes."""
BY_INDEX: Final = (
    ("former_key", "key_index", ("kind", "pair")),
    ("former_patient", "patient_index", ("pair",)),
    ("known_snils", "snils_index", ("pair",)),
)
"""Tables whose key the index is part of."""
CANARY: Final = "canary."
"""Settings of this name hold an index in hexadecimal digits (`sync.guards.environment_guard`)."""

Move = Callable[[bytes], bytes]


def move_indexes(tx: Transaction, moved: Move) -> None:
    """`moved` gives the new index for a former one. Nobody else may write meanwhile."""
    for table, columns in BY_ID:
        _move_by_id(tx, table, columns, moved)
    for table, index, others in BY_INDEX:
        _move_by_index(tx, table, index, others, moved)
    named = "SELECT name, value FROM setting WHERE substr(name, 1, ?) = ?"
    for name, value in tx.execute(named, (len(CANARY), CANARY)).fetchall():
        tx.execute("UPDATE setting SET value = ? WHERE name = ?", (moved(bytes.fromhex(value)).hex(), name))


def _move_by_id(tx: Transaction, table: str, columns: Sequence[str], moved: Move) -> None:
    chosen = f"SELECT id, {', '.join(columns)} FROM {table} WHERE id > ? ORDER BY id LIMIT {PAGE}"  # noqa: S608  # constants
    # Whoever keeps a pair in memory knows by its version that it has changed.
    changes = [f"{column} = ?" for column in columns] + (
        ["row_version = row_version + 1"] if table == "pair" else []
    )
    change = f"UPDATE {table} SET {', '.join(changes)} WHERE id = ?"  # noqa: S608  # constants
    last = -1
    while rows := tx.execute(chosen, (last,)).fetchall():
        last = rows[-1][0]
        tx.executemany(
            change, [(*(index and moved(index) for index in indexes), id_) for id_, *indexes in rows]
        )


def _move_by_index(tx: Transaction, table: str, index: str, others: Sequence[str], moved: Move) -> None:
    """By way of a copy: a row changes its place among the others with its key."""
    names = ", ".join((index, *others))
    query = f"SELECT row_number() OVER () AS place, {names} FROM {table}"  # noqa: S608  # constants
    tx.execute(f"CREATE TEMPORARY TABLE leaving AS {query}")
    tx.execute("CREATE INDEX leaving_place ON leaving (place)")
    tx.execute(f"DELETE FROM {table}")  # noqa: S608  # constants
    chosen = f"SELECT {names} FROM leaving WHERE place > ? AND place <= ?"  # noqa: S608  # constants
    added = f"INSERT INTO {table} ({names}) VALUES ({', '.join('?' * (1 + len(others)))})"  # noqa: S608  # constants
    start = 0
    while rows := tx.execute(chosen, (start, start + PAGE)).fetchall():
        start += PAGE
        tx.executemany(added, [(moved(former), *rest) for former, *rest in rows])
    tx.execute("DROP TABLE leaving")
