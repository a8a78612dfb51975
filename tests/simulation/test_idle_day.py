"""An idle day causes no writes, and both systems are polled every 5 to 15 minutes.

`make simulate ARGS=--day` runs 24 hours. These tests slow the engine's per-second loops to once a minute
while it is idle. That changes no poll or write, and is ten times faster.
"""

from collections import defaultdict
from dataclasses import replace
from itertools import pairwise
from pathlib import Path
from typing import Any

import pytest

from medmost.sync.engine import engine, outages
from medmost.sync.inbound.poll import Poller, PollResult
from medmost.sync.outbound import deliver
from simulation.database import memory_directory
from simulation.runner import Plan, Simulation, random_plan

HOUR = 3600.0
MIN_INTERVAL = 300.0
MAX_INTERVAL = 900.0
MAX_DELAY = 30.0
"""The maximum delay of a polling cycle, because the kinds of a system are polled sequentially."""
PHASE_HOURS = {"normal": 2.5, "throttled": 1.5, "after": 4.0}
"""The duration of each phase in hours. In the second phase, 90% of the requests receive status 429."""


class IdleDaySimulation(Simulation):
    """A short workload followed by a day without user actions."""

    def __init__(self, plan: Plan, directory: Path, patch: pytest.MonkeyPatch) -> None:
        super().__init__(plan, directory)
        self.patch = patch
        self.polls: dict[tuple[str, str], list[float]] = defaultdict(list)
        self.phases: dict[str, tuple[float, float]] = {}

    def _check_idle(self) -> list[str]:
        self._slow_down()
        self._record_polls()
        problems: list[str] = []
        self.faults.rates = {"429": 45.0}
        self.faults._by_call.clear()
        for name, hours in PHASE_HOURS.items():
            self.faults.enabled = name == "throttled"
            started = self.loop.now
            before = self.log.writes
            self.run_for(hours * HOUR)
            self.phases[name] = started, self.loop.now
            if self.log.writes != before:
                problems.append(f"echo: {self.log.writes - before} writes in phase {name}")
        return [*problems, *self._check_invariants()]

    def _slow_down(self) -> None:
        for module, name in (
            (engine, "WATCH_SECONDS"),
            (outages, "PROBE_SECONDS"),
            (deliver, "IDLE_SECONDS"),
        ):
            self.patch.setattr(module, name, 60.0)

    def _record_polls(self) -> None:
        original = Poller.poll_once
        simulation = self

        async def recording_poll(poller: Poller, kind: str, *args: Any, **kwargs: Any) -> PollResult:
            simulation.polls[poller.side.value, kind].append(simulation.loop.now)
            return await original(poller, kind, *args, **kwargs)

        self.patch.setattr(Poller, "poll_once", recording_poll)

    def poll_gaps(self, name: str) -> list[list[float]]:
        """Return the intervals in seconds between the polling cycles of each collection during one phase."""
        started, ended = self.phases[name]
        return [
            [after - before for before, after in pairwise(at for at in times if started <= at <= ended)]
            for times in self.polls.values()
        ]


@pytest.fixture(scope="module")
def day() -> Any:
    plan = replace(
        random_plan(4),
        actions=40,
        collections=("policies", "visits"),
        poll_interval=(MIN_INTERVAL, MAX_INTERVAL),
        fault_free=True,
    )
    with memory_directory() as directory, pytest.MonkeyPatch.context() as patch:
        simulation = IdleDaySimulation(plan, Path(directory), patch)
        simulation.result = simulation.run()  # type: ignore[attr-defined]  # for the tests below
        return simulation


def test_idle_day_causes_no_writes(day: Any) -> None:
    assert not day.result.problems
    assert day.result.writes > 10
    assert sum(ended - started for started, ended in day.phases.values()) >= 8 * HOUR


def test_poll_intervals_stay_within_limits(day: Any) -> None:
    intervals = [gap for name in PHASE_HOURS for gaps in day.poll_gaps(name) for gap in gaps]
    assert len(intervals) > 200
    assert min(intervals) >= MIN_INTERVAL
    assert max(intervals) <= MAX_INTERVAL + MAX_DELAY
    assert max(gap for gaps in day.poll_gaps("normal") for gap in gaps) <= MIN_INTERVAL * 1.1 + MAX_DELAY


def test_polling_backs_off_after_429_and_recovers(day: Any) -> None:
    for throttled, after in zip(day.poll_gaps("throttled"), day.poll_gaps("after"), strict=True):
        assert max(throttled) > 2 * MIN_INTERVAL
        assert max(after[-24:]) <= MIN_INTERVAL * 1.1 + MAX_DELAY
