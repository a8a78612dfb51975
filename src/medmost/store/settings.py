"""Key-value storage for runtime settings and credentials, and verification of the encryption key."""

import time
from collections.abc import Sequence

from medmost.crypto.cipher import Cipher
from medmost.crypto.master_key import ServiceKey
from medmost.store import key_ring
from medmost.store.rows import put
from medmost.store.transaction import Deferred, Transaction, lock_exclusive, query_in

UNREPORTED = "results.unreported"
"""The number of laboratory Observations that have had no report for a day."""
READER_CHANGED_AT = "episodes.read_since"
"""The time of the latest upgrade that changed how a FHIR record is read (rule: read-after-upgrade)."""


def setting(tx: Transaction, name: str) -> str | None:
    row = tx.execute("SELECT value FROM setting WHERE name = ?", (name,)).fetchone()
    return row[0] if row else None


def by_names(tx: Transaction, names: Sequence[str]) -> dict[str, str]:
    return dict(query_in(tx, "SELECT name, value FROM setting WHERE name IN (?…)", (), names))


def set_setting(tx: Transaction, name: str, value: str) -> None:
    put(tx, "setting", "name", name=name, value=value)


def lock(tx: Transaction, name: str) -> str:
    """Lock a setting until the transaction ends, and return its value. A missing one is created empty."""
    query = (
        "INSERT INTO setting (name, value) VALUES (?, '') "
        "ON CONFLICT (name) DO UPDATE SET value = setting.value RETURNING value"
    )
    ((value,),) = tx.execute(query, (name,)).fetchall()
    return str(value)


def defer_paused_systems(tx: Transaction) -> Deferred[set[str]]:
    """Submit a query for the systems to which an operator has paused sending."""
    rows = tx.execute("SELECT name FROM setting WHERE name LIKE 'paused.%'")
    return lambda: {row[0].partition(".")[2] for row in rows}


def paused_systems(tx: Transaction) -> set[str]:
    return defer_paused_systems(tx)()


def pause_system(tx: Transaction, system: str, paused: bool) -> None:
    if paused:
        set_setting(tx, f"paused.{system}", "1")
    else:
        delete(tx, f"paused.{system}")


def set_rate_limited(tx: Transaction, system: str, until: float) -> None:
    set_setting(tx, f"rate_limited.{system}", str(until))


def paused_and_rate_limited(tx: Transaction, now: float) -> tuple[set[str], set[str]]:
    """Return the paused systems, and those for which any process reports a recent status 429."""
    query = "SELECT name, value FROM setting WHERE name LIKE 'paused.%' OR name LIKE 'rate_limited.%'"
    rows = [(*name.split(".", 1), value) for name, value in tx.execute(query)]
    paused = {system for prefix, system, _ in rows if prefix == "paused"}
    return paused, {system for prefix, system, until in rows if prefix != "paused" and float(until) > now}


def check_key(tx: Transaction, cipher: Cipher) -> bool:
    """Verify the encryption key and load the data keys into `cipher`.

    If the database is new, store the key ID and return True. Otherwise return False.

    Without this check, a wrong key would go undetected: its blind indexes would match nothing, so every
    record would be treated as new.

    Raises:
        Fatal: The database was created with a different key.
    """
    stored_kid = setting(tx, key_ring.KID)
    if stored_kid is None:
        lock_exclusive(tx)
        set_setting(tx, key_ring.KID, cipher.kid.hex())
        # Data keys cannot be derived from a master key that never leaves its key service.
        if isinstance(cipher.master_key, ServiceKey):
            key_ring.write(tx, cipher.keys, [cipher.master_key], time.time())
        return True
    if stored_kid == key_ring.IN_RING:
        key_ring.refresh_keys(tx, cipher)
    elif stored_kid != cipher.kid.hex():
        raise key_ring.wrong_key_error()
    return False


def credential(tx: Transaction, cipher: Cipher, name: str) -> bytes | None:
    row = tx.execute("SELECT body FROM credential WHERE name = ?", (name,)).fetchone()
    return cipher.decrypt("credential", name, None, row[0]) if row else None


def set_credential(tx: Transaction, cipher: Cipher, name: str, body: bytes | None) -> None:
    """Encrypt and store a credential, replacing its previous value. Delete it if `body` is None."""
    if body is None:
        tx.execute("DELETE FROM credential WHERE name = ?", (name,))
        return
    put(tx, "credential", "name", name=name, body=cipher.encrypt("credential", name, None, body))


def with_prefix(tx: Transaction, prefix: str) -> list[str]:
    """Return the values of the settings whose names start with `prefix`."""
    return [value for (value,) in tx.execute("SELECT value FROM setting WHERE name LIKE ?", (f"{prefix}%",))]


def names_with_prefix(tx: Transaction, prefix: str) -> list[str]:
    return [name for (name,) in tx.execute("SELECT name FROM setting WHERE name LIKE ?", (f"{prefix}%",))]


def delete(tx: Transaction, name: str) -> None:
    tx.execute("DELETE FROM setting WHERE name = ?", (name,))


def delete_with_prefix(tx: Transaction, prefix: str) -> None:
    tx.execute("DELETE FROM setting WHERE name LIKE ?", (f"{prefix}%",))
