"""Keys out of a secret: one for each purpose, none of which leads to another or back."""

from __future__ import annotations

from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.kdf.hkdf import HKDF


def derive(secret: bytes, purpose: str) -> bytes:
    """Returns the 32 bytes that belong to this purpose."""
    return HKDF(hashes.SHA256(), 32, None, f"medmost {purpose}".encode()).derive(secret)
