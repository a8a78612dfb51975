"""GOST R 34.11-2012 hashing and GOST R 34.10-2012 signature verification without OpenSSL.

The OpenSSL GOST engine is not available everywhere. This module handles only public data, such as
certificates and third-party signatures, and never signs.
"""

from __future__ import annotations

from typing import ClassVar

from asn1crypto import core
from asn1crypto.x509 import Certificate

_CURVES = {
    "1.2.643.7.1.2.1.1.1": "A",
    "1.2.643.7.1.2.1.1.2": "B",
    "1.2.643.7.1.2.1.1.3": "C",
    "1.2.643.7.1.2.1.1.4": "D",
    "1.2.643.2.2.35.1": "B",  # CryptoPro's OIDs for the same curves
    "1.2.643.2.2.35.2": "C",
    "1.2.643.2.2.35.3": "D",
    "1.2.643.2.2.36.0": "B",
    "1.2.643.2.2.36.1": "D",
}
_COORDINATE_BYTES = 32


class _OidList(core.SequenceOf):  # type: ignore[misc]  # asn1crypto is untyped
    _child_spec = core.ObjectIdentifier


class _Algorithm(core.Sequence):  # type: ignore[misc]  # asn1crypto is untyped
    _fields: ClassVar = [("algorithm", core.ObjectIdentifier), ("parameters", _OidList)]


class _PublicKey(core.Sequence):  # type: ignore[misc]  # asn1crypto is untyped
    _fields: ClassVar = [("algorithm", _Algorithm), ("key", core.OctetBitString)]


def digest(data: bytes) -> bytes:
    """Return the 32-byte GOST R 34.11-2012 digest."""
    from gostcrypto import gosthash  # slow to import

    return bytes(gosthash.new("streebog256", data=bytearray(data)).digest())


def is_signed(certificate: bytes, data: bytes, signature: bytes) -> bool:
    """Return whether a raw signature of `data` was made with the key of a DER certificate.

    This takes about a third of a second, so call it in a thread.
    """
    from gostcrypto import gostsignature  # slow to import

    try:
        key = _PublicKey.load(
            Certificate.load(certificate)["tbs_certificate"]["subject_public_key_info"].dump()
        )
        curve = _CURVES[key["algorithm"]["parameters"][0].dotted]
        point = core.OctetString.load(bytes(key["key"])).native
    except (KeyError, IndexError, ValueError):  # not a supported GOST key
        return False
    curve_name = f"id-tc26-gost-3410-2012-256-paramSet{curve}"
    verifier = gostsignature.new(
        gostsignature.MODE_256, gostsignature.CURVES_R_1323565_1_024_2019[curve_name]
    )
    # Certificates and OpenSSL use little-endian numbers and swap the two halves of a signature.
    public_key = point[:_COORDINATE_BYTES][::-1] + point[_COORDINATE_BYTES:][::-1]
    swapped = signature[_COORDINATE_BYTES:] + signature[:_COORDINATE_BYTES]
    return bool(verifier.verify(bytearray(public_key), bytearray(digest(data)[::-1]), bytearray(swapped)))
