"""The latency from a user's edit in one system to its arrival in the other, under sustained load."""

import asyncio
import statistics
import subprocess
import tempfile
import time
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from datetime import datetime
from pathlib import Path
from typing import Any

import aiohttp
import orjson
from tools.ports import free_port

from benchmarks.measure import Row, Size, Wanted
from benchmarks.simulator import START_SECONDS, Simulator, run_simulator, wait_for_port
from medmost.domain.record import Side

CHANGES_PER_SECOND = 100
PATIENTS_PER_CHANGE = 4
"""A safety stop holds the changes if more than 30% of the records change in one polling cycle."""
MAIL = "Электронная почта"
NUMBER = {Side.GOSUSLUGI: "Номер полиса", Side.EMIAS: "policyNumber"}
SYSTEM_FIELDS = {"id", "редакция", "изменено", "внешнийИд"}
"""The fields of a record that Gosuslugi sets itself."""


def latency(size: Size, wanted: Wanted) -> Iterator[Row]:
    """Yield `visible`: the seconds from a Gosuslugi edit to the EMIAS write, from their write logs."""
    if not wanted("visible"):
        return
    port = free_port()
    with (
        tempfile.TemporaryDirectory(prefix="medmost-bench-") as folder,
        run_simulator(
            Path(folder),
            PATIENTS_PER_CHANGE * size.changes,
            "--console-url",
            f"http://127.0.0.1:{port}",
            programs=size.programs,
        ) as simulator,
    ):
        environ = simulator.environ(MEDMOST_POLL__MIN="3600", MEDMOST_POLL__MAX="3600")
        program = size.programs / "medmost"
        subprocess.run([program, "migrate"], env=environ, capture_output=True, check=False)
        with _running(program, environ, port):
            latencies = asyncio.run(_measure_latencies(simulator, size.changes))
    yield Row(name="visible", value=round(statistics.median(latencies), 4), unit="s")


@contextmanager
def _running(program: Path, environ: Mapping[str, str], port: int) -> Iterator[None]:
    process = subprocess.Popen(
        [program, "run"], env=dict(environ), stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL
    )
    try:
        wait_for_port(port, process)
        yield
    finally:
        process.terminate()
        process.wait()


async def _measure_latencies(simulator: Simulator, max_changes: int) -> list[float]:
    """Edit policies at a fixed rate. Return the seconds that each edit took to reach EMIAS."""
    async with aiohttp.ClientSession() as session:

        async def fetch_lines(side: Side, path: str) -> list[dict[str, Any]]:
            async with session.get(simulator.urls[side] + path) as response:
                return [orjson.loads(line) for line in (await response.read()).splitlines()]

        async def change(policy: dict[str, Any], number: int) -> bool:
            body = {name: value for name, value in policy.items() if name not in SYSTEM_FIELDS}
            path = f"{simulator.urls[Side.GOSUSLUGI]}/stand/act/policies/{policy['id']}"
            async with session.put(path, json={**body, MAIL: f"new{number}@post.example"}) as response:
                return response.status == 200  # some simulated records are deliberately invalid

        emias_ids = {
            record.get(NUMBER[Side.EMIAS]): record["id"]
            for record in await fetch_lines(Side.EMIAS, "/stand/export/policies")
        }
        policies = [
            record
            for record in await fetch_lines(Side.GOSUSLUGI, "/stand/export/policies")
            if record.get(NUMBER[Side.GOSUSLUGI]) in emias_ids and record.get(MAIL)
        ][:max_changes]
        before = {side: len(await fetch_lines(side, "/stand/effects")) for side in Side}
        started = time.perf_counter()
        tasks = []
        for number, policy in enumerate(policies):
            await asyncio.sleep(started + number / CHANGES_PER_SECOND - time.perf_counter())
            tasks.append(asyncio.create_task(change(policy, number)))
        accepted = sum(await asyncio.gather(*tasks))
        deadline = time.monotonic() + START_SECONDS
        while True:
            edited_at, delivered_at = [
                _first_write_times((await fetch_lines(side, "/stand/effects"))[before[side] :])
                for side in (Side.GOSUSLUGI, Side.EMIAS)
            ]
            latencies = [
                delivered_at[emias_ids[record[NUMBER[Side.GOSUSLUGI]]]] - edited_at[record["id"]]
                for record in policies
                if record["id"] in edited_at and emias_ids[record[NUMBER[Side.GOSUSLUGI]]] in delivered_at
            ]
            if len(latencies) >= 0.9 * accepted or time.monotonic() > deadline:
                return latencies
            await asyncio.sleep(0.5)


def _first_write_times(effects: list[dict[str, Any]]) -> dict[str, float]:
    """Return the time of the first write to each record."""
    return {effect["id"]: datetime.fromisoformat(effect["at"]).timestamp() for effect in reversed(effects)}
