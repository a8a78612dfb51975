"""Tests that a slot booked in EMIAS is updated in Gosuslugi before the next poll of slots.

The clock is set before the date of the sample slot, because past slots are not synchronized.
"""

from __future__ import annotations

from pathlib import Path

import pytest

from medmost.domain.record import Side
from support.memory.app import HandClock, Town, town

PATIENT = "7756410834123459"


async def _carries_visit(here: Town) -> None:
    """Deliver the visit without a webhook, by polling only the list of visits."""
    await here.engine.pollers[Side.GOSUSLUGI].poll_once("visit")
    await here.engine.deliverers[Side.EMIAS].run_until_idle(0.1)


async def _reads_single_records(here: Town) -> None:
    while await here.engine._read_pending_records(Side.EMIAS):
        continue
    await here.engine.deliverers[Side.GOSUSLUGI].run_until_idle(0.1)


async def test_booked_slot_is_read_immediately(tmp_path: Path) -> None:
    async with town(tmp_path, clock=HandClock()) as env:
        await env.links(PATIENT)
        for kind in ("organization", "schedule", "slot", "policy"):
            env.emias.put(kind, dict(env.context.mappings[kind].rule.sample.emias))
        await env.settles()
        (slot,), (portal_slot,) = env.emias.refs("slot"), env.gosuslugi.refs("slot")
        assert env.gosuslugi.doc("slot", portal_slot)["Состояние"] == "Свободно"
        visit = dict(env.context.mappings["visit"].rule.sample.gosuslugi)
        ref = env.gosuslugi.put("visit", visit)
        env.emias.edit("slot", slot, status="BUSY")
        await _carries_visit(env)
        assert len(env.emias.refs("visit")) == 1
        await _reads_single_records(env)
        assert env.gosuslugi.doc("slot", portal_slot)["Состояние"] == "Занято"

        env.emias.edit("slot", slot, status="FREE")
        env.gosuslugi.edit("visit", ref, **{"Статус записи": "Отменена"})
        await _carries_visit(env)
        await _reads_single_records(env)
        assert env.gosuslugi.doc("slot", portal_slot)["Состояние"] == "Свободно"


@pytest.mark.parametrize("linked", [True, False])
@pytest.mark.parametrize("end", ["cancelled", "deleted"])
async def test_slot_booked_by_clinic_is_read_immediately(tmp_path: Path, end: str, linked: bool) -> None:
    """A booking made at the clinic is seen in the list of visits before the list of slots is polled."""

    async def reads_visits(here: Town) -> None:
        await here.engine.pollers[Side.EMIAS].poll_once("visit")
        await _reads_single_records(here)

    async with town(tmp_path, clock=HandClock()) as here:
        if linked:
            await here.links(PATIENT)
        for kind in ("organization", "schedule", "slot", "policy"):
            here.emias.put(kind, dict(here.context.mappings[kind].rule.sample.emias))
        await here.settles()
        (slot,), (portal_slot,) = here.emias.refs("slot"), here.gosuslugi.refs("slot")
        here.emias.edit("slot", slot, status="BUSY")
        visit = here.emias.put("visit", dict(here.context.mappings["visit"].rule.sample.emias))
        await reads_visits(here)
        assert here.gosuslugi.doc("slot", portal_slot)["Состояние"] == "Занято"

        here.emias.edit("slot", slot, status="FREE")
        if end == "cancelled":
            here.emias.edit("visit", visit, status="CANCELLED")
        else:
            here.emias.remove("visit", visit)
        await reads_visits(here)
        known = linked or end == "cancelled"  # the time of an unlinked deleted visit is unknown
        assert here.gosuslugi.doc("slot", portal_slot)["Состояние"] == ("Свободно" if known else "Занято")
