"""Fuzz tests for all parsers: input is parsed or rejected with a message, and forgeries are never accepted.

A normal run uses a small sample, and `make malformed` uses a million inputs. Set MEDMOST_SEED to generate
different inputs.
"""

import asyncio
import base64
import io
import itertools
import json
import os
import random
import sqlite3
import zipfile
from collections.abc import Awaitable, Callable, Iterator
from contextlib import closing
from datetime import UTC, date, datetime, timedelta
from pathlib import Path
from typing import Any

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import padding, rsa
from cryptography.hazmat.primitives.serialization import Encoding
from cryptography.hazmat.primitives.serialization.pkcs7 import serialize_certificates
from cryptography.x509.oid import NameOID
from standardwebhooks import Webhook

from medmost.domain.errors import MedmostError
from medmost.domain.record import BOTH, Side
from medmost.features.citizens.links.consent_file import read_consents
from medmost.features.citizens.links.row_validation import read_row
from medmost.features.federal.documents.dictionaries.readers import read_dictionaries
from medmost.mapping import load_mappings
from medmost.store.history import journal
from medmost.store.schema import upgrade
from medmost.sync.inbound.webhooks import Receiver
from medmost.systems.adapter.definition.load import shipped
from medmost.systems.adapter.record import RecordForm
from medmost.systems.gosuslugi.esia_certificates import EsiaCertificates
from medmost.systems.gosuslugi.token_check import Subject, TokenValidator
from medmost.systems.http.calls import SystemResponse
from medmost.systems.signing.certificates import read_certificate, read_key
from medmost.systems.soap.envelope import IncomingCall, build_envelope, read_message
from medmost_stand.official import sample_responses
from support.fakes.fer_hub import ANNA, CLINIC, V2, booking_env
from support.fakes.remd import Register
from support.journal_files import check, export_journal, sign
from support.memory.app import memory_env

CASES_PER_PARSER = int(
    os.environ.get("MEDMOST_MALFORMED") or (125_000 if os.environ.get("MEDMOST_FULL") else 1_500)
)
"""The number of inputs for each parser."""
SEED = int(os.environ.get("MEDMOST_SEED") or 1)
MAPPINGS = load_mappings()
ODD_VALUES = (
    b"null",
    b"true",
    b"[]",
    b"{}",
    b'""',
    b"-1",
    b"0",
    b"1e999",
    b"NaN",
    b"9" * 400,
    b"\\ud800",
    b"\\u0000",
    b"\x00",
    b"\xff\xfe",
    b"\xd0",
    "\u202e".encode(),
    b"[" * 2000,
    b"0001-01-01",
    b"9999-12-31T23:59:59Z",
    b"'",
    b";",
    b"\r",
)
pytestmark = [pytest.mark.slow, pytest.mark.timeout(7200)]


def mutate(rng: random.Random, body: bytes) -> bytes:
    """Return the body with one to three fragments changed, removed, duplicated or replaced by garbage."""
    mutated = bytearray(body)
    for _ in range(rng.randint(1, 3)):
        start = rng.randrange(len(mutated) + 1)
        end = min(len(mutated), start + rng.choice((1, 1, 2, 8, 40)))
        match rng.randrange(5):
            case 0:
                mutated[start:end] = rng.randbytes(end - start)
            case 1:
                del mutated[start:end]
            case 2:
                mutated[start:start] = mutated[start:end]
            case 3:
                mutated[start:end] = rng.choice(ODD_VALUES)
            case 4 if rng.random() < 0.2:
                del mutated[start:]
    return bytes(mutated)


def inputs(*samples: bytes) -> Iterator[bytes]:
    rng = random.Random(SEED)
    for number in range(CASES_PER_PARSER):
        yield mutate(rng, samples[number % len(samples)])


async def parse_or_reject(read: Callable[[], Awaitable[Any]], data: bytes) -> Any:
    """Return the parsed value, or None if the input was rejected with an error message."""
    try:
        return await read()
    except MedmostError:
        return None
    except Exception as error:
        raise AssertionError(f"{type(error).__name__} {error}: {data[:4000]!r}") from error


# Webhooks.
async def test_webhooks(tmp_path: Path) -> None:
    secret = "whsec_" + "AAAA" * 8
    policy = MAPPINGS["policy"]
    doc = policy.write(Side.EMIAS, {rule.name: rule.example for rule in policy.rule.fields}, None)
    async with memory_env(tmp_path) as env:
        ref = env.emias.put("policy", doc)
        await env.synchronize()
        receiver = Receiver(env.context, env.database, env.emias, env.engine.wakeup, secret)
        body = json.dumps({"collection": "policies", "id": ref, "version": 7, "record": doc}).encode()
        for number, data in enumerate(inputs(body)):
            at = datetime.now(UTC)
            headers = {"webhook-id": f"n-{number}", "webhook-timestamp": str(int(at.timestamp()))}
            headers["webhook-signature"] = Webhook(secret).sign(f"n-{number}", at, body.decode())
            if data != body:  # the signature belongs to a different body
                assert await receiver.receive(headers, data) == "bad_signature", data
            name = random.Random(number).choice(list(headers))
            invalid_headers = headers | {
                name: mutate(random.Random(number), headers[name].encode()).decode("latin-1")
            }
            # An equivalent encoding of the same signature.
            if await receiver.receive(invalid_headers, body) != "bad_signature":
                assert invalid_headers["webhook-id"] == headers["webhook-id"], invalid_headers
                assert int(float(invalid_headers["webhook-timestamp"])) == int(at.timestamp()), (
                    invalid_headers
                )
            if number % 20 == 0:  # a valid signature on an invalid body
                text = data.decode(errors="replace")
                headers["webhook-signature"] = Webhook(secret).sign(f"n-{number}", at, text)
                await parse_or_reject(lambda h=headers, t=text: receiver.receive(h, t.encode()), data)  # type: ignore[misc]


async def test_malformed_soap_requests_get_a_response(tmp_path: Path) -> None:
    """Every request from КУ ФЭР or РЭМД gets a response, and a malformed request never creates a booking."""
    methods = (
        "GetPatientInfo",
        "GetScheduleInfo",
        "GetMOInfoExtended",
        "CreateAppointment",
        "CancelAppointment",
    )
    patient = (
        f"<Patient_Data><OMS_Number>{ANNA}</OMS_Number><Birth_Date>1985-03-15</Birth_Date></Patient_Data>"
    )
    fields_xml = f"<Session_ID>s-1</Session_ID>{patient}<Slot_Id>s</Slot_Id><MO_OID>{CLINIC}</MO_OID>"
    calls = [build_envelope(f'<{name}Request xmlns="{V2}">{fields_xml}</{name}Request>') for name in methods]
    result = "<localUid>u-1</localUid><emdrId>77.1</emdrId><status>success</status>"
    calls += [
        build_envelope(f'<{name}Request xmlns="urn:remd">{result}</{name}Request>', "1.2")
        for name in ("getDocumentFile", "registerDocumentResult")
    ]
    async with booking_env(tmp_path) as (env, hub):
        registry = Register()
        registry.connect(env)
        for number, data in enumerate(inputs(*calls)):
            endpoint = hub.endpoint if number % len(calls) < len(methods) else registry.endpoint
            call = IncomingCall({"content-type": "text/xml"}, data, "127.0.0.1", asyncio.Event())
            response = await parse_or_reject(lambda d=endpoint, c=call: d(c), data)  # type: ignore[misc]
            assert response is not None, data
            fault_status = 500 if read_message(response.body).version == "1.1" else 400
            assert response.status in (200, fault_status), data
        assert env.emias.refs("visit") == []


# List pages.
VALUES: tuple[Any, ...] = (
    None,
    True,
    False,
    -1,
    0,
    2**53,
    1.5,
    1e308,
    "",
    " ",
    "0",
    "9" * 400,
    "\u0000",
    "\u202e",
    "\ufeff1",
    "٣٤",
    "½",
    "0001-01-01",
    "9999-12-31T23:59:59+14:00",
    "2026-02-30",
    "24:00",
    "1e5",
    "1,5",
    "<0.5",
    "NaN",
    "=1+1",
    [],
    {},
    [None],
    [[]],
    [{}],
    {"": None},
)


def with_odd_value(rng: random.Random, value: Any) -> Any:
    """Return the document with one value replaced, at any depth."""
    if not isinstance(value, dict | list) or not value or rng.random() < 0.1:
        return rng.choice(VALUES)
    position = rng.choice(list(value) if isinstance(value, dict) else range(len(value)))
    changed = value.copy()
    changed[position] = with_odd_value(rng, value[position])
    return changed


async def test_malformed_pages_are_parsed_or_rejected() -> None:
    """A record that is parsed without errors is written back unchanged."""
    forms = {side: RecordForm(side, shipped(side.value).record) for side in BOTH}
    samples = [
        (kind, side, json.dumps(mapping.write(side, {r.name: r.example for r in mapping.rule.fields}, None)))
        for kind, mapping in MAPPINGS.items()
        for side in BOTH
    ]
    headers = {"Content-Type": "application/json"}
    valid_count = 0
    rng = random.Random(SEED)
    for number, body in enumerate(inputs(*(sample.encode() for *_, sample in samples))):
        kind, side, sample = samples[number % len(samples)]
        malformed = json.dumps(with_odd_value(rng, json.loads(sample))).encode()
        # Most corrupted bodies are invalid JSON and would not reach the mapping.
        data = body if rng.random() < 0.2 else malformed

        async def read(
            kind: str = kind, side: Side = side, data: bytes = data
        ) -> tuple[dict[str, Any], dict[str, Any]] | None:
            row = SystemResponse(side, 200, headers, data).object()
            forms[side].observation_if_valid(kind, row)
            reading = MAPPINGS[kind].read(side, row)
            if reading.problems:
                return None
            written = MAPPINGS[kind].write(side, reading.fields, None)
            return reading.fields, MAPPINGS[kind].read(side, written).fields

        parsed = await parse_or_reject(read, data)
        assert parsed is None or parsed[0] == parsed[1], data
        valid_count += parsed is not None
    assert 0 < valid_count < CASES_PER_PARSER


# Tokens.
class Clock:
    def now(self) -> datetime:
        return datetime.now(UTC)

    def monotonic(self) -> float:
        return 1.0

    async def sleep(self, seconds: float) -> None:
        raise AssertionError(seconds)


def make_certificate() -> tuple[rsa.RSAPrivateKey, x509.Certificate]:
    key = rsa.generate_private_key(65537, 2048)
    name = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, "e")])
    now = datetime.now(UTC)
    builder = x509.CertificateBuilder(name, name, key.public_key(), 7, now, now + timedelta(days=9))
    return key, builder.sign(key, hashes.SHA256())


def parts(token: bytes) -> tuple[bytes, bytes]:
    """Return the signed part and the decoded signature, which has several valid base64 encodings."""
    signed, _, tail = token.rpartition(b".")
    return signed, base64.urlsafe_b64decode(tail + b"==")


def base64url(part: Any) -> bytes:
    data = part if isinstance(part, bytes) else json.dumps(part).encode()
    return base64.urlsafe_b64encode(data).rstrip(b"=")


async def test_malformed_tokens_are_handled() -> None:
    key, certificate = make_certificate()
    archive = io.BytesIO()
    with zipfile.ZipFile(archive, "w") as files:
        files.writestr("esia.cer", certificate.public_bytes(Encoding.DER))

    async def fetch() -> bytes:
        return archive.getvalue()

    check = TokenValidator(EsiaCertificates(fetch, Clock()), Clock(), "CLIENT", "http://esia")
    until = {"iss": "http://esia", "exp": int(datetime.now(UTC).timestamp()) + 86_400}
    person = {"urn:esia:sbj:oid": 1000300010, "urn:esia:sbj:typ": "P", "urn:esia:sbj:is_tru": True}

    def token(claims: dict[str, Any]) -> bytes:
        signed = base64url({"alg": "RS256"}) + b"." + base64url(until | claims)
        return signed + b"." + base64url(key.sign(signed, padding.PKCS1v15(), hashes.SHA256()))

    valid_token = token({"sub": 1000300010, "aud": "CLIENT", "urn:esia:sbj": person})
    access = token({"urn:esia:sbj_id": 1000300010, "client_id": "CLIENT"})
    assert await check.subject(valid_token.decode(), access.decode()) == Subject("1000300010", trusted=True)
    reused = token({"sub": 1000300010, "aud": "CLIENT", "urn:esia:sbj": person, "auth_time": 1000})
    with pytest.raises(MedmostError, match="MM-OPENID-LOGOUT"):
        await check.subject(reused.decode(), access.decode(), logged_out_at=1100)
    for data in inputs(valid_token):
        text = data.decode("latin-1")
        subject = await parse_or_reject(lambda t=text: check.subject(t, access.decode()), data)  # type: ignore[misc]
        assert subject is None or parts(data) == parts(valid_token), data


async def test_malformed_certificate_archives_are_parsed_or_rejected() -> None:
    """ЕСИА distributes its token signing certificates in an archive."""
    archive = io.BytesIO()
    (_, certificate) = make_certificate()
    with zipfile.ZipFile(archive, "w", zipfile.ZIP_DEFLATED) as files:
        files.writestr("esia.cer", certificate.public_bytes(Encoding.DER))
        files.writestr("esia.pem", certificate.public_bytes(Encoding.PEM))
    for data in inputs(archive.getvalue()):

        async def fetch(data: bytes = data) -> bytes:
            return data

        check = TokenValidator(EsiaCertificates(fetch, Clock()), Clock(), "CLIENT", "http://esia")
        token = base64url({"alg": "RS256"}) + b"." + base64url({"iss": "http://esia"}) + b".AAAA"
        assert await parse_or_reject(lambda c=check, t=token: c.subject(t.decode(), ""), data) is None  # type: ignore[misc]


# Certificates and keys.
@pytest.mark.filterwarnings("ignore::UserWarning")  # unusual but valid input causes warnings
async def test_malformed_certificates_are_parsed_or_rejected(tmp_path: Path) -> None:
    _, certificate = make_certificate()
    file = tmp_path / "file"
    chain = serialize_certificates([certificate, make_certificate()[1]], Encoding.DER)
    forms = [certificate.public_bytes(form) for form in (Encoding.PEM, Encoding.DER)]
    for data in itertools.chain([b"0\x00"], inputs(*forms, chain)):
        file.write_bytes(data)
        for reader in (read_certificate, read_key):

            async def read(reader: Callable[[str], Any] = reader) -> Any:
                return reader(str(file))

            parsed = await parse_or_reject(read, data)
            assert reader is read_certificate or parsed is None, "a certificate is no key"


# Files that users upload.
async def test_malformed_consent_lists_are_parsed_or_rejected(tmp_path: Path) -> None:
    """Every accepted row contains valid identifiers."""
    file = tmp_path / "list.csv"
    today = date(2026, 12, 1)
    text = "oid;policy_number;consent;birth_date\n1000300010;7756410834123459;согласие № 5;15.03.1985\n"
    for data in inputs(text.encode(), text.encode("cp1251"), text.replace(";", ",").encode("utf-16")):
        file.write_bytes(data)

        async def read() -> list[dict[str, Any]]:
            return read_consents(file).rows

        for row in await parse_or_reject(read, data) or ():

            async def consent(row: dict[str, Any] = row) -> Any:
                return read_row(1, row, today)

            parsed = await parse_or_reject(consent, data)
            if parsed is not None:
                assert parsed.link_request.account.isdigit(), data
                assert any(map(str.isdigit, parsed.link_request.policy_number)), data


async def test_malformed_dictionaries_are_parsed_or_rejected(tmp_path: Path) -> None:
    """A file is either parsed completely or rejected."""
    posts = sample_responses("1.2.643.5.1.13.13.11.1002")
    table = "CODE,NAME\n1,Стационарно\n2,Амбулаторно\n".encode()
    samples = {"one.json": json.dumps(posts).encode(), "1.2.643.5.1.13.13.99.2.322_3.1.csv": table}
    for name, sample in samples.items():
        file = tmp_path / name
        for data in itertools.islice(inputs(sample), CASES_PER_PARSER // len(samples)):
            file.write_bytes(data)

            async def read(file: Path = file) -> Any:
                return read_dictionaries([file])

            for item in await parse_or_reject(read, data) or ():
                assert item.rows, data


async def test_malformed_journal_exports_are_handled(tmp_path: Path) -> None:
    """Verification never accepts an entry that is not in the journal."""
    state = tmp_path / "state.db"
    file = tmp_path / "given.txt"
    upgrade.upgrade(state)
    with closing(sqlite3.connect(state)) as tx:
        for number in range(1, 9):
            journal.append(tx, "main", float(number), {"act": "test", "number": number}, [number])
        sign(tx, 10.0)
        intact = export_journal(tx, tmp_path).read_bytes()

    def entries(text: bytes) -> set[bytes]:
        """Return the entries without their hashes."""
        return {line[65:] for line in text.split(b"\n") if not line.startswith(b"checkpoint ")}

    assert check(tmp_path / "journal.txt").broken == []
    for data in inputs(intact):
        file.write_bytes(data)

        async def read() -> Any:
            return check(file)

        proof = await parse_or_reject(read, data)
        assert proof.broken or entries(data) <= entries(intact), data
