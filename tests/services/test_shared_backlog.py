"""Processes that share a database read the records of imported consents once."""

import asyncio

import pytest

from medmost.domain.record import Side
from medmost.store.backends.postgresql import PostgresqlDatabase
from support.memory.app import ManualClock, memory_env
from support.memory.bulk_links import link_all, register_many
from support.memory.clinic import Clinic
from support.memory.patients import result, results


@pytest.mark.parametrize("reader_stops", [False, True])
async def test_sync_waits_for_the_process_that_reads(tmp_path, fresh_postgresql, reader_stops):
    address = fresh_postgresql()
    clock = ManualClock()
    first, second = [await PostgresqlDatabase(address).open() for _ in range(2)]
    async with (
        memory_env(tmp_path, clock=clock, database=first, writer="console") as console,
        memory_env(tmp_path, clock=clock, database=second, systems=console.systems) as worker,
    ):
        clinic = Clinic(console, clock)
        numbers = await register_many(clinic, 3)
        for number in numbers:
            console.emias.put("result", result(number, number))
        await clinic.sync()
        has_started, may_respond, was_refused, stop_console, stop_worker = (asyncio.Event() for _ in range(5))
        reads = []
        read = console.emias.read
        lease = worker.engine.leaders.leader_for("backlog.emias")
        acquire = lease.is_leader

        async def slow_read(kind, ref):
            has_started.set()
            await may_respond.wait()
            reads.append(kind)
            return await read(kind, ref)

        async def is_leader():
            if not (is_held := await acquire()):
                was_refused.set()
            return is_held

        console.emias.read = slow_read
        lease.is_leader = is_leader
        loops = [
            asyncio.create_task(console.engine.run(stop_console, ())),
            asyncio.create_task(worker.engine.run(stop_worker, ("deliver",))),
        ]
        try:
            await link_all(clinic, numbers)
            await has_started.wait()
            syncing = asyncio.create_task(worker.engine.wait_until_idle())
            await was_refused.wait()
            if reader_stops:
                stop_console.set()
                await loops[0]
            may_respond.set()
            assert await syncing
            assert len(results(worker, Side.GOSUSLUGI)) == reads.count("result") == len(numbers)
        finally:
            stop_console.set()
            stop_worker.set()
            await asyncio.gather(*loops)
