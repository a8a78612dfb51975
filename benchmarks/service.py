"""A running medmost service between the systems of a generated city, driven through its control socket."""

import asyncio
import re
import subprocess
import tempfile
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from benchmarks.city.installation import Installation, installed
from benchmarks.city.population import DAY, Population
from benchmarks.measure import PROGRAMS
from benchmarks.simulator import START_SECONDS
from medmost.domain.errors import MedmostError
from medmost.operations.progress import no_progress
from medmost.terminal.control_client import send_to_server


def today() -> int:
    return int(time.time()) // DAY * DAY


class SlotsOnly(Population):
    """A city that has only slots, two per person, and their schedules and organizations."""

    def count(self, kind: str) -> int:
        return super().count(kind) if kind in ("organization", "schedule", "slot") else 0


@asynccontextmanager
async def temporary_city(
    population: Population, database_url: str = "", programs: Path = PROGRAMS
) -> AsyncIterator[Installation]:
    """Serve a city from a temporary directory. medmost uses SQLite if `database_url` is empty."""
    with tempfile.TemporaryDirectory(prefix="medmost-bench-") as folder:
        async with installed(Path(folder), population, database_url or "sqlite:///state.db") as city:
            city.programs = programs
            settings = city.folder / "medmost.toml"  # earlier releases reject the following setting
            settings.write_text(re.sub(r"paper_recipients = .*\n", "", settings.read_text("utf-8")), "utf-8")
            city.environ.pop("PYTHONDONTWRITEBYTECODE", None)  # otherwise, every start recompiles the modules
            yield city


@dataclass
class Service:
    """The processes of an installation: `medmost run`, followed by the additional workers."""

    city: Installation
    processes: list[subprocess.Popen[bytes]]

    async def request(self, operation: str, **arguments: Any) -> Any:
        """Execute an operation and return its result, or None if the service is not listening."""
        try:
            outcome = await asyncio.to_thread(
                send_to_server, self.city.folder, operation, arguments, no_progress
            )
        except MedmostError as error:
            raise RuntimeError(f"{operation} failed: {self.city.log()}") from error
        return None if outcome is None else outcome[1]

    def check_running(self) -> None:
        if any(process.poll() is not None for process in self.processes):
            raise RuntimeError(f"medmost exited: {self.city.log()}")


@asynccontextmanager
async def running(city: Installation, workers: int = 1) -> AsyncIterator[Service]:
    """Run the service with a total of `workers` delivering processes until the block exits."""
    city.choose_console_port()
    async with city.running(("run",), *[("worker", "--roles", "deliver")] * (workers - 1)) as processes:
        service = Service(city, processes)
        async with asyncio.timeout(START_SECONDS):
            while await service.request("status") is None:
                service.check_running()
                await asyncio.sleep(0.1)
        yield service
