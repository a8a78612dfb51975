"""The portal and the clinic agree on an appointment even while it is blocked (rule: booking-is-true)."""

from datetime import datetime

import pytest
from msgspec.structs import replace

from medmost.domain.record import BOTH, Side
from medmost.domain.states import Presence, SendResult
from medmost.store.records import pairs
from medmost.store.records.consents import links
from medmost.sync.matching.link_checks import report_death
from medmost.sync.outbound.claim import claim
from medmost.sync.outbound.results import apply_results
from medmost.sync.outbound.send import Outcome, send
from medmost.sync.rereads.patient_links import close_link
from support.memory.clinic import ANNA, FIRST, SECOND
from support.memory.conflicts import resolve_conflicts
from support.memory.patients import VISIT_YEAR, records, visit, visits

pytestmark = pytest.mark.slow

BLOCKS = {
    "suspended": lambda tx, context: report_death(tx, context, 1),
    "revoked": lambda tx, context: close_link(tx, context, 1, "citizen"),
}


async def block(env, cause):
    await env.database.write(lambda tx: BLOCKS[cause](tx, env.context))


async def link_and_suspend(env):
    def write(tx):
        consent = {"consent": {}, "consent_hash": "", "at": env.context.clock.now()}
        link = links.add(tx, env.context.cipher, account="1", policy_number=FIRST, **consent)
        report_death(tx, env.context, link)

    await env.database.write(write)


async def book(clinic, side, hour):
    ref = clinic.env.systems[side].put("visit", visit(side, FIRST, hour))
    await clinic.sync()
    return ref


@pytest.mark.parametrize("cause", BLOCKS)
async def test_move_that_is_undelivered_when_the_block_begins_is_undone(clinic, card, cause):
    env = clinic.env
    env.gosuslugi.put("visit", visit(Side.GOSUSLUGI, FIRST, 10), await book(clinic, Side.GOSUSLUGI, 9))
    await env.engine.poll_once(["visit"])
    await block(env, cause)
    await clinic.wait_minutes(2)
    assert visits(env, Side.GOSUSLUGI) == visits(env, Side.EMIAS) == [(FIRST, 9, "booked")]
    assert "поликлиник" in env.gosuslugi.doc("visit", *env.gosuslugi.refs("visit"))["Комментарий"]


@pytest.mark.parametrize("cause", BLOCKS)
@pytest.mark.parametrize(("status", "expected"), [("booked", "cancelled"), ("fulfilled", "fulfilled")])
async def test_removing_a_booking_frees_its_slot_but_spares_the_history(
    clinic, card, cause, status, expected
):
    env = clinic.env
    ref = await book(clinic, Side.GOSUSLUGI, 9)
    env.emias.edit("visit", *env.emias.refs("visit"), status=status.upper())
    await clinic.sync()
    await block(env, cause)
    env.gosuslugi.remove("visit", ref)
    await clinic.wait_minutes(2)
    assert visits(env, Side.EMIAS) == [(FIRST, 9, expected)]


async def test_visit_that_is_moved_onto_a_duplicate_leaves_its_old_time(clinic, card):
    env = clinic.env
    ref = await book(clinic, Side.EMIAS, 9)
    await book(clinic, Side.EMIAS, 10)
    env.emias.put("visit", visit(Side.EMIAS, FIRST, 10), ref)
    await clinic.wait_minutes(2)
    assert (visits(env, Side.GOSUSLUGI), await env.states("visit")) == (
        [(FIRST, 9, "rejected"), (FIRST, 10, "booked")],
        {"ambiguous": 2},
    )


async def test_booking_that_is_submitted_twice_reaches_the_clinic_once(clinic, card):
    env = clinic.env
    env.gosuslugi.put("visit", visit(Side.GOSUSLUGI, FIRST, 9))
    await book(clinic, Side.GOSUSLUGI, 9)
    await clinic.wait_minutes(2)
    assert visits(env, Side.EMIAS) == [(FIRST, 9, "booked")]
    assert [
        (fields["status"], fields["cancel_reason"]) for fields in records(env, Side.GOSUSLUGI, "visit")
    ] == [
        ("booked", None),
        ("rejected", "Вы уже записаны на это время."),
    ]
    assert await env.states("visit") == {"level": 2}


@pytest.mark.parametrize("first", BOTH)
async def test_booking_of_the_time_to_which_the_clinic_moves_a_visit_becomes_its_copy(clinic, card, first):
    env = clinic.env
    env.emias.put("visit", visit(Side.EMIAS, FIRST, 11), await book(clinic, Side.EMIAS, 9))
    env.gosuslugi.put("visit", visit(Side.GOSUSLUGI, FIRST, 11))
    for side in (first, first.other):
        await env.engine.pollers[side].poll_once("visit")
    await clinic.wait_minutes(2)
    assert visits(env, Side.GOSUSLUGI) == visits(env, Side.EMIAS) == [(FIRST, 11, "booked")]
    assert await env.states("visit") == {"level": 1}


async def test_duplicate_booking_is_rejected_under_the_renewed_policy(clinic, card):
    env = clinic.env
    for _ in range(2):
        env.gosuslugi.put("visit", visit(Side.GOSUSLUGI, FIRST, 9))
    clinic.renumber(Side.EMIAS, ANNA, SECOND)
    await env.engine.poll_once(["policy"])
    await env.engine.run_until_idle()
    env.gosuslugi.reject_writes("visit", "unknown_reference", when=lambda doc: doc["Номер полиса"] == FIRST)
    await clinic.wait_minutes(2)
    assert visits(env, Side.GOSUSLUGI) == [(SECOND, 9, "rejected"), (FIRST, 9, "booked")]


async def test_booking_from_before_a_suspended_link_is_rejected(clinic, card):
    env = clinic.env
    await block(env, "revoked")
    await book(clinic, Side.GOSUSLUGI, 9)
    await link_and_suspend(env)
    await clinic.wait_minutes(2)
    assert (visits(env, Side.GOSUSLUGI), visits(env, Side.EMIAS)) == ([(FIRST, 9, "rejected")], [])


async def test_retraction_never_writes_back_another_patients_record(clinic, card, monkeypatch):
    env = clinic.env
    ref = await book(clinic, Side.EMIAS, 9)
    await block(env, "revoked")
    read = env.gosuslugi.read
    bodies = [visit(Side.GOSUSLUGI, SECOND, 9)]

    async def read_from_faulty_cache(*arguments):
        record = await read(*arguments)
        return replace(record, doc=bodies.pop()) if bodies else record

    monkeypatch.setattr(env.gosuslugi, "read", read_from_faulty_cache)
    env.emias.put("visit", visit(Side.EMIAS, FIRST, 9, "cancelled"), ref)
    await clinic.wait_minutes(2)
    await clinic.wait_minutes(2)
    assert (bodies, visits(env, Side.GOSUSLUGI)) == ([], [(FIRST, 9, "cancelled")])


async def test_move_without_a_link_is_undone_until_the_agreed_slot_has_passed(clinic, card):
    env = clinic.env
    ref = await book(clinic, Side.GOSUSLUGI, 9)

    async def baselines():
        rows = await env.database.read(
            lambda tx: pairs.by_ids(tx, env.context.cipher, pairs.ids_in_states(tx, ["visit"], pairs.OPEN, 9))
        )
        return [row.pair.side(side).baseline for row in rows.values() for side in BOTH]

    await block(env, "revoked")
    env.gosuslugi.put("visit", visit(Side.GOSUSLUGI, FIRST, 10), ref)
    await clinic.wait_minutes(2)
    assert visits(env, Side.GOSUSLUGI) == visits(env, Side.EMIAS) == [(FIRST, 9, "booked")]
    assert all(baseline.keys().isdisjoint({"policy_number", "comment"}) for baseline in await baselines())
    clinic.clock.at = datetime.fromisoformat(f"{VISIT_YEAR}-03-16T03:00:00+03:00").timestamp()
    await clinic.wait_minutes(1)
    assert await baselines() == [None, None]


@pytest.mark.parametrize("cause", BLOCKS)
async def test_completed_visit_that_the_clinic_cancels_is_removed(clinic, card, cause):
    env = clinic.env
    ref = env.emias.put("visit", visit(Side.EMIAS, FIRST, 9, "fulfilled"))
    await clinic.sync()
    await block(env, cause)
    env.emias.put("visit", visit(Side.EMIAS, FIRST, 9, "cancelled"), ref)
    await clinic.wait_minutes(2)
    assert (visits(env, Side.GOSUSLUGI), visits(env, Side.EMIAS)) == ([], [(FIRST, 9, "cancelled")])


async def test_copy_is_replaced_if_the_portal_rejects_its_previous_time(clinic, card):
    env = clinic.env
    ref = await book(clinic, Side.GOSUSLUGI, 9)
    await block(env, "suspended")
    env.gosuslugi.reject_writes("visit", "slot_taken", times=1)
    env.gosuslugi.put("visit", visit(Side.GOSUSLUGI, FIRST, 10), ref)
    await clinic.wait_minutes(2)
    assert visits(env, Side.GOSUSLUGI) == [(FIRST, 10, "rejected")]
    await clinic.confirm()
    assert visits(env, Side.GOSUSLUGI) == visits(env, Side.EMIAS) == [(FIRST, 9, "booked")]


@pytest.mark.parametrize("cause", BLOCKS)
async def test_cancellation_that_is_edited_before_its_delivery_is_sent_once(clinic, card, cause):
    env = clinic.env
    booking = await book(clinic, Side.GOSUSLUGI, 9)
    await block(env, cause)
    env.gosuslugi.edit("visit", booking, **{"Статус записи": "Отменена"})
    await env.engine.poll_once(["visit"])
    env.gosuslugi.edit("visit", booking, **{"Причина отмены": "Не смогу прийти"})
    await clinic.wait_minutes(2)
    assert visits(env, Side.EMIAS) == [(FIRST, 9, "cancelled")]
    env.emias.edit("visit", *env.emias.refs("visit"), status="BOOKED")
    await clinic.wait_minutes(2)
    assert visits(env, Side.EMIAS) == [(FIRST, 9, "booked")]


@pytest.mark.parametrize("cause", BLOCKS)
async def test_cancellation_that_is_read_twice_reaches_the_clinic(clinic, card, cause):
    env = clinic.env
    booking = await book(clinic, Side.GOSUSLUGI, 9)
    await block(env, cause)
    env.emias.put("visit", visit(Side.EMIAS, FIRST, 11), *env.emias.refs("visit"))
    delete = env.gosuslugi.delete

    async def cancel_first(*arguments):
        env.gosuslugi.edit("visit", booking, **{"Статус записи": "Отменена"})
        await env.engine.poll_once(["visit"])
        return await delete(*arguments)  # the version conflict causes the second read

    env.gosuslugi.delete = cancel_first
    await clinic.wait_minutes(2)
    assert visits(env, Side.EMIAS) == [(FIRST, 11, "cancelled")]


@pytest.mark.parametrize("cause", BLOCKS)
async def test_reopened_visit_stays_booked_when_the_clinic_edits_it(clinic, card, cause):
    env = clinic.env
    booking = await book(clinic, Side.GOSUSLUGI, 9)
    await block(env, cause)
    env.gosuslugi.edit("visit", booking, **{"Статус записи": "Отменена"})
    await clinic.wait_minutes(1)
    for change in ({"status": "BOOKED"}, {"roomNumber": "5"}):
        env.emias.edit("visit", *env.emias.refs("visit"), **change)
        await clinic.wait_minutes(1)
    assert visits(env, Side.EMIAS) == [(FIRST, 9, "booked")]


@pytest.mark.parametrize("cause", BLOCKS)
async def test_own_rejection_with_an_edited_reason_does_not_cancel_the_visit(clinic, card, cause):
    env = clinic.env
    await book(clinic, Side.GOSUSLUGI, 9)
    await block(env, cause)
    env.emias.edit("visit", *env.emias.refs("visit"), status="UNKNOWN")
    await clinic.wait_minutes(1)
    assert visits(env, Side.GOSUSLUGI) == [(FIRST, 9, "rejected")]
    env.gosuslugi.edit("visit", *env.gosuslugi.refs("visit"), **{"Причина отмены": "Уточню в регистратуре"})
    env.emias.edit("visit", *env.emias.refs("visit"), status="BOOKED")
    await clinic.wait_minutes(2)
    assert visits(env, Side.EMIAS) == [(FIRST, 9, "booked")]


async def test_late_read_back_does_not_revive_a_visit_that_was_moved_and_deleted(clinic, card):
    env = clinic.env
    booking = env.gosuslugi.put("visit", visit(Side.GOSUSLUGI, FIRST, 9))
    await env.engine.poll_once(["visit"])
    (request,) = (await env.database.write(lambda tx: claim(tx, env.context, Side.EMIAS, 1))).requests
    created = (await send(request, env.emias, lambda *_: "unrelated", env.context.clock.now)).observation.ref
    env.gosuslugi.put("visit", visit(Side.GOSUSLUGI, FIRST, 9, comment="edited"), booking)
    successor = env.emias.put("visit", visit(Side.EMIAS, FIRST, 10) | {"movedFrom": created})
    env.emias.edit("visit", created, status="CANCELLED", movedTo=successor)
    env.emias.remove("visit", successor)
    await env.engine.poll_once(["visit"])
    found = await env.emias.read("visit", created)
    outcome = Outcome(request=request, result=SendResult.SEEN, observation=found)
    await env.database.write(lambda tx: apply_results(tx, env.context, [outcome], lambda: 0.5))
    rows = await env.database.read(lambda tx: pairs.by_ids(tx, env.context.cipher, [request.pair]))
    assert rows[request.pair].pair.emias.presence == Presence.GONE


@pytest.mark.parametrize("is_linked", [True, False])
async def test_moved_visit_ends_if_the_deletion_of_its_successor_is_read_first(clinic, card, is_linked):
    env = clinic.env
    if not is_linked:
        await block(env, "revoked")
    moved = await book(clinic, Side.EMIAS, 9)
    successor = env.emias.put("visit", visit(Side.EMIAS, FIRST, 10) | {"movedFrom": moved})
    env.emias.remove("visit", successor)
    await clinic.sync()
    env.emias.edit("visit", moved, status="CANCELLED", movedTo=successor)
    await clinic.wait_minutes(2)
    assert visits(env, Side.GOSUSLUGI) == ([(FIRST, 9, "cancelled")] if is_linked else [])

    def read_visits(tx):
        ids = [id_ for (id_,) in tx.execute("SELECT id FROM pair WHERE kind = 'visit'")]
        return pairs.by_ids(tx, env.context.cipher, ids).values()

    assert [row.pair.emias.presence for row in await env.database.read(read_visits)] == [Presence.GONE]


async def test_duplicate_is_released_when_the_canceled_rival_gets_its_own_counterpart(clinic, card):
    env = clinic.env
    booking = await book(clinic, Side.GOSUSLUGI, 9)
    (rival,) = env.emias.refs("visit")
    env.emias.put("visit", visit(Side.EMIAS, FIRST, 9), await book(clinic, Side.EMIAS, 10))
    await clinic.wait_minutes(1)
    env.gosuslugi.put("visit", visit(Side.GOSUSLUGI, FIRST, 9, comment="edited"), booking)
    env.emias.put("visit", visit(Side.EMIAS, SECOND, 9), rival)
    await clinic.wait_minutes(1)
    await resolve_conflicts(env, Side.GOSUSLUGI)
    await clinic.wait_minutes(2)
    assert visits(env, Side.GOSUSLUGI) == [(FIRST, 9, "booked"), (FIRST, 9, "cancelled")]


async def test_canceled_duplicate_is_released_while_its_rival_has_no_copy(clinic, card):
    """The clinic moves a visit to a time that its patient then books on the portal and cancels again."""
    env = clinic.env
    env.emias.put("visit", visit(Side.EMIAS, FIRST, 9), await book(clinic, Side.EMIAS, 10))
    await env.engine.poll_once(["visit"])
    await env.database.write(lambda tx: claim(tx, env.context, Side.GOSUSLUGI, 1))  # the move is in flight
    booking = env.gosuslugi.put("visit", visit(Side.GOSUSLUGI, FIRST, 9))
    env.gosuslugi.reject_writes(
        "visit", "slot_taken", when=lambda _: (FIRST, 9, "booked") in visits(env, Side.GOSUSLUGI)
    )
    await clinic.wait_minutes(2)
    assert visits(env, Side.GOSUSLUGI) == [(FIRST, 9, "booked")]  # the copy at the old time is withdrawn
    env.gosuslugi.put("visit", visit(Side.GOSUSLUGI, FIRST, 9, "cancelled"), booking)
    await clinic.wait_minutes(2)
    assert await env.states("visit") == {"level": 2}
    assert (
        visits(env, Side.GOSUSLUGI)
        == visits(env, Side.EMIAS)
        == [(FIRST, 9, "booked"), (FIRST, 9, "cancelled")]
    )
