"""Print the time that each program takes for the same job (`make bench-peers`)."""

import argparse
import asyncio
import os
import sys
import tempfile
from collections.abc import Collection
from pathlib import Path

from rich.console import Console
from rich.table import Table

from benchmarks.measure import PROGRAMS, Usage, add_beside_option
from benchmarks.peers import copying, unchanged
from benchmarks.peers.install import Peers

FOLDER = Path(os.environ.get("XDG_CACHE_HOME") or "~/.cache").expanduser() / "medmost-peers"
NUMBER = 20_000
UNCHANGED_ROUNDS = 3
BESIDE = "medmost (beside)"
Results = dict[str, Usage]


def measure_copy(
    peers: Peers,
    number: int,
    rounds: int,
    names: Collection[str] = copying.PROGRAMS,
    latency_ms: int = 0,
    *,
    beside: Path | None = None,
) -> Results:
    """Return the medians of each program. Every run gets a new simulator.

    `beside` is the directory of another release's executables, which then repeats the default command's run.
    """

    async def copy(name: str, programs: Path) -> Usage:
        settings = copying.SERVICE_SETTINGS.get(name)
        async with copying.copy_env(number, latency_ms, programs, settings) as setup:
            return await copying.measure(copying.PROGRAMS[name], setup, peers)

    peers.install(names)
    runs = {name: (name, PROGRAMS) for name in names}
    if beside:
        runs[BESIDE] = ("medmost", beside)
    samples: dict[str, list[Usage]] = {title: [] for title in runs}
    for _ in range(rounds):
        for title, usages in samples.items():
            usages.append(asyncio.run(copy(*runs[title])))
            _log(f"{title}: {usages[-1]}")
    return {title: Usage.median(usages) for title, usages in samples.items()}


def measure_unchanged(peers: Peers, number: int, rounds: int = UNCHANGED_ROUNDS) -> Results:
    """Return the medians of each program for a synchronization without changes."""

    async def with_medmost() -> Results:
        async with copying.copy_env(number) as setup:
            await copying.measure(copying.medmost_bulk, setup, peers)
            return await unchanged.medmost(setup, rounds)

    peers.install(["unchanged"])
    _log("synchronizing without changes")
    results = asyncio.run(with_medmost())
    for name, prepare in (("vdirsyncer", unchanged.vdirsyncer), ("rclone bisync", unchanged.rclone)):
        with tempfile.TemporaryDirectory(prefix="medmost-peers-") as folder:
            results[name] = unchanged.median(prepare(Path(folder), peers, number), rounds)
    return results


def _log(text: str) -> None:
    print(text, file=sys.stderr, flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(prog="make bench-peers", description=__doc__)
    parser.add_argument("--number", type=int, default=NUMBER, help="the number of records")
    parser.add_argument("--rounds", type=int, default=1, help="the number of copies by each program")
    parser.add_argument(
        "--only", nargs="+", choices=[*copying.PROGRAMS, "unchanged"], help="the comparisons to run"
    )
    parser.add_argument("--latency-ms", type=int, default=0, help="the delay of each response in a copy")
    parser.add_argument("--folder", type=Path, default=FOLDER, help="installation directory for the programs")
    add_beside_option(parser)
    args = parser.parse_args()
    peers = Peers(args.folder)
    selected = args.only or [*copying.PROGRAMS, "unchanged"]
    names = [name for name in selected if name in copying.PROGRAMS]
    jobs = {"copy": measure_copy(peers, args.number, args.rounds, names, args.latency_ms, beside=args.beside)}
    if "unchanged" in selected:
        jobs["unchanged"] = measure_unchanged(peers, args.number)
    table = Table("job", "program", "seconds", "relative to bare calls", "CPU seconds", "API calls")
    for job, results in jobs.items():
        for name, usage in results.items():
            calls = "–" if usage.calls is None else f"{usage.calls:,.0f}"
            bare = results.get("bare calls")
            ratio = f"{usage.seconds / bare.seconds:.2f}" if bare else "–"
            table.add_row(job, name, f"{usage.seconds:.2f}", ratio, f"{usage.cpu_seconds:.2f}", calls)
    Console().print(table)


if __name__ == "__main__":
    main()
