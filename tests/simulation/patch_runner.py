"""Run seeds against a patched copy of medmost, in a subprocess for each mistake.

The subprocess is `python -m simulation.patch_runner COLLECTION FIRST SKIP MAX FAULTS`. It imports medmost
from PYTHONPATH and prints the first failing seed, the CPU time and the violation. A mistake counts as
detected only if the unmodified source passes the same run.
"""

from __future__ import annotations

import gc
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from functools import cache
from pathlib import Path
from threading import Lock
from typing import TYPE_CHECKING

import msgspec

if TYPE_CHECKING:
    from simulation.patches import Mistake
    from simulation.runner import Plan

COMMON_FAULTS = (
    "both edit one field",
    "deleted while edited",
    "entered twice",
    "moved",
    "unlinked",
    "response lost",
    "committed late",
    "killed at a commit",
    "wrong patient's record",
    "slot taken",
    "key changed",
    "typo corrected",
    "webhook late",
    "webhook lost",
    "edited after create",
    "slow",
)
"""Faults that are forced in every run, because most mistakes are visible only under one of them."""
LARGE_RUN_FAULTS = ("mass deletion", "paused by an operator")
"""Faults that need many records or a long run."""
RULES = ("accepts later", "doubles", "many pages")
SHARED_NUMBER = "shared policy number"
"""With this fault, a record exists at startup but is not yet listed, so the initial records cannot be aged.
"""
EARLY_KILL = "killed early"
"""A pseudo-fault that kills medmost once during its initial read."""
SEPARATOR = "|"
"""The separator of fault names on the command line."""
MAX_SEED_CPU_SECONDS = 180.0
"""A mistake can make one run extremely slow. Such a seed is skipped, and does not count as a detection."""
RUN_LOCK = Lock()
"""Serializes runs in this process, because the webhook clock and the logging configuration are global."""
EMPTY_DATABASE = "empty.sqlite"
TESTS = Path(__file__).parents[1]
SOURCE = TESTS.parent / "src" / "medmost"


class Detection(msgspec.Struct):
    """The result of searching for a mistake. `seed` is None if the mistake was not detected."""

    seed: int | None
    seconds: float
    problem: str = ""
    skipped: bool = False  # the seed exceeded `MAX_SEED_CPU_SECONDS`


def detect(mistake: Mistake, first_seed: int, max_seeds: int, timeout: float = 1800.0) -> Detection:
    """Apply a mistake to a copy of the source and run up to `max_seeds` seeds.

    Raises ValueError if the patch does not apply.
    """
    from simulation.patches import apply
    from support.memory.app import empty_database

    with tempfile.TemporaryDirectory(prefix="medmost-planted-") as directory:
        package = Path(directory) / "medmost"
        # The copy includes the bytecode, so only the patched file is compiled again.
        shutil.copytree(SOURCE, package, symlinks=True)
        apply(mistake, package)
        with RUN_LOCK:  # Alembic has global state
            (Path(directory) / EMPTY_DATABASE).write_bytes(empty_database())
        skip, seconds = 0, 0.0
        while True:
            detection = _search(Path(directory), mistake, first_seed, skip, max_seeds, timeout)
            seconds = detection.seconds = round(seconds + detection.seconds, 1)
            if detection.seed is None:
                return detection
            skip = detection.seed - first_seed + 1
            if not detection.skipped and _passes_unpatched(
                plans(mistake.kinds or "-", first_seed, mistake.forced_faults)[skip - 1],
                mistake.forced_faults,
            ):
                return detection


@cache
def _passes_unpatched(plan: Plan, extra_faults: tuple[str, ...]) -> bool:
    """Return whether the unmodified source, which this process has imported, passes the plan."""
    from simulation.stepped_scenarios import memory_directory

    with RUN_LOCK, memory_directory() as directory:
        return not _problems(plan, extra_faults, Path(directory))


def _problems(plan: Plan, extra_faults: tuple[str, ...], directory: Path) -> list[str]:
    from simulation.runner import run_plan

    kill_at = (
        {"before a commit": 17 + plan.seed % 32}
        if EARLY_KILL in extra_faults and not plan.fault_free
        else None
    )
    return run_plan(plan, directory, kill_at, stop_when=bool).problems


def _search(
    package_root: Path, mistake: Mistake, first_seed: int, skip: int, max_seeds: int, timeout: float
) -> Detection:
    """Run the mistake's plans from `skip` to `max_seeds` in a subprocess that imports the patched copy."""
    from simulation.medmost_process import MIGRATED_DATABASE

    command = [
        sys.executable,
        "-m",
        "simulation.patch_runner",
        mistake.kinds or "-",
        str(first_seed),
        str(skip),
        str(max_seeds),
        SEPARATOR.join(mistake.forced_faults),
    ]
    environment = os.environ | {"PYTHONPATH": f"{package_root}:{TESTS}", "PYTHONHASHSEED": "0"}
    environment[MIGRATED_DATABASE] = str(package_root / EMPTY_DATABASE)
    try:
        completed = subprocess.run(
            command, env=environment, capture_output=True, text=True, timeout=timeout, check=False
        )
    except subprocess.TimeoutExpired:
        return Detection(None, timeout, "timed out")
    # A crash is not a violated invariant, so it does not count as a detection.
    if completed.returncode != 0:
        return Detection(None, 0.0, f"the subprocess failed: {completed.stderr[-1000:]}")
    return msgspec.json.decode(completed.stdout.splitlines()[-1], type=Detection)


def plans(collection: str, first_seed: int, extra_faults: tuple[str, ...] = ()) -> list[Plan]:
    """Return short, dense plans for the collection that a mistake affects."""
    from simulation.runner import MASS_DELETION_PLAN, campaign_plan, random_plan

    mix = ("policies",) if collection == "-" else ("policies", collection)
    mixes = {"-": (("policies",), ("policies", "visits"), ("policies", "results", "organizations"))}.get(
        collection, (mix,)
    )
    forced_rules = tuple(name for name in extra_faults if name in RULES)
    initial_age = 0.0 if SHARED_NUMBER in extra_faults else 900.0
    forced_faults = (*COMMON_FAULTS, *(name for name in extra_faults if name not in (*RULES, EARLY_KILL)))
    if set(LARGE_RUN_FAULTS) & set(extra_faults):
        return [
            replace(campaign_plan(first_seed + n), **MASS_DELETION_PLAN | {"forced_faults": extra_faults})
            for n in range(1000)
        ]
    result = []
    for n in range(1000):
        fault_free = n % 3 == 2  # unnecessary conflicts can be detected only if no response is lost
        # Rotate through the most difficult system behaviors.
        rules = forced_rules or {1: ("doubles",), 3: ("accepts later",)}.get(n % 4, ())
        pause = 4 * ("long shutdown",) if n % 4 == 2 else ()
        plan = replace(
            random_plan(first_seed + n),
            actions=120,
            actions_per_second=4.0,
            patients=5,
            collections=mixes[n % len(mixes)],
            poll_interval=(20.0, 60.0),
            idle_seconds=130.0,
            fault_level=1.0,
            fault_free=fault_free,
            initial_age=initial_age,
            in_sync_share=0.5 * fault_free,
            forced_faults=() if fault_free else forced_faults + pause,
            rules=rules,
        )
        result.append(plan)
    return result


def _limit_cpu_time(seed: int, directory: Path) -> None:
    """Report the seed as skipped and end the process if the next run takes too long."""

    def skip_seed(*_: object) -> None:
        result = Detection(seed, round(time.process_time(), 1), skipped=True)
        print("\n" + msgspec.json.encode(result).decode(), flush=True)  # noqa: T201  # read by `_search`
        shutil.rmtree(directory, ignore_errors=True)
        os._exit(0)  # medmost would contain an exception

    signal.signal(signal.SIGPROF, skip_seed)
    signal.setitimer(signal.ITIMER_PROF, MAX_SEED_CPU_SECONDS)


def main() -> None:
    gc.set_threshold(100_000, 50, 1000)  # before the imports, which allocate many objects
    from simulation.stepped_scenarios import memory_directory

    collection, first_seed, skip, max_seeds = sys.argv[1], *map(int, sys.argv[2:5])
    extra_faults = tuple(filter(None, sys.argv[5].split(SEPARATOR)))
    started = time.process_time()
    result = Detection(None, 0.0)
    with memory_directory() as directory:
        for plan in plans(collection, first_seed, extra_faults)[skip:max_seeds]:
            _limit_cpu_time(plan.seed, Path(directory))
            if problems := _problems(plan, extra_faults, Path(directory)):
                result = Detection(plan.seed, 0.0, problems[0][:200])
                break
    signal.setitimer(signal.ITIMER_PROF, 0)
    result.seconds = round(time.process_time() - started, 1)
    sys.stdout.write("\n" + msgspec.json.encode(result).decode() + "\n")


def run_mistakes(
    mistakes: tuple[Mistake, ...], first_seed: int, max_seeds: int, report: object
) -> list[tuple[Mistake, Detection]]:
    """Test the mistakes two at a time, and report each result as it arrives."""

    def run_mistake(mistake: Mistake) -> tuple[Mistake, Detection]:
        detection = detect(mistake, first_seed, max_seeds)
        summary = (
            f"seed {detection.seed} after {detection.seconds} s: {detection.problem}"
            if detection.seed is not None
            else f"NOT caught {detection.problem}"
        )
        report(f"{mistake.area}: {mistake.name}: {summary}")  # type: ignore[operator]  # takes one line
        return mistake, detection

    with ThreadPoolExecutor(2) as pool:
        return list(pool.map(run_mistake, mistakes))


if __name__ == "__main__":
    main()
