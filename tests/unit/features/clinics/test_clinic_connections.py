"""One user disconnects a clinic, and two users connect it."""

from __future__ import annotations

from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from support.memory.connections import LATER, PILOT, City, open_city


@pytest.fixture
async def city(tmp_path: Path) -> AsyncIterator[City]:
    async with open_city(tmp_path) as city:
        yield city


async def test_pilot_publishes_each_wave_after_a_second_user_approves(city: City) -> None:
    await city.disconnect("others")
    city.enter("pilot", PILOT)
    city.enter("department", f"{PILOT}.0.5")
    city.enter("later", LATER)
    city.enter("nowhere", None)
    await city.propose(PILOT)
    await city.propose(PILOT)
    await city.sync()
    assert city.published == []
    await city.propose(PILOT, actor="petr")
    await city.sync()
    assert city.published == ["department", "pilot"]
    await city.connect("others")
    assert city.published == ["department", "later", "nowhere", "pilot"]
