"""Several workers count the failures of one route."""

import asyncio
from functools import partial

from medmost.domain.routes import Route, RouteName, Streak
from medmost.store.backends.postgresql import PostgresqlDatabase
from medmost.store.history import streaks

EMPTY = Streak(Route(RouteName.WRITES, "emias", "visit"))


async def test_concurrent_workers_lose_no_failure(fresh_postgresql):
    url = fresh_postgresql()
    workers = [await PostgresqlDatabase(url).open() for _ in range(2)]

    def fail(tx, pair):
        streaks.update(tx, EMPTY, partial(Streak.failed, now=1.0, code="MM-SYS-DOWN", pair=pair))

    try:
        await asyncio.gather(*(workers[pair % 2].write(partial(fail, pair=pair)) for pair in range(40)))
        stored = await workers[0].read(streaks.load)
        assert sorted(stored[EMPTY.route].pairs) == list(range(40))
    finally:
        for worker in workers:
            await worker.close()
