"""A few random days of booking. `make booking` runs any number of them."""

from __future__ import annotations

from collections.abc import AsyncIterator

import pytest

from medmost.store.backends.postgresql import PostgresqlDatabase
from medmost.store.database import Database
from support.databases import FreshDatabase
from support.fakes import fer_scenarios as hub_days


@pytest.mark.parametrize("seed", range(3))
async def test_yes_means_booked_whatever_fails(seed: int) -> None:
    day = await hub_days.play(seed)
    assert day.wrong == [], "\n".join(day.story)
    assert day.bookings, "a day without a booking shows nothing"


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(2))
async def test_two_medmosts_over_one_server_say_the_same(seed: int, fresh_postgresql: FreshDatabase) -> None:
    url = fresh_postgresql()

    async def both() -> AsyncIterator[Database]:
        for _ in range(2):
            yield await PostgresqlDatabase(url).open()

    day = await hub_days.play(seed, both)
    assert day.wrong == [], "\n".join(day.story)
    assert day.bookings, "a day without a booking shows nothing"
