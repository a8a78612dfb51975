"""Faults injected into workers and their servers: badly timed kills, long pauses and network failures."""

import asyncio
import os
import random
import signal
import time
from collections import Counter
from dataclasses import dataclass, field
from pathlib import Path

from chaos.proxy import Mode
from chaos.servers import Engines
from support.e2e.processes import Process, Systems

FIRST_WORKER_ROLES = "poll,receive,relay,deliver,schedule,audit,notify,console"
"""The roles of the first worker, which also receives the webhooks."""
OTHER_WORKER_ROLES = "poll,relay,deliver,schedule,notify"
SETTINGS = {"MEDMOST_POLL__MIN": "8", "MEDMOST_POLL__MAX": "8", "MEDMOST_DELIVER__DEADLINE": "3"}
LEASE_SECONDS = 15.0
TRANSACTION_TIMEOUT = 8.0
START_TIMEOUT = 30.0
"""Seconds allowed for catching a worker inside a transaction, and for a worker to start."""
STARTED_MESSAGE = b"a worker runs"
PROXY_FAULTS: tuple[Mode, ...] = ("delay", "drop", "half-open")


@dataclass
class FaultCounts:
    """Counts of the injected faults, including the kills that hit a worker at a critical moment."""

    kills: int = 0
    in_transaction: int = 0
    unconfirmed: int = 0
    others: Counter[str] = field(default_factory=Counter)
    errors: list[str] = field(default_factory=list)

    def __str__(self) -> str:
        others = ", ".join(f"{count} × {fault}" for fault, count in sorted(self.others.items()))
        return (
            f"{self.kills} kills, {self.in_transaction} inside a transaction and {self.unconfirmed} "
            f"between commit and confirmation; {others or 'no other faults'}"
        )


class Workers:
    """The worker processes of one installation. A killed worker is restarted immediately."""

    def __init__(self, systems: Systems, engines: Engines, count: int) -> None:
        environ = {
            **os.environ,
            "MEDMOST_CONFIG": str(systems.folder),
            **systems.environ,
            **engines.environ(),
        }
        self.engines = engines
        self.all = []
        for index in range(count):
            roles = FIRST_WORKER_ROLES if index == 0 else OTHER_WORKER_ROLES
            command = ["medmost.cli.main", "worker", "--roles", roles]
            log = Path(systems.folder.parent) / f"worker-{index}.log"
            self.all.append(Process(f"worker {index}", command, log, environ | SETTINGS))
        self.stopped: dict[Process, asyncio.Task[None]] = {}
        self._log_offsets: dict[Process, int] = {}  # the size of each log when its process last started

    async def start(self) -> None:
        for worker in self.all:
            await self._start(worker)

    async def _start(self, worker: Process) -> None:
        self._log_offsets[worker] = worker.log.stat().st_size if worker.log.exists() else 0
        await worker.start()

    async def _wait_until_started(self, worker: Process) -> None:
        """Wait until the worker has started, has exited, or has exceeded the timeout."""
        deadline = time.monotonic() + START_TIMEOUT
        while (
            worker.running
            and time.monotonic() < deadline
            and STARTED_MESSAGE not in worker.log.read_bytes()[self._log_offsets[worker] :]
        ):
            await asyncio.sleep(0.1)

    async def kill(self, worker: Process, stats: FaultCounts) -> None:
        """Kill and restart a worker.

        Two out of three kills try to hit an uncommitted write, by repeatedly stopping and resuming the
        worker until it is inside a transaction. The third kill happens at an arbitrary moment.
        """
        if stats.kills % 3:
            await self._wait_until_started(worker)
        deadline = time.monotonic() + (TRANSACTION_TIMEOUT if stats.kills % 3 else 0.0)
        in_transaction = False
        while worker.running:
            os.kill(worker.pid, signal.SIGSTOP)
            if (
                in_transaction := await self.engines.in_transaction(worker.pid)
            ) or time.monotonic() > deadline:
                break
            os.kill(worker.pid, signal.SIGCONT)
            await asyncio.sleep(0.01)
        stats.in_transaction += in_transaction
        stats.unconfirmed += not in_transaction and await self.engines.unconfirmed()
        await worker.kill()
        stats.kills += 1
        await self._start(worker)

    async def freeze(self, worker: Process, seconds: float) -> None:
        """Stop a worker with SIGSTOP for `seconds`, while the others continue."""

        async def pause() -> None:
            os.kill(worker.pid, signal.SIGSTOP)
            await asyncio.sleep(seconds)
            os.kill(worker.pid, signal.SIGCONT)
            del self.stopped[worker]

        self.stopped[worker] = asyncio.create_task(pause())

    async def revive(self, stats: FaultCounts) -> None:
        """Restart the workers that have exited, as a service manager would.

        A traceback, or an exit code other than 0 or 1, indicates a bug and is recorded as a failure.
        """
        for worker in self.all:
            if not worker.running:
                stats.others["worker that exited unexpectedly"] += 1
                if (
                    worker.code not in (0, 1)
                    or b"Traceback" in worker.log.read_bytes()[self._log_offsets[worker] :]
                ):
                    stats.errors.append(f"{worker.name} ended with {worker.code}: {worker.tail(5)}")
                await self._start(worker)

    async def end(self) -> None:
        """Kill all workers immediately.

        After an aborted run, a worker may be waiting for a server that no longer exists.
        """
        for task in tuple(self.stopped.values()):
            task.cancel()
        for worker in self.all:
            if worker.running:
                await worker.kill()


async def inject_fault(workers: Workers, rng: random.Random, stats: FaultCounts) -> None:
    """Inject one random fault, usually a kill."""
    engines = workers.engines
    roll = rng.random()
    available = [worker for worker in workers.all if worker not in workers.stopped and worker.running]
    if roll < 0.8 and available:
        await workers.kill(rng.choice(available), stats)
    elif roll < 0.84 and len(available) > 1:
        stats.others["worker stopped for three leases"] += 1
        await workers.freeze(rng.choice(available), 3 * LEASE_SECONDS)
    elif roll < 0.93:
        proxy = rng.choice((engines.state, engines.queue))
        fault = rng.choice(PROXY_FAULTS)
        stats.others[f"{'database' if proxy is engines.state else 'broker'} {fault}"] += 1
        proxy.mode = fault
        await asyncio.sleep(rng.uniform(1, 5))
        proxy.mode = "well"
        proxy.reset()
    elif roll < 0.96:
        name = rng.choice(("postgresql", engines.broker))
        stats.others[f"{name} killed"] += 1
        await engines.restart(name)
    else:
        stats.others["broker wiped"] += 1
        await engines.wipe()
    await workers.revive(stats)
