"""A document's first version waits until the organization confirms the assumed values that it contains."""

from pathlib import Path

import pytest

from medmost.features.daily_work.tasks import grouping
from medmost.store.records.outbox import deliveries
from support.documents.clinic import clinic, deliver, edit_template, record, restart, sign_all, waiting
from support.fakes.remd import Register
from support.memory.app import ManualClock, MemoryEnv


def study(name: str) -> dict:
    return record("result", document_id=name, category="diagnostic", study_code="7014145")


async def tasks(env: MemoryEnv) -> list[tuple[str, int]]:
    current = await env.database.read(lambda tx: grouping.current(tx, None, env.context.clock.now()))
    return [(task.cause, task.count) for task in map(grouping.summarize, current) if task.cause != "unsigned"]


async def test_documents_with_assumed_values_share_a_task_until_the_confirmation(tmp_path: Path) -> None:
    clock = ManualClock()
    async with clinic(tmp_path, clock=clock) as env:
        await restart(env, tmp_path, defaults_confirmed=False)
        env.emias.put("result", record("result"))
        env.emias.put("result", study("a"))
        env.emias.put("vaccination", record("vaccination"))
        for _ in range(3):
            await deliver(env)
            clock.at += 2 * 86_400
        assert [document.edition for document in await waiting(env)] == ["186"]
        assert (await env.database.read(deliveries.pending))["dead"] == 0
        await deliver(env)
        assert await tasks(env) == [("defaults", 2)]
        await restart(env, tmp_path)
        assert sorted(document.edition for document in await waiting(env)) == ["170", "174", "186"]
        assert await tasks(env) == []


async def test_signed_file_passes_and_an_unsigned_one_leaves_the_queue(tmp_path: Path) -> None:
    async with clinic(tmp_path) as env:
        env.emias.put("result", study("signed"))
        await deliver(env)
        await sign_all(env, tmp_path)
        env.emias.put("result", study("unsigned"))
        await deliver(env)
        assert len(await waiting(env)) == 1
        await restart(env, tmp_path, defaults_confirmed=False)
        assert (await waiting(env), await tasks(env)) == ([], [("defaults", 1)])
        states = await env.database.read(lambda tx: tx.execute("SELECT state FROM document").fetchall())
        assert states == [("signed",)]


async def test_own_values_need_no_confirmation(tmp_path: Path) -> None:
    async with clinic(tmp_path) as env:
        edit_template(tmp_path, "174/document.xml", "<entry>", "<entry> ")
        await restart(env, tmp_path, defaults_confirmed=False)
        env.emias.put("result", study("a"))
        await deliver(env)
        assert await waiting(env) == []
        edit_template(tmp_path, "assumed.xml", "a first visit", "confirmed")
        await restart(env, tmp_path, defaults_confirmed=False)
        assert len(await waiting(env)) == 1


async def test_value_that_an_own_template_imports_by_name_needs_the_confirmation(tmp_path: Path) -> None:
    async with clinic(tmp_path) as env:
        by_name = (
            '{% from "assumed.xml" import place, visit_order %}'
            '{% set assumed = {"place": place, "visit_order": visit_order} %}'
        )
        edit_template(
            tmp_path, "174/document.xml", '{% import "assumed.xml" as assumed with context %}', by_name
        )
        await restart(env, tmp_path, defaults_confirmed=False)
        for name in "ab":
            env.emias.put("result", study(name))
        await deliver(env)
        assert (await waiting(env), await tasks(env)) == ([], [("defaults", 2)])


@pytest.mark.parametrize("change", ["correction", "cancellation"])
async def test_later_version_does_not_wait(tmp_path: Path, change: str) -> None:
    register = Register()
    async with clinic(tmp_path, remd=register.at(tmp_path)) as env:
        register.connect(env)
        ref = env.emias.put("result", study("a") if change == "correction" else record("result"))
        await deliver(env)
        await sign_all(env, tmp_path)
        await register.work()
        await restart(env, tmp_path, remd=register.at(tmp_path), defaults_confirmed=False)
        edit = {"conclusion": "Иное"} if change == "correction" else {"status": "CANCELLED"}
        env.emias.edit("result", ref, **edit)
        await deliver(env)
        assert ([document.version for document in await waiting(env)], await tasks(env)) == ([2], [])
