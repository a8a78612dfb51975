"""Validate a submitted document signature: the signer, the certificate's validity period and the digest.

Verifying the signature value and the certificate chain is left to РЭМД, which knows all certificate
authorities. Hashing a large file takes time, so run these checks in a thread and outside any transaction.
"""

import base64
import binascii
import hashlib
import re
from collections.abc import Callable
from datetime import datetime
from functools import partial
from typing import Any, Final

import msgspec
from asn1crypto import cms, pem

from medmost.domain.errors import Refused
from medmost.systems.signing import gost
from medmost.translation import Message
from medmost.translation import gettext as _

SNILS: Final = "1.2.643.100.3"
"""The OID of the certificate attribute that contains a person's СНИЛС."""
_MAX_CLOCK_SKEW_SECONDS: Final = 300
_SHA256: Final = "2.16.840.1.101.3.4.2.1"  # for simulators without the GOST engine
DIGESTS: Final[dict[str, Callable[[bytes], bytes]]] = {
    "1.2.643.7.1.1.2.2": gost.digest,
    "1.2.643.7.1.1.2.3": partial(gost.digest, bits=512),
    _SHA256: lambda data: hashlib.sha256(data).digest(),
}


class Signature(msgspec.Struct, frozen=True):
    """A detached CMS signature (DER) with the validity period of its certificate."""

    der: bytes
    valid_from: datetime
    valid_until: datetime

    def check_valid_at(self, timestamp: float) -> None:
        """Raise Refused MM-DOC-SIGNATURE unless the certificate is valid at this time (UTC seconds)."""
        if (
            not self.valid_from.timestamp() - _MAX_CLOCK_SKEW_SECONDS
            <= timestamp
            <= self.valid_until.timestamp()
        ):
            raise invalid_signature(
                _(t"the certificate is valid from {self.valid_from:%Y-%m-%d} to {self.valid_until:%Y-%m-%d}")
            )

    def is_newer_than(self, created: datetime) -> bool:
        """Return whether the certificate was issued after this document date, which has no seconds."""
        return created < self.valid_from.replace(second=0, microsecond=0)


def validate_signature(data: bytes, file: bytes, snils: str | None, *, gost_only: bool = False) -> Signature:
    """Validate a detached signature of `file` by a single signer.

    Args:
        snils: The СНИЛС of the required signer, or None for an organization's signature.
        gost_only: Reject other algorithms than GOST, as РЭМД does.

    Raises:
        Refused MM-DOC-SIGNATURE: The signature is invalid. The message gives the reason.
    """
    try:
        return _check(data, file, snils, gost_only=gost_only)
    except ValueError, TypeError, KeyError:  # ASN.1 is parsed lazily, so any access can fail
        raise invalid_signature(_("the signature file is damaged")) from None


def _check(data: bytes, file: bytes, snils: str | None, *, gost_only: bool) -> Signature:
    signature = _to_der(data)
    try:
        content = cms.ContentInfo.load(signature)
        signed = content["content"] if content["content_type"].native == "signed_data" else None
        signers = [] if signed is None else list(signed["signer_infos"])
        certificates = [] if signed is None else [item.chosen for item in signed["certificates"] or ()]
    except ValueError, TypeError, KeyError:
        signed = None
    if signed is None:
        raise invalid_signature(_("the file is not a signature (expected CMS, .sig or .p7s)"))
    if signed["encap_content_info"]["content"].native is not None:
        raise invalid_signature(_("it embeds the file; a detached signature is required"))
    if len(signers) != 1:
        raise invalid_signature(_(t"expected one signer, found {len(signers)}"))
    certificate = next((item for item in certificates if _belongs_to_signer(item, signers[0])), None)
    if certificate is None:
        raise invalid_signature(_("it does not include the signer's certificate"))
    if snils is not None:
        _check_doctor(certificate, snils)
    _check_digest(signers[0], file, gost_only=gost_only)
    return Signature(signature, certificate.not_valid_before, certificate.not_valid_after)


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
        raise invalid_signature(
            _("the certificate has no SNILS; the doctor's personal certificate is required")
        )
    if certificate_snils != re.sub(r"\D", "", snils):
        raise invalid_signature(_("the signer is not the doctor named in the document"))


def _check_digest(signer: Any, file: bytes, *, gost_only: bool) -> None:
    algorithm = signer["digest_algorithm"]["algorithm"].dotted
    if algorithm not in DIGESTS:
        raise invalid_signature(_(t"unknown digest {algorithm}"))
    if gost_only and algorithm == _SHA256:
        raise invalid_signature(_("a GOST R 34.10-2012 signature is required"))
    attributes = {
        attribute["type"].native: attribute["values"].native for attribute in signer["signed_attrs"] or ()
    }
    if attributes.get("message_digest") != [DIGESTS[algorithm](file)]:
        raise invalid_signature(_("it does not match this file; download the file again and sign it"))


def signing_time(signature: bytes) -> datetime | None:
    """Return the signing-time attribute of a validated signature (DER), or None if it has none."""
    (signer,) = cms.ContentInfo.load(signature)["content"]["signer_infos"]
    times = (item["values"] for item in signer["signed_attrs"] if item["type"].native == "signing_time")
    return next((time.native for values in times for time in values), None)


def invalid_signature(message: Message) -> Refused:
    return Refused("MM-DOC-SIGNATURE", _(t"signature rejected: {message}"), reason=message.ru)
