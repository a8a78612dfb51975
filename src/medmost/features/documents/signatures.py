"""Looks at a signature that somebody brings for a document: whose it is, and whether it is over these bytes.

Whether it is mathematically right, and its certificate in force, is for the registry to say:
it knows all authorities.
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
"""The name by which certificates hold a person's СНИЛС."""


def _streebog512(data: bytes) -> bytes:
    from gostcrypto import gosthash  # takes long to load

    return bytes(gosthash.new("streebog512", data=bytearray(data)).digest())


DIGESTS: Final[dict[str, Callable[[bytes], bytes]]] = {
    "1.2.643.7.1.1.2.2": gost.digest,
    "1.2.643.7.1.1.2.3": _streebog512,
    "2.16.840.1.101.3.4.2.1": lambda data: hashlib.sha256(data).digest(),  # stands without the GOST engine
}


def checked_signature(data: bytes, file: bytes, snils: str | None) -> bytes:
    """Returns the signature as DER if it is one person's over this file.

    `snils`: whose; None: an organisation's.

    Raises:
        Refused MM-DOC-SIGNATURE: it is something else; it says what.
    """
    signature = _der(data)
    try:
        content = cms.ContentInfo.load(signature)
        signed = content["content"] if content["content_type"].native == "signed_data" else None
        signers = [] if signed is None else list(signed["signer_infos"])
        certificates = [] if signed is None else [one.chosen for one in signed["certificates"] or ()]
    except (ValueError, TypeError, KeyError):
        signed = None
    if signed is None:
        raise _wrong(
            "это не подпись (нужен CMS, .sig или .p7s)", "this is no signature (wanted: CMS, .sig or .p7s)"
        )
    if signed["encap_content_info"]["content"].native is not None:
        raise _wrong(
            "файл лежит внутри подписи: нужна отсоединённая",
            "the file is inside of it: a detached one is needed",
        )
    if len(signers) != 1:
        raise _wrong(
            f"подписавших {len(signers)}, а нужен один", f"{len(signers)} have signed where one is needed"
        )
    certificate = next((one for one in certificates if _is_of(one, signers[0])), None)
    if certificate is None:
        raise _wrong("в ней нет сертификата подписавшего", "the signer's certificate is not in it")
    if snils is not None:
        _check_person(certificate, snils)
    _check_digest(signers[0], file)
    return signature


def _der(data: bytes) -> bytes:
    """A signature in any of the forms in which programs save it."""
    if pem.detect(data):
        return bytes(pem.unarmor(data)[2])
    try:
        return base64.b64decode(b"".join(data.split()), validate=True)
    except binascii.Error:
        return data


def _is_of(certificate: Any, signer: Any) -> bool:
    sid = signer["sid"]
    if sid.name == "issuer_and_serial_number":
        named = sid.chosen
        same = named["serial_number"].native == certificate.serial_number
        return bool(same and named["issuer"].dump() == certificate.issuer.dump())
    return bool(sid.native == certificate.key_identifier)


def _check_person(certificate: Any, snils: str) -> None:
    """The certificate names the doctor who answers for the document."""
    names = certificate.subject.native
    found = re.sub(r"\D", "", str(names.get(SNILS) or ""))
    if not found:
        raise _wrong(
            "в сертификате нет СНИЛС: нужна личная подпись врача",
            "the certificate has no SNILS: the doctor's own is needed",
        )
    if found != re.sub(r"\D", "", snils):
        raise _wrong(
            "подписал не тот врач, который указан в документе",
            "another doctor has signed than the document names",
        )


def _check_digest(signer: Any, file: bytes) -> None:
    algorithm = signer["digest_algorithm"]["algorithm"].dotted
    if algorithm not in DIGESTS:
        raise _wrong(f"неизвестный хэш {algorithm}", f"unknown digest {algorithm}")
    attributes = {one["type"].native: one["values"].native for one in signer["signed_attrs"] or ()}
    if attributes.get("message_digest") != [DIGESTS[algorithm](file)]:
        raise _wrong(
            "она не от этого файла: скачайте его заново и подпишите",
            "it is not over this file: fetch it again and sign it",
        )


def _wrong(ru: str, en: str) -> Refused:
    return Refused(
        "MM-DOC-SIGNATURE",
        f"Подпись не принята: {ru}",
        f"the signature is not taken: {en}",
        reason=ru,
    )
