"""Tests for records that are swapped, reentered or reverted (rule: swaps-make-way)."""

from collections.abc import AsyncIterator
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from medmost.domain.reads.read_purposes import WEBHOOK
from medmost.domain.record import BOTH, Doc, Side
from medmost.features.records.conflicts.schemas import ResolveConflict
from medmost.features.records.conflicts.service import resolve_conflict
from medmost.sync.drift import held_releases
from medmost.sync.inbound.ingest import ingest_mapped
from medmost.sync.pairs.unit_of_work import UnitOfWork
from support.console.conflicts import listed_conflicts
from support.memory.app import ManualClock, MemoryEnv, memory_env
from support.memory.patients import (
    ANNA,
    BORIS,
    VERA,
    document,
    records,
    register_patients,
    result,
    results,
    visit,
    visits,
)
from support.memory.systems import both_systems

pytestmark = pytest.mark.slow


@pytest.fixture
async def env(tmp_path: Path) -> AsyncIterator[MemoryEnv]:
    """Gosuslugi rejects a taken time slot, a second result with one number, and reviving a canceled visit."""
    async with memory_env(tmp_path, systems=both_systems(), clock=ManualClock()) as opened:
        portal = opened.gosuslugi

        def others(kind: str, doc: Doc) -> list[Doc]:
            return [portal.doc(kind, ref) for ref in portal.refs(kind) if ref != doc.get("id")]

        def booked(doc: Doc) -> bool:
            return bool(doc["Статус записи"] == "Записан")

        def slot_taken(doc: Doc) -> bool:
            taken = {other["Начало приёма"] for other in others("visit", doc) if booked(other)}
            return booked(doc) and doc["Начало приёма"] in taken

        def duplicate(doc: Doc) -> bool:
            return doc["Номер документа"] in {other["Номер документа"] for other in others("result", doc)}

        def backward(doc: Doc) -> bool:
            return "id" in doc and booked(doc) and not booked(portal.doc("visit", doc["id"]))

        portal.reject_writes("visit", "slot_taken", when=slot_taken)
        portal.reject_writes("visit", "status_backward", when=backward)
        portal.reject_writes("result", "duplicate", when=duplicate)
        await register_patients(opened)
        yield opened


async def run(env: MemoryEnv, rounds: int = 8) -> None:
    """Poll and deliver while the clock advances past the retry delays."""
    clock: Any = env.context.clock
    for _ in range(rounds):
        clock.at += 5
        await env.engine.poll_once()
        for deliverer in env.engine.deliverers.values():
            await deliverer.run_until_idle(0.0)


async def conflict_fields(env: MemoryEnv) -> list[str]:
    return [
        found.field for found in await env.database.read(lambda tx: listed_conflicts(tx, env.context.cipher))
    ]


async def resolve(env: MemoryEnv, **decision: Any) -> None:
    (conflict,) = await env.database.read(lambda tx: listed_conflicts(tx, env.context.cipher))
    app: Any = SimpleNamespace(
        context=env.context,
        database=env.database,
        wakeup=env.engine.wakeup,
        engine=SimpleNamespace(running=True),
    )
    await resolve_conflict(app, ResolveConflict(id=conflict.id, **decision))


def deletes(env: MemoryEnv, kind: str) -> list[int]:
    return [sum(write.op == "delete" for write in env.systems[side].written(kind)) for side in BOTH]


@pytest.mark.parametrize("patients", [(ANNA, BORIS), (ANNA, BORIS, VERA), (ANNA, ANNA)])
@pytest.mark.parametrize("response_lost", [False, True])
async def test_visits_that_swap_times_reach_gosuslugi(
    env: MemoryEnv, patients: tuple[str, ...], response_lost: bool
) -> None:
    refs = [env.emias.put("visit", visit(Side.EMIAS, patient, 9 + n)) for n, patient in enumerate(patients)]
    await run(env, 2)
    for n, (ref, patient) in enumerate(zip(refs, patients, strict=True)):
        env.emias.put("visit", visit(Side.EMIAS, patient, 9 + (n + 1) % len(patients)), ref)
    wanted = visits(env, Side.EMIAS)
    if response_lost:
        env.gosuslugi.before_call("delete", env.gosuslugi.drop_responses)
    await run(env)
    assert visits(env, Side.GOSUSLUGI) == visits(env, Side.EMIAS) == wanted
    assert (deletes(env, "visit"), await env.states("visit")) == (
        [len(patients), 0],
        {"level": len(patients)},
    )


async def test_old_time_is_withdrawn_while_the_new_one_is_taken(env: MemoryEnv) -> None:
    first, second = (env.emias.put("visit", visit(Side.EMIAS, *entry)) for entry in ((ANNA, 9), (BORIS, 10)))
    await run(env, 2)
    env.emias.put("visit", visit(Side.EMIAS, ANNA, 10), first)
    await run(env, 2)
    assert visits(env, Side.GOSUSLUGI) == [(BORIS, 10, "booked")]
    env.emias.put("visit", visit(Side.EMIAS, BORIS, 11), second)
    await run(env)
    assert (visits(env, Side.GOSUSLUGI), deletes(env, "visit")) == (visits(env, Side.EMIAS), [1, 0])


@pytest.mark.parametrize("second_patient", [ANNA, BORIS])
async def test_results_that_swap_numbers_reach_gosuslugi(env: MemoryEnv, second_patient: str) -> None:
    first = env.emias.put("result", result(ANNA, "1", conclusion="первый"))
    second = env.emias.put("result", result(second_patient, "2", conclusion="второй"))
    await run(env, 2)
    env.emias.put("result", result(ANNA, "2", conclusion="первый"), first)
    env.emias.put("result", result(second_patient, "1", conclusion="второй"), second)
    await run(env)
    found = {
        (r["document_id"], r["policy_number"], r["conclusion"])
        for r in records(env, Side.GOSUSLUGI, "result")
    }
    assert found == {("2", ANNA, "первый"), ("1", second_patient, "второй")}
    assert await env.states("result") == {"level": 2}


@pytest.mark.parametrize("tombstone_first", [True, False])
async def test_reentered_result_moves_to_correct_patient(env: MemoryEnv, tombstone_first: bool) -> None:
    mistaken = env.emias.put("result", result(ANNA, "lab"))
    await run(env, 2)
    env.emias.remove("result", mistaken)
    correct = env.emias.put("result", result(BORIS, "lab"))
    if not tombstone_first:
        early = [env.context.map_observation(env.emias.observation("result", correct))]
        await env.database.write(lambda tx: ingest_mapped(tx, env.context, early, purpose=WEBHOOK))
    await run(env)
    assert (results(env, Side.GOSUSLUGI), await env.states("result")) == ([("lab", BORIS)], {"level": 1})


async def test_cancellation_reversed_by_clinic_gets_a_new_copy(env: MemoryEnv) -> None:
    ref = env.emias.put("visit", visit(Side.EMIAS, ANNA, 9, "cancelled"))
    await run(env, 2)
    env.emias.put("visit", visit(Side.EMIAS, ANNA, 9), ref)
    await run(env, 3)
    assert visits(env, Side.GOSUSLUGI) == visits(env, Side.EMIAS) == [(ANNA, 9, "booked")]
    assert await env.states("visit") == {"level": 1}


@pytest.mark.parametrize("update_rejected", ["after the conflict", "before the conflict"])
async def test_value_that_a_recreated_copy_loses_is_recorded_once(env: MemoryEnv, update_rejected) -> None:
    ref = env.emias.put("visit", visit(Side.EMIAS, ANNA, 9, "cancelled"))
    await run(env, 2)
    env.emias.put("visit", visit(Side.EMIAS, ANNA, 9), ref)
    (copy,) = env.gosuslugi.refs("visit")
    env.gosuslugi.edit("visit", copy, Кабинет="1")
    env.emias.edit("visit", ref, roomNumber="2")
    await env.engine.poll_once()

    def mark_rejected(tx) -> None:
        work = UnitOfWork(tx, env.context, "test")
        row = work.rows[work.alias("visit", Side.EMIAS, ref)[0]]
        row.pair.gosuslugi.must_recreate = True
        work.dirty.add(row.pair.id)
        work.save()

    if update_rejected == "before the conflict":
        await env.database.write(mark_rejected)
    await run(env, 4)
    assert [write.op for write in env.gosuslugi.written("visit")] == ["create", "delete", "create"]
    decided = await env.database.read(lambda tx: listed_conflicts(tx, env.context.cipher, "decided"))
    assert [(found.field, found.gosuslugi, found.emias) for found in decided] == [("room", "1", "2")]


@pytest.mark.parametrize("status", ["cancelled", "fulfilled", "booked"])
async def test_visit_after_rejected_visit_is_separate(env: MemoryEnv, status: str) -> None:
    env.emias.reject_writes("visit", "SIM_SLOT_TAKEN", times=1)
    env.gosuslugi.put("visit", visit(Side.GOSUSLUGI, ANNA, 9))
    await run(env, 2)
    env.emias.put("visit", visit(Side.EMIAS, ANNA, 9, status))
    await run(env, 3)
    assert (visits(env, Side.GOSUSLUGI), visits(env, Side.EMIAS)) == (
        [(ANNA, 9, status), (ANNA, 9, "rejected")],
        [(ANNA, 9, status)],
    )
    assert await conflict_fields(env) == []


@pytest.mark.parametrize("evidence", ["pair", "conflict"])
async def test_end_of_field_hold_preserves_operator_decision(env: MemoryEnv, evidence: str) -> None:
    person = {"policy_number": "7756410834100001", "snils": "20000000220", "last_name": "Горина"}
    env.gosuslugi.put("policy", document("policy", Side.GOSUSLUGI, **person, patronymic="Чужовна"))
    env.emias.put("policy", document("policy", Side.EMIAS, **person, patronymic=None))
    await run(env, 2)
    await resolve(env, leave=True)

    def end_hold(tx: Any) -> None:
        work = UnitOfWork(tx, env.context, "drift.end")
        if evidence == "pair":  # retention has deleted the conflict
            tx.execute("DELETE FROM conflict")
        else:  # an earlier release stored the decision
            work.load([id_ for (id_,) in tx.execute("SELECT pair FROM conflict")])
            for row in work.rows.values():
                row.pair.emias.left_empty = ()
        held_releases.start_release(work, Side.EMIAS, "policy", "patronymic", 0.0)
        work.save()

    await env.database.write(end_hold)
    await run(env, 3)
    assert env.emias.written("policy") == []


async def test_copy_is_replaced_only_after_emias_has_its_changes(env: MemoryEnv) -> None:
    ref = env.emias.put("visit", visit(Side.EMIAS, ANNA, 9, "cancelled"))
    await run(env, 2)
    env.emias.put("visit", visit(Side.EMIAS, ANNA, 9), ref)
    (copy,) = env.gosuslugi.refs("visit")
    env.gosuslugi.put("visit", visit(Side.GOSUSLUGI, ANNA, 9, "cancelled", comment="нужна коляска"), copy)
    await env.engine.poll_once()
    env.emias.drop_requests()
    for side in (Side.EMIAS, Side.GOSUSLUGI):
        await env.engine.deliverers[side].run_until_idle(0.0)
    await run(env, 30)
    assert visits(env, Side.GOSUSLUGI) == visits(env, Side.EMIAS) == [(ANNA, 9, "booked")]
    assert [records(env, side, "visit")[0]["comment"] for side in BOTH] == ["нужна коляска"] * 2


async def test_held_result_leaves_the_wrong_patient(env: MemoryEnv) -> None:
    ref = env.emias.put("result", result(ANNA, "lab"))
    await run(env, 2)
    env.emias.put("result", result(BORIS, "lab") | {"newClinicalMember": "1"}, ref)
    await run(env, 3)
    assert results(env, Side.GOSUSLUGI) == []
    assert (await env.states("result"))["invalid"] == 1
