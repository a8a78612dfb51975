"""Single values of the state: settings that people change, tokens, and the check of the key."""

from __future__ import annotations

import time

from medmost.crypto.cipher import Cipher
from medmost.crypto.master_key import ServiceKey
from medmost.store import key_ring
from medmost.store.rows import put
from medmost.store.transaction import Asked, Transaction, alone


def setting(tx: Transaction, name: str) -> str | None:
    row = tx.execute("SELECT value FROM setting WHERE name = ?", (name,)).fetchone()
    return row[0] if row else None


def set_setting(tx: Transaction, name: str, value: str) -> None:
    put(tx, "setting", "name", name=name, value=value)


def ask_paused(tx: Transaction) -> Asked[set[str]]:
    """Systems to which a person lets nothing be sent."""
    rows = tx.execute("SELECT name FROM setting WHERE name LIKE 'paused.%'")
    return lambda: {row[0].partition(".")[2] for row in rows}


def paused_systems(tx: Transaction) -> set[str]:
    return ask_paused(tx)()


def pause_system(tx: Transaction, system: str, paused: bool) -> None:
    if paused:
        set_setting(tx, f"paused.{system}", "1")
    else:
        tx.execute("DELETE FROM setting WHERE name = ?", (f"paused.{system}",))


def check_key(tx: Transaction, cipher: Cipher) -> bool:
    """Writes the key's public name into a fresh state, and returns whether it was one.

    Gives the cipher its data keys. Raises Fatal when the state was made with another key.

    Without this look a wrong key would go on unseen:
    its blind indexes find nothing, so every record would be new.
    """
    known = setting(tx, key_ring.KID)
    if known is None:
        alone(tx)
        set_setting(tx, key_ring.KID, cipher.kid.hex())
        # nothing can be derived from a key that never leaves its service
        if isinstance(cipher.outside, ServiceKey):
            key_ring.write(tx, cipher.keys, [cipher.outside], time.time())
        return True
    if known == key_ring.IN_RING:
        key_ring.follow(tx, cipher)
    elif known != cipher.kid.hex():
        raise key_ring.other_key()
    return False


def credential(tx: Transaction, cipher: Cipher, name: str) -> bytes | None:
    row = tx.execute("SELECT body FROM credential WHERE name = ?", (name,)).fetchone()
    return cipher.open("credential", name, None, row[0]) if row else None


def set_credential(tx: Transaction, cipher: Cipher, name: str, body: bytes | None) -> None:
    """Keeps the newest secret of that name; None forgets it."""
    if body is None:
        tx.execute("DELETE FROM credential WHERE name = ?", (name,))
        return
    put(tx, "credential", "name", name=name, body=cipher.seal("credential", name, None, body))
