"""A recent successful call replaces a health check."""

from __future__ import annotations

from pathlib import Path
from unittest.mock import patch

import pytest
from msgspec.structs import replace

from medmost.domain.record import Side
from medmost.i18n.names import iso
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
