"""Tests that request status events are signed, match the SMEV 3 schema and have unique IDs."""

import base64
import hashlib
from datetime import UTC, datetime
from pathlib import Path
from typing import Any
from uuid import UUID

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric.ec import ECDSA, EllipticCurvePublicKey
from cryptography.hazmat.primitives.asymmetric.utils import encode_dss_signature
from lxml import etree

from medmost.domain.errors import Refused, Transient
from medmost.systems.gosuslugi.events import (
    StatusEvents,
    event_message_id,
    load_event_codes,
    order_from_message_id,
)
from medmost.systems.gosuslugi.smev3 import Smev3, Smev3Response, signed_form
from medmost.systems.http.transport import HttpRequest, HttpResponse
from medmost.systems.settings import Smev3Settings
from medmost.systems.signing.signer import make_signer
from medmost.systems.soap.client import SMEV, SoapClient
from medmost.systems.soap.envelope import Templates, build_envelope, canonical
from support.paths import SHARED
from support.signing_keys import ecdsa_files

FOLDER = SHARED / "schemas" / "smev3"
official = pytest.mark.skipif(not FOLDER.is_dir(), reason=f"the official schema is not here: {FOLDER}")
BASE = "urn://x-artefacts-smev-gov-ru/services/message-exchange/types"
DS = "{http://www.w3.org/2000/09/xmldsig#}"
ROW = {"statusId": 3, "title": "Услуга оказана", "comment": "Готово", "at": "2026-11-23T10:00:07.000+0300"}
ORDER = "2354270898"
NOW = datetime(2026, 11, 23, 8, 0, tzinfo=UTC).timestamp()


class FakeTransport:
    """A transport that returns predefined responses in order and records the requests."""

    def __init__(self, *responses: bytes) -> None:
        self.responses = list(responses)
        self.sent = list[etree._Element]()

    async def __call__(self, request: HttpRequest) -> HttpResponse:
        self.sent.append(etree.fromstring(request.body or b"").find("{*}Body")[0])
        response = self.responses.pop(0)
        return HttpResponse(500 if b"Fault" in response else 200, {}, response)

    async def close(self) -> None:
        """Do nothing, because the stub holds no resources."""


def fault(name: str) -> bytes:
    detail = f'<f:{name} xmlns:f="{BASE}/faults/1.3"/>'
    return build_envelope(f"<s:Fault><faultcode>s:Server</faultcode><detail>{detail}</detail></s:Fault>")


def accepted_response() -> bytes:
    return build_envelope(f'<t:SendRequestResponse xmlns:t="{BASE}/1.3"/>')


def events(
    tmp_path: Path, transport: FakeTransport, rejected: set[str] = frozenset(), **settings: Any
) -> StatusEvents:
    key, certificate = ecdsa_files(tmp_path)
    signer = make_signer("ecdsa", str(key), str(certificate), (), ())
    full_settings = Smev3Settings(**{"url": "https://smev.example/ws", "env": "SVCDEV", **settings})
    exchange = Smev3(full_settings, SoapClient(SMEV, full_settings.url, transport, 5.0), signer, Templates())

    async def known(messages: Any) -> set[str]:
        return rejected & set(messages)

    return StatusEvents(
        full_settings, exchange, Templates(), codes=load_event_codes(), find_rejection=known, now=lambda: NOW
    )


def name_in(message: etree._Element) -> str:
    return message.findtext(".//{*}MessageID") or ""


@official
async def test_messages_match_official_schema(tmp_path: Path) -> None:
    transport = FakeTransport(
        accepted_response(),
        build_envelope(f'<t:GetResponseResponse xmlns:t="{BASE}/1.3"/>'),
        accepted_response(),
    )
    sender = events(tmp_path, transport, mnemonic="CLINIC")
    await sender.send_status(ORDER, ROW)
    assert await sender.next_response() is None
    await sender.acknowledge(Smev3Response("1a77671a-bcc2-11e8-bb3a-6149e818f8fe", ""))
    schema = etree.XMLSchema(etree.parse(FOLDER / "smev-message-exchange-types-1.3.xsd"))
    for message in transport.sent:
        assert schema.validate(message), schema.error_log


async def test_event_contains_request_status(tmp_path: Path) -> None:
    transport = FakeTransport(accepted_response())
    await events(tmp_path, transport).send_status(ORDER, ROW)
    event = next(transport.sent[0].iter("{*}eventServiceRequest"))
    values = {etree.QName(element).localname: element.text for element in event.iter() if not len(element)}
    assert values == {
        "orderId": ORDER,
        "eventDate": "2026-11-23T10:00:07+03:00",
        "eventComment": "Готово",
        "techCode": "3",
        "cancelAllowed": "false",
        "sendMessageAllowed": "false",
    }
    assert event.get("env") == "SVCDEV"


async def test_signature_covers_signed_content(tmp_path: Path) -> None:
    transport = FakeTransport(accepted_response())
    await events(tmp_path, transport).send_status(ORDER, ROW)
    (message,) = transport.sent
    signed_element = next(element for element in message.iter() if element.get("Id") == "SIGNED")
    digest = base64.b64decode(next(message.iter(f"{DS}DigestValue")).text)
    assert digest == hashlib.sha256(signed_form(signed_element)).digest()
    certificate = x509.load_der_x509_certificate(
        base64.b64decode(next(message.iter(f"{DS}X509Certificate")).text)
    )
    raw = base64.b64decode(next(message.iter(f"{DS}SignatureValue")).text)
    signature = encode_dss_signature(int.from_bytes(raw[:32]), int.from_bytes(raw[32:]))
    key = certificate.public_key()
    assert isinstance(key, EllipticCurvePublicKey)
    key.verify(signature, canonical(next(message.iter(f"{DS}SignedInfo"))), ECDSA(hashes.SHA256()))


def test_signed_form_ignores_prefixes_and_line_breaks() -> None:
    prefixed = '<a:x xmlns:a="urn:a" xmlns:b="urn:b" b:n="1" m="2">\n  <b:y>т </b:y>\n  <a:z/></a:x>'
    other = '<x xmlns="urn:a" m="2" q:n="1" xmlns:q="urn:b" xmlns:unused="urn:c"><q:y>т </q:y><z></z></x>'
    forms = {signed_form(etree.fromstring(text)) for text in (prefixed, other)}
    inner_xml = "<ns2:y>т </ns2:y><ns1:z></ns1:z>"
    form = f'<ns1:x xmlns:ns1="urn:a" xmlns:ns2="urn:b" ns2:n="1" m="2">{inner_xml}</ns1:x>'
    assert forms == {form.encode()}


@pytest.mark.parametrize("order", ["1", ORDER, str(2**62 - 1)])
def test_message_id_encodes_order_number(order: str) -> None:
    at = datetime.fromisoformat(ROW["at"])
    name = event_message_id(order, ROW, at, 0)
    assert (UUID(name).version, order_from_message_id(name)) == (1, order)
    assert event_message_id(order, ROW, at, 0) == name
    others = [event_message_id(order, ROW, at, 1), event_message_id(order, ROW | {"statusId": 4}, at, 0)]
    assert len({name, *others}) == 3


async def test_resent_event_keeps_its_id(tmp_path: Path) -> None:
    transport = FakeTransport(accepted_response(), fault("MessageIsAlreadySent"))
    sender = events(tmp_path, transport)
    await sender.send_status(ORDER, ROW)
    await sender.send_status(ORDER, ROW)
    assert len({name_in(sent_message) for sent_message in transport.sent}) == 1


async def test_rejected_event_is_resent_with_new_id(tmp_path: Path) -> None:
    rejected = set[str]()
    transport = FakeTransport(accepted_response(), accepted_response())
    sender = events(tmp_path, transport, rejected)
    await sender.send_status(ORDER, ROW)
    rejected.add(name_in(transport.sent[0]))
    await sender.send_status(ORDER, ROW)
    assert len({name_in(sent_message) for sent_message in transport.sent}) == 2


async def test_old_status_gets_current_message_id(tmp_path: Path) -> None:
    transport = FakeTransport(fault("StaleMessageId"), accepted_response())
    await events(tmp_path, transport).send_status(ORDER, ROW | {"at": "2026-01-10T10:00:00.000+0300"})
    first, second = (UUID(name_in(sent_message)).time // 10_000_000 for sent_message in transport.sent)
    assert second - first > 300 * 86_400


@pytest.mark.parametrize(
    ("name", "error", "code"),
    [
        ("DestinationOverflow", Transient, "MM-SMEV-LATER"),
        ("SMEVFailure", Transient, "MM-SMEV-LATER"),
        ("SenderIsNotRegistered", Refused, "MM-SMEV-REFUSED"),
        ("InvalidContent", Refused, "MM-SMEV-REFUSED"),
    ],
)
async def test_faults_are_classified(tmp_path: Path, name: str, error: type, code: str) -> None:
    with pytest.raises(error) as raised:
        await events(tmp_path, FakeTransport(fault(name))).send_status(ORDER, ROW)
    assert raised.value.code == code
    assert (raised.value.explanation[0] if error is Transient else raised.value.said) == name


async def test_status_without_code_is_rejected(tmp_path: Path) -> None:
    with pytest.raises(Refused, match="MM-SMEV-STATUS"):
        await events(tmp_path, FakeTransport()).send_status(ORDER, ROW | {"statusId": 99})


def response(content: str) -> bytes:
    response_data = f"<t:MessageID>a-1</t:MessageID><t:To>-</t:To>{content}"
    inner_xml = (
        "<t:OriginalMessageId>m-1</t:OriginalMessageId>"
        f"<t:SenderProvidedResponseData>{response_data}</t:SenderProvidedResponseData>"
        "<t:MessageMetadata><t:MessageId>a-1</t:MessageId></t:MessageMetadata>"
    )
    spaces = f'xmlns:t="{BASE}/1.3" xmlns:b="{BASE}/basic/1.3"'
    response_message = f"<t:ResponseMessage><t:Response>{inner_xml}</t:Response></t:ResponseMessage>"
    return build_envelope(f"<t:GetResponseResponse {spaces}>{response_message}</t:GetResponseResponse>")


def content(code: str, text: str) -> str:
    payload = f"<v><code>{code}</code><message>{text}</message></v>"
    return f"<b:MessagePrimaryContent>{payload}</b:MessagePrimaryContent>"


def status(category: str) -> str:
    inner_xml = f"<t:StatusCategory>{category}</t:StatusCategory>"
    return f"<t:AsyncProcessingStatus>{inner_xml}</t:AsyncProcessingStatus>"


REASON = "<t:RejectionReasonDescription>Сбой</t:RejectionReasonDescription>"


@pytest.mark.parametrize(
    ("body", "rejection"),
    [
        (content("0", "OK"), ""),
        (content("7", "Нет"), "Нет"),
        (f"<t:RequestRejected>{REASON}</t:RequestRejected>", "Сбой"),
        (status("requestIsRejectedBySmev"), "requestIsRejectedBySmev"),
        (status("underProcessing"), ""),
    ],
)
async def test_responses_are_parsed(tmp_path: Path, body: str, rejection: str) -> None:
    parsed = await events(tmp_path, FakeTransport(response(body))).next_response()
    assert parsed == Smev3Response("a-1", "m-1", rejection)


async def test_status_without_a_code_does_not_block_another(tmp_path: Path) -> None:
    ordinary = [ROW | {"statusId": status} for status in (1, 6, 7, 10, 11, 14, 3)]
    transport = FakeTransport(*[accepted_response()] * len(ordinary))
    sender = events(tmp_path, transport)
    await sender.send_statuses(ORDER, [ROW | {"statusId": 99}, *ordinary])
    assert len(transport.sent) == len(ordinary)
    transport = FakeTransport(accepted_response())
    with pytest.raises(Refused, match="99"):
        await events(tmp_path, transport).send_statuses(ORDER, [ordinary[0], ROW | {"statusId": 99}])
    assert len(transport.sent) == 1
