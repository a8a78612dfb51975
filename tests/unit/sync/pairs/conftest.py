"""Fixtures for the tests of links and policy numbers."""

from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from support.memory.app import ManualClock, memory_env
from support.memory.clinic import ANNA, FIRST, Clinic


@pytest.fixture
async def clinic(tmp_path: Path) -> AsyncIterator[Clinic]:
    clock = ManualClock()
    async with memory_env(tmp_path, clock=clock) as env:
        yield Clinic(env, clock)


@pytest.fixture
async def card(clinic: Clinic) -> str:
    """Anna's linked policy, under which the result "old" has been sent."""
    ref = await clinic.register(FIRST, ANNA)
    await clinic.link(FIRST)
    assert await clinic.sends(FIRST, "old")
    return ref
