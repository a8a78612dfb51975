"""Signed journal checkpoints, which can be verified with only the public key.

A checkpoint records each writer's last entry, and the start of each chain after expired entries were deleted.
It is serialized as one line of text, so it can be stored anywhere.
"""

import hashlib
from collections.abc import Iterable
from typing import Final

import msgspec
import rfc8785

from medmost.crypto.cipher import Cipher
from medmost.crypto.signing_key import PublicKey, as_pem
from medmost.store.history import journal
from medmost.store.history.journal_chain import ConfirmedHead
from medmost.store.history.months import Month
from medmost.store.rows import insert_once, select_rows
from medmost.store.transaction import Transaction

CHECKPOINT_PREFIX: Final = b"checkpoint "
"""The prefix of a checkpoint line."""
Entry = tuple[int, str]
"""The sequence number and hexadecimal hash of a journal entry."""


class Statement(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The signed content of a checkpoint.

    Attributes:
        heads: The last entry of each writer.
        deleted: The last entry of each writer that was deleted after its retention period.
        keep_days: The retention period.
        month: The month (YYYY-MM), if the statement describes an archive. `heads` then contains the last
            entries of that month, and `deleted` the last entries before it.
    """

    at: float
    heads: dict[str, Entry]
    deleted: dict[str, Entry]
    keep_days: int
    month: str = ""

    def text(self) -> str:
        """Return the canonical JSON that is signed."""
        return rfc8785.dumps(msgspec.to_builtins(self)).decode()

    def confirmed(self) -> Iterable[ConfirmedHead]:
        for writer, (seq, digest) in self.heads.items():
            yield ConfirmedHead(self.at, writer, seq, bytes.fromhex(digest))


class Checkpoint(msgspec.Struct, frozen=True, kw_only=True):
    """A statement with its signature.

    Attributes:
        statement: The exact text that was signed, as canonical JSON.
        key: The fingerprint of the signing key.
        stamp: An RFC 3161 timestamp of the statement, or empty if there is none.
    """

    statement: str
    key: str
    signature: bytes
    stamp: bytes = b""

    def read(self) -> Statement:
        """Parse the statement. Raise `ValueError` if it is invalid."""
        return msgspec.json.decode(self.statement, type=Statement)

    def line(self) -> bytes:
        return CHECKPOINT_PREFIX + msgspec.json.encode(self) + b"\n"

    def digest(self) -> str:
        """Return the statement's SHA-256 in groups of four digits, so no part looks like a phone number."""
        text = hashlib.sha256(self.statement.encode()).hexdigest()
        return ":".join(text[offset : offset + 4] for offset in range(0, len(text), 4))


def read_line(line: bytes) -> Checkpoint:
    """Parse a checkpoint line. Raise `ValueError` if it is invalid."""
    return msgspec.json.decode(line.removeprefix(CHECKPOINT_PREFIX), type=Checkpoint)


def key_fingerprint(key: PublicKey) -> str:
    """Return a short fingerprint of a public key."""
    return hashlib.sha256(as_pem(key).encode()).hexdigest()[:16]


def current_statement(tx: Transaction, cipher: Cipher, now: float, keep_days: int) -> str:
    """Return a statement of the journal's current state, as canonical JSON."""
    deleted = {writer: entry for writer, entry in journal.chain_starts(tx, cipher).items() if entry[0]}
    statement = Statement(
        at=round(now, 3),
        heads=_with_hex_digests(journal.heads(tx)),
        deleted=_with_hex_digests(deleted),
        keep_days=keep_days,
    )
    return statement.text()


def month_statement(tx: Transaction, cipher: Cipher, now: float, keep_days: int, month: Month) -> Statement:
    """Return a statement of the entries of one month that are still in the database."""
    return Statement(
        at=round(now, 3),
        heads=_with_hex_digests(journal.last_before(tx, cipher, month.next().start)),
        deleted=_with_hex_digests(journal.last_before(tx, cipher, month.start)),
        keep_days=keep_days,
        month=str(month),
    )


def _with_hex_digests(entries: dict[str, tuple[int, bytes]]) -> dict[str, Entry]:
    return {writer: (seq, digest.hex()) for writer, (seq, digest) in entries.items()}


def add(tx: Transaction, checkpoint: Checkpoint) -> None:
    insert_once(tx, "signed_checkpoint", at=checkpoint.read().at, **msgspec.structs.asdict(checkpoint))


def created_after(tx: Transaction, since: float) -> list[Checkpoint]:
    """Return the checkpoints created after the time `since`, oldest first."""
    return select_rows(tx, Checkpoint, "signed_checkpoint", "WHERE at > ? ORDER BY at", (since,))


def created_in(tx: Transaction, month: Month) -> list[Checkpoint]:
    bounds = month.start, month.next().start
    return select_rows(tx, Checkpoint, "signed_checkpoint", "WHERE at >= ? AND at < ? ORDER BY at", bounds)


def last_times(tx: Transaction) -> tuple[float, float]:
    """Return the times of the last checkpoint and the last timestamped one. Each is 0 if none exists."""
    query = (
        "SELECT COALESCE(MAX(at), 0), COALESCE(MAX(CASE WHEN stamp <> ? THEN at END), 0) "
        "FROM signed_checkpoint"
    )
    created_at, stamped_at = tx.execute(query, (b"",)).fetchone()
    return float(created_at), float(stamped_at)
