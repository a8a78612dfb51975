"""Checkpoints of the journal that anybody can check who has the public part of the signing key.

Each states the last entry of every writer at that time, and where each chain begins since older entries were
deleted. As a line of text it can lie on any machine.
"""

from __future__ import annotations

import hashlib
from collections.abc import Iterable
from typing import Final

import msgspec
import rfc8785

from medmost.crypto.cipher import Cipher
from medmost.crypto.signing_key import PublicKey, as_pem
from medmost.store.history import journal
from medmost.store.history.journal_chain import ConfirmedHead
from medmost.store.rows import insert_once, rows_of
from medmost.store.transaction import Transaction

MARK: Final = b"checkpoint "
"""What the line of a checkpoint begins with."""
Entry = tuple[int, str]
"""An entry's number and hash, in hexadecimal digits."""


class Statement(msgspec.Struct, frozen=True, kw_only=True):
    """What is signed.

    `heads`: each writer's last entry; `deleted`: the last one deleted when its time was over. `keep_days`:
    how long entries are kept.
    """

    at: float
    heads: dict[str, Entry]
    deleted: dict[str, Entry]
    keep_days: int

    def confirmed(self) -> Iterable[ConfirmedHead]:
        for writer, (seq, digest) in self.heads.items():
            yield ConfirmedHead(self.at, writer, seq, bytes.fromhex(digest))


class Checkpoint(msgspec.Struct, frozen=True, kw_only=True):
    """`statement`: the signed bytes themselves, canonical JSON. `key`: which key signed it.

    `stamp`: a time stamp of the statement (RFC 3161), or empty.
    """

    statement: str
    key: str
    signature: bytes
    stamp: bytes = b""

    def read(self) -> Statement:
        """Raises ValueError for what is no statement."""
        return msgspec.json.decode(self.statement, type=Statement)

    def line(self) -> bytes:
        return MARK + msgspec.json.encode(self) + b"\n"

    def digest(self) -> str:
        """Returns the SHA-256 of the statement in groups of four digits: nothing in it looks like a phone."""
        text = hashlib.sha256(self.statement.encode()).hexdigest()
        return ":".join(text[place : place + 4] for place in range(0, len(text), 4))


def read_line(line: bytes) -> Checkpoint:
    """Raises ValueError for what is no checkpoint."""
    return msgspec.json.decode(line.removeprefix(MARK), type=Checkpoint)


def key_name(key: PublicKey) -> str:
    """Returns a short public name that tells keys apart."""
    return hashlib.sha256(as_pem(key).encode()).hexdigest()[:16]


def state_heads(tx: Transaction, cipher: Cipher, now: float, keep_days: int) -> str:
    """Returns the statement about the journal as it is now."""
    deleted = {writer: entry for writer, entry in journal.beginnings(tx, cipher).items() if entry[0]}
    statement = Statement(
        at=round(now, 3), heads=_named(journal.heads(tx)), deleted=_named(deleted), keep_days=keep_days
    )
    return rfc8785.dumps(msgspec.to_builtins(statement)).decode()


def _named(entries: dict[str, tuple[int, bytes]]) -> dict[str, Entry]:
    return {writer: (seq, digest.hex()) for writer, (seq, digest) in entries.items()}


def add(tx: Transaction, checkpoint: Checkpoint) -> None:
    insert_once(tx, "signed_checkpoint", at=checkpoint.read().at, **msgspec.structs.asdict(checkpoint))


def later(tx: Transaction, than: float) -> list[Checkpoint]:
    """Returns the checkpoints made after a moment, the oldest first."""
    return rows_of(tx, Checkpoint, "signed_checkpoint", "WHERE at > ? ORDER BY at", (than,))


def last_times(tx: Transaction) -> tuple[float, float]:
    """Returns when the last checkpoint was made, and the last one with a time stamp; 0 for none."""
    query = (
        "SELECT COALESCE(MAX(at), 0), COALESCE(MAX(CASE WHEN stamp <> ? THEN at END), 0) "
        "FROM signed_checkpoint"
    )
    made, stamped = tx.execute(query, (b"",)).fetchone()
    return float(made), float(stamped)
