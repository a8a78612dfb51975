"""An erasure leaves a patient's visits as protected as a withdrawal does."""

import pytest

from medmost.domain.record import Side
from medmost.store.records import refs
from support.memory.clinic import FIRST, ZOYA
from support.memory.patients import document, visit, visits

pytestmark = pytest.mark.slow


async def move(clinic):
    """Let the clinic move the citizen's booking to a new ID. Return the original's ID."""
    env = clinic.env
    env.gosuslugi.put("visit", visit(Side.GOSUSLUGI, FIRST, 9))
    await clinic.sync()
    (original,) = env.emias.refs("visit")
    successor = env.emias.put("visit", visit(Side.EMIAS, FIRST, 10) | {"movedFrom": original})
    env.emias.edit("visit", original, status="CANCELLED", movedTo=successor)
    await clinic.sync()
    assert visits(env, Side.GOSUSLUGI) == [(FIRST, 10, "booked")]
    return original


async def erase_after_move(clinic):
    original = await move(clinic)
    await clinic.erase(FIRST)
    await clinic.sync()
    return original


async def test_moved_visit_is_not_held_when_its_original_is_read_again(clinic, card):
    env = clinic.env
    original = await erase_after_move(clinic)
    env.emias.edit("visit", original, roomNumber="12")
    await clinic.wait_minutes(2)
    await clinic.link(FIRST, consent={"text": "снова"})
    await clinic.wait_minutes(2)
    assert await env.states("visit") == {"level": 1}
    assert visits(env, Side.GOSUSLUGI) == [(FIRST, 10, "booked")]


async def test_moved_visit_can_be_canceled_after_its_original_is_read_again(clinic, card):
    env = clinic.env
    original = await erase_after_move(clinic)
    env.emias.edit("visit", original, roomNumber="12")
    await clinic.wait_minutes(2)
    env.gosuslugi.put("visit", visit(Side.GOSUSLUGI, FIRST, 10, "cancelled"), *env.gosuslugi.refs("visit"))
    await clinic.wait_minutes(2)
    assert visits(env, Side.EMIAS) == [(FIRST, 9, "cancelled"), (FIRST, 10, "cancelled")]


async def test_erasure_keeps_the_time_at_which_a_visits_original_was_deleted(clinic, card):
    env = clinic.env
    original = await move(clinic)
    env.emias.remove("visit", original)
    await clinic.sync()

    def deleted_at(tx):
        return refs.tombstone_time(tx, "visit", Side.EMIAS.value, original)

    before = await env.database.read(deleted_at)
    await clinic.erase(FIRST)
    assert await env.database.read(deleted_at) == before is not None


async def test_rejected_booking_under_another_persons_number_keeps_its_task(clinic, card):
    env = clinic.env
    env.emias.reject_writes("visit", "SLOT_TAKEN")
    env.gosuslugi.put("visit", visit(Side.GOSUSLUGI, FIRST, 9))
    await clinic.sync()
    clinic.clock.at += 3600
    await clinic.edit(card, **ZOYA)
    policy = document("policy", Side.GOSUSLUGI, policy_number=FIRST, **ZOYA)
    env.gosuslugi.put("policy", policy, *env.gosuslugi.refs("policy"))
    await clinic.wait_minutes(2)
    await clinic.erase(FIRST)
    await clinic.wait_minutes(70)
    assert visits(env, Side.GOSUSLUGI) == [(FIRST, 9, "rejected")]
    assert await env.states("visit") == {"refused": 1}
