"""A one-way bulk copy of new slots from EMIAS to Gosuslugi, timed from each program's start to its exit."""

from __future__ import annotations

import asyncio
import shlex
import subprocess
import sys
import tempfile
import time
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import dataclass
from datetime import datetime, timedelta
from pathlib import Path
from typing import Any

import orjson

from benchmarks.peers.install import Peers
from benchmarks.stand import Bare, Stand, bare, stand
from medmost.domain.record import Side

JOBS = Path(__file__).parent / "jobs"
AT_EMIAS, AT_GOSUSLUGI = "/api/v1/slots", "/api/exchange/v1/slots"
STATUS = {"FREE": "Свободно", "BUSY": "Занято", "CLOSED": "Закрыто"}
TIMEOUT_SECONDS = 600.0
"""The time after which a program is considered to hang."""


@dataclass
class Town:
    """Two synchronized systems, plus new slots that exist only in EMIAS.

    `job` contains the URLs and headers that a program needs to copy the slots.
    """

    stand: Stand
    folder: Path
    clients: dict[Side, Bare]
    job: dict[str, Any]

    @property
    def job_file(self) -> Path:
        file = self.folder / "job.json"
        file.write_bytes(orjson.dumps(self.job))
        return file


Program = Callable[[Town, Peers], Awaitable[None]]


@asynccontextmanager
async def town(number: int) -> AsyncIterator[Town]:
    """Start both systems, synchronize them with medmost, and then create `number` slots in EMIAS."""
    with tempfile.TemporaryDirectory(prefix="medmost-peers-") as folder, stand(Path(folder)) as simulator:
        async with AsyncExitStack() as stack:
            config = simulator.config()
            clients = {
                side: await stack.enter_async_context(bare(config, side, simulator.urls[side]))
                for side in Side
            }
            run_medmost(simulator, "sync")
            yield Town(simulator, Path(folder), clients, await _create_slots(clients, number))


async def seconds(program: Program, peers: Peers, number: int) -> float:
    """Return the time that a program takes to copy `number` slots.

    Raise `RuntimeError` if it creates a different number.
    """
    async with town(number) as setup:
        before = await _count(setup.clients[Side.GOSUSLUGI])
        started = time.perf_counter()
        await program(setup, peers)
        elapsed = time.perf_counter() - started
        created = await _count(setup.clients[Side.GOSUSLUGI]) - before
    if created != number:
        raise RuntimeError(f"{program.__name__} created {created} of {number} slots")
    return elapsed


async def _create_slots(clients: dict[Side, Bare], number: int) -> dict[str, Any]:
    """Create slots in EMIAS. Return the source and target URLs and the headers for both."""
    emias = clients[Side.EMIAS].session
    async with emias.get(f"{AT_EMIAS}?pageSize=1") as response:
        page = orjson.loads(await response.read())
    (template,), since = page["items"], page["serverTime"]
    first_start = datetime.fromisoformat(template["startTime"]) + timedelta(days=60)
    fields = {name: template[name] for name in ("scheduleId", "status", "receptionType")}
    for first in range(0, number, 500):
        items = []
        for index in range(first, min(first + 500, number)):
            start = first_start + timedelta(minutes=12 * index)
            times = {
                "startTime": start.isoformat(),
                "endTime": (start + timedelta(minutes=12)).isoformat(),
            }
            items.append({"method": "POST", "record": {**fields, **times}})
        async with emias.post(f"{AT_EMIAS}:batch", json={"items": items}) as response:
            rejected = [result for result in (await response.json())["items"] if result["status"] != 201]
        if rejected:
            raise RuntimeError(f"EMIAS rejected {len(rejected)} slots: {rejected[0]}")
    urls = {side: str(client.session._base_url).rstrip("/") for side, client in clients.items()}
    return {
        "source": f"{urls[Side.EMIAS]}{AT_EMIAS}?pageSize=1000&updatedSince={since.replace('+', '%2B')}",
        "source_headers": _headers(clients[Side.EMIAS]),
        "target": urls[Side.GOSUSLUGI] + AT_GOSUSLUGI,
        "target_headers": _headers(clients[Side.GOSUSLUGI]),
    }


def _headers(client: Bare) -> dict[str, str]:
    return {str(name): value for name, value in client.session.headers.items()}


async def _count(client: Bare) -> int:
    async with client.session.get(f"{AT_GOSUSLUGI}?page=0&size=1") as response:
        return int(orjson.loads(await response.read())["total"])


# ---------------------------------------------------------------- the programs
async def bare_calls(setup: Town, _: Peers) -> None:
    """Copy the slots with 64 concurrent requests and no other work. This is the ceiling."""
    source, target = setup.clients[Side.EMIAS].session, setup.clients[Side.GOSUSLUGI].session
    async with source.get(setup.job["source"]) as response:
        slots = orjson.loads(await response.read())["items"]
    semaphore = asyncio.Semaphore(64)

    async def write(slot: dict[str, Any]) -> None:
        start, end = (datetime.fromisoformat(slot[name]) for name in ("startTime", "endTime"))
        record = {
            "Расписание": slot["scheduleId"],
            "Начало": f"{start:%d.%m.%Y %H:%M}",
            "Окончание": f"{end:%d.%m.%Y %H:%M}",
            "Состояние": STATUS[slot["status"]],
            "Вид приёма": slot["receptionType"]["code"],
        }
        async with semaphore, target.post(setup.job["target"], json=record) as response:
            response.raise_for_status()

    await asyncio.gather(*(write(slot) for slot in slots))


async def medmost(setup: Town, _: Peers) -> None:
    run_medmost(setup.stand, "sync", "--kind", "slot")


async def dlt(setup: Town, peers: Peers) -> None:
    script = JOBS / "dlt_copy.py"
    # Split the data into as many files as dlt can load concurrently.
    peers.environ |= {
        "DATA_WRITER__FILE_MAX_ITEMS": "50",
        "LOAD__WORKERS": "20",
        "DLT_DATA_DIR": str(setup.folder),
    }
    peers.run(peers.python("dlt", script, str(setup.job_file), str(setup.folder / "dlt")), cwd=setup.folder)


async def singer(setup: Town, peers: Peers) -> None:
    config = ["--config", str(setup.job_file)]
    tap = peers.python("singer", JOBS / "singer_tap.py", *config)
    target = peers.python("singer", JOBS / "singer_target.py", *config)
    peers.run(["bash", "-o", "pipefail", "-c", f"{shlex.join(tap)} | {shlex.join(target)}"], cwd=setup.folder)


async def openfn(setup: Town, peers: Peers) -> None:
    modules = str(peers.folder / "openfn/node_modules")
    files = [str(JOBS / "openfn_run.mjs"), modules, str(JOBS / "openfn_copy.js"), str(setup.job_file)]
    peers.run(["node", "--no-warnings", "--experimental-vm-modules", *files], cwd=setup.folder)


async def node_red(setup: Town, peers: Peers) -> None:
    """Run Node-RED until the flow reports completion, because it never exits on its own."""
    user_dir = setup.folder / "node-red"
    user_dir.mkdir()
    (user_dir / "settings.js").write_text(
        "module.exports = {flowFile: 'flows.json', httpAdminRoot: false, httpNodeRoot: false, "
        "uiHost: '127.0.0.1', uiPort: 0, telemetry: {enabled: false, updateNotification: false}, "
        "editorTheme: {tours: false}, externalModules: {autoInstall: false}, functionTimeout: 0};"
    )
    peers.run(["node", str(JOBS / "node_red_copy.js"), str(setup.job_file), str(user_dir / "flows.json")])
    settings = ["--userDir", str(user_dir), "--settings", str(user_dir / "settings.js")]
    command = peers.program("node-red/node_modules/.bin/node-red", *settings)
    process = await asyncio.create_subprocess_exec(
        *command,
        stdout=asyncio.subprocess.PIPE,
        stderr=asyncio.subprocess.STDOUT,
        env=peers.environ,
        cwd=user_dir,
    )
    assert process.stdout is not None
    output = b""
    try:
        async with asyncio.timeout(TIMEOUT_SECONDS):
            while b"copied " not in output:
                line = await process.stdout.readline()
                if not line:
                    raise RuntimeError(f"node-red: {output.decode()[-2000:]}")
                output += line
    finally:
        if process.returncode is None:
            process.terminate()
        await process.wait()


def run_medmost(simulator: Stand, *arguments: str) -> None:
    command = [sys.executable, "-m", "medmost", *arguments]
    environ = simulator.environ(PYTHONDONTWRITEBYTECODE="")
    result = subprocess.run(
        command, env=environ, capture_output=True, text=True, check=False, timeout=TIMEOUT_SECONDS
    )
    if result.returncode not in (0, 1):  # 1: the simulated data includes items that need review
        raise RuntimeError(f"medmost {arguments[0]}: exit {result.returncode}\n{result.stderr[-2000:]}")


PROGRAMS: dict[str, Program] = {
    "medmost": medmost,
    "dlt": dlt,
    "Singer SDK": singer,
    "OpenFn": openfn,
    "Node-RED": node_red,
    "bare calls": bare_calls,
}
"""The programs, keyed by their names on the Performance page."""
