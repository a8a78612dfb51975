"""GOST R 34.11-2012 hashing and GOST R 34.10-2012 signature verification.

The work is done by Libgcrypt. If it is not installed, the pure Python `gostcrypto` is the fallback; it hashes
only about 100 kB per second, so `medmost check` reports its use. This module handles only public data and
never signs.
"""

from typing import ClassVar

from asn1crypto import core
from asn1crypto.x509 import Certificate

from medmost.systems.signing import gcrypt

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
_GCRYPT_CURVES = {
    "A": "GOST2012-256-A",
    "B": "GOST2001-CryptoPro-A",
    "C": "GOST2001-CryptoPro-B",
    "D": "GOST2001-CryptoPro-C",
}
_COORDINATE_BYTES = 32


class _OidList(core.SequenceOf):  # type: ignore[misc]  # asn1crypto is untyped
    _child_spec = core.ObjectIdentifier


class _Algorithm(core.Sequence):  # type: ignore[misc]  # asn1crypto is untyped
    _fields: ClassVar = [("algorithm", core.ObjectIdentifier), ("parameters", _OidList)]


class _PublicKey(core.Sequence):  # type: ignore[misc]  # asn1crypto is untyped
    _fields: ClassVar = [("algorithm", _Algorithm), ("key", core.OctetBitString)]


def is_native() -> bool:
    """Return whether a native library does the work."""
    return gcrypt.load() is not None


def digest(data: bytes, bits: int = 256) -> bytes:
    """Return the GOST R 34.11-2012 digest of 256 or 512 bits."""
    if (library := gcrypt.load()) is not None:
        return library.digest(data, bits)
    from gostcrypto import gosthash  # slow to import

    return bytes(gosthash.new(f"streebog{bits}", data=bytearray(data)).digest())


def is_signed(certificate: bytes, data: bytes, signature: bytes) -> bool:
    """Return whether a raw signature of `data` was made with the key of a DER certificate.

    The fallback takes about a third of a second, so call this in a thread.
    """
    try:
        key = _PublicKey.load(
            Certificate.load(certificate)["tbs_certificate"]["subject_public_key_info"].dump()
        )
        curve = _CURVES[key["algorithm"]["parameters"][0].dotted]
        point = core.OctetString.load(bytes(key["key"])).native
    except KeyError, IndexError, ValueError:  # not a supported GOST key
        return False
    size = _COORDINATE_BYTES
    if len(signature) != 2 * size or len(point) != 2 * size:
        return False
    # Certificates and digests use little-endian numbers, and a signature has s before r.
    public_key = point[:size][::-1] + point[size:][::-1]
    hashed = digest(data)[::-1]
    r = signature[size:]
    s = signature[:size]
    if (library := gcrypt.load()) is not None:
        return library.verify(_GCRYPT_CURVES[curve], public_key, hashed, r, s)
    from gostcrypto import gostsignature  # slow to import

    parameters = gostsignature.CURVES_R_1323565_1_024_2019[f"id-tc26-gost-3410-2012-256-paramSet{curve}"]
    verifier = gostsignature.new(gostsignature.MODE_256, parameters)
    return bool(verifier.verify(bytearray(public_key), bytearray(hashed), bytearray(r + s)))
