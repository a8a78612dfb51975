"""A block stops new data, but never leaves a wrong or outdated copy on display."""

import pytest

from medmost.domain.record import BOTH, Side
from medmost.features.citizens.citizen import history, reports_service
from medmost.features.citizens.citizen.schemas import DecideReport
from medmost.features.records.pairs.schemas import ListPairs
from medmost.features.records.pairs.service import list_pairs
from medmost.store.channels.citizen_reports import Topic
from medmost.store.controls import safety_stops, stages
from support.corrections import CANCELED_COPY, without_correction_mark
from support.engine.blocks import BLOCKS, block
from support.memory.clinic import ANNA, FIRST, SECOND, THIRD, ZOYA
from support.memory.faults import rejection
from support.memory.patients import document, records, result, visit, visits

pytestmark = pytest.mark.slow


async def change_result(clinic, **members):
    clinic.env.emias.edit("result", *clinic.env.emias.refs("result"), **members)
    await clinic.wait_minutes(2)


def shown(clinic):
    return records(clinic.env, Side.GOSUSLUGI, "result")


async def event_codes(clinic):
    return await clinic.env.database.read(
        lambda tx: {code for (code,) in tx.execute("SELECT code FROM event")}
    )


@pytest.mark.parametrize("cause", BLOCKS)
async def test_cancellation_passes_without_new_clinical_data(clinic, card, cause):
    (before,) = shown(clinic)
    await change_result(clinic, status="CANCELLED", conclusion="новое", **await block(clinic, cause))
    assert shown(clinic) == [before | CANCELED_COPY]
    assert len(clinic.env.gosuslugi.written("result")) == 2


@pytest.mark.parametrize("cause", BLOCKS)
async def test_deletion_passes(clinic, card, cause):
    await change_result(clinic, **await block(clinic, cause))
    assert shown(clinic), "nothing clinical has changed"
    clinic.env.emias.remove("result", *clinic.env.emias.refs("result"))
    await clinic.sync()
    assert (shown(clinic), await clinic.env.states("result")) == ([], {})


@pytest.mark.parametrize("cause", BLOCKS)
async def test_held_correction_withdraws_the_copy_until_it_can_be_delivered(clinic, card, cause):
    env = clinic.env
    await change_result(clinic, conclusion="исправлено", **await block(clinic, cause))
    assert shown(clinic) == []
    assert ("MM-CORRECTION-HELD" in await event_codes(clinic)) is (cause != "revoked")
    if cause == "invalid":
        choice = await clinic.choice(ANNA, FIRST)
        (notice,) = await env.database.read(
            lambda tx: history.describe(tx, env.context, history.visible_rows(tx, env.context, choice)[0])
        )
        assert (notice.state, notice.fields) == ("correcting", {})
        env.emias.put("result", result(FIRST, "old", conclusion="исправлено"), *env.emias.refs("result"))
        await clinic.sync()
    else:
        await (clinic.confirm() if cause == "suspended" else clinic.link(FIRST, proven=True))
    assert [without_correction_mark(fields["conclusion"]) for fields in shown(clinic)] == ["исправлено"]


async def test_pause_also_stops_a_retraction(clinic, card):
    await clinic.env.database.write(lambda tx: stages.set_paused(tx, "result", True))
    await change_result(clinic, status="?")
    assert shown(clinic)
    await clinic.env.database.write(lambda tx: stages.set_paused(tx, "result", False))
    await clinic.sync()
    assert not shown(clinic)


async def test_format_change_that_would_withdraw_many_copies_stops_sending(clinic, card):
    env = clinic.env
    refs = [
        env.emias.put("result", result(FIRST, str(n))) for n in range(env.context.limits.deletes.least + 1)
    ]
    await clinic.wait_minutes(5)
    for ref in refs:
        env.emias.edit("result", ref, conclusion="исправлено", labRemark="новое поле")
    await clinic.wait_minutes(1)
    assert [stop.code for stop in await env.database.read(safety_stops.active)] == ["MM-BRAKE-DELETES"]
    assert len(shown(clinic)) == len(refs) + 1


@pytest.mark.parametrize("cause", BLOCKS)
async def test_rejected_retraction_is_listed_until_an_operator_confirms_it(clinic, card, cause):
    clinic.env.gosuslugi.reject_writes("result", "forbidden")
    await change_result(clinic, status="CANCELLED", **await block(clinic, cause))
    await clinic.release("result", "refused", check_only=True)
    assert [line.hold for line in await list_pairs(clinic.app, ListPairs())] == ["not_withdrawn"]
    assert "MM-NOT-WITHDRAWN" in await event_codes(clinic)
    await clinic.release("result", "refused", withdrawn=True)
    assert "refused" not in await clinic.env.states("result")


def reject_deletes(clinic):
    """Reject ten deletes at Gosuslugi, so that an endless retry fails a test instead of hanging it."""
    portal = clinic.env.gosuslugi

    def reject():
        if portal.calls["delete"] < 10:
            portal.before_call("delete", reject)
        raise rejection("forbidden", "Удаление запрещено")

    portal.before_call("delete", reject)


async def test_copy_that_could_not_be_withdrawn_receives_the_next_correction(clinic, card):
    reject_deletes(clinic)
    clinic.env.gosuslugi.reject_writes("result", times=1)
    await change_result(clinic, conclusion="отклонено")
    await change_result(clinic, conclusion="исправлено")
    assert [without_correction_mark(fields["conclusion"]) for fields in shown(clinic)] == ["исправлено"]
    assert clinic.env.gosuslugi.calls["delete"] == 1


async def test_confirmed_strangers_record_is_removed_and_returns_if_that_was_a_mistake(clinic, card):
    env = clinic.env
    choice = await clinic.choice(ANNA, FIRST)
    (line,) = await list_pairs(clinic.app, ListPairs(kind="result", state="level"))
    id_ = await env.database.write(
        lambda tx: reports_service.submit(
            tx, env.context, choice, author="1", pair=line.pair, topic=Topic.NOT_MINE, text=""
        )
    )
    for confirmed in (True, False):
        await reports_service.decide_report(
            clinic.app, DecideReport(id=id_, confirmed=confirmed, reply="ответ")
        )
        assert clinic.has_sent("old") is not confirmed


# ---------------------------------------------------------------- appointments
async def book(clinic, side):
    clinic.env.systems[side].put("visit", visit(side, FIRST, 9))
    await clinic.sync()


async def change_visit(clinic, side, *arguments):
    system = clinic.env.systems[side]
    system.put("visit", visit(side, FIRST, *arguments), *system.refs("visit"))
    await clinic.wait_minutes(2)


@pytest.mark.parametrize("cause", BLOCKS[1:])
@pytest.mark.parametrize("side", BOTH)
async def test_cancellation_of_an_appointment_reaches_its_copy(clinic, card, side, cause):
    await book(clinic, side)
    await block(clinic, cause)
    await change_visit(clinic, side, 9, "cancelled")
    assert visits(clinic.env, side.other) == [(FIRST, 9, "cancelled")]


async def test_appointment_that_can_be_neither_moved_nor_deleted_is_listed(clinic, card):
    await book(clinic, Side.EMIAS)
    reject_deletes(clinic)
    clinic.env.gosuslugi.reject_writes("visit")
    await change_visit(clinic, Side.EMIAS, 10)
    assert [line.hold for line in await list_pairs(clinic.app, ListPairs())] == ["not_withdrawn"]


@pytest.mark.parametrize("cause", BLOCKS[1:])
async def test_cancellation_that_the_clinic_takes_back_is_not_repeated(clinic, card, cause):
    await book(clinic, Side.GOSUSLUGI)
    await block(clinic, cause)
    await change_visit(clinic, Side.EMIAS, 9, "cancelled")
    await change_visit(clinic, Side.EMIAS, 9)
    assert visits(clinic.env, Side.EMIAS) == [(FIRST, 9, "booked")]


@pytest.mark.parametrize(
    ("side", "meanwhile", "hour"),
    [(Side.GOSUSLUGI, [(FIRST, 9, "booked")], 9), (Side.EMIAS, [(FIRST, 9, "rejected")], 10)],
)
async def test_portal_never_shows_a_time_that_the_clinic_does_not_have(clinic, card, side, meanwhile, hour):
    await book(clinic, Side.GOSUSLUGI)
    await block(clinic, "suspended")
    await change_visit(clinic, side, 10)
    assert visits(clinic.env, Side.GOSUSLUGI) == meanwhile
    await clinic.confirm()
    assert visits(clinic.env, Side.GOSUSLUGI) == visits(clinic.env, Side.EMIAS) == [(FIRST, hour, "booked")]


@pytest.mark.parametrize(
    ("cause", "status"), [("suspended", "rejected"), ("new policy", "rejected"), ("revoked", "booked")]
)
async def test_booking_that_awaits_an_identity_review_is_rejected_with_a_reason(clinic, card, cause, status):
    await block(clinic, cause)
    if cause == "new policy":
        await clinic.register(SECOND, ANNA | {"snils": None})
    clinic.env.gosuslugi.put("visit", visit(Side.GOSUSLUGI, SECOND if cause == "new policy" else FIRST, 9))
    await clinic.sync()
    if cause == "suspended":
        await clinic.confirm()
    (booking,) = records(clinic.env, Side.GOSUSLUGI, "visit")
    assert (booking["status"], visits(clinic.env, Side.EMIAS)) == (status, [])
    assert ("поликлиник" in (booking["cancel_reason"] or "")) is (status == "rejected")


async def test_retraction_under_a_previous_number_is_retried_with_the_current_one(clinic, card):
    await book(clinic, Side.EMIAS)
    await clinic.edit(card, policy_number=SECOND)
    clinic.env.gosuslugi.reject_writes("visit", "unknown_reference", when=lambda doc: FIRST in doc.values())
    await block(clinic, "suspended")
    await change_visit(clinic, Side.EMIAS, 9, "cancelled")
    assert visits(clinic.env, Side.GOSUSLUGI) == [(SECOND, 9, "cancelled")]


async def test_booking_that_is_undelivered_when_the_consent_ends_is_rejected(clinic, card):
    clinic.env.gosuslugi.put("visit", visit(Side.GOSUSLUGI, FIRST, 9))
    await clinic.env.engine.poll_once(["visit"])
    await block(clinic, "revoked")
    await clinic.sync()
    assert (visits(clinic.env, Side.GOSUSLUGI), visits(clinic.env, Side.EMIAS)) == (
        [(FIRST, 9, "rejected")],
        [],
    )


@pytest.mark.parametrize(("change", "stays"), [({"interpretation": "X9"}, False), ({"rack": "12"}, True)])
async def test_unreadable_flag_is_a_correction_but_an_additional_member_is_not(clinic, card, change, stays):
    row = {"name": "Калий", "value": 4.1, "unit": "ммоль/л"}
    await change_result(clinic, observations=[row])
    await change_result(clinic, observations=[row | change])
    assert (bool(shown(clinic)), await clinic.env.states("result")) == (stays, {"invalid": 1})


async def test_copy_under_a_number_that_changed_hands_is_removed_after_a_withdrawal(clinic, card):
    env = clinic.env
    await clinic.edit(card, policy_number=SECOND)
    env.gosuslugi.reject_writes("result", "unknown_reference", when=lambda doc: FIRST in doc.values())
    assert await clinic.sends(FIRST, "late")
    await clinic.edit(card, policy_number=THIRD)
    await env.database.write(lambda tx: stages.set_paused(tx, "result", True))
    env.gosuslugi.put("policy", document("policy", Side.GOSUSLUGI, **ZOYA, policy_number=SECOND))
    await clinic.register(SECOND, ZOYA)
    await block(clinic, "revoked")
    await env.engine.pollers[Side.GOSUSLUGI].read_records(
        [("result", ref) for ref in env.gosuslugi.refs("result")]
    )
    await env.database.write(lambda tx: stages.set_paused(tx, "result", False))
    await clinic.wait_minutes(3)
    assert (clinic.has_sent("old"), clinic.has_sent("late")) == (True, False)


@pytest.mark.parametrize(("stage", "status"), [("full", "cancelled"), ("double-entry", "booked")])
async def test_cancellation_is_sent_before_a_restricted_visit_is_removed(clinic, card, stage, status):
    env = clinic.env
    ref = env.emias.put("visit", visit(Side.EMIAS, FIRST, 15))
    await clinic.sync()
    await env.database.write(lambda tx: stages.set_stage(tx, "visit", stage))
    env.gosuslugi.edit("visit", *env.gosuslugi.refs("visit"), **{"Статус записи": "Отменена"})
    env.emias.edit("visit", ref, confidentialityCode="R")
    await clinic.wait_minutes(2)
    assert (visits(env, Side.EMIAS), visits(env, Side.GOSUSLUGI)) == ([(FIRST, 15, status)], [])
    assert env.emias.doc("visit", ref)["confidentialityCode"] == "R"
