"""A system that is restored from a backup reuses version numbers and IDs (rule: restored-system)."""

from __future__ import annotations

from collections.abc import AsyncIterator
from datetime import timedelta
from pathlib import Path

import pytest

from medmost.domain.record import BOTH, ListedVersions, Side
from medmost.features.runs.audit.compare import audit
from medmost.features.runs.audit.repair import repair
from medmost.store.controls import drift
from medmost.store.records import refs
from medmost.sync.inbound.ingest import WEBHOOK, ingest_mapped
from medmost.sync.pairs.replan import replan
from medmost.sync.pairs.unit_of_work import UnitOfWork
from support.memory.app import Town, town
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

G, E = BOTH


@pytest.fixture
async def here(tmp_path: Path) -> AsyncIterator[Town]:
    async with town(tmp_path, systems=both_systems()) as opened:
        await register_patients(opened)
        yield opened


@pytest.mark.parametrize("side", BOTH)
@pytest.mark.parametrize("polled_first", [True, False], ids=["polled first", "written first"])
@pytest.mark.parametrize("edits", [0, 2], ids=["same version", "older version"])
async def test_cancellation_never_reaches_visit_that_reuses_id(
    here: Town, side: Side, polled_first: bool, edits: int
) -> None:
    restored, other = here.systems[side], here.systems[side.other]
    restore = restored.back_up()
    lost = restored.put("visit", visit(side, ANNA, 9))
    for number in range(edits):
        restored.put("visit", visit(side, ANNA, 9, room=str(number)), lost)
    await here.settles()
    restore()
    assert restored.put("visit", visit(side, BORIS, 10)) == lost
    if polled_first:
        await here.settles()
    other.put("visit", visit(side.other, ANNA, 9, "cancelled"), other.refs("visit")[0])
    await here.engine.pollers[side.other].poll_once("visit")
    await here.engine.deliverers[side].run_until_idle(0.0)
    await here.settles()
    assert visits(here, G) == visits(here, E) == [(ANNA, 9, "cancelled"), (BORIS, 10, "booked")]
    assert await here.states("visit") == {"level": 2}


async def test_every_concurrent_write_is_preceded_by_a_read(here: Town) -> None:
    restore = here.emias.back_up()
    for hour in (9, 10, 11):
        here.emias.put("visit", visit(E, ANNA, hour))
    await here.settles()
    restore()
    for hour, ref in zip((9, 10, 11), here.gosuslugi.refs("visit"), strict=True):
        here.emias.put("visit", visit(E, BORIS, hour + 4))
        here.gosuslugi.remove("visit", ref)
    await here.engine.pollers[G].poll_once("visit")
    await here.engine.deliverers[E].run_until_idle(0.0)
    assert visits(here, E) == [(BORIS, hour, "booked") for hour in (13, 14, 15)]


async def test_patient_is_compared_even_if_version_and_time_match(here: Town) -> None:
    ref = here.emias.put("visit", visit(E, ANNA, 9))
    await here.settles()
    here.emias.mixes_up("visit", ref, here.emias.put("visit", visit(E, BORIS, 10)))
    here.gosuslugi.put("visit", visit(G, ANNA, 9, "cancelled"), here.gosuslugi.refs("visit")[0])
    await here.engine.pollers[G].poll_once("visit")
    await here.engine.deliverers[E].run_until_idle(0.0)
    assert (here.emias.written("visit"), await here.states("visit")) == ([], {"quarantined": 1})


async def test_reused_id_of_deleted_record_is_a_new_record(here: Town) -> None:
    restore = here.emias.back_up()
    ref = here.emias.put("result", result(ANNA, "lost"))
    await here.settles()
    here.emias.remove("result", ref)
    await here.settles()
    restore()
    assert here.emias.put("result", result(BORIS, "new")) == ref
    await here.settles()
    assert results(here, G) == [("new", BORIS)]


async def test_created_copy_can_receive_id_of_lost_copy(here: Town) -> None:
    restore = here.gosuslugi.back_up()
    here.emias.put("result", result(ANNA, "first"))
    await here.settles()
    restore()
    here.emias.put("result", result(BORIS, "second"))
    await here.settles()
    assert results(here, G) == [("first", ANNA), ("second", BORIS)]


@pytest.mark.parametrize("lost_edits", [1, 3], ids=["same version", "older version"])
async def test_edits_that_reuse_a_version_are_propagated(here: Town, lost_edits: int) -> None:
    analysis = here.emias.put("result", result(ANNA, "lab", conclusion="в работе"))
    booking = here.emias.put("visit", visit(E, ANNA, 9, comment=None))
    restore = here.emias.back_up()
    for _ in range(lost_edits):
        here.emias.put("result", result(ANNA, "lab", conclusion="положительно"), analysis)
        here.emias.put("visit", visit(E, ANNA, 9, comment="натощак"), booking)
    await here.settles()
    restore()
    here.emias.put("result", result(ANNA, "lab", conclusion="отрицательно"), analysis)
    here.emias.put("visit", visit(E, ANNA, 9, "cancelled", comment=None), booking)
    await here.settles()
    assert [fields["conclusion"] for fields in records(here, G, "result")] == ["отрицательно"]
    assert visits(here, G) == [(ANNA, 9, "cancelled")]
    assert [fields["comment"] for fields in records(here, E, "visit")] == ["натощак"]
    assert [found for found in await here.database.read(drift.standing) if found.risk == "breaking"] == []


async def test_write_to_reverted_record_repeats_lost_updates(here: Town) -> None:
    here.emias.put("visit", visit(E, ANNA, 9, comment="первый"))
    await here.settles()
    restore, (copy,) = here.emias.back_up(), here.gosuslugi.refs("visit")
    here.gosuslugi.put("visit", visit(G, ANNA, 9, comment="второй"), copy)
    await here.settles()
    restore()
    here.gosuslugi.put("visit", visit(G, ANNA, 9, "cancelled", comment="второй"), copy)
    await here.settles()
    assert [(fields["status"], fields["comment"]) for fields in records(here, E, "visit")] == [
        ("cancelled", "второй")
    ]


async def test_recovery_procedure_resynchronizes_both_systems(here: Town) -> None:
    hours = range(23)
    booked = [here.emias.put("visit", visit(E, ANNA, hour)) for hour in hours]
    await here.settles()
    restore = here.emias.back_up()
    for hour, ref in zip(hours, here.gosuslugi.refs("visit"), strict=True):
        here.gosuslugi.put("visit", visit(G, ANNA, hour, "cancelled"), ref)
    here.gosuslugi.put("visit", visit(G, BORIS, 23))
    await here.settles()
    restore()
    here.emias.put("visit", visit(E, ANNA, 0, room="999"), booked[0])
    await here.settles()
    assert [code for code, _ in await stops(here)] == ["MM-BRAKE-VERSIONS"]

    report = await audit(here.context, here.database, here.systems, ["visit"], lambda *_: None, pauses=(0.0,))
    await repair(here.context, here.database, here.systems, report.findings)
    await release_stops(here)
    await here.settles()
    expected = [*((ANNA, hour, "cancelled") for hour in hours), (BORIS, 23, "booked")]
    assert visits(here, G) == visits(here, E) == expected
    assert await here.states("visit") == {"level": 24}


async def test_delayed_response_from_before_restore_is_ignored(here: Town) -> None:
    restore = here.emias.back_up()
    ref = here.emias.put("result", result(ANNA, "lab", conclusion="до"))
    delayed = here.context.map_observation(here.emias.seen("result", ref))
    await here.settles()
    restore()
    here.emias.put("result", result(ANNA, "lab", conclusion="после"))
    await here.settles()
    await here.database.write(lambda tx: ingest_mapped(tx, here.context, [delayed], act=WEBHOOK))
    await here.settles()
    assert [fields["conclusion"] for fields in records(here, G, "result")] == ["после"]


@pytest.mark.parametrize("change", ["upgraded row", "new time", "clock skew"])
async def test_unchanged_record_causes_no_write_and_is_skipped_afterward(here: Town, change: str) -> None:
    here.context.skews[E] = 40.5
    ref = here.emias.put("visit", visit(E, ANNA, 9))
    await here.settles()
    if change == "upgraded row":
        await here.database.write(lambda tx: tx.execute("UPDATE pair SET e_modified = NULL"))
    elif change == "new time":
        here.emias._of("visit")[ref].stamp += timedelta(hours=1)
    here.context.skews[E] = 43.25
    writes = len(here.gosuslugi.written() + here.emias.written())
    await here.engine.pollers[E].poll_once("visit", "everything")
    await here.settles()
    assert len(here.gosuslugi.written() + here.emias.written()) == writes
    listed = ListedVersions()
    listed.add(ref, 1, here.emias.seen("visit", ref).modified_ms)
    assert await here.database.read(lambda tx: refs.unchanged_refs(tx, "visit", "emias", listed)) == {ref}
    listed.add(ref, 1, 1)
    assert await here.database.read(lambda tx: refs.unchanged_refs(tx, "visit", "emias", listed)) == set()


async def test_update_is_not_sent_to_nonexistent_id(here: Town) -> None:
    restore = here.emias.back_up()
    here.emias.put("visit", visit(E, ANNA, 9))
    await here.settles()
    restore()
    here.emias.meanwhile("write", lambda: here.emias.put("visit", visit(E, BORIS, 10)))
    here.gosuslugi.put("visit", visit(G, ANNA, 9, "cancelled"), here.gosuslugi.refs("visit")[0])
    await here.engine.pollers[G].poll_once("visit")
    await here.engine.deliverers[E].run_until_idle(0.0)
    assert here.emias.written("visit") == []


async def audit_and_repair(here: Town) -> None:
    report = await audit(here.context, here.database, here.systems, ["visit"], lambda *_: None, pauses=(0, 0))
    await repair(here.context, here.database, here.systems, report.findings)


async def test_id_of_a_lost_record_can_be_reused_for_the_same_patient(here: Town) -> None:
    restore = here.gosuslugi.back_up()
    here.emias.put("visit", visit(E, ANNA, 9))
    await here.settles()
    (lost,) = here.gosuslugi.refs("visit")
    restore()
    await audit_and_repair(here)
    assert here.gosuslugi.put("visit", visit(G, ANNA, 10)) == lost
    await here.settles()
    assert visits(here, G) == visits(here, E) == [(ANNA, 9, "booked"), (ANNA, 10, "booked")]


async def test_replaced_copy_that_a_restore_brings_back_is_held(here: Town) -> None:
    ref = here.emias.put("visit", visit(E, ANNA, 9))
    await here.settles()
    restore = here.gosuslugi.back_up()

    def make_way(tx) -> None:
        work = UnitOfWork(tx, here.context, "test")
        row = work.rows[work.alias("visit", E, ref)[0]]
        row.pair.gosuslugi.makes_way = True
        replan(work, row)
        work.commit()

    here.emias.put("visit", visit(E, ANNA, 10), ref)
    await here.engine.pollers[E].poll_once("visit")
    await here.database.write(make_way)
    await here.settles()
    assert [write.op for write in here.gosuslugi.written("visit")] == ["create", "delete", "create"]
    restore()
    await audit_and_repair(here)
    await here.settles()
    assert visits(here, E) == [(ANNA, 10, "booked")]
    assert await here.states("visit") == {"ambiguous": 1}
