"""Words about several patients, which may name any of them: they lie under the keys of all.

With the first one who is erased nobody can read them any more, in copies of the state either.
"""

from __future__ import annotations

from base64 import b64decode, b64encode
from collections.abc import Iterable
from typing import Any

import msgspec
import orjson
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from medmost.crypto.cipher import Cipher
from medmost.crypto.patient_keys import way_of


class SharedText(msgspec.Struct, frozen=True, array_like=True):
    """It is kept in a body that lies under the state's keys. `ways`: those to the patients' keys."""

    ways: list[str]
    text: str


def seal(cipher: Cipher, patients: Iterable[bytes], words: dict[str, Any]) -> SharedText:
    """Where patients have no keys here, or nobody is concerned, the state's keys alone hold the words."""
    text = orjson.dumps(words)
    steady = sorted({cipher.steady(patient) for patient in patients}) if cipher.people is not None else []
    if cipher.people is None or not steady:
        return SharedText([], text.decode())
    people = cipher.people.keys
    ways = [way_of(person, people.present_life(person)) for person in steady]
    key, nonce = people.common_key(tuple(ways)), cipher.nonce(12)
    assert key is not None  # each of them lives
    return SharedText(ways, b64encode(nonce + AESGCM(key).encrypt(nonce, text, None)).decode())


def read(cipher: Cipher, sealed: SharedText) -> dict[str, Any]:
    """Returns the words; none where one of the patients was erased."""
    if not sealed.ways:
        return dict(orjson.loads(sealed.text))
    key = cipher.people.keys.common_key(tuple(sealed.ways)) if cipher.people is not None else None
    if key is None:
        return {}
    body = b64decode(sealed.text)
    return dict(orjson.loads(AESGCM(key).decrypt(body[:12], body[12:], None)))
