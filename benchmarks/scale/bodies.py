"""Let medmost read the bodies of copied rows.

A ciphertext is bound to its row, and encrypting millions of bodies would take longer than the check. A copy
therefore retains the ciphertext of its original, whose plaintext was recorded when medmost wrote it.
"""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from unittest.mock import patch

from msgspec import msgpack

from medmost.crypto.cipher import Cipher

PREFIX_BYTES = 24
"""This much of a ciphertext identifies it, because it includes the random nonce."""


@contextmanager
def recording(path: Path) -> Iterator[None]:
    """Save the plaintext of each body that is encrypted in the block."""
    plaintexts = {}
    original = Cipher.encrypt

    def encrypt(cipher: Cipher, table: str, row: object, patient: bytes | None, body: bytes) -> bytes:
        blob = original(cipher, table, row, patient, body)
        plaintexts[blob[:PREFIX_BYTES]] = body
        return blob

    with patch.object(Cipher, "encrypt", encrypt):
        yield
    path.write_bytes(msgpack.encode(plaintexts))


@contextmanager
def replaying(path: Path, on_read: Callable[[], None]) -> Iterator[None]:
    """Return the saved plaintext for a recorded ciphertext, in whichever row it is."""
    plaintexts = msgpack.decode(path.read_bytes(), type=dict[bytes, bytes])
    original = Cipher.decrypt

    def decrypt(cipher: Cipher, table: str, row: object, patient: bytes | None, blob: bytes) -> bytes:
        on_read()
        return plaintexts.get(blob[:PREFIX_BYTES]) or original(cipher, table, row, patient, blob)

    with patch.object(Cipher, "decrypt", decrypt):
        yield
