"""Tests that only unmodified messages signed with a trusted certificate are accepted."""

import hashlib
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import padding, rsa
from cryptography.x509.oid import NameOID
from markupsafe import Markup

from medmost.systems.signing.signer import make_signer
from medmost.systems.soap.envelope import (
    Addressing,
    Templates,
    build_envelope,
    build_signed_envelope,
    read_message,
)
from medmost.systems.soap.signatures import SignatureError, check_signature
from medmost_stand.auth.credentials import gost_pair
from support.signing_keys import ecdsa_files

pytestmark = pytest.mark.slow

NOW = datetime(2026, 12, 1, 7, 15, tzinfo=UTC)
ADDRESSING = Addressing(
    client_entity_id="5d1a6f0e",
    action="getDocumentFile",
    message_id="b7c2",
    to="https://clinic.example.org",
    reply_to="https://ips.example.org/0a",
)
WSU = b"http://docs.oasis-open.org/wss/2004/01/oasis-200401-wss-wssecurity-utility-1.0.xsd"
BODY = Markup(
    '<e:getDocumentFileRequest xmlns:e="urn:e"><e:localUid>3f2b</e:localUid></e:getDocumentFileRequest>'
)


@dataclass
class Rsa:
    """An RSA signer that imitates the IPS test gateway."""

    xml_signature: str
    hash: Any
    xml_digest = "http://www.w3.org/2000/09/xmldsig#sha1"

    def __post_init__(self) -> None:
        self.key = rsa.generate_private_key(65537, 2048)
        name = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, "ips")])
        builder = x509.CertificateBuilder(name, name, self.key.public_key(), 1, NOW, NOW + timedelta(days=9))
        self.x509_certificate = builder.sign(self.key, hashes.SHA256())

    def certificate(self) -> bytes:
        return self.x509_certificate.public_bytes(serialization.Encoding.DER)

    def digest(self, data: bytes) -> bytes:
        return hashlib.sha1(data, usedforsecurity=False).digest()

    async def sign_raw(self, data: bytes) -> bytes:
        return self.key.sign(data, padding.PKCS1v15(), self.hash)


def signers(directory: Path) -> dict[str, Any]:
    return {
        "ecdsa": make_signer("ecdsa", *map(str, ecdsa_files(directory))),
        "rsa-sha1": Rsa("http://www.w3.org/2000/09/xmldsig#rsa-sha1", hashes.SHA1()),  # noqa: S303
        "rsa-sha256": Rsa("http://www.w3.org/2001/04/xmldsig-more#rsa-sha256", hashes.SHA256()),
    }


async def message(signer: Any) -> bytes:
    return await build_signed_envelope(Templates(), BODY, ADDRESSING, signer, NOW)


@pytest.mark.parametrize("name", ["ecdsa", "rsa-sha1", "rsa-sha256"])
async def test_message_from_trusted_caller_is_accepted(tmp_path: Path, name: str) -> None:
    signer = signers(tmp_path)[name]
    raw = await message(signer)
    check_signature(read_message(raw), [b"another", signer.certificate()], NOW)
    with pytest.raises(SignatureError, match="not signed by a trusted"):
        check_signature(read_message(raw), [signers(tmp_path)[name].certificate()], NOW)


@pytest.mark.gost
async def test_gost_signature_is_accepted_in_both_byte_orders(tmp_path: Path) -> None:
    signer = make_signer("openssl-gost", *gost_pair())
    check_signature(read_message(await message(signer)), [signer.certificate()], NOW)
    in_order = signer.sign_raw

    async def turned_round(data: bytes) -> bytes:
        return (await in_order(data))[::-1]

    signer.sign_raw = turned_round
    check_signature(read_message(await message(signer)), [signer.certificate()], NOW)


@pytest.mark.parametrize(
    ("change", "reason"),
    [
        ((b"3f2b", b"3f2c"), "changed"),
        ((b"b7c2<", b"b7c3<"), "changed"),
        ((b"</s:Header>", b'</s:Header><x wsu:Id="body" xmlns:wsu="' + WSU + b'"/>'), "duplicated"),
        ((b'<s:Body wsu:Id="body">', b'<s:Body><e/></s:Body><s:Body wsu:Id="body">'), "not signed"),
    ],
)
async def test_modified_message_is_rejected(tmp_path: Path, change: tuple[bytes, bytes], reason: str) -> None:
    signer = signers(tmp_path)["ecdsa"]
    raw = (await message(signer)).replace(*change)
    with pytest.raises(SignatureError, match=reason):
        check_signature(read_message(raw), [signer.certificate()], NOW)


async def test_expired_and_unsigned_messages_are_rejected(tmp_path: Path) -> None:
    signer = signers(tmp_path)["ecdsa"]
    raw = await message(signer)
    with pytest.raises(SignatureError, match="has expired"):
        check_signature(read_message(raw), [signer.certificate()], NOW + timedelta(hours=1))
    with pytest.raises(SignatureError, match="one signature"):
        check_signature(read_message(build_envelope(BODY)), [signer.certificate()], NOW)
