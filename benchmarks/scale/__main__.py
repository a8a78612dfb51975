"""Run every operation, page and background job on two sizes of a city, and fail if a statement's cost grows.

The check starts its own PostgreSQL server, of version 15 or newer. See docs/dev/scale.md.
"""

import argparse
import logging
import signal
import sys
import tempfile
from contextlib import nullcontext
from pathlib import Path

import msgspec

from benchmarks.scale import limits, verdict
from benchmarks.scale.server import postgresql
from benchmarks.scale.states import States
from medmost.logging import configure

MIN_PAIRS = 5_000


def _parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="make scale", description=__doc__)
    add = parser.add_argument
    add("--pairs", type=int, nargs=2, default=(200_000, 2_000_000), metavar=("SMALL", "LARGE"))
    add("--only", nargs="+", default=["*"], metavar="PATTERN", help="cases to run, such as 'page /tasks*'")
    add("--states", type=Path, metavar="DIR", help="directory in which to keep the states for later runs")
    add("--min-buffers", type=int, default=limits.MIN_BUFFERS, help="cost up to which growth is ignored")
    add("--json", type=Path, help="file to write all measurements to")
    args = parser.parse_args()
    small, large = args.pairs
    if small < MIN_PAIRS or large <= limits.MAX_GROWTH * small:
        parser.error(f"SMALL must be at least {MIN_PAIRS}, and LARGE over {limits.MAX_GROWTH} times as much")
    return args


def _print_section(title: str, lines: list[str]) -> None:
    if lines:
        print(f"\n{title}:", *lines, sep="\n  ")


def main() -> None:
    args = _parse_arguments()
    configure(json=False, level=logging.ERROR)
    signal.signal(signal.SIGTERM, lambda *_: signal.raise_signal(signal.SIGINT))  # also stop the server
    with (
        nullcontext(args.states)
        if args.states
        else tempfile.TemporaryDirectory(prefix="medmost-scale-") as name
    ):
        folder = Path(name).absolute()
        folder.mkdir(parents=True, exist_ok=True)
        folder.chmod(folder.stat().st_mode | 0o011)  # root runs the server as another user
        with postgresql(folder) as databases:
            states = States(folder, databases, is_kept=bool(args.states))
            small, large = (states.measure(pairs, args.only) for pairs in args.pairs)
    if args.json:
        args.json.write_bytes(msgspec.json.encode({"small": small, "large": large}))
    targets = verdict.target_values(large)
    failures = verdict.failures(small, large, args.min_buffers)
    _print_section("Not run", [f"{name}: {reason}" for name, reason in limits.NOT_RUN.items()])
    _print_section("Allowed to grow", [each.reason for each in limits.MAY_GROW])
    _print_section("Not counted under the global lock", [each.reason for each in limits.MAY_REPEAT])
    _print_section("Targets", [f"{goal.title}: {value:,} of {goal.limit:,}" for goal, value, _ in targets])
    _print_section("Slowest statement", [verdict.slowest(large)])
    _print_section("Failures", failures)
    print(f"\n{len(large)} cases, {len(failures)} failures")
    sys.exit(bool(failures))


if __name__ == "__main__":
    main()
