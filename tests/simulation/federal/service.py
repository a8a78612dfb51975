"""One installation on the federal route, whose process can be restarted and killed."""

import asyncio
import contextvars
import shutil
from collections.abc import Callable, Coroutine, Iterator
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING, Any

import jinja2
import pytest
from msgspec import structs

from medmost import app, bootstrap, dispatch
from medmost.config import load_config
from medmost.features.federal.booking.runner import BookingRunner
from medmost.features.federal.documents.dictionaries.loader import import_dictionary
from medmost.server.job_runner import run_job
from medmost.server.jobs import job_table
from medmost.server.run import citizens_page, operation_runner, registry_endpoint
from medmost.store.backends import sqlite
from medmost.sync.engine import engine, outages
from medmost.sync.engine.roles import ALL
from medmost.sync.outbound import deliver
from medmost.systems import connect
from simulation.federal.clinics import CLINICS
from simulation.lasting_installation import Installation
from simulation.loop import OWNER, SimLoop, SimulatedThreadPool
from support.documents.samples import NSI, samples
from support.fakes.fer_hub import HubCalls

if TYPE_CHECKING:
    from simulation.federal.world import World

HUB_PORT, REMD_PORT = 3, 4
CHANNELS = f"""
[gosuslugi.channels]
policy = "none"
request = "none"
organization = "fer"
schedule = "fer"
slot = "fer"
visit = "fer"
result = "remd"
vaccination = "remd"
[gosuslugi.fer]
hub_url = "http://127.0.0.1:{HUB_PORT}/fer"
system = "rmis-1"
allow = ["127.0.0.1/32"]
[gosuslugi.remd]
url = "http://127.0.0.1:{REMD_PORT}/remd"
reply_to = "http://127.0.0.1:{REMD_PORT}/remd"
client_entity_id = "5d1a6f0e-1111-4222-8333-444455556666"
defaults_confirmed = true
"""
IDLE_SECONDS = 20.0
"""The shortest interval of a background job or an idle timer, which saves CPU time."""
OMITTED_JOBS = (
    "Throughput",
    "Secret",
    "secrets",
    "Metrics",
    "Trial",
    "certificate",
    "rate_limits",
    "samples",
)


class Killed(Exception):
    """The process has died during a request."""


class Service(Installation):
    """medmost with the default settings and the production connectors.

    A kill copies the process's files for its successor and cuts it off from all other systems. The dead
    process then shuts down unobserved, so that a run leaves no open files.
    """

    clinics = CLINICS

    def __init__(self, world: World, loop: SimLoop, directory: Path, clinic: str) -> None:
        super().__init__(loop, directory / "process-1", clinic)
        self._world = world
        self._owner = 1
        self._is_dead = self._is_spared = False
        self.dies_at: Callable[[str], bool] = lambda _: False
        with (self._directory / "systems.toml").open("a") as file:
            file.write(CHANNELS)
        (self._directory / "secrets/gosuslugi.api-key").unlink()
        del self.environ["HOOK"]
        loop.on_work = self._on_database_job

    def connect(self, patch: pytest.MonkeyPatch) -> None:
        for module in (connect, app):
            patch.setattr(module, "create_transport", lambda _: self._world.network)
        patch.setattr(sqlite, "ThreadPoolExecutor", _thread_pool)
        patch.setattr(deliver, "IDLE_SECONDS", IDLE_SECONDS / 2)
        patch.setattr(engine, "WATCH_SECONDS", IDLE_SECONDS / 2)
        patch.setattr(outages, "PROBE_SECONDS", IDLE_SECONDS / 2)
        patch.setattr(bootstrap, "load_mappings", lambda folders: dict(_mappings(folders)))
        patch.setattr(jinja2.Environment, "compile", _compile_once)

    def install(self) -> None:
        """Load the dictionaries and run the first synchronization."""

        async def prepare() -> None:
            for dictionary in _dictionaries():
                await self.app.database.write(
                    lambda tx, new=dictionary: import_dictionary(tx, self.app.context, new, "admin")
                )
            code, response = await self.operate("sync")
            assert code == 0, response

        self.run(prepare)

    # ------------------------------------------------------------ lifecycle
    async def start(self) -> None:
        self._is_dead = False
        self._stop = asyncio.Event()
        self._context = contextvars.copy_context()
        self._context.run(OWNER.set, self._owner)
        ready = self.loop.create_future()
        self._task = self.loop.create_task(self._run(ready), context=self._context.copy())
        await asyncio.wait([ready, self._task], return_when=asyncio.FIRST_COMPLETED)
        if self._task.done():
            self._task.result()

    async def _run(self, ready: asyncio.Future[None]) -> None:
        stop = self._stop
        async with bootstrap.open_app(load_config(self._directory, self.environ)) as self.app:
            self.app.context.random.seed(self._owner)
            booking = BookingRunner(self.app)
            self.hub = HubCalls(booking.endpoint, booking.bookings, None)
            self.pages = citizens_page(self.app)
            (self._world.registry.endpoint,) = registry_endpoint(self.app).values()
            loops = [self.app.engine.run(stop, ALL)] + [
                run_job(self.app, replace(job, every=max(job.every, IDLE_SECONDS)), stop)
                for job in job_table(self.app, operation_runner(self.app), stop, ALL, booking)
                if not any(name in job.name for name in OMITTED_JOBS)
            ]
            tasks = [asyncio.create_task(loop) for loop in loops]
            self._requests: set[asyncio.Task[Any]] = set()
            ready.set_result(None)
            await stop.wait()
            self.app.wakeup.notify_shutdown()
            await asyncio.gather(*tasks)
            await asyncio.gather(*self._requests, return_exceptions=True)
            await self.pages.close()
            await booking.close()

    async def stop(self) -> None:
        self._stop.set()
        await self._task

    async def restart(self, after_seconds: float = 5.0) -> None:
        await self.stop()
        self.loop.jump(after_seconds)
        await self.start()

    async def revive(self) -> None:
        while self._is_dead:
            await self.restart()

    # ------------------------------------------------------------ kills
    @property
    def is_caller_dead(self) -> bool:
        return OWNER.get() not in (0, self._owner)

    def _on_database_job(self, _owner: int, writes: bool, is_before: bool) -> bool:
        if writes:
            self.may_die("before a commit" if is_before else "after a commit")
        return False

    def may_die(self, point: str) -> None:
        """Kill the calling process if the history has chosen this point."""
        if OWNER.get() != self._owner or self._is_spared or not self.dies_at(point):
            return
        self._world.count("killed", point)
        self._owner += 1
        self._is_dead = True
        self._directory = shutil.copytree(
            self._directory, self._directory.with_name(f"process-{self._owner}")
        )
        self._stop.set()

    @contextmanager
    def spared(self) -> Iterator[None]:
        """Prevent kills during a step whose outcome the history must know."""
        previous, self._is_spared = self._is_spared, True
        try:
            yield
        finally:
            self._is_spared = previous

    # ------------------------------------------------------------ requests
    async def serve[T](self, request: Coroutine[Any, Any, T]) -> T:
        """Run a request in the process, and raise Killed if the process dies before it responds."""
        if self._is_dead:
            request.close()
            raise Killed
        task = self.loop.create_task(request, context=self._context.copy())
        self._requests.add(task)
        task.add_done_callback(self._requests.discard)
        await asyncio.wait([task])
        if self._is_dead:
            raise Killed from task.exception()
        return task.result()

    async def ask(self, operation: str, **arguments: Any) -> Any:
        return (await self.serve(dispatch.operate(self.app, operation, arguments)))[1]

    def poll_now(self) -> None:
        for side in self.app.systems:
            self._context.run(self.app.engine.poll_now, side)


def _thread_pool(_size: int, thread_name_prefix: str) -> SimulatedThreadPool:
    return SimulatedThreadPool(writes=thread_name_prefix == "state-writer")


def _dictionaries() -> Iterator[Any]:
    """Yield the simulator's dictionaries, in which the portal also shows the edition for vaccinations."""
    for oid, dictionary in samples().items():
        rows = dictionary.rows
        if oid == NSI + "11.1520":
            rows = [["Да" if cell == "Нет" else cell for cell in row] for row in rows]
        yield structs.replace(dictionary, rows=rows)


_LOAD_MAPPINGS = bootstrap.load_mappings
_COMPILE = jinja2.Environment.compile
_loaded: dict[Any, Any] = {}


def _mappings(folders: Any) -> Any:
    """Load the mappings once for each clinic. No history has its own, and loading them is slow."""
    key = folders.supported
    if key not in _loaded:
        _loaded[key] = _LOAD_MAPPINGS(folders)
    return _loaded[key]


def _compile_once(environment: jinja2.Environment, source: Any, *arguments: Any, **options: Any) -> Any:
    """Reuse compiled templates, because every start compiles them again."""
    if not isinstance(source, str):
        return _COMPILE(environment, source, *arguments, **options)
    key = source, arguments, str(options), environment.autoescape
    if key not in _loaded:
        _loaded[key] = _COMPILE(environment, source, *arguments, **options)
    return _loaded[key]
