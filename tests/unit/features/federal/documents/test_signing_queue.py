"""Documents wait for the doctor's signature, and a document for an outdated record cannot be signed."""

import stat
from pathlib import Path

import pytest

from medmost.domain.errors import Fatal, Refused
from medmost.domain.states import DocumentState
from medmost.features.daily_work.status.collect import current_status
from medmost.features.daily_work.status.schemas import ShowStatus
from medmost.features.federal.documents import signing_queue
from medmost.features.federal.documents.dictionaries.loader import import_dictionary
from medmost.features.federal.documents.dictionaries.model import Dictionary
from medmost.features.federal.documents.drafts import KINDS_OF_DOCUMENTS, DraftBuilder
from medmost.features.federal.documents.signatures import validate_signature
from medmost.store.channels import documents
from medmost.store.records.outbox import deliveries
from medmost.sync.rereads.patient_links import close_link
from medmost.systems.signing.signer import make_signer
from support.documents.clinic import DOCTOR, clinic, deliver, record, sign, signature, waiting
from support.documents.samples import EDITIONS, samples
from support.memory.app import ManualClock
from support.signing_keys import ecdsa_files
from support.stored_links import all_links

pytestmark = pytest.mark.slow


@pytest.mark.slow
async def test_document_waits_indefinitely_for_the_doctors_signature(tmp_path: Path) -> None:
    clock = ManualClock()
    async with clinic(tmp_path, clock=clock) as env:
        env.emias.put("result", record("result"))
        await deliver(env)
        (document,) = await waiting(env)
        assert (document.kind, document.edition, document.version) == ("result", "186", 1)
        assert (document.contents.doctor, document.contents.doctor_name) == (
            DOCTOR,
            "Зверев Артём Дмитриевич",
        )
        for _ in range(100):  # about 100 hours
            clock.at += 3700
            await deliver(env)
        assert await waiting(env) == [document]
        assert (await env.database.read(deliveries.pending))["dead"] == 0
        await sign(env, document, await signature(tmp_path, document.contents.file))
        await deliver(env)
        assert await waiting(env) == []
        (signed,) = await env.database.read(
            lambda tx: documents.in_state(tx, env.context.cipher, DocumentState.SIGNED, 10)
        )
        validate_signature(signed.contents.by_organization, document.contents.file, None)


@pytest.mark.parametrize("is_changed_after_signing", [False, True])
@pytest.mark.parametrize("phone", ["+79165550142", None])
async def test_signature_survives_a_change_of_contact_details(
    tmp_path: Path, is_changed_after_signing: bool, phone: str | None
) -> None:
    async with clinic(tmp_path) as env:
        (policy,) = env.emias.refs("policy")
        env.emias.edit("policy", policy, phone="+79165550100")
        env.emias.put("result", record("result"))
        await deliver(env)
        (document,) = await waiting(env)
        assert b"9165550100" in document.contents.file
        signed = await signature(tmp_path, document.contents.file)
        if is_changed_after_signing:
            await sign(env, document, signed)
        env.emias.edit("policy", policy, phone=phone)
        await env.engine.poll_once()
        if not is_changed_after_signing:
            await sign(env, document, signed)
        await deliver(env)
        (stored,) = await env.database.read(
            lambda tx: documents.of_pair(tx, env.context.cipher, document.pair)
        )
        assert (stored.id, stored.state) == (document.id, DocumentState.SIGNED)
        assert stored.contents.by_organization is not None


async def test_upload_reports_that_the_patients_name_has_changed(tmp_path: Path) -> None:
    async with clinic(tmp_path) as env:
        env.emias.put("result", record("result"))
        await deliver(env)
        (old,) = await waiting(env)
        env.emias.edit("policy", env.emias.refs("policy")[0], lastName="Новикова")
        await env.engine.poll_once()
        with pytest.raises(Fatal, match="is outdated"):
            await sign(env, old, await signature(tmp_path, old.contents.file))
        await deliver(env)
        (new,) = await waiting(env)
        assert "Новикова" in new.contents.file.decode()
        assert await sign(env, new, await signature(tmp_path, new.contents.file))


async def test_record_change_removes_the_old_file_from_the_queue(tmp_path: Path) -> None:
    async with clinic(tmp_path) as env:
        ref = env.emias.put("result", record("result"))
        await deliver(env)
        (old,) = await waiting(env)
        env.emias.edit("result", ref, conclusion="Исправлено")
        await env.engine.poll_once()
        assert await waiting(env) == []  # removed immediately, before the new file exists
        with pytest.raises(Fatal, match="MM-DOC-CHANGED"):
            await sign(env, old, await signature(tmp_path, old.contents.file))
        await deliver(env)
        (new,) = await waiting(env)
        assert (new.uid != old.uid, new.version, "Исправлено" in new.contents.file.decode()) == (
            True,
            1,
            True,
        )
        env.emias.edit("result", ref, serviceCode="B03.016.003")  # this field is not in the document
        await deliver(env)
        assert [document.uid for document in await waiting(env)] == [new.uid]


async def test_signature_of_another_doctor_or_file_is_rejected(tmp_path: Path) -> None:
    async with clinic(tmp_path) as env:
        env.emias.put("vaccination", record("vaccination"))
        await deliver(env)
        (document,) = await waiting(env)
        file = document.contents.file
        invalid = {
            "not the doctor named": await signature(tmp_path, file, "11223344595"),
            "does not match this file": await signature(tmp_path, file + b" "),
            "has no SNILS": await make_signer("ecdsa", *map(str, ecdsa_files(tmp_path))).sign_cms(file),
            "not a signature": b"hello",
        }
        for message, invalid_signature in invalid.items():
            with pytest.raises(Refused, match=message) as raised:
                await sign(env, document, invalid_signature)
            assert raised.value.code == "MM-DOC-SIGNATURE"
        assert await waiting(env) == [document]


@pytest.mark.parametrize(("last_command", "remaining"), [("exit 75", 1), ("cat signature", 0)])
async def test_external_program_signs_or_defers(tmp_path: Path, last_command: str, remaining: int) -> None:
    program = tmp_path / "sign.sh"
    program.write_text(
        f'#!/bin/sh\ncd {tmp_path} && cat > file && echo "$2" > snils\n{last_command}\n', encoding="utf-8"
    )
    program.chmod(program.stat().st_mode | stat.S_IXUSR)
    clock = ManualClock()
    async with clinic(tmp_path, str(program), "--doctor", clock=clock) as env:
        env.emias.put("result", record("result"))
        await deliver(env)  # the program has no signature yet, so it fails and is retried
        file = (tmp_path / "file").read_bytes()
        assert (tmp_path / "snils").read_text().strip() == DOCTOR
        (tmp_path / "signature").write_bytes(await signature(tmp_path, file))
        clock.at += 3700
        await deliver(env)
        assert len(await waiting(env)) == remaining


async def test_record_with_an_unknown_code_resumes_after_a_dictionary_update(tmp_path: Path) -> None:
    async with clinic(tmp_path) as env:
        env.emias.put("result", record("result", specimen="Слюна"))
        await deliver(env)
        assert (await env.states("result"), await waiting(env)) == ({"refused": 1}, [])
        current = samples()["1.2.643.5.1.13.13.99.2.1019"]
        extended = type(current)(
            current.oid, "2.0", current.name, current.columns, [*current.rows, ["7", "Слюна"]]
        )
        await env.database.write(lambda tx: import_dictionary(tx, env.context, extended, "anna"))
        await env.database.write(lambda tx: signing_queue.retry_missing_data(tx, env.context))
        await deliver(env)
        assert len(await waiting(env)) == 1


async def test_withdrawing_consent_deletes_the_document(tmp_path: Path) -> None:
    async with clinic(tmp_path) as env:
        env.emias.put("result", record("result"))
        await deliver(env)
        assert len(await waiting(env)) == 1
        (link,) = await env.database.read(lambda tx: all_links(tx, env.context.cipher))
        await env.database.write(lambda tx: close_link(tx, env.context, link.id, "anna"))
        assert await env.database.read(documents.count) == {}


async def test_preliminary_result_becomes_a_document_when_it_is_final(tmp_path: Path) -> None:
    async with clinic(tmp_path) as env:
        ref = env.emias.put("result", record("result", status="preliminary"))
        await deliver(env)
        assert (await waiting(env), await env.states("result")) == ([], {"behind": 1})
        env.emias.edit("result", ref, status="FINAL")
        await deliver(env)
        assert len(await waiting(env)) == 1


async def test_status_asks_for_no_action_while_only_a_preliminary_result_waits(tmp_path: Path) -> None:
    async def verdict() -> tuple[int, int]:
        status = await current_status(env.engine)
        return status.not_final, ShowStatus().exit_code(status)

    async with clinic(tmp_path) as env:
        env.emias.put("result", record("result", status="preliminary"))
        await deliver(env)
        assert await verdict() == (1, 0)
        env.emias.put("vaccination", record("vaccination"))
        await deliver(env)
        assert await verdict() == (1, 1), "a signature is due"


@pytest.mark.parametrize(
    ("kind", "number", "valid", "advice"),
    [
        ("result", "186", "75", "Choose another one in gosuslugi.remd.editions"),
        ("result", "186", "174", 'no template for another edition .* result = "none"'),
        ("vaccination", "170", "220", "Choose another one in gosuslugi.remd.editions"),
    ],
)
async def test_expired_edition_suggests_only_what_exists(tmp_path, kind, number, valid, advice):
    rows = [[number, "Протокол", "01.07.2025"], [valid, "Протокол", ""]]
    dictionary = Dictionary(KINDS_OF_DOCUMENTS, "99.0", "Документы", ["ID", "NAME", "END_DATE"], rows)
    async with clinic(tmp_path) as env:
        await env.database.write(lambda tx: import_dictionary(tx, env.context, dictionary, "anna"))
        drafts = DraftBuilder(env.context, EDITIONS, {kind: [number]})
        with pytest.raises(Fatal, match=advice):
            await env.database.write(lambda tx: drafts.check_editions(tx, [kind]))


async def test_unusable_edition_is_reported_at_startup(tmp_path: Path) -> None:
    async with clinic(tmp_path) as env:
        drafts = DraftBuilder(env.context, EDITIONS, {"result": ["186"]})
        # The sample dictionaries have no entry for the edition.
        await env.database.write(lambda tx: drafts.check_editions(tx, ["result"]))
        rows = [["186", "Протокол", "01.01.2020"]]
        dictionary = Dictionary(KINDS_OF_DOCUMENTS, "99.0", "Документы", ["ID", "NAME", "END_DATE"], rows)
        await env.database.write(lambda tx: import_dictionary(tx, env.context, dictionary, "anna"))
        for editions, message in (
            (["186"], "valid until 2020-01-01"),
            (["174"], "not in dictionary version"),
            (["999"], "no template"),
        ):
            drafts = DraftBuilder(env.context, EDITIONS, {"result": editions})
            with pytest.raises(Fatal, match=message):
                await env.database.write(lambda tx, drafts=drafts: drafts.check_editions(tx, ["result"]))
