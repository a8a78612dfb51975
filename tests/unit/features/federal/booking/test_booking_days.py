"""Play a few randomized booking scenarios. `make simulate-bookings` plays any number of them."""

from collections.abc import AsyncIterator

import pytest

from medmost.store.backends.postgresql import PostgresqlDatabase
from medmost.store.database import Database
from support.databases import FreshDatabase
from support.fakes import fer_scenarios


@pytest.mark.parametrize("seed", range(3))
@pytest.mark.ci_variants(first=1)
async def test_confirmed_bookings_exist_despite_faults(seed: int) -> None:
    day = await fer_scenarios.run_scenario(seed)
    assert day.errors == [], "\n".join(day.history)
    assert day.bookings, "the scenario must include at least one booking"


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(2))
@pytest.mark.ci_variants(first=1)
async def test_confirmed_bookings_exist_with_two_processes_on_postgresql(
    seed: int, fresh_postgresql: FreshDatabase
) -> None:
    url = fresh_postgresql()

    async def open_databases() -> AsyncIterator[Database]:
        for _ in range(2):
            yield await PostgresqlDatabase(url).open()

    day = await fer_scenarios.run_scenario(seed, open_databases)
    assert day.errors == [], "\n".join(day.history)
    assert day.bookings, "the scenario must include at least one booking"
