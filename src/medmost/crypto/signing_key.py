"""The key that signs journal checkpoints, so that third parties can verify them with the public key."""

from typing import Final, Protocol

from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric.ec import (
    ECDSA,
    EllipticCurvePrivateKey,
    EllipticCurvePublicKey,
)
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey, Ed25519PublicKey
from cryptography.hazmat.primitives.serialization import (
    Encoding,
    PublicFormat,
    load_pem_private_key,
    load_pem_public_key,
)

PublicKey = Ed25519PublicKey | EllipticCurvePublicKey
_ECDSA: Final = ECDSA(hashes.SHA256())


class SigningKey(Protocol):
    """A key that signs with Ed25519, or with ECDSA and SHA-256."""

    def public(self) -> PublicKey:
        """Return the public key."""

    def sign(self, body: bytes) -> bytes: ...


class LocalSigningKey:
    """A private key in this process's memory."""

    def __init__(self, pem: str) -> None:
        """Load a PEM private key.

        Raises:
            ValueError: The key is invalid, of an unsupported type, or protected by a password.
        """
        try:
            key = load_pem_private_key(pem.encode(), None)
        except TypeError as error:
            raise ValueError("protected by a password") from error
        if not isinstance(key, Ed25519PrivateKey | EllipticCurvePrivateKey):
            raise ValueError("neither Ed25519 nor ECDSA")
        self._key = key

    def public(self) -> PublicKey:
        return self._key.public_key()

    def sign(self, body: bytes) -> bytes:
        if isinstance(self._key, Ed25519PrivateKey):
            return self._key.sign(body)
        return self._key.sign(body, _ECDSA)


def read_public(pem: bytes) -> PublicKey:
    """Load a PEM public key.

    Raises:
        ValueError: The key is invalid, or is neither an Ed25519 nor an ECDSA key.
    """
    key = load_pem_public_key(pem)
    if not isinstance(key, Ed25519PublicKey | EllipticCurvePublicKey):
        raise ValueError("neither Ed25519 nor ECDSA")
    return key


def as_pem(key: PublicKey) -> str:
    return key.public_bytes(Encoding.PEM, PublicFormat.SubjectPublicKeyInfo).decode()


def is_signed(key: PublicKey, body: bytes, signature: bytes) -> bool:
    try:
        if isinstance(key, Ed25519PublicKey):
            key.verify(signature, body)
        else:
            key.verify(signature, body, _ECDSA)
    except InvalidSignature:
        return False
    return True
