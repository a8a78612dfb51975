"""Measure the results for the Benchmarks page and update it (`make performance`).

Each table is written as soon as it has been measured. Run this on an idle machine.
"""

import argparse
import math
import os
import statistics
import sys
import time
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path

from benchmarks.__main__ import run
from benchmarks.measure import Row, Size, Usage, add_beside_option, machine
from benchmarks.peers.__main__ import BESIDE, FOLDER, NUMBER, measure_copy, measure_unchanged
from benchmarks.peers.install import Peers
from benchmarks.workers import WORKERS
from medmost.bootstrap import tune_gc
from medmost.logging import configure

PAGE = Path(__file__).parent.parent / "docs" / "dev" / "benchmarks.md"
Cell = str | float | None
Table = list[list[Cell]]
"""The header and the rows of a table."""

COPIED = 5_000
LATENCY_MS = 200
OPERATION = "Operation"
ROW_TITLES = {
    "start.help": "`medmost --help`, s",
    "start.status": "`medmost status`, service stopped, s",
    "absorb.fresh": "Store new records, per second",
    "absorb.changed": "Store changed records, per second",
    "absorb.unchanged": "Skip unchanged records, per second",
    "deliver": "Send single-record writes, per second",
    "booking.times": "List a doctor's free slots, s",
    "booking.doctors": "List a clinic's doctors, s",
    "document.gost": "Validate a 1 MB document with two GOST signatures, CPU seconds",
}
MIGRATION = {
    "create.calls": "Create the slots: API calls",
    "create.cpu": "Create the slots: CPU time, s",
    "migrate.cpu": "Migrate the city: CPU time per pair, ms",
    "migrate.storage": "Migrate the city: storage per pair, KB",
}
PATIENTS = {
    "patients.bulk.import.cpu": "Import a link: CPU time, ms",
    "patients.bulk.spread.statements": "New result: SQL statements",
    "patients.bulk.spread.rows": "New result: row writes",
    "patients.bulk.history.rows": "The same for a single patient",
    "patients.link": "Deliver a history after consent, s",
    "patients.erasures.status": "Memory of `status`, MB",
    "patients.erasures.erase": "Memory of `erase`, MB",
}
GROWTH = {
    "idle": "Idle minute",
    "status": "`status`",
    "erase": "Erase a patient",
    "relink": "Relink a patient",
}
DATABASES = {"sqlite": "SQLite", "postgresql": "PostgreSQL"}
PROGRAMS = {
    "medmost": "medmost, one call per record",
    "medmost service": "medmost as a running service, one call per record",
    "medmost equal": "The same with `in_flight = 40`",
    "medmost bulk": "medmost, bulk API (the default)",
    "bare calls": "HTTP calls only",
    "medmost sync": "`medmost sync`",
    "medmost sync, recent": "`medmost sync` right after the copy",
    "medmost audit": "`medmost audit`",
}


def standalone_table(rows: Sequence[Row]) -> Table:
    header: list[Cell] = [OPERATION, "Without medmost", "medmost"]
    return [header, *([ROW_TITLES[row.name], row.ceiling, row.value] for row in rows)]


def median_table(titles: Mapping[str, str], rows: Sequence[Row]) -> Table:
    """Return the median of each measurement over all runs."""
    table: Table = [[OPERATION, "Result"]]
    for name, title in titles.items():
        table.append([title, statistics.median(row.value for row in rows if row.name == name)])
    return table


def growth_table(rows: Sequence[Row]) -> Table:
    table: Table = [
        [
            OPERATION,
            "Database",
            "Small, ms",
            "10 times larger, ms",
            "Ratio",
        ]
    ]
    for row in rows:
        _, database, operation = row.name.split(".")
        ratio = row.value / row.ceiling if row.ceiling else None
        table.append([GROWTH[operation], DATABASES[database], row.ceiling, row.value, ratio])
    return table


def workers_table(rows: Sequence[Row]) -> Table:
    values = {row.name: row.value for row in rows}
    header: list[Cell] = ["Workers", "Slots per second"]
    return [header, *([str(n), values[f"workers.{n}.creates"]] for n in WORKERS)]


def peers_table(results: Mapping[str, Usage]) -> Table:
    table: Table = [["Program", "Elapsed time, s", "CPU time, s", "API calls"]]
    for name, usage in results.items():
        calls = None if usage.calls is None else round(usage.calls)
        table.append([PROGRAMS.get(name, name), usage.seconds, usage.cpu_seconds, calls])
    return table


def _rows(*groups: str) -> list[Row]:
    return [row for group in groups for row in run(group, Size())]


def copy_table(args: argparse.Namespace) -> Table:
    """Measure the copy. Another release's result is printed, but not published."""
    results = measure_copy(Peers(FOLDER), COPIED, args.rounds, latency_ms=LATENCY_MS, beside=args.beside)
    for name, usage in results.items():
        print(f"{name}: {usage.seconds / results['bare calls'].seconds:.2f} times the bare calls")
    return peers_table({name: usage for name, usage in results.items() if name != BESIDE})


TABLES: Mapping[str, Callable[[argparse.Namespace], Table]] = {
    "copy": copy_table,
    "unchanged": lambda _: peers_table(measure_unchanged(Peers(FOLDER), NUMBER)),
    "workers": lambda _: workers_table(_rows("workers")),
    "own": lambda _: standalone_table(_rows("start", "absorb", "deliver", "booking", "document")),
    "migration": lambda args: median_table(MIGRATION, _rows(*("create", "migrate") * args.rounds)),
    "patients": lambda _: median_table(PATIENTS, _rows("patients")),
    "growth": lambda _: growth_table(_rows("growth")),
}
"""The function that measures each table, by the name in the table's markers."""
GROUPS = {"peers": ["copy", "unchanged"]}
REPEATED = ("copy", "migration")
"""The tables whose runs take so long that `--rounds` sets their number."""


def main() -> None:
    parser = argparse.ArgumentParser(prog="make performance", description=__doc__)
    parser.add_argument("--only", nargs="+", choices=[*TABLES, *GROUPS], help="update only these tables")
    parser.add_argument("--minutes", type=float, default=math.inf, help="start no table after this time")
    parser.add_argument("--rounds", type=int, default=1, help=f"the runs for {' and '.join(REPEATED)}")
    add_beside_option(parser)
    args = parser.parse_args()
    configure(json=False)  # as in the commands, because an unconfigured logger is slower
    tune_gc()
    deadline = time.monotonic() + 60 * args.minutes
    for name in (name for choice in args.only or TABLES for name in GROUPS.get(choice, [choice])):
        if time.monotonic() > deadline:
            print(f"skipped {name}: the time limit has passed", file=sys.stderr)
            continue
        table = TABLES[name](args)
        write_table(name, table, caption(args.rounds if name in REPEATED else None))


def caption(runs: int | None = None) -> str:
    """Return the date and the hardware, and optionally the number of runs."""
    host = machine()
    memory = round(os.sysconf("SC_PAGE_SIZE") * os.sysconf("SC_PHYS_PAGES") / 1024**3)
    python = ".".join(map(str, sys.version_info[:3]))
    text = f"{host['date']}, {host['cpu']}, {os.cpu_count()} cores, {memory} GB, Python {python}"
    return text if runs is None else f"{text}; runs: {runs}"


def _format_cell(cell: Cell) -> str:
    if cell is None:
        return "–"
    if isinstance(cell, str):
        return cell
    if isinstance(cell, int) or cell >= 100 or not cell:
        return f"{cell:,.0f}"
    return f"{cell:.{1 if cell >= 10 else 2 if cell >= 0.1 else 3}f}"


def write_table(name: str, table: Table, note: str, page: Path = PAGE) -> None:
    """Replace the table between its markers."""
    header, *rows = ([_format_cell(cell) for cell in row] for row in table)
    lines = [header, ["---", *["--:"] * (len(header) - 1)], *rows]
    markdown = "\n".join(f"| {' | '.join(line)} |" for line in lines)
    start = f"<!-- {name} -->"
    end = f"<!-- /{name} -->"
    before, _, rest = page.read_text(encoding="utf-8").partition(start)
    _, found, after = rest.partition(end)
    if not found:
        raise RuntimeError(f"{page} has no markers for the table {name}")
    page.write_text(f"{before}{start}\n{markdown}\n\n{note}\n{end}{after}", encoding="utf-8")
    print(f"{markdown}\n{note}\n", flush=True)


if __name__ == "__main__":
    main()
