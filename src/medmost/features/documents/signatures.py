"""Validate a submitted document signature: check the signer's identity and the file digest.

Cryptographic verification and certificate validation are left to РЭМД, which knows all certificate
authorities.
"""

from __future__ import annotations

import base64
import binascii
import hashlib
import re
from collections.abc import Callable
from typing import Any, Final

from asn1crypto import cms, pem

from medmost.domain.errors import Refused
from medmost.systems.signing import gost

SNILS: Final = "1.2.643.100.3"
"""The OID of the certificate attribute that contains a person's СНИЛС."""


def _streebog512(data: bytes) -> bytes:
    from gostcrypto import gosthash  # slow to import

    return bytes(gosthash.new("streebog512", data=bytearray(data)).digest())


DIGESTS: Final[dict[str, Callable[[bytes], bytes]]] = {
    "1.2.643.7.1.1.2.2": gost.digest,
    "1.2.643.7.1.1.2.3": _streebog512,
    "2.16.840.1.101.3.4.2.1": lambda data: hashlib.sha256(
        data
    ).digest(),  # simulators without the GOST engine
}


def checked_signature(data: bytes, file: bytes, snils: str | None) -> bytes:
    """Validate a detached signature of `file` by a single signer, and return it as DER.

    Args:
        snils: The СНИЛС of the required signer, or None for an organization's signature.

    Raises:
        Refused MM-DOC-SIGNATURE: The signature is invalid. The message gives the reason.
    """
    signature = _to_der(data)
    try:
        content = cms.ContentInfo.load(signature)
        signed = content["content"] if content["content_type"].native == "signed_data" else None
        signers = [] if signed is None else list(signed["signer_infos"])
        certificates = [] if signed is None else [item.chosen for item in signed["certificates"] or ()]
    except (ValueError, TypeError, KeyError):
        signed = None
    if signed is None:
        raise _invalid_signature(
            "это не подпись (нужен CMS, .sig или .p7s)",
            "the file is not a signature (expected CMS, .sig or .p7s)",
        )
    if signed["encap_content_info"]["content"].native is not None:
        raise _invalid_signature(
            "файл лежит внутри подписи: нужна отсоединённая",
            "it embeds the file; a detached signature is required",
        )
    if len(signers) != 1:
        raise _invalid_signature(
            f"подписавших {len(signers)}, а нужен один", f"expected one signer, found {len(signers)}"
        )
    certificate = next((item for item in certificates if _belongs_to_signer(item, signers[0])), None)
    if certificate is None:
        raise _invalid_signature(
            "в ней нет сертификата подписавшего", "it does not include the signer's certificate"
        )
    if snils is not None:
        _check_doctor(certificate, snils)
    _check_digest(signers[0], file)
    return signature


def _to_der(data: bytes) -> bytes:
    """Convert a signature in PEM, base64 or DER encoding to DER."""
    if pem.detect(data):
        return bytes(pem.unarmor(data)[2])
    try:
        return base64.b64decode(b"".join(data.split()), validate=True)
    except binascii.Error:
        return data


def _belongs_to_signer(certificate: Any, signer: Any) -> bool:
    sid = signer["sid"]
    if sid.name == "issuer_and_serial_number":
        identifier = sid.chosen
        same_serial = identifier["serial_number"].native == certificate.serial_number
        return bool(same_serial and identifier["issuer"].dump() == certificate.issuer.dump())
    return bool(sid.native == certificate.key_identifier)


def _check_doctor(certificate: Any, snils: str) -> None:
    """Verify that the certificate belongs to the doctor who is responsible for the document."""
    subject = certificate.subject.native
    certificate_snils = re.sub(r"\D", "", str(subject.get(SNILS) or ""))
    if not certificate_snils:
        raise _invalid_signature(
            "в сертификате нет СНИЛС: нужна личная подпись врача",
            "the certificate has no SNILS; the doctor's personal certificate is required",
        )
    if certificate_snils != re.sub(r"\D", "", snils):
        raise _invalid_signature(
            "подписал не тот врач, который указан в документе",
            "the signer is not the doctor named in the document",
        )


def _check_digest(signer: Any, file: bytes) -> None:
    algorithm = signer["digest_algorithm"]["algorithm"].dotted
    if algorithm not in DIGESTS:
        raise _invalid_signature(f"неизвестный хэш {algorithm}", f"unknown digest {algorithm}")
    attributes = {
        attribute["type"].native: attribute["values"].native for attribute in signer["signed_attrs"] or ()
    }
    if attributes.get("message_digest") != [DIGESTS[algorithm](file)]:
        raise _invalid_signature(
            "она не от этого файла: скачайте его заново и подпишите",
            "it does not match this file; download the file again and sign it",
        )


def _invalid_signature(ru: str, en: str) -> Refused:
    return Refused(
        "MM-DOC-SIGNATURE",
        f"Подпись не принята: {ru}",
        f"signature rejected: {en}",
        reason=ru,
    )
