"""Print the time that each program takes for the same job (`make bench-peers`)."""

from __future__ import annotations

import argparse
import asyncio
import os
import statistics
import sys
import tempfile
from pathlib import Path

import msgspec
from rich.console import Console
from rich.table import Table

from benchmarks.peers import copying, unchanged
from benchmarks.peers.install import Peers

FOLDER = Path(os.environ.get("XDG_CACHE_HOME") or "~/.cache").expanduser() / "medmost-peers"
NUMBER = 1000


class Taken(msgspec.Struct, frozen=True):
    """The median run time of a program. `seconds` is None if it failed; the error is printed to stderr."""

    job: str  # "copy" or "unchanged"
    program: str
    seconds: float | None


def measured(peers: Peers, number: int, rounds: int) -> list[Taken]:
    """Install the programs and measure each of them on both jobs."""
    peers.install()
    return [*_measure_copy(peers, number, rounds), *_measure_unchanged(peers, number, rounds)]


def _measure_copy(peers: Peers, number: int, rounds: int) -> list[Taken]:
    times: dict[str, list[float]] = {name: [] for name in copying.PROGRAMS}
    for round_number in range(rounds):
        _log(f"copying, round {round_number + 1} of {rounds}")
        for name, program in copying.PROGRAMS.items():
            try:
                times[name].append(asyncio.run(copying.seconds(program, peers, number)))
            except RuntimeError as error:
                _log(f"{name}: {error}")
    return [
        Taken("copy", name, statistics.median(samples) if samples else None)
        for name, samples in times.items()
    ]


def _measure_unchanged(peers: Peers, number: int, rounds: int) -> list[Taken]:
    _log("synchronizing without changes")
    times = asyncio.run(unchanged.medmost(peers, number, rounds))
    for name, prepare in (("vdirsyncer", unchanged.vdirsyncer), ("rclone bisync", unchanged.rclone)):
        with tempfile.TemporaryDirectory(prefix="medmost-peers-") as folder:
            times[name] = unchanged.median(prepare(Path(folder), peers, number), rounds)
    return [Taken("unchanged", name, seconds) for name, seconds in times.items()]


def _log(text: str) -> None:
    print(text, file=sys.stderr, flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(prog="make bench-peers", description=__doc__)
    parser.add_argument("--number", type=int, default=NUMBER, help="records; at most 1000 (one EMIAS page)")
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--folder", type=Path, default=FOLDER, help="installation directory for the programs")
    args = parser.parse_args()
    table = Table("job", "program", "seconds")
    for row in measured(Peers(args.folder), args.number, args.rounds):
        table.add_row(row.job, row.program, "failed" if row.seconds is None else f"{row.seconds:.2f}")
    Console().print(table)


if __name__ == "__main__":
    main()
