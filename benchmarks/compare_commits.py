"""Comparison of this checkout with another commit.

The benchmarks of both run alternately, so their ratio is reliable even if the absolute results are not. The
other commit gets its own worktree and virtual environment, which are removed afterward.
"""

import math
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

import msgspec
from rich.table import Table

from benchmarks.measure import SMALLER_IS_BETTER, Row

ROOT = Path(__file__).parent.parent
BY_COMMANDS = ("visible", "reread", "create", "migrate", "patients")
"""Rows that need only the executables of a checkout. This checkout's code measures them for both."""
LAUNCH_SCRIPT = """
import gc, runpy
gc.set_threshold(100_000, 10, 20)
runpy.run_module("benchmarks", run_name="__main__", alter_sys=True)
"""
"""Runs the benchmarks with medmost's garbage collection thresholds, which the 0.1.0 benchmarks do not set."""


class RowComparison(msgspec.Struct, frozen=True, kw_only=True):
    """The medians of one row over all rounds, for both checkouts.

    `times` is the improvement factor of this checkout. `ceiling` is the median ceiling, if the row has one.
    """

    name: str
    unit: str
    before: float
    now: float
    times: float
    ceiling: float | None = None


def compare_with_commit(
    commit: str, only: Sequence[str], rounds: int, until: float = math.inf
) -> list[RowComparison]:
    """Measure the rows in `only` for both checkouts, alternating in each round.

    Rows that are missing from either checkout are omitted. After the first round, no round starts if it is
    expected to end after the deadline `until`, a `time.monotonic` value.
    """
    before: dict[str, list[Row]] = {}
    now: dict[str, list[Row]] = {}
    with _worktree(commit) as other_tree:
        for number in range(rounds):
            print(f"round {number + 1} of {rounds}", file=sys.stderr, flush=True)
            started = time.monotonic()
            for name in [*only, *(BY_COMMANDS if "" in only else ())]:
                for tree, rows in ((other_tree, before), (ROOT, now)):
                    for row in _measure(tree, name):
                        rows.setdefault(row.name, []).append(row)
            if 2 * time.monotonic() - started > until:
                break
    return [_compare(before[name], now[name]) for name in now if name in before]


def table(rows: list[RowComparison], commit: str) -> Table:
    result = Table("name", "unit", commit, "current", "improvement factor")
    for row in rows:
        result.add_row(row.name, row.unit, f"{row.before:,.3g}", f"{row.now:,.3g}", f"{row.times:.2f}")
    return result


@contextmanager
def _worktree(commit: str) -> Iterator[Path]:
    with tempfile.TemporaryDirectory(prefix="medmost-beside-") as folder:
        tree = Path(folder) / "tree"
        _run(ROOT, "git", "worktree", "add", "--quiet", "--detach", str(tree), commit)
        try:
            _run(tree, "make", "setup-dev")
            yield tree
        finally:
            _run(ROOT, "git", "worktree", "remove", "--force", str(tree))


def _measure(tree: Path, only: str) -> list[Row]:
    with tempfile.TemporaryDirectory(prefix="medmost-beside-") as folder:
        target = Path(folder) / "rows.json"
        arguments = ["--only", only] if only else []
        if only.partition(".")[0] in BY_COMMANDS:
            arguments += ["--programs", str(tree / ".venv/bin")]
            tree = ROOT
        _run(tree, str(tree / ".venv/bin/python"), "-c", LAUNCH_SCRIPT, *arguments, "--json", str(target))
        return msgspec.json.decode(target.read_bytes(), type=list[Row])


def _compare(before: list[Row], now: list[Row]) -> RowComparison:
    previous, current = (statistics.median(row.value for row in rows) for rows in (before, now))
    dividend, divisor = (previous, current) if now[0].unit in SMALLER_IS_BETTER else (current, previous)
    times = dividend / divisor if divisor else math.inf
    ceilings = [row.ceiling for row in now if row.ceiling is not None]
    return RowComparison(
        name=now[0].name,
        unit=now[0].unit,
        before=previous,
        now=current,
        times=round(times, 3),
        ceiling=statistics.median(ceilings) if ceilings else None,
    )


def _run(folder: Path, *command: str) -> None:
    """Run a command. If it fails, raise `RuntimeError` with the end of its output."""
    result = subprocess.run(command, cwd=folder, capture_output=True, text=True, check=False)
    if result.returncode:
        raise RuntimeError(
            f"{' '.join(command)}: exit {result.returncode}\n{(result.stdout + result.stderr)[-2000:]}"
        )
