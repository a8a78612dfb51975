"""Tests that the hub gets a timely and correct response however slow EMIAS is."""

import os
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from datetime import datetime
from pathlib import Path
from urllib.parse import urlsplit

import pytest
from tools.ports import free_port

from chaos.proxy import Proxy
from support.e2e.hub_client import BY_HUB, Hub, everything_read, patient, visits
from support.e2e.hub_workers import StatusReceiver
from support.e2e.processes import Body, Systems, medmost, simulator_process, until
from support.fakes.fer_schema import slot_start

pytestmark = pytest.mark.slow
DEADLINE_SECONDS = 2.0
TOLERANCE_SECONDS = 0.5
"""The response deadline and the tolerance, in seconds. Time spent waiting for a CPU does not count."""
SETTINGS = {
    "MEDMOST_DELIVER__DEADLINE": "3",
    "MEDMOST_SYSTEMS__EMIAS__DEADLINE": "4",
    "MEDMOST_SYSTEMS__GOSUSLUGI__FER__ANSWER_WITHIN": str(DEADLINE_SECONDS),
    "MEDMOST_SYSTEMS__GOSUSLUGI__FER__ONE_VISIT_PER_POSITION": "false",
}
FAULTS: dict[str, list[Body]] = {
    "never responds": [{"effect": "latency", "ms": 60_000}],
    "drips a byte a second": [{"effect": "slow-drip", "ms": 1000}],
    "responds too late": [{"effect": "latency", "ms": 2500}],
    "rejects too late": [{"effect": "latency", "ms": 2500}, {"effect": "status", "code": 422}],
    "asks for patience": [{"effect": "status", "code": 503, "retry_after": 5}],
    "does it and cuts the line": [{"effect": "answer-lost"}],
    "cuts the line before": [{"effect": "request-lost"}],
    "takes connections and is silent": [],
    "takes no connection": [],
}
"""The simulator faults for each EMIAS behavior. Behaviors without faults are simulated by the proxy."""


@asynccontextmanager
async def faulty_emias(systems: Systems, line: Proxy, fault: str) -> AsyncIterator[None]:
    """Make EMIAS misbehave as described by `fault` for the duration of the block."""
    if rules := FAULTS[fault]:
        await systems.faults("emias", *({"path": "/api/v1/visits*"} | rule for rule in rules))
        yield
        await systems.faults("emias")
    elif fault == "takes no connection":
        async with line.away():
            yield
    else:
        line.reset()
        line.mode = "half-open"
        yield
        line.mode = "well"  # buffered requests are delivered now


def cpu_waits(*pids: int) -> dict[Path, float]:
    """Return the seconds that each thread of the processes has spent waiting for a CPU."""
    waits = {}
    for pid in pids:
        for file in Path(f"/proc/{pid}/task").glob("*/schedstat"):
            with suppress(OSError):  # the thread has exited
                waits[file] = int(file.read_text().split()[1]) / 1e9
    return waits


class Citizen:
    """A citizen who books and cancels through the hub.

    `booked` maps each slot to whether it is booked according to the responses that the hub received.
    """

    def __init__(self, hub: Hub, medmost_pid: int) -> None:
        self._hub = hub
        self._pids = (medmost_pid, os.getpid())
        self.booked: dict[str, bool] = {}
        self.numbers: dict[str, str] = {}
        self.took: dict[str, float] = {}

    async def book(self, slot: str, fault: str) -> str | None:
        response = await self._timed("CreateAppointment", f"<Slot_Id>{slot}</Slot_Id>", fault)
        number = response.findtext(".//{*}Book_Id_Mis") or None  # a rejection has an empty element
        self.booked[slot] = number is not None
        if number is not None:
            self.numbers[slot] = number
        return number

    async def cancel(self, slot: str, fault: str) -> None:
        fields = f"<Book_Id_Mis>{self.numbers[slot]}</Book_Id_Mis>"
        response = await self._timed("CancelAppointment", fields, fault)
        self.booked[slot] = response.findtext(".//{*}Status_Code") != "SUCCESS"

    async def _timed(self, method: str, fields: str, fault: str):
        before = cpu_waits(*self._pids)
        started_at = time.monotonic()
        try:
            return await self._hub.call(method, fields)
        finally:
            elapsed = time.monotonic() - started_at
            waited = sum(total - before.get(thread, 0.0) for thread, total in cpu_waits(*self._pids).items())
            self.took[f"{method}, EMIAS {fault}"] = elapsed - waited


async def test_hub_gets_timely_and_correct_response_despite_emias_faults(tmp_path: Path) -> None:
    callbacks = StatusReceiver()
    async with simulator_process(tmp_path, people=30) as systems, callbacks.served() as hub_url:
        port = urlsplit(systems.urls["emias"]).port
        assert port is not None
        async with Proxy(at=free_port(), to=port) as line:
            settings = SETTINGS | {
                "MEDMOST_SYSTEMS__EMIAS__BASE_URL": f"http://127.0.0.1:{line.at}",
                "MEDMOST_SYSTEMS__GOSUSLUGI__FER__HUB_URL": hub_url,
            }
            async with medmost(systems, poll=(3, 3), **BY_HUB, **settings) as service:
                await until(lambda: everything_read(service), "everything read", 60)
                hub = Hub(service)
                before = set(await visits(systems))
                await hub.call("GetPatientInfo", await patient(systems))
                times = iter(await hub.free_times())
                citizen = Citizen(hub, service.process.pid)
                for fault in FAULTS:
                    first = next(times)
                    second = next(times)
                    await until(
                        lambda slot=first: citizen.book(slot, "well"), f"booked before it {fault}", 60
                    )
                    async with faulty_emias(systems, line, fault):
                        await citizen.book(second, fault)
                        await citizen.cancel(first, fault)

                async def untrue() -> list[str]:
                    """Return the slots whose state in EMIAS differs from what was reported to the citizen."""
                    new_visits = [
                        visit for ref, visit in (await visits(systems)).items() if ref not in before
                    ]
                    booked_times = [
                        int(datetime.fromisoformat(observation["startTime"]).timestamp())
                        for observation in new_visits
                        if observation["status"] == "BOOKED"
                    ]
                    return [
                        slot
                        for slot, booked in citizen.booked.items()
                        if booked_times.count(slot_start(slot))
                        != (booked and citizen.numbers.get(slot) not in callbacks.ended)
                    ]

                async def all_true() -> bool:
                    return not await untrue()

                await until(all_true, f"all bookings match the responses: {citizen.booked}", 90)
    assert {
        step: took for step, took in citizen.took.items() if took > DEADLINE_SECONDS + TOLERANCE_SECONDS
    } == {}
