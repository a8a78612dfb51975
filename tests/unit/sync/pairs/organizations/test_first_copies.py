"""A clinic that is not connected gets no first copies (rule: connected-clinics-only)."""

from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest

from medmost.dispatch import run
from medmost.domain.errors import Transient
from medmost.domain.record import Side
from medmost.domain.traffic.priorities import FIRST_HISTORY_RANK
from medmost.features.daily_work.patients.schemas import ShowPatient
from medmost.features.reconciliation.audit.compare import audit
from medmost.features.reconciliation.audit.repair import repair
from medmost.features.records.pairs.schemas import ListPairs
from medmost.store import rollback, settings
from medmost.store.controls import clinic_connections, stages
from medmost.sync.commit import finish
from medmost.sync.drift import held_releases
from medmost.sync.pairs.unit_of_work import UnitOfWork
from medmost.systems.contract import Write
from medmost.translation import verbatim
from support.memory.clinic import FIRST, SECOND, ZOYA
from support.memory.connections import LATER, PILOT, City, open_city
from support.memory.patients import document, records, stops, visit, visits

pytestmark = pytest.mark.slow

DAY = 86_400


@pytest.fixture
async def city(tmp_path: Path) -> AsyncIterator[City]:
    async with open_city(tmp_path) as city:
        yield city


async def publish_and_disconnect(city: City) -> None:
    city.enter("old", PILOT)
    await city.sync()
    assert city.published == ["old"]
    await city.disconnect(PILOT)


def copy_of(city: City) -> dict[str, Any]:
    (copy,) = records(city.env, Side.GOSUSLUGI, "result")
    return copy


async def test_existing_copy_is_corrected_withdrawn_and_released_again(city: City) -> None:
    await publish_and_disconnect(city)
    city.enter("new", PILOT)
    city.enter("old", PILOT, title="Калий")
    await city.sync()
    assert copy_of(city)["title"] == "Калий"
    city.env.emias.edit("result", "old", confidentialityCode="R")
    await city.sync()
    assert city.published == []
    city.enter("old", PILOT)
    await city.sync()
    assert city.published == ["old"]
    city.env.emias.remove("result", "old")
    await city.sync()
    assert city.published == []


async def test_result_canceled_during_a_recall_gets_no_copy_until_it_is_issued_again(city: City) -> None:
    env = city.env
    await city.disconnect(PILOT)
    city.enter("history", PILOT)
    city.enter("wrong", PILOT)
    await city.sync()
    city.enter("wrong", PILOT, status="cancelled")
    await city.sync()
    await city.connect(PILOT)
    assert city.published == ["history"]
    report = await audit(env.context, env.database, env.systems, ["result"], lambda *_: None, pauses=(0,))
    assert not report.findings
    (row,) = await run(city.app, ListPairs(state="withheld"))
    patient = await run(city.app, ShowPatient(row.pair))
    assert [record.cause.code for record in patient.records if record.cause] == ["recalled"]
    city.enter("wrong", PILOT, title="Калий")
    await city.sync()
    assert city.published == ["history", "wrong"]


async def test_visit_canceled_while_it_waits_is_not_recalled(city: City) -> None:
    await city.disconnect(PILOT)
    ref = city.env.emias.put("visit", visit(Side.EMIAS, FIRST, 15, organization_oid=PILOT))
    await city.sync()
    city.env.emias.edit("visit", ref, status="CANCELLED")
    await city.sync()
    await city.connect(PILOT)
    assert visits(city.env, Side.GOSUSLUGI) == [(FIRST, 15, "cancelled")]


async def test_record_appears_when_it_moves_in_and_stays_current_when_it_moves_out(city: City) -> None:
    await city.disconnect(LATER)
    city.enter("moved", LATER)
    await city.sync()
    assert city.published == []
    for clinic in (PILOT, LATER):
        city.enter("moved", clinic)
        await city.sync()
        assert copy_of(city)["organization_oid"] == clinic


@pytest.mark.parametrize("status", ["final", "preliminary"])
@pytest.mark.parametrize("order", ["deleted first", "entered first", "other patient", "never copied"])
async def test_result_that_is_entered_again_arrives_if_its_patient_had_the_copy(
    city: City, order: str, status: str
) -> None:
    await city.register(SECOND, ZOYA | {"clinic_oid": None})
    await city.link(SECOND, "2")
    if order == "never copied":
        await city.disconnect(PILOT)
    city.enter("old", PILOT, status=status)
    await city.sync()
    await city.disconnect(PILOT)
    patient = SECOND if order == "other patient" else FIRST
    again = document(
        "result", Side.EMIAS, policy_number=patient, document_id="old", organization_oid=PILOT, title="Калий"
    )
    steps = [lambda: city.env.emias.remove("result", "old"), lambda: city.env.emias.put("result", again)]
    for step in reversed(steps) if order == "entered first" else steps:
        step()
        await city.sync()
    await city.wait_minutes(2)
    titles = [copy["title"] for copy in records(city.env, Side.GOSUSLUGI, "result")]
    assert titles == (["Калий"] if order.endswith("first") else [])


@pytest.mark.parametrize("is_announced", [True, False])
async def test_lost_copy_is_created_again(city: City, is_announced: bool) -> None:
    env = city.env
    restore = env.gosuslugi.back_up()
    await publish_and_disconnect(city)
    (ref,) = env.gosuslugi.refs("result")
    if is_announced:
        env.gosuslugi.remove("result", ref)
    else:
        restore()
        city.clock.at += DAY
        report = await audit(env.context, env.database, env.systems, ["result"], lambda *_: None, pauses=(0,))
        await repair(env.context, env.database, env.systems, report.findings)
    await city.sync()
    assert city.published == ["old"]


async def test_bookings_pass_and_follow_a_move_but_the_clinics_own_visits_wait(city: City) -> None:
    env = city.env
    await city.disconnect("others")
    env.gosuslugi.put("visit", visit(Side.GOSUSLUGI, FIRST, 9, organization_oid=PILOT))
    await city.sync()
    (booked,) = env.emias.refs("visit")
    env.emias.put("visit", visit(Side.EMIAS, FIRST, 15, organization_oid=PILOT))
    env.emias.edit("visit", booked, status="CANCELLED", movedTo="moved")
    moved = visit(Side.EMIAS, FIRST, 11, organization_oid=PILOT) | {"movedFrom": booked}
    env.emias.put("visit", moved, "moved")
    await city.sync()
    assert visits(env, Side.GOSUSLUGI) == [(FIRST, 11, "booked")]


async def test_booking_is_no_first_copy_after_its_pair_and_copy_are_lost(city: City, tmp_path: Path) -> None:
    city.env.gosuslugi.put("visit", visit(Side.GOSUSLUGI, FIRST, 9, organization_oid=PILOT))
    await city.sync()
    (tmp_path / "rebuilt").mkdir()
    async with open_city(tmp_path / "rebuilt") as rebuilt:
        await rebuilt.disconnect("others")
        (ref,) = city.env.emias.refs("visit")
        booking = await city.env.emias.read("visit", ref)
        await rebuilt.env.emias.write(
            Write(
                kind="visit", ref=None, doc=booking.doc, base=None, expected=0, key="1", origin=booking.origin
            )
        )
        await rebuilt.wait_minutes(3)
        assert visits(rebuilt.env, Side.GOSUSLUGI) == [(FIRST, 9, "booked")]


async def test_kinds_are_disconnected_separately_and_policies_never(city: City) -> None:
    await city.disconnect("others", kind="result")
    city.enter("new", PILOT)
    city.env.emias.put("visit", visit(Side.EMIAS, FIRST, 15, organization_oid=PILOT))
    await city.sync()
    assert (city.published, len(visits(city.env, Side.GOSUSLUGI))) == ([], 1)
    await city.disconnect("others")
    await city.register(SECOND, ZOYA | {"clinic_oid": PILOT})
    assert city.last_names_at_gosuslugi(SECOND) == [ZOYA["last_name"]]


async def test_queued_creates_leave_the_queue_before_writes_begin(city: City) -> None:
    await city.env.database.write(lambda tx: stages.set_stage(tx, "result", "observe"))
    city.enter("pilot", PILOT)
    city.enter("later", LATER)
    await city.sync()
    await city.disconnect(LATER)
    assert await city.env.states("result") == {"behind": 1, "withheld": 1}


@pytest.mark.parametrize("has_arrived", [True, False])
@pytest.mark.parametrize("was_recovered", [True, False])
async def test_unconfirmed_create_is_read_back_but_not_sent_again(
    city: City, monkeypatch: pytest.MonkeyPatch, has_arrived: bool, was_recovered: bool
) -> None:
    write = city.env.gosuslugi.write

    async def time_out(request: Write) -> None:
        if has_arrived:
            await write(request)
        raise Transient("MM-SYS-DOWN", verbatim("timeout"))

    if was_recovered:  # this raises the incarnation of a first create
        await city.env.database.write(lambda tx: settings.set_setting(tx, rollback.MIN_INCARNATION, "7"))
    with monkeypatch.context() as patch:
        patch.setattr(city.env.gosuslugi, "write", time_out)
        city.enter("new", PILOT)
        await city.env.engine.poll_once()
        await city.env.engine.run_until_idle()
    await city.disconnect(PILOT)
    await city.wait_minutes(10)
    assert city.published == ["new"] * has_arrived
    assert await city.env.states("result") == {"level" if has_arrived else "withheld": 1}
    await city.connect(PILOT)
    assert city.published == ["new"]


async def test_history_has_the_priority_of_a_migration_and_obeys_a_pause(city: City) -> None:
    database = city.env.database
    await city.disconnect("others")
    for number in range(250):  # more than one batch of rechecks
        city.enter(f"old-{number}", PILOT)
    await city.sync()
    city.clock.at += 2 * DAY
    await database.write(lambda tx: stages.set_paused(tx, "result", True))
    await city.connect(PILOT)
    query = "SELECT COUNT(*), MIN(first_at) FROM delivery WHERE rank >= ?"
    queued = await database.read(lambda tx: tx.execute(query, (FIRST_HISTORY_RANK,)).fetchone())
    assert (tuple(queued), city.published) == ((250, city.clock.at), [])
    await database.write(lambda tx: stages.set_paused(tx, "result", False))
    await city.sync()
    assert (len(city.published), await stops(city.env)) == (250, [])


async def test_record_without_a_stored_body_is_read_again(city: City) -> None:
    """The end of a field hold discards bodies, because a new read may return a restrictive label."""
    env = city.env
    await city.disconnect("others")
    city.enter("new", PILOT)
    await city.sync()
    await env.database.write(
        lambda tx: finish_release(UnitOfWork(tx, env.context, "drift.end"), city.clock.at - 1)
    )
    assert await env.states("result") == {"behind": 1}
    await city.sync()
    assert await env.states("result") == {"withheld": 1}


def finish_release(work: UnitOfWork, since: float) -> None:
    held_releases.start_release(work, Side.EMIAS, "result", "access_label", since)
    finish(work)


async def test_connections_are_read_once_per_page_and_not_for_a_correction(
    city: City, monkeypatch: pytest.MonkeyPatch
) -> None:
    load = Mock(wraps=clinic_connections.load)
    monkeypatch.setattr(clinic_connections, "load", load)
    for number in range(20):
        city.enter(f"new-{number}", PILOT)
    await city.env.engine.poll_once()
    assert load.call_count == 1
    await city.sync()
    load.reset_mock()
    city.enter("new-0", PILOT, title="Калий")
    await city.sync()
    assert load.call_count == 0
