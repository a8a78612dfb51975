"""Verify the WS-Security signature of a SOAP message from ИПС.

The body must be signed with a certificate that the settings trust. Only some versions of ИПС also sign the
timestamp and the addresses, so these are optional, but every signed element must be valid.
"""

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
from medmost.systems.soap.envelope import SoapMessage, text_of

_GOST: Final = "gostr34102012-gostr34112012-256", "gostr34112012-256"
_CPXMLSEC: Final = "urn:ietf:params:xml:ns:cpxmlsec:algorithms:"
_XMLDSIG: Final = "http://www.w3.org/2000/09/xmldsig#"
_XMLDSIG_MORE: Final = "http://www.w3.org/2001/04/xmldsig-more#"
_EXCLUSIVE: Final = "http://www.w3.org/2001/10/xml-exc-c14n#"
_WSU: Final = "{http://docs.oasis-open.org/wss/2004/01/oasis-200401-wss-wssecurity-utility-1.0.xsd}"
MAX_CLOCK_SKEW: Final = timedelta(minutes=5)
"""The maximum allowed clock skew between the caller and this server."""

DIGESTS: Final[dict[str, Callable[[bytes], bytes]]] = {
    f"{_XMLDSIG}sha1": lambda data: hashlib.sha1(data, usedforsecurity=False).digest(),
    "http://www.w3.org/2001/04/xmlenc#sha256": lambda data: hashlib.sha256(data).digest(),
    f"{_XMLDSIG_MORE}{_GOST[1]}": gost.digest,
    f"{_CPXMLSEC}{_GOST[1]}": gost.digest,
}
HASHES: Final[dict[str, hashes.HashAlgorithm]] = {
    f"{_XMLDSIG}rsa-sha1": hashes.SHA1(),  # noqa: S303  # ИПС has used this algorithm
    f"{_XMLDSIG_MORE}rsa-sha256": hashes.SHA256(),
    f"{_XMLDSIG_MORE}ecdsa-sha256": hashes.SHA256(),
}
GOST_SIGNATURES: Final = frozenset((f"{_XMLDSIG_MORE}{_GOST[0]}", f"{_CPXMLSEC}{_GOST[0]}"))


class SignatureError(ValueError):
    """The message has no valid signature from a trusted caller. The error text gives the reason."""


def check_signature(message: SoapMessage, trusted: Sequence[bytes], now: datetime) -> None:
    """Verify that one of the trusted certificates (DER) signed the body.

    Verifying a GOST signature takes up to a second.

    Raises:
        NotSigned: There is no such signature, or the message was modified or has expired.
    """
    root = message.element.getroottree().getroot()
    signatures = list(root.iterfind(f"{{*}}Header/{{*}}Security/{{{_XMLDSIG}}}Signature"))
    if len(signatures) != 1:
        raise SignatureError("the message must have exactly one signature")
    signed_info = signatures[0].find(f"{{{_XMLDSIG}}}SignedInfo")
    if signed_info is None:
        raise SignatureError("the signature has no SignedInfo element")
    signed_elements = [
        _verify_reference(root, reference) for reference in signed_info.iterfind(f"{{{_XMLDSIG}}}Reference")
    ]
    if message.element.getparent() not in signed_elements:
        raise SignatureError("the body is not signed")
    for element in signed_elements:
        if element.tag == f"{_WSU}Timestamp":
            _check_timestamp(element, now)
    method = signed_info.find(f"{{{_XMLDSIG}}}SignatureMethod")
    algorithm = "" if method is None else method.get("Algorithm", "")
    data = _canonical(signed_info, signed_info.find(f"{{{_XMLDSIG}}}CanonicalizationMethod"))
    value = _decode_base64(text_of(signatures[0], "SignatureValue"))
    if not any(
        _verify_signature(certificate, algorithm, data, value)
        for certificate in _candidate_certificates(root, trusted)
    ):
        raise SignatureError("the message is not signed by a trusted certificate")


def _candidate_certificates(root: etree._Element, trusted: Sequence[bytes]) -> list[bytes]:
    """Return the trusted certificates included in the message, or all of them if it includes none."""
    tokens = [
        _decode_base64(token.text or "")
        for token in root.iterfind("{*}Header/{*}Security/{*}BinarySecurityToken")
    ]
    return [der for der in trusted if der in tokens] if tokens else list(trusted)


def _verify_reference(root: etree._Element, reference: etree._Element) -> etree._Element:
    """Verify the digest of the element that a reference points to, and return the element."""
    uri = reference.get("URI", "")
    matches = [
        node for node in root.iter(etree.Element) if uri == f"#{node.get(f'{_WSU}Id') or node.get('Id')}"
    ]
    if len(matches) != 1:  # duplicate IDs would allow a signature wrapping attack
        raise SignatureError("a signed element is missing or duplicated")
    transforms = list(reference.iterfind(f"{{{_XMLDSIG}}}Transforms/{{{_XMLDSIG}}}Transform"))
    if len(transforms) != 1:
        raise SignatureError("signed elements must be in exclusive canonical form")
    method = reference.find(f"{{{_XMLDSIG}}}DigestMethod")
    digest = DIGESTS.get("" if method is None else method.get("Algorithm", ""))
    if digest is None:
        raise SignatureError("unsupported digest algorithm")
    if digest(_canonical(matches[0], transforms[0])) != _decode_base64(text_of(reference, "DigestValue")):
        raise SignatureError("the message has changed since it was signed")
    return matches[0]


def _canonical(element: etree._Element, method: etree._Element | None) -> bytes:
    if method is None or method.get("Algorithm") != _EXCLUSIVE:
        raise SignatureError("signed elements must be in exclusive canonical form")
    inclusive = method.find(f"{{{_EXCLUSIVE}}}InclusiveNamespaces")
    prefixes = None if inclusive is None else inclusive.get("PrefixList", "").split()
    return bytes(
        etree.tostring(
            element,
            method="c14n",
            exclusive=True,
            with_comments=False,
            inclusive_ns_prefixes=prefixes,
        )
    )


def _check_timestamp(timestamp: etree._Element, now: datetime) -> None:
    try:
        created, expires = (
            datetime.fromisoformat(text_of(timestamp, name)) for name in ("Created", "Expires")
        )
        fresh = created - MAX_CLOCK_SKEW <= now <= expires + MAX_CLOCK_SKEW
    except ValueError, TypeError:
        fresh = False
    if not fresh:
        raise SignatureError("the message has expired, or the sender's clock is wrong")


def _verify_signature(certificate: bytes, algorithm: str, data: bytes, value: bytes) -> bool:
    if algorithm in GOST_SIGNATURES and len(value) == RAW_BYTES:
        # CryptoPro and OpenSSL use opposite byte orders
        return any(gost.is_signed(certificate, data, candidate) for candidate in (value, value[::-1]))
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


def _decode_base64(text: str) -> bytes:
    """Decode base64, ignoring whitespace. Return empty bytes if the text is invalid."""
    with suppress(ValueError):
        return base64.b64decode("".join(text.split()), validate=True)
    return b""
