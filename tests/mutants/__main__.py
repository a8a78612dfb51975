"""Mutation testing of the domain logic and the branches of the sync engine (`make mutants`).

Every mutant must make a test fail. The command reports those that survive.

    MODULE…      merge, pairing, decisions, identity, guard or history: all mutations (the default)
                 way: the branches of the sync engine; a key of SYNC_MODULES selects one module
    --jobs N     number of parallel processes (default: one per core)
    --seconds S  CPU time budget for the tests of one branch (default: 10). Only tests in which
                 the condition had the relevant value are run, and fast tests are preferred
    --sample N   test only N mutants per module, always the same for a given N; noted in the summary
    --only NAME… test only the mutants of these functions; noted in the summary
    --survivors  print all survivors in the format of survivors.toml, so that reasons can be added

The exit code is 1 if a survivor is not explained in survivors.toml, an explained mutant no longer survives,
or a module scores below 90%.
"""

from __future__ import annotations

import argparse
import ast
import gc
import os
import random
import resource
import shutil
import signal
import sys
import tempfile
import time
import tomllib
from collections import Counter, defaultdict
from collections.abc import Iterable, Sequence
from functools import partial
from importlib import import_module
from pathlib import Path
from types import FunctionType, ModuleType
from typing import Any, NamedTuple

import pytest
from _pytest.runner import runtestprotocol
from hypothesis import HealthCheck, Phase, settings

from mutants.mutate import PROBE, Mutant, mutants, probed
from support.paths import find_test_file

TESTS = Path(__file__).parents[1]
SOURCES = TESTS.parent / "src" / "medmost"
SURVIVORS_FILE = Path(__file__).with_name("survivors.toml")
MIN_SCORE, CPU_LIMIT_SECONDS = 0.90, 30  # fraction killed; CPU seconds until a mutant counts as hanging
ORACLE_TESTS = [
    f"unit/domain/test_merge_oracle.py::{name}"
    for name in (
        "test_pair_is_closed_once_no_write_is_unconfirmed",
        "test_blocked_pairs_are_not_merged",
        "test_sampled_three_fields_match_oracle",
        "test_record_on_one_side_matches_oracle",
    )
]
RESTORE_TESTS = "unit/domain/test_restore_rules.py"
TESTS_BY_MODULE = {
    "merge": ["unit/domain/test_merge.py", RESTORE_TESTS, *ORACLE_TESTS, "unit/domain/test_merge_laws.py"],
    "pairing": [RESTORE_TESTS, "unit/domain/test_unconfirmed_writes.py", "unit/domain/test_pairing.py"],
    "decisions": [
        "unit/features/conflicts/test_undo_snapshots.py",
        RESTORE_TESTS,
        "unit/domain/test_unconfirmed_writes.py",
        "unit/domain/test_pairing.py",
    ],
    "identity": ["unit/domain/test_consent_rules.py", "unit/domain/test_identity.py"],
    "guard": ["unit/domain/test_safety_stops.py"],
    "history": ["unit/domain/test_history.py", "unit/domain/test_merge.py", ORACLE_TESTS[2]],
}
SYNC_MODULES = {
    "ingest": "sync/inbound/ingest",
    "find_pair": "sync/inbound/find_pair",
    "claim": "sync/outbound/claim",
    "deliver": "sync/outbound/deliver",
    "send": "sync/outbound/send",
    "results": "sync/outbound/results",
    "waits": "sync/pairs/waits",
    "slot_waits": "sync/pairs/slot_waits",
    "link_extension": "sync/inbound/link_extension",
    "quarantine": "sync/inbound/quarantine",
    "reassignment": "sync/inbound/reassignment",
    "replan": "sync/pairs/replan",
    "reassignment_rules": "domain/reassignment",
    "held_fields": "sync/guards/held_fields",
    "patient_guard": "sync/guards/patient",
}
"""The sync engine's modules. Only their branches are mutated, and only tests that can detect a mutant run."""
PATHS = {**SYNC_MODULES, "guard": "domain/brakes"}
SYNC_TESTS = [
    *(
        find_test_file(name)
        for name in (
            "finding_pairs",
            "ingesting",
            "claiming",
            "applying_results",
            "exchange_rules",
            "request_in_progress",
            "rejection_meanings",
            "slot_waits",
            "slot_availability",
            "receive",
            "deliverer",
            "deferred_orders",
            "backlog",
            "competing_writers",
            "reassigned_pairs",
            "reassigning",
            "quarantine",
            "held_patients",
            "brakes",
            "local_clock",
            "send_slots",
            "created_records",
        )
    ),
    *(
        find_test_file(name, "e2e")
        for name in ("rescheduling", "new_policy", "booked_slots", "outdated_rejections")
    ),
]
STEPWISE_TESTS = [
    find_test_file(name)
    for name in ("applying_results", "claiming", "ingesting", "finding_pairs", "exchange_rules")
]
"""Fast tests that synchronize one record step by step, using a real database."""
DEDICATED_TESTS = {
    **dict.fromkeys(("results", "claim", "ingest", "find_pair"), STEPWISE_TESTS),
    "send": ["unit/sync/outbound/test_sending.py"],
    "held_fields": ["unit/sync/guards/test_held_fields.py"],
    "reassignment": ["unit/sync/inbound/test_corrected_records.py"],
    "reassignment_rules": ["unit/sync/inbound/test_reassigned_pairs.py"],
    "replan": ["unit/sync/pairs/test_replanning.py"],
    "waits": ["unit/sync/pairs/test_waits.py"],
    "slot_waits": ["unit/sync/pairs/test_slot_availability.py"],
    "link_extension": ["unit/sync/inbound/test_link_extension.py"],
    "deliver": ["unit/sync/outbound/test_delivering.py", "unit/sync/outbound/test_deliverer.py"],
    "patient_guard": ["unit/sync/guards/test_patient_guard.py", "unit/sync/guards/test_held_patients.py"],
    "quarantine": ["unit/sync/guards/test_held_patients.py"],
}
"""Sync modules whose own tests must cover every branch, except those of `FEATURE_TESTS`."""
FEATURE_TESTS = {
    "ingest": (
        "restored_systems",
        "isolation",
        "horizon",
        "unchanged_records",
        "rollback",
        "overwritten_policies",
    ),
    "find_pair": ("restored_systems", "swaps", "rollback"),
    "claim": ("create_search", "isolation", "swaps", "link_review", "reused_numbers", "rollback"),
    "deliver": ("isolation",),
    "send": ("create_search",),
    "results": ("restored_systems", "isolation", "swaps"),
    "slot_waits": ("swaps",),
    "link_extension": ("link_review", "reused_numbers"),
    "patient_guard": ("link_review", "reused_numbers", "overwritten_policies"),
}
"""Additional tests for features that have branches in several modules."""
TESTS_BY_MODULE |= {
    module: [*DEDICATED_TESTS.get(module, SYNC_TESTS), *map(find_test_file, FEATURE_TESTS.get(module, ()))]
    for module in SYNC_MODULES
}
OWN_TESTS = {
    "ingest": "ingesting",
    "find_pair": "finding_pairs",
    "claim": "claiming",
    "results": "applying_results",
    "slot_waits": "slot_availability",
    "link_extension": "link_extension",
    "patient_guard": "held_patients",
    "quarantine": "held_patients",
}
"""The test file written for each sync module. Its tests run first."""


def path_of(module: str) -> Path:
    return SOURCES / f"{PATHS.get(module, f'domain/{module}')}.py"


def module_of(module: str) -> ModuleType:
    return import_module("medmost." + PATHS.get(module, f"domain/{module}").replace("/", "."))


class Result(NamedTuple):
    module: str
    mutant: Mutant
    killed: bool


class ChildProcess(NamedTuple):
    """A forked process that runs the tests for one mutant."""

    pid: int
    module: str
    mutant: Mutant
    pipe: int  # a pipe that receives the index of the failing test
    directory: Path  # the temporary directory of its tests


def write_line(line: str) -> None:
    sys.stdout.write(line + "\n")
    sys.stdout.flush()


# ---------------------------------------------------------------- one mutant
class MutationRunner:
    """A pytest plugin that collects the tests once and runs them for each mutant in a forked process.

    Tests that killed another mutant of the same function run first, because they kill most mutants.
    """

    def __init__(
        self, modules: Sequence[str], jobs: int, sample: int, seconds: float, only: Sequence[str] = ()
    ) -> None:
        self.modules, self.jobs, self.sample, self.seconds, self.only = modules, jobs, sample, seconds, only
        self.all_mutants: list[tuple[str, Mutant]] = []  # includes mutants outside the sample
        self.results: list[Result] = []
        self.failed_modules: list[str] = []  # modules whose tests fail without a mutant
        # For each mutated function, the number of kills by test index.
        self.kills: dict[str, Counter[int]] = defaultdict(Counter)

    def pytest_runtestloop(self, session: pytest.Session) -> bool:
        """Replace pytest's test loop. No mutant is tested if the tests fail on the unmodified code."""
        items = {module: _items(session, TESTS_BY_MODULE[module]) for module in self.modules}
        sync_tests = dict.fromkeys(
            name for module in self.modules if module in SYNC_MODULES for name in TESTS_BY_MODULE[module]
        )
        items |= {module: _items(session, sync_tests) for module in self.modules if module in SYNC_MODULES}
        coverage = ConditionCoverage([module for module in self.modules if module in SYNC_MODULES])
        coverage.measure(items[coverage.modules[0]] if coverage.modules else [])
        self.failed_modules = [
            *coverage.failed,
            *(
                module
                for module in self.modules
                if module not in SYNC_MODULES and not _passes_unmutated(items[module])
            ),
        ]
        pending = [job for module in self.modules for job in self._select_mutants(module)]
        gc.freeze()  # a collection in a forked process would copy every page of memory
        running: dict[int, ChildProcess] = {}
        for module, mutant in [] if self.failed_modules else pending:
            kills = self.kills[f"{module} {mutant.definition}"]
            if module in SYNC_MODULES:
                order = coverage.candidate_tests(module, mutant, kills, self.seconds)
                if not order:
                    self._record_result(module, mutant, killed=False, reason="no test takes the other branch")
                    continue
            else:
                order = sorted(range(len(items[module])), key=lambda test: -kills[test])
            cpu_limit_seconds = CPU_LIMIT_SECONDS if module not in SYNC_MODULES else int(2 * self.seconds) + 4
            child_process = _start(session, items[module], order, module, mutant, cpu_limit_seconds)
            running[child_process.pid] = child_process
            if len(running) >= self.jobs:
                self._reap_one(running)
        while running:
            self._reap_one(running)
        return True

    def _select_mutants(self, module: str) -> list[tuple[str, Mutant]]:
        """Return all mutants of a module, or those that `--only` and `--sample` select."""
        candidates = [
            (module, mutant)
            for mutant in mutants(path_of(module).read_text("utf-8"), branches=module in SYNC_MODULES)
        ]
        self.all_mutants += candidates
        if self.only:
            candidates = [(module, mutant) for _, mutant in candidates if mutant.definition in self.only]
        if not self.sample or len(candidates) <= self.sample:
            return candidates
        return random.Random(f"{module} {self.sample}").sample(candidates, self.sample)  # reproducible

    def _reap_one(self, running: dict[int, ChildProcess]) -> None:
        """Wait for a child process to exit and store its result. Any failure means that the mutant was
        killed.
        """
        child, status = os.wait()
        _, module, mutant, pipe, directory = running.pop(child)
        shutil.rmtree(directory, ignore_errors=True)
        with os.fdopen(pipe) as file:
            self.kills[f"{module} {mutant.definition}"].update(map(int, file.read().split()))
        self._record_result(module, mutant, killed=status != 0, reason="survived")

    def _record_result(self, module: str, mutant: Mutant, *, killed: bool, reason: str) -> None:
        self.results.append(Result(module, mutant, killed))
        if not killed:
            sys.stderr.write(f"{reason}: {module}:{mutant.line} {mutant.definition}: {mutant.description}\n")
        if len(self.results) % 50 == 0:
            sys.stderr.write(f"{len(self.results)} tested, current module: {module}\n")


class ConditionCoverage:
    """Records the values of each condition in each test, and the duration of the tests.

    A test can detect that a condition was replaced with a constant only if the condition had the opposite
    value in that test.
    """

    def __init__(self, modules: Sequence[str]) -> None:
        self.modules = modules
        self.seconds: list[float] = []
        self.files: list[str] = []
        self.tests: dict[tuple[str, str, bool], set[int]] = defaultdict(set)
        self.rarity: dict[tuple[str, str, int], int] = {}
        """For each function and test, the number of tests that share the rarest outcome it reaches there."""
        self.failed: list[str] = []

    def measure(self, items: Sequence[pytest.Item]) -> None:
        """Run each test once without a mutant."""
        for module in self.modules:
            setattr(module_of(module), PROBE, partial(self._record_value, module))
            self._install_all(module, probes=True)
        for item in items:
            self.seconds.append(0.0)
            self.files.append(item.path.stem.removeprefix("test_"))
            started = time.process_time()
            reports = runtestprotocol(item, nextitem=None, log=False)
            self.seconds[-1] = time.process_time() - started
            self.failed += [item.nodeid for report in reports if report.failed]
        for module in self.modules:
            self._install_all(module, probes=False)
        for (module, condition, _), tests in self.tests.items():
            for test in tests:
                key = module, condition.partition(" ")[0], test
                self.rarity[key] = min(len(tests), self.rarity.get(key, len(tests)))

    def candidate_tests(self, module: str, mutant: Mutant, kills: Counter[int], seconds: float) -> list[int]:
        """Return the tests that can detect a mutant, up to a budget of `seconds`.

        Tests written for the module come first. Ties are broken by kills of other mutants in the function,
        then by the rarity of the branches that a test reaches there, and then by speed.
        """
        outcomes = (True, False) if mutant.outcome is None else (mutant.outcome,)
        candidates = set().union(*(self.tests[module, mutant.condition, outcome] for outcome in outcomes))
        selected, total_seconds = [], 0.0

        def priority(test: int) -> tuple[bool, int, int, float]:
            is_other_file = self.files[test] != OWN_TESTS.get(module)
            return (
                is_other_file,
                -kills[test],
                self.rarity[module, mutant.definition, test],
                self.seconds[test],
            )

        # Ignore the tests of other modules, so that the result does not depend on which modules are run.
        files = {Path(name).stem.removeprefix("test_") for name in TESTS_BY_MODULE[module]}
        for test in sorted((test for test in candidates if self.files[test] in files), key=priority):
            if total_seconds < seconds:
                selected.append(test)
                total_seconds += self.seconds[test]
        return selected

    def _record_value(self, module: str, condition: str, value: Any) -> Any:
        self.tests[module, condition, bool(value)].add(len(self.seconds) - 1)
        return value

    def _install_all(self, module: str, *, probes: bool) -> None:
        for definition, tree in probed(path_of(module).read_text("utf-8"), probes=probes):
            install(module_of(module), definition, tree)


def _passes_unmutated(items: Sequence[pytest.Item]) -> bool:
    """Return whether the tests pass without a mutant.

    They run in this process, so that the forked processes inherit their imports and caches.
    """
    reports = [report for item in items for report in runtestprotocol(item, nextitem=None, log=False)]
    return bool(reports) and not any(report.failed for report in reports)


class ExitOnFailure:
    """A pytest plugin that ends a forked process at its first failure, before the slow report is built."""

    pipe: int | None = None  # receives the index of the failing test; None in the main process
    test = 0

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_makereport(self, call: pytest.CallInfo[None]) -> None:
        failed = call.excinfo is not None and not call.excinfo.errisinstance(pytest.skip.Exception)
        if failed and self.pipe is not None:
            os.write(self.pipe, str(self.test).encode())
            os._exit(1)


EXIT_ON_FAILURE = ExitOnFailure()


def _items(session: pytest.Session, names: Iterable[str]) -> list[pytest.Item]:
    """Return the tests for these files or test IDs in the given order, which lists fast tests first."""
    items = []
    for name in names:
        file, _, test = name.partition("::")
        items += [
            item for item in session.items if item.path == TESTS / file and (not test or item.name == test)
        ]
    return items


def _start(
    session: pytest.Session,
    items: Sequence[pytest.Item],
    order: Sequence[int],
    module: str,
    mutant: Mutant,
    cpu_limit_seconds: int = CPU_LIMIT_SECONDS,
) -> ChildProcess:
    """Fork a process that exits with 0 if no test detects the mutant."""
    read_fd, write_fd = os.pipe()
    directory = Path(tempfile.mkdtemp(prefix="mutant-"))
    child = os.fork()
    if child:
        os.close(write_fd)
        return ChildProcess(child, module, mutant, read_fd, directory)
    session.config._tmp_path_factory._basetemp = directory  # type: ignore[attr-defined]  # a separate `tmp_path`
    signal.alarm(20 * cpu_limit_seconds)  # a mutant may make a test wait forever
    resource.setrlimit(
        resource.RLIMIT_CPU, (cpu_limit_seconds, cpu_limit_seconds)
    )  # a mutant may loop forever
    os.dup2(os.open(os.devnull, os.O_WRONLY), 1)
    os.dup2(1, 2)
    try:
        install(module_of(module), mutant.definition, mutant.tree)
        EXIT_ON_FAILURE.pipe = write_fd
        for number in order:
            EXIT_ON_FAILURE.test = number
            runtestprotocol(items[number], nextitem=None, log=False)
    except BaseException:  # a mutant that cannot be installed counts as killed
        os._exit(1)
    os._exit(0 if items else 2)


def install(module: ModuleType, definition: str, tree: ast.Module) -> None:
    """Install mutated code so that it also affects modules that have already imported the original."""
    namespace = {**vars(module)}
    exec(compile(tree, str(module.__file__), "exec"), namespace)  # noqa: S102  # mutated medmost source
    name, _, method = definition.partition(".")
    previous, updated = getattr(module, name), namespace[name]
    if method:
        previous, updated = vars(previous)[method], vars(updated)[method]
    previous, updated = (
        member.fget if isinstance(member, property) else member for member in (previous, updated)
    )
    if isinstance(previous, FunctionType):
        previous.__code__, previous.__defaults__, previous.__kwdefaults__ = (
            updated.__code__,
            updated.__defaults__,
            updated.__kwdefaults__,
        )
        return
    for importer in [loaded for key, loaded in sys.modules.items() if key.startswith(("medmost.", "unit."))]:
        for alias, value in list(vars(importer).items()):
            if value is previous:
                setattr(importer, alias, updated)
    for member in vars(module).values():  # update default arguments too
        if isinstance(member, FunctionType) and member.__defaults__:
            member.__defaults__ = tuple(
                updated if value is previous else value for value in member.__defaults__
            )


# ---------------------------------------------------------------- all mutants
def load_survivors() -> dict[tuple[str, str, str], str]:
    """Parse survivors.toml and return the reason for each (module, definition, description)."""
    document = tomllib.loads(SURVIVORS_FILE.read_text(encoding="utf-8")) if SURVIVORS_FILE.exists() else {}
    return {
        (entry["module"], entry["where"], entry["what"]): entry["why"]
        for entry in document.get("survivor", [])
    }


def main() -> int:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("modules", nargs="*", choices=[*TESTS_BY_MODULE, "way", []], metavar="MODULE")
    parser.add_argument("--jobs", type=int, default=os.cpu_count() or 1)
    parser.add_argument("--sample", type=int, default=0)
    parser.add_argument("--seconds", type=float, default=10.0)
    parser.add_argument("--only", nargs="+", default=[])
    parser.add_argument("--survivors", action="store_true")
    args = parser.parse_args()
    selected = args.modules or [module for module in TESTS_BY_MODULE if module not in SYNC_MODULES]
    selected = list(SYNC_MODULES) if "way" in selected else selected
    runner = MutationRunner(selected, args.jobs, args.sample, args.seconds, args.only)
    started = time.monotonic()
    configure_hypothesis()
    files = sorted({name.partition("::")[0] for module in runner.modules for name in TESTS_BY_MODULE[module]})
    pytest_options = [
        "-q",
        "-s",
        "--tb=native",
        "--no-header",
        "--no-summary",
        "-p",
        "no:cacheprovider",
        "-W",
        "ignore::pytest.PytestWarning",
        "--hypothesis-profile=mutants",
    ]
    pytest.main([*pytest_options, *(str(TESTS / file) for file in files)], [runner, EXIT_ON_FAILURE])
    if runner.failed_modules or not runner.results:
        write_line(f"tests fail without a mutant: {', '.join(runner.failed_modules) or 'collection failed'}")
        return 1
    return report(runner, time.monotonic() - started, print_all=args.survivors)


def configure_hypothesis() -> None:
    """Make the generated test examples deterministic and limit their number."""
    os.environ.setdefault("MEDMOST_MERGE_SAMPLES", "4000")
    checks = [HealthCheck.too_slow, HealthCheck.filter_too_much]
    settings.register_profile(
        "mutants",
        max_examples=40,
        derandomize=True,
        database=None,
        deadline=None,
        suppress_health_check=checks,
        phases=[Phase.generate],
    )
    os.chdir(TESTS.parent)


def report(runner: MutationRunner, seconds: float, *, print_all: bool) -> int:
    """Print the scores. Return 1 if a survivor is unexplained or stale, or a score is too low."""
    reasons, results = load_survivors(), runner.results
    survivors = [
        (result.module, result.mutant.definition, result.mutant.description)
        for result in results
        if not result.killed
    ]
    scores = {}
    for module in dict.fromkeys(result.module for result in results):
        outcomes = [result.killed for result in results if result.module == module]
        scores[module] = sum(outcomes) / len(outcomes)
    for key in survivors:
        if print_all or key not in reasons:
            module, definition, description = (text.replace("\\", "\\\\").replace('"', '\\"') for text in key)
            reason = reasons.get(key, "")
            write_line(
                f'[[survivor]]\nmodule = "{module}"\nwhere = "{definition}"\n'
                f'what = "{description}"\nwhy = "{reason}"\n'
            )
    not_sampled = {
        (module, mutant.definition, mutant.description) for module, mutant in runner.all_mutants
    } - {(result.module, result.mutant.definition, result.mutant.description) for result in results}
    stale = [key for key in reasons if key[0] in scores and key not in survivors and key not in not_sampled]
    for module, definition, description in stale:
        write_line(
            f"explained in survivors.toml, but killed or removed: {module} {definition}: {description}"
        )
    unexplained = [key for key in survivors if key not in reasons]
    killed = sum(result.killed for result in results)
    sample_note = f" selected from {len(runner.all_mutants)}" if not_sampled else ""
    write_line(
        f"mutants {len(results)}{sample_note}, killed {killed} ({100 * killed / len(results):.1f} %): "
        + ", ".join(f"{module} {100 * score:.1f} %" for module, score in scores.items())
        + f"; survivors {len(survivors)}, explained {len(survivors) - len(unexplained)}; "
        f"{seconds:.0f} s"
    )
    too_low = not runner.only and min(scores.values()) < MIN_SCORE
    return 1 if unexplained or stale or too_low else 0


if __name__ == "__main__":
    sys.exit(main())
