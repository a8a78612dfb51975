"""The network between medmost and the clinic, the hub and REMD, with the faults of `faults.py`."""

import asyncio
import random
import time
from collections.abc import Awaitable, Callable
from typing import TYPE_CHECKING
from urllib.parse import urlsplit

from medmost.systems.http.transport import HttpRequest, HttpResponse, NoResponse
from simulation.faults import FaultInjector
from simulation.federal.service import HUB_PORT, REMD_PORT, Killed
from simulation.transport import Headers, corrupted, rejection

if TYPE_CHECKING:
    from simulation.federal.world import World

LATENCY_SECONDS = 0.02
FAULT_RATE = 0.01
"""The probability of each enabled fault in a call, before the fault's own factor."""
OMITTED_FAULTS = (
    "request arrives late",
    "token revoked",
    "false version conflict",
    "wrong patient's record",
    "short page",
)
"""The faults that only `SimTransport` can inject, because they need a model of the exchange API."""


class Network:
    """The transport of all of medmost's clients."""

    def __init__(self, world: World, systems: dict[str, Callable[[HttpRequest], Awaitable[HttpResponse]]]):
        self._world = world
        self._systems = systems
        self.down: set[str] = set()
        self.faults = FaultInjector.without_faults(random.Random(0))

    def start_faults(self, seed: int) -> None:
        self.faults = FaultInjector.from_seed(random.Random(seed))
        for name in OMITTED_FAULTS:
            self.faults.rates.pop(name, None)

    async def close(self) -> None:
        return

    async def __call__(self, request: HttpRequest) -> HttpResponse:
        service = self._world.service
        system = {HUB_PORT: "hub", REMD_PORT: "remd"}.get(urlsplit(request.url).port or 0, "clinic")
        is_write = request.method != "GET" and "search" not in request.url and "/oauth/" not in request.url
        if is_write:
            service.may_die(f"before a call to {system}")
        fault = self.faults.for_call("put" if is_write else "read", FAULT_RATE)
        if fault:
            self._world.count(fault, system)
        if service.is_caller_dead or system in self.down or fault == "no connection":
            await asyncio.sleep(LATENCY_SECONDS)
            raise NoResponse("connection refused", arrived=False)
        reply = None if fault == "request lost" else await self._deliver(system, request, fault)
        if is_write:
            service.may_die(f"after a call to {system}")
        seconds = {"slow": self.faults.rng.random() * 15, "no response": request.timeout}.get(fault or "", 0)
        await asyncio.sleep(min(LATENCY_SECONDS + seconds, request.timeout))
        if reply is None or fault == "response lost" or seconds >= request.timeout:
            raise NoResponse("reset", arrived=True)
        status, headers, body = reply
        return HttpResponse(status, Headers({**headers, "X-Environment": "stand"}), body)

    async def _deliver(
        self, system: str, request: HttpRequest, fault: str | None
    ) -> tuple[int, dict[str, str], bytes] | None:
        if reply := rejection(request, fault, self.faults.rng, time.time()):
            return reply
        try:
            response = await self._systems[system](request)
        except Killed:  # REMD has called back before its response
            return None
        return corrupted((response.status, dict(response.headers), response.body), fault)
