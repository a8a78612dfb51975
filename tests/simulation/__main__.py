"""Run the engine between two simulated systems (`make simulate`).

--seconds N   run new seeds for N seconds in two processes (default: 60)
--seed N      start at this seed (default: the current time)
--runs N      run N consecutive seeds instead
--silent      use only the clinic that does not announce its changes
--story       replay the seed and print every event
--short       use the shorter plans of test_whole_engine.py
--day         check that 24 idle hours cause no writes, and report the polling intervals
--stepped     the same as without this flag
--kills       kill medmost at every step, commit and request
--progress F  with --kills, store progress in file F and resume from it
--federal N   play N histories on the federal route (REMD and FER); with --story, only the first
--history H   replay a federal history, such as "fhir: consent A, issue r1 A, cancel r1"
--shrink      with either, reduce a failing history to the events that it needs
--without E   with --federal, omit these events (separated by commas)
--mistyped    with --federal, give one card a wrong SNILS, which is later corrected
--planted     inject each known bug and report how quickly it is detected
--only TEXT   with --planted, filter bugs by name; with --kills, replay flow:fault:seed:point
"""

import argparse
import gc
import math
import os
import statistics
import sys
import time
from collections import Counter
from collections.abc import Callable
from concurrent.futures import FIRST_COMPLETED, Future, ProcessPoolExecutor, wait
from dataclasses import replace
from multiprocessing import get_context
from pathlib import Path

from simulation.database import memory_directory
from simulation.faults import REQUIRED_COVERAGE
from simulation.federal import command as federal
from simulation.federal.histories import History, generate
from simulation.runner import (
    Plan,
    RunResult,
    Simulation,
    campaign_plan,
    random_plan,
    run_plan,
    silent_plan,
    simulation_class_for,
)


def report(line: str) -> None:
    sys.stdout.write(line + "\n")
    sys.stdout.flush()


def main() -> int:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--seconds", type=float, default=60.0)
    parser.add_argument("--seed", type=int, default=None)
    parser.add_argument("--story", action="store_true")
    parser.add_argument("--short", action="store_true")
    parser.add_argument("--day", action="store_true")
    parser.add_argument("--silent", action="store_true")
    parser.add_argument("--runs", type=int, default=None)
    parser.add_argument("--stepped", action="store_true")
    parser.add_argument("--kills", action="store_true")
    parser.add_argument("--progress", type=Path, default=Path("kills.jsonl"))
    parser.add_argument("--federal", type=int, default=0)
    parser.add_argument("--history", type=_history)
    parser.add_argument("--shrink", action="store_true")
    parser.add_argument("--without", default="")
    parser.add_argument("--mistyped", action="store_true")
    parser.add_argument("--planted", action="store_true")
    parser.add_argument("--only", default="")
    args = parser.parse_args()
    if os.environ.get("PYTHONHASHSEED") != "0":  # a seed must produce the same trace in every process
        os.environ["PYTHONHASHSEED"] = "0"
        os.execv(sys.executable, [sys.executable, "-m", "simulation", *sys.argv[1:]])  # noqa: S606  # restarts this program
    first_seed = int(time.time()) if args.seed is None else args.seed
    if args.federal or args.history:
        return _run_federal(args, first_seed)
    plan_of = silent_plan if args.silent else random_plan if args.short else campaign_plan
    if args.story:
        return _replay(plan_of(first_seed))
    if args.day:
        return _run_idle_day(first_seed)
    if args.kills:
        from simulation.kills import main as kills
        from simulation.kills import replay_kill

        if args.only:
            return replay_kill(args.only, report)
        return kills(args.progress, args.seconds if args.seconds != 60.0 else 3600.0, report)
    if args.planted:
        return _run_planted(first_seed, args.only)
    return _run_campaign(plan_of, first_seed, math.inf if args.runs else args.seconds, args.runs or math.inf)


def _history(text: str) -> History:
    try:
        return History.parse(text)
    except ValueError as error:
        raise argparse.ArgumentTypeError(str(error)) from error


def _run_federal(args: argparse.Namespace, first_seed: int) -> int:
    histories = {
        seed: generate(seed, without=args.without.split(","), mistypes_snils=args.mistyped)
        for seed in range(first_seed, first_seed + args.federal)
    }
    if args.history or args.story:
        return federal.replay(args.history or histories[first_seed], report, shrinks=args.shrink)
    return federal.run_campaign(histories, report, shrinks=args.shrink)


def _run_plan(plan: Plan) -> RunResult:
    gc.set_threshold(100_000, 50, 1000)  # most objects are needed until the run ends
    with memory_directory() as directory:
        return run_plan(plan, Path(directory))


def _run_campaign(plan_of: Callable[[int], Plan], first_seed: int, seconds: float, max_runs: float) -> int:
    """Run consecutive seeds in two processes, and print each violation with its seed."""
    deadline = time.monotonic() + seconds
    seed = first_seed
    run_count = 0
    failing = []
    synced: Counter[str] = Counter()
    faults: Counter[str] = Counter()
    coverage: Counter[tuple[str, str]] = Counter()
    simulated_seconds = 0.0
    with ProcessPoolExecutor(2, get_context("fork")) as pool:  # no other process can import a `__main__`
        running: set[Future[RunResult]] = set()
        while True:
            while len(running) < 3 and time.monotonic() < deadline and seed - first_seed < max_runs:
                running.add(pool.submit(_run_plan, plan_of(seed)))
                seed += 1
            if not running:
                break
            done, running = wait(running, return_when=FIRST_COMPLETED)
            for future in done:
                result = future.result()
                run_count += 1
                synced += result.synced
                faults += result.faults
                coverage += result.coverage
                simulated_seconds += result.seconds
                if result.problems:
                    failing.append(result.plan.seed)
                    report(f"seed {result.plan.seed}: {'; '.join(result.problems[:3])}")
    report(format_coverage(faults, coverage))
    missing = [
        f"{fault} × {state}"
        for fault, states in REQUIRED_COVERAGE.items()
        for state in states
        if not coverage[fault, state]
    ]
    report(
        f"required fault and state combinations not reached: {len(missing)}"
        f"{': ' + ', '.join(missing) if missing else ''}"
    )
    report(
        f"runs {run_count} (seeds {first_seed}…{seed - 1}), simulated days {simulated_seconds / 86400:.1f}, "
        f"changes synchronized {synced.total()} "
        f"({', '.join(f'{name} {n}' for name, n in synced.most_common())}), "
        f"faults {faults.total()}, runs with violations {len(failing)} {failing or ''}"
    )
    return 1 if failing else 0


def format_coverage(faults: Counter[str], coverage: Counter[tuple[str, str]]) -> str:
    """Format a table of fault counts by the state of the affected records."""
    states = sorted({state for _, state in coverage})
    lines = [f"{'fault':<26}{'times':>8}" + "".join(f"{state[:11]:>12}" for state in states)]
    for fault, times in sorted(faults.items()):
        lines.append(
            f"{fault:<26}{times:>8}" + "".join(f"{coverage[fault, state] or '·':>12}" for state in states)
        )
    return "\n".join(lines)


def _replay(plan: Plan) -> int:
    with memory_directory() as directory:
        simulation = simulation_class_for(plan)(plan, Path(directory))
        simulation.event_log = []
        result = simulation.run()
    for line in simulation.event_log:
        report(line)
    for problem in result.problems:
        report(f"PROBLEM {problem}")
    return 1 if result.problems else 0


def _run_idle_day(first_seed: int) -> int:
    """Run a short workload followed by 24 idle hours."""
    plan = replace(random_plan(first_seed), actions=60, poll_interval=(300.0, 900.0), idle_seconds=86_400.0)
    with memory_directory() as directory:
        simulation = Simulation(plan, Path(directory))
        result = simulation.run()
    gaps = sorted(
        gap
        for system in simulation.systems.values()
        for gap in system.poll_gaps(since=result.seconds - 80_000.0)
    )
    report(
        f"seed {first_seed}: {result.seconds / 3600:.1f} simulated hours, "
        f"problems {result.problems or 'none'}; seconds "
        f"between two polls of a kind: min {gaps[0]:.0f}, median {statistics.median(gaps):.0f}, "
        f"max {gaps[-1]:.0f}"
    )
    return 1 if result.problems else 0


def _run_planted(first_seed: int, only: str) -> int:
    from simulation.planted_runner import ALL_FAULTS, detect

    selected = [fault for fault in ALL_FAULTS if only.replace(" ", "_") in f"{fault.invariant}:_{fault.name}"]
    if not selected:
        report(f"no planted fault matches {only!r}; see tests/simulation/planted.py")
        return 2
    missed = []
    for fault in selected:
        started = time.process_time()
        violation = detect(fault, first_seed, max_seeds=120)
        report(f"{fault.name} ({time.process_time() - started:.1f} s): {violation or 'NOT detected'}")
        if violation is None:
            missed.append(fault.name)
    report(f"planted faults {len(selected)}, missed {missed or 'none'}")
    return 1 if missed else 0


if __name__ == "__main__":
    sys.exit(main())
