"""Tests for parsing SOAP messages with any prefixes, writing both SOAP versions, and signing."""

import base64
import hashlib
from datetime import UTC, datetime
from pathlib import Path

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric.ec import ECDSA, EllipticCurvePublicKey
from cryptography.hazmat.primitives.asymmetric.utils import encode_dss_signature
from lxml import etree
from markupsafe import Markup

from medmost.systems.signing.signer import make_signer
from medmost.systems.soap.envelope import (
    Addressing,
    InvalidEnvelope,
    Templates,
    build_envelope,
    build_signed_envelope,
    canonical,
    fault,
    read_message,
)
from support.signing_keys import ecdsa_files

DS = "{http://www.w3.org/2000/09/xmldsig#}"
ID = "{http://docs.oasis-open.org/wss/2004/01/oasis-200401-wss-wssecurity-utility-1.0.xsd}Id"
REQUEST = (
    '<e:GetPatientInfoRequest xmlns:e="http://www.rt-eu.ru/med/er/v2_0"><!-- a note '
    "--><e:Patient_Data><e:SNILS> 112 "
    "</e:SNILS></e:Patient_Data><Post_Id>1</Post_Id><Post><Post_Id>2</Post_Id></Post></e:GetPatientInfoRequest>"
)
ADDRESSING = Addressing(
    client_entity_id="5d1a6f0e",
    action="registerDocument",
    message_id="b7c2",
    to="https://ips.example.org/0a&1",
    reply_to="https://clinic.example.org/remd",
)


@pytest.mark.parametrize("version", ["1.1", "1.2"])
def test_elements_are_found_by_local_names(version: str) -> None:
    message = read_message(build_envelope(REQUEST, version, relates_to="m-1"))
    assert (message.version, message.name) == (version, "GetPatientInfoRequest")
    assert message.namespace == "http://www.rt-eu.ru/med/er/v2_0"
    assert (message.text("Patient_Data/SNILS"), message.text("Patient_Data/Phone")) == ("112", "")
    assert message.all("Post_Id") == ["1", "2"]
    assert (message.header("RelatesTo"), message.header("MessageID")) == ("m-1", "")


@pytest.mark.parametrize(
    ("raw", "message"),
    [
        (b"", "not well-formed XML"),
        (b"<nonsense", "not well-formed XML"),
        (b"<html><body/></html>", "not a SOAP envelope"),
        (build_envelope(""), "empty"),
        (
            b'<!DOCTYPE x [<!ENTITY e SYSTEM "file:///etc/hostname">]>' + build_envelope("<a>&e;</a>")[38:],
            "document type",
        ),
    ],
)
def test_invalid_envelope_is_rejected(raw: bytes, message: str) -> None:
    with pytest.raises(InvalidEnvelope, match=message):
        read_message(raw)


@pytest.mark.parametrize(("version", "path"), [("1.1", "faultstring"), ("1.2", "Reason/Text")])
def test_fault_uses_format_of_soap_version(version: str, path: str) -> None:
    assert read_message(fault("a < b", version)).text(path) == "a < b"


def test_configured_template_overrides_built_in_template(tmp_path: Path) -> None:
    (tmp_path / "hello.xml").write_text("<hello>{{ name }}</hello>", encoding="utf-8")
    assert Templates(tmp_path).fill("hello", name="<b>") == "<hello>&lt;b&gt;</hello>"


async def test_signature_covers_body_timestamp_and_addressing_headers(tmp_path: Path) -> None:
    signer = make_signer("ecdsa", *map(str, ecdsa_files(tmp_path)))
    at = datetime(2026, 12, 1, 7, 15, tzinfo=UTC)
    root = etree.fromstring(
        await build_signed_envelope(Templates(), Markup("<a>ё</a>"), ADDRESSING, signer, at)
    )
    by_id = {element.get(ID): element for element in root.iter() if element.get(ID)}
    references = list(root.iter(f"{DS}Reference"))
    assert [by_id[reference.get("URI")[1:]].tag.rpartition("}")[2] for reference in references] == [
        "Body",
        "Timestamp",
        "MessageID",
        "ReplyTo",
        "To",
        "Action",
    ]
    for reference in references:
        digest = hashlib.sha256(canonical(by_id[reference.get("URI")[1:]])).digest()
        assert base64.b64decode(reference.findtext(f"{DS}DigestValue")) == digest
    certificate = x509.load_der_x509_certificate(base64.b64decode(by_id["X509-1"].text))
    value = base64.b64decode(root.findtext(f".//{DS}SignatureValue"))
    key = certificate.public_key()
    assert isinstance(key, EllipticCurvePublicKey)
    pair = encode_dss_signature(int.from_bytes(value[:32]), int.from_bytes(value[32:]))
    key.verify(pair, canonical(next(root.iter(f"{DS}SignedInfo"))), ECDSA(hashes.SHA256()))
    assert read_message(etree.tostring(root)).header("ReplyTo") == "https://clinic.example.org/remd"


def test_cached_lines_are_escaped_and_follow_their_items_and_template(tmp_path) -> None:
    for tag in ("a", "b"):
        macro = f"{{% macro line(x) %}}<{tag}>{{{{ x }}}}</{tag}>{{% endmacro %}}"
        (tmp_path / "list.xml").write_text(macro + "{{ items | cached_lines(line) }}")
        templates = Templates(tmp_path)
        assert templates.fill("list", items=["<", "1"]) == f"<{tag}>&lt;</{tag}>\n<{tag}>1</{tag}>"
        assert templates.fill("list", items=["2", "<"]) == f"<{tag}>2</{tag}>\n<{tag}>&lt;</{tag}>"
