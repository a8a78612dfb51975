"""Test helper that lists the conflicts in a given state (at most 1,000)."""

from medmost.crypto.cipher import Cipher
from medmost.store.records.conflicts import ConflictFilter, StoredConflict, page
from medmost.store.transaction import Transaction


def listed_conflicts(tx: Transaction, cipher: Cipher, state: str = "open") -> list[StoredConflict]:
    return page(tx, cipher, ConflictFilter(state=state), None, 1000)
