"""Files of signed documents: sealed as records are, under their patient's key."""

from __future__ import annotations

import zlib
from collections.abc import Iterable, Sequence
from typing import Any

import msgspec

from medmost.crypto.cipher import Cipher
from medmost.domain.record import Doc
from medmost.domain.states import DocumentState
from medmost.store.filters import Narrowing
from medmost.store.rows import insert_numbered
from medmost.store.transaction import Transaction, ask_of

TABLE = "document"


class Contents(msgspec.Struct, frozen=True, kw_only=True):
    """The file, who has to sign it, and the detached signatures (CMS, DER) that are there."""

    file: bytes
    doctor: str  # СНИЛС
    doctor_name: str
    by_doctor: bytes | None = None
    by_organization: bytes | None = None
    record: Doc | None = None  # what the exchange takes as sent by it, once it has left
    origin: str | None = None
    key: str = ""  # of the write
    message: str = ""  # the last one in which РЭМД heard of it
    taken: bool = False  # РЭМД has that message, and will answer
    emdr_id: str = ""  # its number in РЭМД
    said: str = ""  # what РЭМД has against it
    number_taken: bool = False  # РЭМД has another document with this version's number


class StoredDocument(msgspec.Struct, frozen=True, kw_only=True):
    """A file with its place among others. `made_from`: the version of the record at EMIAS."""

    id: int
    uid: str
    pair: int
    kind: str
    edition: str
    version: int
    made_from: int
    state: DocumentState
    made_at: float
    changed_at: float
    patient: bytes | None
    contents: Contents


class DocumentFilter(msgspec.Struct, frozen=True, kw_only=True):
    """What a list of files is narrowed by; None and an empty text leave all in.

    `patients`, `doctors`: any of these indexes. `since`, `before`: when the file was made (UTC seconds).
    """

    kind: str = ""
    clinic: str = ""
    patients: frozenset[bytes] | None = None
    doctors: frozenset[bytes] | None = None
    since: float | None = None
    before: float | None = None

    def where(self) -> tuple[str, list[Any]]:
        """Returns conditions for the end of a WHERE, each after AND, and their values."""
        text, values = Narrowing(clinic=self.clinic).where("document.pair")
        for condition, value in (
            ("kind = ?", self.kind or None),
            ("made_at >= ?", self.since),
            ("made_at < ?", self.before),
        ):
            if value is not None:
                text, values = f"{text}AND {condition} ", [*values, value]
        for condition, indexes in (
            ("pair IN (SELECT id FROM pair WHERE patient_index IN ({}))", self.patients),
            ("doctor_index IN ({})", self.doctors),
        ):
            if indexes is not None:
                marks = ",".join("?" * len(indexes)) or "NULL"
                text, values = f"{text}AND {condition.format(marks)} ", [*values, *sorted(indexes)]
        return text, values


ALL_DOCUMENTS = DocumentFilter()
_COLUMNS = "id, uid, pair, kind, edition, version, made_from, state, made_at, changed_at, patient_index, body"
_pack, _unpack = msgspec.msgpack.Encoder().encode, msgspec.msgpack.Decoder(Contents).decode


def add(tx: Transaction, cipher: Cipher, document: StoredDocument) -> StoredDocument:
    """Keeps a new file and returns it with its number."""
    row = msgspec.structs.asdict(document) | {"patient_index": document.patient, "body": b""}
    row["doctor_index"] = doctor_index(cipher, document.contents.doctor)
    for name in ("id", "patient", "contents"):
        del row[name]
    kept = msgspec.structs.replace(document, id=insert_numbered(tx, TABLE, **row))
    save(tx, cipher, kept)
    return kept


def save(tx: Transaction, cipher: Cipher, document: StoredDocument) -> None:
    """Writes what may change of a file: state, signatures, and the record's version that says the same."""
    body = cipher.seal(TABLE, document.id, document.patient, zlib.compress(_pack(document.contents)))
    tx.execute(
        "UPDATE document SET made_from = ?, state = ?, changed_at = ?, body = ? WHERE id = ?",
        (document.made_from, document.state, document.changed_at, body, document.id),
    )


def by_id(tx: Transaction, cipher: Cipher, id_: int) -> StoredDocument | None:
    return next(iter(_read(tx, cipher, "WHERE id = ?", (id_,))), None)


def by_uid(tx: Transaction, cipher: Cipher, uid: str) -> StoredDocument | None:
    return next(iter(_read(tx, cipher, "WHERE uid = ?", (uid,))), None)


def registered(
    tx: Transaction, cipher: Cipher, kind: str, after: int, limit: int, since: float = 0.0
) -> list[StoredDocument]:
    """Returns the registered file of each record of a kind, by pair: the newest of its versions.

    `since`: only those that were registered later (UTC seconds).
    """
    newest = (
        "NOT EXISTS (SELECT 1 FROM document later WHERE later.pair = document.pair AND "
        "later.state = 'registered' "
        "AND later.version > document.version)"
    )
    which = (
        f"WHERE kind = ? AND state = 'registered' AND changed_at >= ? AND pair > ? AND {newest} "
        "ORDER BY pair LIMIT ?"
    )
    return _read(tx, cipher, which, (kind, since, after, limit))


def known_uids(tx: Transaction, uids: Sequence[str]) -> set[str]:
    """Returns those of these names that belong to a file of ours."""
    return {uid for (uid,) in ask_of(tx, "SELECT uid FROM document WHERE uid IN (?…)", (), uids)}


def of_pair(tx: Transaction, cipher: Cipher, pair: int) -> list[StoredDocument]:
    """Returns all files of a record, the newest last."""
    return _read(tx, cipher, "WHERE pair = ? ORDER BY version, id", (pair,))


def in_state(
    tx: Transaction,
    cipher: Cipher,
    state: DocumentState,
    limit: int,
    after: int = 0,
    chosen: DocumentFilter = ALL_DOCUMENTS,
) -> list[StoredDocument]:
    """Returns files in a state behind id `after`, oldest first.

    Of unsigned ones those alone that say what EMIAS shows now.
    """
    present = (
        "AND EXISTS (SELECT 1 FROM pair WHERE pair.id = document.pair AND pair.e_version = "
        "document.made_from)"
    )
    which = present if state is DocumentState.UNSIGNED else ""
    narrowed, values = chosen.where()
    behind = f"WHERE state = ? AND id > ? {which} {narrowed}ORDER BY id LIMIT ?"
    return _read(tx, cipher, behind, (state, after, *values, limit))


def doctor_index(cipher: Cipher, snils: str) -> bytes:
    return cipher.blind("doctor", snils)


def doctors(tx: Transaction, cipher: Cipher, state: DocumentState, limit: int) -> list[tuple[bytes, str]]:
    """Returns who signs the files in a state: index and name.

    The index leads from one doctor to the next: as many rows are looked at as there are doctors.
    """
    found: list[tuple[bytes, str]] = []
    which = "WHERE state = ? AND doctor_index > ? ORDER BY doctor_index, id LIMIT 1"
    last = b""
    while len(found) < limit and (files := _read(tx, cipher, which, (state, last))):
        last = doctor_index(cipher, files[0].contents.doctor)
        found.append((last, files[0].contents.doctor_name))
    return found


def unanswered(tx: Transaction, kind: str, since: float, until: float) -> list[tuple[int, float]]:
    """Returns the files that the register has said nothing about, each with the moment when it was sent,
    if that was between the two.
    """
    query = (
        "SELECT id, changed_at FROM document WHERE kind = ? AND state = 'sent' AND changed_at BETWEEN ? AND ?"
    )
    return [(int(id_), at) for id_, at in tx.execute(query, (kind, since, until)).fetchall()]


def count(tx: Transaction) -> dict[str, int]:
    """Returns how many files there are in each state."""
    return {
        state: int(number)
        for state, number in tx.execute("SELECT state, COUNT(*) FROM document GROUP BY state")
    }


def count_unsigned(tx: Transaction) -> int:
    return int(tx.execute("SELECT COUNT(*) FROM document WHERE state = 'unsigned'").fetchone()[0])


def count_withheld(tx: Transaction) -> int:
    """Returns how many registered files belong to patients who have withdrawn their consent."""
    query = (
        "SELECT COUNT(*) FROM document JOIN pair ON pair.id = document.pair "
        "WHERE document.state = 'registered' AND pair.state = 'no_consent'"
    )
    return int(tx.execute(query).fetchone()[0])


def delete(tx: Transaction, ids: Iterable[int]) -> None:
    tx.executemany("DELETE FROM document WHERE id = ?", [(id_,) for id_ in ids])


def delete_unsent(tx: Transaction, pairs: Sequence[int]) -> None:
    """Deletes the files of these records that are not registered and will not be."""
    ask_of(
        tx,
        "DELETE FROM document WHERE state IN ('unsigned', 'signed', 'refused') AND pair IN (?…)",
        (),
        pairs,
    )


def _read(tx: Transaction, cipher: Cipher, which: str, values: Sequence[Any]) -> list[StoredDocument]:
    rows = tx.execute(f"SELECT {_COLUMNS} FROM document {which}", values)  # noqa: S608  # constants
    return [_opened(row, cipher) for row in rows.fetchall()]


def _opened(row: Sequence[Any], cipher: Cipher) -> StoredDocument:
    members = dict(zip(_COLUMNS.split(", "), row, strict=True))
    patient, body = members.pop("patient_index"), members.pop("body")
    contents = _unpack(zlib.decompress(cipher.open(TABLE, members["id"], patient, body)))
    return StoredDocument(
        **members | {"state": DocumentState(members["state"])}, patient=patient, contents=contents
    )
