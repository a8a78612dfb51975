"""The record IDs to read if an erased patient is linked again (rule: erased-stays-out).

Systems cannot list the records of one patient, so without these IDs a new link would require reading every
list again. Each ID is encrypted with a key that is derived from the patient's blind index. That index is not
stored anywhere after the erasure, so the key is available only when the policy number is presented again.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import NamedTuple

import msgspec
from cryptography.hazmat.primitives.ciphers.aead import AESSIV

from medmost.crypto.cipher import Cipher
from medmost.crypto.kdf import derive
from medmost.store.records import counterparts, pending_reads
from medmost.store.records.counterparts import Counterpart
from medmost.store.transaction import Transaction

_COMPLETE = b""
"""The body of the row which indicates that all of the patient's skipped records are listed."""
_INSERT = "INSERT INTO erased_record (owner, body) VALUES (?,?) ON CONFLICT DO NOTHING"


class ErasedRecordId(NamedTuple):
    kind: str
    side: str
    ref: str
    counterpart: Counterpart | None = None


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


def request_reads(tx: Transaction, cipher: Cipher, index: bytes) -> None:
    """Move the stored IDs of the owner of `index` to the pending reads, and restore their counterparts."""
    owner, key = _owner_and_key(cipher, index)
    query = "DELETE FROM erased_record WHERE owner = ? AND body != ? RETURNING body"
    bodies = [row[0] for row in tx.execute(query, (owner, _COMPLETE))]
    records = [msgspec.msgpack.decode(key.decrypt(body, None), type=ErasedRecordId) for body in bodies]
    pending_reads.add(tx, {record[:3] for record in records})
    counterparts.save(tx, {record[:3]: record.counterpart for record in records if record.counterpart})
