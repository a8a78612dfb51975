"""Neither a quarantine nor an open conflict leaves a wrong copy on display (rule: retractions-pass)."""

from functools import partial

import pytest

from medmost.domain.record import BOTH, Side
from medmost.sync.matching.link_checks import report_death
from medmost.sync.matching.patient import quarantine_ref
from support.memory.app import ManualClock, memory_env
from support.memory.conflicts import open_fields
from support.memory.patients import records, result
from support.memory.visits import ANNA, register_anna, visit

pytestmark = pytest.mark.slow

BORIS = "7756410834100002"


@pytest.fixture
async def env(tmp_path):
    async with memory_env(tmp_path, clock=ManualClock()) as created:
        await register_anna(created)
        yield created


async def deliver(env, kind):
    ref = env.emias.put(kind, visit(Side.EMIAS, ANNA) if kind == "visit" else result(ANNA, "d-1"))
    await env.synchronize()
    return env.gosuslugi.refs(kind)[0], ref


def statuses(env, kind):
    return [fields["status"] for fields in records(env, Side.GOSUSLUGI, kind)]


@pytest.mark.parametrize("side", BOTH)
@pytest.mark.parametrize(
    ("change", "expected"),
    [({}, ["final"]), ({"status": "CANCELLED"}, ["cancelled"]), ({"conclusion": "иное"}, [])],
)
async def test_quarantined_result_is_retracted_after_new_reads(env, side, change, expected):
    g, e = await deliver(env, "result")
    ref = g if side is Side.GOSUSLUGI else e
    await env.database.write(partial(quarantine_ref, context=env.context, kind="result", side=side, ref=ref))
    env.emias.edit("result", e, **change)
    await env.synchronize()
    assert (statuses(env, "result"), await env.states("result")) == (expected, {"quarantined": 1})


@pytest.mark.parametrize("side", BOTH)
async def test_quarantine_outlasts_a_retraction_whose_response_is_lost(env, side):
    g, e = await deliver(env, "result")
    ref = g if side is Side.GOSUSLUGI else e
    await env.database.write(partial(quarantine_ref, context=env.context, kind="result", side=side, ref=ref))
    env.emias.edit("result", e, conclusion="иное")
    env.gosuslugi.drop_responses(1)
    for _ in range(3):  # the list shows the tombstone before the write is read back
        await env.engine.poll_once()
        await env.engine.deliverers[Side.GOSUSLUGI].run_until_idle(0.0)
    assert (statuses(env, "result"), await env.states("result")) == ([], {"quarantined": 1})


async def test_another_patient_must_be_confirmed_by_a_direct_read(env):
    _, e = await deliver(env, "result")
    env.emias.edit("result", e, policyNumber=BORIS, documentId="d-2")
    await env.engine.pollers[Side.EMIAS].poll_once("result")
    await env.engine.pollers[Side.GOSUSLUGI].read_records([("result", *env.gosuslugi.refs("result"))])
    await env.engine.deliverers[Side.GOSUSLUGI].run_until_idle(0.0)
    assert statuses(env, "result") == ["final"]
    await env.synchronize()
    assert (statuses(env, "result"), await env.states("result")) == ([], {"quarantined": 1})


async def test_copy_that_names_another_patient_is_not_touched(env):
    g, e = await deliver(env, "result")
    env.gosuslugi.edit("result", g, **{"Номер полиса": BORIS, "Номер документа": "d-2"})
    env.emias.edit("result", e, status="CANCELLED")
    await env.synchronize()
    assert statuses(env, "result") == ["final"]


async def test_edited_booking_is_canceled_if_the_clinic_deletes_it(env):
    g, e = await deliver(env, "visit")
    env.gosuslugi.edit("visit", g, Комментарий="Опоздаю")
    env.emias.remove("visit", e)
    await env.synchronize()
    assert (statuses(env, "visit"), await open_fields(env)) == (["cancelled"], [])


async def test_clinic_wins_if_both_change_the_doctor_of_a_booking(env):
    g, e = await deliver(env, "visit")
    env.gosuslugi.edit("visit", g, **{"СНИЛС врача": "000-666-666 25"})
    env.emias.edit("visit", e, doctor={"snils": "11223344595"})
    await env.synchronize()
    assert (records(env, Side.GOSUSLUGI, "visit")[0]["doctor_snils"], await open_fields(env)) == (
        "11223344595",
        [],
    )


async def test_booking_is_not_matched_with_an_earlier_unstored_cancellation(env):
    await env.database.write(lambda tx: report_death(tx, env.context, 1))
    env.emias.put("visit", visit(Side.EMIAS, ANNA) | {"status": "CANCELLED"})
    await env.synchronize()
    env.gosuslugi.put("visit", visit(Side.GOSUSLUGI, ANNA))
    await env.synchronize()
    assert statuses(env, "visit") == ["rejected"]
