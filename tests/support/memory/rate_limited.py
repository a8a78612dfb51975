"""An engine on a simulated clock whose writes to Gosuslugi pass through the real rate limit and batching."""

import asyncio
import random
import time
from collections.abc import AsyncIterator, Coroutine
from contextlib import asynccontextmanager
from datetime import UTC, datetime
from pathlib import Path
from typing import Any, cast

import orjson

from medmost.domain.record import Doc, Observation, Side
from medmost.store.clock import StoreClock
from medmost.systems.adapter.bulk import BulkWrites
from medmost.systems.adapter.definition.load import shipped
from medmost.systems.contract import Accepted, Write
from medmost.systems.http.calls import Call, SystemResponse
from medmost.systems.http.client import HttpClient
from medmost.systems.http.limits import CallLimits
from medmost.systems.http.transport import HttpRequest, HttpResponse
from simulation.loop import SimLoop
from support.memory.app import MemoryEnv, memory_env
from support.memory.patients import register_patients
from support.memory.systems import MemorySystem

RESPONSE_SECONDS = 0.1
DEADLINE_SECONDS = 20.0


def simulated[T](scenario: Coroutine[Any, Any, T]) -> T:
    """Run a coroutine on a loop whose clock advances whenever all tasks are waiting."""
    loop = SimLoop(random.Random(0), shuffles=False)
    try:
        return loop.run_until_complete(scenario)
    finally:
        loop.close_tasks()
        loop.close()


def loop_time() -> float:
    return asyncio.get_running_loop().time()


class EngineClock(StoreClock):
    def __init__(self) -> None:
        self._start = time.time()

    def now(self) -> float:
        return self._start + loop_time()

    def skip(self, seconds: float) -> None:
        self._start += seconds


class LoopClock:
    def now(self) -> datetime:
        return datetime.now(UTC)

    def monotonic(self) -> float:
        return loop_time()

    async def sleep(self, seconds: float) -> None:
        await asyncio.sleep(seconds)


class LimitedApi:
    """An API behind a rate limit. `calls` has the time and the number of records of each call."""

    def __init__(self, per_minute: int, processes: int = 1, in_flight: int = 64) -> None:
        self.calls: list[tuple[float, int]] = []
        self.statuses: dict[int, int] = {}  # the number of a call -> its status, if that is not 200
        definition = shipped("gosuslugi")
        clock = LoopClock()
        limits = CallLimits(
            Side.GOSUSLUGI, clock, per_minute=per_minute, in_flight=in_flight, process_count=lambda: processes
        )
        self._http = HttpClient(
            Side.GOSUSLUGI,
            "http://127.0.0.1:1",
            cast(Any, self._respond),
            limits=limits,
            clock=clock,
            parse_error=definition.errors.parse_rejection,
        )
        assert definition.bulk is not None
        self._bulk = BulkWrites(self._http, cast(Any, self), definition.bulk)

    async def _respond(self, request: HttpRequest) -> HttpResponse:
        self.calls.append((loop_time(), orjson.loads(request.body or b"0")))
        status = self.statuses.get(len(self.calls), 200)
        await asyncio.sleep(RESPONSE_SECONDS)
        return HttpResponse(status, {"Retry-After": "1"}, b"{}")

    async def call(self, records: int = 0, until: float | None = None) -> tuple[Call, SystemResponse]:
        call = Call(
            operation="write" if records else "read",
            method="POST",
            route="/",
            path="/",
            until=until or loop_time() + DEADLINE_SECONDS,
            body=orjson.dumps(records),
        )
        return call, await self._http.call(call)

    async def in_bulk(
        self, _definition: Any, _kind: str, writes: list[Any], until: float
    ) -> tuple[Call, list[SystemResponse]]:
        call, response = await self.call(len(writes), until)
        return call, [response] * len(writes)

    async def write(self, kind: str, *, in_bulk: bool = True) -> None:
        until = loop_time() + DEADLINE_SECONDS
        if not (
            in_bulk and await self._bulk.write(kind, None, {"key": ""}, record={}, until=until, ok=(200,))
        ):
            await self.call(1, until)

    def between(self, start: float, end: float) -> list[int]:
        """Return the number of records in each call of a period."""
        return [records for at, records in self.calls if start <= at < end]


class LimitedSystem(MemorySystem):
    """Gosuslugi, whose searches and writes each make a call to `api` once that is set."""

    def __init__(self) -> None:
        super().__init__(Side.GOSUSLUGI, lambda: datetime.now(UTC))
        self.api: LimitedApi | None = None
        self.has_bulk_api = True
        self.searches_first = False

    def max_batched_writes(self, kind: str, op: str) -> int:
        return 100 if self.has_bulk_api else 1

    async def write(self, write: Write) -> Observation | Accepted:
        if self.api is not None:
            if self.searches_first:
                await self.api.call()
            await self.api.write(write.kind, in_bulk=self.has_bulk_api)
        return await super().write(write)

    async def delete(self, kind: str, ref: str, expected: int, key: str) -> Observation:
        if self.api is not None:
            await self.api.write(kind, in_bulk=False)
        return await super().delete(kind, ref, expected, key)

    async def find(
        self, kind: str, *, origin: str | None = None, natural: Doc | None = None
    ) -> list[Observation]:
        if self.api is not None:
            await self.api.call()
        return await super().find(kind, origin=origin, natural=natural)


@asynccontextmanager
async def limited_env(
    folder: Path, api: LimitedApi, **options: Any
) -> AsyncIterator[tuple[MemoryEnv, LimitedSystem]]:
    """Yield an engine with three linked patients that keeps delivering to Gosuslugi. Nothing is polled."""
    target = LimitedSystem()
    systems = {Side.GOSUSLUGI: target, Side.EMIAS: MemorySystem(Side.EMIAS, lambda: datetime.now(UTC), 1000)}
    async with memory_env(folder, systems=systems, clock=EngineClock(), **options) as env:
        await register_patients(env)
        target.api = api
        stop = asyncio.Event()
        delivering = asyncio.create_task(env.engine.deliverers[Side.GOSUSLUGI].run(stop))
        try:
            yield env, target
        finally:
            stop.set()
            await delivering
