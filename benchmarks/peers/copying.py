"""A one-way bulk copy of new slots from EMIAS to Gosuslugi, timed from each program's start to its exit."""

import asyncio
import math
import shlex
import subprocess
import tempfile
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import dataclass
from datetime import datetime, timedelta
from importlib.resources import files
from pathlib import Path
from typing import Any

import orjson
import yaml
from tools.ports import free_port

from benchmarks.city.installation import cpu_seconds
from benchmarks.measure import PROGRAMS as OWN_PROGRAMS
from benchmarks.measure import Stopwatch, Usage
from benchmarks.peers.install import Peers
from benchmarks.simulator import START_SECONDS, RawClient, Simulator, bare, run_simulator
from medmost.domain.record import Side
from medmost.operations.progress import no_progress
from medmost.terminal.control_client import send_to_server

JOBS = Path(__file__).parent / "jobs"
AT_EMIAS = "/api/v1/slots"
AT_GOSUSLUGI = "/api/exchange/v1/slots"
STATUS = {"FREE": "Свободно", "BUSY": "Занято", "CLOSED": "Закрыто"}
SYSTEM_FILE = "systems/gosuslugi.yaml"
IN_FLIGHT = 32
"""The number of concurrent requests that every program may send, which is medmost's default."""
EQUAL_IN_FLIGHT = 40
"""The setting with which the service sends `IN_FLIGHT` writes, because it reserves a fifth for other work."""
SERVICE_SETTINGS: dict[str, dict[str, str]] = {
    "medmost service": {},
    "medmost equal": {"MEDMOST_SYSTEMS__GOSUSLUGI__IN_FLIGHT": str(EQUAL_IN_FLIGHT)},
}
"""The programs that are a running service, and their settings."""
NO_WEBHOOKS = {"effect": "webhook-lost"}
"""With webhooks, the service would start to copy while the slots are still being created."""
TIMEOUT_SECONDS = 600.0
"""The time after which a program is considered to hang."""


@dataclass
class CopyEnv:
    """Two synchronized systems, plus new slots that exist only in EMIAS.

    `job` contains the URLs and headers that a program needs to copy the slots. `programs` is the directory
    of medmost's executables, and `service` is its process if it is already running.
    """

    stand: Simulator
    folder: Path
    clients: dict[Side, RawClient]
    number: int
    job: dict[str, Any]
    programs: Path
    service: subprocess.Popen[bytes] | None

    def service_cpu_seconds(self) -> float:
        return cpu_seconds(self.service.pid) if self.service else 0.0

    @property
    def job_file(self) -> Path:
        file = self.folder / "job.json"
        file.write_bytes(orjson.dumps(self.job))
        return file


Program = Callable[[CopyEnv, Peers], Awaitable[None]]


@asynccontextmanager
async def copy_env(
    number: int, latency_ms: int = 0, programs: Path = OWN_PROGRAMS, settings: dict[str, str] | None = None
) -> AsyncIterator[CopyEnv]:
    """Start both systems, synchronize them with medmost, and then create `number` slots in EMIAS.

    From then on, both systems delay each response by `latency_ms`. With `settings`, a service is running.
    """
    console_url = f"http://127.0.0.1:{free_port()}"
    with (
        tempfile.TemporaryDirectory(prefix="medmost-peers-") as folder,
        run_simulator(Path(folder), 12, "--console-url", console_url) as simulator,
    ):
        async with AsyncExitStack() as stack:
            config = simulator.config()
            clients = {
                side: await stack.enter_async_context(bare(config, side, simulator.urls[side]))
                for side in Side
            }
            _disable_bulk_api(Path(folder))
            for client in clients.values():
                await client.set_faults(NO_WEBHOOKS)
            run_medmost(simulator, "sync", programs=programs)
            service = None
            if settings is not None:
                service = await stack.enter_async_context(_serving(simulator, programs, settings))
            job = await _create_slots(clients, number) | {"in_flight": IN_FLIGHT}
            for client in clients.values() if latency_ms else ():
                await client.set_faults(NO_WEBHOOKS, {"effect": "latency", "ms": latency_ms})
            yield CopyEnv(simulator, Path(folder), clients, number, job, programs, service)


@asynccontextmanager
async def _serving(
    simulator: Simulator, programs: Path, settings: dict[str, str]
) -> AsyncIterator[subprocess.Popen[bytes]]:
    """Run a service that polls only on request, so that a copy has a known start."""
    quiet = {"MEDMOST_POLL__MIN": "3600", "MEDMOST_POLL__MAX": "3600", "MEDMOST_AUDIT__AT": ""}
    process = subprocess.Popen(  # noqa: ASYNC220  # does not wait
        [programs / "medmost", "run"], env=simulator.environ(**quiet, **settings), stderr=subprocess.DEVNULL
    )
    try:
        async with asyncio.timeout(START_SECONDS):
            while not await _sync_in_service(simulator):
                if process.poll() is not None:
                    raise RuntimeError(f"medmost run: exit {process.returncode}")
                await asyncio.sleep(0.1)
        yield process
    finally:
        process.terminate()
        await asyncio.to_thread(process.wait)


async def _sync_in_service(simulator: Simulator, **arguments: str) -> bool:
    """Make the service poll, and wait until it is idle. Return False if it is not listening."""
    return bool(await asyncio.to_thread(send_to_server, simulator.folder, "sync", arguments, no_progress))


def _disable_bulk_api(folder: Path) -> None:
    definition = yaml.safe_load((files("medmost") / SYSTEM_FILE).read_text(encoding="utf-8"))
    del definition["bulk"]
    (folder / SYSTEM_FILE).parent.mkdir(exist_ok=True)
    (folder / SYSTEM_FILE).write_text(yaml.safe_dump(definition, allow_unicode=True), encoding="utf-8")


async def measure(program: Program, setup: CopyEnv, peers: Peers) -> Usage:
    """Return the resources that a program uses to copy the new slots.

    Raise `RuntimeError` if it creates a different number.
    """
    slots = await _count(setup.clients[Side.GOSUSLUGI])
    calls = await count_calls(setup)
    service_cpu_seconds = setup.service_cpu_seconds()
    stopwatch = Stopwatch()
    await program(setup, peers)
    usage = stopwatch.usage()
    usage.cpu_seconds += setup.service_cpu_seconds() - service_cpu_seconds
    usage.calls = await count_calls(setup) - calls
    created = await _count(setup.clients[Side.GOSUSLUGI]) - slots
    if created != setup.number:
        raise RuntimeError(f"{program.__name__} created {created} of {setup.number} slots")
    return usage


async def count_calls(setup: CopyEnv) -> int:
    """Return the number of API requests that both systems have received."""
    total = 0
    for client in setup.clients.values():
        async with client.session.get("/stand/calls") as response:
            rows = orjson.loads(await response.read())["calls"]
        total += sum(row["count"] for row in rows if not row["path"].startswith("/stand/"))
    return total


async def _create_slots(clients: dict[Side, RawClient], number: int) -> dict[str, Any]:
    """Create slots in EMIAS. Return the source and target URLs and the headers for both."""
    emias = clients[Side.EMIAS].session
    async with emias.get(f"{AT_EMIAS}?pageSize=1") as response:
        page = orjson.loads(await response.read())
    (template,) = page["items"]
    since = page["serverTime"]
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


def _headers(client: RawClient) -> dict[str, str]:
    return {str(name): value for name, value in client.session.headers.items()}


async def _count(client: RawClient) -> int:
    async with client.session.get(f"{AT_GOSUSLUGI}?page=0&size=1") as response:
        return int(orjson.loads(await response.read())["total"])


# ---------------------------------------------------------------- the programs
async def bare_calls(setup: CopyEnv, _: Peers) -> None:
    """Copy the slots with concurrent requests and no other work. This is the ceiling."""
    source = setup.clients[Side.EMIAS].session
    target = setup.clients[Side.GOSUSLUGI].session
    slots: list[dict[str, Any]] = []
    parameters: dict[str, str] = {}
    while True:
        async with source.get(setup.job["source"], params=parameters) as response:
            page = orjson.loads(await response.read())
        slots += page["items"]
        if not page.get("nextPageToken"):
            break
        parameters = {"pageToken": page["nextPageToken"]}
    pending = iter(slots)

    async def write() -> None:
        for slot in pending:
            start, end = (datetime.fromisoformat(slot[name]) for name in ("startTime", "endTime"))
            record = {
                "Расписание": slot["scheduleId"],
                "Начало": f"{start:%d.%m.%Y %H:%M}",
                "Окончание": f"{end:%d.%m.%Y %H:%M}",
                "Состояние": STATUS[slot["status"]],
                "Вид приёма": slot["receptionType"]["code"],
            }
            async with target.post(setup.job["target"], json=record) as response:
                response.raise_for_status()
                await response.read()  # otherwise, the connection is not reused

    await asyncio.gather(*(write() for _ in range(IN_FLIGHT)))


async def medmost(setup: CopyEnv, _: Peers) -> None:
    """Copy the slots with one request each, as the other programs do."""
    run_medmost(setup.stand, "sync", "--kind", "slot", programs=setup.programs)


async def medmost_service(setup: CopyEnv, _: Peers) -> None:
    """Do the same in the running service, from the start of its polling cycle."""
    await _sync_in_service(setup.stand, kind="slot")


async def medmost_bulk(setup: CopyEnv, _: Peers) -> None:
    """Copy the slots with the built-in system definition, which uses the bulk API."""
    (setup.folder / SYSTEM_FILE).unlink()
    run_medmost(setup.stand, "sync", "--kind", "slot", programs=setup.programs)


async def dlt(setup: CopyEnv, peers: Peers) -> None:
    script = JOBS / "dlt_copy.py"
    # Split the data into as many files as dlt loads concurrently.
    peers.environ |= {
        "DATA_WRITER__FILE_MAX_ITEMS": str(math.ceil(setup.number / IN_FLIGHT)),
        "LOAD__WORKERS": str(IN_FLIGHT),
        "DLT_DATA_DIR": str(setup.folder),
    }
    peers.run(peers.python("dlt", script, str(setup.job_file), str(setup.folder / "dlt")), cwd=setup.folder)


async def singer(setup: CopyEnv, peers: Peers) -> None:
    config = ["--config", str(setup.job_file)]
    tap = peers.python("singer", JOBS / "singer_tap.py", *config)
    target = peers.python("singer", JOBS / "singer_target.py", *config)
    peers.run(["bash", "-o", "pipefail", "-c", f"{shlex.join(tap)} | {shlex.join(target)}"], cwd=setup.folder)


async def openfn(setup: CopyEnv, peers: Peers) -> None:
    modules = str(peers.folder / "openfn/node_modules")
    paths = [str(JOBS / "openfn_run.mjs"), modules, str(JOBS / "openfn_copy.js"), str(setup.job_file)]
    peers.run(["node", "--no-warnings", "--experimental-vm-modules", *paths], cwd=setup.folder)


async def node_red(setup: CopyEnv, peers: Peers) -> None:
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


def run_medmost(
    simulator: Simulator, *arguments: str, programs: Path = OWN_PROGRAMS, **settings: str
) -> None:
    command = [programs / "medmost", *arguments]
    environ = simulator.environ(PYTHONDONTWRITEBYTECODE="", **settings)
    result = subprocess.run(
        command, env=environ, capture_output=True, text=True, check=False, timeout=TIMEOUT_SECONDS
    )
    if result.returncode not in (0, 1):  # 1: the simulated data includes items that need review
        raise RuntimeError(f"medmost {arguments[0]}: exit {result.returncode}\n{result.stderr[-2000:]}")


PROGRAMS: dict[str, Program] = {
    "medmost": medmost,
    "medmost service": medmost_service,
    "medmost equal": medmost_service,
    "medmost bulk": medmost_bulk,
    "dlt": dlt,
    "Singer SDK": singer,
    "OpenFn": openfn,
    "Node-RED": node_red,
    "bare calls": bare_calls,
}
"""The programs, keyed by their names on the Performance page."""
