"""РЭМД gets no file of a record that may be another patient's, and erasure deletes a patient's documents."""

from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from medmost.domain.states import DocumentState, Hold
from medmost.features.administration.erasure.schemas import ErasePerson
from medmost.features.administration.erasure.service import erase_person
from medmost.store.channels import documents
from medmost.store.channels.documents import StoredDocument
from medmost.store.transaction import Transaction
from medmost.sync.pairs.unit_of_work import UnitOfWork
from support.documents.clinic import clinic, deliver, record, sign_all
from support.fakes.remd import Register
from support.memory.app import MemoryEnv
from support.memory.visits import ANNA


async def submit(env: MemoryEnv, folder: Path, register: Register, state: DocumentState) -> StoredDocument:
    """Take a result's document as far as `state`, in which РЭМД may fetch its file."""
    register.connect(env)
    env.emias.put("result", record("result"))
    await deliver(env)
    await sign_all(env, folder)
    if state is DocumentState.REGISTERED:
        await register.work()
    (document,) = await env.database.read(lambda tx: documents.in_state(tx, env.context.cipher, state, 10))
    assert await register.file(document.uid) == document.contents.file
    return document


@pytest.mark.parametrize("state", [DocumentState.SENT, DocumentState.REGISTERED])
@pytest.mark.parametrize("quarantined", ["record", "policy"])
async def test_remd_gets_no_file_during_a_quarantine(
    tmp_path: Path, state: DocumentState, quarantined: str
) -> None:
    register = Register()
    async with clinic(tmp_path, remd=register.at(tmp_path)) as env:
        document = await submit(env, tmp_path, register, state)

        def quarantine_record(tx: Transaction) -> None:
            work = UnitOfWork(tx, env.context, "incident")
            work.load([document.pair])
            work.rows[document.pair].pair.holds = {Hold.QUARANTINED}
            work.dirty.add(document.pair)
            work.save()

        if quarantined == "record":
            await env.database.write(quarantine_record)
        else:
            (policy,) = env.emias.refs("policy")
            env.emias.edit("policy", policy, firstName="Зоя", birthDate="1944-01-01", snils="20000000119")
            await deliver(env)
        assert await register.file(document.uid) == b""
        assert await env.database.read(documents.count) == {state: 1}, "the document is retained"


async def test_erasure_deletes_the_patients_documents(tmp_path: Path) -> None:
    register = Register()
    async with clinic(tmp_path, remd=register.at(tmp_path)) as env:
        await submit(env, tmp_path, register, DocumentState.REGISTERED)
        config = SimpleNamespace(
            environment=SimpleNamespace(name="test"), legal=SimpleNamespace(operator=""), folder=tmp_path
        )
        app: Any = SimpleNamespace(context=env.context, database=env.database, config=config)
        await erase_person(app, ErasePerson(ANNA, actor="officer"))
        assert (
            await env.database.read(lambda tx: tx.execute("SELECT COUNT(*) FROM document").fetchone()[0]) == 0
        )
