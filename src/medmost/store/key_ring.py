"""Storage of the data keys, using envelope encryption.

The key ring contains one encrypted copy of the data keys for each master key that is allowed to decrypt them.
A database with a local master key that was never rotated has no key ring, because all of its keys are derived
directly from the master key.
"""

import secrets
from collections.abc import Sequence

import msgspec

from medmost.crypto.cipher import Cipher
from medmost.crypto.data_keys import DataKeys, RetiredKeys
from medmost.crypto.kdf import derive
from medmost.crypto.master_key import MasterKey, ServiceKey
from medmost.domain.errors import Fatal
from medmost.store.transaction import Transaction, lock_exclusive
from medmost.translation import gettext as _

KID = "kid"
"""The setting that stores the key ID if the database has no key ring."""
IN_RING = "ring"
"""The value of the `KID` setting once a key ring exists.

Releases without key ring support treat it as the ID of a different key and refuse to open the database.
"""
VERSION = "keys.version"
"""The setting that counts key rotations and erasures."""
CONVERTED_UNTIL = "keys.converted_until"
"""The setting that stores `Cipher.converted_until` in hexadecimal."""
VERSION_QUERY = "SELECT COALESCE(MAX(CAST(value AS BIGINT)), 0) FROM setting WHERE name = 'keys.version'"
"""The primary key lookup that every unit of work runs. It returns 0 before the first rotation or erasure."""

_pack = msgspec.msgpack.Encoder().encode
_unpack = msgspec.msgpack.Decoder(DataKeys).decode


def increment_version(tx: Transaction) -> None:
    """Increment the key version so that every process reloads its keys (see `refresh_keys`)."""
    tx.execute(
        "INSERT INTO setting (name, value) VALUES (?, '1') ON CONFLICT (name) "
        "DO UPDATE SET value = CAST(CAST(setting.value AS BIGINT) + 1 AS TEXT)",
        (VERSION,),
    )


def write(tx: Transaction, keys: DataKeys, master_keys: Sequence[MasterKey], now: float) -> None:
    """Replace the stored data keys.

    Each of `master_keys` can decrypt them. The last master key is the one that remains after a
    rotation.
    """
    lock_exclusive(tx)
    increment_version(tx)
    tx.execute("DELETE FROM key_ring")
    tx.executemany(
        "INSERT INTO key_ring (outside, place, kid, body, made_at) VALUES (?,?,?,?,?)",
        [
            (master_key.name, position, keys.kid, master_key.encrypt(_pack(keys)), now)
            for position, master_key in enumerate(master_keys)
        ],
    )
    tx.execute("UPDATE setting SET value = ? WHERE name = ?", (IN_RING, KID))


def rewrap_restored_keys(
    tx: Transaction, cipher: Cipher, master_key: MasterKey, since: DataKeys | None, now: float
) -> None:
    """Re-encrypt the data keys of a restored backup with `master_key`.

    The backup may have been opened with a different master key. `since` holds the keys of the database that
    the backup replaces. Origin IDs created with those keys still exist in both systems, so they must remain
    verifiable.
    """
    keys = cipher.keys
    if since is None or since.kid == keys.kid:
        if cipher.master_key.name == master_key.name:
            return
        since = None
    if since is not None:
        known_secrets = {previous.mark for previous in keys.former}
        last_pair_id = int(now) << 20  # the restored database assigns IDs from here (`pairs.start_epoch`)
        origin_secrets = [*(previous.mark for previous in since.former), derive(since.root, "origin")]
        unused_signature_key = secrets.token_bytes(32)  # the backup has no checkpoints signed by those keys
        additional = [
            RetiredKeys(secret, last_pair_id, unused_signature_key, 0.0)
            for secret in origin_secrets
            if secret not in known_secrets
        ]
        keys = msgspec.structs.replace(keys, former=(*keys.former, *additional))
    write(tx, keys, [master_key], now)


def master_key_names(tx: Transaction) -> list[str]:
    """Return the names of the master keys that can decrypt the key ring, with the newest last."""
    return [row[0] for row in tx.execute("SELECT outside FROM key_ring ORDER BY place")]


def refresh_keys(tx: Transaction, cipher: Cipher) -> None:
    """Load the current data keys into `cipher`, and destroy the keys of erased patients.

    Raises:
        Fatal: The data keys are encrypted with a different master key.
    """
    version = int(tx.execute(VERSION_QUERY).fetchone()[0])
    if version <= cipher.version:
        return
    cipher.erased = frozenset(marker for (marker,) in tx.execute("SELECT mark FROM erased_mark"))
    if cipher.patient_key_file is not None:
        cipher.patient_key_file.destroy(
            key_path
            for (key_paths,) in tx.execute("SELECT ways FROM erasure")
            for key_path in key_paths.split()
        )
    if tx.execute("SELECT 1 FROM key_ring LIMIT 1").fetchone() is None:
        cipher.use_keys(cipher.keys, version)  # this also evicts destroyed keys from the caches
        return
    master_key = cipher.master_key  # read once, because a rotation replaces it from another thread
    row = tx.execute("SELECT body FROM key_ring WHERE outside = ?", (master_key.name,)).fetchone()
    boundary = tx.execute("SELECT value FROM setting WHERE name = ?", (CONVERTED_UNTIL,)).fetchone()
    converted_until = bytes.fromhex(boundary[0]) if boundary else b""
    if row is not None:
        cached = cipher.last_decrypted
        if cached is None or cached[0] != row[0]:
            cached = cipher.last_decrypted = row[0], _decrypt_keys(master_key, row[0])
        cipher.use_keys(cached[1], version, converted_until)
        return
    # Another process has rotated the master key and removed the previous one. The data keys that this process
    # has already loaded remain valid if their ID is unchanged.
    if tx.execute("SELECT kid FROM key_ring").fetchone()[0] != cipher.kid:
        raise wrong_key_error()
    cipher.use_keys(cipher.keys, version, converted_until)


class CipherKeys:
    """An implementation of `store.database.Keys` that keeps a cipher in sync with the stored keys."""

    def __init__(self, cipher: Cipher) -> None:
        self._cipher = cipher

    @property
    def version(self) -> int:
        return self._cipher.version

    def refresh(self, tx: Transaction) -> None:
        refresh_keys(tx, self._cipher)


def finish_rotation(tx: Transaction, cipher: Cipher) -> None:
    """Remove the previous master keys if the newest one is in use and all data has been re-encrypted."""
    names = master_key_names(tx)
    if len(names) > 1 and names[-1] == cipher.master_key.name and not cipher.keys.leaving:
        tx.execute("DELETE FROM key_ring WHERE outside != ?", (cipher.master_key.name,))


def _decrypt_keys(master_key: MasterKey, body: bytes) -> DataKeys:
    try:
        return _unpack(master_key.decrypt(body))
    except ValueError as error:  # this includes msgspec's decoding errors
        if isinstance(master_key, ServiceKey):  # a key that is recreated in the service has the same name
            raise wrong_key_error() from error
        raise Fatal("MM-STATE-DAMAGED", _("the data keys in the state database are damaged")) from error


def wrong_key_error() -> Fatal:
    return Fatal(
        "MM-KEY-OTHER",
        _("the state database is encrypted with another key: restore the previous key file (state.key)"),
    )
