"""Storage for the contacts added in the console. Contacts from the configuration are not stored here."""

from medmost.crypto.cipher import Cipher
from medmost.store import settings
from medmost.store.rows import put
from medmost.store.transaction import Transaction, lock_exclusive

FIRST_CONTACT_ID = 1000
"""The ID of the first stored contact. Lower IDs are the indexes of contacts in the configuration."""
_LAST_ID = "notices.last_contact_id"
"""The highest ID at the last removal. An ID is never reused, because queued notifications refer to it."""


def save(tx: Transaction, cipher: Cipher, name: str, *, payload: bytes, by: str, at: float) -> int:
    """Create or update the contact with this name. Return the ID that the notifier uses for it."""
    lock_exclusive(tx)
    existing = tx.execute("SELECT number FROM contact WHERE name = ?", (name,)).fetchone()
    contact_id = existing[0] if existing else _last_id(tx) + 1
    body = cipher.encrypt("contact", name, None, payload)
    put(tx, "contact", "name", name=name, number=contact_id, created_at=at, created_by=by, body=body)
    return int(contact_id)


def remove(tx: Transaction, name: str) -> bool:
    """Delete a contact. Return False if it does not exist."""
    lock_exclusive(tx)
    settings.set_setting(tx, _LAST_ID, str(_last_id(tx)))
    return tx.execute("DELETE FROM contact WHERE name = ?", (name,)).rowcount == 1


def _last_id(tx: Transaction) -> int:
    stored = tx.execute("SELECT MAX(number) FROM contact").fetchone()[0]
    return max(stored or 0, int(settings.setting(tx, _LAST_ID) or FIRST_CONTACT_ID - 1))


def listed(tx: Transaction, cipher: Cipher) -> dict[int, bytes]:
    """Return the decrypted data of each contact by ID, in order of creation."""
    rows = tx.execute("SELECT number, name, body FROM contact ORDER BY number").fetchall()
    return {contact_id: cipher.decrypt("contact", name, None, body) for contact_id, name, body in rows}
