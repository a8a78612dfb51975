"""A system that is restored from a backup reuses version numbers and IDs (rule: restored-system)."""

from collections.abc import AsyncIterator
from datetime import timedelta
from functools import partial
from pathlib import Path

import msgspec
import pytest

from medmost.domain.reads.read_purposes import WEBHOOK
from medmost.domain.record import BOTH, ListedVersions, Side
from medmost.features.reconciliation.audit.compare import audit
from medmost.features.reconciliation.audit.repair import repair
from medmost.store.controls import drift
from medmost.store.records import refs
from medmost.sync.inbound.ingest import ingest_list_page, ingest_mapped
from medmost.sync.inbound.repair import RepairTask, repair_pairs
from medmost.sync.pairs.replan import replan
from medmost.sync.pairs.unit_of_work import UnitOfWork
from support.corrections import without_correction_mark
from support.memory.app import ManualClock, MemoryEnv, memory_env
from support.memory.patients import (
    ANNA,
    BORIS,
    records,
    register_patients,
    release_stops,
    result,
    results,
    stops,
    visit,
    visits,
)
from support.memory.systems import both_systems

pytestmark = pytest.mark.slow


@pytest.fixture
async def env(tmp_path: Path) -> AsyncIterator[MemoryEnv]:
    async with memory_env(tmp_path, systems=both_systems()) as opened:
        await register_patients(opened)
        yield opened


@pytest.mark.parametrize("side", BOTH)
@pytest.mark.parametrize("polled_first", [True, False], ids=["polled first", "written first"])
@pytest.mark.parametrize("edits", [0, 2], ids=["same version", "older version"])
async def test_cancellation_never_reaches_visit_that_reuses_id(
    env: MemoryEnv, side: Side, polled_first: bool, edits: int
) -> None:
    restored = env.systems[side]
    other = env.systems[side.other]
    restore = restored.back_up()
    lost = restored.put("visit", visit(side, ANNA, 9))
    for number in range(edits):
        restored.put("visit", visit(side, ANNA, 9, room=str(number)), lost)
    await env.synchronize()
    restore()
    assert restored.put("visit", visit(side, BORIS, 10)) == lost
    if polled_first:
        await env.synchronize()
    other.put("visit", visit(side.other, ANNA, 9, "cancelled"), other.refs("visit")[0])
    await env.engine.pollers[side.other].poll_once("visit")
    await env.engine.deliverers[side].run_until_idle(0.0)
    await env.synchronize()
    assert (
        visits(env, Side.GOSUSLUGI)
        == visits(env, Side.EMIAS)
        == [(ANNA, 9, "cancelled"), (BORIS, 10, "booked")]
    )
    assert await env.states("visit") == {"level": 2}


async def test_lost_visit_is_held_while_patients_other_visit_has_its_slot(env: MemoryEnv) -> None:
    kept = env.emias.put("visit", visit(Side.EMIAS, ANNA, 10))
    await env.synchronize()
    restore = env.emias.back_up()
    env.emias.put("visit", visit(Side.EMIAS, ANNA, 9))
    await env.synchronize()
    lost_copy = env.gosuslugi.refs("visit")[-1]
    restore()
    env.emias.put("visit", visit(Side.EMIAS, ANNA, 9), kept)
    await env.synchronize()
    env.emias.put("visit", visit(Side.EMIAS, BORIS, 11))  # reuses the ID, which reveals the loss
    await env.synchronize()
    booked = [(ANNA, 9, "booked"), (BORIS, 11, "booked")]
    assert visits(env, Side.EMIAS) == booked
    assert sorted(visits(env, Side.GOSUSLUGI)) == sorted([*booked, (ANNA, 10, "rejected")])
    assert await env.states("visit") == {"ambiguous": 2, "level": 1}

    env.gosuslugi.remove("visit", lost_copy)
    await env.synchronize()
    assert visits(env, Side.GOSUSLUGI) == visits(env, Side.EMIAS) == booked
    assert "ambiguous" not in await env.states("visit")


async def test_every_concurrent_write_is_preceded_by_a_read(env: MemoryEnv) -> None:
    restore = env.emias.back_up()
    for hour in (9, 10, 11):
        env.emias.put("visit", visit(Side.EMIAS, ANNA, hour))
    await env.synchronize()
    restore()
    for hour, ref in zip((9, 10, 11), env.gosuslugi.refs("visit"), strict=True):
        env.emias.put("visit", visit(Side.EMIAS, BORIS, hour + 4))
        env.gosuslugi.remove("visit", ref)
    await env.engine.pollers[Side.GOSUSLUGI].poll_once("visit")
    await env.engine.deliverers[Side.EMIAS].run_until_idle(0.0)
    assert visits(env, Side.EMIAS) == [(BORIS, hour, "booked") for hour in (13, 14, 15)]


async def test_patient_is_compared_even_if_version_and_time_match(env: MemoryEnv) -> None:
    ref = env.emias.put("visit", visit(Side.EMIAS, ANNA, 9))
    await env.synchronize()
    env.emias.return_wrong_record("visit", ref, env.emias.put("visit", visit(Side.EMIAS, BORIS, 10)))
    env.gosuslugi.put("visit", visit(Side.GOSUSLUGI, ANNA, 9, "cancelled"), env.gosuslugi.refs("visit")[0])
    await env.engine.pollers[Side.GOSUSLUGI].poll_once("visit")
    await env.engine.deliverers[Side.EMIAS].run_until_idle(0.0)
    assert (env.emias.written("visit"), await env.states("visit")) == ([], {"quarantined": 1})


async def test_reused_id_of_deleted_record_is_a_new_record(env: MemoryEnv) -> None:
    restore = env.emias.back_up()
    ref = env.emias.put("result", result(ANNA, "lost"))
    await env.synchronize()
    env.emias.remove("result", ref)
    await env.synchronize()
    restore()
    assert env.emias.put("result", result(BORIS, "new")) == ref
    await env.synchronize()
    assert results(env, Side.GOSUSLUGI) == [("new", BORIS)]


async def test_created_copy_can_receive_id_of_lost_copy(env: MemoryEnv) -> None:
    restore = env.gosuslugi.back_up()
    env.emias.put("result", result(ANNA, "first"))
    await env.synchronize()
    restore()
    env.emias.put("result", result(BORIS, "second"))
    await env.synchronize()
    assert results(env, Side.GOSUSLUGI) == [("first", ANNA), ("second", BORIS)]


@pytest.mark.parametrize("lost_edits", [1, 3], ids=["same version", "older version"])
async def test_edits_that_reuse_a_version_are_propagated(env: MemoryEnv, lost_edits: int) -> None:
    analysis = env.emias.put("result", result(ANNA, "lab", conclusion="в работе"))
    booking = env.emias.put("visit", visit(Side.EMIAS, ANNA, 9, comment=None))
    restore = env.emias.back_up()
    for _ in range(lost_edits):
        env.emias.put("result", result(ANNA, "lab", conclusion="положительно"), analysis)
        env.emias.put("visit", visit(Side.EMIAS, ANNA, 9, comment="натощак"), booking)
    await env.synchronize()
    restore()
    env.emias.put("result", result(ANNA, "lab", conclusion="отрицательно"), analysis)
    env.emias.put("visit", visit(Side.EMIAS, ANNA, 9, "cancelled", comment=None), booking)
    await env.synchronize()
    assert [
        without_correction_mark(fields["conclusion"]) for fields in records(env, Side.GOSUSLUGI, "result")
    ] == ["отрицательно"]
    assert visits(env, Side.GOSUSLUGI) == [(ANNA, 9, "cancelled")]
    assert [fields["comment"] for fields in records(env, Side.EMIAS, "visit")] == ["натощак"]
    assert [finding for finding in await env.database.read(drift.active) if finding.risk == "breaking"] == []


async def test_write_to_reverted_record_repeats_lost_updates(env: MemoryEnv) -> None:
    env.emias.put("visit", visit(Side.EMIAS, ANNA, 9, comment="первый"))
    await env.synchronize()
    restore = env.emias.back_up()
    (copy,) = env.gosuslugi.refs("visit")
    env.gosuslugi.put("visit", visit(Side.GOSUSLUGI, ANNA, 9, comment="второй"), copy)
    await env.synchronize()
    restore()
    env.gosuslugi.put("visit", visit(Side.GOSUSLUGI, ANNA, 9, "cancelled", comment="второй"), copy)
    await env.synchronize()
    assert [(fields["status"], fields["comment"]) for fields in records(env, Side.EMIAS, "visit")] == [
        ("cancelled", "второй")
    ]


async def test_recovery_procedure_resynchronizes_both_systems(env: MemoryEnv) -> None:
    hours = range(23)
    booked = [env.emias.put("visit", visit(Side.EMIAS, ANNA, hour)) for hour in hours]
    await env.synchronize()
    restore = env.emias.back_up()
    for hour, ref in zip(hours, env.gosuslugi.refs("visit"), strict=True):
        env.gosuslugi.put("visit", visit(Side.GOSUSLUGI, ANNA, hour, "cancelled"), ref)
    env.gosuslugi.put("visit", visit(Side.GOSUSLUGI, BORIS, 23))
    await env.synchronize()
    restore()
    env.emias.put("visit", visit(Side.EMIAS, ANNA, 0, room="999"), booked[0])
    await env.synchronize()
    assert [code for code, _ in await stops(env)] == ["MM-BRAKE-VERSIONS"]

    report = await audit(env.context, env.database, env.systems, ["visit"], lambda *_: None, pauses=(0.0,))
    await repair(env.context, env.database, env.systems, report.findings)
    await release_stops(env)
    await env.synchronize()
    expected = [*((ANNA, hour, "cancelled") for hour in hours), (BORIS, 23, "booked")]
    assert visits(env, Side.GOSUSLUGI) == visits(env, Side.EMIAS) == expected
    assert await env.states("visit") == {"level": 24}


async def test_delayed_response_from_before_restore_is_ignored(env: MemoryEnv) -> None:
    restore = env.emias.back_up()
    ref = env.emias.put("result", result(ANNA, "lab", conclusion="до"))
    delayed = env.context.map_observation(env.emias.observation("result", ref))
    await env.synchronize()
    restore()
    env.emias.put("result", result(ANNA, "lab", conclusion="после"))
    await env.synchronize()
    await env.database.write(lambda tx: ingest_mapped(tx, env.context, [delayed], purpose=WEBHOOK))
    await env.synchronize()
    assert [
        without_correction_mark(fields["conclusion"]) for fields in records(env, Side.GOSUSLUGI, "result")
    ] == ["после"]


@pytest.mark.parametrize("change", ["upgraded row", "new time", "clock skew"])
async def test_unchanged_record_causes_no_write_and_is_skipped_afterward(env: MemoryEnv, change: str) -> None:
    env.context.skews[Side.EMIAS] = 40.5
    ref = env.emias.put("visit", visit(Side.EMIAS, ANNA, 9))
    await env.synchronize()
    if change == "upgraded row":
        await env.database.write(lambda tx: tx.execute("UPDATE pair SET e_modified = NULL"))
    elif change == "new time":
        env.emias._of("visit")[ref].stamp += timedelta(hours=1)
    env.context.skews[Side.EMIAS] = 43.25
    writes = len(env.gosuslugi.written() + env.emias.written())
    await env.engine.pollers[Side.EMIAS].poll_once("visit", "everything")
    await env.synchronize()
    assert len(env.gosuslugi.written() + env.emias.written()) == writes
    listed = ListedVersions()
    listed.add(ref, 1, env.emias.observation("visit", ref).modified_ms)
    assert await env.database.read(lambda tx: refs.unchanged_refs(tx, "visit", "emias", listed)) == {ref}
    listed.add(ref, 1, 1)
    assert await env.database.read(lambda tx: refs.unchanged_refs(tx, "visit", "emias", listed)) == set()


async def test_update_is_not_sent_to_nonexistent_id(env: MemoryEnv) -> None:
    restore = env.emias.back_up()
    env.emias.put("visit", visit(Side.EMIAS, ANNA, 9))
    await env.synchronize()
    restore()
    env.emias.before_call("write", lambda: env.emias.put("visit", visit(Side.EMIAS, BORIS, 10)))
    env.gosuslugi.put("visit", visit(Side.GOSUSLUGI, ANNA, 9, "cancelled"), env.gosuslugi.refs("visit")[0])
    await env.engine.pollers[Side.GOSUSLUGI].poll_once("visit")
    await env.engine.deliverers[Side.EMIAS].run_until_idle(0.0)
    assert env.emias.written("visit") == []


async def audit_and_repair(env: MemoryEnv) -> None:
    report = await audit(env.context, env.database, env.systems, ["visit"], lambda *_: None, pauses=(0, 0))
    await repair(env.context, env.database, env.systems, report.findings)


async def test_id_of_a_lost_record_can_be_reused_for_the_same_patient(env: MemoryEnv) -> None:
    restore = env.gosuslugi.back_up()
    env.emias.put("visit", visit(Side.EMIAS, ANNA, 9))
    await env.synchronize()
    (lost,) = env.gosuslugi.refs("visit")
    restore()
    await audit_and_repair(env)
    assert env.gosuslugi.put("visit", visit(Side.GOSUSLUGI, ANNA, 10)) == lost
    await env.synchronize()
    assert (
        visits(env, Side.GOSUSLUGI) == visits(env, Side.EMIAS) == [(ANNA, 9, "booked"), (ANNA, 10, "booked")]
    )


@pytest.mark.parametrize("side", BOTH)
async def test_new_visit_of_the_same_patient_is_not_taken_for_a_move(env: MemoryEnv, side: Side) -> None:
    restored = env.systems[side]
    restore = restored.back_up()
    lost = restored.put("visit", visit(side, ANNA, 9))
    await env.synchronize()
    restore()
    assert restored.put("visit", visit(side, ANNA, 10)) == lost
    await env.synchronize()
    assert (
        visits(env, Side.GOSUSLUGI) == visits(env, Side.EMIAS) == [(ANNA, 9, "booked"), (ANNA, 10, "booked")]
    )


async def move_and_replace_copy(env: MemoryEnv, ref: str) -> None:
    """Move a visit in EMIAS, and plan to delete and recreate its copy as in a swap."""

    def mark_for_recreation(tx) -> None:
        work = UnitOfWork(tx, env.context, "test")
        row = work.rows[work.alias("visit", Side.EMIAS, ref)[0]]
        row.pair.gosuslugi.must_recreate = True
        replan(work, row)
        work.save()

    env.emias.put("visit", visit(Side.EMIAS, ANNA, 10), ref)
    await env.engine.pollers[Side.EMIAS].poll_once("visit")
    await env.database.write(mark_for_recreation)


@pytest.mark.parametrize("status", ["booked", "cancelled"])
async def test_replaced_copy_is_held_if_a_restore_revives_it(env: MemoryEnv, status: str) -> None:
    ref = env.emias.put("visit", visit(Side.EMIAS, ANNA, 9))
    await env.synchronize()
    restore = env.gosuslugi.back_up()
    await move_and_replace_copy(env, ref)
    await env.synchronize()
    assert [write.op for write in env.gosuslugi.written("visit")] == ["create", "delete", "create"]
    restore()
    if status == "cancelled":
        env.gosuslugi.put("visit", visit(Side.GOSUSLUGI, ANNA, 9, status), env.gosuslugi.refs("visit")[0])
    await audit_and_repair(env)
    await env.synchronize()
    assert visits(env, Side.EMIAS) == [(ANNA, 10, "booked")]
    assert (await env.states("visit"))["ambiguous"] == 1
    shown = [(ANNA, 9, "rejected"), (ANNA, 10, "booked")] if status == "booked" else [(ANNA, 9, status)]
    assert visits(env, Side.GOSUSLUGI) == shown


async def test_delete_is_not_sent_to_nonexistent_id(env):
    restore = env.gosuslugi.back_up()
    ref = env.emias.put("visit", visit(Side.EMIAS, ANNA, 9))
    await env.synchronize()
    restore()
    env.gosuslugi.before_call("delete", lambda: env.gosuslugi.put("visit", visit(Side.GOSUSLUGI, BORIS, 10)))
    env.emias.remove("visit", ref)
    await env.engine.pollers[Side.EMIAS].poll_once("visit")
    await env.engine.deliverers[Side.GOSUSLUGI].run_until_idle(0.0)
    assert [write.op for write in env.gosuslugi.written("visit")] == ["create"]


async def test_lost_record_is_repaired_despite_an_unconfirmed_update(tmp_path: Path) -> None:
    clock = ManualClock()
    async with memory_env(tmp_path, systems=both_systems(), clock=clock) as env:
        await register_patients(env)
        restore = env.gosuslugi.back_up()
        ref = env.emias.put("visit", visit(Side.EMIAS, ANNA, 9))
        await env.synchronize()
        env.emias.put("visit", visit(Side.EMIAS, ANNA, 9, room="12"), ref)
        env.gosuslugi.drop_responses()
        await env.engine.pollers[Side.EMIAS].poll_once("visit")
        await env.engine.deliverers[Side.GOSUSLUGI].run_until_idle(0.0)
        restore()
        clock.at += env.context.lease + 1
        await env.engine.deliverers[Side.GOSUSLUGI].run_until_idle(0.0)
        await audit_and_repair(env)
        clock.at += 60
        await env.engine.deliverers[Side.GOSUSLUGI].run_until_idle(0.0)
        assert [fields["room"] for fields in records(env, Side.GOSUSLUGI, "visit")] == ["12"]


@pytest.mark.parametrize("expired", [True, False])
async def test_lost_record_is_repaired_once_its_unconfirmed_delete_expires(tmp_path: Path, expired) -> None:
    clock = ManualClock()
    async with memory_env(tmp_path, systems=both_systems(), clock=clock) as env:
        await register_patients(env)
        restore = env.gosuslugi.back_up()
        ref = env.emias.put("visit", visit(Side.EMIAS, ANNA, 9))
        await env.synchronize()
        await move_and_replace_copy(env, ref)
        env.gosuslugi.drop_responses()
        await env.engine.deliverers[Side.GOSUSLUGI].run_until_idle(0.0)
        restore()
        clock.at += env.context.lease + 1 if expired else 1
        await env.engine.deliverers[Side.GOSUSLUGI].run_until_idle(0.0)
        await audit_and_repair(env)
        await env.engine.deliverers[Side.GOSUSLUGI].run_until_idle(0.0)
        assert visits(env, Side.GOSUSLUGI) == ([(ANNA, 10, "booked")] if expired else [])
        assert visits(env, Side.EMIAS) == [(ANNA, 10, "booked")]


async def test_one_faulty_response_does_not_revive_a_deleted_record(env: MemoryEnv) -> None:
    ref = env.emias.put("result", result(ANNA, "deleted"))
    await env.synchronize()
    other = env.emias.observation("result", env.emias.put("result", result(BORIS, "other")))
    env.emias.remove("result", ref)
    env.emias.remove("result", other.ref)
    await env.synchronize()
    tombstone = env.emias.observation("result", ref)
    faulty = msgspec.structs.replace(tombstone, doc=other.doc, stamp=tombstone.stamp + timedelta(seconds=5))
    await env.database.write(
        lambda tx: ingest_mapped(tx, env.context, [env.context.map_observation(faulty)], purpose=WEBHOOK)
    )
    await env.engine.deliverers[Side.GOSUSLUGI].run_until_idle(0.0)
    assert results(env, Side.GOSUSLUGI) == []


async def test_previous_record_of_a_moved_visit_is_not_held_after_a_restore(env: MemoryEnv) -> None:
    previous = env.emias.put("visit", visit(Side.EMIAS, ANNA, 9))
    await env.synchronize()
    env.emias.put("visit", visit(Side.EMIAS, ANNA, 10) | {"movedFrom": previous})
    env.emias.put("visit", visit(Side.EMIAS, ANNA, 9, "cancelled"), previous)
    await env.synchronize()
    restore = env.emias.back_up()
    env.emias.put("result", result(ANNA, "lost"))
    await env.synchronize()
    restore()
    env.emias.put("result", result(BORIS, "new"))
    await env.synchronize()
    await env.engine.pollers[Side.EMIAS].poll_once("visit", "everything")
    assert visits(env, Side.GOSUSLUGI) == [(ANNA, 10, "booked")]
    assert await env.states("visit") == {"level": 1}


async def lose_a_tombstone(env: MemoryEnv, side: Side) -> str:
    """Delete a visit before medmost reads it, restore the system, and return the ID that is free again."""
    system = env.systems[side]
    restore = system.back_up()
    ref = system.put("visit", visit(side, BORIS, 8))
    system.remove("visit", ref)
    await env.synchronize()
    restore()
    return ref


@pytest.mark.parametrize("restored", BOTH)
@pytest.mark.parametrize("booked_at", BOTH)
async def test_id_of_a_record_that_was_deleted_unread_can_be_reused(
    env: MemoryEnv, restored: Side, booked_at: Side
) -> None:
    ref = await lose_a_tombstone(env, restored)
    env.systems[booked_at].put("visit", visit(booked_at, ANNA, 9))
    await env.synchronize()
    assert env.systems[restored].refs("visit") == [ref]
    assert visits(env, Side.GOSUSLUGI) == visits(env, Side.EMIAS) == [(ANNA, 9, "booked")]
    assert await env.states("visit") == {"level": 1}


async def test_repair_finds_a_record_behind_a_tombstone_without_a_time(env: MemoryEnv) -> None:
    await lose_a_tombstone(env, Side.EMIAS)
    await env.database.write(lambda tx: tx.execute("UPDATE alias SET gone_modified = NULL"))
    env.emias.put("visit", visit(Side.EMIAS, ANNA, 9))
    await env.synchronize()
    assert visits(env, Side.GOSUSLUGI) == []
    await audit_and_repair(env)
    await env.synchronize()
    assert visits(env, Side.GOSUSLUGI) == [(ANNA, 9, "booked")]


@pytest.mark.parametrize("same_page", [True, False])
async def test_outdated_page_does_not_revive_a_record_that_was_deleted_unread(
    env: MemoryEnv, same_page: bool
) -> None:
    ref = env.emias.put("visit", visit(Side.EMIAS, ANNA, 9))
    outdated = env.emias.observation("visit", ref)
    env.emias.remove("visit", ref)
    tombstone = env.emias.observation("visit", ref)
    for page in [[tombstone, outdated]] if same_page else [[tombstone], [outdated]]:
        await env.database.write(partial(ingest_list_page, context=env.context, page=page, action="poll"))
    assert await env.states("visit") == {}


@pytest.mark.parametrize("response_lost", [False, True])
async def test_copy_can_receive_a_previous_id_of_the_same_patients_other_visit(
    env: MemoryEnv, response_lost: bool
) -> None:
    restore = env.gosuslugi.back_up()
    ref = env.emias.put("visit", visit(Side.EMIAS, ANNA, 9))
    await env.synchronize()
    await move_and_replace_copy(env, ref)
    await env.synchronize()
    restore()
    env.emias.put("visit", visit(Side.EMIAS, ANNA, 11))
    if response_lost:
        env.gosuslugi.drop_responses()
    await env.synchronize()
    assert visits(env, Side.GOSUSLUGI) == [(ANNA, 11, "booked")]
    assert await env.states("visit") == {"level": 2}


@pytest.mark.parametrize("side", BOTH)
async def test_tombstone_with_a_reused_version_needs_a_decision(env: MemoryEnv, side: Side) -> None:
    restored = env.systems[side]
    restore = restored.back_up()
    lost = restored.put("visit", visit(side, ANNA, 9))
    restored.put("visit", visit(side, ANNA, 9, room="2"), lost)
    await env.synchronize()
    restore()
    assert restored.put("visit", visit(side, BORIS, 10)) == lost
    restored.remove("visit", lost)
    await env.synchronize()
    status = (
        "cancelled" if side is Side.EMIAS else "booked"
    )  # the portal never shows a booking that the clinic lacks
    assert (visits(env, side.other), await env.states("visit")) == ([(ANNA, 9, status)], {"conflict": 1})


@pytest.mark.parametrize("patient", [ANNA, BORIS])
@pytest.mark.parametrize("recreated_first", [False, True])
async def test_booking_can_receive_a_previous_id_of_another_visit(
    env: MemoryEnv, patient: str, recreated_first: bool
) -> None:
    restore = env.gosuslugi.back_up()
    ref = env.emias.put("visit", visit(Side.EMIAS, ANNA, 9))
    await env.synchronize()
    (previous,) = env.gosuslugi.refs("visit")
    await move_and_replace_copy(env, ref)
    await env.synchronize()
    restore()
    assert env.gosuslugi.put("visit", visit(Side.GOSUSLUGI, patient, 11)) == previous
    if recreated_first:  # the pair's current record is then newer than the booking
        env.emias.put("visit", visit(Side.EMIAS, ANNA, 10, room="2"), ref)
        await env.engine.pollers[Side.EMIAS].poll_once("visit")
        await env.database.write(lambda tx: repair_lost_copy(tx, env, ref))
        await env.engine.deliverers[Side.GOSUSLUGI].run_until_idle(0.0)
        assert len(env.gosuslugi.refs("visit")) == 2
    await env.synchronize()
    assert visits(env, Side.EMIAS) == [(ANNA, 10, "booked"), (patient, 11, "booked")]


def repair_lost_copy(tx, env: MemoryEnv, ref: str) -> None:
    task = RepairTask(refs.pair_id_for(tx, "visit", Side.EMIAS.value, ref), lost=[Side.GOSUSLUGI])
    repair_pairs(tx, env.context, "test", [task], "")
