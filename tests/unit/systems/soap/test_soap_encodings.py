"""SOAP messages are read in every usual HTTP encoding, and no value makes an outgoing one ill-formed."""

import base64
import gzip

import pytest
from hypothesis import given
from hypothesis import strategies as st
from lxml import etree

from medmost.domain.limits import MAX_XML_BYTES
from medmost.systems.soap.client import REMD
from medmost.systems.soap.envelope import InvalidEnvelope, Templates, fault, read_message
from medmost.systems.soap.failures import not_soap_error

XML = (
    '<s:Envelope xmlns:s="http://schemas.xmlsoap.org/soap/envelope/"><s:Body><m>{}</m></s:Body></s:Envelope>'
)
NAME = XML.format("<name>Алёна</name>")
MTOM = {"Content-Type": 'multipart/related; type="application/xop+xml"; boundary="b"; start="<root>"'}
INCLUDE = '<data><x:Include xmlns:x="http://www.w3.org/2004/08/xop/include" href="cid:a%40b"/></data>'


def multipart(*parts: tuple[str, str, bytes]) -> bytes:
    encoded = [
        f"--b\r\nContent-Type: {kind}\r\nContent-ID: <{id_}>\r\n\r\n".encode() + content
        for id_, kind, content in parts
    ]
    return b"\r\n".join([*encoded, b"--b--", b""])


@pytest.mark.parametrize(
    ("body", "headers"),
    [
        (NAME.encode("cp1251"), {"content-type": "text/xml; charset=windows-1251"}),
        (NAME.encode("utf-16"), {"content-type": "text/xml; charset=utf-16"}),
        (
            f'<?xml version="1.0" encoding="koi8-r"?>{NAME}'.encode("koi8-r"),
            {"Content-Type": "text/xml; charset=utf-8"},
        ),
        (gzip.compress(NAME.encode()), {"Content-Encoding": "gzip"}),
        (NAME.encode(), {"Content-Encoding": "gzip"}),  # already decompressed by the HTTP client
        (multipart(("root", "application/xop+xml; charset=windows-1251", NAME.encode("cp1251"))), MTOM),
        (
            gzip.compress(
                multipart(("a", "text/plain", b"x"), ("root", "application/xop+xml", NAME.encode()))
            ),
            MTOM,
        ),
    ],
    ids=["header charset", "utf-16", "declared", "gzip", "decompressed", "mtom", "gzip mtom"],
)
def test_encoded_message_is_read(body: bytes, headers: dict[str, str]) -> None:
    assert read_message(body, headers).text("name") == "Алёна"


def test_attachment_is_inlined_byte_for_byte() -> None:
    content = bytes(range(256)) + b"\r\n\n\r"
    body = multipart(
        ("root", "application/xop+xml", XML.format(INCLUDE).encode()), ("a@b", "image/png", content)
    )
    assert base64.b64decode(read_message(body, MTOM).text("data")) == content


@pytest.mark.parametrize(
    ("body", "headers", "reason"),
    [
        (gzip.compress(b" " * (MAX_XML_BYTES + 1)), {}, "expands"),
        (gzip.compress(NAME.encode())[:-12], {}, "incomplete"),
        (NAME.encode(), {"Content-Type": "text/xml; charset=nonsense"}, "charset"),
        (NAME.encode(), MTOM, "no root part"),
        (
            multipart(("root", "application/xop+xml", XML.format(INCLUDE).encode())),
            MTOM,
            "missing attachment",
        ),
    ],
    ids=["too large", "truncated", "charset", "not multipart", "attachment"],
)
def test_invalid_encoding_is_rejected_with_its_reason(body: bytes, headers: dict, reason: str) -> None:
    with pytest.raises(InvalidEnvelope, match=reason):
        read_message(body, headers)


def status_update(text: str) -> str:
    visit = {"organization_oid": "1.2.3"}
    values = {"system": text, "booking": text, "clinic": text, "doctor": None, "post": None}
    return Templates().fill("fer-update", status="SUCCESS", visit=visit, **values)


@given(st.text(st.characters(max_codepoint=0x30) | st.sampled_from("\ud800\ufffe\uffff<&")))
def test_no_value_makes_a_message_ill_formed(text: str) -> None:
    etree.fromstring(status_update(text).encode())
    etree.fromstring(fault(text))


def test_forbidden_character_still_separates_words() -> None:
    assert "Готово. Кабинет" in status_update("Готово.\vКабинет")


def test_error_names_the_actual_status() -> None:
    assert "status 200" in not_soap_error(REMD, 200).en
