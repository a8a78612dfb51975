"""The phases of the benchmark. Each returns its figures and raises `RuntimeError` if the result is wrong."""

import asyncio
import subprocess
import time
from bisect import bisect_left
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from datetime import UTC, datetime
from itertools import count, islice
from typing import Final

import aiohttp
import orjson
from standardwebhooks import Webhook

from benchmarks.city.database import Server, numbers
from benchmarks.city.fhir import FhirSource
from benchmarks.city.installation import CommandResult, Installation, cpu_seconds, peak_memory_mb
from benchmarks.city.population import DAY, KINDS, RealisticPopulation, document, mappings, policy_number
from benchmarks.service import Service
from medmost.domain.record import Doc, Fields, Side

Figures = dict[str, float]
PEAK_PER_SECOND: Final = 145
"""The changes per second in the busiest hour of a city of 13 million people."""
DAILY_CHANGES_PER_PAIR: Final = 0.007
"""A day's changes as a share of the stored pairs, in the same city with three years of history."""
MIN_CHANGES: Final = 50
WAIT_SECONDS: Final = 600.0


class Phases:
    """The measurements of one installation, in the order in which they must run."""

    def __init__(
        self, city: Installation, population: RealisticPopulation, server: Server, workers: int
    ) -> None:
        self._city = city
        self._population = population
        self._server = server
        self._workers = [("worker", "--roles", "deliver,audit")] * (workers - 1)
        self._pairs = sum(map(city.population.count, KINDS))
        self._service: list[subprocess.Popen[bytes]] = []

    def _calls(self) -> int:
        return sum(system.calls.total() for system in self._city.systems.values())

    def _listed(self) -> int:
        return sum(system.listed for system in self._city.systems.values())

    async def _serial_step(self, command: Awaitable[CommandResult], records: int) -> Figures:
        """Measure a command that runs in one process. The CPU time includes the database server."""
        server = self._server
        calls = self._calls()
        statements = server.statements()
        server_seconds = server.cpu_seconds()
        started_at = time.monotonic()
        finished = await command
        seconds = time.monotonic() - started_at
        cpu = finished.cpu_seconds + server.cpu_seconds() - server_seconds
        return {
            "records": records,
            "seconds": seconds,
            "cpu_ms_per_record": 1000 * cpu / records,
            "statements_per_record": (server.statements() - statements) / records,
            "peak_memory_mb": finished.memory_mb,
            "calls": self._calls() - calls,
        }

    async def read_policies(self) -> Figures:
        await self._city.command("key", "people")  # also creates the schema
        return await self._serial_step(
            self._city.command("sync", "--kind", "policy"), self._population.people
        )

    async def import_links(self) -> Figures:
        return await self._serial_step(self._city.link_patients(), sum(1 for _ in self._population.links()))

    async def renumber(self) -> Figures:
        """Give some linked policies a new number in EMIAS, so that all later phases run with them."""
        renumbered = self._population.renumbered()
        systems = self._city.systems
        for person, number in renumbered.items():
            fields = self._population.fields("policy", person) | {"policy_number": number}
            await self._put("policy", fields, person)
        systems[Side.GOSUSLUGI].writes.clear()
        figures = await self._serial_step(self._city.command("sync", "--kind", "policy"), len(renumbered))
        if (written := systems[Side.GOSUSLUGI].writes["policy"]) != len(renumbered):
            raise RuntimeError(f"{written} of {len(renumbered)} new policy numbers were delivered")
        return figures

    async def migrate(self) -> Figures:
        """Migrate the remaining records. The migration includes its audit."""
        city = self._city
        target = self._city.systems[Side.GOSUSLUGI]
        for system in city.systems.values():
            system.calls.clear()
            system.writes.clear()
        statements = self._server.statements()
        started_at = time.monotonic()
        server_seconds = self._server.cpu_seconds()
        async with city.running(*self._workers) as workers:
            finished = await city.command("migrate", codes=(0, 1))  # the invalid records are not in sync
            seconds = time.monotonic() - started_at
            cpu = [finished.cpu_seconds, *(cpu_seconds(worker.pid) for worker in workers)]
            memory = [finished.memory_mb, *(peak_memory_mb(worker.pid) for worker in workers)]
        if finished.result["errors"]:
            raise RuntimeError(f"the migration failed: {finished.result['errors']}")
        self._check_copies()
        visits = target.writes["visit"]
        figures = {
            "pairs": self._pairs,
            "writes": target.writes.total(),
            "seconds": seconds,
            "findings": sum(kind["findings"] for kind in finished.result["compared"]["kinds"].values()),
            "invalid_records": self._query("SELECT COUNT(*) FROM pair WHERE state = 'invalid'")[0],
            "statements_per_pair": (self._server.statements() - statements) / self._pairs,
            "cpu_ms_per_pair": 1000 * sum(cpu) / self._pairs,
            "database_cpu_ms_per_pair": 1000 * (self._server.cpu_seconds() - server_seconds) / self._pairs,
            "peak_memory_mb": max(memory),
            "calls": self._calls(),
            "slots_created": target.writes["slot"],
            "slot_calls": target.calls["slot"],
            "calls_per_visit": target.calls["visit"] / max(1, visits),
            "calls_per_bulk_create": (target.calls.total() - target.calls["visit"])
            / max(1, target.writes.total() - visits),
        }
        return figures | self._sizes()

    async def migrate_at_limit(self, per_minute: int) -> tuple[Figures, Figures]:
        """Migrate under a rate limit at Gosuslugi. Also return the calls from the first write to the last."""
        target = self._city.systems[Side.GOSUSLUGI]
        del target.call_times[:], target.write_times[:]
        with self._city.configured(SYSTEMS__GOSUSLUGI__PER_MINUTE=per_minute):
            migration = await self.migrate()
        times = target.call_times
        busiest = max(bisect_left(times, at + 60) - position for position, at in enumerate(times))
        if busiest > per_minute:
            raise RuntimeError(
                f"Gosuslugi received {busiest} calls in one minute, with a limit of {per_minute}"
            )
        first = target.write_times[0]
        last = target.write_times[-1]
        calls = sum(first <= at <= last for at in times)
        writing_calls = len(set(target.write_times))
        return migration, {
            "per_minute": per_minute,
            "records": len(target.write_times),
            "calls": calls,
            "writing_calls": writing_calls,
            "records_per_call": len(target.write_times) / calls,
            "records_per_writing_call": len(target.write_times) / writing_calls,
            "share_of_limit": calls * 60 / (last - first) / per_minute,
            "calls_in_busiest_minute": busiest,
        }

    async def verify(self) -> Figures:
        """Measure a verification pass over all records, as the extra cost of a `sync` that includes one."""
        city = self._city
        system = {}
        if not isinstance(city.systems[Side.EMIAS], FhirSource):
            # A file that extends the built-in one does not promise that its lists announce every change.
            (city.folder / "systems").mkdir(exist_ok=True)
            (city.folder / "systems" / "clinic.yaml").write_text("system: clinic\nextends: emias\n")
            system = {"SYSTEMS__EMIAS__SYSTEM": "clinic"}

        async def sync(**settings: object) -> tuple[float, int, int]:
            source = city.systems[Side.EMIAS]
            server_seconds = self._server.cpu_seconds()
            calls = source.calls.total()
            listed = source.listed
            with city.configured(**system, **settings):
                finished = await city.command("sync", codes=(0, 1))
            cpu = finished.cpu_seconds + self._server.cpu_seconds() - server_seconds
            return cpu, source.calls.total() - calls, source.listed - listed

        await sync(AUDIT__VERIFY_SHARE=0)  # reads the changes that earlier phases have made
        without = await sync(AUDIT__VERIFY_SHARE=0)
        with_pass = await sync(AUDIT__VERIFY_ALL=1)
        cpu, calls, records = (after - before for before, after in zip(without, with_pass, strict=True))
        if records <= 0:
            raise RuntimeError("verification read no records")
        return {"records": records, "calls": calls, "cpu_ms_per_record": 1000 * cpu / records}

    def _check_copies(self) -> None:
        population = self._population
        target = self._city.systems[Side.GOSUSLUGI]
        for kind in KINDS:
            expected = sum(population.is_synchronized(kind, n) for n in range(population.count(kind)))
            collection = target.collections[kind]
            if len(collection) != expected or collection.duplicates():
                raise RuntimeError(
                    f"Gosuslugi has {len(collection)} of {expected} records of the kind {kind}, "
                    f"with {collection.duplicates()} duplicates"
                )

    def _query(self, query: str) -> list[float]:
        return numbers(self._server.url, query)

    def _table_bytes(self) -> list[float]:
        """Return the size of the journal and of all other tables, with their indexes."""
        size = "SUM(pg_total_relation_size(relid)) FILTER (WHERE relname {} 'journal%')"
        return self._query(
            f"SELECT {size.format('LIKE')}, {size.format('NOT LIKE')} FROM pg_stat_user_tables"
        )

    def _sizes(self) -> Figures:
        journal, others = self._table_bytes()
        body = "COALESCE(length(g_body), 0) + COALESCE(length(e_body), 0)"
        unlinked_share, unlinked_body, body_bytes = self._query(
            f"SELECT AVG((state = 'no_consent')::int), AVG({body}) FILTER (WHERE state = 'no_consent'), "
            f"AVG({body}) FROM pair"
        )
        # A pair of an unlinked patient has the same rows and indexes as the others, but almost no body.
        unlinked = others / self._pairs - body_bytes + unlinked_body
        linked = (others / self._pairs - unlinked * unlinked_share) / (1 - unlinked_share)
        return {
            "kb_per_pair": (journal + others) / self._pairs / 1000,
            "kb_per_synchronized_pair": linked / 1000,
            "kb_per_unlinked_pair": unlinked / 1000,
            "journal_kb_per_pair": journal / self._pairs / 1000,
        }

    @asynccontextmanager
    async def started(self) -> AsyncIterator[None]:
        """Run the service and its workers while the block runs."""
        self._city.choose_console_port()
        async with self._city.running(("run",), *self._workers) as self._service:
            async with aiohttp.ClientSession() as session:
                await until(lambda: is_ready(self._city, session, self._service[0]), "medmost did not start")
            yield

    async def settle(self) -> None:
        """Wait until the service is idle."""
        await self._city.command("sync")  # waits for the first polling cycle, which is not idle time
        await until(self._has_checked_new_links, "the imported links were not checked")

    @asynccontextmanager
    async def serving(self) -> AsyncIterator[None]:
        """Run the service for the remaining phases, so that their figures exclude the start of a process.

        It neither polls nor verifies on a schedule, because those calls would count for the current phase.
        """
        with self._city.configured(POLL__MIN=DAY, POLL__MAX=DAY, AUDIT__VERIFY_SHARE=0):
            async with self.started():
                await self.settle()
                await self._city.command("audit", "--kind", "organization")  # loads the audit's libraries
                yield

    async def _has_checked_new_links(self) -> bool:
        """The service checks each new link once for records to read. That is not idle time either."""
        return not any(self._query("SELECT 1 FROM link WHERE unread = 1 LIMIT 1"))

    def _used_seconds(self) -> float:
        """Return the CPU time of the service and the database so far."""
        return sum(cpu_seconds(process.pid) for process in self._service) + self._server.cpu_seconds()

    def _service_memory_mb(self) -> float:
        return max(peak_memory_mb(process.pid) for process in self._service)

    async def erase(self) -> Figures:
        service = Service(self._city, self._service)
        erased = self._population.erased()
        statements = self._server.statements()
        before = self._used_seconds()
        started_at = time.monotonic()
        for person in erased:
            await service.request("person.erase", policy=policy_number(person), reason="benchmark")
        return {
            "records": len(erased),
            "seconds": time.monotonic() - started_at,
            "cpu_ms_per_record": 1000 * (self._used_seconds() - before) / len(erased),
            "statements_per_record": (self._server.statements() - statements) / len(erased),
            "peak_memory_mb": self._service_memory_mb(),
        }

    async def idle(self, seconds: float) -> Figures:
        before = self._used_seconds()
        await asyncio.sleep(seconds)
        return {"cpu_seconds_per_minute": (self._used_seconds() - before) * 60 / seconds}

    async def audit(self, scope: str) -> Figures:
        """Run an audit in the service, which executes the commands of its configuration directory."""
        started_at = time.monotonic()
        before = self._used_seconds()
        calls = self._calls()
        listed = self._listed()
        finished = await self._city.command("audit", "--scope", scope, codes=(0, 1))
        cpu = self._used_seconds() - before
        checked = sum(counts["gosuslugi"] + counts["emias"] for counts in finished.result["kinds"].values())
        return {
            "seconds": time.monotonic() - started_at,
            "cpu_seconds": cpu,
            "cpu_ms_per_record": 1000 * cpu / checked,
            "findings": max(len(finished.result["findings"]), int(not finished.result["healthy"])),
            "records_checked": checked,
            "peak_memory_mb": self._service_memory_mb(),
            "calls": self._calls() - calls,
            "records_downloaded": self._listed() - listed,
        }

    async def peak(self) -> Figures:
        """Send a day's changes at the rate of the busiest hour."""
        statements = self._server.statements()
        before = self._used_seconds()
        journal_bytes = self._table_bytes()[0]
        async with aiohttp.ClientSession() as session:
            figures = await self._send_changes(session)
        return figures | {
            "cpu_ms_per_change": 1000 * (self._used_seconds() - before) / figures["changes"],
            "statements_per_change": (self._server.statements() - statements) / figures["changes"],
            "journal_kb_per_change": (self._table_bytes()[0] - journal_bytes) / figures["changes"] / 1000,
        }

    async def _send_changes(self, session: aiohttp.ClientSession) -> Figures:
        """Close slots and add results in EMIAS, announce each by webhook, and wait for its delivery."""
        population = self._population
        target = self._city.systems[Side.GOSUSLUGI]
        total = max(MIN_CHANGES, round(self._pairs * DAILY_CHANGES_PER_PAIR))
        results = (
            number
            for number in count(population.count("result"))
            if population.is_synchronized("result", number)
            and population.patient("result", number) not in population.erased()
        )
        changes = [("result", number) for number in islice(results, total // 3)]
        changes += [("slot", number) for number in range(total - len(changes))]
        started_at = time.monotonic()
        writes = target.writes.total()
        calls = self._calls()
        async with asyncio.TaskGroup() as group:
            for position, (kind, number) in enumerate(changes):
                await asyncio.sleep(max(0.0, started_at + position / PEAK_PER_SECOND - time.monotonic()))
                group.create_task(self.change(session, kind, number))
        if isinstance(self._city.systems[Side.EMIAS], FhirSource):
            await self._city.command("sync", codes=(0, 1))

        async def is_delivered() -> bool:
            return target.writes.total() - writes >= total

        await until(is_delivered, "the changes were not delivered")
        return {
            "changes": total,
            "changes_per_second": total / (time.monotonic() - started_at),
            "calls_per_change": (self._calls() - calls) / total,
        }

    async def _put(self, kind: str, fields: Fields, id_: int | None = None) -> Doc:
        """Create or replace a record in the clinics' system."""
        source = self._city.systems[Side.EMIAS]
        doc = source.collections[kind].put(document(kind, Side.EMIAS, fields), id_)
        if isinstance(source, FhirSource):
            await source.publish(kind, [doc])
        return doc

    async def change(self, session: aiohttp.ClientSession, kind: str, number: int) -> None:
        """Add a result or book a slot in the clinics' system, and send its webhook."""
        fields = self._population.fields(kind, number)
        if kind == "slot":
            doc = await self._put(kind, fields | {"status": "busy"}, number)
        else:
            doc = await self._put(kind, fields)
        if isinstance(self._city.systems[Side.EMIAS], FhirSource):
            return  # the server sends no webhooks
        name = mappings()[kind].kind.collection
        now = datetime.now(UTC)
        body = orjson.dumps({"collection": name, "id": doc["id"], "version": doc["version"], "record": doc})
        webhook_id = f"{name}-{doc['id']}-{doc['version']}"
        headers = {
            "webhook-id": webhook_id,
            "webhook-timestamp": str(int(now.timestamp())),
            "webhook-signature": Webhook(self._city.webhook_secret).sign(webhook_id, now, body.decode()),
        }
        async with session.post(f"{self._city.console}/hooks/emias", data=body, headers=headers) as response:
            response.raise_for_status()


async def is_ready(
    city: Installation, session: aiohttp.ClientSession, service: subprocess.Popen[bytes]
) -> bool:
    if service.poll() is not None:
        raise RuntimeError(f"medmost exited with {service.returncode}: {city.log()}")
    try:
        async with session.get(f"{city.console}/health/ready") as response:
            return response.ok
    except aiohttp.ClientConnectionError:
        return False


async def until(condition: Callable[[], Awaitable[bool]], failure: str) -> None:
    deadline = time.monotonic() + WAIT_SECONDS
    while not await condition():
        if time.monotonic() > deadline:
            raise RuntimeError(failure)
        await asyncio.sleep(0.05)
