"""The effect of a key rotation on concurrent deliveries."""

import asyncio
import statistics
import time
from collections.abc import Iterator
from random import Random
from typing import NamedTuple

from benchmarks.end_to_end import SyncedApp, changed, delivered, synced_app
from benchmarks.measure import Row, Size, Wanted, rates
from medmost.domain.record import Doc, Side
from medmost.features.administration.keys.schemas import RotateKey
from medmost.features.administration.keys.service import rotate_key


class Cost(NamedTuple):
    """The wall-clock seconds and CPU seconds per delivery."""

    clock: float
    processor: float


def rotating(size: Size, wanted: Wanted) -> Iterator[Row]:
    """Yield the delivery throughput during a key rotation, from its first step to its last.

    `rotate.clock` uses wall-clock time. `rotate.processor` uses CPU time, which other processes do not
    affect. The ceilings are the same deliveries without a rotation.
    """
    for name, seconds, ceiling in asyncio.run(_measure(size)):
        if wanted(name):
            yield rates(name, "PUT/s", 1, seconds, ceiling)


async def _measure(size: Size) -> list[tuple[str, float, float]]:
    async with synced_app(size) as setup:
        docs = [doc async for page in setup.bare[Side.GOSUSLUGI].pages() for doc in page]
        added = [doc for doc in docs if str(doc.get("Электронная почта")).startswith("person")]
        work = _Workload(setup, added, size.puts)
        setup.app.engine.running = True  # makes the rotation yield to other work
        with_rotation = []
        without_rotation = []
        for round_number in range(size.rounds + 1):
            during = await work.until(
                asyncio.create_task(rotate_key(setup.app, RotateKey(to=None, actor="bench"), lambda *_: None))
            )
            after = await work.until(asyncio.create_task(asyncio.sleep(during.clock * work.last)))
            if round_number:
                with_rotation.append(during)
                without_rotation.append(after)
        return [
            (
                f"rotate.{name}",
                *(
                    statistics.median(getattr(cost, name) for cost in costs)
                    for costs in (with_rotation, without_rotation)
                ),
            )
            for name in Cost._fields
        ]


class _Workload:
    """A continuous stream of deliveries."""

    def __init__(self, setup: SyncedApp, docs: list[Doc], puts: int) -> None:
        self._setup = setup
        self._docs = docs
        self._puts = puts
        self._rng = Random(1)
        self._round = 0
        self.last = 0
        """The number of deliveries in the last measurement."""

    async def until(self, task: asyncio.Task[object]) -> Cost:
        """Deliver changes until the task is done, and return the cost per delivery."""
        clock = time.perf_counter()
        processor = time.process_time()
        self.last = 0
        while not task.done():
            self._round += 1
            sample = self._rng.sample(self._docs, self._puts)
            await delivered(self._setup.app, [changed(doc, self._round) for doc in sample])
            self.last += self._puts
        await task
        return Cost((time.perf_counter() - clock) / self.last, (time.process_time() - processor) / self.last)
