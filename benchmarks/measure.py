"""Shared types and timing helpers.

Implementations are compared by running them alternately in one process and taking the median of their rounds.
"""

from __future__ import annotations

import statistics
import sys
import time
from collections.abc import Awaitable, Callable, Sequence
from pathlib import Path

import msgspec

PROGRAMS = Path(sys.executable).parent
"""The directory that contains the executables of this checkout."""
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
    # "s", "ms" and "MB".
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
)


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
