"""Encrypted notes on tasks. A note may name any patient of its task, so erasing any of them deletes it."""

from collections.abc import Iterable, Mapping, Sequence
from typing import Final

import msgspec

from medmost.crypto import multi_patient
from medmost.crypto.cipher import Cipher
from medmost.store.rows import insert_returning_id
from medmost.store.transaction import Transaction, query_in

TABLE: Final = "task_note"
MAX_PATIENT_KEYS: Final = 200
"""Reading a note derives the key of each of its patients, so a larger task uses only the first ones."""

ItemKey = tuple[int, str, str, str]
"""The pair (0 for an item without a record), cause, kind and detail of an item."""


def add(
    tx: Transaction,
    cipher: Cipher,
    task: str,
    texts: Mapping[str, str],
    *,
    items: Iterable[ItemKey],
    patients: Sequence[bytes],
    author: str,
    at: float,
) -> None:
    """Store a note for these items. `texts` has the key `text`, and may have translations by language."""
    shared = multi_patient.encrypt(cipher, patients[:MAX_PATIENT_KEYS], dict(texts))
    body = cipher.encrypt(TABLE, task, None, msgspec.json.encode(shared))
    id_ = insert_returning_id(tx, TABLE, task=task, at=at, author=author, body=body)
    tx.executemany(
        "INSERT INTO task_note_patient (note, patient_index) VALUES (?,?)",
        [(id_, patient) for patient in patients],
    )
    tx.executemany(
        "INSERT INTO task_note_item (pair, cause, kind, detail, note, started) VALUES (?,?,?,?,?,?)",
        [(*item, id_, at) for item in items],
    )


def by_ids(tx: Transaction, cipher: Cipher, ids: Sequence[int]) -> list[tuple[float, str, dict[str, str]]]:
    """Return the time, author and texts of the readable notes among these, newest first."""
    query = "SELECT id, task, at, author, body FROM task_note WHERE id IN (?…)"
    notes = []
    for _, task, at, author, body in sorted(query_in(tx, query, (), ids), reverse=True):
        shared = msgspec.json.decode(cipher.decrypt(TABLE, task, None, body), type=multi_patient.SharedText)
        if texts := multi_patient.decrypt(cipher, shared):
            notes.append((at, author, texts))
    return notes


def delete_about(tx: Transaction, patients: Iterable[bytes]) -> None:
    query = "SELECT DISTINCT note FROM task_note_patient WHERE patient_index IN (?…)"
    _delete(tx, [row[0] for row in query_in(tx, query, (), sorted(patients))])


def purge(tx: Transaction, before: float) -> int:
    """Delete a batch of old notes, and return their number."""
    ids = [row[0] for row in tx.execute("SELECT id FROM task_note WHERE at < ? LIMIT 20", (before,))]
    _delete(tx, ids)
    return len(ids)


def _delete(tx: Transaction, ids: Sequence[int]) -> None:
    query_in(tx, "DELETE FROM task_note_patient WHERE note IN (?…)", (), ids)
    query_in(tx, "DELETE FROM task_note_item WHERE note IN (?…)", (), ids)
    query_in(tx, "DELETE FROM task_note WHERE id IN (?…)", (), ids)
