"""A document without an answer is looked for in the register before it is sent again."""

from __future__ import annotations

from pathlib import Path

from medmost.domain.states import DocumentState
from medmost.store.channels import documents
from support.documents.clinic import clinic, deliver, record, sign_all
from support.fakes.remd import Register
from support.memory.app import HandClock, Town


async def numbers(here: Town) -> list[str]:
    cipher, state = here.context.cipher, DocumentState.REGISTERED
    found = await here.database.read(lambda tx: documents.in_state(tx, cipher, state, 10))
    return [one.contents.emdr_id for one in found]


async def test_document_whose_result_was_lost_is_found_within_minutes(tmp_path: Path) -> None:
    register, clock = Register(), HandClock()
    async with clinic(tmp_path, clock=clock, remd=register.at(tmp_path)) as here:
        register.calls(here)
        here.emias.put("result", record("result"))
        await deliver(here)
        await sign_all(here, tmp_path)
        register.silent = True
        await register.work()
        await deliver(here)
        assert (register.searched, await here.states("result")) == (0, {"behind": 1})  # it may still answer
        clock.at += 601
        await deliver(here)
        assert (register.searched, await here.states("result")) == (1, {"level": 1})
        assert await numbers(here) == ["186.77.26.12.000000000"]  # told when it is handed in once more
        clock.at += 86_400
        await deliver(here)
        assert (register.searched, len(register.registered)) == (1, 1)


async def test_document_that_is_nowhere_is_looked_for_ever_more_seldom_and_sent_again(tmp_path: Path) -> None:
    register, clock = Register(), HandClock()
    async with clinic(tmp_path, clock=clock, remd=register.at(tmp_path)) as here:
        register.calls(here)
        here.emias.put("result", record("result"))
        await deliver(here)
        await sign_all(here, tmp_path)
        register.cards.clear()  # the register has lost it
        for _ in range(35):
            clock.at += 600
            await deliver(here)
        assert (register.searched, len(register.heard)) == (6, 1)  # after 10, 20, 40 … minutes
        clock.at += 1200
        await deliver(here)
        assert len(register.heard) == 2
        await register.work()
        assert (await here.states("result"), len(register.registered)) == ({"level": 1}, 1)


async def test_document_is_looked_for_where_its_first_answer_was_lost(tmp_path: Path) -> None:
    register, clock = Register(), HandClock()
    async with clinic(tmp_path, clock=clock, remd=register.at(tmp_path)) as here:
        register.calls(here)
        register.tells_numbers = True
        here.emias.put("result", record("result"))
        await deliver(here)
        register.loses_answers = register.silent = True
        await sign_all(here, tmp_path)
        await register.work()
        register.loses_answers = False
        clock.at += 120
        await deliver(here)
        assert (len(register.heard), await here.states("result")) == (1, {"level": 1})
        assert await numbers(here) == ["186.77.26.12.000000000"]


async def test_register_without_a_search_gets_the_document_once_more(tmp_path: Path) -> None:
    register, clock = Register(), HandClock()
    async with clinic(tmp_path, clock=clock, remd=register.at(tmp_path)) as here:
        register.calls(here)
        register.searches = False
        here.emias.put("result", record("result"))
        await deliver(here)
        await sign_all(here, tmp_path)
        register.silent = True
        await register.work()
        for _ in range(8):
            clock.at += 3601
            await deliver(here)
        assert (len(register.heard), len(register.registered)) == (2, 1)
        assert await here.states("result") == {"level": 1}


async def test_number_that_is_taken_gives_way_to_the_next(tmp_path: Path) -> None:
    register, clock = Register(), HandClock()
    async with clinic(tmp_path, clock=clock, remd=register.at(tmp_path)) as here:
        register.calls(here)
        here.emias.put("result", record("result"))
        await deliver(here)
        await sign_all(here, tmp_path)
        await register.work("CANT_REG_VERSION")
        clock.at += 60
        await deliver(here)
        await sign_all(here, tmp_path)
        await register.work()
        (file,) = register.latest().values()
        assert (b'<versionNumber value="2"/>' in file, await here.states("result")) == (True, {"level": 1})
