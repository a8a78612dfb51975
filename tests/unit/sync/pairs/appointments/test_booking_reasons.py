"""An upcoming booking never disappears without a reason, and a late request is declined."""

from datetime import UTC, datetime

import pytest
from msgspec.structs import replace

from medmost.domain.appointments import answers
from medmost.domain.record import Side
from medmost.features.reconciliation.audit.compare import audit
from medmost.features.reconciliation.audit.repair import repair
from medmost.store import settings
from medmost.store.records import pairs
from medmost.store.records.outbox import deliveries
from medmost.store.records.reads import rechecks
from medmost.sync.matching.link_checks import report_death
from medmost.sync.rereads.patient_links import close_link
from support.memory.clinic import ANNA, FIRST, SECOND, ZOYA
from support.memory.conflicts import open_fields
from support.memory.patients import VISIT_YEAR, document, records, visit, visits

pytestmark = pytest.mark.slow

BLOCKS = {
    "suspended": lambda tx, context: report_death(tx, context, 1),
    "revoked": lambda tx, context: close_link(tx, context, 1, "citizen"),
}
MORNING = datetime.fromisoformat(f"{VISIT_YEAR}-03-15T09:30:00+03:00").timestamp()


async def book(clinic, hour, side=Side.EMIAS):
    ref = clinic.env.systems[side].put("visit", visit(side, FIRST, hour))
    await clinic.sync()
    return ref


def shown(env):
    copies = records(env, Side.GOSUSLUGI, "visit")
    return [(int(copy["starts_at"][11:13]), copy["status"], copy["cancel_reason"]) for copy in copies]


async def time_out(*_):
    raise TimeoutError


async def move_while_blocked(clinic, cause):
    env = clinic.env
    ref = await book(clinic, 9)
    await env.database.write(lambda tx: BLOCKS[cause](tx, env.context))
    env.emias.put("visit", visit(Side.EMIAS, FIRST, 11), ref)


@pytest.mark.parametrize("cause", BLOCKS)
@pytest.mark.parametrize("is_tidied", [False, True])
async def test_visit_that_is_moved_without_a_link_is_explained_and_returns(clinic, card, cause, is_tidied):
    env = clinic.env
    await move_while_blocked(clinic, cause)
    await clinic.wait_minutes(2)
    assert shown(env) == [(9, "rejected", answers.NOT_AT_CLINIC.ru)]
    if is_tidied:
        env.gosuslugi.remove("visit", *env.gosuslugi.refs("visit"))
        await clinic.wait_minutes(2)
        assert shown(env) == []
    await (clinic.confirm() if cause == "suspended" else clinic.link(FIRST, consent={"text": "снова"}))
    await clinic.wait_minutes(2)
    assert shown(env) == [(11, "booked", None)]
    assert (env.emias.written("visit"), await env.states("visit")) == ([], {"level": 1})


@pytest.mark.parametrize("lost", [1, 2])
async def test_notice_is_created_once_although_a_response_is_lost(clinic, card, monkeypatch, lost):
    env = clinic.env
    await move_while_blocked(clinic, "revoked")
    method = "delete" if lost == 1 else "write"
    original = getattr(env.gosuslugi, method)

    async def lose_response(*arguments):
        monkeypatch.setattr(env.gosuslugi, method, original)
        await original(*arguments)
        raise TimeoutError

    monkeypatch.setattr(env.gosuslugi, method, lose_response)
    await clinic.wait_minutes(4)
    assert (shown(env), env.emias.written("visit")) == ([(9, "rejected", answers.NOT_AT_CLINIC.ru)], [])


async def test_notice_that_keeps_failing_gets_a_task_and_still_appears(clinic, card, monkeypatch):
    env = clinic.env
    await move_while_blocked(clinic, "revoked")
    with monkeypatch.context() as failure:
        failure.setattr(env.gosuslugi, "write", time_out)
        for hours in (36, 35, 2):
            await clinic.wait_minutes(4)
            assert not await env.database.read(deliveries.list_failed)
            clinic.clock.at += hours * 3600
        await clinic.wait_minutes(4)
        assert len(await env.database.read(deliveries.list_failed)) == 1
    await clinic.wait_minutes(8)
    assert shown(env) == [(9, "rejected", answers.NOT_AT_CLINIC.ru)]
    assert not await env.database.read(deliveries.list_failed)


async def test_notice_is_not_created_for_the_next_holder_of_the_number(clinic, card, monkeypatch):
    portal = clinic.env.gosuslugi
    portal.reject_writes("visit", "invalid", "", lambda _: len(portal.written("visit")) > 6)  # ends a loop
    await postpone_notice(clinic, monkeypatch, "revoked")
    assert [write.op for write in portal.written("visit")] == ["create", "delete"]
    assert await clinic.env.database.read(deliveries.next_wake) is None


async def postpone_notice(clinic, monkeypatch, cause):
    """Give the portal's policy another person's details while the notice cannot be written."""
    portal = clinic.env.gosuslugi
    await move_while_blocked(clinic, cause)
    with monkeypatch.context() as outage:
        outage.setattr(portal, "write", time_out)
        await clinic.wait_minutes(1)
        show_holder(portal, ZOYA)
        await clinic.sync()
    await clinic.wait_minutes(8)


def show_holder(portal, person):
    policy = document("policy", Side.GOSUSLUGI, **person, policy_number=FIRST)
    portal.put("policy", policy, *portal.refs("policy"))


@pytest.mark.parametrize("cause", BLOCKS)
async def test_postponed_notice_appears_when_the_holder_is_corrected(clinic, card, monkeypatch, cause):
    await postpone_notice(clinic, monkeypatch, cause)
    assert shown(clinic.env) == []
    show_holder(clinic.env.gosuslugi, ANNA)
    await clinic.wait_minutes(2)
    assert shown(clinic.env) == [(9, "rejected", answers.NOT_AT_CLINIC.ru)]


async def has_notice_values(env):
    def read(tx):
        ids = [id_ for (id_,) in tx.execute("SELECT id FROM pair WHERE kind = 'visit'")]
        (row,) = pairs.by_ids(tx, env.context.cipher, ids).values()
        return bool(row.pair.booking.notice)

    return await env.database.read(read)


async def test_postponed_notice_of_a_canceled_visit_is_erased_after_a_withdrawal(clinic, card, monkeypatch):
    env = clinic.env
    await postpone_notice(clinic, monkeypatch, "suspended")
    env.emias.edit("visit", *env.emias.refs("visit"), status="CANCELLED")
    await clinic.sync()
    await env.database.write(lambda tx: BLOCKS["revoked"](tx, env.context))
    await clinic.wait_minutes(2)
    assert await has_notice_values(env)
    pass_the_morning(clinic)
    clinic.clock.at += 24 * 3600
    await clinic.wait_minutes(2)
    assert not await has_notice_values(env)


async def test_unsent_notice_is_erased_when_the_link_is_confirmed(clinic, card, monkeypatch):
    env = clinic.env
    delete = env.gosuslugi.delete

    async def pause_and_delete(*arguments):
        await env.database.write(lambda tx: settings.pause_system(tx, Side.GOSUSLUGI.value, True))
        return await delete(*arguments)

    monkeypatch.setattr(env.gosuslugi, "delete", pause_and_delete)
    await move_while_blocked(clinic, "suspended")
    await clinic.wait_minutes(2)
    assert await has_notice_values(env)
    await clinic.confirm()
    await clinic.wait_minutes(2)
    assert shown(env) == []
    assert not await has_notice_values(env)


@pytest.mark.parametrize("is_deleted", [False, True])
async def test_postponed_notice_is_erased_after_the_visit(clinic, card, monkeypatch, is_deleted):
    env = clinic.env
    await postpone_notice(clinic, monkeypatch, "revoked")
    assert await has_notice_values(env)
    if is_deleted:
        env.emias.remove("visit", *env.emias.refs("visit"))
        await clinic.wait_minutes(2)
    pass_the_morning(clinic)
    clinic.clock.at += 24 * 3600
    await clinic.wait_minutes(2)
    assert not await has_notice_values(env)


@pytest.mark.parametrize("method", ["delete", "write"])
async def test_erasure_is_attempted_once_while_a_write_is_unconfirmed(clinic, card, monkeypatch, method):
    await move_while_blocked(clinic, "revoked")
    monkeypatch.setattr(clinic.env.gosuslugi, method, time_out)
    await clinic.wait_minutes(2)
    pass_the_morning(clinic)
    clinic.clock.at += 24 * 3600
    take_due = rechecks.take_due
    taken = []

    def count_entries(tx, now):
        entries = take_due(tx, now) if len(taken) < 5 else []  # ends a loop
        taken.extend(entries)
        return entries

    monkeypatch.setattr(rechecks, "take_due", count_entries)
    await clinic.wait_minutes(2)
    assert len(taken) == 1


@pytest.mark.parametrize("is_moved", [False, True])
async def test_nothing_is_shown_under_a_reassigned_former_number(clinic, card, monkeypatch, is_moved):
    env = clinic.env
    portal = env.gosuslugi
    ref = await book(clinic, 9)
    await clinic.edit(card, policy_number=SECOND)
    env.emias.put("visit", visit(Side.EMIAS, SECOND, 9), ref)
    await env.engine.poll_once(["visit"])  # the copy still has the former number
    await env.database.write(lambda tx: BLOCKS["revoked"](tx, env.context))
    if is_moved:
        env.emias.put("visit", visit(Side.EMIAS, SECOND, 11), ref)
    portal.reject_writes("visit", "invalid", "", lambda _: len(portal.written("visit")) > 6)  # ends a loop
    with monkeypatch.context() as outage:
        outage.setattr(portal, "write", time_out)
        await clinic.wait_minutes(1)
        policy = document("policy", Side.GOSUSLUGI, **ZOYA, policy_number=FIRST)
        portal.put("policy", policy, *portal.refs("policy"))
        await clinic.sync()
    await clinic.wait_minutes(8)
    assert [write.op for write in portal.written("visit")] == ["create", "delete"]


async def test_notice_that_the_portal_rejects_needs_no_operator(clinic, card):
    env = clinic.env
    await move_while_blocked(clinic, "revoked")
    env.gosuslugi.reject_writes("visit", "invalid")
    await clinic.wait_minutes(3)
    assert (shown(env), await env.states("visit")) == ([], {"no_consent": 1})


@pytest.mark.parametrize("cause", [None, *BLOCKS])
async def test_upcoming_visit_that_the_clinic_deletes_is_canceled(clinic, card, cause):
    env = clinic.env
    ref = await book(clinic, 9)
    if cause:
        await env.database.write(lambda tx: BLOCKS[cause](tx, env.context))
    env.emias.remove("visit", ref)
    await clinic.wait_minutes(3)
    assert shown(env) == [(9, "cancelled", answers.CANCELLED_BY_CLINIC.ru)]


async def test_granted_move_removes_the_answer_to_a_declined_one(clinic, card):
    env = clinic.env
    ref = await book(clinic, 9, Side.GOSUSLUGI)
    comment = env.gosuslugi.doc("visit", ref).get("Комментарий")
    times = {name: visit(Side.GOSUSLUGI, FIRST, 10)[name] for name in ("Начало приёма", "Окончание приёма")}
    env.emias.reject_writes("visit", "invalid", times=1)
    env.gosuslugi.edit("visit", ref, **times)
    await clinic.wait_minutes(2)
    assert "отклонён" in env.gosuslugi.doc("visit", ref)["Комментарий"]
    env.gosuslugi.edit("visit", ref, **times)
    await clinic.wait_minutes(2)
    assert visits(env, Side.EMIAS) == [(FIRST, 10, "booked")]
    assert env.gosuslugi.doc("visit", ref).get("Комментарий") == comment


def pass_the_morning(clinic, *, only_locally=False):
    """Set the clocks to 09:30 on the day of the visits."""
    for system in clinic.env.systems.values():
        system.state = replace(system.state, remote_time=clinic.clock.at if only_locally else MORNING)
    clinic.clock.at = MORNING


@pytest.mark.parametrize(("only_locally", "hour"), [(False, 12), (True, 9)])
async def test_move_whose_time_has_passed_by_the_systems_clocks_is_declined(clinic, card, only_locally, hour):
    env = clinic.env
    ref = await book(clinic, 12, Side.GOSUSLUGI)
    env.gosuslugi.put("visit", visit(Side.GOSUSLUGI, FIRST, 9), ref)
    pass_the_morning(clinic, only_locally=only_locally)
    await clinic.wait_minutes(2)
    assert visits(env, Side.GOSUSLUGI) == visits(env, Side.EMIAS) == [(FIRST, hour, "booked")]
    note = env.gosuslugi.doc("visit", ref).get("Комментарий") or ""
    assert (answers.TIME_PASSED.ru in note) != only_locally


@pytest.mark.parametrize(
    ("case", "status"), [("late", "rejected"), ("the clinic has it", "booked"), ("history", "booked")]
)
async def test_booking_whose_time_has_passed_is_declined(clinic, card, case, status):
    env = clinic.env
    at = datetime.fromtimestamp(MORNING, UTC) if case == "history" else None
    env.gosuslugi.put("visit", visit(Side.GOSUSLUGI, FIRST, 9), at=at)
    pass_the_morning(clinic)
    await env.engine.poll_once(["visit"])
    if case == "the clinic has it":
        env.emias.put("visit", visit(Side.EMIAS, FIRST, 9))
    await env.engine.run_until_idle(0.0)
    await clinic.wait_minutes(2)
    assert visits(env, Side.GOSUSLUGI) == [(FIRST, 9, status)]
    assert visits(env, Side.EMIAS) == ([] if case == "late" else [(FIRST, 9, "booked")])


async def test_booking_that_was_removed_in_time_needs_no_operator(clinic, card):
    env = clinic.env
    env.gosuslugi.remove("visit", await book(clinic, 9, Side.GOSUSLUGI))
    pass_the_morning(clinic)
    await clinic.wait_minutes(2)
    assert (visits(env, Side.EMIAS), await open_fields(env)) == ([], [])


def cancel(env, ref):
    mapping = env.context.mappings["visit"]
    doc = env.gosuslugi.doc("visit", ref)
    fields = mapping.read(Side.GOSUSLUGI, doc).fields | {"status": "cancelled"}
    env.gosuslugi.put("visit", mapping.write(Side.GOSUSLUGI, fields, doc), ref)


async def audited(env):
    report = await audit(env.context, env.database, env.systems, ["visit"], lambda *_: None, pauses=(0,))
    return [finding.what for finding in report.findings]


async def test_visit_that_the_clinic_restores_loses_the_reason_and_can_be_canceled(clinic, card):
    env = clinic.env
    ref = await book(clinic, 9)
    env.emias.remove("visit", ref)
    await clinic.wait_minutes(1)
    env.emias.put("visit", visit(Side.EMIAS, FIRST, 9), ref)
    await clinic.wait_minutes(1)
    assert (shown(env), env.emias.written("visit")) == ([(9, "booked", None)], [])
    cancel(env, *env.gosuslugi.refs("visit"))
    await clinic.wait_minutes(1)
    assert visits(env, Side.EMIAS) == [(FIRST, 9, "cancelled")]


@pytest.mark.parametrize("is_moved", [False, True])
async def test_visit_that_was_deleted_without_a_link_needs_no_operator_later(clinic, card, is_moved):
    env = clinic.env
    ref = await book(clinic, 9)
    await env.database.write(lambda tx: BLOCKS["revoked"](tx, env.context))
    if is_moved:
        env.emias.put("visit", visit(Side.EMIAS, FIRST, 11), ref)
        await clinic.wait_minutes(2)
        assert await audited(env) == []
    env.emias.remove("visit", ref)
    await clinic.wait_minutes(1)
    explained = shown(env)
    assert (len(explained), await audited(env)) == (1, [])
    await clinic.link(FIRST, consent={"text": "снова"})
    assert (shown(env), await open_fields(env), await audited(env)) == (explained, [], [])


@pytest.mark.parametrize("hour", [9, 11])
async def test_canceled_notice_is_not_a_request(clinic, card, hour):
    env = clinic.env
    await move_while_blocked(clinic, "revoked")
    await clinic.wait_minutes(2)
    cancel(env, *env.gosuslugi.refs("visit"))
    env.emias.put("visit", visit(Side.EMIAS, FIRST, hour), *env.emias.refs("visit"))
    await clinic.wait_minutes(1)
    await clinic.link(FIRST, consent={"text": "снова"})
    assert (shown(env), env.emias.written("visit")) == ([(hour, "booked", None)], [])


async def test_past_booking_that_a_restored_clinic_has_lost_is_history(clinic, card):
    env = clinic.env
    restore = env.emias.back_up()
    await book(clinic, 9, Side.GOSUSLUGI)
    pass_the_morning(clinic)
    await clinic.wait_minutes(1)
    restore()
    report = await audit(env.context, env.database, env.systems, ["visit"], lambda *_: None, pauses=(0,))
    await repair(env.context, env.database, env.systems, report.findings)
    await clinic.wait_minutes(2)
    assert visits(env, Side.EMIAS) == visits(env, Side.GOSUSLUGI) == [(FIRST, 9, "booked")]


async def test_booking_that_has_returned_can_be_removed(clinic, card):
    env = clinic.env
    await move_while_blocked(clinic, "suspended")
    await clinic.wait_minutes(2)
    await clinic.confirm()
    env.gosuslugi.remove("visit", *env.gosuslugi.refs("visit"))
    await clinic.wait_minutes(1)
    assert visits(env, Side.EMIAS) == shown(env) == []


async def test_booking_that_is_removed_while_it_is_read_for_the_notice_is_canceled(clinic, card):
    env = clinic.env
    await move_while_blocked(clinic, "revoked")
    env.gosuslugi.before_call("read", lambda: env.gosuslugi.remove("visit", *env.gosuslugi.refs("visit")))
    await clinic.wait_minutes(2)
    assert (visits(env, Side.EMIAS), shown(env)) == ([(FIRST, 11, "cancelled")], [])


async def test_corrected_time_of_a_past_visit_is_sent(clinic, card):
    env = clinic.env
    ref = await book(clinic, 8, Side.GOSUSLUGI)
    pass_the_morning(clinic)
    env.gosuslugi.put("visit", visit(Side.GOSUSLUGI, FIRST, 9), ref, datetime.fromtimestamp(MORNING, UTC))
    await clinic.wait_minutes(2)
    assert visits(env, Side.EMIAS) == [(FIRST, 9, "booked")]


async def test_one_system_whose_clock_is_ahead_declines_no_move(clinic, card):
    env = clinic.env
    ref = await book(clinic, 12, Side.GOSUSLUGI)
    env.emias.state = replace(env.emias.state, remote_time=MORNING)
    env.gosuslugi.put("visit", visit(Side.GOSUSLUGI, FIRST, 9), ref)
    await clinic.wait_minutes(2)
    assert visits(env, Side.EMIAS) == [(FIRST, 9, "booked")]
