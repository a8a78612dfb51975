"""Check out the base commit, and record scenarios in a source tree."""

import gzip
import os
import shutil
import subprocess
import sys
import time
import zlib
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from pathlib import Path

ROOT = Path.cwd()
BUILD = ROOT / "build/behavior"
RECORDER = Path(__file__).with_name("behavior_recorder.py")
PYTEST_FINISHED = (0, 1)
"""The exit codes of a complete test run. A failed test is part of its trace."""

Traces = dict[str, list[str]]
"""The events of each scenario, by its name."""


class CannotCompare(Exception):
    """The arguments are invalid, or a tree cannot run the scenarios."""


@dataclass(frozen=True)
class Scenarios:
    """The simulation seeds and the test paths to run."""

    seeds: tuple[int, ...] = ()
    tests: tuple[str, ...] = ()
    actions: int = 0

    @property
    def seed_names(self) -> list[str]:
        return [f"seed {seed}" for seed in self.seeds]


def git(*arguments: str) -> str:
    return _run(["git", *arguments], ROOT)


def resolve(revision: str) -> str:
    return git("rev-parse", "--verify", f"{revision}^{{commit}}").strip()


def check_out(commit: str) -> Path:
    """Return a directory with the files of a commit. It is reused by later comparisons."""
    tree = BUILD / commit
    if tree.exists():
        return tree
    partial = BUILD / "partial"
    shutil.rmtree(partial, ignore_errors=True)
    partial.mkdir(parents=True)
    git("archive", "--output", str(partial / "tree.tar"), commit)
    _run(["tar", "-xf", "tree.tar"], partial)
    (partial / "tree.tar").unlink()
    _run([sys.executable, "hatch_build.py"], partial)  # compiles the message catalogs
    official_files = BUILD / "shared"  # tests look for them beside the tree
    if not official_files.is_symlink():
        official_files.symlink_to(ROOT.parent / "shared")
    return partial.rename(tree)


def record_cached(tree: Path, scenarios: Scenarios) -> Traces:
    """Record a tree that never changes. The traces are valid for one day, because they contain the date."""
    key = zlib.crc32(f"{time.strftime('%F')} {scenarios}".encode() + RECORDER.read_bytes())
    cached = tree.with_name(f"{tree.name}-{key}")
    if not cached.exists():
        partial = BUILD / "runs/partial"
        record(tree, partial, scenarios)
        partial.rename(cached)
    return _read_traces(cached)


def record(tree: Path, output: Path, scenarios: Scenarios, measured: Iterable[Path] = ()) -> Traces:
    """Run the scenarios, and write their traces and the executed lines of `measured` files to `output`."""
    output.mkdir(parents=True)
    import_path = (tree / "src", tree / "tests", tree, RECORDER.parent)
    variables = {
        "PYTHONPATH": os.pathsep.join(map(str, import_path)),
        "PYTHONHASHSEED": "0",
        "BEHAVIOR_OUTPUT": str(output),
        "BEHAVIOR_FILES": os.pathsep.join(map(str, measured)),
    }
    if scenarios.seeds:
        arguments = map(str, (scenarios.actions, *scenarios.seeds))
        _run([sys.executable, "-m", RECORDER.stem, *arguments], tree, variables)
    if scenarios.tests:
        command = [sys.executable, "-m", "pytest", "-p", RECORDER.stem, "--tb=line", *scenarios.tests]
        _run(command, tree, variables, PYTEST_FINISHED)
        if not (output / "complete").exists():  # a timeout can end pytest with the exit code of a failed test
            raise CannotCompare(f"pytest ended before its last test in {tree}")
    return _read_traces(output)


def _read_traces(output: Path) -> Traces:
    texts = (gzip.decompress(file.read_bytes()).decode().split("\n") for file in output.glob("*.gz"))
    return dict(sorted((name, events) for name, *events in texts))


def _run(
    command: list[str], directory: Path, variables: dict[str, str] | None = None, codes: Sequence[int] = (0,)
) -> str:
    environ = os.environ | (variables or {})
    result = subprocess.run(command, cwd=directory, env=environ, capture_output=True, text=True, check=False)
    if result.returncode not in codes:
        output = (result.stdout + result.stderr)[-3000:]
        raise CannotCompare(f"`{' '.join(command[:8])}` failed in {directory}:\n{output}")
    return result.stdout
