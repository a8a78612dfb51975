"""The form of the messages that medmost exchanges with РЭМД, and their signatures."""

import asyncio
import base64
import re
from contextlib import asynccontextmanager, nullcontext
from datetime import UTC, datetime
from itertools import count

import pytest
from cryptography.hazmat.primitives.serialization import Encoding

from medmost.domain.errors import Fatal, Transient
from medmost.domain.record import Side
from medmost.features.federal.documents.remd import callbacks
from medmost.features.federal.documents.remd.client import parse_response
from medmost.features.federal.documents.remd.error_table import load_error_actions
from medmost.store.channels import documents
from medmost.systems.signing.certificates import read_certificate
from medmost.systems.soap.envelope import (
    CONTENT_TYPES,
    ENVELOPES,
    IncomingCall,
    Templates,
    build_envelope,
    read_message,
)
from medmost.systems.soap.signatures import SignatureError, check_signature
from medmost.systems.template_directory import BUILTIN_TEMPLATES_DIR
from medmost.translation import verbatim
from support.documents.clinic import clinic, deliver, record, sign_all
from support.documents.samples import MAPPINGS, example
from support.fakes.remd import CALLBACK, Register
from support.memory.app import ManualClock
from support.paths import SHARED

CALL_ID = "urn:uuid:7d1f0c52-0000-4000-8000-000000000001"
BRANCH = "1.2.643.5.1.13.13.12.2.77.10425.0.77"


@asynccontextmanager
async def submitted(folder, templates=None, **options):
    """Yield an environment with one document that РЭМД has acknowledged, and the bodies of both callbacks."""
    register = Register()
    async with clinic(folder, remd=register.at(folder), **options) as env:
        register.connect(env, templates=templates)
        branch = example("organization", oid=BRANCH, parent_oid=None, full_name="Филиал № 2")
        env.emias.put("organization", MAPPINGS["organization"].write(Side.EMIAS, branch, None))
        env.emias.put("result", record("result", organization_oid=BRANCH))
        await env.synchronize()
        await deliver(env)
        await sign_all(env, folder)
        ((uid, (message_id, _)),) = register.cards.items()
        file = (
            f'<getDocumentFileRequest xmlns="{CALLBACK}"><localUid>{uid}</localUid></getDocumentFileRequest>'
        )
        result = (
            f'<registerDocumentResult xmlns="{CALLBACK}"><relatesToMessage>{message_id}</relatesToMessage>'
            "<status>success</status><registryItem><emdrId>186.1</emdrId></registryItem>"
            "</registerDocumentResult>"
        )
        yield env, register, (file, result)


async def call(register, body, version="1.2"):
    header = f'<s:Header><MessageID xmlns="http://www.w3.org/2005/08/addressing">{CALL_ID}</MessageID>'
    envelope = build_envelope(body, version).replace(b"<s:Header>", header.encode())
    response = await register.endpoint(IncomingCall({}, envelope, "127.0.0.1", asyncio.Event()))
    message = read_message(response.body)
    assert (response.status, response.content_type, message.version) == (200, CONTENT_TYPES[version], version)
    assert (message.header("RelatesTo"), message.text("status")) == (CALL_ID, "success")
    return message


def verify(env, register, message) -> None:
    now = datetime.fromtimestamp(env.context.clock.now(), UTC)
    check_signature(message, [register.signer.certificate()], now)


@pytest.mark.parametrize("version", ["1.1", "1.2"])
async def test_both_responses_are_signed(tmp_path, version) -> None:
    async with submitted(tmp_path) as (env, register, bodies):
        responses = [await call(register, body, version) for body in bodies]
        for response in responses:
            verify(env, register, response)
            assert response.header("Action") == response.name
        assert len({response.header("MessageID") for response in responses} - {"", CALL_ID}) == 2


@pytest.mark.parametrize("error", [Transient, Fatal])
async def test_failing_signer_loses_neither_the_file_nor_the_result(tmp_path, monkeypatch, error) -> None:
    async def fail(_):
        raise error("MM-SYS-SIGNER", verbatim("no token"))

    async with submitted(tmp_path) as (env, register, (file, result)):
        with monkeypatch.context() as patch:
            patch.setattr(register.signer, "sign_raw", fail)
            assert b"ClinicalDocument" in base64.b64decode((await call(register, file)).text("data"))
            await call(register, result)
        assert await env.database.read(documents.count) == {"registered": 1}
        verify(env, register, await call(register, result))
        assert await env.database.read(documents.count) == {"registered": 1}
        assert await env.states("result") == {"level": 1}


async def test_hanging_signer_delays_one_response_and_is_tried_again_later(tmp_path, monkeypatch) -> None:
    attempts = []
    stopping, stopped = asyncio.Event(), asyncio.Event()

    async def hang(data):
        attempts.append(data)
        try:
            await asyncio.Event().wait()
        finally:
            stopping.set()
            await stopped.wait()

    clock = ManualClock()
    async with submitted(tmp_path, clock=clock) as (env, register, (file, result)), asyncio.timeout(30):
        with monkeypatch.context() as patch:
            patch.setattr(callbacks, "SIGNING_SECONDS", 0.5)
            patch.setattr(register.signer, "sign_raw", hang)
            assert b"ClinicalDocument" in base64.b64decode((await call(register, file)).text("data"))
            await stopping.wait()
            stopped.set()
            clock.at += callbacks.UNSIGNED_SECONDS - 1
            await call(register, result)
        assert len(attempts) == 1
        assert await env.database.read(documents.count) == {"registered": 1}
        clock.at += 2
        verify(env, register, await call(register, file))


@pytest.mark.parametrize("is_overloaded", [False, True])
async def test_busy_signer_does_not_count_as_failed(tmp_path, monkeypatch, is_overloaded) -> None:
    async with submitted(tmp_path) as (env, register, (file, result)), asyncio.timeout(30):
        sign = register.signer.sign_raw
        counts = count()
        is_turn = asyncio.Event()

        def signature_count() -> int:
            number = next(counts)
            if number == 1 and not is_overloaded:  # the first deadline has passed
                patch.setattr(callbacks, "SIGNING_SECONDS", 30)
                is_turn.set()
            return number

        async def queued(data):
            await is_turn.wait()
            return await sign(data)

        with monkeypatch.context() as patch:
            patch.setattr(callbacks, "SIGNING_SECONDS", 0.01)
            patch.setattr(register.signer, "signature_count", signature_count)
            patch.setattr(register.signer, "sign_raw", queued)
            response = await call(register, file)
        with pytest.raises(SignatureError) if is_overloaded else nullcontext():
            verify(env, register, response)
        verify(env, register, await call(register, result))


async def test_own_envelope_that_does_not_refer_to_the_call_is_not_used(tmp_path) -> None:
    own = tmp_path / "templates"
    own.mkdir()
    envelope = (BUILTIN_TEMPLATES_DIR / "ips-envelope.xml").read_text("utf-8")
    envelope, count = re.subn(r"\bif relates_to\b", "if false", envelope)
    assert count
    (own / "ips-envelope.xml").write_text(envelope, "utf-8")
    async with submitted(tmp_path, Templates(own)) as (env, register, (_, result)):
        response = await call(register, result)
        assert response.header("RelatesTo") == CALL_ID
        verify(env, register, response)


async def test_own_templates_of_the_previous_release_keep_working(tmp_path) -> None:
    own = tmp_path / "templates"
    own.mkdir()
    (own / "remd-heard.xml").write_text("<heard><status>success</status></heard>")
    envelope = (BUILTIN_TEMPLATES_DIR / "ips-envelope.xml").read_text("utf-8")
    (own / "ips-envelope.xml").write_text(envelope.replace("{{ soap }}", ENVELOPES["1.2"]), "utf-8")
    async with submitted(tmp_path, Templates(own)) as (env, register, (_, result)):
        for version in ("1.1", "1.2"):
            response = await call(register, result, version)
            verify(env, register, response)
            assert response.name == "heard"


async def test_request_has_the_role_code_and_the_named_department(tmp_path) -> None:
    async with submitted(tmp_path) as (_, register, __):
        ((_, card),) = register.cards.values()
        paths = ("personalSignatures/item/signer/role", "department/localId", "department/name")
        assert [card.text(path) for path in paths] == ["DOCTOR", BRANCH, "Филиал № 2"]


@pytest.mark.parametrize(
    ("content", "expected"),
    [
        ("<result><state>Иванова</state></result>", "did not recognize"),
        ("<status>error</status><error><code>X</code></error>", "did not recognize"),
        ("<status>error</status>", "without a reason"),
    ],
)
def test_unrecognized_response_is_not_called_a_rejection(content, expected) -> None:
    error = parse_response(read_message(build_envelope(f"<ack>{content}</ack>")), load_error_actions()).error
    assert expected in error.en
    assert ("ack, " in error.reason, "Иванова" in error.reason) == ("recognize" in expected, False)


def test_real_call_of_the_gateway_is_accepted_only_unchanged() -> None:
    folder = SHARED / "schemas" / "ips"
    if not folder.is_dir():
        pytest.skip(f"the real call is missing: {folder}")
    trusted = [read_certificate(str(folder / "ips-test-certificate.pem")).public_bytes(Encoding.DER)]
    sent_at = datetime(2021, 9, 28, 8, 35, tzinfo=UTC)
    message = read_message((folder / "signed-call.xml").read_bytes())
    check_signature(message, trusted, sent_at)
    with pytest.raises(SignatureError, match="expired"):
        check_signature(message, trusted, sent_at.replace(hour=9))
    message.element.set("changed", "1")
    with pytest.raises(SignatureError, match="has changed"):
        check_signature(message, trusted, sent_at)
