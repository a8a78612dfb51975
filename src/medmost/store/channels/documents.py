"""Database access for signed documents. Like records, they are encrypted with the patient's key."""

import zlib
from collections import Counter
from collections.abc import Iterable, Sequence
from typing import Any

import msgspec

from medmost.crypto.cipher import Cipher
from medmost.domain.record import Doc, Fields
from medmost.domain.states import DocumentState, PairState
from medmost.store.filters import RecordFilter
from medmost.store.records import counts, estimates
from medmost.store.rows import insert_returning_id
from medmost.store.transaction import Transaction, is_shared, query_in

OVERDUE_AFTER_SECONDS = 86_400
"""The time after which the doctor is reminded of an unsigned document, and it becomes a task."""
TABLE = "document"
MAX_COUNTED_DOCUMENTS = 50_000
"""With more registered documents than this, PostgreSQL estimates how many are withheld."""
MAX_JOINED_PAIRS = 500_000
"""Up to this many pairs without consent, reading their index is cheaper than a lookup for each document."""
COUNT_PAGE_SIZE = 1000


class DocumentSource(msgspec.Struct, frozen=True):
    """The fields that a file was made from, a hash of their values, and the official codes of the values."""

    fields: tuple[str, ...]
    digest: bytes
    codes: dict[str, str]


class ReturnReason(msgspec.Struct, frozen=True):
    """The reason why a doctor must sign a version of a document again.

    Attributes:
        is_signature_rejected: РЭМД has rejected the doctor's own signature. Otherwise, the file has changed.
        detail: The reasons of РЭМД for rejecting the signed file, in Russian, or empty if it has not.
    """

    is_signature_rejected: bool
    detail: str = ""


class DocumentContents(msgspec.Struct, frozen=True, kw_only=True):
    """The encrypted part of a document: its file, required signer and detached signatures (CMS, DER)."""

    file: bytes
    doctor: str  # СНИЛС
    doctor_name: str
    by_doctor: bytes | None = None
    by_organization: bytes | None = None
    record: Doc | None = None  # the record that this document delivers, set when it is sent
    origin: str | None = None
    key: str = ""  # the idempotency key of the write
    message: str = ""  # the ID of the last message that submitted it to РЭМД
    earlier_messages: tuple[str, ...] = ()
    is_repeated: bool = False  # an earlier message had no result when the last one was sent
    taken: bool = False  # РЭМД acknowledged that message and will send a result
    emdr_id: str = ""  # the registry number in РЭМД
    rejection: str = msgspec.field(default="", name="said")  # the reason why РЭМД rejected it
    needs_dictionary: bool = False  # one of those errors is about a dictionary
    return_reason: ReturnReason | None = None
    returns: int = 0  # how often РЭМД has returned this version of the record for a new signature
    stopped_at: float = 0.0  # when РЭМД first rejected it because of its organization
    number_taken: bool = False  # РЭМД has a different document with this version number
    is_version_forbidden: bool = False  # РЭМД accepts no new version of the document
    source: DocumentSource | None = None  # release 0.10.0 stored none
    inputs: bytes = b""  # a hash of a rendering and its inputs, so that it need not be repeated
    header: Fields | None = None  # the values for a canceling version, besides `record`
    rules: str = ""  # the digest of the ministry's package that the file has passed


class StoredDocument(msgspec.Struct, frozen=True, kw_only=True):
    """A document with its metadata. `made_from` is the EMIAS version of the source record."""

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
    contents: DocumentContents


class DocumentFilter(msgspec.Struct, frozen=True, kw_only=True):
    """Filters for a document list. None or an empty string disables a filter.

    Attributes:
        patients, doctors: Blind indexes, any of which must match.
        since, before: Bounds on the creation time (Unix timestamps).
    """

    kind: str = ""
    clinic: str = ""
    patients: frozenset[bytes] | None = None
    doctors: frozenset[bytes] | None = None
    since: float | None = None
    before: float | None = None

    def where(self) -> tuple[str, list[Any]]:
        """Return SQL conditions to append to a WHERE clause, each prefixed with AND, and their parameters."""
        sql, values = RecordFilter(clinic=self.clinic).where("document.pair")
        for condition, value in (
            ("kind = ?", self.kind or None),
            ("made_at >= ?", self.since),
            ("made_at < ?", self.before),
        ):
            if value is not None:
                sql = f"{sql}AND {condition} "
                values = [*values, value]
        for condition, indexes in (
            ("pair IN (SELECT id FROM pair WHERE patient_index IN ({}))", self.patients),
            ("doctor_index IN ({})", self.doctors),
        ):
            if indexes is not None:
                placeholders = ",".join("?" * len(indexes)) or "NULL"
                sql = f"{sql}AND {condition.format(placeholders)} "
                values = [*values, *sorted(indexes)]
        return sql, values


_IS_CURRENT = (
    "AND EXISTS (SELECT 1 FROM pair WHERE pair.id = document.pair AND pair.e_version = document.made_from)"
)
_IS_LATEST_REGISTERED = (
    "state || '' = 'registered' AND version = (SELECT MAX(other.version) FROM document other "
    "WHERE other.pair = document.pair AND other.state || '' = 'registered')"
)
"""The concatenations prevent the use of an index on the state, which most documents share."""
_PAIR_STATE = "(SELECT pair.state FROM pair WHERE pair.id = document.pair)"
ALL_DOCUMENTS = DocumentFilter()
_COLUMNS = "id, uid, pair, kind, edition, version, made_from, state, made_at, changed_at, patient_index, body"
_UPDATE = (
    "UPDATE document SET made_from = ?, state = ?, changed_at = ?, body = ?, doctor_index = ? WHERE id = ?"
)
_pack = msgspec.msgpack.Encoder().encode
_unpack = msgspec.msgpack.Decoder(DocumentContents).decode


def add(tx: Transaction, cipher: Cipher, document: StoredDocument) -> StoredDocument:
    """Insert a document and return it with its new ID."""
    row = msgspec.structs.asdict(document) | {"patient_index": document.patient, "body": b""}
    for name in ("id", "patient", "contents"):
        del row[name]
    stored = msgspec.structs.replace(document, id=insert_returning_id(tx, TABLE, **row))
    save(tx, cipher, stored)
    return stored


def save(tx: Transaction, cipher: Cipher, document: StoredDocument) -> None:
    """Update a document's state, contents, doctor and source record version."""
    tx.execute(_UPDATE, _updated_values(cipher, document))


def save_if_in_state(tx: Transaction, cipher: Cipher, document: StoredDocument, state: DocumentState) -> bool:
    """Save a document that was read in an earlier transaction. Return False if it has left that state."""
    values = (*_updated_values(cipher, document), state)
    return tx.execute(f"{_UPDATE} AND state || '' = ?", values).rowcount == 1


def _updated_values(cipher: Cipher, document: StoredDocument) -> tuple[Any, ...]:
    body = cipher.encrypt(TABLE, document.id, document.patient, zlib.compress(_pack(document.contents)))
    doctor = doctor_index(cipher, document.contents.doctor)
    return document.made_from, document.state, document.changed_at, body, doctor, document.id


def by_id(tx: Transaction, cipher: Cipher, id_: int) -> StoredDocument | None:
    return next(iter(_read(tx, cipher, "WHERE id = ? /*+ FOR UPDATE */", (id_,))), None)


def by_ids(tx: Transaction, cipher: Cipher, ids: Sequence[int]) -> dict[int, StoredDocument]:
    rows = query_in(tx, f"SELECT {_COLUMNS} FROM document WHERE id IN (?…)", (), ids)
    return {row[0]: _decrypt_row(row, cipher) for row in rows}


def by_uid(tx: Transaction, cipher: Cipher, uid: str) -> StoredDocument | None:
    return next(iter(_read(tx, cipher, "WHERE uid = ? /*+ FOR UPDATE */", (uid,))), None)


def registered(tx: Transaction, cipher: Cipher, kind: str, first: int, last: int) -> list[StoredDocument]:
    """Return the latest registered document of each record of a data type in a range of pair IDs."""
    clause = f"WHERE pair BETWEEN ? AND ? AND kind = ? AND {_IS_LATEST_REGISTERED} ORDER BY pair"
    return _read(tx, cipher, clause, (first, last, kind))


def latest_registered(tx: Transaction, cipher: Cipher, pairs: Sequence[int]) -> dict[int, StoredDocument]:
    """Return the latest registered document of each of these records that has one, by pair ID."""
    query = f"SELECT {_COLUMNS} FROM document WHERE {_IS_LATEST_REGISTERED} AND pair IN (?…)"
    found = (_decrypt_row(row, cipher) for row in query_in(tx, query, (), pairs))
    return {document.pair: document for document in found}


def pairs_after(tx: Transaction, after: int, limit: int) -> list[int]:
    """Return the pair IDs of the next `limit` documents of any data type, in ascending order."""
    query = "SELECT pair FROM document WHERE pair > ? ORDER BY pair LIMIT ?"
    return [pair for (pair,) in tx.execute(query, (after, limit))]


def registered_after(
    tx: Transaction, cipher: Cipher, kind: str, after: tuple[float, int], limit: int
) -> tuple[list[StoredDocument], tuple[float, int] | None]:
    """Examine `limit` registrations that follow a position, which is a Unix timestamp and a document ID.

    Returns:
        The documents that are the latest of a record of this data type, which may be none, and the next
        position, which is None at the end.
    """
    query = (
        "SELECT changed_at, id FROM document WHERE state = 'registered' AND changed_at >= ? "
        "AND (changed_at > ? OR id > ?) ORDER BY changed_at, id LIMIT ?"
    )
    positions = [(at, id_) for at, id_ in tx.execute(query, (after[0], *after, limit))]
    query = f"SELECT {_COLUMNS} FROM document WHERE kind = ? AND {_IS_LATEST_REGISTERED} AND id IN (?…)"
    rows = query_in(tx, query, (kind,), [id_ for _, id_ in positions])
    return [_decrypt_row(row, cipher) for row in rows], positions[-1] if len(positions) == limit else None


def page(tx: Transaction, cipher: Cipher, after: int, limit: int) -> list[StoredDocument]:
    """Return the documents with an ID greater than `after`, oldest first."""
    return _read(tx, cipher, "WHERE id > ? ORDER BY id LIMIT ?", (after, limit))


def known_uids(tx: Transaction, uids: Sequence[str]) -> set[str]:
    """Return the subset of `uids` that belongs to stored documents."""
    return {uid for (uid,) in query_in(tx, "SELECT uid FROM document WHERE uid IN (?…)", (), uids)}


def registered_edition(tx: Transaction, pair: int) -> str | None:
    """Return the edition of a record's latest registered document, or None."""
    query = (
        "SELECT edition FROM document WHERE pair = ? AND state = 'registered' ORDER BY version DESC LIMIT 1"
    )
    row = tx.execute(query, (pair,)).fetchone()
    return None if row is None else str(row[0])


def awaits_registration(tx: Transaction, pair: int, made_from: int) -> bool:
    """Return whether a version of a record has a signed document that is neither registered nor rejected."""
    query = "SELECT 1 FROM document WHERE pair = ? AND made_from = ? AND state IN ('signed', 'sent') LIMIT 1"
    return tx.execute(query, (pair, made_from)).fetchone() is not None


def is_unconfirmed(tx: Transaction, pair: int) -> bool:
    """Return whether a record has a document that was sent, but is neither registered nor rejected."""
    query = "SELECT 1 FROM document WHERE pair = ? AND state || '' = 'sent' LIMIT 1"
    return tx.execute(query, (pair,)).fetchone() is not None


def is_signed(tx: Transaction, pair: int) -> bool:
    """Return whether a record has a document that is signed, but not sent yet."""
    query = "SELECT 1 FROM document WHERE pair = ? AND state || '' = 'signed' LIMIT 1"
    return tx.execute(query, (pair,)).fetchone() is not None


def last_submitted_version(tx: Transaction, pair: int) -> int:
    states = "('sent', 'registered', 'withdrawn')"
    query = f"SELECT MAX(version) FROM document WHERE pair = ? AND state || '' IN {states}"
    return int(tx.execute(query, (pair,)).fetchone()[0] or 0)


def unsigned_since(tx: Transaction, pair: int) -> float | None:
    """Return when the file that awaits a record's doctor was made, or None if there is none."""
    query = "SELECT MIN(made_at) FROM document WHERE pair = ? AND state || '' = 'unsigned'"
    made_at: float | None = tx.execute(query, (pair,)).fetchone()[0]
    return made_at


def of_pair(tx: Transaction, cipher: Cipher, pair: int) -> list[StoredDocument]:
    """Return all documents of a record, oldest first."""
    return _read(tx, cipher, "WHERE pair = ? ORDER BY version, id", (pair,))


def in_state(
    tx: Transaction,
    cipher: Cipher,
    state: DocumentState,
    limit: int,
    *,
    after: int = 0,
    chosen: DocumentFilter = ALL_DOCUMENTS,
) -> list[StoredDocument]:
    """Return the documents in a state with an ID greater than `after`, oldest first.

    Unsigned documents are included only if they match the record's current version in EMIAS.
    """
    version_filter = _IS_CURRENT if state is DocumentState.UNSIGNED else ""
    filters, values = chosen.where()
    clause = f"WHERE state = ? AND id > ? {version_filter} {filters}ORDER BY id LIMIT ?"
    return _read(tx, cipher, clause, (state, after, *values, limit))


def doctor_index(cipher: Cipher, snils: str) -> bytes:
    return cipher.blind("doctor", snils)


def recently_signed(
    tx: Transaction, cipher: Cipher, snils: str, since: float, limit: int
) -> list[StoredDocument]:
    """Return a doctor's signed documents whose state has changed after `since`, latest first."""
    clause = (
        "WHERE doctor_index = ? AND changed_at > ? AND state || '' <> 'unsigned' "
        "ORDER BY changed_at DESC LIMIT ?"
    )
    found = _read(tx, cipher, clause, (doctor_index(cipher, snils), since, limit))
    return [document for document in found if document.contents.by_doctor is not None]


def doctors(tx: Transaction, cipher: Cipher, state: DocumentState, limit: int) -> list[tuple[bytes, str]]:
    """Return the blind index and name of each doctor with documents in a state.

    This is a loose index scan, which reads only one row per doctor. The order must be that of the index, or
    PostgreSQL sorts all documents of each doctor.
    """
    signers: list[tuple[bytes, str]] = []
    clause = "WHERE state = ? AND doctor_index > ? ORDER BY doctor_index LIMIT 1"
    last = b""
    while len(signers) < limit and (files := _read(tx, cipher, clause, (state, last))):
        last = doctor_index(cipher, files[0].contents.doctor)
        signers.append((last, files[0].contents.doctor_name))
    return signers


def list_unconfirmed(tx: Transaction, kind: str, since: float, until: float) -> list[tuple[int, float]]:
    """Return (ID, send time) for the unconfirmed documents that were sent between `since` and `until`."""
    query = (
        "SELECT id, changed_at FROM document WHERE kind = ? AND state = 'sent' AND changed_at BETWEEN ? AND ?"
    )
    return [(int(id_), at) for id_, at in tx.execute(query, (kind, since, until)).fetchall()]


def count(tx: Transaction) -> dict[str, int]:
    """Return the number of documents in each state."""
    totals = Counter[str]()
    for by_state in counts.by_kind(tx, "document").values():
        totals.update(by_state)
    return dict(sorted(totals.items()))


def count_to_sign(tx: Transaction, cipher: Cipher, snils: str) -> int:
    """Count the current documents that await one doctor's signature."""
    filters, values = DocumentFilter(doctors=frozenset([doctor_index(cipher, snils)])).where()
    query = f"SELECT COUNT(*) FROM document WHERE state = 'unsigned' {_IS_CURRENT} {filters}"
    return int(tx.execute(query, values).fetchone()[0])


def count_unsigned(tx: Transaction) -> int:
    return counts.count(tx, "document", [DocumentState.UNSIGNED])


def count_withheld(tx: Transaction) -> int:
    """Return the number of registered documents whose patients have withdrawn consent."""
    by_kind = counts.by_kind(tx, "pair")
    if sum(states.get(PairState.NO_CONSENT, 0) for states in by_kind.values()) <= MAX_JOINED_PAIRS:
        query = (
            "SELECT COUNT(*) FROM document WHERE state = 'registered' AND EXISTS (SELECT 1 FROM pair "
            "WHERE pair.id = document.pair AND pair.state = 'no_consent' AND pair.kind IN (?…))"
        )
        return sum(number for (number,) in query_in(tx, query, (), sorted(by_kind)))
    query = (
        f"SELECT id, {_PAIR_STATE} FROM document WHERE state = 'registered' AND id > ? ORDER BY id LIMIT ?"
    )
    total = 0
    after = 0
    while rows := tx.execute(query, (after, COUNT_PAGE_SIZE)).fetchall():
        total += sum(state == PairState.NO_CONSENT for _, state in rows)
        after = rows[-1][0]
    return total


def estimate_withheld(tx: Transaction) -> estimates.Count:
    """Like `count_withheld`, but only sample a large PostgreSQL database."""
    total = counts.count(tx, "document", [DocumentState.REGISTERED])
    if not is_shared(tx) or total <= MAX_COUNTED_DOCUMENTS:
        return estimates.Count(count_withheld(tx))
    query = (
        f"SELECT {_PAIR_STATE} FROM (SELECT pair FROM document TABLESAMPLE SYSTEM (CAST(? AS real)) "
        "REPEATABLE (0) WHERE state = 'registered' ORDER BY hashint8(id) LIMIT ?) document"
    )
    rows = tx.execute(query, (estimates.sample_percent(tx, TABLE), estimates.SAMPLE_PAIRS)).fetchall()
    return estimates.extrapolate(sum(state == PairState.NO_CONSENT for (state,) in rows), len(rows), total)


def delete(tx: Transaction, ids: Iterable[int]) -> None:
    tx.executemany("DELETE FROM document WHERE id = ?", [(id_,) for id_ in ids])


def delete_unsent(tx: Transaction, pairs: Sequence[int]) -> None:
    """Delete the unsigned, signed and rejected documents of these pairs."""
    query_in(
        tx,
        "DELETE FROM document WHERE state IN ('unsigned', 'signed', 'refused') AND pair IN (?…)",
        (),
        pairs,
    )


def _read(tx: Transaction, cipher: Cipher, clause: str, values: Sequence[Any]) -> list[StoredDocument]:
    rows = tx.execute(f"SELECT {_COLUMNS} FROM document {clause}", values)
    return [_decrypt_row(row, cipher) for row in rows.fetchall()]


def _decrypt_row(row: Sequence[Any], cipher: Cipher) -> StoredDocument:
    columns = dict(zip(_COLUMNS.split(", "), row, strict=True))
    patient = columns.pop("patient_index")
    body = columns.pop("body")
    contents = _unpack(zlib.decompress(cipher.decrypt(TABLE, columns["id"], patient, body)))
    columns["state"] = DocumentState(columns["state"])
    return StoredDocument(**columns, patient=patient, contents=contents)
