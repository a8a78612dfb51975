"""A signed document is registered in РЭМД once, in its latest version, whatever becomes of the answers."""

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
from medmost.features.documents.remd.blocked_organizations import stop, stopped
from medmost.store.channels import documents
from medmost.store.channels.documents import StoredDocument
from medmost.store.records import links, pairs
from medmost.store.transaction import Transaction
from medmost.sync.inbound.patient_links import close_link
from medmost.sync.pairs.replan import replan
from medmost.sync.pairs.unit_of_work import UnitOfWork
from medmost.systems.signing.signer import make_signer
from medmost.systems.soap.envelope import Addressing, IncomingCall, Templates, enveloped, signed
from support.documents.clinic import clinic, deliver, record, sign, sign_all, signature, waiting
from support.fakes.remd import Register
from support.memory.app import HandClock, Town
from support.memory.visits import ANNA
from support.signing_keys import ecdsa_files

PATIENCE = 21_600.0


async def in_state(here: Town, state: DocumentState) -> list[StoredDocument]:
    return await here.database.read(lambda tx: documents.in_state(tx, here.context.cipher, state, 10))


async def hours_pass(here: Town, clock: HandClock, hours: int = 8) -> None:
    for _ in range(hours * 2):
        clock.at += 1801
        await deliver(here)


async def test_document_is_registered_when_the_register_says_so(tmp_path: Path) -> None:
    register = Register()
    async with clinic(tmp_path, remd=register.at(tmp_path)) as here:
        register.calls(here)
        ref = here.emias.put("result", record("result"))
        await deliver(here)
        assert register.heard == []  # not before it is signed
        await sign_all(here, tmp_path)
        assert (await here.states("result"), len(register.heard)) == ({"behind": 1}, 1)
        await register.work()
        assert await here.states("result") == {"level": 1}
        (first,) = await in_state(here, DocumentState.REGISTERED)
        assert first.contents.emdr_id == "186.77.26.12.000000000"
        await register.tell(first.uid, "again")  # the register repeats itself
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


async def test_refusal_is_told_and_ends_with_the_mended_record(tmp_path: Path) -> None:
    register = Register()
    async with clinic(tmp_path, remd=register.at(tmp_path)) as here:
        register.calls(here)
        ref = here.emias.put("result", record("result"))
        await deliver(here)
        await sign_all(here, tmp_path)
        await register.work("VALIDATION_ERROR", "У1-21")
        assert await here.states("result") == {"refused": 1}
        (refused,) = await in_state(here, DocumentState.REFUSED)
        assert "У1-21" in refused.contents.said
        here.emias.edit("result", ref, conclusion="Исправлено")
        await deliver(here)
        await sign_all(here, tmp_path)
        await register.work()
        assert (await here.states("result"), len(register.registered)) == ({"level": 1}, 1)


async def test_refusal_of_the_patient_ends_with_the_mended_policy(tmp_path: Path) -> None:
    register = Register()
    async with clinic(tmp_path, remd=register.at(tmp_path)) as here:
        register.calls(here)
        here.emias.put("result", record("result"))
        await deliver(here)
        await sign_all(here, tmp_path)
        await register.work("PATIENT_MPI_MISMATCH")
        for _ in range(3):  # nothing has changed: nothing is sent in vain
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


async def test_refused_signature_is_asked_for_again(tmp_path: Path) -> None:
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
async def test_lost_early_and_late_answers_end_with_one_document(tmp_path: Path, trouble: str) -> None:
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
            await hours_pass(here, clock)
            await register.work()
            assert (await here.states("result"), await waiting(here)) == ({"level": 1}, [])
            (file,) = register.latest().values()
            assert text in file.decode()
        assert len(register.registered) == 2


async def test_correction_goes_after_the_document_whose_answer_was_lost(tmp_path: Path) -> None:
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
        await hours_pass(here, clock, 16)
        await sign_all(here, tmp_path)
        await register.work()
        assert await here.states("result") == {"level": 1}
        (file,) = register.latest().values()
        assert "Вторая правка" in file.decode()


async def test_withdrawn_consent_keeps_the_file_back(tmp_path: Path) -> None:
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


async def test_registered_document_leaves_by_no_way_after_a_withdrawal(tmp_path: Path) -> None:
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

        said: list[bytes] = []
        transport = register.__call__
        channel._channels["result"]._registration.remd._soap._transport = lambda request: (
            said.append(request.body or b"") or transport(request)
        )
        await register.tell(document.uid, document.contents.message)  # a late result asks for nothing
        register.registered.clear()  # the register has lost it, and would take it once more
        clock.at += 3600
        assert await register.file(document.uid) == b""
        assert await channel.register_of("result").compare_with_register("result") == []
        assert not await channel.register_of("result").register_again("result", str(document.pair))
        for _ in range(3):
            clock.at += 3600
            await deliver(here)
        assert not [one for one in said if patient.encode() in one or b"registerDocumentRequest" in one]

        await here.links(ANNA)  # who consents again may be asked about again
        assert await register.file(document.uid) == document.contents.file


async def test_refused_organisation_is_tried_by_one_document_at_a_time(tmp_path: Path) -> None:
    register, clock = Register(), HandClock()
    async with clinic(tmp_path, clock=clock, remd=register.at(tmp_path)) as here:
        register.calls(here)

        async def told() -> list[str]:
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
        assert (len(register.heard), await told()) == (1, ["registry"])
        assert await here.states("result") == {"behind": 4}
        for _ in range(8):  # two hours: one document each quarter of an hour
            clock.at += 901
            await deliver(here)
            await register.work("NO_RMIS")
        assert (len(register.heard), await told()) == (9, ["registry"])

        clock.at += 901  # the organisation's registration is in order again
        await deliver(here)
        await register.work()
        await deliver(here)
        await register.work()
        assert (await here.states("result"), len(register.registered)) == ({"level": 4}, 4)
        assert (len(register.heard), await told()) == (13, ["registry", "registry-ok"])
        await register.tell(first.uid, "an old message", "NO_RMIS")
        assert await here.database.read(stopped) == {}


async def test_organisation_that_is_refused_at_once_holds_no_other_one(tmp_path: Path) -> None:
    register = Register()
    async with clinic(tmp_path, remd=register.at(tmp_path)) as here:
        now = here.context.clock.now()
        await here.database.write(lambda tx: stop(tx, here.context, "1.2.3", "NO_ORG_ON_DATE", now))
        register.calls(here)
        here.emias.put("result", record("result"))
        await deliver(here)
        await sign_all(here, tmp_path)
        await register.work()
        assert await here.states("result") == {"level": 1}
        assert list(await here.database.read(stopped)) == ["1.2.3"]


async def test_other_networks_and_other_calls_get_nothing(tmp_path: Path) -> None:
    register = Register()
    async with clinic(tmp_path, remd=register.at(tmp_path)) as here:
        register.calls(here)
        assert register.door is not None
        for address, body, status in (
            ("10.1.2.3", b"", 403),
            ("127.0.0.1", b"<nonsense", 400),
            ("127.0.0.1", enveloped("<stop/>"), 400),
        ):
            answer = await register.door(IncomingCall({}, body, address, asyncio.Event()))
            assert (answer.status, b"Fault" in answer.body) == (status, True)


async def test_cancelled_analysis_takes_its_document_back(tmp_path: Path) -> None:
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


async def test_file_is_given_to_a_trusted_signature_only(tmp_path: Path) -> None:
    register, clock = Register(), HandClock()
    async with clinic(tmp_path, clock=clock, remd=register.at(tmp_path)) as here:
        gateway = make_signer("ecdsa", *map(str, ecdsa_files(tmp_path)))
        register.calls(here, [gateway.certificate()])
        here.emias.put("result", record("result"))
        await deliver(here)
        await sign_all(here, tmp_path)
        (document,) = await in_state(here, DocumentState.SENT)
        asked = (
            "<e:getDocumentFileRequest xmlns:e='urn:e'><e:localUid>{}</e:localUid></e:getDocumentFileRequest>"
        )
        wanted = Markup(asked).format(document.uid)  # noqa: S704
        addressing = Addressing(
            client_entity_id="", action="getDocumentFile", message_id="1", to="", reply_to=""
        )
        at = datetime.fromtimestamp(clock.now(), UTC)
        assert register.door is not None
        for signer, status in ((gateway, 200), (make_signer("ecdsa", *map(str, ecdsa_files(tmp_path))), 403)):
            call = await signed(Templates(), wanted, addressing, signer, at)
            answer = await register.door(IncomingCall({}, call, "127.0.0.1", asyncio.Event()))
            assert (answer.status, b"<e:data>" in answer.body) == (status, status == 200)
        answer = await register.door(IncomingCall({}, enveloped(wanted), "127.0.0.1", asyncio.Event()))
        assert (answer.status, b"<e:data>" in answer.body) == (403, False)


@pytest.mark.parametrize("names", ["the message alone", "no number", "it is there already"])
async def test_result_is_understood_in_few_words(tmp_path: Path, names: str) -> None:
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
