"""Certificates and keys of a signature in the forms in which certification centres and programs give them."""

from __future__ import annotations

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

UNREADABLE: Final = (ValueError, UnsupportedAlgorithm, x509.InvalidVersion)
"""What the library raises for bytes that are no certificate, or none that it knows."""
_READERS: tuple[Callable[[bytes], Sequence[x509.Certificate]], ...] = (
    x509.load_pem_x509_certificates,
    lambda data: [x509.load_der_x509_certificate(data)],
    pkcs7.load_pem_pkcs7_certificates,
    pkcs7.load_der_pkcs7_certificates,
)


def read_certificate(setting: str) -> x509.Certificate:
    """Returns the certificate of a text or a file:
    PEM, a binary .cer, or the owner's one out of a .p7b or a chain.

    Raises Fatal MM-SYS-SIGNER, which names the file and what is wanted there.
    """
    data, place = _content(setting)
    if b"PRIVATE KEY-----" in data and b"BEGIN CERTIFICATE" not in data:
        raise unusable(
            f"{place[0]}: здесь ключ, а нужен сертификат; не переставлены ли key и certificate?",
            f"{place[1]}: this is a key where a certificate is wanted; are key and certificate swapped?",
        )
    if certificates := _certificates(data):
        return _owners(certificates)
    raise unusable(
        f"{place[0]}: здесь нет сертификата; нужен PEM (-----BEGIN CERTIFICATE-----), .cer или .p7b",
        f"{place[1]}: no certificate is there; wanted: PEM (-----BEGIN CERTIFICATE-----), .cer or .p7b",
    )


def read_authorities(file: str) -> str:
    """Returns all certificates of a file as PEM. Raises Fatal MM-SYS-CA, which names the file."""
    try:
        certificates = _certificates(Path(file).read_bytes())
    except OSError:
        certificates = ()
    if not certificates:
        raise Fatal(
            "MM-SYS-CA",
            f"{file}: здесь нет сертификатов удостоверяющего центра; нужен PEM, .cer или .p7b",
            f"{file} holds no certificates of an authority; wanted: PEM, .cer or .p7b",
        )
    return "".join(one.public_bytes(Encoding.PEM).decode() for one in certificates)


def read_key(setting: str) -> bytes:
    """Returns the private key of a text or a file, PEM or binary, as PEM.

    Raises Fatal MM-SYS-SIGNER, which names the file and what is wanted there.
    """
    data, place = _content(setting)
    if b"PRIVATE KEY-----" not in data and b"-----BEGIN" in data:
        raise unusable(
            f"{place[0]}: здесь не ключ; нужен закрытый ключ; не переставлены ли key и certificate?",
            f"{place[1]}: this is no key; a private key is wanted; are key and certificate swapped?",
        )
    armored = data if b"-----BEGIN" in data else _armored(data) or _armored(_from_base64(data))
    if armored is None:
        raise unusable(
            f"{place[0]}: здесь нет закрытого ключа; нужен PEM (-----BEGIN PRIVATE KEY-----) "
            "или PKCS #8; ключ "
            'из контейнера КриптоПро, PFX или токена остаётся там: укажите signer = "command"',
            f"{place[1]}: no private key is there; wanted: "
            "PEM (-----BEGIN PRIVATE KEY-----) or PKCS #8; a key in a "
            'container of CryptoPro, a PFX or a token stays there: write signer = "command"',
        )
    if b"ENCRYPTED" in armored:
        raise unusable(
            f"{place[0]}: ключ закрыт паролем; снимите его: openssl pkey -in ФАЙЛ -out НОВЫЙ",
            f"{place[1]}: the key is locked with a password; take it off: openssl pkey -in FILE -out NEW",
        )
    return armored


def unusable(ru: str, en: str) -> Fatal:
    return Fatal("MM-SYS-SIGNER", f"Электронная подпись: {ru}", f"Electronic signature: {en}")


def _content(setting: str) -> tuple[bytes, tuple[str, str]]:
    """The bytes of a text or a file, and what to call it in Russian and English."""
    if "-----BEGIN" in setting:
        return setting.encode(), ("текст настройки", "the text of the setting")
    try:
        data = Path(setting).read_bytes()
    except OSError as error:
        why = error.strerror or type(error).__name__
        raise unusable(
            f"файл {setting} не читается ({why})", f"the file {setting} cannot be read ({why})"
        ) from None
    if data.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)):
        data = data.decode("utf-16", "replace").encode()
    return data.removeprefix(codecs.BOM_UTF8), (f"файл {setting}", f"the file {setting}")


def _from_base64(data: bytes) -> bytes:
    """What base64 without its first and last line stands for; empty where it is none."""
    try:
        return base64.b64decode(b"".join(data.split()), validate=True)
    except binascii.Error:
        return b""


def _certificates(data: bytes) -> Sequence[x509.Certificate]:
    """All certificates of a file, in whatever form; none for anything else."""
    for form in (data, _from_base64(data)):
        for read in _READERS:
            try:
                if certificates := read(form):
                    return certificates
            except UNREADABLE:
                continue
    return ()


def _owners(certificates: Sequence[x509.Certificate]) -> x509.Certificate:
    """The certificate of a chain that no other one of it was issued by."""
    names = [_names(one) for one in certificates]
    issuers = {issuer for subject, issuer in names if issuer != subject}
    owners = (one for one, (subject, _) in zip(certificates, names, strict=True) if subject not in issuers)
    return next(owners, certificates[0])


def _names(certificate: x509.Certificate) -> tuple[bytes, bytes]:
    """Returns subject and issuer as they are encoded.

    `cryptography` would warn of every name over 64 bytes, which a Russian one of 64 letters always is.
    """
    content = asn1_x509.Certificate.load(certificate.public_bytes(Encoding.DER))["tbs_certificate"]
    return content["subject"].dump(), content["issuer"].dump()


def _armored(data: bytes) -> bytes | None:
    """A binary key as PEM: its first parts tell which of the three forms it has. None for anything else."""
    try:
        first, second = (core.load(part) for part in _parts(data))
        version = first.native if isinstance(first, core.Integer) else None
    except (KeyError, TypeError, ValueError):
        return None
    if isinstance(first, core.Sequence) and isinstance(second, core.OctetString):
        kind = "ENCRYPTED PRIVATE KEY"
    elif version in (0, 1) and isinstance(second, core.Sequence):
        kind = "PRIVATE KEY"
    elif version == 1 and isinstance(second, core.OctetString):
        kind = "EC PRIVATE KEY"
    else:
        return None
    armored: bytes = pem.armor(kind, data)
    return armored


def _parts(data: bytes) -> list[bytes]:
    """The first two parts of a sequence. Raises ValueError for anything else."""
    whole = core.Sequence.load(data, strict=True)
    return [whole[number].dump() for number in (0, 1)]
