"""Convert the blind indexes to the new keys in batches, while other work continues.

A lookup needs all rows with the same value to have the same index. Each batch therefore converts a range of
previous indexes in all tables at once, and stores the end of that range. `Cipher.blind` compares a value's
previous index with this boundary to decide which of the two to return.
"""

from collections.abc import Iterator
from typing import Final, NamedTuple

from medmost.crypto.cipher import Cipher
from medmost.store import key_ring, settings
from medmost.store.transaction import Transaction, is_shared, lock_exclusive

BATCH_SIZE = 500
"""The number of rows per column and kind in one batch. Rows with equal values always stay together."""
END: Final = b"\xff" * 32
"""A boundary above every index."""
COLUMNS: Final = {
    "pair": ("key_index", "patient_index"),
    "citizen_report": ("patient_index", "account_index"),
    "comparison": ("patient_index",),
    "conflict": ("patient_index",),
    "document": ("patient_index", "doctor_index"),
    "link": ("policy_index", "account_index"),
    "former_key": ("key_index",),
    "former_patient": ("patient_index",),
    "task_note_patient": ("patient_index",),
    "known_snils": ("snils_index",),
    "number_assignment": ("patient_index", "holder_index"),
    "upcoming_appointment": ("schedule_index",),
    "number_history": ("patient_index",),
}
"""The columns that contain blind indexes. Each needs a database index."""
CANARY: Final = "canary."
"""The prefix of settings that store a blind index in hexadecimal. See `sync.stops.environment`."""


class _IndexRange(NamedTuple):
    """The rows of a table that a single database index orders by `column`."""

    table: str
    column: str
    scope: str = ""
    values: tuple[str, ...] = ()


def convert_next_batch(tx: Transaction, cipher: Cipher) -> float:
    """Convert the next range of indexes, and return the share of all indexes that is converted."""
    start = cipher.converted_until
    if cipher.keys.previous_layer is None or start == END:
        return 1.0
    lock_exclusive(tx)
    parts = list(_parts(tx))
    end = min(_batch_end(tx, part, start) for part in parts)
    for part in parts:
        _convert(tx, cipher, part, start, end)
    query = "SELECT name, value FROM setting WHERE substr(name, 1, ?) = ?"
    for name, value in tx.execute(query, (len(CANARY), CANARY)).fetchall():
        if start < (index := bytes.fromhex(value)) <= end:
            settings.set_setting(tx, name, cipher.converted(index).hex())
    settings.set_setting(tx, key_ring.CONVERTED_UNTIL, end.hex())
    key_ring.increment_version(tx)
    return 1.0 if end == END else int.from_bytes(end[:4]) / 2**32  # indexes are uniformly distributed


def _parts(tx: Transaction) -> Iterator[_IndexRange]:
    for table, columns in COLUMNS.items():
        for column in columns:
            if column != "key_index":
                yield _IndexRange(table, column)
                continue
            # SQLite has separate indexes for live keys and the others.
            split = table == "pair" and not is_shared(tx)
            for kind in _kinds(tx, table):
                for live in ("key_live = 1 AND ", "key_live = 0 AND ") if split else ("",):
                    yield _IndexRange(table, column, f"kind = ? AND {live}", (kind,))


def _kinds(tx: Transaction, table: str) -> Iterator[str]:
    """Yield the distinct kinds in a table, with one index lookup for each."""
    query = f"SELECT MIN(kind) FROM {table} WHERE kind > ?"
    kind = ""
    while (kind := tx.execute(query, (kind,)).fetchone()[0]) is not None:
        yield kind


def _batch_end(tx: Transaction, part: _IndexRange, start: bytes) -> bytes:
    table, column, scope, values = part
    query = f"SELECT {column} FROM {table} WHERE {scope}{column} > ? ORDER BY {column} LIMIT 1 OFFSET ?"
    row = tx.execute(query, (*values, start, BATCH_SIZE - 1)).fetchone()
    return END if row is None else bytes(row[0])


def _convert(tx: Transaction, cipher: Cipher, part: _IndexRange, start: bytes, end: bytes) -> None:
    """Convert the indexes in a range. It also contains indexes that earlier batches have produced."""
    table, column, scope, values = part
    query = f"SELECT DISTINCT {column} FROM {table} WHERE {scope}{column} > ? AND {column} <= ?"
    changes = [
        (converted, *values, index)
        for (index,) in tx.execute(query, (*values, start, end)).fetchall()
        if (converted := cipher.converted(index)) != index
    ]
    version = ", row_version = row_version + 1" if table == "pair" else ""  # invalidates cached copies
    tx.executemany(f"UPDATE {table} SET {column} = ?{version} WHERE {scope}{column} = ?", changes)
