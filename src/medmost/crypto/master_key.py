"""The master key, which is stored outside the database and encrypts its data keys.

The key is either loaded into this process or held by a key service.
"""

import os
from abc import ABC, abstractmethod
from typing import Final, Protocol

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from medmost.crypto.kdf import derive
from medmost.domain.errors import Transient
from medmost.translation import Message
from medmost.translation import gettext as _

CACHE_SIZE: Final = 8


class MasterKey(Protocol):
    """A key that encrypts the data keys. `name` identifies the key without revealing anything about it."""

    @property
    def name(self) -> str: ...

    def encrypt(self, plaintext: bytes) -> bytes: ...

    def decrypt(self, ciphertext: bytes) -> bytes:
        """Return the decrypted data.

        Raises:
            ValueError: The data was not encrypted with this key.
        """


class LocalKey:
    """A 32-byte master key in this process's memory, read from a file, a variable or a command's output."""

    def __init__(self, secret: bytes) -> None:
        self.name = derive(secret, "outside name")[:8].hex()
        self._aead = AESGCM(derive(secret, "outside"))

    def encrypt(self, plaintext: bytes) -> bytes:
        nonce = os.urandom(12)
        return nonce + self._aead.encrypt(nonce, plaintext, self.name.encode())

    def decrypt(self, ciphertext: bytes) -> bytes:
        try:
            return self._aead.decrypt(ciphertext[:12], ciphertext[12:], self.name.encode())
        except InvalidTag as error:
            raise ValueError("encrypted with another key, or damaged") from error


class ServiceKey(ABC):
    """A master key that never leaves its key service (see `crypto.vault` and `crypto.pkcs11`).

    The most recent results are cached, so the service is needed only at startup and during a key rotation.
    """

    def __init__(self, identity: str) -> None:
        self.name = derive(identity.encode(), "outside name")[:8].hex()
        self._cache: dict[bytes, bytes] = {}

    def encrypt(self, plaintext: bytes) -> bytes:
        """Encrypt data in the key service.

        Raises:
            KeyUnavailable: The service is unreachable or denies the request.
        """
        return self._add_to_cache(self._encrypt_remotely(plaintext), plaintext)[0]

    def decrypt(self, ciphertext: bytes) -> bytes:
        """Decrypt data, using the cache if possible.

        Raises:
            KeyUnavailable: The service is unreachable or denies the request.
            ValueError: The data was not encrypted with this key.
        """
        cached = self._cache.get(ciphertext)
        return (
            self._add_to_cache(ciphertext, self._decrypt_remotely(ciphertext))[1]
            if cached is None
            else cached
        )

    def _add_to_cache(self, ciphertext: bytes, plaintext: bytes) -> tuple[bytes, bytes]:
        self._cache[ciphertext] = plaintext
        if len(self._cache) > CACHE_SIZE:
            del self._cache[next(iter(self._cache))]
        return ciphertext, plaintext

    @abstractmethod
    def _encrypt_remotely(self, plaintext: bytes) -> bytes: ...

    @abstractmethod
    def _decrypt_remotely(self, ciphertext: bytes) -> bytes: ...


class KeyUnavailable(Transient):
    """The key service is unreachable, or it denies access to the key until an operator intervenes."""


def unavailable_error(message: Message) -> KeyUnavailable:
    return KeyUnavailable("MM-KEY-AWAY", _(t"the key service is not responding: {message}"))


def service_denied(message: Message) -> KeyUnavailable:
    return KeyUnavailable("MM-KEY-DENIED", _(t"the key service rejected the request: {message}"))
