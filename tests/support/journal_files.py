"""Signing, exporting and checking a journal."""

import sqlite3
from pathlib import Path
from typing import Any

import msgspec
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat

from medmost.crypto.cipher import Cipher
from medmost.crypto.signing_key import LocalSigningKey, as_pem, read_public
from medmost.features.administration.journal import checkpoints
from medmost.features.administration.journal.checkpoints import Checkpoint, key_fingerprint
from medmost.features.administration.journal.export import JournalFile, VerificationResult, verify_files
from medmost.store.history import journal

CIPHER = Cipher(bytes(range(32)))


def new_key(private: Any = None) -> LocalSigningKey:
    private = private or Ed25519PrivateKey.generate()
    return LocalSigningKey(private.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()).decode())


KEY = new_key()


def sign(
    tx: sqlite3.Connection, at: float, key: LocalSigningKey = KEY, retention_days: int = 1095
) -> Checkpoint:
    statement = checkpoints.current_statement(tx, CIPHER, at, retention_days)
    checkpoint = Checkpoint(
        statement=statement, key=key_fingerprint(key.public()), signature=key.sign(statement.encode())
    )
    checkpoints.add(tx, checkpoint)
    return checkpoint


def export_journal(tx: sqlite3.Connection, directory: Path) -> Path:
    """Export a journal of one page for each writer, without adding a checkpoint."""
    statement = msgspec.json.decode(
        checkpoints.current_statement(tx, CIPHER, 0.0, 1095), type=checkpoints.Statement
    )
    file = JournalFile(directory / "journal.txt", statement)
    for chain_range in file.start():
        file.add_page(journal.read_page(tx, CIPHER, chain_range))
    file.finish(checkpoints.created_after(tx, 0.0))
    return file.path


def check(*paths: Path, key: LocalSigningKey = KEY, **options: Any) -> VerificationResult:
    return verify_files(paths, [read_public(as_pem(key.public()).encode())], **options)
