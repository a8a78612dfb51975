"""The key that lies outside the state and opens the data keys in it: known here, or kept by a service."""

from __future__ import annotations

import os
from abc import ABC, abstractmethod
from typing import Final, Protocol

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from medmost.crypto.kdf import derive
from medmost.domain.errors import Transient

REMEMBERED: Final = 8


class OutsideKey(Protocol):
    """Seals the data keys of a state. `name` tells keys apart and gives nothing away."""

    @property
    def name(self) -> str: ...

    def seal(self, body: bytes) -> bytes: ...

    def open(self, sealed: bytes) -> bytes:
        """Returns what was sealed. Raises ValueError for what this key did not seal."""


class LocalKey:
    """32 bytes that this process knows: out of a file, a variable or the answer of a command."""

    def __init__(self, secret: bytes) -> None:
        self.name = derive(secret, "outside name")[:8].hex()
        self._aead = AESGCM(derive(secret, "outside"))

    def seal(self, body: bytes) -> bytes:
        nonce = os.urandom(12)
        return nonce + self._aead.encrypt(nonce, body, self.name.encode())

    def open(self, sealed: bytes) -> bytes:
        try:
            return self._aead.decrypt(sealed[:12], sealed[12:], self.name.encode())
        except InvalidTag as error:
            raise ValueError("sealed by another key, or damaged") from error


class ServiceKey(ABC):
    """A key that never leaves its service (`store.vault_key`, `store.token_key`).

    What was sealed or opened last is remembered,
    so that the service is needed at the start and when keys change only.
    """

    def __init__(self, identity: str) -> None:
        self.name = derive(identity.encode(), "outside name")[:8].hex()
        self._bodies: dict[bytes, bytes] = {}

    def seal(self, body: bytes) -> bytes:
        """Raises KeyUnavailable."""
        return self._remember(self._ask_to_seal(body), body)[0]

    def open(self, sealed: bytes) -> bytes:
        """Raises KeyUnavailable, and ValueError for what this key did not seal."""
        known = self._bodies.get(sealed)
        return self._remember(sealed, self._ask_to_open(sealed))[1] if known is None else known

    def _remember(self, sealed: bytes, body: bytes) -> tuple[bytes, bytes]:
        self._bodies[sealed] = body
        if len(self._bodies) > REMEMBERED:
            del self._bodies[next(iter(self._bodies))]
        return sealed, body

    @abstractmethod
    def _ask_to_seal(self, body: bytes) -> bytes: ...

    @abstractmethod
    def _ask_to_open(self, sealed: bytes) -> bytes: ...


class KeyUnavailable(Transient):
    """The service does not give the use of its key: it is away, or a person has to mend something there."""


def away(ru: str, en: str) -> KeyUnavailable:
    return KeyUnavailable(
        "MM-KEY-AWAY", f"Служба ключей не отвечает: {ru}", f"the key service does not answer: {en}"
    )


def denied(ru: str, en: str) -> KeyUnavailable:
    return KeyUnavailable("MM-KEY-DENIED", f"Служба ключей отказала: {ru}", f"the key service refuses: {en}")
