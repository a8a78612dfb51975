"""Every encrypted body in the state, and how it is sealed anew, a page at a time."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any, Final, NamedTuple

from medmost.crypto.cipher import Cipher
from medmost.store.transaction import Transaction

PAGE: Final = 250


class SealedTable(NamedTuple):
    """`key`: the column that orders the rows. `bodies`: column -> the name that it is sealed under.

    `row` names the row that a body is tied to, out of the values of `named_by`; `patient`:
    the column of its patient.
    """

    table: str
    key: str
    bodies: dict[str, str]
    named_by: tuple[str, ...]
    row: Callable[[Cipher, Sequence[Any]], object] = lambda _, values: values[0]
    patient: str = "NULL"


TABLES: Final = (
    SealedTable(
        "pair", "id", {"g_body": "pair.g", "e_body": "pair.e", "decisions": "pair.decisions"}, ("id",),
        patient="patient_index",
    ),
    SealedTable(
        "conflict", "id", {"body": "conflict"}, ("pair", "field"), lambda _, of: f"{of[0]}.{of[1]}",
        patient="patient_index",
    ),
    SealedTable("document", "id", {"body": "document"}, ("id",), patient="patient_index"),
    SealedTable("comparison", "id", {"body": "comparison"}, ("id",), patient="patient_index"),
    SealedTable(
        "link", "id", {"body": "link"}, ("policy_index",), lambda cipher, of: cipher.steady(of[0]).hex(),
        patient="policy_index",
    ),
    SealedTable("bulk", "id", {"body": "bulk"}, ("act",)),
    SealedTable("contact", "name", {"body": "contact"}, ("name",)),
    SealedTable("account", "name", {"second_factor": "account"}, ("name",)),
    SealedTable("credential", "name", {"body": "credential"}, ("name",)),
)  # fmt: skip


def count(tx: Transaction) -> int:
    """Returns the number of rows that may hold bodies."""
    return sum(int(tx.execute(f"SELECT COUNT(*) FROM {of.table}").fetchone()[0]) for of in TABLES)  # noqa: S608  # constants


def seal_anew(tx: Transaction, cipher: Cipher, of: SealedTable, after: Any) -> tuple[Any, int, int]:
    """Seals a page of rows behind `after` with the present keys.

    Returns the last row's key, None at the end; how many rows there were; how many bodies were changed.
    """
    columns = (of.key, of.patient, *of.named_by, *of.bodies)
    query = (
        f"SELECT {', '.join(columns)} FROM {of.table} WHERE {of.key} > ? "  # noqa: S608  # constants
        f"ORDER BY {of.key} LIMIT {PAGE} /*+ FOR UPDATE */"
    )
    rows = tx.execute(query, (after,)).fetchall()
    changed = [change for row in rows if (change := _changed(cipher, of, row))]
    names = ", ".join(f"{column} = ?" for column in of.bodies)
    tx.executemany(f"UPDATE {of.table} SET {names} WHERE {of.key} = ?", [row for row, _ in changed])  # noqa: S608  # constants
    return (rows[-1][0] if len(rows) == PAGE else None), len(rows), sum(number for _, number in changed)


def _changed(cipher: Cipher, of: SealedTable, row: Sequence[Any]) -> tuple[tuple[Any, ...], int] | None:
    """Returns the update's values and how many bodies were sealed anew; None where all are right."""
    key, patient, *values = row
    bodies = values[len(of.named_by) :]
    old = [body is not None and not cipher.is_present(body, patient) for body in bodies]
    if not any(old):
        return None
    place = of.row(cipher, values[: len(of.named_by)])

    def anew(label: str, body: bytes) -> bytes:
        return cipher.seal(label, place, patient, cipher.open(label, place, patient, body))

    labels = zip(of.bodies.values(), bodies, old, strict=True)
    fresh = [anew(label, body) if is_old else body for label, body, is_old in labels]
    return (*fresh, key), sum(old)


def first(of: SealedTable) -> Any:
    """Returns what stands before every key of the table."""
    return -1 if of.key == "id" else ""
