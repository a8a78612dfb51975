"""Cryptographic verification of signatures against a registered certificate.

Two formats are supported: CMS (attached or detached, DER or BER) and raw 64-byte signatures. GOST signatures
are verified by an OpenSSL subprocess with the GOST engine. ECDSA and RSA signatures are verified with
asn1crypto and cryptography. ECDSA is the fallback for hosts without the engine, and RSA is used only if the
simulator is configured to accept it.
"""

import base64
import hashlib
from typing import Literal

from asn1crypto import cms
from asn1crypto import x509 as asn1_x509
from cryptography import x509
from cryptography.exceptions import InvalidSignature, UnsupportedAlgorithm
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec, padding, rsa
from cryptography.hazmat.primitives.asymmetric.utils import encode_dss_signature

from medmost_stand.auth.openssl import ENGINE, openssl

Kind = Literal["gost", "ecdsa", "rsa"]
RAW_BYTES = 64
_HASHES: dict[str, hashes.HashAlgorithm] = {
    "sha256": hashes.SHA256(),
    "sha384": hashes.SHA384(),
    "sha512": hashes.SHA512(),
}
# Convert the URL-safe alphabet, and restore plus signs that form decoding turned into spaces.
_TO_STANDARD_ALPHABET = str.maketrans("-_ ", "+/+")


def from_base64(text: str) -> bytes:
    """Decode any variant of base64 that real clients send.

    The text may use the standard or URL-safe alphabet, have full, partial or no padding, and contain line
    breaks.

    Raises:
        ValueError: If the text is invalid or empty.
    """
    plain = "".join(text.translate(_TO_STANDARD_ALPHABET).split()).rstrip("=")
    decoded = base64.b64decode(plain + "=" * (-len(plain) % 4), validate=True)
    if not decoded:
        raise ValueError("empty")
    return decoded


def kind_of(certificate: str) -> Kind:
    """Return the key algorithm of a PEM certificate.

    A key that the cryptography package cannot load is assumed to be a GOST key.

    Raises:
        ValueError: If the text is not a certificate, or the key uses another algorithm.
    """
    parsed = x509.load_pem_x509_certificate(certificate.encode())
    try:
        key = parsed.public_key()
    except UnsupportedAlgorithm, ValueError:
        return "gost"
    if isinstance(key, ec.EllipticCurvePublicKey):
        return "ecdsa"
    if isinstance(key, rsa.RSAPublicKey):
        return "rsa"
    raise ValueError("unsupported key algorithm: expected GOST, ECDSA or RSA")


async def signed_by(signature: bytes, content: bytes, certificate: str) -> bool:
    """Return whether `signature` was created over exactly `content` with the key of `certificate` (PEM).

    `signature` is a CMS structure in DER or BER, either detached or attached.
    """
    if kind_of(certificate) == "gost":
        return await _signed_by_gost(signature, content, certificate)
    try:
        return _signed_by_ecdsa_or_rsa(signature, content, certificate)
    except InvalidSignature, ValueError, TypeError, KeyError:
        return False


async def raw_signed_by(signature: bytes, content: bytes, certificate: str) -> bool:
    """Return whether `signature` is a valid raw 64-byte signature of `content`.

    A GOST signature must be in the byte order that `openssl dgst -sign` produces. The reverse order, which
    some signing tools produce, is rejected. An ECDSA P-256 signature is r followed by s (RFC 7518 §3.4), over
    SHA-256.
    """
    if len(signature) != RAW_BYTES:
        return False
    kind = kind_of(certificate)
    if kind == "gost":
        command = ("dgst", *ENGINE, "-md_gost12_256", "-verify", "key", "-signature", "signature", "content")
        output = await openssl(
            *command, key=public_key_pem(certificate), signature=signature, content=content
        )
        return output is not None
    key = x509.load_pem_x509_certificate(certificate.encode()).public_key()
    if not isinstance(key, ec.EllipticCurvePublicKey):
        return False
    r = int.from_bytes(signature[:32])
    s = int.from_bytes(signature[32:])
    try:
        key.verify(encode_dss_signature(r, s), content, ec.ECDSA(hashes.SHA256()))
    except InvalidSignature:
        return False
    return True


async def certificate_hash(certificate: str) -> str:
    """Return the `client_certificate_hash` of a certificate, in uppercase hexadecimal.

    This is the 256-bit GOST R 34.11-2012 digest of the DER encoding. The simulator falls back to SHA-256 if
    the certificate has no GOST key or the engine is unavailable.
    """
    der = asn1_der(certificate)
    if kind_of(certificate) == "gost":
        output = await openssl("dgst", *ENGINE, "-md_gost12_256", "-r", "certificate", certificate=der)
        if output is not None:
            return output.split()[0].decode().upper()
    return hashlib.sha256(der).hexdigest().upper()


def asn1_der(certificate: str) -> bytes:
    """Convert a PEM certificate to DER."""
    body = certificate.partition("-----BEGIN CERTIFICATE-----")[2].partition("-----END CERTIFICATE-----")[0]
    return base64.b64decode("".join(body.split()))


def public_key_pem(certificate: str) -> bytes:
    """Return the public key of a certificate as PEM, for any key algorithm."""
    key = asn1_x509.Certificate.load(asn1_der(certificate))["tbs_certificate"][
        "subject_public_key_info"
    ].dump()
    return b"-----BEGIN PUBLIC KEY-----\n" + base64.encodebytes(key) + b"-----END PUBLIC KEY-----\n"


async def _signed_by_gost(signature: bytes, content: bytes, certificate: str) -> bool:
    # -content is passed even for attached signatures, to verify the expected content, not the embedded one.
    # -nointern restricts the search for the signer to the registered certificate.
    command = (
        *("cms", *ENGINE, "-verify", "-binary", "-inform", "DER", "-in", "signature", "-content", "content"),
        *("-nointern", "-certfile", "certificate", "-CAfile", "certificate", "-partial_chain"),
        *("-purpose", "any", "-out", "/dev/null"),
    )
    output = await openssl(*command, signature=signature, content=content, certificate=certificate.encode())
    return output is not None


def _signed_by_ecdsa_or_rsa(signature: bytes, content: bytes, certificate: str) -> bool:
    info = cms.ContentInfo.load(signature)
    if info["content_type"].native != "signed_data":
        return False
    signers = info["content"]["signer_infos"]
    if len(signers) != 1:
        return False
    signer = signers[0]
    name = signer["digest_algorithm"]["algorithm"].native
    attributes = {row["type"].native: row["values"] for row in signer["signed_attrs"]}
    if attributes["content_type"][0].native != "data":
        return False
    if attributes["message_digest"][0].native != hashlib.new(name, content).digest():
        return False
    # The signature covers the attributes encoded as a SET OF, not with their implicit tag (RFC 5652 §5.4).
    signed = b"\x31" + signer["signed_attrs"].dump(force=True)[1:]
    key = x509.load_pem_x509_certificate(certificate.encode()).public_key()
    if isinstance(key, ec.EllipticCurvePublicKey):
        key.verify(signer["signature"].native, signed, ec.ECDSA(_HASHES[name]))
    elif isinstance(key, rsa.RSAPublicKey):
        key.verify(signer["signature"].native, signed, padding.PKCS1v15(), _HASHES[name])
    else:
        return False
    return True
