"""Encrypted notes on tasks. A note may name any patient of its task, so erasing any of them deletes it."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final

import msgspec

from medmost.crypto import multi_patient
from medmost.crypto.cipher import Cipher
from medmost.store.rows import insert_returning_id
from medmost.store.transaction import Transaction, query_in

TABLE: Final = "task_note"
MAX_PATIENT_KEYS: Final = 200
"""Reading a note derives the key of each of its patients, so a larger task uses only the first ones."""


def add(
    tx: Transaction,
    cipher: Cipher,
    task: str,
    text: str,
    *,
    patients: Sequence[bytes],
    author: str,
    at: float,
) -> None:
    shared = multi_patient.encrypt(cipher, patients[:MAX_PATIENT_KEYS], {"text": text})
    body = cipher.encrypt(TABLE, task, None, msgspec.json.encode(shared))
    id_ = insert_returning_id(tx, TABLE, task=task, at=at, author=author, body=body)
    tx.executemany(
        "INSERT INTO task_note_patient (note, patient_index) VALUES (?,?)",
        [(id_, patient) for patient in patients],
    )


def latest(tx: Transaction, cipher: Cipher, tasks: Sequence[str], limit: int) -> list[tuple[float, str, str]]:
    """Return the time, author and text of the readable notes of these tasks, newest first."""
    columns = "id, task, at, author, body"
    query = f"SELECT {columns} FROM task_note WHERE task IN (?…) ORDER BY id DESC LIMIT {limit:d}"
    notes = []
    for _, task, at, author, body in sorted(query_in(tx, query, (), tasks), reverse=True)[:limit]:
        shared = msgspec.json.decode(cipher.decrypt(TABLE, task, None, body), type=multi_patient.SharedText)
        if values := multi_patient.decrypt(cipher, shared):
            notes.append((at, author, values["text"]))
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
    query_in(tx, "DELETE FROM task_note WHERE id IN (?…)", (), ids)
