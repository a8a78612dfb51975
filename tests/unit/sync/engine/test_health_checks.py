"""A recent successful call replaces a health check, and workers share the incidents of their checks."""

from pathlib import Path
from types import SimpleNamespace
from unittest.mock import AsyncMock, patch

import pytest
from msgspec.structs import replace

from medmost.domain.errors import Fatal, Transient
from medmost.domain.record import Side
from medmost.i18n.names import iso
from medmost.store.history import incidents
from medmost.sync.engine.outages import OutageMonitor
from medmost.translation import verbatim
from support.memory.app import memory_env
from support.memory.rate_limited import EngineClock, simulated


@pytest.mark.parametrize(
    ("age", "reachable", "probes"), [(1, True, 0), (6, True, 1), (-60, True, 1), (1, False, 2), (6, False, 1)]
)
def test_recent_success_replaces_the_probe(tmp_path: Path, age: int, reachable: bool, probes: int) -> None:
    """A check that fails just after a success is repeated before it counts as an outage."""

    async def scenario() -> int:
        clock = EngineClock()
        async with memory_env(tmp_path, clock=clock) as env:
            await env.engine.outage_monitor.check(Side.EMIAS)
            clock.skip(10)
            env.emias.state = replace(env.emias.state, last_ok=iso(clock.now() - age), reachable=reachable)
            with patch.object(env.emias, "probe", wraps=env.emias.probe) as probe:
                await env.engine.outage_monitor.check(Side.EMIAS)
            return probe.call_count

    assert simulated(scenario()) == probes


def test_busy_system_is_still_probed_every_minute(tmp_path: Path) -> None:
    """Successful writes show neither the system's time nor whether it can be read."""

    async def scenario() -> int:
        clock = EngineClock()
        async with memory_env(tmp_path, clock=clock) as env:
            with patch.object(env.emias, "probe", wraps=env.emias.probe) as probe:
                for _ in range(20):
                    env.emias.state = replace(env.emias.state, last_ok=iso(clock.now() - 1))
                    await env.engine.outage_monitor.check(Side.EMIAS)
                    clock.skip(7)
            return probe.call_count

    assert simulated(scenario()) == 3


@pytest.mark.parametrize(
    "error", [Fatal("MM-SYS-DENIED", verbatim("403")), Transient("MM-SYS-DOWN", verbatim("503"))]
)
def test_incident_of_one_worker_lasts_until_that_worker_stops(
    tmp_path: Path, error: Fatal | Transient
) -> None:
    async def scenario() -> None:
        clock = EngineClock()
        async with memory_env(tmp_path, clock=clock) as env:
            engine = env.engine
            database = SimpleNamespace(shared=True, read=engine.database.read, write=engine.database.write)
            health = replace(env.emias.state, trouble=error, last_ok=None)
            broken = SimpleNamespace(health=lambda: health, probe=AsyncMock(return_value=health))
            working, failing = (
                OutageMonitor(engine.context, database, {Side.EMIAS: system}, engine.wakeup, AsyncMock())
                for system in (env.emias, broken)
            )
            for workers, expected in (([working, failing], {"emias"}), ([working], set())):
                for _ in range(7):
                    for worker in workers:
                        await worker.check(Side.EMIAS)
                    clock.skip(61)
                assert await database.read(incidents.unavailable_systems) == expected

    simulated(scenario())
