"""Measure the path of a result to REMD, on PostgreSQL and with real GOST signatures.

Usage: `make bench-documents ARGS="--json deploy/documents.json"`. Each release gets its own database server.
`deploy/sizing.py` derives its estimates for documents from the JSON file.
"""

import argparse
import asyncio
import os
import re
import signal
import subprocess
import tempfile
import time
from collections.abc import AsyncIterator, Callable
from contextlib import AsyncExitStack, asynccontextmanager
from itertools import count
from pathlib import Path
from typing import Any, Final

import aiohttp
import orjson
from aiohttp import web
from tools.ports import free_port

from benchmarks.city.database import Server, numbers, postgresql
from benchmarks.city.installation import UNLIMITED, Installation, cpu_seconds, installed
from benchmarks.city.phases import Figures, Phases, is_ready, until
from benchmarks.city.population import DAY
from benchmarks.city.remd import DOCTORS, Laboratories, Registry, Signers, doctor_snils, result_number
from benchmarks.measure import PROGRAMS, add_beside_option, machine
from medmost.domain.record import Side

PASSWORD: Final = "Sirenevyj-tuman-482"
PAGE_SIZES: Final = (41, 100)
STALL_SECONDS: Final = 300.0
_WAITING: Final = "delivery WHERE state = 'waiting' AND reason = 'signature'"
_DATABASE_KB: Final = (
    "SELECT SUM(pg_total_relation_size(oid)) / 1000 FROM pg_class "
    "WHERE relkind = 'r' AND relnamespace = 'public'::regnamespace"
)


class Documents:
    """The measurements of one release."""

    def __init__(self, city: Installation, server: Server, session: aiohttp.ClientSession) -> None:
        self.city = city
        self.registry = Registry(session, lambda: city.console)
        self._server = server
        self._session = session
        self._signers = Signers(city.folder / "signers")
        self._phases = Phases(city, city.population, server, 1)  # type: ignore[arg-type]  # only for webhooks
        self._positions = count()
        self._systems = ""
        self._pid = 0

    async def prepare(self, remd_url: str, dictionaries: Path | None) -> None:
        program = self._signers.program
        signer = f'signer = "command"\ncommand = ["{program}", "cms"]\nraw_command = ["{program}", "raw"]'
        text = (self.city.folder / "systems.toml").read_text()
        if 'signer = "openssl-gost"' not in text:
            raise RuntimeError("OpenSSL has no GOST engine; run make system")
        self._systems = text.replace('signer = "openssl-gost"', signer) + (
            f'[gosuslugi.channels]\nresult = "remd"\n[gosuslugi.remd]\nurl = "{remd_url}"\n'
            f'reply_to = "{remd_url}"\nper_minute = {UNLIMITED}\ndefaults_confirmed = true\n'
            'client_entity_id = "5d1a6f0e-1111-4222-8333-444455556666"\n'
        )
        (self.city.folder / "systems.toml").write_text(self._systems)
        await self.city.command("key", "people")
        if dictionaries is not None:
            await self.city.command("dictionaries", "load", str(dictionaries))
        await self.city.command("sync", codes=(0, 1))
        await self.city.link_patients()

    @asynccontextmanager
    async def serving(self, *, has_doctor_command: bool = True, **settings: object) -> AsyncIterator[None]:
        """Run the service, which polls only on request."""
        city = self.city
        command = f'doctor_command = ["{self._signers.program}", "doctor"]\n' * has_doctor_command
        (city.folder / "systems.toml").write_text(self._systems + command)
        city.choose_console_port()
        with city.configured(POLL__MIN=DAY, POLL__MAX=DAY, AUDIT__VERIFY_SHARE=0, **settings):
            async with city.running(("run",)) as (service,):
                self._pid = service.pid
                await until(lambda: is_ready(city, self._session, service), "medmost did not start")
                await city.command("sync", codes=(0, 1))  # waits for the first polling cycle
                yield

    def _number(self, query: str) -> float:
        return numbers(self._server.url, query)[0]

    def _totals(self) -> Figures:
        own = cpu_seconds(self._pid)
        return {
            "cpu_ms": 1000 * own,
            "signing_cpu_ms": 1000 * (cpu_seconds(self._pid, children=True) - own),
            "database_cpu_ms": 1000 * self._server.cpu_seconds(),
            "statements": self._server.statements(),
            "signer_calls": self._signers.organization_calls(),
            "kb": self._number(_DATABASE_KB),
        }

    async def _wait(self, remaining: Callable[[], float]) -> None:
        """Wait until no work remains. Raise `RuntimeError` if there is no progress."""
        last, changed_at = None, time.monotonic()
        while left := remaining():
            self.registry.check()
            if left != last:
                last, changed_at = left, time.monotonic()
            if time.monotonic() - changed_at > STALL_SECONDS:
                raise RuntimeError(f"{left:.0f} documents make no progress: {self.city.log()}")
            await asyncio.sleep(0.2)

    @asynccontextmanager
    async def _backlog(self, doctors: list[int]) -> AsyncIterator[None]:
        """Enter a result for each item, and have one polling cycle read them."""
        results = self.city.systems[Side.EMIAS].collections["result"]
        for doctor in doctors:
            number = result_number(doctor, next(self._positions))
            results.put(self.city.population.record("result", Side.EMIAS, number))
        async with self.city.running(("sync", "--kind", "result")):
            yield

    async def drain(self, size: int, *modes: str) -> Figures:
        """Register a backlog. The costs are per document, and `modes` are those of the signer."""
        registry = self.registry
        self._signers.behave(*modes)
        registry.latency_seconds = 0.2 if modes else 0.0
        registry.counts.clear()
        registry.registered.clear()
        last_id = self._number("SELECT MAX(id) FROM document")
        before = self._totals()
        async with self._backlog([n % DOCTORS for n in range(size)]):
            await self._wait(lambda: size - len(registry.registered))
            costs = {name: (value - before[name]) / size for name, value in self._totals().items()}
        new = f"FROM document WHERE id > {last_id:.0f}"
        if self._number(f"SELECT COUNT(*) {new} AND state = 'registered'") != size:
            raise RuntimeError("medmost does not list each result as one registered document")
        seconds = max(registry.registered.values()) - self._number(f"SELECT MIN(made_at) {new}")
        unsigned = 100 * registry.counts["unsigned"] / registry.counts["responses"]
        return {"documents": size, "per_second": size / seconds, "unsigned_percent": unsigned} | costs

    async def _leave_unsigned(self, doctors: list[int]) -> None:
        total = self._number(f"SELECT COUNT(*) FROM {_WAITING}") + len(doctors)
        async with self._backlog(doctors):
            await self._wait(lambda: total - self._number(f"SELECT COUNT(*) FROM {_WAITING}"))

    async def signing_page(self) -> Figures:
        """Count the statements of two doctors' first views of their documents."""
        await self._leave_unsigned([size for size in PAGE_SIZES for _ in range(size)])
        small, large = [await self._first_view(size) for size in PAGE_SIZES]
        return {"small": small, "large": large, "ratio": large / small}

    async def _first_view(self, doctor: int) -> float:
        city = self.city
        name = f"doctor{doctor}"
        add = ["user", "add", name, "--role", "doctor", "--snils", doctor_snils(doctor)]
        await asyncio.to_thread(
            subprocess.run,
            [str(city.programs / "medmost"), *add],
            input=PASSWORD.encode(),
            env=city.environ,
            check=True,
            capture_output=True,
        )
        cookies = aiohttp.CookieJar(unsafe=True)
        headers = {"Origin": city.console}
        async with aiohttp.ClientSession(city.console, cookie_jar=cookies, headers=headers) as browser:
            form = await (await browser.get("/sign-in")).text()
            hidden = dict(re.findall(r'<input type="hidden" name="([^"]+)" value="([^"]*)"', form))
            credentials = hidden | {"name": name, "password": PASSWORD}
            await (await browser.post("/sign-in", data=credentials, allow_redirects=False)).read()
            before = self._server.statements()
            page = await (await browser.get("/signing")).text()
            statements = self._server.statements() - before
        if len(set(re.findall(r'data-document="(\d+)"', page))) != doctor:
            raise RuntimeError(f"the page does not list the doctor's {doctor} documents")
        return statements

    async def checks(self, size: int) -> Figures:
        """Make the checks of all unsigned documents due, as a restart does, and enter a new result."""
        await self._leave_unsigned([0] * int(size - self._number(f"SELECT COUNT(*) FROM {_WAITING}")))
        before = self._totals()
        started_at = time.time()
        due = f"UPDATE {_WAITING.replace('WHERE', f'SET not_before = {started_at - 1} WHERE')} RETURNING 1"
        checked = self._number(f"WITH due AS ({due}) SELECT COUNT(*) FROM due")
        await self._wait(lambda: not self._number("SELECT COUNT(*) FROM delivery WHERE state = 'in_flight'"))
        entered_at = time.time()
        await self._phases.change(self._session, "result", result_number(1, next(self._positions)))
        pending = f"SELECT COUNT(*) FROM delivery WHERE state != 'waiting' OR not_before < {started_at}"
        await self._wait(lambda: self._number(pending))
        seconds = time.time() - entered_at
        wait_seconds = self._number("SELECT MAX(made_at) FROM document") - entered_at
        after = self._totals()
        cpu_ms = sum(after[name] - before[name] for name in ("cpu_ms", "database_cpu_ms")) / checked
        return {"documents": checked, "seconds": seconds, "share": wait_seconds / seconds, "cpu_ms": cpu_ms}


async def measure(folder: Path, programs: Path, args: argparse.Namespace) -> dict[str, Figures]:
    results: dict[str, Figures] = {}

    def report(phase: str, figures: Figures) -> None:
        results[phase] = {name: round(value, 3) for name, value in figures.items()}
        print(folder.name, phase, orjson.dumps(results[phase]).decode(), flush=True)

    async with AsyncExitStack() as stack:
        server = stack.enter_context(postgresql(folder.with_suffix(".server")))
        population = Laboratories(args.people, int(time.time()) // DAY * DAY)
        city = await stack.enter_async_context(installed(folder, population, server.url))
        city.programs = programs
        connector = aiohttp.TCPConnector(limit=0, force_close=True)
        run = Documents(
            city, server, await stack.enter_async_context(aiohttp.ClientSession(connector=connector))
        )
        application = web.Application()
        application.router.add_post("/", run.registry.handle)
        runner = web.AppRunner(application, access_log=None)
        await runner.setup()
        stack.push_async_callback(runner.cleanup)
        await web.TCPSite(runner, "127.0.0.1", port := free_port()).start()
        await run.prepare(f"http://127.0.0.1:{port}/", args.dictionaries)
        async with run.serving():
            await run.drain(5)  # compiles the templates and loads the dictionaries
            for name, size in zip(("small", "large"), args.documents, strict=False):
                report(name, await run.drain(size))
            if args.slow:
                report("slow", await run.drain(args.slow, "slow"))
        if args.serial:
            async with run.serving(DELIVER__IN_FLIGHT=1024, SYSTEMS__GOSUSLUGI__IN_FLIGHT=128):
                report("serial", await run.drain(args.serial, "slow", "serial"))
        if args.checks:
            async with run.serving(has_doctor_command=False):
                report("page", await run.signing_page())
                report("checks", await run.checks(args.checks))
    return results


def main() -> None:
    parser = argparse.ArgumentParser(prog="make bench-documents", description=__doc__)
    add = parser.add_argument
    add("--documents", type=int, nargs="+", default=[300, 3000], help="a small and a large backlog")
    add("--slow", type=int, default=300, help="documents with a signer and a REMD of 200 ms; 0 skips them")
    add("--serial", type=int, default=40, help="documents with one signer call at a time; 0 skips them")
    add("--checks", type=int, default=741, help="unsigned documents, at least 141; 0 skips their phases")
    add("--people", type=int, default=1000, help="number of patients")
    add("--dictionaries", type=Path, help="directory of official dictionaries, instead of the samples")
    add("--json", type=Path, help="file to write the results to")
    add_beside_option(parser)
    args = parser.parse_args()
    if (
        len(args.documents) > 2
        or min(*args.documents, args.people) < 1
        or min(args.slow, args.serial, args.checks) < 0
    ):
        parser.error("--documents takes one or two positive sizes, and no size may be negative")
    signal.signal(signal.SIGTERM, lambda *_: signal.raise_signal(signal.SIGINT))  # also stop the servers
    results: dict[str, Any] = {"machine": machine(), "setup": {"cores": os.cpu_count()}}
    releases = {"current": PROGRAMS} | ({"beside": args.beside} if args.beside else {})
    with tempfile.TemporaryDirectory(prefix="medmost-documents-") as root:
        for name, programs in releases.items():
            (folder := Path(root, name)).mkdir()
            results[name] = asyncio.run(measure(folder, programs, args))
            if args.json:
                args.json.write_bytes(orjson.dumps(results, option=orjson.OPT_INDENT_2) + b"\n")
    for phase, figures in results.get("beside", {}).items():
        if "per_second" in figures:
            ratio = results["current"][phase]["per_second"] / figures["per_second"]
            print(f"{phase}: {ratio:.2f} times as fast")


if __name__ == "__main__":
    main()
