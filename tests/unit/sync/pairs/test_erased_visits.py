"""An erasure leaves a patient's visits as protected as a withdrawal does."""

from __future__ import annotations

import pytest

from medmost.domain.record import Side
from support.memory.clinic import FIRST
from support.memory.patients import visit, visits

pytestmark = pytest.mark.slow


async def erase_after_move(clinic):
    """Let the clinic move the citizen's booking to a new ID, and erase the patient. Return both IDs."""
    env = clinic.env
    env.gosuslugi.put("visit", visit(Side.GOSUSLUGI, FIRST, 9))
    await clinic.sync()
    (original,) = env.emias.refs("visit")
    successor = env.emias.put("visit", visit(Side.EMIAS, FIRST, 10) | {"movedFrom": original})
    env.emias.edit("visit", original, status="CANCELLED", movedTo=successor)
    await clinic.sync()
    assert visits(env, Side.GOSUSLUGI) == [(FIRST, 10, "booked")]
    await clinic.erase(FIRST)
    await clinic.sync()
    return original, successor


async def test_moved_visit_is_not_held_when_its_original_is_read_again(clinic, card):
    env = clinic.env
    original, _ = await erase_after_move(clinic)
    env.emias.edit("visit", original, roomNumber="12")
    await clinic.wait_minutes(2)
    await clinic.link(FIRST, consent={"text": "снова"})
    await clinic.wait_minutes(2)
    assert await env.states("visit") == {"level": 1}
    assert visits(env, Side.GOSUSLUGI) == [(FIRST, 10, "booked")]


async def test_moved_visit_can_be_canceled_after_its_original_is_read_again(clinic, card):
    env = clinic.env
    original, _ = await erase_after_move(clinic)
    env.emias.edit("visit", original, roomNumber="12")
    await clinic.wait_minutes(2)
    env.gosuslugi.put("visit", visit(Side.GOSUSLUGI, FIRST, 10, "cancelled"), *env.gosuslugi.refs("visit"))
    await clinic.wait_minutes(2)
    assert visits(env, Side.EMIAS) == [(FIRST, 9, "cancelled"), (FIRST, 10, "cancelled")]
