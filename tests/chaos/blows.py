"""What happens to workers and to what they rest on:
kills at the worst moments, long stops, spoiled connections.
"""

from __future__ import annotations

import asyncio
import os
import random
import signal
import time
from collections import Counter
from dataclasses import dataclass, field
from pathlib import Path

from chaos.proxy import Mood
from chaos.servers import Engines
from support.e2e.processes import Process, Systems

CONSOLE = "poll,receive,relay,deliver,schedule,audit,notify,console"
"""The first worker's roles: it takes the webhooks, too."""
OTHERS = "poll,relay,deliver,schedule,notify"
SETTINGS = {"MEDMOST_POLL__MIN": "8", "MEDMOST_POLL__MAX": "8", "MEDMOST_DELIVER__DEADLINE": "3"}
LEASE = 15.0
PATIENCE, START = 8.0, 30.0
"""Seconds in which a worker is stopped and let go again and again,
to find it amid a transaction; and to start.
"""
RUNS = b"a worker runs"
MOODS: tuple[Mood, ...] = ("delay", "drop", "half-open")


@dataclass
class Toll:
    """What was done, and how many of the kills met a worker where it hurts most."""

    kills: int = 0
    in_transaction: int = 0
    unconfirmed: int = 0
    others: Counter[str] = field(default_factory=Counter)
    trouble: list[str] = field(default_factory=list)

    def __str__(self) -> str:
        more = ", ".join(f"{times} × {what}" for what, times in sorted(self.others.items()))
        return (
            f"{self.kills} kills, {self.in_transaction} inside a transaction and {self.unconfirmed} "
            "between commit and "
            f"confirmation; {more or 'nothing else'}"
        )


class Workers:
    """Processes of one medmost. One that was killed is started again at once."""

    def __init__(self, systems: Systems, engines: Engines, number: int) -> None:
        environ = {
            **os.environ,
            "MEDMOST_CONFIG": str(systems.folder),
            **systems.environ,
            **engines.environ(),
        }
        self.engines, self.all = engines, []
        for place in range(number):
            roles = CONSOLE if place == 0 else OTHERS
            command = ["medmost.cli.main", "worker", "--roles", roles]
            log = Path(systems.folder.parent) / f"worker-{place}.log"
            self.all.append(Process(f"worker {place}", command, log, environ | SETTINGS))
        self.stopped: dict[Process, asyncio.Task[None]] = {}
        self._heard: dict[Process, int] = {}  # how much each log held when its process was started

    async def start(self) -> None:
        for one in self.all:
            await self._start(one)

    async def _start(self, one: Process) -> None:
        self._heard[one] = one.log.stat().st_size if one.log.exists() else 0
        await one.start()

    async def _works(self, one: Process) -> None:
        """Returns once it has started, has ended, or takes too long."""
        until = time.monotonic() + START
        while (
            one.running and time.monotonic() < until and RUNS not in one.log.read_bytes()[self._heard[one] :]
        ):
            await asyncio.sleep(0.1)

    async def kill(self, one: Process, toll: Toll) -> None:
        """Two of three where they have written and not committed,
        if they can be found so; the third anywhere.
        """
        if toll.kills % 3:
            await self._works(one)
        until, inside = time.monotonic() + (PATIENCE if toll.kills % 3 else 0.0), False
        while one.running:
            os.kill(one.pid, signal.SIGSTOP)
            if (inside := await self.engines.in_transaction(one.pid)) or time.monotonic() > until:
                break
            os.kill(one.pid, signal.SIGCONT)
            await asyncio.sleep(0.01)
        toll.in_transaction += inside
        toll.unconfirmed += not inside and await self.engines.unconfirmed()
        await one.kill()
        toll.kills += 1
        await self._start(one)

    async def freeze(self, one: Process, seconds: float) -> None:
        """SIGSTOP for so long, while the others go on."""

        async def for_a_while() -> None:
            os.kill(one.pid, signal.SIGSTOP)
            await asyncio.sleep(seconds)
            os.kill(one.pid, signal.SIGCONT)
            del self.stopped[one]

        self.stopped[one] = asyncio.create_task(for_a_while())

    async def revive(self, toll: Toll) -> None:
        """Who ended by itself is started again, as a service manager does;
        only a wrong program ends in another way.
        """
        for one in self.all:
            if not one.running:
                toll.others["worker that ended by itself"] += 1
                if one.code not in (0, 1) or b"Traceback" in one.log.read_bytes()[self._heard[one] :]:
                    toll.trouble.append(f"{one.name} ended with {one.code}: {one.tail(5)}")
                await self._start(one)

    async def end(self) -> None:
        """At once: where a run broke off, a worker may be waiting for a server that is no more."""
        for task in tuple(self.stopped.values()):
            task.cancel()
        for one in self.all:
            if one.running:
                await one.kill()


async def strike(workers: Workers, chance: random.Random, toll: Toll) -> None:
    """One blow, mostly a kill."""
    engines, what = workers.engines, chance.random()
    free = [one for one in workers.all if one not in workers.stopped and one.running]
    if what < 0.8 and free:
        await workers.kill(chance.choice(free), toll)
    elif what < 0.84 and len(free) > 1:
        toll.others["worker stopped for three leases"] += 1
        await workers.freeze(chance.choice(free), 3 * LEASE)
    elif what < 0.93:
        proxy, mood = chance.choice((engines.state, engines.queue)), chance.choice(MOODS)
        toll.others[f"{'database' if proxy is engines.state else 'broker'} {mood}"] += 1
        proxy.mood = mood
        await asyncio.sleep(chance.uniform(1, 5))
        proxy.mood = "well"
        proxy.reset()
    elif what < 0.96:
        name = chance.choice(("postgresql", engines.broker))
        toll.others[f"{name} killed"] += 1
        await engines.restart(name)
    else:
        toll.others["broker wiped"] += 1
        await engines.wipe()
    await workers.revive(toll)
