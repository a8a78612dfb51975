"""Run the benchmarks and print each result with its ceiling, the best possible result.

Usage: `make bench ARGS="--only NAME --json FILE"`.
"""

import argparse
import sys
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path

import msgspec
from rich.console import Console
from rich.progress import Progress
from rich.table import Table

from benchmarks import compare_commits
from benchmarks.auditing import auditing
from benchmarks.booking import booking
from benchmarks.documents import documents
from benchmarks.encryption import encryption
from benchmarks.end_to_end import end_to_end
from benchmarks.growth import growth
from benchmarks.ingest import ingest
from benchmarks.large_states import large_states
from benchmarks.latency import latency
from benchmarks.mapping import mapping
from benchmarks.measure import PROGRAMS, QUICK, Row, Size, Wanted
from benchmarks.merging import merging
from benchmarks.migrating import migrating
from benchmarks.patients import patients
from benchmarks.postgresql import postgresql
from benchmarks.queueing import queueing
from benchmarks.rereading import rereading
from benchmarks.rotating import rotating
from benchmarks.startup import startup
from benchmarks.workers import workers
from benchmarks.worlds import worlds
from medmost.bootstrap import tune_gc
from medmost.logging import configure

ALIASES = {"mapping.policy.glom": "mapping.policy.emias"}
"""Previous row names that `--only` accepts."""
BENCHES: Mapping[tuple[str, ...], Callable[[Size, Wanted], Iterator[Row]]] = {
    ("mapping",): mapping,
    ("merge",): merging,
    ("cipher",): encryption,
    ("absorb",): ingest,
    ("large",): large_states,
    ("pull", "audit", "deliver"): end_to_end,
    ("visible",): latency,
    ("reread",): rereading,
    ("compare",): auditing,
    ("queue",): queueing,
    ("rotate",): rotating,
    ("booking",): booking,
    ("document",): documents,
    ("postgresql",): postgresql,
    ("workers",): workers,
    ("create", "migrate"): migrating,
    ("patients",): patients,
    ("growth",): growth,
    ("start",): startup,
    ("world",): worlds,
}
"""The benchmarks, keyed by the first component of the row names that they yield."""


def main() -> None:
    """Run the selected benchmarks. Exit with 0 on success and 2 on a usage error."""
    groups = [name for names in BENCHES for name in names]
    parser = argparse.ArgumentParser(prog="make bench", description=__doc__)
    parser.add_argument("--only", metavar="NAME", help=f"a row name, or a group of rows: {', '.join(groups)}")
    parser.add_argument("--json", type=Path, metavar="FILE", help="also write the rows to this file")
    parser.add_argument(
        "--quick", action="store_true", help="smoke test with tiny sizes; the results are meaningless"
    )
    parser.add_argument(
        "--beside", metavar="COMMIT", help="alternate with this commit and compare the medians"
    )
    parser.add_argument(
        "--rounds", type=int, default=5, help="with --beside: the number of measurements of each version"
    )
    parser.add_argument(
        "--programs",
        type=Path,
        default=PROGRAMS,
        metavar="FOLDER",
        help=f"the directory that contains `medmost`, for {', '.join(compare_commits.BY_COMMANDS)}",
    )
    args = parser.parse_args()
    if args.beside:
        comparisons = compare_commits.compare_with_commit(args.beside, [args.only or ""], args.rounds)
        if args.json is not None:
            args.json.write_bytes(msgspec.json.format(msgspec.json.encode(comparisons), indent=1) + b"\n")
        Console().print(compare_commits.table(comparisons, args.beside))
        return
    # Configure logging as the commands do, because an unconfigured logger is slower.
    configure(json=False)
    tune_gc()
    # A smoke test starts a database server or a broker only for a benchmark that was selected by name.
    services = bool(args.only) or not args.quick
    size = msgspec.structs.replace(QUICK if args.quick else Size(), programs=args.programs, services=services)
    rows = run(args.only or "", size)
    if not rows:
        parser.error(f"no results for {args.only}; row names start with {', '.join(groups)}")
    if args.json is not None:
        args.json.write_bytes(msgspec.json.format(msgspec.json.encode(rows), indent=1) + b"\n")
    Console().print(table(rows))


def run(only: str, size: Size) -> list[Row]:
    """Return the row named `only` and the rows under that prefix, or all rows if `only` is empty."""
    only = ALIASES.get(only, only)

    def wanted(name: str) -> bool:
        return not only or name == only or name.startswith(only + ".")

    rows: list[Row] = []
    selected = {
        names: bench for names, bench in BENCHES.items() if not only or only.partition(".")[0] in names
    }
    with Progress(console=Console(file=sys.stderr), transient=True) as progress:
        task = progress.add_task("", total=len(selected))
        for names, bench in selected.items():
            progress.update(task, description=", ".join(names))
            rows += bench(size, wanted)
            progress.advance(task)
    return rows


def table(rows: list[Row]) -> Table:
    result = Table("name", "unit", box=None)
    for heading in ("value", "ceiling", "peer", "ratio"):
        result.add_column(heading, justify="right")
    for row in rows:
        result.add_row(
            row.name,
            row.unit,
            _format_number(row.value),
            _format_number(row.ceiling),
            _format_number(row.peer),
            _format_ratio(row.ratio),
        )
    return result


def _format_number(value: float | None) -> str:
    if value is None:
        return "–"
    return f"{value:,.0f}" if value >= 100 else f"{value:.3g}"


def _format_ratio(ratio: float | None) -> str:
    return "–" if ratio is None else f"{ratio:.2f}"


if __name__ == "__main__":
    main()
