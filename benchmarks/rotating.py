"""What a change of the keys takes from the work beside it."""

from __future__ import annotations

import asyncio
import statistics
import time
from collections.abc import Iterator
from random import Random
from typing import NamedTuple

from benchmarks.flowing import Town, changed, delivered, town
from benchmarks.measure import Row, Size, Wanted, rates
from medmost.domain.record import Doc, Side
from medmost.features.keys.schemas import RotateKey
from medmost.features.keys.service import rotate_key


class Cost(NamedTuple):
    """Seconds for a delivery, by the clock and of this process' processor time."""

    clock: float
    processor: float


def rotating(size: Size, wanted: Wanted) -> Iterator[Row]:
    """`rotate.clock`: deliveries while the keys change, from the first step to the last.

    `rotate.processor`: the same by processor time, which others on the machine do not change.
    The ceilings are the same deliveries without a change of the keys.
    """
    for name, ours, ceiling in asyncio.run(_rotating(size)):
        if wanted(name):
            yield rates(name, "PUT/s", 1, ours, ceiling)


async def _rotating(size: Size) -> list[tuple[str, float, float]]:
    async with town(size) as here:
        docs = [doc async for page in here.bare[Side.GOSUSLUGI].pages() for doc in page]
        added = [doc for doc in docs if str(doc.get("Электронная почта")).startswith("person")]
        work = _Work(here, added, size.puts)
        here.app.engine.running = True  # so that the change leaves time to others
        beside, alone = [], []
        for turn in range(size.rounds + 1):
            during = await work.until(
                asyncio.create_task(rotate_key(here.app, RotateKey(to=None, actor="bench"), lambda *_: None))
            )
            after = await work.until(asyncio.create_task(asyncio.sleep(during.clock * work.last)))
            if turn:
                beside.append(during)
                alone.append(after)
        return [
            (
                f"rotate.{name}",
                *(statistics.median(getattr(one, name) for one in costs) for costs in (beside, alone)),
            )
            for name in Cost._fields
        ]


class _Work:
    """Deliveries without an end."""

    def __init__(self, here: Town, docs: list[Doc], puts: int) -> None:
        self._here, self._docs, self._puts = here, docs, puts
        self._rng, self._turn = Random(1), 0
        self.last = 0
        """How many deliveries the last measurement had."""

    async def until(self, end: asyncio.Task[object]) -> Cost:
        """Delivers until the task is done. Returns what a delivery cost."""
        clock, processor, self.last = time.perf_counter(), time.process_time(), 0
        while not end.done():
            self._turn += 1
            chosen = self._rng.sample(self._docs, self._puts)
            await delivered(self._here.app, [changed(doc, self._turn) for doc in chosen])
            self.last += self._puts
        await end
        return Cost((time.perf_counter() - clock) / self.last, (time.process_time() - processor) / self.last)
