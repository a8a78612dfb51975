"""Fuzz tests for all parsers: input is parsed or rejected with a message, and forgeries are never accepted.

A normal run uses a small sample, and `make malformed` uses a million inputs. Set MEDMOST_SEED to generate
different inputs.
"""

from __future__ import annotations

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
from medmost.features.documents.dictionaries.readers import read_dictionaries
from medmost.features.documents.remd.callbacks import RemdEndpoint
from medmost.features.documents.remd.client import load_error_actions
from medmost.features.links.consent_file import read_consents
from medmost.features.links.row_validation import read_row
from medmost.mapping import load_mappings
from medmost.store.history import journal
from medmost.store.schema import upgrade
from medmost.sync.inbound.webhooks import Receiver
from medmost.systems.adapter.definition.load import shipped
from medmost.systems.adapter.record import RecordForm
from medmost.systems.gosuslugi.token_check import Subject, TokenValidator
from medmost.systems.http.client import SystemResponse
from medmost.systems.signing.certificates import read_certificate, read_key
from medmost.systems.soap.envelope import IncomingCall, Templates, build_envelope, read_message
from medmost_stand.official import answers
from support.fakes.fer_hub import ANNA, CLINIC, V2, booking_town
from support.memory.app import town
from unit.features.journal.test_journal_file import check, exported, sign

EACH = int(os.environ.get("MEDMOST_MALFORMED") or (125_000 if os.environ.get("MEDMOST_FULL") else 1_500))
"""The number of inputs for each parser."""
SEED = int(os.environ.get("MEDMOST_SEED") or 1)
MAPPINGS = load_mappings()
ODD = (
    b"null", b"true", b"[]", b"{}", b'""', b"-1", b"0", b"1e999", b"NaN", b"9" * 400, b"\\ud800",
    b"\\u0000", b"\x00", b"\xff\xfe", b"\xd0", "\u202e".encode(), b"[" * 2000,
    b"0001-01-01", b"9999-12-31T23:59:59Z", b"'", b";", b"\r",
)  # fmt: skip
pytestmark = pytest.mark.timeout(7200)


def spoilt(chance: random.Random, body: bytes) -> bytes:
    """Return the body with one to three fragments changed, removed, duplicated or replaced by garbage."""
    made = bytearray(body)
    for _ in range(chance.randint(1, 3)):
        start = chance.randrange(len(made) + 1)
        end = min(len(made), start + chance.choice((1, 1, 2, 8, 40)))
        match chance.randrange(5):
            case 0:
                made[start:end] = chance.randbytes(end - start)
            case 1:
                del made[start:end]
            case 2:
                made[start:start] = made[start:end]
            case 3:
                made[start:end] = chance.choice(ODD)
            case 4 if chance.random() < 0.2:
                del made[start:]
    return bytes(made)


def inputs(*samples: bytes) -> Iterator[bytes]:
    chance = random.Random(SEED)
    for number in range(EACH):
        yield spoilt(chance, samples[number % len(samples)])


async def refuses_or_reads(read: Callable[[], Awaitable[Any]], given: bytes) -> Any:
    """Return the parsed value, or None if the input was rejected with an error message."""
    try:
        return await read()
    except MedmostError:
        return None
    except Exception as error:
        raise AssertionError(f"{type(error).__name__} {error}: {given[:4000]!r}") from error


# Webhooks.
async def test_webhooks(tmp_path: Path) -> None:
    secret = "whsec_" + "AAAA" * 8
    policy = MAPPINGS["policy"]
    doc = policy.write(Side.EMIAS, {rule.name: rule.example for rule in policy.rule.fields}, None)
    async with town(tmp_path) as here:
        ref = here.emias.put("policy", doc)
        await here.settles()
        receiver = Receiver(here.context, here.database, here.emias, here.engine.wakeup, secret)
        body = json.dumps({"collection": "policies", "id": ref, "version": 7, "record": doc}).encode()
        for number, given in enumerate(inputs(body)):
            at = datetime.now(UTC)
            headers = {"webhook-id": f"n-{number}", "webhook-timestamp": str(int(at.timestamp()))}
            headers["webhook-signature"] = Webhook(secret).sign(f"n-{number}", at, body.decode())
            if given != body:  # the signature belongs to a different body
                assert await receiver.take(headers, given) == "bad_signature", given
            name = random.Random(number).choice(list(headers))
            wrong = headers | {name: spoilt(random.Random(number), headers[name].encode()).decode("latin-1")}
            # An equivalent encoding of the same signature.
            if await receiver.take(wrong, body) != "bad_signature":
                assert wrong["webhook-id"] == headers["webhook-id"], wrong
                assert int(float(wrong["webhook-timestamp"])) == int(at.timestamp()), wrong
            if number % 20 == 0:  # a valid signature on an invalid body
                text = given.decode(errors="replace")
                headers["webhook-signature"] = Webhook(secret).sign(f"n-{number}", at, text)
                await refuses_or_reads(lambda h=headers, t=text: receiver.take(h, t.encode()), given)  # type: ignore[misc]


async def test_calls_of_hub_and_register(tmp_path: Path) -> None:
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
    asked = f"<Session_ID>s-1</Session_ID>{patient}<Slot_Id>s</Slot_Id><MO_OID>{CLINIC}</MO_OID>"
    calls = [build_envelope(f'<{name}Request xmlns="{V2}">{asked}</{name}Request>') for name in methods]
    result = "<localUid>u-1</localUid><emdrId>77.1</emdrId><status>success</status>"
    calls += [
        build_envelope(f'<{name}Request xmlns="urn:remd">{result}</{name}Request>', "1.2")
        for name in ("getDocumentFile", "registerDocumentResult")
    ]
    async with booking_town(tmp_path) as (here, hub):
        register = RemdEndpoint(here.context, here.database, Templates(), load_error_actions(), lambda: None)
        for number, given in enumerate(inputs(*calls)):
            door = hub.door if number % len(calls) < len(methods) else register
            call = IncomingCall({"content-type": "text/xml"}, given, "127.0.0.1", asyncio.Event())
            answer = await refuses_or_reads(lambda d=door, c=call: d(c), given)  # type: ignore[misc]
            assert answer is not None, given
            assert answer.status in (200, 400), given
            read_message(answer.body)
        assert here.emias.refs("visit") == []


# List pages.
VALUES: tuple[Any, ...] = (
    None, True, False, -1, 0, 2**53, 1.5, 1e308, "", " ", "0", "9" * 400, "\u0000", "\u202e", "\ufeff1",
    "٣٤", "½", "0001-01-01", "9999-12-31T23:59:59+14:00", "2026-02-30", "24:00", "1e5", "1,5", "<0.5",
    "NaN", "=1+1",
    [], {}, [None], [[]], [{}], {"": None},
)  # fmt: skip


def with_odd_value(chance: random.Random, value: Any) -> Any:
    """Return the document with one value replaced, at any depth."""
    if not isinstance(value, dict | list) or not value or chance.random() < 0.1:
        return chance.choice(VALUES)
    place = chance.choice(list(value) if isinstance(value, dict) else range(len(value)))
    changed = value.copy()
    changed[place] = with_odd_value(chance, value[place])
    return changed


async def test_pages() -> None:
    """A record that is parsed without errors is written back unchanged."""
    forms = {side: RecordForm(side, shipped(side.value).record) for side in BOTH}
    samples = [
        (kind, side, json.dumps(mapping.write(side, {r.name: r.example for r in mapping.rule.fields}, None)))
        for kind, mapping in MAPPINGS.items()
        for side in BOTH
    ]
    headers, whole, chance = {"Content-Type": "application/json"}, 0, random.Random(SEED)
    for number, body in enumerate(inputs(*(sample.encode() for *_, sample in samples))):
        kind, side, sample = samples[number % len(samples)]
        odd = json.dumps(with_odd_value(chance, json.loads(sample))).encode()
        # Most corrupted bodies are invalid JSON and would not reach the mapping.
        given = body if chance.random() < 0.2 else odd

        async def read(
            kind: str = kind, side: Side = side, given: bytes = given
        ) -> tuple[dict[str, Any], dict[str, Any]] | None:
            row = SystemResponse(side, 200, headers, given).object()
            forms[side].observation_if_valid(kind, row)
            reading = MAPPINGS[kind].read(side, row)
            if reading.problems:
                return None
            written = MAPPINGS[kind].write(side, reading.fields, None)
            return reading.fields, MAPPINGS[kind].read(side, written).fields

        both = await refuses_or_reads(read, given)
        assert both is None or both[0] == both[1], given
        whole += both is not None
    assert 0 < whole < EACH


# Tokens.
class Clock:
    def now(self) -> datetime:
        return datetime.now(UTC)

    def monotonic(self) -> float:
        return 1.0

    async def sleep(self, seconds: float) -> None:
        raise AssertionError(seconds)


def certified() -> tuple[rsa.RSAPrivateKey, x509.Certificate]:
    key, name = (
        rsa.generate_private_key(65537, 2048),
        x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, "e")]),
    )
    now = datetime.now(UTC)
    made = x509.CertificateBuilder(name, name, key.public_key(), 7, now, now + timedelta(days=9))
    return key, made.sign(key, hashes.SHA256())


def parts(token: bytes) -> tuple[bytes, bytes]:
    """Return the signed part and the decoded signature, which has several valid base64 encodings."""
    signed, _, tail = token.rpartition(b".")
    return signed, base64.urlsafe_b64decode(tail + b"==")


def encoded(part: Any) -> bytes:
    data = part if isinstance(part, bytes) else json.dumps(part).encode()
    return base64.urlsafe_b64encode(data).rstrip(b"=")


async def test_tokens() -> None:
    key, certificate = certified()
    archive = io.BytesIO()
    with zipfile.ZipFile(archive, "w") as files:
        files.writestr("esia.cer", certificate.public_bytes(Encoding.DER))

    async def fetch() -> bytes:
        return archive.getvalue()

    check = TokenValidator(fetch, Clock(), "CLIENT", "http://esia")
    until = {"iss": "http://esia", "exp": int(datetime.now(UTC).timestamp()) + 86_400}
    person = {"urn:esia:sbj:oid": 1000300010, "urn:esia:sbj:typ": "P", "urn:esia:sbj:is_tru": True}

    def token(claims: dict[str, Any]) -> bytes:
        signed = encoded({"alg": "RS256"}) + b"." + encoded(until | claims)
        return signed + b"." + encoded(key.sign(signed, padding.PKCS1v15(), hashes.SHA256()))

    own = token({"sub": 1000300010, "aud": "CLIENT", "urn:esia:sbj": person})
    access = token({"urn:esia:sbj_id": 1000300010, "client_id": "CLIENT"})
    assert await check.subject(own.decode(), access.decode()) == Subject("1000300010", trusted=True)
    for given in inputs(own):
        text = given.decode("latin-1")
        subject = await refuses_or_reads(lambda t=text: check.subject(t, access.decode()), given)  # type: ignore[misc]
        assert subject is None or parts(given) == parts(own), given


async def test_archives_of_certificates() -> None:
    """ЕСИА distributes its token signing certificates in an archive."""
    archive, (_, certificate) = io.BytesIO(), certified()
    with zipfile.ZipFile(archive, "w", zipfile.ZIP_DEFLATED) as files:
        files.writestr("esia.cer", certificate.public_bytes(Encoding.DER))
        files.writestr("esia.pem", certificate.public_bytes(Encoding.PEM))
    for given in inputs(archive.getvalue()):

        async def fetch(given: bytes = given) -> bytes:
            return given

        check = TokenValidator(fetch, Clock(), "CLIENT", "http://esia")
        token = encoded({"alg": "RS256"}) + b"." + encoded({"iss": "http://esia"}) + b".AAAA"
        assert await refuses_or_reads(lambda c=check, t=token: c.subject(t.decode(), ""), given) is None  # type: ignore[misc]


# Certificates and keys.
@pytest.mark.filterwarnings("ignore::UserWarning")  # unusual but valid input causes warnings
async def test_certificates(tmp_path: Path) -> None:
    _, certificate = certified()
    file = tmp_path / "file"
    chain = serialize_certificates([certificate, certified()[1]], Encoding.DER)
    forms = [certificate.public_bytes(form) for form in (Encoding.PEM, Encoding.DER)]
    for given in itertools.chain([b"0\x00"], inputs(*forms, chain)):
        file.write_bytes(given)
        for reader in (read_certificate, read_key):

            async def read(reader: Callable[[str], Any] = reader) -> Any:
                return reader(str(file))

            found = await refuses_or_reads(read, given)
            assert reader is read_certificate or found is None, "a certificate is no key"


# Files that users upload.
async def test_lists_of_consents(tmp_path: Path) -> None:
    """Every accepted row contains valid identifiers."""
    file, today = tmp_path / "list.csv", date(2026, 12, 1)
    text = "oid;policy_number;consent;birth_date\n1000300010;7756410834123459;согласие № 5;15.03.1985\n"
    for given in inputs(text.encode(), text.encode("cp1251"), text.replace(";", ",").encode("utf-16")):
        file.write_bytes(given)

        async def read() -> list[dict[str, Any]]:
            return read_consents(file).rows

        for row in await refuses_or_reads(read, given) or ():

            async def consent(row: dict[str, Any] = row) -> Any:
                return read_row(1, row, today)

            found = await refuses_or_reads(consent, given)
            if found is not None:
                assert found.wish.account.isdigit(), given
                assert any(map(str.isdigit, found.wish.policy_number)), given


async def test_dictionaries(tmp_path: Path) -> None:
    """A file is either parsed completely or rejected."""
    posts = answers("1.2.643.5.1.13.13.11.1002")
    table = "CODE,NAME\n1,Стационарно\n2,Амбулаторно\n".encode()
    samples = {"one.json": json.dumps(posts).encode(), "1.2.643.5.1.13.13.99.2.322_3.1.csv": table}
    for name, sample in samples.items():
        file = tmp_path / name
        for given in itertools.islice(inputs(sample), EACH // len(samples)):
            file.write_bytes(given)

            async def read(file: Path = file) -> Any:
                return read_dictionaries([file])

            for one in await refuses_or_reads(read, given) or ():
                assert one.rows, given


async def test_exported_journals(tmp_path: Path) -> None:
    """Verification never accepts an entry that is not in the journal."""
    state, file = tmp_path / "state.db", tmp_path / "given.txt"
    upgrade.upgrade(state)
    with closing(sqlite3.connect(state)) as tx:
        for number in range(1, 9):
            journal.append(tx, "main", float(number), {"act": "test", "number": number}, [number])
        sign(tx, 10.0)
        whole = exported(tx, tmp_path).read_bytes()

    def entries(text: bytes) -> set[bytes]:
        """Return the entries without their hashes."""
        return {line[65:] for line in text.split(b"\n") if not line.startswith(b"checkpoint ")}

    assert check(tmp_path / "journal.txt").broken == []
    for given in inputs(whole):
        file.write_bytes(given)

        async def read() -> Any:
            return check(file)

        proof = await refuses_or_reads(read, given)
        assert proof.broken or entries(given) <= entries(whole), given
