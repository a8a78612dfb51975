"""Each request from the portal reaches the clinic or is declined with a reason (rule: clinic-decides)."""

from importlib import import_module

import msgspec
import pytest

from medmost.domain.appointments import answers
from medmost.domain.appointments.table import UnlinkedBookings
from medmost.domain.pair import Rejection
from medmost.domain.record import Side
from medmost.store.controls import stages
from medmost.store.records import pairs
from medmost.sync.commit import finish
from medmost.sync.pairs.replan import replan
from medmost.sync.pairs.unit_of_work import UnitOfWork
from medmost.sync.rereads.patient_links import close_link
from support.memory.app import ManualClock, memory_env
from support.memory.clinic import ANNA, FIRST, SECOND, ZOYA, Clinic
from support.memory.conflicts import open_fields
from support.memory.patients import document, records, result, visit, visits
from support.memory.upgrades import run_step


@pytest.fixture
async def unlinked(request, tmp_path):
    """A clinic with the given value of `legal.unlinked_bookings`, and Zoya, who has no link."""
    clock = ManualClock()
    options = {"unlinked_bookings": UnlinkedBookings(request.param), "booking_basis": "art. 6"}
    async with memory_env(tmp_path, clock=clock, **options) as env:
        clinic = Clinic(env, clock)
        await clinic.register(SECOND, ZOYA)
        yield clinic


async def only_visit(env):
    def read(tx):
        return pairs.by_ids(tx, env.context.cipher, pairs.ids_in_states(tx, ["visit"], pairs.OPEN, 9))

    (row,) = (await env.database.read(read)).values()
    return row


@pytest.mark.parametrize(
    ("unlinked", "shown", "is_sent"),
    [("forward", "booked", True), ("decline", "rejected", False), ("ignore", "booked", False)],
    indirect=["unlinked"],
)
async def test_booking_without_a_link_follows_the_setting(unlinked, shown, is_sent):
    env = unlinked.env
    env.emias.put("visit", visit(Side.EMIAS, SECOND, 12))
    env.emias.put("result", result(SECOND, "1"))
    env.gosuslugi.put("visit", visit(Side.GOSUSLUGI, SECOND, 9))
    await unlinked.wait_minutes(3)
    assert (visits(env, Side.GOSUSLUGI), env.gosuslugi.refs("result")) == ([(SECOND, 9, shown)], [])
    assert ((SECOND, 9, "booked") in visits(env, Side.EMIAS)) is is_sent
    if shown == "rejected":
        assert records(env, Side.GOSUSLUGI, "visit")[0]["cancel_reason"] == answers.NOT_LINKED.ru


@pytest.mark.parametrize("unlinked", ["forward"], indirect=True)
@pytest.mark.parametrize("cause", ["unknown number", "another person"])
async def test_booking_is_not_forwarded_without_a_certain_identity(unlinked, cause):
    env = unlinked.env
    if cause == "another person":
        env.gosuslugi.put(
            "policy", document("policy", Side.GOSUSLUGI, policy_number=FIRST, **ZOYA | {"snils": None})
        )
        await unlinked.register(FIRST, ANNA)
    env.gosuslugi.put("visit", visit(Side.GOSUSLUGI, FIRST, 9))
    await unlinked.wait_minutes(3)
    assert (visits(env, Side.GOSUSLUGI), visits(env, Side.EMIAS)) == ([(FIRST, 9, "rejected")], [])


@pytest.mark.parametrize("unlinked", ["forward", "decline"], indirect=True)
@pytest.mark.parametrize("cause", ["the clinic has it", "staff enter bookings"])
async def test_booking_that_needs_no_answer_is_left_alone(unlinked, cause):
    env = unlinked.env
    if cause == "the clinic has it":
        env.emias.put("visit", visit(Side.EMIAS, SECOND, 9))
    else:
        await env.database.write(lambda tx: stages.set_stage(tx, "visit", "double-entry"))
    env.gosuslugi.put("visit", visit(Side.GOSUSLUGI, SECOND, 9))
    await unlinked.wait_minutes(3)
    row = await only_visit(env)
    assert (env.gosuslugi.written("visit"), env.emias.written("visit")) == ([], [])
    assert (row.behind, row.pair.gosuslugi.current) == ("", None)


@pytest.mark.parametrize("unlinked", ["decline"], indirect=True)
async def test_visit_that_is_read_after_its_booking_was_declined_appears_with_the_link(unlinked):
    env = unlinked.env
    env.gosuslugi.put("visit", visit(Side.GOSUSLUGI, SECOND, 9))
    await env.engine.poll_once(["visit"])
    env.emias.put("visit", visit(Side.EMIAS, SECOND, 9))
    await env.engine.run_until_idle(0.0)
    await unlinked.wait_minutes(2)
    assert visits(env, Side.GOSUSLUGI) == [(SECOND, 9, "rejected")]
    await unlinked.link(SECOND)
    await unlinked.wait_minutes(2)
    assert visits(env, Side.GOSUSLUGI) == visits(env, Side.EMIAS) == [(SECOND, 9, "booked")]


@pytest.mark.parametrize("unlinked", ["decline"], indirect=True)
async def test_visit_that_waits_for_a_slot_appears_when_a_false_booking_is_declined(unlinked):
    env = unlinked.env
    await unlinked.register(FIRST, ANNA)
    await unlinked.link(FIRST)
    false = env.gosuslugi.put("visit", visit(Side.GOSUSLUGI, SECOND, 9))

    def is_taken(doc):
        return (
            doc["Номер полиса"] == FIRST and env.gosuslugi.doc("visit", false)["Статус записи"] == "Записан"
        )

    env.gosuslugi.reject_writes("visit", "slot_taken", when=is_taken)
    env.emias.put("visit", visit(Side.EMIAS, FIRST, 9))
    await unlinked.wait_minutes(2)
    assert visits(env, Side.GOSUSLUGI) == [(SECOND, 9, "rejected"), (FIRST, 9, "booked")]


@pytest.mark.parametrize("is_applied", [False, True])
async def test_create_that_is_unconfirmed_at_a_withdrawal_is_read_back(clinic, card, is_applied):
    env = clinic.env
    env.gosuslugi.put("visit", visit(Side.GOSUSLUGI, FIRST, 9))
    await env.engine.poll_once(["visit"])
    env.emias.drop_responses() if is_applied else env.emias.drop_requests()
    await env.engine.run_until_idle()
    await env.database.write(lambda tx: close_link(tx, env.context, 1, "citizen"))
    row = await only_visit(env)
    assert (row.was_listed, row.pair.emias.sent.doc) == (True, None)
    await clinic.wait_minutes(3)
    assert visits(env, Side.GOSUSLUGI) == [(FIRST, 9, "booked" if is_applied else "rejected")]
    assert (len(visits(env, Side.EMIAS)), (await only_visit(env)).pair.emias.sent) == (is_applied, None)


async def test_invalid_booking_is_rejected(clinic, card):
    clinic.env.gosuslugi.put("visit", visit(Side.GOSUSLUGI, FIRST, 9) | {"СНИЛС врача": "123-456-789 00"})
    await clinic.wait_minutes(2)
    assert records(clinic.env, Side.GOSUSLUGI, "visit")[0]["cancel_reason"] == answers.INVALID.ru


async def test_removed_booking_returns_as_the_visit_that_took_place(clinic, card):
    env = clinic.env
    ref = env.emias.put("visit", visit(Side.EMIAS, FIRST, 9))
    await clinic.sync()
    env.gosuslugi.remove("visit", *env.gosuslugi.refs("visit"))
    env.emias.edit("visit", ref, status="NOSHOW")
    await clinic.wait_minutes(2)
    assert visits(env, Side.GOSUSLUGI) == visits(env, Side.EMIAS) == [(FIRST, 9, "noshow")]
    assert (
        answers.ALREADY_ATTENDED.ru in env.gosuslugi.doc("visit", *env.gosuslugi.refs("visit"))["Комментарий"]
    )
    assert (env.emias.written("visit"), await env.states("visit")) == ([], {"level": 1})


@pytest.mark.parametrize("is_renewal", [True, False])
async def test_refiled_visit_waits_for_the_policies(clinic, card, is_renewal):
    env = clinic.env
    env.gosuslugi.put("visit", visit(Side.GOSUSLUGI, FIRST, 9))
    await clinic.sync()
    clinic.clock.at = env.emias.observation("visit", *env.emias.refs("visit")).stamp.timestamp() - 1
    await clinic.sync()
    if is_renewal:
        clinic.renumber(Side.EMIAS, ANNA, SECOND)
    env.emias.edit("visit", *env.emias.refs("visit"), policyNumber=SECOND)
    await env.engine.poll_once(["visit"])
    await env.engine.run_until_idle()
    assert visits(env, Side.GOSUSLUGI) == [(FIRST, 9, "booked")]
    await clinic.wait_minutes(3)
    assert visits(env, Side.GOSUSLUGI) == [(SECOND, 9, "booked") if is_renewal else (FIRST, 9, "cancelled")]
    assert await open_fields(env) == ([] if is_renewal else ["*"])


async def test_upgrade_undoes_a_move_that_an_earlier_release_held(clinic, card):
    env = clinic.env
    ref = env.gosuslugi.put("visit", visit(Side.GOSUSLUGI, FIRST, 9))
    await clinic.sync()
    env.gosuslugi.put("visit", visit(Side.GOSUSLUGI, FIRST, 10), ref)
    await env.engine.poll_once(["visit"])
    id_ = (await only_visit(env)).pair.id

    def hold_and_upgrade(tx):
        work = UnitOfWork(tx, env.context, "test")
        (row,) = work.open_pairs([id_])
        row.pair.rejection = Rejection("emias", "SIM_SLOT_TAKEN", "taken")
        replan(work, row)
        finish(work)
        migration = import_module("medmost.store.migrations.versions.0055_pair_rechecks")
        tx.execute(migration.STATEMENTS.rpartition(";")[2])

    await env.database.write(hold_and_upgrade)
    await run_step(env, "upgrade.rejections")
    await clinic.wait_minutes(2)
    assert visits(env, Side.GOSUSLUGI) == visits(env, Side.EMIAS) == [(FIRST, 9, "booked")]
    assert (await env.states("visit"), (await only_visit(env)).pair.booking.declined.detail) == (
        {"level": 1},
        "taken",
    )


@pytest.mark.parametrize("is_booking_read", [False, True])
@pytest.mark.parametrize("is_replaced", [False, True])
async def test_cancellation_before_the_first_comparison_of_a_moved_visit_is_answered(
    clinic, card, is_booking_read, is_replaced
):
    env = clinic.env
    ref = env.emias.put("visit", visit(Side.EMIAS, FIRST, 11))
    await env.engine.poll_once(["visit"])
    booking = env.gosuslugi.put("visit", visit(Side.GOSUSLUGI, FIRST, 11))
    env.emias.put("visit", visit(Side.EMIAS, FIRST, 13), ref)
    await env.engine.pollers[Side.EMIAS].poll_to_end("visit")
    if is_booking_read:
        await env.engine.poll_once(["visit"])
    env.gosuslugi.put("visit", visit(Side.GOSUSLUGI, FIRST, 11, "cancelled"), booking)
    if is_replaced:
        env.gosuslugi.reject_writes("visit", "slot_taken", times=1)
    await clinic.wait_minutes(3)
    assert visits(env, Side.GOSUSLUGI) == visits(env, Side.EMIAS) == [(FIRST, 13, "booked")]
    (copy,) = env.gosuslugi.refs("visit")
    assert (copy != booking) is is_replaced
    note = answers.cancellation_note(answers.CHANGED_BY_CLINIC)
    assert env.gosuslugi.doc("visit", copy)["Комментарий"].endswith(note)
    env.gosuslugi.edit("visit", copy, **{"Статус записи": "Отменена"})
    await clinic.wait_minutes(3)
    assert visits(env, Side.EMIAS) == [(FIRST, 13, "cancelled")]


CANCELLATION = {"Статус записи": "Отменена"}


@pytest.fixture
async def declined(clinic, card):
    """The IDs of a visit and of its copy, which says that the clinic declined its cancellation."""
    env = clinic.env
    ref = env.emias.put("visit", visit(Side.EMIAS, FIRST, 11))
    await clinic.wait_minutes(1)
    (copy,) = env.gosuslugi.refs("visit")
    env.emias.reject_writes("visit")
    env.gosuslugi.edit("visit", copy, **CANCELLATION)
    await clinic.wait_minutes(15)
    env.emias.accept_all_writes()
    assert "[Отмена отклонена" in env.gosuslugi.doc("visit", copy)["Комментарий"]
    return ref, copy


@pytest.mark.parametrize("by_both", [False, True])
async def test_ended_visit_does_not_say_that_its_cancellation_was_declined(clinic, declined, by_both):
    env = clinic.env
    ref, copy = declined
    env.emias.edit("visit", ref, status="CANCELLED")
    if by_both:
        env.gosuslugi.edit("visit", copy, **CANCELLATION)
    await clinic.wait_minutes(3)
    assert visits(env, Side.GOSUSLUGI) == [(FIRST, 11, "cancelled")]
    assert env.gosuslugi.doc("visit", copy)["Комментарий"] == env.emias.doc("visit", ref)["comment"]


async def test_attended_visit_still_says_that_its_cancellation_was_declined(clinic, declined):
    ref, copy = declined
    clinic.env.emias.edit("visit", ref, status="NOSHOW")
    await clinic.wait_minutes(3)
    assert visits(clinic.env, Side.GOSUSLUGI) == [(FIRST, 11, "noshow")]
    assert "[Отмена отклонена" in clinic.env.gosuslugi.doc("visit", copy)["Комментарий"]


async def test_move_that_crosses_the_clinics_cancellation_keeps_its_note(clinic, declined):
    env = clinic.env
    ref, copy = declined
    env.emias.edit("visit", ref, status="CANCELLED")
    env.gosuslugi.put("visit", visit(Side.GOSUSLUGI, FIRST, 13), copy)
    await clinic.wait_minutes(3)
    assert visits(env, Side.GOSUSLUGI) == [(FIRST, 11, "cancelled")]
    assert "[Перенос на" in env.gosuslugi.doc("visit", copy)["Комментарий"]


@pytest.mark.parametrize("portal", ["rejects", "ignores"])
async def test_note_that_the_portal_keeps_is_removed_only_once(clinic, declined, portal, monkeypatch):
    env = clinic.env
    ref, copy = declined
    comment = env.gosuslugi.doc("visit", copy)["Комментарий"]
    write = env.gosuslugi.write
    removals = []

    async def keep_comment(request):
        if request.doc["Комментарий"] != comment:
            removals.append(request)
            assert len(removals) < 5
            if portal == "rejects":
                env.gosuslugi.reject_writes("visit", times=1)
        return await write(msgspec.structs.replace(request, doc=request.doc | {"Комментарий": comment}))

    monkeypatch.setattr(env.gosuslugi, "write", keep_comment)
    env.emias.edit("visit", ref, status="CANCELLED")
    await clinic.wait_minutes(3)
    assert visits(env, Side.GOSUSLUGI) == [(FIRST, 11, "cancelled")]
    assert (len(removals), await env.states("visit")) == (1, {"level": 1})


async def test_note_goes_although_another_update_precedes_the_granted_cancellation(clinic, declined):
    env = clinic.env
    ref, copy = declined
    env.emias.reject_writes("visit")
    env.gosuslugi.put("visit", visit(Side.GOSUSLUGI, FIRST, 13), copy)
    await clinic.wait_minutes(15)
    env.emias.accept_all_writes()
    env.gosuslugi.edit("visit", copy, **CANCELLATION)
    env.emias.edit("visit", ref, roomNumber="7")
    await env.engine.poll_once(["visit"])
    env.emias.drop_responses()
    for side in (Side.EMIAS, Side.GOSUSLUGI):
        await env.engine.deliverers[side].run_until_idle(0.0)
    shown = env.gosuslugi.doc("visit", copy)
    assert (shown["Кабинет"], "[Перенос на" in shown["Комментарий"]) == ("7", True)
    await clinic.wait_minutes(3)
    assert visits(env, Side.EMIAS) == [(FIRST, 11, "cancelled")]
    assert env.gosuslugi.doc("visit", copy)["Комментарий"] == env.emias.doc("visit", ref)["comment"]
