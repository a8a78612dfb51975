"""A signed document is registered in РЭМД once, in its latest version, even if responses are lost."""

import asyncio
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import pytest
from markupsafe import Markup

from medmost.domain.record import Side
from medmost.domain.states import DocumentState
from medmost.features.federal.documents.cda.parse import organization_and_patient
from medmost.features.federal.documents.remd.blocked_organizations import active_blocks, block_organization
from medmost.store.channels import documents
from medmost.store.channels.documents import StoredDocument
from medmost.store.records import pairs
from medmost.store.records.outbox import deliveries
from medmost.sync.rereads.patient_links import close_link
from medmost.systems.http.transport import HttpRequest, HttpResponse
from medmost.systems.signing.signer import make_signer
from medmost.systems.soap.envelope import (
    Addressing,
    IncomingCall,
    Templates,
    Version,
    build_envelope,
    build_signed_envelope,
    fault,
)
from support.documents.clinic import clinic, deliver, record, sign, sign_all, signature, waiting
from support.fakes.remd import Register
from support.memory.app import ManualClock, MemoryEnv
from support.memory.visits import ANNA
from support.signing_keys import ecdsa_files
from support.stored_links import all_links

pytestmark = pytest.mark.slow

RESULT_TIMEOUT_SECONDS = 21_600.0


async def in_state(env: MemoryEnv, state: DocumentState) -> list[StoredDocument]:
    return await env.database.read(lambda tx: documents.in_state(tx, env.context.cipher, state, 10))


async def last_response(env: MemoryEnv) -> str | None:
    ids = await env.database.read(lambda tx: pairs.ids_in_states(tx, ["result"], ["behind"], 10))
    (row,) = (await env.database.read(lambda tx: pairs.by_ids(tx, env.context.cipher, ids))).values()
    return row.pair.delivery.failures.get("gosuslugi")


async def counted(env: MemoryEnv) -> dict[str, int]:
    """Return the monthly report's figures about results and documents."""
    query = (
        "SELECT figure, SUM(count) FROM monthly_count WHERE kind = 'result' OR figure LIKE '%documents' "
        "GROUP BY figure"
    )
    return dict(await env.database.read(lambda tx: tx.execute(query).fetchall()))


async def advance_hours(env: MemoryEnv, clock: ManualClock, hours: int = 8) -> None:
    for _ in range(hours * 2):
        clock.at += 1801
        await deliver(env)


async def test_document_is_registered_after_the_success_callback(tmp_path: Path) -> None:
    register = Register()
    async with clinic(tmp_path, remd=register.at(tmp_path)) as env:
        register.connect(env)
        ref = env.emias.put("result", record("result"))
        await deliver(env)
        assert register.received == []  # nothing is sent before signing
        await sign_all(env, tmp_path)
        assert (await env.states("result"), len(register.received)) == ({"behind": 1}, 1)
        await register.work()
        assert await env.states("result") == {"level": 1}
        (first,) = await in_state(env, DocumentState.REGISTERED)
        assert first.contents.emdr_id == "186.77.26.12.000000000"
        await register.send_result(first.uid, "again")  # a duplicate callback
        await register.send_result(first.uid, "late", "VALIDATION_ERROR")
        assert (await env.states("result"), await register.file(first.uid)) == (
            {"level": 1},
            first.contents.file,
        )

        env.emias.edit("result", ref, conclusion="Исправлено")
        await deliver(env)
        await sign_all(env, tmp_path)
        await register.work()
        assert (await env.states("result"), len(register.registered)) == ({"level": 1}, 2)
        (text,) = register.latest().values()
        assert "Исправлено" in text.decode()


async def test_rejection_is_stored_and_cleared_by_correcting_the_record(tmp_path: Path) -> None:
    register = Register()
    async with clinic(tmp_path, remd=register.at(tmp_path)) as env:
        register.connect(env)
        ref = env.emias.put("result", record("result"))
        await deliver(env)
        await sign_all(env, tmp_path)
        await register.work("VALIDATION_ERROR", "У1-21")
        assert await env.states("result") == {"refused": 1}
        (rejected,) = await in_state(env, DocumentState.REFUSED)
        assert "У1-21" in rejected.contents.rejection
        env.emias.edit("result", ref, conclusion="Исправлено")
        await deliver(env)
        await sign_all(env, tmp_path)
        await register.work()
        assert (await env.states("result"), len(register.registered)) == ({"level": 1}, 1)


@pytest.mark.parametrize("version", ["1.1", "1.2"])
async def test_fault_is_stored_while_the_document_is_retried(tmp_path: Path, version: Version) -> None:
    class FailingRegister(Register):
        async def __call__(self, request: HttpRequest) -> HttpResponse:
            return HttpResponse(500, {}, fault("department is null", version))

    register = FailingRegister()
    async with clinic(tmp_path, remd=register.at(tmp_path)) as env:
        register.connect(env)
        env.emias.put("result", record("result"))
        await deliver(env)
        await sign_all(env, tmp_path)
        assert await last_response(env) == "Fault: department is null"


async def test_temporary_error_is_stored_while_the_document_is_retried(tmp_path: Path) -> None:
    register = Register()
    async with clinic(tmp_path, remd=register.at(tmp_path)) as env:
        register.connect(env)
        env.emias.put("result", record("result"))
        await deliver(env)
        await sign_all(env, tmp_path)
        await register.work("GET_DOCUMENT_FILE_ERROR", "connect timed out")
        assert await last_response(env) == "GET_DOCUMENT_FILE_ERROR: connect timed out"


async def test_patient_mismatch_is_cleared_by_correcting_the_policy(tmp_path: Path) -> None:
    register = Register()
    async with clinic(tmp_path, remd=register.at(tmp_path)) as env:
        register.connect(env)
        env.emias.put("result", record("result"))
        await deliver(env)
        await sign_all(env, tmp_path)
        await register.work("PATIENT_MPI_MISMATCH")
        for _ in range(3):  # nothing changed, so nothing is resent
            await deliver(env)
        assert (await env.states("result"), len(register.received)) == ({"refused": 1}, 1)
        (policy,) = env.emias._of("policy")
        env.emias.edit("policy", policy, lastName="Кузнецова")
        await deliver(env)
        await deliver(env)
        (document,) = await waiting(env)
        assert "Кузнецова" in document.contents.file.decode()
        await sign_all(env, tmp_path)
        await register.work()
        assert (await env.states("result"), len(register.registered)) == ({"level": 1}, 1)
        assert await counted(env) == {"registered_documents": 1, "rejected_documents": 1, "delivered": 1}


@pytest.mark.parametrize("fault", ["unreachable", "drops_responses", "silent", "calls_back_early", "busy"])
async def test_lost_early_and_late_responses_register_each_version_once(tmp_path: Path, fault: str) -> None:
    register = Register()
    clock = ManualClock()
    async with clinic(tmp_path, clock=clock, remd=register.at(tmp_path)) as env:
        register.connect(env)
        ref = env.emias.put("result", record("result"))
        for text in ("Первый", "Второй"):
            env.emias.edit("result", ref, conclusion=text)
            await deliver(env)
            if fault != "busy":
                setattr(register, fault, True)
            await sign_all(env, tmp_path)
            await register.work("RATE_LIMIT" if fault == "busy" else "")
            if fault != "busy":
                setattr(register, fault, False)
            await advance_hours(env, clock)
            await register.work()
            assert (await env.states("result"), await waiting(env)) == ({"level": 1}, [])
            (file,) = register.latest().values()
            assert text in file.decode()
        assert len(register.registered) == 2
        assert await counted(env) == {"registered_documents": 2, "delivered": 2}


async def test_correction_follows_the_document_whose_response_was_lost(tmp_path: Path) -> None:
    register = Register()
    clock = ManualClock()
    async with clinic(tmp_path, clock=clock, remd=register.at(tmp_path)) as env:
        register.connect(env)
        ref = env.emias.put("result", record("result"))
        await deliver(env)
        await sign_all(env, tmp_path)
        await register.work()
        register.silent = True
        for text in ("Первая правка", "Вторая правка"):
            env.emias.edit("result", ref, conclusion=text)
            await deliver(env)
            await sign_all(env, tmp_path)
            await register.work()
        register.silent = False
        await advance_hours(env, clock, 16)
        await sign_all(env, tmp_path)
        await register.work()
        assert await env.states("result") == {"level": 1}
        (file,) = register.latest().values()
        assert "Вторая правка" in file.decode()


async def test_file_is_withheld_after_consent_is_withdrawn(tmp_path: Path) -> None:
    register = Register()
    async with clinic(tmp_path, remd=register.at(tmp_path)) as env:
        register.connect(env)
        env.emias.put("result", record("result"))
        await deliver(env)
        await sign_all(env, tmp_path)
        (link,) = await env.database.read(lambda tx: all_links(tx, env.context.cipher))
        await env.database.write(lambda tx: close_link(tx, env.context, link.id, "anna"))
        await register.work()
        assert register.registered == {}
        assert await env.database.read(documents.count) == {}
        assert await register.file("3f2b6c1e-7777-4111-8222-000000000186") == b""


@pytest.mark.parametrize("is_withdrawn", [True, False])
async def test_document_that_waited_for_the_rate_limit_needs_the_consent(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, is_withdrawn: bool
) -> None:
    register = Register()
    remd = register.at(tmp_path)
    is_waiting = asyncio.Event()
    is_allowed = asyncio.Event()
    sent: list[bytes] = []

    def wait(_now: float) -> float:
        is_waiting.set()
        return 0.0 if is_allowed.is_set() else 0.001

    async def transport(request: Any) -> Any:
        sent.append(request.body or b"")
        return await register(request)

    async with clinic(tmp_path, remd=remd) as env:
        register.connect(env)
        env.emias.put("result", record("result"))
        await deliver(env)
        monkeypatch.setattr(remd._rate_limiter, "wait", wait)
        monkeypatch.setattr(remd._soap, "_transport", transport)
        sending = asyncio.create_task(sign_all(env, tmp_path))
        await is_waiting.wait()
        if is_withdrawn:
            (link,) = await env.database.read(lambda tx: all_links(tx, env.context.cipher))
            await env.database.write(lambda tx: close_link(tx, env.context, link.id, "anna"))
        is_allowed.set()
        await sending
        assert sum(b"registerDocumentRequest" in body for body in sent) == (0 if is_withdrawn else 1)


async def test_registered_document_is_never_sent_after_consent_is_withdrawn(tmp_path: Path) -> None:
    register = Register()
    clock = ManualClock()
    async with clinic(tmp_path, clock=clock, remd=register.at(tmp_path)) as env:
        register.connect(env)
        env.emias.put("result", record("result"))
        await deliver(env)
        await sign_all(env, tmp_path)
        await register.work()
        (document,) = await in_state(env, DocumentState.REGISTERED)
        patient = organization_and_patient(document.contents.file)[1]
        channel: Any = env.engine.deliverers[Side.GOSUSLUGI].system
        assert await register.file(document.uid) == document.contents.file
        (link,) = await env.database.read(lambda tx: all_links(tx, env.context.cipher))
        await env.database.write(lambda tx: close_link(tx, env.context, link.id, "anna"))
        assert await env.database.read(documents.count_withheld) == 1

        sent: list[bytes] = []
        transport = register.__call__
        channel._channels["result"]._registration.remd._soap._transport = lambda request: (
            sent.append(request.body or b"") or transport(request)
        )
        await register.send_result(
            document.uid, document.contents.message
        )  # a late result triggers no request
        register.registered.clear()  # the registry lost the document and would accept it again
        clock.at += 3600
        assert await register.file(document.uid) == b""
        assert await channel.registry_channel("result").compare_with_register("result") == []
        assert not await channel.registry_channel("result").register_again("result", str(document.pair))
        for _ in range(3):
            clock.at += 3600
            await deliver(env)
        assert not [body for body in sent if patient.encode() in body or b"registerDocumentRequest" in body]

        await env.link(ANNA)  # a new consent makes the file available again
        assert await register.file(document.uid) == document.contents.file


async def test_blocked_organization_is_retried_with_one_document_at_a_time(tmp_path: Path) -> None:
    register = Register()
    clock = ManualClock()
    async with clinic(tmp_path, clock=clock, remd=register.at(tmp_path)) as env:
        register.connect(env)

        async def registry_events() -> list[str]:
            query = "SELECT event FROM event WHERE event LIKE 'registry%' ORDER BY id"
            return [event for (event,) in await env.database.read(lambda tx: tx.execute(query).fetchall())]

        for number in range(4):
            env.emias.put("result", record("result", document_id=f"LAB-{number}"))
        await deliver(env)
        first, second, *_ = await waiting(env)
        for document in (first, second):
            await sign(env, document, await signature(tmp_path, document.contents.file))
        await deliver(env)
        await register.work("NO_RMIS", "организация не привязана к РМИС")
        await sign_all(env, tmp_path)
        assert (len(register.received), await registry_events()) == (2, ["registry"])
        assert await env.states("result") == {"behind": 4}
        for _ in range(8):  # two hours, with one document every 15 minutes
            clock.at += 901
            await deliver(env)
            await register.work("NO_RMIS")
        assert (len(register.received), await registry_events()) == (10, ["registry"])

        clock.at += 901  # the organization's registration is valid again
        await deliver(env)
        await register.work()
        await deliver(env)
        await register.work()
        assert (await env.states("result"), len(register.registered)) == ({"level": 4}, 4)
        assert (len(register.received), await registry_events()) == (14, ["registry", "registry-ok"])
        await register.send_result(first.uid, "an old message", "NO_RMIS")
        assert await env.database.read(active_blocks) == {}


async def test_blocked_organization_does_not_block_others(tmp_path: Path) -> None:
    register = Register()
    async with clinic(tmp_path, remd=register.at(tmp_path)) as env:
        now = env.context.clock.now()
        for pair in (101, 102):
            await env.database.write(
                lambda tx, pair=pair: block_organization(tx, env.context, "1.2.3", "NO_RMIS", now, pair=pair)
            )
        register.connect(env)
        env.emias.put("result", record("result"))
        await deliver(env)
        await sign_all(env, tmp_path)
        await register.work()
        assert await env.states("result") == {"level": 1}
        assert list(await env.database.read(active_blocks)) == ["1.2.3"]


async def test_callback_rejects_unlisted_addresses_and_invalid_requests(tmp_path: Path) -> None:
    register = Register()
    async with clinic(tmp_path, remd=register.at(tmp_path)) as env:
        register.connect(env)
        assert register.endpoint is not None
        for address, body, status in (
            ("10.1.2.3", b"", 403),
            ("127.0.0.1", b"<nonsense", 500),
            ("127.0.0.1", build_envelope("<stop/>"), 500),
        ):
            response = await register.endpoint(IncomingCall({}, body, address, asyncio.Event()))
            assert (response.status, b"Fault" in response.body) == (status, True)


async def test_canceled_result_replaces_its_document_with_a_cancellation(tmp_path: Path) -> None:
    register = Register()
    async with clinic(tmp_path, remd=register.at(tmp_path)) as env:
        register.connect(env)
        ref = env.emias.put("result", record("result"))
        env.emias.put("result", record("result", document_id="never registered", status="cancelled"))
        await deliver(env)
        await sign_all(env, tmp_path)
        await register.work()
        env.emias.edit("result", ref, status="CANCELLED")
        await deliver(env)
        await sign_all(env, tmp_path)
        await register.work()
        (file,) = register.latest().values()
        assert ("Исследование отменено" in file.decode(), len(register.registered)) == (True, 2)
        assert await env.states("result") == {"level": 1, "withheld": 1}


@pytest.mark.parametrize("is_emptied_again", [False, True])
async def test_cancellation_that_lacked_the_patients_data_follows_the_corrected_card(
    tmp_path: Path, is_emptied_again: bool
) -> None:
    register = Register()
    clock = ManualClock()
    async with clinic(tmp_path, remd=register.at(tmp_path), clock=clock) as env:
        register.connect(env)
        ref = env.emias.put("result", record("result"))
        await deliver(env)
        await sign_all(env, tmp_path)
        await register.work()
        (card,) = env.emias.refs("policy")
        complete = env.emias.doc("policy", card)
        policy = env.context.mappings["policy"]
        fields = policy.read(Side.EMIAS, complete).fields | {"snils": None}
        env.emias.put("policy", policy.write(Side.EMIAS, fields, None), card)
        env.emias.edit("result", ref, status="CANCELLED")
        for _ in range(2):
            await deliver(env)
        assert (await env.states("result"), await waiting(env)) == ({"refused": 1}, [])

        if is_emptied_again:  # before the doctor has signed the cancellation
            env.emias.put("policy", complete, card)
            await advance_hours(env, clock, 1)
            env.emias.put("policy", policy.write(Side.EMIAS, fields, None), card)
            await advance_hours(env, clock, 3)
        env.emias.put("policy", complete, card)
        for _ in range(2):
            await deliver(env)
        await sign_all(env, tmp_path)
        await register.work()
        (file,) = register.latest().values()
        assert ("Исследование отменено" in file.decode(), await env.states("result")) == (True, {"level": 1})


async def test_file_request_requires_a_trusted_signature(tmp_path: Path) -> None:
    register = Register()
    clock = ManualClock()
    async with clinic(tmp_path, clock=clock, remd=register.at(tmp_path)) as env:
        gateway = make_signer("ecdsa", *map(str, ecdsa_files(tmp_path)))
        register.connect(env, [gateway.certificate()])
        env.emias.put("result", record("result"))
        await deliver(env)
        await sign_all(env, tmp_path)
        (document,) = await in_state(env, DocumentState.SENT)
        template = (
            "<e:getDocumentFileRequest xmlns:e='urn:e'><e:localUid>{}</e:localUid></e:getDocumentFileRequest>"
        )
        request_body = Markup(template).format(document.uid)  # noqa: S704
        addressing = Addressing(
            client_entity_id="", action="getDocumentFile", message_id="1", to="", reply_to=""
        )
        at = datetime.fromtimestamp(clock.now(), UTC)
        assert register.endpoint is not None
        for signer, status in ((gateway, 200), (make_signer("ecdsa", *map(str, ecdsa_files(tmp_path))), 403)):
            call = await build_signed_envelope(Templates(), request_body, addressing, signer, at)
            response = await register.endpoint(IncomingCall({}, call, "127.0.0.1", asyncio.Event()))
            assert (response.status, b"<e:data>" in response.body) == (status, status == 200)
        response = await register.endpoint(
            IncomingCall({}, build_envelope(request_body), "127.0.0.1", asyncio.Event())
        )
        assert (response.status, b"<e:data>" in response.body) == (403, False)


@pytest.mark.parametrize("names", ["the message alone", "no number", "it is there already"])
async def test_minimal_result_callback_is_accepted(tmp_path: Path, names: str) -> None:
    register = Register()
    async with clinic(tmp_path, remd=register.at(tmp_path)) as env:
        register.connect(env)
        env.emias.put("result", record("result"))
        await deliver(env)
        await sign_all(env, tmp_path)
        (document,) = await in_state(env, DocumentState.SENT)
        uid = document.uid
        message = document.contents.message
        result = {
            "the message alone": f"<relatesToMessage>urn:uuid:{message}</relatesToMessage>"
            "<status>success</status><registryItem><emdrId>186.77.26.12.000000007</emdrId></registryItem>",
            "no number": f"<localUid>{uid}</localUid><status>success</status>",
            "it is there already": f"<localUid>{uid}</localUid><status>error</status><errors><item>"
            "<code>NOT_UNIQUE_PROVIDED_ID</code><message>Уже есть</message></item></errors>",
        }[names]
        await register._call(f"<sendRegisterDocumentResult>{result}</sendRegisterDocumentResult>")
        assert await env.states("result") == {"level": 1}
        (registered,) = await in_state(env, DocumentState.REGISTERED)
        assert bool(registered.contents.emdr_id) == (names == "the message alone")


@pytest.mark.parametrize("fault_name", ["result twice", "result lost"])
async def test_document_counts_once_when_it_is_registered(tmp_path: Path, fault_name: str) -> None:
    register = Register()
    register.has_fault = lambda name: name == fault_name
    clock = ManualClock()
    counted = []
    async with clinic(tmp_path, clock=clock, remd=register.at(tmp_path)) as env:
        register.connect(env)
        registration = env.engine.deliverers[Side.GOSUSLUGI].system.registry_channel("result")._registration
        for receiver in (registration, register.endpoint):
            receiver._on_registered = counted.extend
        env.emias.put("result", record("result"))
        await deliver(env)
        await sign_all(env, tmp_path)
        assert counted == []
        await register.work()
        clock.at += 700
        await registration.search_unconfirmed("result")
        assert [outcome.result for outcome in counted] == ["ok"]


async def test_document_is_resent_although_the_search_has_a_server_fault(tmp_path: Path) -> None:
    register = Register()
    register.has_fault = lambda name: name == "card forgotten"
    register._search = lambda _: HttpResponse(500, {}, fault("error").replace(b"Client", b"Server"))
    clock = ManualClock()
    remd = register.at(tmp_path)
    async with clinic(tmp_path, clock=clock, remd=remd) as env:
        register.connect(env)
        env.emias.put("result", record("result"))
        await deliver(env)
        await sign_all(env, tmp_path)
        clock.at += remd.settings.patience + 1
        await deliver(env)
        assert len(register.received) == 2


@pytest.mark.parametrize("is_correction", [False, True])
async def test_server_fault_that_never_ends_fails_the_delivery(tmp_path: Path, is_correction: bool) -> None:
    async def failing(_request: HttpRequest) -> HttpResponse:
        return HttpResponse(500, {}, fault("error").replace(b"Client", b"Server"))

    register = Register()
    clock = ManualClock()
    remd = register.at(tmp_path)
    async with clinic(tmp_path, clock=clock, remd=remd) as env:
        register.connect(env)
        ref = env.emias.put("result", record("result"))
        await deliver(env)
        if is_correction:
            await sign_all(env, tmp_path)
            await register.work()
            env.emias.edit("result", ref, conclusion="Исправлено")
            await deliver(env)
        remd._soap._transport = failing
        await sign_all(env, tmp_path)
        for _ in range(5):
            clock.at += 86400
            await deliver(env)
        remd._soap._transport = register
        (failed,) = await env.database.read(deliveries.list_failed)
        assert failed.state == ("waiting" if is_correction else "dead")  # a correction is still retried
        if is_correction:
            for _ in range(2):
                clock.at += 450
                await deliver(env)
            await register.work()
            assert (await env.states("result"), len(register.received)) == ({"level": 1}, 2)
            assert not await env.database.read(deliveries.list_failed)


async def test_correction_that_is_registered_despite_a_fault_is_not_sent_again(tmp_path: Path) -> None:
    async def failing(request: HttpRequest) -> HttpResponse:
        await register(request)
        return HttpResponse(500, {}, fault("error").replace(b"Client", b"Server"))

    register = Register()
    clock = ManualClock()
    remd = register.at(tmp_path)
    async with clinic(tmp_path, clock=clock, remd=remd) as env:
        register.connect(env)
        ref = env.emias.put("result", record("result"))
        await deliver(env)
        await sign_all(env, tmp_path)
        await register.work()
        env.emias.edit("result", ref, conclusion="Исправлено")
        await deliver(env)
        remd._soap._transport = failing
        await sign_all(env, tmp_path)
        await register.work()
        remd._soap._transport = register
        clock.at += 3600
        await deliver(env)
        assert (await env.states("result"), len(register.received)) == ({"level": 1}, 2)
