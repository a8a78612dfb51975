"""Shared types and timing helpers.

Implementations are compared by running them alternately in one process and taking the median of their rounds.
"""

import argparse
import os
import re
import resource
import statistics
import sys
import time
from collections.abc import Awaitable, Callable, Sequence
from datetime import date
from pathlib import Path
from typing import Any

import msgspec

PROGRAMS = Path(sys.executable).parent
"""The directory that contains the executables of this checkout."""
SMALLER_IS_BETTER = ("s", "ms", "MB", "KB", "calls", "statements", "rows", "%")
Wanted = Callable[[str], bool]
"""Returns whether a row was requested, so that a benchmark can skip the work for other rows."""


class Row(msgspec.Struct, frozen=True, kw_only=True):
    """One benchmark result.

    `ceiling` is the result if medmost's own code had no cost, and `peer` is the result of an alternative
    implementation. `ratio` is medmost's speed divided by that of the ceiling, or of the peer if there is no
    ceiling. For every unit, a ratio of 1 means that both are equally fast.
    """

    name: str
    value: float
    # Higher is better for "records/s", "PUT/s", "bodies/s", "objects/s" and "turns/s". Lower is better for
    # the units in `SMALLER_IS_BETTER`.
    unit: str
    ceiling: float | None = None
    peer: float | None = None
    ratio: float | None = None


class Size(msgspec.Struct, frozen=True, kw_only=True):
    """The workload sizes of the benchmarks. The `QUICK` sizes are only a smoke test."""

    rounds: int = 5
    records: int = 2_000  # records read, merged or encrypted per round
    policies: int = 100_000  # policies read in pages, for the comparison with the manual mapping
    page: int = 1_000
    state: int = 100_000  # pairs in an existing database
    large: int = 1_000_000  # pairs in a large database
    stand: int = 20_000  # records of one kind in each simulated system
    puts: int = 600  # deliveries per round
    changes: int = 300  # user edits while medmost is running
    starts: int = 3
    people: int = 50_000  # patients in a streamed synthetic data set
    pairs: int = 5_000_000  # pairs compared by an audit
    slots: int = 10_000  # slots that a migration creates
    patients: int = 2_000  # patients in a generated city, with ten records each
    links: int = 5_000  # imported links, and new results
    history: int = 500  # results of a patient who links
    erasures: int = 10_000
    idle_seconds: float = 60
    services: bool = True  # start the database servers and brokers whose URLs are not in the environment
    programs: Path = PROGRAMS  # the directory of `medmost`, for benchmarks that run its commands


QUICK = Size(
    rounds=2,
    records=40,
    policies=400,
    page=40,
    state=120,
    large=4_000,
    stand=120,
    puts=24,
    changes=12,
    starts=1,
    people=20,
    pairs=2_000,
    slots=40,
    patients=20,
    links=20,
    history=10,
    erasures=10,
    idle_seconds=0.3,
)


class Usage(msgspec.Struct):
    """The elapsed time, CPU time and API calls of one run of a program."""

    seconds: float
    cpu_seconds: float
    calls: float | None = None

    @classmethod
    def median(cls, samples: Sequence[Usage]) -> Usage:
        calls = [sample.calls for sample in samples if sample.calls is not None]
        return cls(
            statistics.median(sample.seconds for sample in samples),
            statistics.median(sample.cpu_seconds for sample in samples),
            statistics.median(calls) if calls else None,
        )


class Stopwatch:
    """A timer of elapsed time, and of the CPU time of this process and its finished subprocesses."""

    def __init__(self) -> None:
        self._started_at = time.perf_counter()
        self._cpu_seconds = _cpu_seconds()

    def usage(self) -> Usage:
        return Usage(time.perf_counter() - self._started_at, _cpu_seconds() - self._cpu_seconds)


def _cpu_seconds() -> float:
    children = resource.getrusage(resource.RUSAGE_CHILDREN)
    return time.process_time() + children.ru_utime + children.ru_stime


def rates(name: str, unit: str, count: int, seconds: float, ceiling_seconds: float | None) -> Row:
    """Return a throughput row, given the seconds that medmost and the ceiling took for `count` items."""
    value = count / seconds
    ceiling_rate = None if ceiling_seconds is None else count / ceiling_seconds
    return Row(
        name=name,
        value=round(value, 1),
        unit=unit,
        ceiling=None if ceiling_rate is None else round(ceiling_rate, 1),
        ratio=None if ceiling_rate is None else round(value / ceiling_rate, 3),
    )


def in_turns(rounds: int, *functions: Callable[[], object], warm: bool = True) -> list[float]:
    """Run the functions alternately and return the median seconds of each.

    If `warm` is true, an unmeasured warm-up round runs first.
    """
    times: list[list[float]] = [[] for _ in functions]
    for round_number in range(-warm, rounds):
        for function, samples in zip(functions, times, strict=True):
            started = time.perf_counter()
            function()
            if round_number >= 0:
                samples.append(time.perf_counter() - started)
    return [statistics.median(samples) for samples in times]


async def in_turns_async(
    rounds: int, functions: Sequence[Callable[[], Awaitable[float | None]]]
) -> list[float]:
    """Run the coroutine functions alternately after a warm-up round and return the median seconds of each.

    A function can exclude its setup from the measurement by timing itself and returning the seconds.
    """
    times: list[list[float]] = [[] for _ in functions]
    for round_number in range(rounds + 1):
        for function, samples in zip(functions, times, strict=True):
            started = time.perf_counter()
            reported_seconds = await function()
            if round_number:
                samples.append(
                    time.perf_counter() - started if reported_seconds is None else reported_seconds
                )
    return [statistics.median(samples) for samples in times]


def machine() -> dict[str, Any]:
    """Return the date, the processor and the load average, which the manual prints with the results."""
    model = re.search(r"model name\s*: (.+)", Path("/proc/cpuinfo").read_text())
    return {
        "date": date.today().isoformat(),  # noqa: DTZ011  # the local date is intended
        "cpu": model[1].strip() if model else "CPU",
        "load": round(os.getloadavg()[0], 1),
    }


def add_beside_option(parser: argparse.ArgumentParser) -> None:
    """Add `--beside`, the directory with another release's executables."""

    def programs(text: str) -> Path:
        if not Path(text, "medmost").exists():
            raise argparse.ArgumentTypeError(f"{text} contains no medmost executable")
        return Path(text).absolute()

    parser.add_argument("--beside", type=programs, metavar="DIR", help="also measure the medmost in DIR")
