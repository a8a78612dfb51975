"""After a restore, polling continues from the stored cursors (rule: resume-from-cursors)."""

import pytest

from medmost.domain.errors import Transient
from medmost.domain.record import BOTH, Side
from medmost.store.records.reads import cursors
from medmost.store.recovery_files import RecoveryFiles
from medmost.sync.engine.recovery import recover
from medmost.sync.outbound import requests
from medmost.sync.rereads.patient_links import close_link
from support.memory import unannounced_clinic
from support.memory.app import ManualClock, memory_env
from support.memory.clinic import ANNA as PERSON
from support.memory.clinic import FIRST, Clinic
from support.memory.patients import ANNA, records, register_patients, result, results, visit


async def restore(env, folder):
    await env.database.write(lambda tx: recover(tx, env.context, RecoveryFiles(folder / "state.db")))


async def is_read(env):
    return (await env.database.read(cursors.cycle_finish_times))["emias", "result"] is not None


async def listed_results(env):
    return sum([(await env.engine.pollers[side].poll_once("result")).read for side in BOTH])


@pytest.mark.parametrize("history", [2, 20])
async def test_only_the_lost_period_is_listed(tmp_path, history):
    async with memory_env(tmp_path) as env:
        await register_patients(env)
        for number in range(history):
            env.emias.put("result", result(ANNA, f"old {number}"))
        await env.synchronize()
        await listed_results(env)
        env.emias.put("result", result(ANNA, "new"))
        await restore(env, tmp_path)
        assert await listed_results(env) == 1
        await env.synchronize()
        assert len(results(env, Side.GOSUSLUGI)) == history + 1


@pytest.mark.parametrize("rewinds_during_the_cycle", [False, True])
async def test_pending_rewind_is_retained(tmp_path, rewinds_during_the_cycle):
    async with memory_env(tmp_path) as env:
        await register_patients(env)
        env.emias.put("result", result(ANNA, "old"))
        await env.synchronize()
        changes = env.emias.changes

        async def rewind_and_list(kind, cursor):
            env.emias.changes = changes
            await env.database.write(cursors.rewind_all)
            async for page in changes(kind, cursor):
                yield page

        if rewinds_during_the_cycle:
            env.emias.changes = rewind_and_list
        else:
            await env.database.write(cursors.rewind_all)
        await restore(env, tmp_path)
        assert (await env.engine.pollers[Side.EMIAS].poll_once("result")).read == 1
        assert await is_read(env)


async def test_list_is_read_only_after_a_cycle_that_began_after_the_recovery(tmp_path):
    async with memory_env(tmp_path) as env:
        await env.synchronize()
        await restore(env, tmp_path)
        changes = env.emias.changes
        cycles = []

        async def fail_every_second_cycle(kind, cursor):
            cycles.append(cursor)
            if len(cycles) % 2 == 0:
                raise Transient("MM-SYS-PAGE", "страница повреждена", "the page is broken")
            async for page in changes(kind, cursor):
                yield page

        env.emias.changes = fail_every_second_cycle
        poller = env.engine.pollers[Side.EMIAS]
        assert (await poller.poll_once("result")).error is not None
        assert not await is_read(env)
        assert (await poller.poll_once("result")).error is None
        assert await is_read(env)


async def test_unannounced_correction_of_the_lost_period_is_not_overwritten(tmp_path):
    async with unannounced_clinic.synchronized(tmp_path) as world:
        env = world.env
        portal = env.gosuslugi
        (ref,) = (ref for ref in portal.refs("result") if "doc-0" in portal.doc("result", ref).values())
        # The lost commits had read this correction and delivered it.
        world.clinic.set_value("0", 24.8)
        (row,) = portal.doc("result", ref)["Показатели"][:1]
        portal.edit("result", ref, Показатели=[row | {"Значение": "24,8"}])
        env.context.clock.skipped_seconds += 60
        await restore(env, tmp_path)
        for _ in range(2):
            await env.synchronize()
            assert portal.doc("result", ref)["Показатели"][0]["Значение"] == "24,8"
        assert await unannounced_clinic.states(world) == {"level": 2}


@pytest.mark.parametrize("waits_for_a_read", [False, True])
async def test_notice_that_was_pending_at_the_backup_does_not_loop(tmp_path, monkeypatch, waits_for_a_read):
    async def time_out(*_):
        raise TimeoutError

    def defer_forever(claim, *_):
        deferred.append(claim.work.now)
        assert len(deferred) < 100
        claim.finish()
        return True

    deferred = []
    clock = ManualClock()
    async with memory_env(tmp_path, clock=clock) as env:
        clinic = Clinic(env, clock)
        await clinic.register(FIRST, PERSON)
        await clinic.link(FIRST)
        ref = env.emias.put("visit", visit(Side.EMIAS, FIRST, 9))
        await clinic.sync()
        await env.database.write(lambda tx: close_link(tx, env.context, 1, "citizen"))
        env.emias.put("visit", visit(Side.EMIAS, FIRST, 11), ref)
        with monkeypatch.context() as patch:
            patch.setattr(env.gosuslugi, "write", time_out)
            await clinic.wait_minutes(1)
        clock.at += 60
        await restore(env, tmp_path)
        if waits_for_a_read:
            with monkeypatch.context() as patch:
                patch.setattr(requests, "defers_write", defer_forever)
                await clinic.wait_minutes(10)
            assert len(deferred) == len(set(deferred)) > 1
        await clinic.wait_minutes(10)
        copies = records(env, Side.GOSUSLUGI, "visit")
        assert [(copy["starts_at"][11:16], copy["status"]) for copy in copies] == [("09:00", "rejected")]
