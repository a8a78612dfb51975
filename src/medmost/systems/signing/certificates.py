"""Load certificates and private keys in the formats that certificate authorities and tools produce."""

import base64
import binascii
import codecs
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Final

from asn1crypto import core, pem
from asn1crypto import x509 as asn1_x509
from cryptography import x509
from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives.serialization import Encoding, pkcs7

from medmost.domain.errors import Fatal
from medmost.translation import Message
from medmost.translation import gettext as _

CERTIFICATE_ERRORS: Final = (ValueError, UnsupportedAlgorithm, x509.InvalidVersion)
"""The exceptions that `cryptography` raises for an invalid or unsupported certificate."""
_READERS: tuple[Callable[[bytes], Sequence[x509.Certificate]], ...] = (
    x509.load_pem_x509_certificates,
    lambda data: [x509.load_der_x509_certificate(data)],
    pkcs7.load_pem_pkcs7_certificates,
    pkcs7.load_der_pkcs7_certificates,
)


def read_certificate(setting: str) -> x509.Certificate:
    """Load a certificate from PEM text or a file path.

    A file can be PEM, a binary .cer or a .p7b. If it contains a chain, return the leaf certificate.

    Raises:
        Fatal MM-SYS-SIGNER: There is no certificate. The message names the file and the expected formats.
    """
    data, source = _read_source(setting)
    if b"PRIVATE KEY-----" in data and b"BEGIN CERTIFICATE" not in data:
        raise signer_error(
            _(t"{source}: expected a certificate but found a key; are key and certificate swapped?")
        )
    if certificates := _parse_certificates(data):
        return _leaf_certificate(certificates)
    raise signer_error(
        _(t"{source}: no certificate found; expected PEM (-----BEGIN CERTIFICATE-----), .cer or .p7b")
    )


def read_authorities(file: str) -> str:
    """Return all certificates in a file as PEM. Raise Fatal MM-SYS-CA if there are none."""
    try:
        certificates = _parse_certificates(Path(file).read_bytes())
    except OSError:
        certificates = ()
    if not certificates:
        raise Fatal("MM-SYS-CA", _(t"{file} contains no CA certificates; expected PEM, .cer or .p7b"))
    return "".join(certificate.public_bytes(Encoding.PEM).decode() for certificate in certificates)


def read_chain(file: str) -> str:
    """Return the certificates in a file as PEM, with the leaf first, or an empty string if there are none."""
    certificates = _parse_certificates(_read_source(file)[0])
    chain = sorted(certificates, key=lambda certificate: certificate != _leaf_certificate(certificates))
    return "".join(certificate.public_bytes(Encoding.PEM).decode() for certificate in chain)


def read_key(setting: str) -> bytes:
    """Load a private key from PEM text or a file path (PEM or DER), and return it as PEM.

    Raises:
        Fatal MM-SYS-SIGNER: There is no usable key. The message names the file and the expected formats.
    """
    data, source = _read_source(setting)
    if b"PRIVATE KEY-----" not in data and b"-----BEGIN" in data:
        raise signer_error(
            _(t"{source}: expected a private key but found other PEM data; are key and certificate swapped?")
        )
    armored = data if b"-----BEGIN" in data else _key_to_pem(data) or _key_to_pem(_from_base64(data))
    if armored is None:
        raise signer_error(
            _(
                t"{source}: no private key found; expected PEM (-----BEGIN PRIVATE KEY-----) or PKCS #8; to "
                t'use a key in a CryptoPro container, a PFX file or a token, set signer = "command"'
            )
        )
    if b"ENCRYPTED" in armored:
        raise signer_error(
            _(t"{source}: the key is password-protected; decrypt it: openssl pkey -in FILE -out NEW")
        )
    return armored


def signer_error(message: Message) -> Fatal:
    return Fatal("MM-SYS-SIGNER", _(t"Electronic signature: {message}"))


def _read_source(setting: str) -> tuple[bytes, Message]:
    """Return the bytes of inline PEM text or a file, and a label for the source in Russian and English."""
    if "-----BEGIN" in setting:
        return setting.encode(), _("the setting value")
    try:
        data = Path(setting).read_bytes()
    except OSError as error:
        reason = error.strerror or type(error).__name__
        raise signer_error(_(t"the file {setting} cannot be read ({reason})")) from None
    if data.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)):
        data = data.decode("utf-16", "replace").encode()
    return data.removeprefix(codecs.BOM_UTF8), _(t"the file {setting}")


def _from_base64(data: bytes) -> bytes:
    """Decode base64 that has no PEM header and footer. Return empty bytes if it is invalid."""
    try:
        return base64.b64decode(b"".join(data.split()), validate=True)
    except binascii.Error:
        return b""


def _parse_certificates(data: bytes) -> Sequence[x509.Certificate]:
    """Parse all certificates in any supported format. Return an empty sequence if there are none."""
    for candidate in (data, _from_base64(data)):
        for read in _READERS:
            try:
                if certificates := read(candidate):
                    return certificates
            except CERTIFICATE_ERRORS:
                continue
    return ()


def _leaf_certificate(certificates: Sequence[x509.Certificate]) -> x509.Certificate:
    """Return the leaf certificate of a chain, which has not issued any of the other certificates."""
    names = [_subject_and_issuer(certificate) for certificate in certificates]
    issuers = {issuer for subject, issuer in names if issuer != subject}
    leaves = (
        certificate
        for certificate, (subject, __) in zip(certificates, names, strict=True)
        if subject not in issuers
    )
    return next(leaves, certificates[0])


def _subject_and_issuer(certificate: x509.Certificate) -> tuple[bytes, bytes]:
    """Return the DER-encoded subject and issuer.

    This uses `asn1crypto` because `cryptography` warns about names longer than 64 bytes, and a Russian name
    of 64 letters always exceeds that.
    """
    content = asn1_x509.Certificate.load(certificate.public_bytes(Encoding.DER))["tbs_certificate"]
    return content["subject"].dump(), content["issuer"].dump()


def _key_to_pem(data: bytes) -> bytes | None:
    """Convert a DER key to PEM, detecting its format from the first two fields. Return None if unknown."""
    try:
        first, second = (core.load(field) for field in _first_two_fields(data))
        version = first.native if isinstance(first, core.Integer) else None
    except KeyError, TypeError, ValueError:
        return None
    if isinstance(first, core.Sequence) and isinstance(second, core.OctetString):
        label = "ENCRYPTED PRIVATE KEY"
    elif version in (0, 1) and isinstance(second, core.Sequence):
        label = "PRIVATE KEY"
    elif version == 1 and isinstance(second, core.OctetString):
        label = "EC PRIVATE KEY"
    else:
        return None
    armored: bytes = pem.armor(label, data)
    return armored


def _first_two_fields(data: bytes) -> list[bytes]:
    """Return the first two fields of an ASN.1 sequence. Raise ValueError if it is not a sequence."""
    sequence = core.Sequence.load(data, strict=True)
    return [sequence[index].dump() for index in (0, 1)]
