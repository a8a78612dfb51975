"""Run the simulator and medmost as real processes on free ports, for end-to-end tests.

    from support.e2e.processes import command, medmost, stand, until

    async with simulator_process(tmp_path, people=60, seed=3) as systems:
        await command(systems, "migrate")                      # returns .code, .out, .err and .json()
        async with medmost(systems, poll=(3600, 3600)) as running:
            visit = await systems.as_user("gosuslugi", "POST", "visits", body)
            await until(lambda: there(systems, visit), "the visit at EMIAS", within=10)

Each process is stopped at the end of its block. A test can stop or kill it earlier through these objects.
"""

import asyncio
import csv
import os
import re
import signal
import sys
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Collection, Iterable, Mapping
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from pathlib import Path
from tempfile import TemporaryFile
from typing import Any

import aiohttp
import orjson
from tools.ports import free_port

from medmost.terminal import control_client
from support.decrypted_state import traces_after_erasure
from support.e2e import prefork
from support.leak_check import PersonalData

SYSTEMS = ("gosuslugi", "emias")
ALL_CHANNELS = ("--documents", "--hub", "--ferzl", "--events")  # options of the simulator
COLLECTIONS = (
    "organizations",
    "schedules",
    "slots",
    "policies",
    "visits",
    "results",
    "vaccinations",
    "requests",
)
KINDS = ("organization", "schedule", "slot", "policy", "visit", "result", "vaccination", "request")
START_SECONDS = 60.0
POLL_SECONDS = 0.05
MAX_POLL_SECONDS = 0.3
Body = dict[str, Any]


async def until[Found](
    check: Callable[[], Awaitable[Found | None]], description: str, within: float = 60.0
) -> Found:
    """Poll `check` and return its first true result, or raise an AssertionError on timeout."""
    started = time.monotonic()
    deadline = started + within
    while True:
        result = await check()
        if result:
            return result
        if time.monotonic() > deadline:
            raise AssertionError(f"{description}: not within {within:g} s, last seen {result!r}")
        # Poll less often as time passes, because each call takes CPU time from the process under test.
        await asyncio.sleep(min(max((time.monotonic() - started) / 8, POLL_SECONDS), MAX_POLL_SECONDS))


class ProgressTimeout:
    """A timeout that restarts whenever there is progress, so that a busy machine does not cause a failure."""

    def __init__(self, seconds: float) -> None:
        self._seconds = seconds
        self._since = time.monotonic()
        self._fewest: Any = None

    def expired(self, left: Any) -> bool:
        """Return whether the timeout has expired. `left` is any comparable measure of the remaining work."""
        if self._fewest is None or left < self._fewest:
            self._fewest = left
            self._since = time.monotonic()
        return time.monotonic() - self._since > self._seconds


# Processes
class Process:
    """A child process that runs a module. Its output goes to a file, because a pipe could fill up."""

    def __init__(
        self,
        name: str,
        arguments: list[str],
        log: Path,
        environ: Mapping[str, str],
        *,
        alone: bool = False,
        python: str = sys.executable,
    ) -> None:
        """If `alone` is true, start `python` instead of forking the preloaded interpreter."""
        self._python = python
        self.name = name
        self.log = log
        self._alone = alone
        self._arguments = arguments
        self._environ = dict(environ)
        self._process: prefork.Program | asyncio.subprocess.Process | None = None

    @property
    def pid(self) -> int:
        assert self._process is not None
        return self._process.pid

    @property
    def code(self) -> int | None:
        """The exit code, or None while the process is running."""
        return None if self._process is None else self._process.returncode

    @property
    def running(self) -> bool:
        return self._process is not None and self._process.returncode is None

    async def start(self, **environ: str) -> None:
        """Start the process. Variables in `environ` also apply to later restarts."""
        self._environ |= environ
        module, *arguments = self._arguments
        with self.log.open("ab") as log:
            if self._alone:
                self._process = await asyncio.create_subprocess_exec(
                    self._python, "-m", module, *arguments, env=self._environ, stdout=log, stderr=log
                )
            else:
                self._process = await prefork.start(
                    module, arguments, self._environ, log.fileno(), log.fileno()
                )

    async def stop(self) -> int:
        """Send SIGTERM and return the exit code."""
        return await self._end(signal.SIGTERM)

    async def kill(self) -> int:
        """Send SIGKILL and return the exit code."""
        return await self._end(signal.SIGKILL)

    async def _end(self, by: signal.Signals) -> int:
        assert self._process is not None
        if self._process.returncode is None:
            self._process.send_signal(by)
        try:
            return await asyncio.wait_for(self._process.wait(), 30)
        except TimeoutError:
            self._process.kill()
            await self._process.wait()
            raise AssertionError(f"{self.name} did not stop within 30 s:\n{self.tail()}") from None

    def tail(self, lines: int = 30) -> str:
        return (
            "\n".join(self.log.read_text(errors="replace").splitlines()[-lines:]) if self.log.exists() else ""
        )


async def wait_until_ready(url: str, process: Process, within: float = START_SECONDS) -> None:
    """Wait until `url` responds with 200. Raise an AssertionError on timeout or if the process exits."""

    async def ready() -> bool:
        if not process.running:
            raise AssertionError(f"{process.name} ended with {process.code}:\n{process.tail()}")
        try:
            async with session.get(url) as response:
                return response.status == 200
        except aiohttp.ClientError, ConnectionError:
            return False

    async with aiohttp.ClientSession(timeout=aiohttp.ClientTimeout(total=5)) as session:
        await until(ready, f"{process.name} at {url}", within)


# Simulator
@dataclass
class Systems:
    """The two simulated systems, their admin API and the configuration that was written for medmost."""

    folder: Path
    urls: dict[str, str]
    console: str
    processes: dict[str, Process]
    session: aiohttp.ClientSession
    environ: dict[str, str] = field(default_factory=dict)

    async def call(self, system: str, method: str, path: str, body: Any = None) -> Any:
        """Call the admin API and return the JSON response, or a list if it is NDJSON.

        Raises:
            AssertionError: The status is 400 or higher.
        """
        data = None if body is None else orjson.dumps(body)
        headers = {} if body is None else {"Content-Type": "application/json"}
        async with self.session.request(
            method, self.urls[system] + path, data=data, headers=headers
        ) as response:
            raw = await response.read()
            assert response.status < 400, (
                f"{method} {path} at {system}: {response.status} {raw.decode(errors='replace')}"
            )
            if response.content_type == "application/x-ndjson":
                return [orjson.loads(line) for line in raw.splitlines() if line]
            return orjson.loads(raw) if raw else None

    async def export(self, system: str, collection: str) -> dict[str, Body]:
        """Return all records of a collection by ID, including tombstones."""
        lines = await self.call(system, "GET", f"/stand/export/{collection}")
        return {str(line["id"]): line for line in lines}

    async def record(self, system: str, collection: str, ref: str) -> Body | None:
        return (await self.export(system, collection)).get(ref)

    async def effects(self, system: str, after: int = 0, client: str | None = None) -> list[Body]:
        """Return the accepted writes after number `after`, optionally only by "medmost" or by "person"."""
        lines = await self.call(system, "GET", f"/stand/effects?after={after}")
        accepted = {None: (True, False), "person": (True,), "medmost": (False,)}[client]
        return [line for line in lines if (line["client"] == "person") in accepted]

    async def last_effect(self, system: str) -> int:
        lines = await self.effects(system)
        return int(lines[-1]["n"]) if lines else 0

    async def citizens(self) -> list[Body]:
        return list(await self.call("gosuslugi", "GET", "/stand/people"))

    async def planted(self, system: str) -> dict[str, Any]:
        return dict(await self.call(system, "GET", "/stand/planted"))

    async def as_user(self, system: str, method: str, path: str, body: Body | None = None) -> Body:
        """Change a record as a user of that system: `as_user("emias", "PUT", f"visits/{ref}", body)`."""
        return dict(await self.call(system, method, f"/stand/act/{path}", body))

    async def change(self, system: str, collection: str, ref: str, **fields: Any) -> Body:
        """Change the given fields of a record as a user, and preserve the other fields."""
        present = await self.record(system, collection, ref)
        assert present is not None, f"no {collection} {ref} at {system}"
        copied = {name: value for name, value in present.items() if name not in SERVER_FIELDS}
        return await self.as_user(system, "PUT", f"{collection}/{ref}", copied | fields)

    async def faults(self, system: str, *rules: Body) -> None:
        """Replace the fault rules of a system. Without arguments, remove all of them."""
        await self.call(system, "PUT", "/stand/faults", {"rules": list(rules)})

    async def fired(self, system: str) -> int:
        """Return how many times the current fault rules of a system have fired."""
        response = await self.call(system, "GET", "/stand/faults")
        return sum(int(rule["fired"]) for rule in response["rules"])

    async def life(self, system: str, rate: float) -> None:
        await self.call(system, "PUT", "/stand/life", {"rate": rate})

    async def stop(self, system: str) -> None:
        """Stop one system. The simulator must have been started with `apart`."""
        await self.processes[system].stop()

    async def start(self, system: str) -> None:
        """Restart one system with its stored data. The simulator must have been started with `apart`."""
        await self.processes[system].start()
        await wait_until_ready(f"{self.urls[system]}/health", self.processes[system])


SERVER_FIELDS = frozenset(
    "id version updatedAt originId deletedAt movedFrom movedTo редакция изменено внешнийИд удалено".split()
)
"""The metadata fields that either system sets itself. Users never submit them."""


@asynccontextmanager
async def simulator_process(
    folder: Path,
    *,
    people: int = 40,
    seed: int = 1,
    life: float = 0.0,
    apart: bool = False,
    arguments: Iterable[str] = (),
    variables: Mapping[str, str] | None = None,
    kinds: Collection[str] = KINDS,
    ports: Mapping[str, int] | None = None,
) -> AsyncIterator[Systems]:
    """Start the simulator, and write a matching medmost configuration to `folder`/medmost.

    On exit, assert that medmost has left no readable personal data in its files or logs.

    Args:
        folder: An empty temporary directory.
        apart: Run each system in its own process with persistent data, so that it can be restarted.
        arguments: Additional options for medmost-stand, such as `--token-life 5`.
        variables: Environment variables that Python reads at startup, such as `PYTHONPATH`.
        kinds: The kinds that `medmost run` polls. The others start at the `stopped` stage.
        ports: The port of each system, if a proxy already expects it there.
    """
    config = folder / "medmost"
    ports = ports or {system: free_port() for system in SYSTEMS}
    console = f"http://127.0.0.1:{free_port()}"
    urls = {system: f"http://127.0.0.1:{port}" for system, port in ports.items()}
    command_line = [
        "medmost_stand.main", "--people", str(people), "--seed", str(seed), "--life", str(life),
        "--gosuslugi-port", str(ports["gosuslugi"]), "--emias-port", str(ports["emias"]),
        "--write-config", str(config), "--console-url", console, *arguments,
    ]  # fmt: skip
    environ = {**os.environ, "PYTHONUNBUFFERED": "1", **(variables or {})}
    processes: dict[str, Process] = {}
    if apart:
        for system in SYSTEMS:
            system_command = [*command_line, "--only", system, "--state", str(folder / "stand.db")]
            processes[system] = Process(
                f"stand {system}", system_command, folder / f"stand-{system}.log", environ
            )
    else:
        combined = Process("stand", command_line, folder / "stand.log", environ, alone=bool(variables))
        processes = dict.fromkeys(SYSTEMS, combined)
    unique = list({id(process): process for process in processes.values()}.values())
    async with _session(aiohttp.ClientTimeout(sock_read=60)) as session:
        systems = Systems(config, urls, console, processes, session)
        try:
            for process in unique:
                await process.start()
            for system in SYSTEMS:
                await wait_until_ready(
                    f"{urls[system]}/health", processes[system], START_SECONDS + people / 50
                )
            _stop_kinds(config / "medmost.toml", set(KINDS).difference(kinds))
            people = await systems.citizens()
            known = PersonalData(people)
            yield systems
            logs = [log for log in folder.glob("*.log") if not log.name.startswith("stand")]
            leaks = await asyncio.to_thread(known.found_under, config, *logs)
            for certificate in config.glob("acts/*.txt"):  # an erasure certificate must name the patient
                leaks.pop(certificate.name, None)
            assert not leaks, f"medmost has stored personal data in plain text: {leaks}"
            leftovers = await asyncio.to_thread(traces_after_erasure, config, people)
            assert not leftovers, f"data of an erased person remains: {leftovers}"
        finally:
            for process in unique:
                if process.running:
                    await process.stop()


def _stop_kinds(settings: Path, kinds: Iterable[str]) -> None:
    for kind in kinds:
        text = settings.read_text(encoding="utf-8")
        line = f'\n{kind} = "full"\n'
        assert line in text, kind
        settings.write_text(text.replace(line, line.replace("full", "stopped")), encoding="utf-8")


# medmost
PROGRESS_LINE = re.compile(r"^\[\d+:\d\d\] .*\n", re.MULTILINE)
"""Progress lines are removed from stderr, because their presence depends on the machine's speed."""


@dataclass(frozen=True)
class CommandResult:
    """The result of a finished command."""

    code: int
    out: str
    err: str

    def json(self) -> Any:
        return orjson.loads(self.out)

    def __str__(self) -> str:
        return f"exit {self.code}\n{self.out[-4000:]}\n{self.err[-4000:]}"


async def command(
    target: Systems | Path, *arguments: str, within: float = 60.0, **environ: str
) -> CommandResult:
    """Run `medmost ARGUMENTS` with the configuration of a simulator or in a directory, and wait for it."""
    directory = target.folder if isinstance(target, Systems) else target
    base_environ = target.environ if isinstance(target, Systems) else {}
    process_environ = {**os.environ, "MEDMOST_CONFIG": str(directory), **base_environ, **environ}
    with TemporaryFile() as out, TemporaryFile() as err:
        process = await prefork.start(
            "medmost.cli.start", arguments, process_environ, out.fileno(), err.fileno()
        )
        try:
            code = await asyncio.wait_for(process.wait(), within)
        except TimeoutError:
            process.kill()
            await process.wait()
            raise AssertionError(f"medmost {' '.join(arguments)} took more than {within:g} s") from None
        out.seek(0)
        err.seek(0)
        return CommandResult(code, out.read().decode(), PROGRESS_LINE.sub("", err.read().decode()))


async def run_operation(target: Systems, operation: str, /, **args: Any) -> Any:
    """Run an operation through the control socket of the running medmost, and return its result.

    Raises:
        AssertionError: The exit code is not 0.
        MedmostError: The operation failed.
    """
    code, result = await try_operation(target, operation, **args)
    assert code == 0, f"{operation}: exit {code}, {result}"
    return result


async def try_operation(target: Systems, operation: str, /, **args: Any) -> tuple[int, Any]:
    """Run an operation like `run_operation`, and return its exit code and result."""
    result = await asyncio.to_thread(
        control_client.send_to_server, target.folder, operation, args, lambda *_: None
    )
    assert result is not None, f"no response to {operation}: is medmost running?"
    return result


async def link_all_citizens(systems: Systems, leave: Iterable[str] = ()) -> list[Body]:
    """Link all verified citizens, except for the policy numbers in `leave`, and return them."""
    excluded = set(leave)
    selected = [
        citizen
        for citizen in await systems.citizens()
        if citizen["trusted"] and citizen["policy_number"] not in excluded
    ]
    file = systems.folder.parent / "links.csv"
    with file.open("w", newline="") as lines:
        writer = csv.writer(lines)
        writer.writerow(["oid", "policy_number", "consent"])
        writer.writerows(
            [citizen["oid"], citizen["policy_number"], "согласие на бумаге"] for citizen in selected
        )
    result = await command(systems, "link", "import", str(file), within=60 + len(selected) / 50)
    assert result.code == 0, str(result)
    return selected


@dataclass
class MedmostService:
    """A `medmost run` process and a client for its HTTP endpoints."""

    process: Process
    url: str
    session: aiohttp.ClientSession

    async def get(self, path: str) -> str:
        async with self.session.get(self.url + path) as response:
            return await response.text()

    async def status(self) -> Body:
        """Return the same data as `status --json`."""
        return dict(orjson.loads(await self.get("/api/v1/status")))

    async def metrics(self) -> dict[str, float]:
        """Return the samples of /metrics by name, including labels."""
        lines = [
            line for line in (await self.get("/metrics")).splitlines() if line and not line.startswith("#")
        ]
        return {name: float(value) for name, _, value in (line.rpartition(" ") for line in lines)}

    async def wait_until_idle(self, within: float = 30.0) -> Body:
        """Wait until no deliveries are pending, and return the status."""

        async def idle_status() -> Body | None:
            status = await self.status()
            pending = {
                state: number for state, number in status["deliveries"].items() if state != "dead" and number
            }
            return None if pending else status

        return await until(idle_status, "all deliveries done", within)

    def logged(self) -> str:
        return self.process.log.read_text(errors="replace")


@asynccontextmanager
async def medmost(
    systems: Systems, *, poll: tuple[float, float] | None = None, name: str = "medmost", **environ: str
) -> AsyncIterator[MedmostService]:
    """Start `medmost run`, wait until it responds, and stop it at the end of the block.

    Args:
        poll: The minimum and maximum polling interval in seconds.
        environ: Additional `MEDMOST_…` settings for this process.
    """
    process_environ = {**os.environ, "MEDMOST_CONFIG": str(systems.folder), **systems.environ, **environ}
    if poll is not None:
        process_environ |= {"MEDMOST_POLL__MIN": str(poll[0]), "MEDMOST_POLL__MAX": str(poll[1])}
    process = Process(
        name, ["medmost.cli.main", "run"], systems.folder.parent / f"{name}.log", process_environ
    )
    async with _session(aiohttp.ClientTimeout(total=30)) as session:
        service = MedmostService(process, systems.console, session)
        try:
            await process.start()
            await wait_until_ready(f"{systems.console}/health/live", process)
            yield service
        finally:
            if process.running:
                await process.stop()


def _session(timeout: aiohttp.ClientTimeout) -> aiohttp.ClientSession:
    """Return a session that drops idle connections before the servers do, after five seconds."""
    return aiohttp.ClientSession(timeout=timeout, connector=aiohttp.TCPConnector(keepalive_timeout=1))
