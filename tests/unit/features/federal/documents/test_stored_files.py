"""Only a change of data discards a doctor's signature, and a restart replaces only the unsigned files."""

from functools import partial
from pathlib import Path

import pytest
from msgspec.structs import replace

from medmost.domain.errors import Fatal
from medmost.domain.states import DocumentState
from medmost.features.federal.documents import signing_queue
from medmost.features.federal.documents.dictionaries.own_codes import OwnCodes
from medmost.features.federal.documents.drafts import DraftBuilder, Wording
from medmost.store.channels import documents
from medmost.store.records.outbox import deliveries
from support.documents.clinic import (
    DRAFTS,
    clinic,
    deliver,
    edit_template,
    load_dictionaries,
    record,
    restart,
    sign,
    sign_all,
    signature,
    waiting,
)
from support.documents.samples import NSI, example, samples
from support.fakes.remd import Register
from support.memory.app import ManualClock

pytestmark = pytest.mark.slow

ROW = example("result")["observations"][0]
TESTS = NSI + "11.1080"


def reword(folder: Path) -> None:
    edit_template(folder, "narrative.xml", "референсный интервал", "референс")


async def rename_dictionary(env) -> None:
    await load_dictionaries(env, {TESTS: replace(samples()[TESTS], name="Другое название", version="0.2")})


async def add_signed(env, folder: Path, **fields) -> tuple[str, bytes]:
    ref = env.emias.put("result", record("result", **fields))
    await deliver(env)
    (document,) = await waiting(env)
    await sign_all(env, folder)
    return ref, document.contents.file


async def registered_after_restart(env, folder: Path, **options) -> list[bytes]:
    register = Register()
    register.connect(env)
    await restart(env, folder, remd=register.at(folder), **options)
    await register.work()
    return list(register.registered.values())


def write_as_released(patch: pytest.MonkeyPatch) -> None:
    """Render and store documents as release 0.10.0 did."""
    build = DraftBuilder.build

    def build_released(*arguments, **options):
        return build(*arguments, **options | {"wording": Wording.RELEASED})

    patch.setattr(DraftBuilder, "build", build_released)
    patch.setattr(signing_queue, "with_source", lambda document, _: document)


async def test_template_changes_at_a_restart_which_replaces_only_unsigned_files(tmp_path: Path) -> None:
    edit_template(tmp_path, "narrative.xml", "референсный интервал", "диапазон")
    async with clinic(tmp_path) as env:
        _, signed = await add_signed(env, tmp_path)
        reword(tmp_path)
        env.emias.put("result", record("result", document_id="second"))
        env.emias.put("vaccination", record("vaccination"))
        await deliver(env)
        before = {document.kind: document for document in await waiting(env)}
        assert "диапазон" in before["result"].contents.file.decode()
        assert await registered_after_restart(env, tmp_path) == [signed]
        after = {document.kind: document for document in await waiting(env)}
        assert ", референс " in after["result"].contents.file.decode()
        assert after["vaccination"].uid == before["vaccination"].uid


async def test_command_makes_documents_due_only_after_a_change_of_templates(tmp_path: Path) -> None:
    async with clinic(tmp_path) as env:
        env.emias.put("result", record("result"))
        review = partial(signing_queue.review_waiting_files, drafts=DRAFTS[env.engine], is_service=False)
        for due in (1, 0):
            await deliver(env)
            await env.database.write(review)
            assert (await env.database.read(deliveries.pending))["due"] == due


async def test_signature_survives_other_dictionaries_editions_and_required_fields(tmp_path: Path) -> None:
    async with clinic(tmp_path) as env:
        ref, signed = await add_signed(env, tmp_path, device=None)
        await rename_dictionary(env)
        edit_template(tmp_path, "186/document.xml", 'record.device or "Нет сведений"', "record.device")
        env.emias.edit("result", ref, serviceCode="B03.016.003")  # this field is not in the document
        assert await registered_after_restart(env, tmp_path, editions={"result": ["75"]}) == [signed]
        assert await env.states("result") == {"level": 1}


async def test_first_custom_template_does_not_move_a_signed_file_to_another_edition(tmp_path: Path) -> None:
    async with clinic(tmp_path, editions={"result": ["75"]}) as env:
        _, signed = await add_signed(env, tmp_path)
        reword(tmp_path)
        assert await registered_after_restart(env, tmp_path, editions={}) == [signed]


@pytest.mark.parametrize("is_released", [False, True])
@pytest.mark.parametrize("change", ["conclusion", "no conclusion", "patient", "own code"])
@pytest.mark.ci_variants(every=3)
async def test_change_of_data_still_needs_a_new_signature(
    tmp_path: Path, change: str, is_released: bool
) -> None:
    async with clinic(tmp_path) as env:
        with pytest.MonkeyPatch.context() as patch:
            if is_released:
                write_as_released(patch)
            ref, _ = await add_signed(env, tmp_path, conclusion="Без патологии")
        reword(tmp_path)
        codes = OwnCodes({"all": {TESTS: {ROW["code"]: "1017979"}}} if change == "own code" else {})
        if change == "patient":
            env.emias.edit("policy", env.emias.refs("policy")[0], lastName="Новикова")
        elif change != "own code":
            env.emias.edit("result", ref, conclusion="Анемия" if change == "conclusion" else None)
        assert await registered_after_restart(env, tmp_path, own_codes=codes) == []
        assert len(await waiting(env)) == 1


@pytest.mark.parametrize("has_own_templates", [False, True])
async def test_file_that_was_signed_before_the_upgrade_is_registered(
    tmp_path: Path, has_own_templates: bool
) -> None:
    if has_own_templates:
        edit_template(tmp_path, "narrative.xml", "референсный интервал", "диапазон")
    async with clinic(tmp_path) as env:
        with pytest.MonkeyPatch.context() as patch:
            write_as_released(patch)
            _, signed = await add_signed(env, tmp_path, conclusion="А\nБ", observations=[ROW | {"unit": "1"}])
        assert "<paragraph>А\nБ</paragraph>" in signed.decode()
        await rename_dictionary(env)
        if has_own_templates:
            await restart(env, tmp_path)
        reword(tmp_path)
        assert await registered_after_restart(env, tmp_path) == [signed]


@pytest.mark.parametrize("code", ["", "PATIENT_MPI_MISMATCH"])
async def test_upgrade_asks_for_no_signature_of_a_registered_or_rejected_file(
    tmp_path: Path, code: str
) -> None:
    register = Register()
    clock = ManualClock()
    async with clinic(tmp_path, remd=register.at(tmp_path), clock=clock) as env:
        register.connect(env)
        with pytest.MonkeyPatch.context() as patch:
            write_as_released(patch)
            await add_signed(env, tmp_path, conclusion="А\nБ")
            await register.work(code, "Ошибка")
        clock.at += 3700
        await restart(env, tmp_path, remd=register.at(tmp_path))
        await deliver(env)
        state = DocumentState.REFUSED if code else DocumentState.REGISTERED
        assert await env.database.read(documents.count) == {state: 1}


async def test_upload_is_accepted_after_a_dictionary_is_renamed(tmp_path: Path) -> None:
    async with clinic(tmp_path) as env:
        env.emias.put("result", record("result"))
        await deliver(env)
        (document,) = await waiting(env)
        await rename_dictionary(env)
        await sign(env, document, await signature(tmp_path, document.contents.file))
        assert await registered_after_restart(env, tmp_path) == [document.contents.file]


async def test_upload_for_a_file_of_the_previous_template_is_rejected(tmp_path: Path) -> None:
    async with clinic(tmp_path) as env:
        env.emias.put("result", record("result"))
        await deliver(env)
        (document,) = await waiting(env)
        reword(tmp_path)
        await restart(env, tmp_path)
        with pytest.raises(Fatal, match="MM-DOC-CHANGED"):
            await sign(env, document, await signature(tmp_path, document.contents.file))
