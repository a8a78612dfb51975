"""Encryption of free text that concerns several patients and may identify any of them.

The text is encrypted with a key that is derived from the keys of all those patients. Erasing any one of them
makes the text unreadable, including in backups.
"""

from base64 import b64decode, b64encode
from collections.abc import Iterable
from typing import Any

import msgspec
import orjson
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from medmost.crypto.cipher import Cipher
from medmost.crypto.patient_keys import key_path_of


class SharedText(msgspec.Struct, frozen=True, array_like=True):
    """Encrypted free text, stored inside a body that is itself encrypted with the data keys.

    `key_paths` contains the key paths of the patients.
    """

    key_paths: list[str]
    text: str


def encrypt(cipher: Cipher, patients: Iterable[bytes], values: dict[str, Any]) -> SharedText:
    """Encrypt `values` with the combined keys of `patients`.

    If the database has no patient keys or `patients` is empty, the text is protected only by the encryption
    of the enclosing body.
    """
    text = orjson.dumps(values)
    indexes = (
        sorted({cipher.stable_index(patient) for patient in patients})
        if cipher.patient_key_file is not None
        else []
    )
    if cipher.patient_key_file is None or not indexes:
        return SharedText([], text.decode())
    patient_keys = cipher.patient_key_file.keys
    key_paths = [key_path_of(index, patient_keys.current_generation(index)) for index in indexes]
    key = patient_keys.common_key(tuple(key_paths))
    nonce = cipher.nonce(12)
    assert key is not None  # the current generation of each key exists
    return SharedText(key_paths, b64encode(nonce + AESGCM(key).encrypt(nonce, text, None)).decode())


def decrypt(cipher: Cipher, shared: SharedText) -> dict[str, Any]:
    """Return the decrypted values, or an empty dict if one of the patients was erased."""
    if not shared.key_paths:
        return dict(orjson.loads(shared.text))
    key = (
        cipher.patient_key_file.keys.common_key(tuple(shared.key_paths))
        if cipher.patient_key_file is not None
        else None
    )
    if key is None:
        return {}
    body = b64decode(shared.text)
    return dict(orjson.loads(AESGCM(key).decrypt(body[:12], body[12:], None)))
