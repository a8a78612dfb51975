"""Compression of pair bodies before they are encrypted.

A body is too short to compress well by itself, so DEFLATE is given a preset dictionary. Dictionaries are
built from the mappings' samples and never from records, because they are shared by all patients and outlive
an erasure. A compressed body names its dictionary by a hash, and dictionaries are never deleted, so rows
remain readable after a mapping has changed.

The layout is ``marker|dictionary ID|raw DEFLATE stream``. Any other body is plain MessagePack.
"""

import zlib
from collections.abc import Iterable
from hashlib import sha256
from typing import Final

from medmost.crypto.cipher import Cipher
from medmost.domain.errors import Fatal
from medmost.store.transaction import Transaction
from medmost.translation import gettext as _

TABLE: Final = "body_dictionary"
MARKER: Final = b"\xc1"
"""The only byte that never starts a MessagePack value."""
ID_BYTES: Final = 8
WINDOW_BITS: Final = 13
"""A window of 8 KiB covers a dictionary and a typical body. A larger one takes longer to set up."""
LEVEL = 4
MEMORY_LEVEL = 5

_loaded: dict[bytes, bytes] = {}
"""Dictionaries by ID. An ID is a hash of the contents, so the cache is valid for every database."""


class PresetDictionary:
    """A preset dictionary for the bodies of one kind and side."""

    def __init__(self, sample: bytes) -> None:
        self.body = sample[-(1 << WINDOW_BITS) :]
        self.id = sha256(self.body).digest()[:ID_BYTES]
        _loaded[self.id] = self.body
        self._primed = zlib.compressobj(LEVEL, zlib.DEFLATED, -WINDOW_BITS, MEMORY_LEVEL, zdict=self.body)

    def compress(self, body: bytes) -> bytes:
        compressor = self._primed.copy()
        return MARKER + self.id + compressor.compress(body) + compressor.flush()


def store(tx: Transaction, cipher: Cipher, dictionaries: Iterable[PresetDictionary]) -> None:
    """Store dictionaries. Call this in every transaction that uses them, so that no restore can lose one."""
    bodies = sorted({(dictionary.id.hex(), dictionary.body) for dictionary in dictionaries})
    tx.executemany(
        "INSERT INTO body_dictionary (name, body) VALUES (?,?) ON CONFLICT DO NOTHING",
        [(name, cipher.encrypt(TABLE, name, None, body)) for name, body in bodies],
    )


def expand(tx: Transaction, cipher: Cipher, body: bytes) -> bytes:
    """Return the original of a decrypted body, which may or may not be compressed.

    Raises:
        Fatal: The dictionary is missing from the database or was modified.
    """
    if not body.startswith(MARKER):
        return body
    id_ = body[1 : 1 + ID_BYTES]
    if id_ not in _loaded:
        row = tx.execute("SELECT body FROM body_dictionary WHERE name = ?", (id_.hex(),)).fetchone()
        if row is None:
            raise Fatal(
                "MM-STATE-DAMAGED", _(t"compression dictionary {id_.hex()} in the state database is missing")
            )
        _loaded[id_] = cipher.decrypt(TABLE, id_.hex(), None, row[0])
    return zlib.decompressobj(-WINDOW_BITS, zdict=_loaded[id_]).decompress(body[1 + ID_BYTES :])
