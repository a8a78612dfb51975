"""Key derivation with HKDF. A derived key reveals neither the secret nor the keys for other purposes."""

from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.kdf.hkdf import HKDF


def derive(secret: bytes, purpose: str) -> bytes:
    """Derive the 32-byte key for `purpose` from `secret`."""
    return HKDF(hashes.SHA256(), 32, None, f"medmost {purpose}".encode()).derive(secret)
