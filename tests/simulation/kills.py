"""Kill medmost at every crash point: each loop step, and before and after each commit and request.

A short flow runs with one fault, and the simulation forks at each crash point. In the child, medmost is
killed, restarts and must synchronize both systems. The parent continues unaffected, so a crash point costs
one recovery instead of a full run. Every fourth child is killed again during recovery.
"""

import asyncio
import gc
import os
import shutil
import sqlite3
import sys
import time
import traceback
from collections import Counter
from collections.abc import Callable
from concurrent.futures import FIRST_COMPLETED, Future, ProcessPoolExecutor, wait
from dataclasses import replace
from functools import cache
from pathlib import Path

import msgspec

from simulation.database import memory_directory
from simulation.faults import CALL_FAULTS
from simulation.medmost_process import PATIENT_KEYS
from simulation.runner import Plan, Simulation

FLOWS: dict[str, tuple[str, ...]] = {
    "policies": ("policies",),
    "visits": ("policies", "visits"),
    "results": ("policies", "results"),
    "vaccinations": ("policies", "vaccinations"),
    "requests": ("policies", "requests"),
    "organizations": ("policies", "organizations"),
}
NO_FAULT = "no fault"
USER_FAULT_SAMPLE = (
    "both edit one field",
    "deleted while edited",
    "deleted at both",
    "entered twice",
    "key changed",
    "moved",
)
WEBHOOK_FAULT_SAMPLE = ("webhook lost", "webhook duplicated", "webhook late", "committed late")
FAULTS = (NO_FAULT, *CALL_FAULTS, *WEBHOOK_FAULT_SAMPLE, *USER_FAULT_SAMPLE)
PARTS = 8
"""Each unit covers every eighth crash point, so the first hour already tests every flow with every fault."""
SEEDS = 5
RECOVERING = "recovering, "
"""The prefix of crash points at which a process was killed a second time, during recovery."""
SEPARATOR = "\x1f"
ACTIONS_AFTER_KILL = 2


class Unit(msgspec.Struct, frozen=True):
    """A subset of the crash points of one flow with one fault. Each unit is one line in the progress file."""

    flow: str
    seed: int
    fault: str
    part: int = 0


class UnitResult(msgspec.Struct):
    """The result of a unit: the number of kills by type of crash point, and the violations."""

    unit: Unit
    fault_count: int = msgspec.field(name="struck")
    crash_points: dict[str, int] = msgspec.field(name="places")
    problems: list[str]
    seconds: float


class ForkingSimulation(Simulation):
    """A run that forks at every `every`-th loop step and every `every_effect`-th commit or request.

    If `only` is set, the run forks only at that crash point, and the child reports its full event log.
    """

    def __init__(self, unit: Unit, directory: Path, every: int, every_effect: int, only: str = "") -> None:
        super().__init__(plan_of(unit), directory)
        self.unit = unit
        self.only = only
        self.every = every
        self.every_effect = every_effect
        self.crash_points: Counter[str] = Counter()
        self.child_problems: list[str] = []
        self.child = self.slowed = False
        self.forking = True
        self.event_log = [] if only else None

    def _on_step(self, owner: int) -> bool:
        self.points["step"] += 1
        return self._is_crash_point("step", self.every) and self._fork("step", self.points["step"])

    def maybe_kill(self, owner: int, point: str) -> bool:
        if self.process is None or owner != self.process.owner:
            return owner in self.loop.dead
        if self.child and self.second_kill_countdown:
            self.second_kill_countdown -= 1
            if not self.second_kill_countdown:
                self.second_kill = f"{RECOVERING}{point}"
                self._kill(f"again {point}")
                return True
        self.points["effect"] += 1
        return self._is_crash_point("effect", self.every_effect) and self._fork(point, self.points["effect"])

    def _is_crash_point(self, category: str, every: int) -> bool:
        return bool(self.only) or self.points[category] % every == self.unit.part % every

    def _next_action(self, remaining: int) -> None:
        """Limit the workload in a child to a few more actions, which overlap with the recovery."""
        super()._next_action(
            min(remaining, ACTIONS_AFTER_KILL) if self.child and not self.slowed else remaining
        )
        self.slowed = self.child

    def _stop_faults(self) -> None:
        super()._stop_faults()
        self.loop.schedule(15.0, self._stop_forking)

    def _stop_forking(self) -> None:
        self.forking = False

    second_kill_countdown = 0
    second_kill = ""
    """The crash point at which the child was killed a second time, if any."""

    def _fork(self, point: str, number: int) -> bool:
        """Fork and kill medmost in the child. Return True in the child and False in the parent."""
        crash_point = f"{point} at {number}"
        if self.child or not self.forking or self.only not in ("", crash_point):
            return False
        self.crash_points[point] += 1
        sys.stdout.flush()
        reading, writing = os.pipe()
        task = asyncio.current_task(self.loop)
        child = os.fork()
        if child:
            os.close(writing)
            with os.fdopen(reading) as pipe:
                line = pipe.read()
            os.waitpid(child, 0)
            line, _, second_kill = line.partition(SEPARATOR)
            if second_kill:
                self.crash_points[second_kill] += 1
            if line != "ok":
                self.child_problems.append(f"{crash_point}: {line or 'the child died'}")
            return False
        os.close(reading)
        gc.disable()  # the child is short-lived, so garbage collection would only waste time
        self.child = True
        self.pipe = writing
        self.plan = replace(self.plan, fault_free=False)  # the kill loses any response in transit
        asyncio._set_running_loop(self.loop)  # asyncio forgets the running loop and task in a child
        if task is not None:
            asyncio._enter_task(self.loop, task)
        turn, left_out = divmod(number // PARTS, 4)
        self.second_kill_countdown = 0 if left_out else 1 + turn % 7
        self._kill_in_child()
        return True

    def _kill_in_child(self) -> None:
        """Copy the database for the child and kill medmost without closing the inherited connections."""
        assert self.process is not None
        child_directory = self.directory / f"child-{os.getpid()}"
        child_directory.mkdir()
        for tail in ("", "-wal"):
            part = self.path.with_name(self.path.name + tail)
            if part.exists():
                shutil.copyfile(part, child_directory / part.name)
        shutil.copyfile(self.directory / PATIENT_KEYS, child_directory / PATIENT_KEYS)
        database = self.process.database
        INHERITED_CONNECTIONS.extend(
            handle for handle in (database._writer, database._reader) if handle is not None
        )
        database._writer = database._reader = None
        self.directory = child_directory
        self._kill("forked")

    def _check_idle(self) -> list[str]:
        return [] if self.child else super()._check_idle()  # the invariants have just been checked

    def finish(self, problems: list[str]) -> None:
        """Send the child's result to the parent and exit."""
        try:
            with os.fdopen(self.pipe, "w") as pipe:
                pipe.write("\n".join(self.event_log) if self.event_log is not None else "")
                pipe.write("; ".join(problems[:3]) or "ok")
                pipe.write(SEPARATOR + self.second_kill)
            shutil.rmtree(self.directory, ignore_errors=True)
        finally:  # a parent that has timed out no longer reads the pipe
            os._exit(0)


INHERITED_CONNECTIONS: list[sqlite3.Connection] = []
"""Inherited connections. A child must not close them, because that would modify the parent's database."""


def plan_of(unit: Unit) -> Plan:
    """Return a plan of a few busy seconds, with a fault rate high enough to affect infrequent calls."""
    forced_faults = () if unit.fault == NO_FAULT else (unit.fault,)
    calls = CALL_FAULTS.get(unit.fault, ())
    rate = 10.0 if not calls or "page" in calls else 15.0
    return Plan(
        unit.seed,
        actions=12,
        actions_per_second=3.0,
        patients=2,
        collections=FLOWS[unit.flow],
        poll_interval=(8.0, 20.0),
        fault_level=1.0,
        idle_seconds=0.0,
        fault_free=True,
        forced_faults=forced_faults,
        forced_rate=rate,
        deadline=4.0,
    )


def run_unit(unit: Unit, every: int = PARTS, every_effect: int = PARTS, only: str = "") -> UnitResult:
    started = time.process_time()
    if unit.fault != NO_FAULT and not _fault_occurs(msgspec.structs.replace(unit, part=0)):
        return UnitResult(unit, 0, {}, [], round(time.process_time() - started, 1))
    with memory_directory() as directory:
        simulation = ForkingSimulation(unit, Path(directory), every, every_effect, only)
        try:
            result = simulation.run()
        except BaseException:
            if simulation.child:  # it must never return to the parent's callers
                simulation.finish([traceback.format_exc()])
            raise
        if simulation.child:
            simulation.finish(result.problems)
        problems = [*simulation.child_problems, *result.problems]
        seconds = round(time.process_time() - started, 1)
        return UnitResult(unit, result.faults[unit.fault], dict(simulation.crash_points), problems, seconds)


@cache
def _fault_occurs(unit: Unit) -> bool:
    with memory_directory() as directory:
        return bool(Simulation(plan_of(unit), Path(directory)).run().faults[unit.fault])


def units() -> list[Unit]:
    """Return all units, ordered so that each round covers every flow with every fault."""
    return [
        Unit(flow, seed, fault, part)
        for seed in range(SEEDS)
        for part in range(PARTS)
        for fault in FAULTS
        for flow in FLOWS
    ]


def main(progress: Path, seconds: float, report: Callable[[str], None]) -> int:
    """Resume from the `progress` file and run units until all are done or the time limit is reached."""
    done = (
        [msgspec.json.decode(line, type=UnitResult) for line in progress.read_bytes().splitlines()]
        if progress.exists()
        else []
    )
    known = {unit_result.unit for unit_result in done}
    end = time.monotonic() + seconds
    remaining = iter([unit for unit in units() if unit not in known])
    with ProcessPoolExecutor(2) as pool, progress.open("ab") as progress_file:
        running: set[Future[UnitResult]] = set()
        while True:
            while len(running) < 2 and time.monotonic() < end and (unit := next(remaining, None)) is not None:
                running.add(pool.submit(run_unit, unit))
            if not running:
                break
            ended, running = wait(running, return_when=FIRST_COMPLETED)
            for unit_result in [future.result() for future in ended]:
                done.append(unit_result)
                progress_file.write(msgspec.json.encode(unit_result) + b"\n")
                progress_file.flush()
                for problem in unit_result.problems:
                    report(f"{name_of(unit_result.unit)}:{problem}")
    return _summarize(done, report)


def _summarize(done: list[UnitResult], report: Callable[[str], None]) -> int:
    crash_points: Counter[str] = Counter()
    counted = [
        unit_result for unit_result in done if unit_result.fault_count or unit_result.unit.fault == NO_FAULT
    ]
    for unit_result in done:
        crash_points.update(unit_result.crash_points)
    for crash_point, times in crash_points.most_common():
        report(f"{crash_point:<36}{times:>8}")
    failing = sum(bool(unit_result.problems) for unit_result in done)
    covered = {(unit_result.unit.flow, unit_result.unit.fault) for unit_result in counted}
    recovering = sum(
        times for crash_point, times in crash_points.items() if crash_point.startswith(RECOVERING)
    )
    report(
        f"units {len(done)} of {len(units())} ({len(done) - len(counted)} in which the fault "
        "never occurred), "
        f"flows with faults {len(covered)} of {len(FLOWS) * len(FAULTS)}, "
        f"distinct triples (flow, crash point, fault) {crash_points.total() - recovering}, "
        f"and {recovering} second kills during recovery, "
        f"units with violations {failing}"
    )
    return 1 if failing else 0


def name_of(unit: Unit) -> str:
    return f"{unit.flow}:{unit.fault}:{unit.seed}"


def replay_kill(name: str, report: Callable[[str], None]) -> int:
    """Replay one kill and print its events. `name` is `flow:fault:seed:point` from a violation message."""
    flow, fault, seed, crash_point = name.split(":", 3)
    unit_result = run_unit(Unit(flow, int(seed), fault), only=crash_point)
    for problem in unit_result.problems:
        report(problem)
    report(f"crash points {sum(unit_result.crash_points.values())}, problems {len(unit_result.problems)}")
    return 1 if unit_result.problems else 0
