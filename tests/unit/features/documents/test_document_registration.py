"""A signed document is registered in РЭМД once, in its latest version, even if responses are lost."""

from __future__ import annotations

import asyncio
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import pytest
from markupsafe import Markup

from medmost.domain.record import Side
from medmost.domain.states import DocumentState
from medmost.features.documents.cda.parse import whose
from medmost.features.documents.remd.blocked_organizations import active_blocks, block_organization
from medmost.store.channels import documents
from medmost.store.channels.documents import StoredDocument
from medmost.store.records import links, pairs
from medmost.store.transaction import Transaction
from medmost.sync.inbound.patient_links import close_link
from medmost.sync.pairs.replan import replan
from medmost.sync.pairs.unit_of_work import UnitOfWork
from medmost.systems.signing.signer import make_signer
from medmost.systems.soap.envelope import (
    Addressing,
    IncomingCall,
    Templates,
    build_envelope,
    build_signed_envelope,
)
from support.documents.clinic import clinic, deliver, record, sign, sign_all, signature, waiting
from support.fakes.remd import Register
from support.memory.app import HandClock, Town
from support.memory.visits import ANNA
from support.signing_keys import ecdsa_files

PATIENCE = 21_600.0


async def in_state(here: Town, state: DocumentState) -> list[StoredDocument]:
    return await here.database.read(lambda tx: documents.in_state(tx, here.context.cipher, state, 10))


async def advance_hours(here: Town, clock: HandClock, hours: int = 8) -> None:
    for _ in range(hours * 2):
        clock.at += 1801
        await deliver(here)


async def test_document_is_registered_after_the_success_callback(tmp_path: Path) -> None:
    register = Register()
    async with clinic(tmp_path, remd=register.at(tmp_path)) as here:
        register.calls(here)
        ref = here.emias.put("result", record("result"))
        await deliver(here)
        assert register.heard == []  # nothing is sent before signing
        await sign_all(here, tmp_path)
        assert (await here.states("result"), len(register.heard)) == ({"behind": 1}, 1)
        await register.work()
        assert await here.states("result") == {"level": 1}
        (first,) = await in_state(here, DocumentState.REGISTERED)
        assert first.contents.emdr_id == "186.77.26.12.000000000"
        await register.tell(first.uid, "again")  # a duplicate callback
        await register.tell(first.uid, "late", "VALIDATION_ERROR")
        assert (await here.states("result"), await register.file(first.uid)) == (
            {"level": 1},
            first.contents.file,
        )

        here.emias.edit("result", ref, conclusion="Исправлено")
        await deliver(here)
        await sign_all(here, tmp_path)
        await register.work()
        assert (await here.states("result"), len(register.registered)) == ({"level": 1}, 2)
        (text,) = register.latest().values()
        assert "Исправлено" in text.decode()


async def test_rejection_is_stored_and_cleared_by_correcting_the_record(tmp_path: Path) -> None:
    register = Register()
    async with clinic(tmp_path, remd=register.at(tmp_path)) as here:
        register.calls(here)
        ref = here.emias.put("result", record("result"))
        await deliver(here)
        await sign_all(here, tmp_path)
        await register.work("VALIDATION_ERROR", "У1-21")
        assert await here.states("result") == {"refused": 1}
        (rejected,) = await in_state(here, DocumentState.REFUSED)
        assert "У1-21" in rejected.contents.said
        here.emias.edit("result", ref, conclusion="Исправлено")
        await deliver(here)
        await sign_all(here, tmp_path)
        await register.work()
        assert (await here.states("result"), len(register.registered)) == ({"level": 1}, 1)


async def test_patient_mismatch_is_cleared_by_correcting_the_policy(tmp_path: Path) -> None:
    register = Register()
    async with clinic(tmp_path, remd=register.at(tmp_path)) as here:
        register.calls(here)
        here.emias.put("result", record("result"))
        await deliver(here)
        await sign_all(here, tmp_path)
        await register.work("PATIENT_MPI_MISMATCH")
        for _ in range(3):  # nothing changed, so nothing is resent
            await deliver(here)
        assert (await here.states("result"), len(register.heard)) == ({"refused": 1}, 1)
        (policy,) = here.emias._of("policy")
        here.emias.edit("policy", policy, lastName="Кузнецова")
        await deliver(here)
        await deliver(here)
        (document,) = await waiting(here)
        assert "Кузнецова" in document.contents.file.decode()
        await sign_all(here, tmp_path)
        await register.work()
        assert (await here.states("result"), len(register.registered)) == ({"level": 1}, 1)


async def test_rejected_signature_is_requested_again_after_release(tmp_path: Path) -> None:
    register = Register()
    async with clinic(tmp_path, remd=register.at(tmp_path)) as here:
        register.calls(here)
        here.emias.put("result", record("result"))
        await deliver(here)
        await sign_all(here, tmp_path)
        await register.work("SIGNATURE_VERIFICATION_ERROR")
        assert (await here.states("result"), await waiting(here)) == ({"refused": 1}, [])

        def release(tx: Transaction) -> None:
            work = UnitOfWork(tx, here.context, "test")
            work.load(pairs.ids_in_states(tx, ["result"], ["refused"], 10))
            for row in work.rows.values():
                row.pair.refused = None
                replan(work, row)
            work.commit()

        await here.database.write(release)
        await deliver(here)
        assert len(await waiting(here)) == 1
        await sign_all(here, tmp_path)
        await register.work()
        assert (await here.states("result"), len(register.registered)) == ({"level": 1}, 1)


@pytest.mark.parametrize("trouble", ["unreachable", "loses_answers", "silent", "hasty", "busy"])
async def test_lost_early_and_late_responses_register_each_version_once(tmp_path: Path, trouble: str) -> None:
    register, clock = Register(), HandClock()
    async with clinic(tmp_path, clock=clock, remd=register.at(tmp_path)) as here:
        register.calls(here)
        ref = here.emias.put("result", record("result"))
        for text in ("Первый", "Второй"):
            here.emias.edit("result", ref, conclusion=text)
            await deliver(here)
            if trouble != "busy":
                setattr(register, trouble, True)
            await sign_all(here, tmp_path)
            await register.work("RATE_LIMIT" if trouble == "busy" else "")
            if trouble != "busy":
                setattr(register, trouble, False)
            await advance_hours(here, clock)
            await register.work()
            assert (await here.states("result"), await waiting(here)) == ({"level": 1}, [])
            (file,) = register.latest().values()
            assert text in file.decode()
        assert len(register.registered) == 2


async def test_correction_follows_the_document_whose_response_was_lost(tmp_path: Path) -> None:
    register, clock = Register(), HandClock()
    async with clinic(tmp_path, clock=clock, remd=register.at(tmp_path)) as here:
        register.calls(here)
        ref = here.emias.put("result", record("result"))
        await deliver(here)
        await sign_all(here, tmp_path)
        await register.work()
        register.silent = True
        for text in ("Первая правка", "Вторая правка"):
            here.emias.edit("result", ref, conclusion=text)
            await deliver(here)
            await sign_all(here, tmp_path)
            await register.work()
        register.silent = False
        await advance_hours(here, clock, 16)
        await sign_all(here, tmp_path)
        await register.work()
        assert await here.states("result") == {"level": 1}
        (file,) = register.latest().values()
        assert "Вторая правка" in file.decode()


async def test_file_is_withheld_after_consent_is_withdrawn(tmp_path: Path) -> None:
    register = Register()
    async with clinic(tmp_path, remd=register.at(tmp_path)) as here:
        register.calls(here)
        here.emias.put("result", record("result"))
        await deliver(here)
        await sign_all(here, tmp_path)
        (link,) = await here.database.read(lambda tx: links.list_all(tx, here.context.cipher))
        await here.database.write(lambda tx: close_link(tx, here.context, link.id, "anna"))
        await register.work()
        assert register.registered == {}
        assert await here.database.read(documents.count) == {}
        assert await register.file("3f2b6c1e-7777-4111-8222-000000000186") == b""


async def test_registered_document_is_never_sent_after_consent_is_withdrawn(tmp_path: Path) -> None:
    register, clock = Register(), HandClock()
    async with clinic(tmp_path, clock=clock, remd=register.at(tmp_path)) as here:
        register.calls(here)
        here.emias.put("result", record("result"))
        await deliver(here)
        await sign_all(here, tmp_path)
        await register.work()
        (document,) = await in_state(here, DocumentState.REGISTERED)
        patient = whose(document.contents.file)[1]
        channel: Any = here.engine.deliverers[Side.GOSUSLUGI].system
        assert await register.file(document.uid) == document.contents.file
        (link,) = await here.database.read(lambda tx: links.list_all(tx, here.context.cipher))
        await here.database.write(lambda tx: close_link(tx, here.context, link.id, "anna"))
        assert await here.database.read(documents.count_withheld) == 1

        sent: list[bytes] = []
        transport = register.__call__
        channel._channels["result"]._registration.remd._soap._transport = lambda request: (
            sent.append(request.body or b"") or transport(request)
        )
        await register.tell(document.uid, document.contents.message)  # a late result triggers no request
        register.registered.clear()  # the registry lost the document and would accept it again
        clock.at += 3600
        assert await register.file(document.uid) == b""
        assert await channel.registry_channel("result").compare_with_register("result") == []
        assert not await channel.registry_channel("result").register_again("result", str(document.pair))
        for _ in range(3):
            clock.at += 3600
            await deliver(here)
        assert not [body for body in sent if patient.encode() in body or b"registerDocumentRequest" in body]

        await here.links(ANNA)  # a new consent makes the file available again
        assert await register.file(document.uid) == document.contents.file


async def test_blocked_organization_is_retried_with_one_document_at_a_time(tmp_path: Path) -> None:
    register, clock = Register(), HandClock()
    async with clinic(tmp_path, clock=clock, remd=register.at(tmp_path)) as here:
        register.calls(here)

        async def registry_events() -> list[str]:
            query = "SELECT event FROM event WHERE event LIKE 'registry%' ORDER BY id"
            return [event for (event,) in await here.database.read(lambda tx: tx.execute(query).fetchall())]

        for number in range(4):
            here.emias.put("result", record("result", document_id=f"LAB-{number}"))
        await deliver(here)
        first = (await waiting(here))[0]
        await sign(here, first, await signature(tmp_path, first.contents.file))
        await deliver(here)
        await register.work("NO_RMIS", "организация не привязана к РМИС")
        await sign_all(here, tmp_path)
        assert (len(register.heard), await registry_events()) == (1, ["registry"])
        assert await here.states("result") == {"behind": 4}
        for _ in range(8):  # two hours, with one document every 15 minutes
            clock.at += 901
            await deliver(here)
            await register.work("NO_RMIS")
        assert (len(register.heard), await registry_events()) == (9, ["registry"])

        clock.at += 901  # the organization's registration is valid again
        await deliver(here)
        await register.work()
        await deliver(here)
        await register.work()
        assert (await here.states("result"), len(register.registered)) == ({"level": 4}, 4)
        assert (len(register.heard), await registry_events()) == (13, ["registry", "registry-ok"])
        await register.tell(first.uid, "an old message", "NO_RMIS")
        assert await here.database.read(active_blocks) == {}


async def test_blocked_organization_does_not_block_others(tmp_path: Path) -> None:
    register = Register()
    async with clinic(tmp_path, remd=register.at(tmp_path)) as here:
        now = here.context.clock.now()
        await here.database.write(
            lambda tx: block_organization(tx, here.context, "1.2.3", "NO_ORG_ON_DATE", now)
        )
        register.calls(here)
        here.emias.put("result", record("result"))
        await deliver(here)
        await sign_all(here, tmp_path)
        await register.work()
        assert await here.states("result") == {"level": 1}
        assert list(await here.database.read(active_blocks)) == ["1.2.3"]


async def test_callback_rejects_unlisted_addresses_and_invalid_requests(tmp_path: Path) -> None:
    register = Register()
    async with clinic(tmp_path, remd=register.at(tmp_path)) as here:
        register.calls(here)
        assert register.door is not None
        for address, body, status in (
            ("10.1.2.3", b"", 403),
            ("127.0.0.1", b"<nonsense", 400),
            ("127.0.0.1", build_envelope("<stop/>"), 400),
        ):
            response = await register.door(IncomingCall({}, body, address, asyncio.Event()))
            assert (response.status, b"Fault" in response.body) == (status, True)


async def test_canceled_result_replaces_its_document_with_a_cancellation(tmp_path: Path) -> None:
    register = Register()
    async with clinic(tmp_path, remd=register.at(tmp_path)) as here:
        register.calls(here)
        ref = here.emias.put("result", record("result"))
        here.emias.put("result", record("result", document_id="never registered", status="cancelled"))
        await deliver(here)
        await sign_all(here, tmp_path)
        await register.work()
        here.emias.edit("result", ref, status="CANCELLED")
        await deliver(here)
        await sign_all(here, tmp_path)
        await register.work()
        (file,) = register.latest().values()
        assert ("Исследование отменено" in file.decode(), len(register.registered)) == (True, 2)
        assert await here.states("result") == {"level": 1, "behind": 1}


async def test_file_request_requires_a_trusted_signature(tmp_path: Path) -> None:
    register, clock = Register(), HandClock()
    async with clinic(tmp_path, clock=clock, remd=register.at(tmp_path)) as here:
        gateway = make_signer("ecdsa", *map(str, ecdsa_files(tmp_path)))
        register.calls(here, [gateway.certificate()])
        here.emias.put("result", record("result"))
        await deliver(here)
        await sign_all(here, tmp_path)
        (document,) = await in_state(here, DocumentState.SENT)
        template = (
            "<e:getDocumentFileRequest xmlns:e='urn:e'><e:localUid>{}</e:localUid></e:getDocumentFileRequest>"
        )
        request_body = Markup(template).format(document.uid)  # noqa: S704
        addressing = Addressing(
            client_entity_id="", action="getDocumentFile", message_id="1", to="", reply_to=""
        )
        at = datetime.fromtimestamp(clock.now(), UTC)
        assert register.door is not None
        for signer, status in ((gateway, 200), (make_signer("ecdsa", *map(str, ecdsa_files(tmp_path))), 403)):
            call = await build_signed_envelope(Templates(), request_body, addressing, signer, at)
            response = await register.door(IncomingCall({}, call, "127.0.0.1", asyncio.Event()))
            assert (response.status, b"<e:data>" in response.body) == (status, status == 200)
        response = await register.door(
            IncomingCall({}, build_envelope(request_body), "127.0.0.1", asyncio.Event())
        )
        assert (response.status, b"<e:data>" in response.body) == (403, False)


@pytest.mark.parametrize("names", ["the message alone", "no number", "it is there already"])
async def test_minimal_result_callback_is_accepted(tmp_path: Path, names: str) -> None:
    register = Register()
    async with clinic(tmp_path, remd=register.at(tmp_path)) as here:
        register.calls(here)
        here.emias.put("result", record("result"))
        await deliver(here)
        await sign_all(here, tmp_path)
        (document,) = await in_state(here, DocumentState.SENT)
        uid, message = document.uid, document.contents.message
        result = {
            "the message alone": f"<relatesToMessage>urn:uuid:{message}</relatesToMessage>"
            "<status>success</status><registryItem><emdrId>186.77.26.12.000000007</emdrId></registryItem>",
            "no number": f"<localUid>{uid}</localUid><status>success</status>",
            "it is there already": f"<localUid>{uid}</localUid><status>error</status><errors><item>"
            "<code>NOT_UNIQUE_PROVIDED_ID</code><message>Уже есть</message></item></errors>",
        }[names]
        await register._call(f"<sendRegisterDocumentResult>{result}</sendRegisterDocumentResult>")
        assert await here.states("result") == {"level": 1}
        (registered,) = await in_state(here, DocumentState.REGISTERED)
        assert bool(registered.contents.emdr_id) == (names == "the message alone")
