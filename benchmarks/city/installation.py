"""A medmost installation between the city's systems, and the resources that its processes use."""

import asyncio
import csv
import os
import subprocess
from collections.abc import AsyncIterator, Iterator
from contextlib import AsyncExitStack, asynccontextmanager, contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

import orjson
from aiohttp import web
from tools.ports import free_port

from benchmarks.city.fhir import FhirSource
from benchmarks.city.population import Population
from benchmarks.city.systems import System
from benchmarks.measure import PROGRAMS
from medmost.domain.record import Side
from medmost_stand.auth.credentials import generate_credentials
from medmost_stand.write_config import Addresses, locked, write_config

TICKS_PER_SECOND: Final = os.sysconf("SC_CLK_TCK")
UNLIMITED: Final = 10**9


def cpu_seconds(pid: int, *, children: bool = False) -> float:
    """Return the CPU time of a running process, optionally with that of its live and finished children."""
    try:
        ticks = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[11:15]
        others = Path(f"/proc/{pid}/task/{pid}/children").read_text().split() if children else []
    except FileNotFoundError, ProcessLookupError:  # a database connection that has just closed
        return 0.0
    own = sum(map(int, ticks if children else ticks[:2])) / TICKS_PER_SECOND
    return own + sum(cpu_seconds(int(other)) for other in others)


def peak_memory_mb(pid: int) -> float:
    lines = Path(f"/proc/{pid}/status").read_text().splitlines()
    return next((int(line.split()[1]) for line in lines if line.startswith("VmHWM")), 0) / 1024


@dataclass
class CommandResult:
    """A command that has ended: its JSON output and the resources that it used."""

    result: Any
    cpu_seconds: float
    memory_mb: float


@dataclass
class Installation:
    """A configuration directory and the running systems that it points to."""

    folder: Path
    population: Population
    systems: dict[Side, System]
    webhook_secret: str
    environ: dict[str, str]
    console: str = ""
    programs: Path = PROGRAMS

    def choose_console_port(self) -> None:
        """Choose the port immediately before the service starts, because a free port does not stay free."""
        port = free_port()
        metrics_port = free_port()
        # Without its own port, a worker that starts first serves its metrics on the console's port.
        self.environ["MEDMOST_METRICS__PORT"] = str(metrics_port)
        self.environ["MEDMOST_CONSOLE__PORT"] = str(port)
        self.console = f"http://127.0.0.1:{port}"

    @contextmanager
    def configured(self, **settings: object) -> Iterator[None]:
        """Override settings, such as `POLL__MIN`, for the processes that start in the block."""
        previous = self.environ
        self.environ = previous | {f"MEDMOST_{name}": str(value) for name, value in settings.items()}
        try:
            yield
        finally:
            self.environ = previous

    def log(self) -> str:
        return (self.folder / "medmost.log").read_text()[-3000:]

    def start(self, *arguments: str, stdout: Any = subprocess.DEVNULL) -> subprocess.Popen[bytes]:
        with (self.folder / "medmost.log").open("ab") as log:
            return subprocess.Popen(
                [self.programs / "medmost", *arguments], env=self.environ, stdout=stdout, stderr=log
            )

    async def command(self, *arguments: str, codes: tuple[int, ...] = (0,)) -> CommandResult:
        """Run a command to its end. Raise `RuntimeError` if its exit code is not in `codes`."""
        output = self.folder / "output.json"
        with output.open("wb") as stdout:
            process = self.start(*arguments, "--json", stdout=stdout)
        memory_mb = 0.0  # `ru_maxrss` would include the memory of this process at the time of the fork
        try:
            while not (ended := os.wait4(process.pid, os.WNOHANG))[0]:  # noqa: ASYNC222  # does not block
                memory_mb = peak_memory_mb(process.pid) or memory_mb
                await asyncio.sleep(0.05)
        except asyncio.CancelledError:
            process.kill()
            raise
        _, status, usage = ended
        process.returncode = os.waitstatus_to_exitcode(status)
        if process.returncode not in codes:
            details = self.log() + output.read_text()[:3000]
            raise RuntimeError(f"medmost {' '.join(arguments)} exited with {process.returncode}: {details}")
        return CommandResult(orjson.loads(output.read_bytes()), usage.ru_utime + usage.ru_stime, memory_mb)

    @asynccontextmanager
    async def running(self, *commands: tuple[str, ...]) -> AsyncIterator[list[subprocess.Popen[bytes]]]:
        """Keep these commands running until the block exits."""
        processes = [self.start(*arguments) for arguments in commands]
        try:
            yield processes
        finally:
            for process in processes:
                process.terminate()
            for process in processes:
                await asyncio.to_thread(process.wait)

    async def link_patients(self) -> CommandResult:
        """Import the consents of the linked patients. Their policies must have been read."""
        path = self.folder / "links.csv"
        with path.open("w", newline="") as lines:
            rows = ((account, number, "paper") for account, number in self.population.links())
            csv.writer(lines).writerows([("oid", "policy_number", "consent"), *rows])
        return await self.command("link", "import", str(path))


@asynccontextmanager
async def installed(
    folder: Path, population: Population, database_url: str, fhir_url: str = ""
) -> AsyncIterator[Installation]:
    """Generate and serve both systems, and configure medmost to synchronize them without a rate limit.

    If `fhir_url` is set, that empty FHIR server replaces EMIAS.
    """
    source = FhirSource(folder, population, fhir_url) if fhir_url else System(folder, Side.EMIAS, population)
    systems = {Side.GOSUSLUGI: System(folder, Side.GOSUSLUGI, population), Side.EMIAS: source}
    credentials = generate_credentials()
    ports = (free_port(), free_port())
    addresses = Addresses(*(f"http://127.0.0.1:{port}" for port in (*ports, 0)))  # see `choose_console_port`
    with locked(folder):
        write_config(folder, credentials, addresses, limit=UNLIMITED)
    settings = {"CONFIG": str(folder), "STATE__URL": database_url, "AUDIT__AT": "", "LANG": "en"}
    settings["SYSTEMS__EMIAS__PER_MINUTE"] = str(UNLIMITED)
    if fhir_url:
        settings["SYSTEMS__EMIAS__SYSTEM"] = "fhir-r4"
        settings["SYSTEMS__EMIAS__BASE_URL"] = f"http://127.0.0.1:{ports[1]}/fhir"
    environ = os.environ | {f"MEDMOST_{name}": value for name, value in settings.items()}
    async with AsyncExitStack() as stack:
        for side, port in zip((Side.GOSUSLUGI, Side.EMIAS), ports, strict=True):
            for collection in systems[side].collections.values():
                stack.callback(collection.close)
            runner = web.AppRunner(systems[side].application(), access_log=None)
            await runner.setup()
            stack.push_async_callback(runner.cleanup)
            await web.TCPSite(runner, "127.0.0.1", port).start()
        yield Installation(folder, population, systems, credentials.emias_webhook, environ)
