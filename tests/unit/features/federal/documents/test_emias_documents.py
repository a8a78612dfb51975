"""If EMIAS creates and signs the documents, medmost registers those files unchanged."""

import json
from base64 import b64encode
from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import pytest
from asn1crypto import cms
from lxml import etree

from contract.system_harness import MemoryVault
from medmost.dispatch import run
from medmost.domain.record import Side
from medmost.features.daily_work.tasks import grouping
from medmost.features.federal.documents.channel import RemdChannel
from medmost.features.federal.documents.drafts import DraftBuilder
from medmost.features.records.pairs.schemas import ReleasePair
from medmost.store.channels.documents import OVERDUE_AFTER_SECONDS
from medmost.store.records import pairs
from medmost.store.transaction import Transaction
from medmost.systems.clock import MachineClock
from medmost.systems.connect import connect_emias
from medmost.systems.contract import SignedFile
from medmost.systems.http.transport import HttpRequest, HttpResponse
from medmost.systems.settings import EmiasSettings
from support.console.server import app_of
from support.documents.clinic import clinic, deliver, record, restart, signature
from support.documents.samples import CREATED, EDITIONS
from support.fakes.fer_hub import BORIS
from support.fakes.remd import Register
from support.memory.app import ManualClock, MemoryEnv


class SignedFileSource:
    """A fake source of signed files from EMIAS. `files` is keyed by the EMIAS record ID."""

    def __init__(self) -> None:
        self.files: dict[str, SignedFile] = {}

    async def signed_file(self, kind: str, ref: str) -> SignedFile | None:
        return self.files.get(ref)


async def signed_document(
    env: MemoryEnv,
    directory: Path,
    ref: str,
    version: int,
    other_policy: bytes = b"",
    created: datetime = CREATED,
) -> SignedFile:
    """Return a record's document as signed in EMIAS, optionally with `other_policy` as its policy number."""

    def make(tx: Transaction) -> tuple[bytes, str]:
        ids = pairs.ids_in_states(tx, ["result"], ["behind", "level"], 10)
        rows = pairs.by_ids(tx, env.context.cipher, ids).values()
        row = next(row for row in rows if row.pair.side(Side.EMIAS).ref == ref)
        draft = DraftBuilder(env.context, EDITIONS).build(tx, row, version, created_at=created.timestamp())
        assert draft.problems == ()
        return draft.body, draft.doctor

    file, doctor = await env.database.read(make)
    file = file.replace(b"7756410834100001", other_policy or b"7756410834100001")
    return SignedFile(file, await signature(directory, file, doctor))


async def test_signed_file_is_registered_unchanged(tmp_path: Path) -> None:
    register = Register()
    emias = SignedFileSource()
    clock = ManualClock()
    async with clinic(tmp_path, clock=clock, remd=register.at(tmp_path), emias=emias) as env:
        register.connect(env)
        ref = env.emias.put("result", record("result"))
        await deliver(env)
        assert (register.received, await env.states("result")) == ([], {"behind": 1})  # not signed yet
        for version, text in ((1, "Первое"), (2, "Второе")):
            env.emias.edit("result", ref, conclusion=text)
            await deliver(env)
            emias.files[ref] = await signed_document(env, tmp_path, ref, version)
            clock.at += 301
            await deliver(env)
            await register.work()
            assert await env.states("result") == {"level": 1}
            assert list(register.registered.values())[-1] == emias.files[ref].file
        assert len(register.registered) == 2


async def test_registered_file_is_served_until_emias_signs_one_for_a_corrected_card(tmp_path: Path) -> None:
    register = Register()
    emias = SignedFileSource()
    clock = ManualClock()
    async with clinic(tmp_path, clock=clock, remd=register.at(tmp_path), emias=emias) as env:
        register.connect(env)
        ref = env.emias.put("result", record("result"))
        await deliver(env)
        for version in (1, 2):
            emias.files[ref] = await signed_document(env, tmp_path, ref, version)
            clock.at += 301
            await deliver(env)
            await register.work()
            env.emias.edit("policy", *env.emias.refs("policy"), birthDate="1985-05-13")
            await env.synchronize()
            assert await env.states("result") == {"behind" if version == 1 else "level": 1}
            assert await register.file(list(register.registered)[-1])
        assert len(register.registered) == 2


def dated(signed: SignedFile, at: datetime | None) -> SignedFile:
    """Return a file whose signature has another signing time, or none."""
    content = cms.ContentInfo.load(signed.by_doctor)
    (signer,) = content["content"]["signer_infos"]
    attributes = [item for item in signer["signed_attrs"] if item["type"].native != "signing_time"]
    times = [{"type": "signing_time", "values": [cms.Time({"utc_time": at})]}] if at else []
    signer["signed_attrs"] = attributes + times
    return SignedFile(signed.file, content.dump(force=True))


CORRECTED = {"conclusion": "Исправлено"}
NEW_LINK = {"documentUrl": "https://emias.example.org/2.pdf"}


@pytest.mark.parametrize("is_polled", [False, True], ids=["last read", "polled first"])
@pytest.mark.parametrize("has_time", [True, False], ids=["signing time", "file's date"])
@pytest.mark.parametrize(
    ("status", "change", "minutes_after_signature", "is_registered"),
    [
        ("final", CORRECTED, 2, False),
        ("final", {"conclusion": None}, 2, False),
        ("final", {"status": "CANCELLED"}, 2, False),
        ("cancelled", {"status": "FINAL"}, 2, False),
        ("final", CORRECTED, 0, True),  # the doctor has saved the record and its signature together
        ("final", CORRECTED, -2, True),
        ("final", NEW_LINK, 2, True),
        ("preliminary", {"status": "FINAL"}, 2, True),  # the signing has confirmed the result
    ],
)
async def test_file_that_was_signed_before_a_correction_waits_for_another(
    tmp_path: Path, status, change, minutes_after_signature, is_registered, has_time, is_polled
) -> None:
    register = Register()
    emias = SignedFileSource()
    clock = ManualClock()
    signed_at = CREATED.astimezone(UTC) + timedelta(seconds=50)
    async with clinic(tmp_path, clock=clock, remd=register.at(tmp_path), emias=emias) as env:
        register.connect(env)
        ref = env.emias.put("result", record("result"))
        await deliver(env)
        signed = await signed_document(env, tmp_path, ref, 1)
        env.emias.put("result", record("result", status=status), ref, signed_at - timedelta(hours=1))
        await deliver(env)
        emias.files[ref] = dated(signed, signed_at if has_time else None)
        changed_at = signed_at + timedelta(minutes=minutes_after_signature)
        env.emias.put("result", env.emias.doc("result", ref) | change, ref, changed_at)
        if is_polled:
            await env.engine.poll_once()
        for _ in range(2):
            clock.at += 301
            while await env.engine.deliverers[Side.GOSUSLUGI]._run_once():
                pass
        await register.work()
        assert len(register.received) == is_registered
        if not is_registered and change == CORRECTED:
            assert await env.states("result") == {"behind": 1}
            signed = await signed_document(env, tmp_path, ref, 1, created=changed_at)
            emias.files[ref] = dated(signed, changed_at if has_time else None)
            clock.at += 301
            await deliver(env)
            await register.work()
            assert list(register.registered.values()) == [emias.files[ref].file]


@pytest.mark.parametrize(("minutes_after_correction", "is_registered"), [(0, True), (-3, False)])
async def test_signature_from_a_slow_clock_has_the_date_of_its_file(
    tmp_path: Path, minutes_after_correction: int, is_registered: bool
) -> None:
    register = Register()
    emias = SignedFileSource()
    clock = ManualClock()
    corrected_at = CREATED + timedelta(hours=1, seconds=50)
    async with clinic(tmp_path, clock=clock, remd=register.at(tmp_path), emias=emias) as env:
        register.connect(env)
        ref = env.emias.put("result", record("result"))
        await deliver(env)
        env.emias.put("result", env.emias.doc("result", ref) | CORRECTED, ref, corrected_at)
        await deliver(env)
        created = corrected_at + timedelta(minutes=minutes_after_correction)
        signed = await signed_document(env, tmp_path, ref, 1, created=created)
        emias.files[ref] = dated(signed, created.astimezone(UTC) - timedelta(minutes=4))
        clock.at += 301
        await deliver(env)
        assert len(register.received) == is_registered


async def test_file_that_stays_outdated_gets_a_task(tmp_path: Path) -> None:
    register = Register()
    emias = SignedFileSource()
    clock = ManualClock()
    signed_at = CREATED.astimezone(UTC)
    async with clinic(tmp_path, clock=clock, remd=register.at(tmp_path), emias=emias) as env:

        async def causes_after(seconds: float) -> list[str]:
            clock.at += seconds
            await env.synchronize()
            tasks = await env.database.read(lambda tx: grouping.current(tx, None, clock.now()))
            return [group.problem.cause for task in tasks for group in task.groups]

        register.connect(env)
        ref = env.emias.put("result", record("result", conclusion=None))
        await deliver(env)
        # One poll finds both the signed conclusion and a later link.
        env.emias.put("result", record("result") | NEW_LINK, ref, signed_at + timedelta(minutes=1))
        await deliver(env)
        signed = await signed_document(env, tmp_path, ref, 1)
        emias.files[ref] = dated(signed, signed_at)
        assert await causes_after(OVERDUE_AFTER_SECONDS - 600) == []
        assert await causes_after(1200) == ["refused"]
        assert register.received == []

        emias.files[ref] = dated(signed, signed_at + timedelta(days=4))
        (pair,) = await env.database.read(lambda tx: pairs.ids_in_states(tx, ["result"], ["refused"], 10))
        await run(app_of(env, tmp_path), ReleasePair(pair=pair))
        assert await causes_after(1) == []
        await register.work()
        assert list(register.registered.values()) == [signed.file]


@pytest.mark.parametrize("version", [1, 2])
@pytest.mark.parametrize(("minutes_after_correction", "is_registered"), [(-2, False), (2, True)])
async def test_later_change_of_other_values_does_not_move_the_time_of_a_correction(
    tmp_path: Path, version: int, minutes_after_correction: int, is_registered: bool
) -> None:
    register = Register()
    emias = SignedFileSource()
    clock = ManualClock()
    corrected_at = CREATED.astimezone(UTC) + timedelta(hours=1)
    async with clinic(tmp_path, clock=clock, remd=register.at(tmp_path), emias=emias) as env:
        register.connect(env)
        ref = env.emias.put("result", record("result"))
        await deliver(env)
        if version == 2:
            emias.files[ref] = await signed_document(env, tmp_path, ref, 1)
            clock.at += 301
            await deliver(env)
            await register.work()
        for change, hours in ((CORRECTED, 0), (NEW_LINK, 1)):
            changed_at = corrected_at + timedelta(hours=hours)
            env.emias.put("result", env.emias.doc("result", ref) | change, ref, changed_at)
            await deliver(env)
        env.emias.edit("policy", *env.emias.refs("policy"), phone="+79160000001")
        signed = await signed_document(env, tmp_path, ref, version)
        emias.files[ref] = dated(signed, corrected_at + timedelta(minutes=minutes_after_correction))
        for _ in range(2):
            clock.at += 301
            await deliver(env)
        await register.work()
        assert (signed.file in register.registered.values()) == is_registered


@pytest.mark.parametrize("change", [{"confidentialityCode": "NOPAT"}, {"policyNumber": BORIS}, CORRECTED])
async def test_change_that_is_polled_after_the_claim_stops_a_file(
    tmp_path: Path, monkeypatch, change
) -> None:
    register = Register()
    emias = SignedFileSource()
    clock = ManualClock()
    async with clinic(tmp_path, clock=clock, remd=register.at(tmp_path), emias=emias) as env:
        register.connect(env)
        ref = env.emias.put("result", record("result"))
        await deliver(env)
        emias.files[ref] = dated(await signed_document(env, tmp_path, ref, 1), CREATED.astimezone(UTC))
        write = RemdChannel.write

        async def poll_and_write(*arguments):
            monkeypatch.setattr(RemdChannel, "write", write)
            env.emias.put("result", env.emias.doc("result", ref) | change, ref, CREATED + timedelta(hours=1))
            await env.engine.poll_once()
            return await write(*arguments)

        monkeypatch.setattr(RemdChannel, "write", poll_and_write)
        clock.at += 301
        await deliver(env)
        assert (RemdChannel.write, register.received) == (write, [])


async def test_rejected_signature_is_fetched_again(tmp_path: Path) -> None:
    register = Register()
    emias = SignedFileSource()
    clock = ManualClock()
    async with clinic(tmp_path, clock=clock, remd=register.at(tmp_path), emias=emias) as env:
        register.connect(env)
        ref = env.emias.put("result", record("result"))
        await deliver(env)
        for code in ("SIGNATURE_VERIFICATION_ERROR", ""):
            emias.files[ref] = await signed_document(env, tmp_path, ref, 1)
            clock.at += 301
            await deliver(env)
            ((_, card),) = register.cards.values()
            assert b64encode(emias.files[ref].by_doctor).decode() in card.all("data")
            await register.work(code)
        assert await env.states("result") == {"level": 1}


async def test_signed_file_needs_no_confirmation_of_assumed_values(tmp_path: Path) -> None:
    register = Register()
    emias = SignedFileSource()
    clock = ManualClock()
    async with clinic(tmp_path, clock=clock) as env:
        register.connect(env)
        ref = env.emias.put("result", record("result", category="diagnostic", study_code="7014145"))
        await restart(env, tmp_path, remd=register.at(tmp_path), emias=emias, defaults_confirmed=False)
        emias.files[ref] = await signed_document(env, tmp_path, ref, 1)
        clock.at += 301
        await deliver(env)
        await register.work()
        assert list(register.registered.values()) == [emias.files[ref].file]


async def test_file_of_another_patient_is_quarantined(tmp_path: Path) -> None:
    register = Register()
    emias = SignedFileSource()
    clock = ManualClock()
    async with clinic(tmp_path, clock=clock, remd=register.at(tmp_path), emias=emias) as env:
        register.connect(env)
        ref = env.emias.put("result", record("result"))
        await deliver(env)
        emias.files[ref] = await signed_document(env, tmp_path, ref, 1, b"7756410834100002")
        clock.at += 301
        await deliver(env)
        assert (register.received, await env.states("result")) == ([], {"quarantined": 1})


async def test_signed_file_is_requested_as_the_system_file_specifies() -> None:
    urls: list[str] = []

    class FakeTransport:
        async def __call__(self, request: HttpRequest) -> HttpResponse:
            body: dict[str, Any] = {"access_token": "t", "expires_in": 3600}
            if "updatedSince" in request.url:  # the health check that verifies a 404 without an error code
                body = {"items": [], "serverTime": "2026-11-23T10:00:00+03:00"}
            elif "/oauth/" not in request.url:
                urls.append(request.url)
                signatures = {"doctor": b64encode(b"d").decode()}
                body = {"file": b64encode(b"<x/>").decode(), "signatures": signatures}
            status = 404 if request.url.endswith("unsigned/document") else 200
            return HttpResponse(status, {"Content-Type": "application/json"}, json.dumps(body).encode())

        async def close(self) -> None: ...

    credentials = dict.fromkeys(("client_id", "client_secret", "api_key", "webhook_secret"), "x")
    settings = EmiasSettings(
        base_url="https://emias.example.org", collections={"result": "results"}, **credentials
    )
    emias = connect_emias(settings, MemoryVault(), MachineClock(), transport=FakeTransport())
    assert await emias.signed_file("result", "r-1") == SignedFile(b"<x/>", b"d")
    assert await emias.signed_file("result", "unsigned") is None
    assert urls[0] == "https://emias.example.org/api/v1/results/r-1/document"


def _set(path: str, attribute: str, value: str) -> Callable[[etree._Element], None]:
    return lambda root: root.find(path).set(attribute, value)


def _remove(*paths: str) -> Callable[[etree._Element], None]:
    def remove(root: etree._Element) -> None:
        for element in [root.find(path) for path in paths]:
            element.getparent().remove(element)

    return remove


SNILS = ".//{*}patientRole/{*}id[@root='1.2.643.100.3']"
BIRTH = ".//{*}birthTime"
POLICY = ".//{*}InsurancePolicy"


@pytest.mark.parametrize(
    ("change", "state"),
    [
        (_set(SNILS, "extension", "087-654-303 00"), "quarantined"),
        (_set(BIRTH, "value", "19010101"), "quarantined"),
        (_remove(SNILS), "refused"),
        (_remove(BIRTH), "refused"),
        (_remove(SNILS, POLICY), "refused"),
        (_set("{*}effectiveTime", "value", "20261201"), "refused"),
        (_remove(POLICY), "level"),  # paid care
        (_set("{*}effectiveTime", "value", "202612011100+04"), "level"),
    ],
)
async def test_file_is_registered_only_for_the_same_snils_and_birth_date(
    tmp_path: Path, change: Callable[[etree._Element], None], state: str
) -> None:
    register = Register()
    emias = SignedFileSource()
    clock = ManualClock()
    async with clinic(tmp_path, clock=clock, remd=register.at(tmp_path), emias=emias) as env:
        register.connect(env)
        ref = env.emias.put("result", record("result"))
        await deliver(env)
        root = etree.fromstring((await signed_document(env, tmp_path, ref, 1)).file)
        change(root)
        file = etree.tostring(root, encoding="UTF-8")
        emias.files[ref] = SignedFile(file, await signature(tmp_path, file))
        clock.at += 301
        await deliver(env)
        await register.work()
        assert (len(register.received), await env.states("result")) == (int(state == "level"), {state: 1})
