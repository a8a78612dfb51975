"""The record IDs to read if an erased patient is linked again (rule: erased-stays-out).

Systems cannot list the records of one patient, so without these IDs a new link would require reading every
list again. Each ID is encrypted with a key that is derived from the patient's blind index. After the erasure,
that index is stored only with an upcoming appointment. Otherwise, the key needs the policy number.
"""

from collections.abc import Iterable
from typing import NamedTuple

import msgspec
from cryptography.hazmat.primitives.ciphers.aead import AESSIV

from medmost.crypto.cipher import Cipher
from medmost.crypto.kdf import derive
from medmost.domain.results.pair_part import ErasedSet
from medmost.store.records import counterparts
from medmost.store.records.counterparts import Counterpart, RecordId
from medmost.store.records.reads import pending_reads
from medmost.store.transaction import Transaction, query_in

_COMPLETE = b""
"""The body of the row which indicates that all of the patient's skipped records are listed."""
_INSERT = "INSERT INTO erased_record (owner, body) VALUES (?,?) ON CONFLICT DO NOTHING"


class ErasedRecordId(NamedTuple):
    kind: str
    side: str
    ref: str
    counterpart: Counterpart | None = None
    documents: ErasedSet | None = None


def _owner_and_key(cipher: Cipher, index: bytes) -> tuple[bytes, AESSIV]:
    """Return the row owner and the key. Encryption is deterministic, so a record is stored only once."""
    secret = cipher.stable_index(index)
    return derive(secret, "erased records owner")[:16], AESSIV(derive(secret, "erased records key"))


def add(tx: Transaction, cipher: Cipher, index: bytes, records: Iterable[ErasedRecordId]) -> None:
    """Store the IDs of records that were deleted or skipped because the owner of `index` was erased."""
    owner, key = _owner_and_key(cipher, index)
    bodies = {key.encrypt(msgspec.msgpack.encode(record), None) for record in records}
    tx.executemany(_INSERT, [(owner, body) for body in sorted(bodies)])


def mark_complete(tx: Transaction, cipher: Cipher, index: bytes) -> bool:
    """Record that no skipped record of the patient is unlisted. Return False if this was already known."""
    return tx.execute(_INSERT, (_owner_and_key(cipher, index)[0], _COMPLETE)).rowcount == 1


def is_complete(tx: Transaction, cipher: Cipher, index: bytes) -> bool:
    query = "SELECT 1 FROM erased_record WHERE owner = ? AND body = ?"
    return tx.execute(query, (_owner_and_key(cipher, index)[0], _COMPLETE)).fetchone() is not None


def request_reads(tx: Transaction, cipher: Cipher, index: bytes) -> None:
    """Move the stored IDs of the owner of `index` to the pending reads, and restore their counterparts."""
    owner, key = _owner_and_key(cipher, index)
    query = "DELETE FROM erased_record WHERE owner = ? AND body != ? RETURNING body"
    bodies = [row[0] for row in tx.execute(query, (owner, _COMPLETE))]
    records = _decrypt(key, bodies)
    pending_reads.add(tx, {record[:3] for record in records})
    paired = _latest_counterparts(records)
    for kind, side in sorted({id_[:2] for id_ in paired}):  # an upcoming visit can have its pair already
        query = "SELECT ref FROM alias WHERE kind = ? AND side = ? AND pair + 0 > 0 AND ref IN (?…)"
        refs = [id_[2] for id_ in paired if id_[:2] == (kind, side)]
        for (ref,) in query_in(tx, query, (kind, side), refs):
            del paired[kind, side, ref]
    counterparts.save(tx, paired)


def counterparts_of(tx: Transaction, cipher: Cipher, index: bytes) -> dict[RecordId, Counterpart]:
    """Return what each record of the owner of `index` was last paired with."""
    return _latest_counterparts(of_patient(tx, cipher, index))


def of_patient(tx: Transaction, cipher: Cipher, index: bytes) -> list[ErasedRecordId]:
    owner, key = _owner_and_key(cipher, index)
    rows = tx.execute("SELECT body FROM erased_record WHERE owner = ? AND body != ?", (owner, _COMPLETE))
    return _decrypt(key, [body for (body,) in rows])


def _decrypt(key: AESSIV, bodies: Iterable[bytes]) -> list[ErasedRecordId]:
    return [msgspec.msgpack.decode(key.decrypt(body, None), type=ErasedRecordId) for body in bodies]


def _latest_counterparts(records: Iterable[ErasedRecordId]) -> dict[RecordId, Counterpart]:
    """Return the newest entries, because a visit is listed again each time that its pair ends."""
    paired = [(record[:3], record.counterpart) for record in records if record.counterpart]
    return dict(sorted(paired, key=lambda item: item[1].version or 0))
