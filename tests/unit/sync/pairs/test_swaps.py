"""Tests for records that are swapped, reentered or reverted (rule: swaps-make-way)."""

from __future__ import annotations

from collections.abc import AsyncIterator
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from medmost.domain.record import BOTH, Doc
from medmost.features.conflicts.schemas import ResolveConflict
from medmost.features.conflicts.service import resolve_conflict
from medmost.sync.guards import held_releases
from medmost.sync.inbound.ingest import WEBHOOK, ingest_mapped
from medmost.sync.pairs.unit_of_work import UnitOfWork
from support.console.conflicts import listed_conflicts
from support.memory.app import HandClock, Town, town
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

G, E = BOTH


@pytest.fixture
async def here(tmp_path: Path) -> AsyncIterator[Town]:
    """Gosuslugi rejects a taken time slot, a second result with one number, and reviving a canceled visit."""
    async with town(tmp_path, systems=both_systems(), clock=HandClock()) as opened:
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

        portal.refuses("visit", "slot_taken", when=slot_taken)
        portal.refuses("visit", "status_backward", when=backward)
        portal.refuses("result", "duplicate", when=duplicate)
        await register_patients(opened)
        yield opened


async def run(here: Town, rounds: int = 8) -> None:
    """Poll and deliver while the clock advances past the retry delays."""
    clock: Any = here.context.clock
    for _ in range(rounds):
        clock.at += 5
        await here.engine.poll_once()
        for deliverer in here.engine.deliverers.values():
            await deliverer.run_until_idle(0.0)


async def conflict_fields(here: Town) -> list[str]:
    return [
        found.field
        for found in await here.database.read(lambda tx: listed_conflicts(tx, here.context.cipher))
    ]


async def resolve(here: Town, **decision: Any) -> None:
    (conflict,) = await here.database.read(lambda tx: listed_conflicts(tx, here.context.cipher))
    app: Any = SimpleNamespace(
        context=here.context,
        database=here.database,
        wakeup=here.engine.wakeup,
        engine=SimpleNamespace(running=True),
    )
    await resolve_conflict(app, ResolveConflict(id=conflict.id, **decision))


def deletes(here: Town, kind: str) -> list[int]:
    return [sum(write.op == "delete" for write in here.systems[side].written(kind)) for side in BOTH]


@pytest.mark.parametrize("patients", [(ANNA, BORIS), (ANNA, BORIS, VERA), (ANNA, ANNA)])
@pytest.mark.parametrize("response_lost", [False, True])
async def test_visits_that_swap_times_reach_gosuslugi(
    here: Town, patients: tuple[str, ...], response_lost: bool
) -> None:
    refs = [here.emias.put("visit", visit(E, patient, 9 + n)) for n, patient in enumerate(patients)]
    await run(here, 2)
    for n, (ref, patient) in enumerate(zip(refs, patients, strict=True)):
        here.emias.put("visit", visit(E, patient, 9 + (n + 1) % len(patients)), ref)
    wanted = visits(here, E)
    if response_lost:
        here.gosuslugi.meanwhile("delete", here.gosuslugi.loses_answers)
    await run(here)
    assert visits(here, G) == visits(here, E) == wanted
    assert (deletes(here, "visit"), await here.states("visit")) == ([1, 0], {"level": len(patients)})


async def test_chain_of_moves_deletes_nothing(here: Town) -> None:
    first, second = (here.emias.put("visit", visit(E, *entry)) for entry in ((ANNA, 9), (BORIS, 10)))
    await run(here, 2)
    here.emias.put("visit", visit(E, ANNA, 10), first)
    await run(here, 2)
    here.emias.put("visit", visit(E, BORIS, 11), second)
    await run(here)
    assert (visits(here, G), deletes(here, "visit")) == (visits(here, E), [0, 0])


@pytest.mark.parametrize("second_patient", [ANNA, BORIS])
async def test_results_that_swap_numbers_reach_gosuslugi(here: Town, second_patient: str) -> None:
    first = here.emias.put("result", result(ANNA, "1", conclusion="первый"))
    second = here.emias.put("result", result(second_patient, "2", conclusion="второй"))
    await run(here, 2)
    here.emias.put("result", result(ANNA, "2", conclusion="первый"), first)
    here.emias.put("result", result(second_patient, "1", conclusion="второй"), second)
    await run(here)
    found = {(r["document_id"], r["policy_number"], r["conclusion"]) for r in records(here, G, "result")}
    assert found == {("2", ANNA, "первый"), ("1", second_patient, "второй")}
    assert await here.states("result") == {"level": 2}


@pytest.mark.parametrize("tombstone_first", [True, False])
async def test_reentered_result_moves_to_correct_patient(here: Town, tombstone_first: bool) -> None:
    mistaken = here.emias.put("result", result(ANNA, "lab"))
    await run(here, 2)
    here.emias.remove("result", mistaken)
    correct = here.emias.put("result", result(BORIS, "lab"))
    if not tombstone_first:
        early = [here.context.map_observation(here.emias.seen("result", correct))]
        await here.database.write(lambda tx: ingest_mapped(tx, here.context, early, act=WEBHOOK))
    await run(here)
    assert (results(here, G), await here.states("result")) == ([("lab", BORIS)], {"level": 1})


@pytest.mark.parametrize(("take", "status"), [(E, "booked"), (G, "cancelled")])
async def test_cancellation_reversed_by_clinic_is_a_conflict(here: Town, take: Any, status: str) -> None:
    ref = here.emias.put("visit", visit(E, ANNA, 9, "cancelled"))
    await run(here, 2)
    here.emias.put("visit", visit(E, ANNA, 9), ref)
    await run(here, 2)
    assert (visits(here, E), await conflict_fields(here)) == ([(ANNA, 9, "booked")], ["status"])
    await resolve(here, take=take)
    await run(here, 3)
    assert visits(here, G) == visits(here, E) == [(ANNA, 9, status)]
    assert await here.states("visit") == {"level": 1}


@pytest.mark.parametrize("status", ["cancelled", "fulfilled", "booked"])
async def test_visit_after_rejected_visit_is_separate(here: Town, status: str) -> None:
    here.emias.refuses("visit", "SIM_SLOT_TAKEN", times=1)
    here.gosuslugi.put("visit", visit(G, ANNA, 9))
    await run(here, 2)
    here.emias.put("visit", visit(E, ANNA, 9, status))
    await run(here, 3)
    assert (visits(here, G), visits(here, E)) == (
        [(ANNA, 9, status), (ANNA, 9, "rejected")],
        [(ANNA, 9, status)],
    )
    assert await conflict_fields(here) == []


@pytest.mark.parametrize("evidence", ["pair", "conflict"])
async def test_end_of_field_hold_preserves_operator_decision(here: Town, evidence: str) -> None:
    person = {"policy_number": "7756410834100001", "snils": "20000000220", "last_name": "Горина"}
    here.gosuslugi.put("policy", document("policy", G, **person, patronymic="Чужовна"))
    here.emias.put("policy", document("policy", E, **person, patronymic=None))
    await run(here, 2)
    await resolve(here, leave=True)

    def end_hold(tx: Any) -> None:
        work = UnitOfWork(tx, here.context, "drift.end")
        if evidence == "pair":  # retention has deleted the conflict
            tx.execute("DELETE FROM conflict")
        else:  # an earlier release stored the decision
            work.load([id_ for (id_,) in tx.execute("SELECT pair FROM conflict")])
            for row in work.rows.values():
                row.pair.emias.left_empty = ()
        held_releases.start_release(work, E, "policy", "patronymic", 0.0)
        work.commit()

    await here.database.write(end_hold)
    await run(here, 3)
    assert here.emias.written("policy") == []


async def test_copy_is_replaced_only_after_emias_has_its_changes(here: Town) -> None:
    ref = here.emias.put("visit", visit(E, ANNA, 9, "cancelled"))
    await run(here, 2)
    here.emias.put("visit", visit(E, ANNA, 9), ref)
    await run(here, 2)
    (copy,) = here.gosuslugi.refs("visit")
    here.gosuslugi.put("visit", visit(G, ANNA, 9, "cancelled", comment="нужна коляска"), copy)
    await run(here, 2)
    await resolve(here, take=E)
    here.emias.loses_requests()
    for side in (E, G):
        await here.engine.deliverers[side].run_until_idle(0.0)
    await run(here, 30)
    assert visits(here, G) == visits(here, E) == [(ANNA, 9, "booked")]
    assert [records(here, side, "visit")[0]["comment"] for side in BOTH] == ["нужна коляска"] * 2


async def test_held_result_leaves_the_wrong_patient(here: Town) -> None:
    ref = here.emias.put("result", result(ANNA, "lab"))
    await run(here, 2)
    here.emias.put("result", result(BORIS, "lab") | {"newClinicalMember": "1"}, ref)
    await run(here, 3)
    assert results(here, G) == []
    assert (await here.states("result"))["invalid"] == 1
