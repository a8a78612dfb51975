"""If no result arrives for a document, medmost searches the registry before it sends the document again."""

from pathlib import Path
from unittest.mock import AsyncMock

import pytest
from msgspec.structs import replace

from medmost.domain.states import DocumentState
from medmost.store.channels import documents
from support.documents.clinic import clinic, deliver, record, sign_all
from support.fakes.remd import Register
from support.memory.app import ManualClock, MemoryEnv

pytestmark = pytest.mark.slow


async def registry_ids(env: MemoryEnv) -> list[str]:
    cipher = env.context.cipher
    state = DocumentState.REGISTERED
    registered = await env.database.read(lambda tx: documents.in_state(tx, cipher, state, 10))
    return [document.contents.emdr_id for document in registered]


async def test_document_whose_result_was_lost_is_found_within_minutes(tmp_path: Path) -> None:
    register = Register()
    clock = ManualClock()
    async with clinic(tmp_path, clock=clock, remd=register.at(tmp_path)) as env:
        register.connect(env)
        env.emias.put("result", record("result"))
        await deliver(env)
        await sign_all(env, tmp_path)
        register.silent = True
        await register.work()
        await deliver(env)
        assert (register.searched, await env.states("result")) == (0, {"behind": 1})  # it may still respond
        clock.at += 601
        await deliver(env)
        assert (register.searched, await env.states("result")) == (1, {"level": 1})
        assert await registry_ids(env) == [
            "186.77.26.12.000000000"
        ]  # returned when the document is resubmitted
        clock.at += 86_400
        await deliver(env)
        assert (register.searched, len(register.registered)) == (1, 1)


async def test_missing_document_is_searched_with_backoff_and_then_resent(tmp_path: Path) -> None:
    register = Register()
    clock = ManualClock()
    async with clinic(tmp_path, clock=clock, remd=register.at(tmp_path)) as env:
        register.connect(env)
        env.emias.put("result", record("result"))
        await deliver(env)
        await sign_all(env, tmp_path)
        register.cards.clear()  # the registry lost the document
        for _ in range(35):
            clock.at += 600
            await deliver(env)
        assert (register.searched, len(register.received)) == (6, 1)  # after 10, 20, 40 … minutes
        clock.at += 1200
        await deliver(env)
        assert len(register.received) == 2
        await register.work()
        assert (await env.states("result"), len(register.registered)) == ({"level": 1}, 1)


async def test_document_is_searched_if_the_initial_response_was_lost(tmp_path: Path) -> None:
    register = Register()
    clock = ManualClock()
    async with clinic(tmp_path, clock=clock, remd=register.at(tmp_path)) as env:
        register.connect(env)
        register.returns_numbers = True
        env.emias.put("result", record("result"))
        await deliver(env)
        register.drops_responses = register.silent = True
        await sign_all(env, tmp_path)
        await register.work()
        register.drops_responses = False
        clock.at += 120
        await deliver(env)
        assert (len(register.received), await env.states("result")) == (1, {"level": 1})
        assert await registry_ids(env) == ["186.77.26.12.000000000"]


async def test_document_is_resent_if_the_registry_has_no_search(tmp_path: Path) -> None:
    register = Register()
    clock = ManualClock()
    async with clinic(tmp_path, clock=clock, remd=register.at(tmp_path)) as env:
        register.connect(env)
        register.searches = False
        env.emias.put("result", record("result"))
        await deliver(env)
        await sign_all(env, tmp_path)
        register.silent = True
        await register.work()
        for _ in range(8):
            clock.at += 3601
            await deliver(env)
        assert (len(register.received), len(register.registered)) == (2, 1)
        assert await env.states("result") == {"level": 1}


async def test_rejected_version_number_is_incremented(tmp_path: Path) -> None:
    register = Register()
    clock = ManualClock()
    async with clinic(tmp_path, clock=clock, remd=register.at(tmp_path)) as env:
        register.connect(env)
        env.emias.put("result", record("result"))
        await deliver(env)
        await sign_all(env, tmp_path)
        await register.work("CANT_REG_VERSION")
        clock.at += 60
        await deliver(env)
        await sign_all(env, tmp_path)
        await register.work()
        (file,) = register.latest().values()
        assert (b'<versionNumber value="2"/>' in file, await env.states("result")) == (True, {"level": 1})


@pytest.mark.parametrize(("mode", "searches"), [("organization", 1), ("rejected", 4), ("patient", 3)])
async def test_one_search_covers_an_organizations_documents(tmp_path: Path, mode: str, searches: int) -> None:
    register = Register()
    register.silent = True
    register.one_patient_at_a_time = mode == "rejected"
    remd = register.at(tmp_path)
    remd.settings = replace(remd.settings, search_by="patient" if mode == "patient" else "organization")
    clock = ManualClock()
    async with clinic(tmp_path, clock=clock, remd=remd) as env:
        register.connect(env)
        for number in range(3):
            env.emias.put("result", record("result", document_id=f"LAB-{number}"))
        await deliver(env)
        await sign_all(env, tmp_path)
        register.cards.popitem()
        await register.work()
        for _ in range(2):
            clock.at += 301
            await deliver(env)
        assert (register.searched, await env.states("result")) == (searches, {"level": 2, "behind": 1})
        assert len({*await registry_ids(env)} - {""}) == 2
        clock.at += 60
        await deliver(env)
        assert register.searched == searches


async def test_organizations_search_names_the_edition_of_its_documents(tmp_path: Path, monkeypatch) -> None:
    register, clock = Register(), ManualClock()
    remd = register.at(tmp_path)
    monkeypatch.setattr(remd, "search", search := AsyncMock(return_value={}))
    async with clinic(tmp_path, clock=clock, remd=remd, editions={"result": ("75",)}) as env:
        for number in range(2):
            env.emias.put("result", record("result", document_id=f"LAB-{number}"))
        await deliver(env)
        await sign_all(env, tmp_path)
        clock.at += 601
        await deliver(env)
    assert [(call.args[0].edition, call.args[0].snils) for call in search.call_args_list] == [("75", "")]
