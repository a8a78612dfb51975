"""Tests that a slot booked in EMIAS is updated in Gosuslugi before the next poll of slots.

The clock is set before the date of the sample slot, because past slots are not synchronized.
"""

from pathlib import Path

import pytest

from medmost.domain.record import Side
from support.memory.app import ManualClock, MemoryEnv, memory_env

pytestmark = pytest.mark.slow

PATIENT = "7756410834123459"


async def _deliver_visit(env: MemoryEnv) -> None:
    """Deliver the visit without a webhook, by polling only the list of visits."""
    await env.engine.pollers[Side.GOSUSLUGI].poll_once("visit")
    await env.engine.deliverers[Side.EMIAS].run_until_idle(0.1)


async def _reads_single_records(env: MemoryEnv) -> None:
    while await env.engine._read_pending_records(Side.EMIAS):
        continue
    await env.engine.deliverers[Side.GOSUSLUGI].run_until_idle(0.1)


async def test_booked_slot_is_read_immediately(tmp_path: Path) -> None:
    async with memory_env(tmp_path, clock=ManualClock()) as env:
        await env.link(PATIENT)
        for kind in ("organization", "schedule", "slot", "policy"):
            env.emias.put(kind, dict(env.context.mappings[kind].rule.sample.emias))
        await env.synchronize()
        (slot,) = env.emias.refs("slot")
        (portal_slot,) = env.gosuslugi.refs("slot")
        assert env.gosuslugi.doc("slot", portal_slot)["Состояние"] == "Свободно"
        visit = dict(env.context.mappings["visit"].rule.sample.gosuslugi)
        ref = env.gosuslugi.put("visit", visit)
        env.emias.edit("slot", slot, status="BUSY")
        await _deliver_visit(env)
        assert len(env.emias.refs("visit")) == 1
        await _reads_single_records(env)
        assert env.gosuslugi.doc("slot", portal_slot)["Состояние"] == "Занято"

        env.emias.edit("slot", slot, status="FREE")
        env.gosuslugi.edit("visit", ref, **{"Статус записи": "Отменена"})
        await _deliver_visit(env)
        await _reads_single_records(env)
        assert env.gosuslugi.doc("slot", portal_slot)["Состояние"] == "Свободно"


@pytest.mark.parametrize("linked", [True, False])
@pytest.mark.parametrize("outcome", ["cancelled", "deleted"])
async def test_slot_booked_by_clinic_is_read_immediately(tmp_path: Path, outcome: str, linked: bool) -> None:
    """A booking made at the clinic is seen in the list of visits before the list of slots is polled."""

    async def reads_visits(env: MemoryEnv) -> None:
        await env.engine.pollers[Side.EMIAS].poll_once("visit")
        await _reads_single_records(env)

    async with memory_env(tmp_path, clock=ManualClock()) as env:
        if linked:
            await env.link(PATIENT)
        for kind in ("organization", "schedule", "slot", "policy"):
            env.emias.put(kind, dict(env.context.mappings[kind].rule.sample.emias))
        await env.synchronize()
        (slot,) = env.emias.refs("slot")
        (portal_slot,) = env.gosuslugi.refs("slot")
        env.emias.edit("slot", slot, status="BUSY")
        visit = env.emias.put("visit", dict(env.context.mappings["visit"].rule.sample.emias))
        await reads_visits(env)
        assert env.gosuslugi.doc("slot", portal_slot)["Состояние"] == "Занято"

        env.emias.edit("slot", slot, status="FREE")
        if outcome == "cancelled":
            env.emias.edit("visit", visit, status="CANCELLED")
        else:
            env.emias.remove("visit", visit)
        await reads_visits(env)
        known = linked or outcome == "cancelled"  # the time of an unlinked deleted visit is unknown
        assert env.gosuslugi.doc("slot", portal_slot)["Состояние"] == ("Свободно" if known else "Занято")
