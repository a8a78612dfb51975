"""GOST R 34.11-2012 and GOST R 34.10-2012 without OpenSSL, whose engine for them is not everywhere.

Only for what is public: certificates and other people's signatures. Nothing is signed here.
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
    "1.2.643.2.2.35.1": "B",  # the same curves by the names that CryptoPro gave them
    "1.2.643.2.2.35.2": "C",
    "1.2.643.2.2.35.3": "D",
    "1.2.643.2.2.36.0": "B",
    "1.2.643.2.2.36.1": "D",
}
_HALF = 32


class _Names(core.SequenceOf):  # type: ignore[misc]  # asn1crypto is untyped
    _child_spec = core.ObjectIdentifier


class _Algorithm(core.Sequence):  # type: ignore[misc]  # asn1crypto is untyped
    _fields: ClassVar = [("algorithm", core.ObjectIdentifier), ("parameters", _Names)]


class _PublicKey(core.Sequence):  # type: ignore[misc]  # asn1crypto is untyped
    _fields: ClassVar = [("algorithm", _Algorithm), ("key", core.OctetBitString)]


def digest(data: bytes) -> bytes:
    """Returns the 32 bytes of GOST R 34.11-2012."""
    from gostcrypto import gosthash  # takes long to load

    return bytes(gosthash.new("streebog256", data=bytearray(data)).digest())


def is_signed(certificate: bytes, data: bytes, signature: bytes) -> bool:
    """Tells whether the bare signature over `data` was made with the key of a DER certificate.

    Takes a third of a second: call it in a thread.
    """
    from gostcrypto import gostsignature  # takes long to load

    try:
        key = _PublicKey.load(
            Certificate.load(certificate)["tbs_certificate"]["subject_public_key_info"].dump()
        )
        curve = _CURVES[key["algorithm"]["parameters"][0].dotted]
        point = core.OctetString.load(bytes(key["key"])).native
    except (KeyError, IndexError, ValueError):  # a key of another kind
        return False
    name = f"id-tc26-gost-3410-2012-256-paramSet{curve}"
    check = gostsignature.new(gostsignature.MODE_256, gostsignature.CURVES_R_1323565_1_024_2019[name])
    # Certificates and OpenSSL write numbers from their last byte on, and the second half of a signature
    # first.
    public = point[:_HALF][::-1] + point[_HALF:][::-1]
    halves = signature[_HALF:] + signature[:_HALF]
    return bool(check.verify(bytearray(public), bytearray(digest(data)[::-1]), bytearray(halves)))
