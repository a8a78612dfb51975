"""Compare the measurements of two sizes with the limits."""

import re
from collections.abc import Iterable, Iterator, Mapping
from fnmatch import fnmatchcase
from typing import NamedTuple

from msgspec import Struct

from benchmarks.scale import limits


class Statement(NamedTuple):
    """The highest costs among the calls of a statement."""

    buffers: int
    text: str = ""
    milliseconds: float = 0.0


class Measurement(Struct):
    """The result of one case on one state.

    Attributes:
        statements: By PostgreSQL's query ID, which is the same in all copies of a database.
        locked: The calls of each statement in the longest transaction under the global lock.
        is_partial: The case was canceled after some batches.
        error: The reason why the case failed to run.
    """

    statements: dict[int, Statement] = {}
    locked: dict[str, int] = {}
    is_partial: bool = False
    error: str = ""


Results = Mapping[str, Measurement]
"""The measurements of one state, by case."""


def failures(small: Results, large: Results, min_buffers: int = limits.MIN_BUFFERS) -> list[str]:
    """Return a description of each case that failed to run, and of each limit that was exceeded."""
    errors = {name: case.error for name, case in (*small.items(), *large.items()) if case.error}
    return [
        *(f"{name}: failed to run: {error}" for name, error in errors.items()),
        *_growth(small, large, min_buffers),
        *_long_locks(large),
        *(
            f"{target.title}: {value:,} in {name}, but the target is {target.limit:,}"
            for target, value, name in target_values(large)
            if value > target.limit
        ),
    ]


def _is_exempt(exemptions: Iterable[limits.Exemption], name: str, text: str) -> bool:
    return any(re.match(each.cases, name) and re.search(each.statements, text) for each in exemptions)


def _growth(small: Results, large: Results, min_buffers: int) -> Iterator[str]:
    """Yield each growing statement once. One that runs only in the large state has grown from nothing."""
    grown: dict[str, list[tuple[int, int, str]]] = {}
    for name, case in large.items():
        for id_, (after, text, _) in case.statements.items():
            before = small[name].statements.get(id_, Statement(0)).buffers
            has_grown = after > max(min_buffers, limits.MAX_GROWTH * before)
            if has_grown and not _is_exempt(limits.MAY_GROW, name, text):
                grown.setdefault(text, []).append((after, before, name))
    for text, cases in grown.items():
        after, before, name = max(cases)
        others = f" and {len(cases) - 1} more" if len(cases) > 1 else ""
        yield f"{name}{others}: buffers grow from {before:,} to {after:,}: {text[:400]}"


def _long_locks(results: Results) -> Iterator[str]:
    for name, case in results.items():
        counted = [
            (calls, text)
            for text, calls in case.locked.items()
            if not _is_exempt(limits.MAY_REPEAT, name, text)
        ]
        if (total := sum(calls for calls, _ in counted)) > limits.MAX_LOCKED_STATEMENTS:
            calls, text = max(counted)
            yield f"{name}: {total:,} statements under the global lock, {calls:,} of them: {text[:200]}"


def target_values(results: Results) -> Iterator[tuple[limits.Target, int, str]]:
    """Yield each target whose cases have run, with its highest value and the name of that case."""
    for target in limits.TARGETS:
        values = [
            (sum(case.locked.values()) if target.counts_statements else most_buffers(case), name)
            for name, case in results.items()
            if fnmatchcase(name, target.cases)
        ]
        if values:
            yield target, *max(values)


def most_buffers(case: Measurement) -> int:
    return max((statement.buffers for statement in case.statements.values()), default=0)


def slowest(results: Results) -> str:
    """Describe the statement that took the most time."""
    calls = [
        (statement.milliseconds, statement.buffers, name, statement.text)
        for name, case in results.items()
        for statement in case.statements.values()
    ]
    if not calls:
        return "none"
    milliseconds, buffers, name, text = max(calls)
    return f"{milliseconds:,.0f} ms and {buffers:,} buffers in {name}: {text[:400]}"
