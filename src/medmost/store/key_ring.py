"""The data keys as they lie in the state: sealed by the key outside of it,
once for each such key that may open them.

A state whose key was never changed has no ring: all of its keys are derived from the outside key itself.
"""

from __future__ import annotations

import secrets
from collections.abc import Sequence

import msgspec

from medmost.crypto.cipher import Cipher
from medmost.crypto.data_keys import DataKeys, FormerKeys
from medmost.crypto.kdf import derive
from medmost.crypto.master_key import OutsideKey, ServiceKey
from medmost.domain.errors import Fatal
from medmost.store.transaction import Transaction, alone

KID = "kid"
"""The setting that names the key of a state without a ring."""
IN_RING = "ring"
"""Stands there once there is a ring: programs that know of none refuse the state as one of another key."""
VERSION = "keys.version"
"""The setting that counts how often the keys were exchanged, and people's were destroyed."""
ASK_VERSION = "SELECT COALESCE(MAX(CAST(value AS BIGINT)), 0) FROM setting WHERE name = 'keys.version'"
"""Asked in every unit of work: one row by its key, or 0 where nothing was exchanged or destroyed yet."""

_pack, _unpack = msgspec.msgpack.Encoder().encode, msgspec.msgpack.Decoder(DataKeys).decode


def count_change(tx: Transaction) -> None:
    """Tells every process that the keys have changed (`follow`)."""
    tx.execute(
        "INSERT INTO setting (name, value) VALUES (?, '1') ON CONFLICT (name) "
        "DO UPDATE SET value = CAST(CAST(setting.value AS BIGINT) + 1 AS TEXT)",
        (VERSION,),
    )


def write(tx: Transaction, keys: DataKeys, outside: Sequence[OutsideKey], now: float) -> None:
    """Puts the keys in place of the former ones.

    Each key of `outside` opens them, the last is the one to stay.
    """
    alone(tx)
    count_change(tx)
    tx.execute("DELETE FROM key_ring")
    tx.executemany(
        "INSERT INTO key_ring (outside, place, kid, body, made_at) VALUES (?,?,?,?,?)",
        [(one.name, place, keys.kid, one.seal(_pack(keys)), now) for place, one in enumerate(outside)],
    )
    tx.execute("UPDATE setting SET value = ? WHERE name = ?", (IN_RING, KID))


def adopt(tx: Transaction, cipher: Cipher, outside: OutsideKey, since: DataKeys | None, now: float) -> None:
    """Puts a copy of a state in force again: under `outside`, whichever key has opened it.

    `since`: the keys of the state that it replaces. Marks that were made with them live on in both systems.
    """
    keys = cipher.keys
    if since is None or since.kid == keys.kid:
        if cipher.outside.name == outside.name:
            return
        since = None
    if since is not None:
        known = {one.mark for one in keys.former}
        last = int(now) << 20  # ids from here on are given by the copy (`pairs.start_epoch`)
        marks = [*(one.mark for one in since.former), derive(since.root, "origin")]
        nothing = secrets.token_bytes(32)  # the copy has no checkpoint of theirs
        more = [FormerKeys(mark, last, nothing, 0.0) for mark in marks if mark not in known]
        keys = msgspec.structs.replace(keys, former=(*keys.former, *more))
    write(tx, keys, [outside], now)


def openers(tx: Transaction) -> list[str]:
    """Returns the names of the outside keys that open the ring, the one to stay last."""
    return [row[0] for row in tx.execute("SELECT outside FROM key_ring ORDER BY place")]


def follow(tx: Transaction, cipher: Cipher) -> None:
    """Gives the cipher the keys that the state has now, and gives up those of people who were erased.

    Raises:
        Fatal: they are sealed by another outside key.
    """
    number = int(tx.execute(ASK_VERSION).fetchone()[0])
    if number <= cipher.version:
        return
    cipher.erased = frozenset(mark for (mark,) in tx.execute("SELECT mark FROM erased_mark"))
    if cipher.people is not None:
        cipher.people.destroy(
            way for (ways,) in tx.execute("SELECT ways FROM erasure") for way in ways.split()
        )
    if tx.execute("SELECT 1 FROM key_ring LIMIT 1").fetchone() is None:
        cipher.take(cipher.keys, number)  # what is remembered of destroyed keys goes with it
        return
    row = tx.execute("SELECT body FROM key_ring WHERE outside = ?", (cipher.outside.name,)).fetchone()
    if row is not None:
        cipher.take(_open(cipher.outside, row[0]), number)
        return
    # Another process has exchanged the outside key and ended with it. What this one has learned meanwhile
    # still holds.
    if tx.execute("SELECT kid FROM key_ring").fetchone()[0] != cipher.kid:
        raise other_key()
    cipher.take(cipher.keys, number)


class FollowedKeys:
    """Keeps a cipher at the keys of the state (`store.database.Keys`)."""

    def __init__(self, cipher: Cipher) -> None:
        self._cipher = cipher

    @property
    def version(self) -> int:
        return self._cipher.version

    def follow(self, tx: Transaction) -> None:
        follow(tx, self._cipher)


def settle(tx: Transaction, cipher: Cipher) -> None:
    """Ends with former outside keys once the one to stay has opened the state and all is sealed anew."""
    names = openers(tx)
    if len(names) > 1 and names[-1] == cipher.outside.name and not cipher.keys.leaving:
        tx.execute("DELETE FROM key_ring WHERE outside != ?", (cipher.outside.name,))


def _open(outside: OutsideKey, body: bytes) -> DataKeys:
    try:
        return _unpack(outside.open(body))
    except ValueError as error:  # msgspec's errors are some of them
        if isinstance(outside, ServiceKey):  # its name stays when somebody makes the key there anew
            raise other_key() from error
        ru, en = "Ключи данных в базе состояния повреждены", "the data keys in the state are damaged"
        raise Fatal("MM-STATE-DAMAGED", ru, en) from error


def other_key() -> Fatal:
    return Fatal(
        "MM-KEY-OTHER",
        "База состояния зашифрована другим ключом: верните прежний файл ключа (state.key)",
        "the state is sealed with another key: bring back the former key file (state.key)",
    )
