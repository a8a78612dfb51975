"""Checks who has signed a SOAP message (WS-Security, as ИПС signs).

The body has to be signed by a certificate that the settings trust. Whether the time and the addresses are
signed as well differs between versions of ИПС: what is signed must hold.
"""

from __future__ import annotations

import base64
import hashlib
from collections.abc import Callable, Sequence
from contextlib import suppress
from datetime import datetime, timedelta
from typing import Any, Final

from cryptography import x509
from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec, padding, rsa
from cryptography.hazmat.primitives.asymmetric.utils import encode_dss_signature
from lxml import etree

from medmost.systems.signing import gost
from medmost.systems.signing.signer import RAW_BYTES
from medmost.systems.soap.envelope import Message, text_of

_GOST: Final = "gostr34102012-gostr34112012-256", "gostr34112012-256"
_CPXMLSEC: Final = "urn:ietf:params:xml:ns:cpxmlsec:algorithms:"
_XMLDSIG: Final = "http://www.w3.org/2000/09/xmldsig#"
_MORE: Final = "http://www.w3.org/2001/04/xmldsig-more#"
_EXCLUSIVE: Final = "http://www.w3.org/2001/10/xml-exc-c14n#"
_WSU: Final = "{http://docs.oasis-open.org/wss/2004/01/oasis-200401-wss-wssecurity-utility-1.0.xsd}"
SKEW: Final = timedelta(minutes=5)
"""By how much the caller's clock may differ from ours."""

DIGESTS: Final[dict[str, Callable[[bytes], bytes]]] = {
    f"{_XMLDSIG}sha1": lambda data: hashlib.sha1(data, usedforsecurity=False).digest(),
    "http://www.w3.org/2001/04/xmlenc#sha256": lambda data: hashlib.sha256(data).digest(),
    f"{_MORE}{_GOST[1]}": gost.digest,
    f"{_CPXMLSEC}{_GOST[1]}": gost.digest,
}
HASHES: Final[dict[str, hashes.HashAlgorithm]] = {
    f"{_XMLDSIG}rsa-sha1": hashes.SHA1(),  # noqa: S303  # ИПС has signed so
    f"{_MORE}rsa-sha256": hashes.SHA256(),
    f"{_MORE}ecdsa-sha256": hashes.SHA256(),
}
GOST_SIGNATURES: Final = frozenset((f"{_MORE}{_GOST[0]}", f"{_CPXMLSEC}{_GOST[0]}"))


class NotSigned(ValueError):
    """Says why a message does not count as signed by somebody who may call."""


def check_signature(message: Message, trusted: Sequence[bytes], now: datetime) -> None:
    """Looks whether one of these certificates (DER) has signed the body. Takes up to a second for ГОСТ.

    Raises:
        NotSigned: there is no such signature, or the message has changed or is too old.
    """
    root = message.element.getroottree().getroot()
    signatures = list(root.iterfind(f"{{*}}Header/{{*}}Security/{{{_XMLDSIG}}}Signature"))
    if len(signatures) != 1:
        raise NotSigned("there must be one signature")
    info = signatures[0].find(f"{{{_XMLDSIG}}}SignedInfo")
    if info is None:
        raise NotSigned("the signature says nothing of what is signed")
    covered = [_covered(root, reference) for reference in info.iterfind(f"{{{_XMLDSIG}}}Reference")]
    if message.element.getparent() not in covered:
        raise NotSigned("the body is not signed")
    for stamp in covered:
        if stamp.tag == f"{_WSU}Timestamp":
            _check_time(stamp, now)
    method = info.find(f"{{{_XMLDSIG}}}SignatureMethod")
    algorithm = "" if method is None else method.get("Algorithm", "")
    data = _canonical(info, info.find(f"{{{_XMLDSIG}}}CanonicalizationMethod"))
    value = _bytes(text_of(signatures[0], "SignatureValue"))
    if not any(_is_signed(one, algorithm, data, value) for one in _named(root, trusted)):
        raise NotSigned("no trusted certificate has signed this")


def _named(root: etree._Element, trusted: Sequence[bytes]) -> list[bytes]:
    """The trusted certificates that the message names; all of them where it names none."""
    tokens = [_bytes(one.text or "") for one in root.iterfind("{*}Header/{*}Security/{*}BinarySecurityToken")]
    return [one for one in trusted if one in tokens] if tokens else list(trusted)


def _covered(root: etree._Element, reference: etree._Element) -> etree._Element:
    """Returns the element that a reference is about, if it is as it was signed."""
    name = reference.get("URI", "")
    found = [one for one in root.iter(etree.Element) if name == f"#{one.get(f'{_WSU}Id') or one.get('Id')}"]
    if len(found) != 1:  # two of one name: another one may be read than was signed
        raise NotSigned("a signed element is missing or doubled")
    transforms = list(reference.iterfind(f"{{{_XMLDSIG}}}Transforms/{{{_XMLDSIG}}}Transform"))
    if len(transforms) != 1:
        raise NotSigned("signed elements must be in exclusive canonical form")
    method = reference.find(f"{{{_XMLDSIG}}}DigestMethod")
    digest = DIGESTS.get("" if method is None else method.get("Algorithm", ""))
    if digest is None:
        raise NotSigned("the digest is of an unknown kind")
    if digest(_canonical(found[0], transforms[0])) != _bytes(text_of(reference, "DigestValue")):
        raise NotSigned("the message has changed since it was signed")
    return found[0]


def _canonical(element: etree._Element, method: etree._Element | None) -> bytes:
    if method is None or method.get("Algorithm") != _EXCLUSIVE:
        raise NotSigned("signed elements must be in exclusive canonical form")
    listed = method.find(f"{{{_EXCLUSIVE}}}InclusiveNamespaces")
    prefixes = None if listed is None else listed.get("PrefixList", "").split()
    return bytes(
        etree.tostring(
            element,
            method="c14n",
            exclusive=True,
            with_comments=False,
            inclusive_ns_prefixes=prefixes,
        )
    )


def _check_time(stamp: etree._Element, now: datetime) -> None:
    try:
        created, expires = (datetime.fromisoformat(text_of(stamp, name)) for name in ("Created", "Expires"))
        fresh = created - SKEW <= now <= expires + SKEW
    except (ValueError, TypeError):
        fresh = False
    if not fresh:
        raise NotSigned("the message is too old, or its clock is wrong")


def _is_signed(certificate: bytes, algorithm: str, data: bytes, value: bytes) -> bool:
    if algorithm in GOST_SIGNATURES and len(value) == RAW_BYTES:
        # КриптоПро writes the bytes the other way round than OpenSSL
        return any(gost.is_signed(certificate, data, one) for one in (value, value[::-1]))
    if algorithm not in HASHES:
        return False
    key: Any = x509.load_der_x509_certificate(certificate).public_key()
    with suppress(InvalidSignature, ValueError):
        if isinstance(key, rsa.RSAPublicKey) and "rsa" in algorithm:
            key.verify(value, data, padding.PKCS1v15(), HASHES[algorithm])
            return True
        if isinstance(key, ec.EllipticCurvePublicKey) and "ecdsa" in algorithm:
            half = len(value) // 2
            numbers = int.from_bytes(value[:half]), int.from_bytes(value[half:])
            key.verify(encode_dss_signature(*numbers), data, ec.ECDSA(HASHES[algorithm]))
            return True
    return False


def _bytes(text: str) -> bytes:
    """Reads base64 with line breaks; nothing where it is none."""
    with suppress(ValueError):
        return base64.b64decode("".join(text.split()), validate=True)
    return b""
