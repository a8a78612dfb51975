"""List the encrypted columns of the state database, and re-encrypt them in batches."""

from collections.abc import Callable, Sequence
from typing import Any, Final, NamedTuple

from medmost.crypto.cipher import Cipher
from medmost.store.sizes import sizes
from medmost.store.transaction import Transaction, is_shared

PAGE: Final = 250


class EncryptedTable(NamedTuple):
    """A table that has encrypted columns.

    Attributes:
        key: The column by which rows are ordered.
        bodies: The encryption label of each encrypted column.
        named_by: The columns that identify a row.
        row: Computes, from the values of `named_by`, the row identifier that a ciphertext is bound to.
        patient: The column that contains the patient's blind index.
    """

    table: str
    key: str
    bodies: dict[str, str]
    named_by: tuple[str, ...]
    row: Callable[[Cipher, Sequence[Any]], object] = lambda _, values: values[0]
    patient: str = "NULL"


TABLES: Final = (
    EncryptedTable(
        "pair",
        "id",
        {"g_body": "pair.g", "e_body": "pair.e", "decisions": "pair.decisions"},
        ("id",),
        patient="patient_index",
    ),
    EncryptedTable(
        "conflict",
        "id",
        {"body": "conflict"},
        ("pair", "field"),
        lambda _, values: f"{values[0]}.{values[1]}",
        patient="patient_index",
    ),
    EncryptedTable("document", "id", {"body": "document"}, ("id",), patient="patient_index"),
    EncryptedTable("citizen_report", "id", {"body": "citizen_report"}, ("id",), patient="patient_index"),
    EncryptedTable(
        "number_assignment", "id", {"person": "number_assignment"}, ("id",), patient="patient_index"
    ),
    EncryptedTable("comparison", "id", {"body": "comparison"}, ("id",), patient="patient_index"),
    EncryptedTable(
        "link",
        "id",
        {"body": "link"},
        ("policy_index",),
        lambda cipher, values: cipher.stable_index(values[0]).hex(),
        patient="policy_index",
    ),
    EncryptedTable("task_note", "id", {"body": "task_note"}, ("task",)),
    EncryptedTable("bulk", "id", {"body": "bulk"}, ("act",)),
    EncryptedTable("body_dictionary", "name", {"body": "body_dictionary"}, ("name",)),
    EncryptedTable("contact", "name", {"body": "contact"}, ("name",)),
    EncryptedTable("account", "name", {"second_factor": "account", "snils": "account"}, ("name",)),
    EncryptedTable("credential", "name", {"body": "credential"}, ("name",)),
)


def count(tx: Transaction) -> int:
    """Return the number of rows that may contain encrypted values. On PostgreSQL, it is an estimate."""
    if is_shared(tx):
        estimates = sizes(tx)
        return sum(estimates[spec.table].rows for spec in TABLES)
    return sum(int(tx.execute(f"SELECT COUNT(*) FROM {spec.table}").fetchone()[0]) for spec in TABLES)


def reencrypt_batch(
    tx: Transaction, cipher: Cipher, spec: EncryptedTable, after: Any
) -> tuple[Any, int, int]:
    """Re-encrypt the next batch of rows after the key `after` with the current data keys.

    Returns:
        The key of the last row (None at the end of the table), the number of rows read, and the number of
            values that were re-encrypted.
    """
    columns = (spec.key, spec.patient, *spec.named_by, *spec.bodies)
    query = (
        f"SELECT {', '.join(columns)} FROM {spec.table} WHERE {spec.key} > ? "
        f"ORDER BY {spec.key} LIMIT {PAGE} /*+ FOR UPDATE */"
    )
    rows = tx.execute(query, (after,)).fetchall()
    changed = [change for row in rows if (change := _reencrypt_row(cipher, spec, row))]
    assignments = ", ".join(f"{column} = ?" for column in spec.bodies)
    tx.executemany(f"UPDATE {spec.table} SET {assignments} WHERE {spec.key} = ?", [row for row, _ in changed])
    return (
        (rows[-1][0] if len(rows) == PAGE else None),
        len(rows),
        sum(value_count for _, value_count in changed),
    )


def _reencrypt_row(
    cipher: Cipher, spec: EncryptedTable, row: Sequence[Any]
) -> tuple[tuple[Any, ...], int] | None:
    """Return the UPDATE parameters and the number of re-encrypted values, or None if the row is current."""
    key, patient, *values = row
    bodies = values[len(spec.named_by) :]
    outdated = [body is not None and not cipher.is_current(body, patient) for body in bodies]
    if not any(outdated):
        return None
    row_id = spec.row(cipher, values[: len(spec.named_by)])

    def reencrypt(label: str, body: bytes) -> bytes:
        return cipher.encrypt(label, row_id, patient, cipher.decrypt(label, row_id, patient, body))

    labels = zip(spec.bodies.values(), bodies, outdated, strict=True)
    new_bodies = [reencrypt(label, body) if is_outdated else body for label, body, is_outdated in labels]
    return (*new_bodies, key), sum(outdated)


def initial_cursor(spec: EncryptedTable) -> Any:
    """Return a value that sorts before every key in the table."""
    return -1 if spec.key == "id" else ""
