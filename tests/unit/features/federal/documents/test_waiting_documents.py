"""Checks of waiting documents are cheap and yield to new results, but miss no change."""

import asyncio

import pytest
from msgspec.structs import replace

from medmost.domain.record import Side
from medmost.domain.states import DocumentState
from medmost.domain.traffic.priorities import FIRST_HISTORY_RANK
from medmost.features.federal.documents import drafts
from medmost.features.federal.documents.channel import RemdChannel
from medmost.features.federal.documents.dictionaries.own_codes import OwnCodes
from medmost.store.channels import documents
from medmost.store.records.outbox import deliveries
from medmost.sync.outbound.claim import claim
from support.documents.clinic import (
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
from support.documents.samples import NSI, samples
from support.fakes.remd import Register
from support.memory.app import ManualClock

pytestmark = pytest.mark.slow


@pytest.fixture
def renderings(monkeypatch) -> list[object]:
    calls: list[object] = []
    render = drafts.render
    monkeypatch.setattr(drafts, "render", lambda *args, **kw: calls.append(args) or render(*args, **kw))
    return calls


def after_planning(monkeypatch, event) -> None:
    """Run `event` once, between the choice of a document and its storage."""
    plan = RemdChannel._plan

    async def planned(self, write):
        monkeypatch.setattr(RemdChannel, "_plan", plan)
        result = await plan(self, write)
        await event()
        return result

    monkeypatch.setattr(RemdChannel, "_plan", planned)


async def is_history(env, pair: int) -> bool:
    found = await env.database.read(lambda tx: deliveries.of_pairs(tx, [pair]))
    return found[pair, Side.GOSUSLUGI].rank >= FIRST_HISTORY_RANK


async def test_file_is_rendered_once_on_its_way_to_the_registry(tmp_path, renderings) -> None:
    register, clock = Register(), ManualClock()
    async with clinic(tmp_path, remd=register.at(tmp_path), clock=clock) as env:
        register.connect(env)
        env.emias.put("result", record("result"))
        await deliver(env)
        clock.at += 3601
        await deliver(env)
        await restart(env, tmp_path, remd=register.at(tmp_path))
        await sign_all(env, tmp_path)
        await register.work()
        assert (len(register.registered), len(renderings)) == (1, 1)


@pytest.mark.parametrize("change", ["template", "dictionary", "codes"])
async def test_changed_input_renders_a_waiting_file_again(tmp_path, renderings, change) -> None:
    async with clinic(tmp_path) as env:
        env.emias.put("result", record("result"))
        await deliver(env)
        options = {}
        if change == "template":
            edit_template(tmp_path, "narrative.xml", "референсный интервал", "диапазон")
        elif change == "dictionary":  # the same version with other rows
            table = samples()[NSI + "11.1080"]
            await load_dictionaries(env, {table.oid: replace(table, rows=table.rows[::-1])})
        else:
            options = {"own_codes": OwnCodes({"all": {NSI + "11.1080": {"own": "1"}}})}
        await restart(env, tmp_path, **options)
        count = len(renderings)
        assert count > 1
        await restart(env, tmp_path, **options)
        assert len(renderings) == count


async def test_waiting_document_is_history_until_it_is_signed(tmp_path) -> None:
    clock = ManualClock()
    async with clinic(tmp_path, clock=clock) as env:
        env.emias.put("result", record("result"))
        await deliver(env)
        (document,) = await waiting(env)
        assert await is_history(env, document.pair)
        clock.at += 3 * 86_400
        await sign(env, document, await signature(tmp_path, document.contents.file))
        assert not await is_history(env, document.pair)


async def test_signature_during_a_check_is_sent_at_once(tmp_path, monkeypatch) -> None:
    register, clock = Register(), ManualClock()
    async with clinic(tmp_path, remd=register.at(tmp_path), clock=clock) as env:
        env.emias.put("result", record("result"))
        await deliver(env)
        (document,) = await waiting(env)
        signed = await signature(tmp_path, document.contents.file)
        after_planning(monkeypatch, lambda: sign(env, document, signed))
        clock.at += 3601
        await deliver(env)
        assert register.received == [document.uid]


async def test_signature_during_a_new_rendering_is_not_overwritten(tmp_path, monkeypatch) -> None:
    register = Register()
    async with clinic(tmp_path) as env:
        env.emias.put("result", record("result"))
        await deliver(env)
        (document,) = await waiting(env)
        signed = await signature(tmp_path, document.contents.file)
        after_planning(monkeypatch, lambda: sign(env, document, signed))
        own_codes = OwnCodes({"all": {NSI + "11.1080": {"own": "1"}}})
        await restart(env, tmp_path, remd=register.at(tmp_path), own_codes=own_codes)
        assert register.received == [document.uid]


async def test_record_that_changes_during_rendering_is_offered_as_it_is_now(tmp_path, monkeypatch) -> None:
    async with clinic(tmp_path) as env:
        ref = env.emias.put("result", record("result", conclusion="first"))

        async def correct() -> None:
            env.emias.put("result", record("result", conclusion="second"), ref)
            await env.engine.poll_once()

        after_planning(monkeypatch, correct)
        await deliver(env)
        (document,) = await waiting(env)
        assert b"second" in document.contents.file


@pytest.mark.parametrize("is_signed", [False, True])
async def test_correction_after_a_crash_replaces_the_claimed_write(tmp_path, is_signed) -> None:
    register, clock = Register(), ManualClock()
    async with clinic(tmp_path, remd=register.at(tmp_path), clock=clock) as env:
        register.connect(env)
        ref = env.emias.put("result", record("result", conclusion="first"))
        await deliver(env)
        (document,) = await waiting(env)
        if is_signed:
            await sign(env, document, await signature(tmp_path, document.contents.file))
        clock.at += 3601
        assert (await env.database.write(lambda tx: claim(tx, env.context, Side.GOSUSLUGI, 1))).requests
        await env.database.write(deliveries.release_in_flight)
        clock.at += 600
        env.emias.put("result", record("result", conclusion="second"), ref)
        await deliver(env)
        await sign_all(env, tmp_path)
        await register.work()
        assert [b"second" in file for file in register.registered.values()] == [True]


async def test_simultaneous_results_and_their_duplicates_count_once(tmp_path) -> None:
    register = Register()
    register.silent = True
    async with clinic(tmp_path, remd=register.at(tmp_path)) as env:
        register.connect(env)
        completed = []
        register.endpoint._on_registered = completed.extend
        for name in "abc":
            env.emias.put("result", record("result", document_id=name))
        await deliver(env)
        await sign_all(env, tmp_path)
        messages = [(uid, message) for uid, (message, _) in register.cards.items()]
        await register.work()
        await asyncio.gather(*(register.send_result(*message) for message in 2 * messages))
        assert (len(completed), await env.states("result")) == (3, {"level": 3})


async def test_repeated_result_of_an_earlier_version_hides_no_simultaneous_registration(tmp_path) -> None:
    register = Register()
    register.silent = True
    async with clinic(tmp_path, remd=register.at(tmp_path)) as env:
        register.connect(env)
        ref = None
        results = []
        for conclusion in ("first", "second"):
            ref = env.emias.put("result", record("result", conclusion=conclusion), ref)
            await deliver(env)
            await sign_all(env, tmp_path)
            results[:0] = [(uid, message) for uid, (message, _) in register.cards.items()]
            await register.work()
            await asyncio.gather(*(register.send_result(*result) for result in results))
        assert (len(results), await env.states("result")) == (2, {"level": 1})


async def test_file_is_not_stored_after_its_record_is_gone(tmp_path, monkeypatch) -> None:
    async with clinic(tmp_path) as env:
        ref = env.emias.put("result", record("result"))

        async def delete() -> None:
            env.emias.remove("result", ref)
            await env.engine.poll_once()

        after_planning(monkeypatch, delete)
        await deliver(env)
        assert not (await env.database.read(documents.count)).get(DocumentState.UNSIGNED)


@pytest.mark.parametrize(("code", "state"), [("", "registered"), ("PATIENT_MPI_MISMATCH", "refused")])
async def test_resend_does_not_undo_a_result_that_has_just_arrived(
    tmp_path, monkeypatch, code, state
) -> None:
    register, clock = Register(), ManualClock()
    register.searches, register.drops_responses = False, True
    async with clinic(tmp_path, remd=register.at(tmp_path), clock=clock) as env:
        register.connect(env)
        env.emias.put("result", record("result"))
        await deliver(env)
        await sign_all(env, tmp_path)
        register.drops_responses = False
        after_planning(monkeypatch, lambda: register.work(code))
        clock.at += 600
        await deliver(env)
        assert await env.database.read(documents.count) == {state: 1}
        assert len(register.received) == 1
        assert await env.states("result") == {"refused" if code else "level": 1}


async def test_new_signature_of_the_organization_does_not_undo_a_registration(tmp_path, monkeypatch) -> None:
    register, clock = Register(), ManualClock()
    async with clinic(tmp_path, remd=register.at(tmp_path), clock=clock) as env:
        register.connect(env)
        env.emias.put("result", record("result"))
        await deliver(env)
        await sign_all(env, tmp_path)
        ((uid, (message, _)),) = register.cards.items()
        register.registered[uid] = await register.file(uid)
        await register.send_result(uid, message, "SIGNATURE_VERIFICATION_ERROR", "ЭП МО не верна")
        after_planning(monkeypatch, lambda: register.send_result(uid, message))
        clock.at += 3601
        await deliver(env)
        assert await env.database.read(documents.count) == {"registered": 1}
        assert (len(register.received), await env.states("result")) == (1, {"level": 1})
