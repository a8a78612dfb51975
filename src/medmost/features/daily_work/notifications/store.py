"""Storage for the contacts added in the console. Contacts from the configuration are not stored here."""

from __future__ import annotations

from medmost.crypto.cipher import Cipher
from medmost.store.rows import put
from medmost.store.transaction import Transaction, lock_exclusive

FIRST_CONTACT_ID = 1000
"""The ID of the first stored contact. Lower IDs are the indexes of contacts in the configuration."""


def save(tx: Transaction, cipher: Cipher, name: str, *, payload: bytes, by: str, at: float) -> int:
    """Create or update the contact with this name. Return the ID that the notifier uses for it."""
    lock_exclusive(tx)
    existing = tx.execute("SELECT number FROM contact WHERE name = ?", (name,)).fetchone()
    max_id = tx.execute("SELECT MAX(number) FROM contact").fetchone()[0]
    contact_id = existing[0] if existing else (FIRST_CONTACT_ID if max_id is None else max_id + 1)
    body = cipher.encrypt("contact", name, None, payload)
    put(tx, "contact", "name", name=name, number=contact_id, created_at=at, created_by=by, body=body)
    return int(contact_id)


def remove(tx: Transaction, name: str) -> bool:
    """Delete a contact. Return False if it does not exist."""
    return tx.execute("DELETE FROM contact WHERE name = ?", (name,)).rowcount == 1


def listed(tx: Transaction, cipher: Cipher) -> dict[int, bytes]:
    """Return the decrypted data of each contact by ID, in order of creation."""
    rows = tx.execute("SELECT number, name, body FROM contact ORDER BY number").fetchall()
    return {contact_id: cipher.decrypt("contact", name, None, body) for contact_id, name, body in rows}
