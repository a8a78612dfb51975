"""Mutation testing of the domain logic and the branches of the sync engine (`make mutants`).

Every mutant must make a test fail. The command reports those that survive.

    MODULE…      merge, pairing, decisions, identity, guard or history: all mutations (the default)
                 way: the branches of the sync engine; a key of SYNC_MODULES selects one module
    --jobs N     number of parallel processes (default: one per core)
    --seconds S  CPU time budget for the tests of one branch (default: 10). Only tests in which
                 the condition had the relevant value are run, and fast tests are preferred
    --sample N   test only N mutants per module, always the same for a given N; noted in the summary
    --survivors  print all survivors in the format of survivors.toml, so that reasons can be added

The exit code is 1 if a survivor is not explained in survivors.toml, an explained mutant no longer survives,
or a module scores below 90%.
"""

from __future__ import annotations

import argparse
import ast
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
from collections.abc import Iterable, Mapping, Sequence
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
EXPLAINED = Path(__file__).with_name("survivors.toml")
MIN_SCORE, CPU_LIMIT_SECONDS = 0.90, 30  # fraction killed; CPU seconds until a mutant counts as hanging
ORACLE = [f"unit/domain/test_merge_oracle.py::{name}" for name in (
    "test_pair_is_closed_once_no_write_is_unconfirmed", "test_blocked_pairs_are_not_merged",
    "test_sampled_three_fields_match_oracle", "test_record_on_one_side_matches_oracle")]  # fmt: skip
TESTED = {
    "merge": ["unit/domain/test_merge.py", *ORACLE, "unit/domain/test_merge_laws.py"],
    "pairing": ["unit/domain/test_pairing_doubt.py", "unit/domain/test_pairing.py"],
    "decisions": [
        "unit/features/conflicts/test_taking_back.py",
        "unit/domain/test_pairing_doubt.py",
        "unit/domain/test_pairing.py",
    ],
    "identity": ["unit/domain/test_identity.py"],
    "guard": ["unit/domain/test_guard.py"],
    "history": ["unit/domain/test_history.py", "unit/domain/test_merge.py", ORACLE[2]],
}
SYNC_MODULES = {
    "absorb": "sync/inbound/ingest",
    "find_pair": "sync/inbound/find_pair",
    "claim": "sync/outbound/claim",
    "deliver": "sync/outbound/deliver",
    "send": "sync/outbound/send",
    "settle": "sync/outbound/results",
    "waits": "sync/pairs/waits",
    "visit_hours": "sync/pairs/slot_waits",
    "new_policies": "sync/inbound/policy_changes",
    "quarantined": "sync/inbound/quarantine",
    "hand_over": "sync/inbound/reassignment",
    "replan": "sync/pairs/replan",
    "reassigning": "domain/reassignment",
    "held_fields": "sync/guards/held_fields",
    "patient_guard": "sync/guards/patient",
}
"""The sync engine's modules. Only their branches are mutated, and only tests that can detect a mutant run."""
PATHS = {**SYNC_MODULES, "guard": "domain/brakes"}
SYNC_TESTS = [
    *(find_test_file(name) for name in (
        "finding_pairs", "absorbing", "claiming", "settle", "exchange_rules", "first_request_at_work",
        "refusal_meanings", "hours", "visit_hours", "receive", "deliverer", "orders_put_off", "backlog",
        "churning", "reassigned_pairs", "reassigning",
        "sealing", "held_patients", "brakes", "own_clock", "departures", "made_records")),
    *(find_test_file(name, "e2e") for name in ("moves", "new_policy", "booked_slots", "refused_meanwhile")),
]  # fmt: skip
STEPWISE_TESTS = [find_test_file(name) for name in (
    "settle", "claiming", "absorbing", "finding_pairs", "exchange_rules")]  # fmt: skip
"""Fast tests that synchronize one record step by step, using a real database."""
DEDICATED_TESTS = {
    **dict.fromkeys(("settle", "claim", "absorb", "find_pair"), STEPWISE_TESTS),
    "send": ["unit/sync/outbound/test_sending.py"],
    "held_fields": ["unit/sync/guards/test_held_fields.py"],
    "hand_over": ["unit/sync/inbound/test_corrected_records.py"],
    "reassigning": ["unit/sync/inbound/test_reassigned_pairs.py"],
    "replan": ["unit/sync/pairs/test_replanning.py"],
    "waits": ["unit/sync/pairs/test_waits.py"],
    "visit_hours": ["unit/sync/pairs/test_visit_hours.py"],
    "new_policies": ["unit/sync/inbound/test_person_policies.py"],
    "deliver": ["unit/sync/outbound/test_delivering.py", "unit/sync/outbound/test_deliverer.py"],
    "patient_guard": ["unit/sync/guards/test_patient_guard.py", "unit/sync/guards/test_held_patients.py"],
    "quarantined": ["unit/sync/guards/test_held_patients.py"],
}
"""Sync modules whose own tests must cover every branch. No other tests run for them."""
TESTED |= {module: DEDICATED_TESTS.get(module, SYNC_TESTS) for module in SYNC_MODULES}
OWN_TESTS = {
    "absorb": "absorbing",
    "find_pair": "finding_pairs",
    "claim": "claiming",
    "settle": "settle",
    "visit_hours": "visit_hours",
    "patient_guard": "held_patients",
    "quarantined": "held_patients",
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


class Trial(NamedTuple):
    pid: int
    module: str
    mutant: Mutant | None
    pipe: int  # a pipe that receives the index of the failing test
    folder: Path  # the temporary directory of its tests


def write_line(line: str) -> None:
    sys.stdout.write(line + "\n")
    sys.stdout.flush()


# ---------------------------------------------------------------- one mutant
class MutationRunner:
    """A pytest plugin that collects the tests once and runs them for each mutant in a forked process.

    Tests that killed another mutant of the same function run first, because they kill most mutants.
    """

    def __init__(self, modules: Sequence[str], jobs: int, sample: int, seconds: float) -> None:
        self.modules, self.jobs, self.sample, self.seconds = modules, jobs, sample, seconds
        self.all_mutants: list[tuple[str, Mutant]] = []  # includes mutants outside the sample
        self.results: list[Result] = []
        self.failing: list[str] = []  # modules whose tests fail without a mutant
        # For each mutated function, the number of kills by test index.
        self.kills: dict[str, Counter[int]] = defaultdict(Counter)

    def pytest_runtestloop(self, session: pytest.Session) -> bool:
        items = {module: _items(session, TESTED[module]) for module in self.modules}
        sync_tests = dict.fromkeys(
            name for module in self.modules if module in SYNC_MODULES for name in TESTED[module]
        )
        items |= {module: _items(session, sync_tests) for module in self.modules if module in SYNC_MODULES}
        coverage = ConditionCoverage([module for module in self.modules if module in SYNC_MODULES])
        coverage.measure(items[coverage.modules[0]] if coverage.modules else [])
        self.failing = [
            *coverage.failed,
            *(
                module
                for module in self.modules
                if module not in SYNC_MODULES and not _passes_unmutated(session, items, module)
            ),
        ]
        work = [job for module in self.modules for job in self._select_mutants(module)]
        running: dict[int, Trial] = {}
        for module, mutant in [] if self.failing else work:
            kills = self.kills[f"{module} {mutant.where}"]
            if module in SYNC_MODULES:
                order = coverage.candidate_tests(module, mutant, kills, self.seconds)
                if not order:
                    self._record_result(module, mutant, killed=False, how="no test takes the other branch")
                    continue
            else:
                order = sorted(range(len(items[module])), key=lambda test: -kills[test])
            cpu_limit_seconds = CPU_LIMIT_SECONDS if module not in SYNC_MODULES else int(2 * self.seconds) + 4
            trial = _start(session, items[module], order, module, mutant, cpu_limit_seconds)
            running[trial.pid] = trial
            if len(running) >= self.jobs:
                self._reap_one(running)
        while running:
            self._reap_one(running)
        return True

    def _select_mutants(self, module: str) -> list[tuple[str, Mutant]]:
        candidates = [
            (module, mutant)
            for mutant in mutants(path_of(module).read_text("utf-8"), branches=module in SYNC_MODULES)
        ]
        self.all_mutants += candidates
        if not self.sample or len(candidates) <= self.sample:
            return candidates
        return random.Random(f"{module} {self.sample}").sample(candidates, self.sample)  # reproducible

    def _reap_one(self, running: dict[int, Trial]) -> None:
        child, status = os.wait()
        _, module, mutant, pipe, folder = running.pop(child)
        shutil.rmtree(folder, ignore_errors=True)
        assert mutant is not None
        with os.fdopen(pipe) as file:
            self.kills[f"{module} {mutant.where}"].update(map(int, file.read().split()))
        self._record_result(module, mutant, killed=status != 0, how="survived")

    def _record_result(self, module: str, mutant: Mutant, *, killed: bool, how: str) -> None:
        self.results.append(Result(module, mutant, killed))
        if not killed:
            sys.stderr.write(f"{how}: {module}:{mutant.line} {mutant.where}: {mutant.what}\n")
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
        self.rarest: dict[tuple[str, str, int], int] = {}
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
                self.rarest[key] = min(len(tests), self.rarest.get(key, len(tests)))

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
            return is_other_file, -kills[test], self.rarest[module, mutant.where, test], self.seconds[test]

        for test in sorted(candidates, key=priority):
            if total_seconds < seconds:
                selected.append(test)
                total_seconds += self.seconds[test]
        return selected

    def _record_value(self, module: str, condition: str, value: Any) -> Any:
        self.tests[module, condition, bool(value)].add(len(self.seconds) - 1)
        return value

    def _install_all(self, module: str, *, probes: bool) -> None:
        for where, tree in probed(path_of(module).read_text("utf-8"), probes=probes):
            install(module_of(module), where, tree)


def _passes_unmutated(
    session: pytest.Session, items: Mapping[str, Sequence[pytest.Item]], module: str
) -> bool:
    """Return whether the module's tests pass without a mutant."""
    trial = _start(session, items[module], range(len(items[module])), module, None)
    return os.waitpid(trial.pid, 0)[1] == 0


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
    mutant: Mutant | None,
    cpu_limit_seconds: int = CPU_LIMIT_SECONDS,
) -> Trial:
    """Fork a process that exits with 0 if no test detects the mutant. If `mutant` is None, change nothing."""
    read_fd, write_fd = os.pipe()
    folder = Path(tempfile.mkdtemp(prefix="mutant-"))
    child = os.fork()
    if child:
        os.close(write_fd)
        return Trial(child, module, mutant, read_fd, folder)
    session.config._tmp_path_factory._basetemp = folder  # type: ignore[attr-defined]  # a separate `tmp_path`
    signal.alarm(20 * cpu_limit_seconds)  # a mutant may make a test wait forever
    resource.setrlimit(
        resource.RLIMIT_CPU, (cpu_limit_seconds, cpu_limit_seconds)
    )  # a mutant may loop forever
    os.dup2(os.open(os.devnull, os.O_WRONLY), 1)
    os.dup2(1, 2)
    try:
        if mutant is not None:
            install(module_of(module), mutant.where, mutant.tree)
        for number in order:
            items[number].config.hook.pytest_runtest_protocol(item=items[number], nextitem=None)
            if session.testsfailed:
                os.write(write_fd, str(number).encode())
                os._exit(1)
    except BaseException:  # a mutant that cannot be installed counts as killed
        os._exit(1)
    os._exit(0 if items else 2)


def install(module: ModuleType, where: str, tree: ast.Module) -> None:
    """Install mutated code so that it also affects modules that have already imported the original."""
    namespace = {**vars(module)}
    exec(compile(tree, str(module.__file__), "exec"), namespace)  # noqa: S102  # mutated medmost source
    name, _, method = where.partition(".")
    old, new = getattr(module, name), namespace[name]
    if method:
        old, new = vars(old)[method], vars(new)[method]
    old, new = (member.fget if isinstance(member, property) else member for member in (old, new))
    if isinstance(old, FunctionType):
        old.__code__, old.__defaults__, old.__kwdefaults__ = (
            new.__code__,
            new.__defaults__,
            new.__kwdefaults__,
        )
        return
    for importer in [loaded for key, loaded in sys.modules.items() if key.startswith(("medmost.", "unit."))]:
        for alias, value in list(vars(importer).items()):
            if value is old:
                setattr(importer, alias, new)
    for member in vars(module).values():  # update default arguments too
        if isinstance(member, FunctionType) and member.__defaults__:
            member.__defaults__ = tuple(new if value is old else value for value in member.__defaults__)


# ---------------------------------------------------------------- all mutants
def explained() -> dict[tuple[str, str, str], str]:
    document = tomllib.loads(EXPLAINED.read_text(encoding="utf-8")) if EXPLAINED.exists() else {}
    return {
        (entry["module"], entry["where"], entry["what"]): entry["why"]
        for entry in document.get("survivor", [])
    }


def main() -> int:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("modules", nargs="*", choices=[*TESTED, "way", []], metavar="MODULE")
    parser.add_argument("--jobs", type=int, default=os.cpu_count() or 1)
    parser.add_argument("--sample", type=int, default=0)
    parser.add_argument("--seconds", type=float, default=10.0)
    parser.add_argument("--survivors", action="store_true")
    args = parser.parse_args()
    selected = args.modules or [module for module in TESTED if module not in SYNC_MODULES]
    selected = list(SYNC_MODULES) if "way" in selected else selected
    runner, started = MutationRunner(selected, args.jobs, args.sample, args.seconds), time.monotonic()
    prepare()
    files = sorted({name.partition("::")[0] for module in runner.modules for name in TESTED[module]})
    quiet = [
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
    pytest.main([*quiet, *(str(TESTS / file) for file in files)], [runner])
    if runner.failing or not runner.results:
        write_line(
            f"tests fail without a mutant: {', '.join(runner.failing) or 'they could not be collected'}"
        )
        return 1
    return report(runner, time.monotonic() - started, print_all=args.survivors)


def prepare() -> None:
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
    reasons, results = explained(), runner.results
    survivors = [
        (result.module, result.mutant.where, result.mutant.what) for result in results if not result.killed
    ]
    scores = {}
    for module in dict.fromkeys(result.module for result in results):
        outcomes = [result.killed for result in results if result.module == module]
        scores[module] = sum(outcomes) / len(outcomes)
    for key in survivors:
        if print_all or key not in reasons:
            module, where, what = (text.replace("\\", "\\\\").replace('"', '\\"') for text in key)
            why = reasons.get(key, "")
            write_line(
                f'[[survivor]]\nmodule = "{module}"\nwhere = "{where}"\nwhat = "{what}"\nwhy = "{why}"\n'
            )
    not_sampled = {(module, mutant.where, mutant.what) for module, mutant in runner.all_mutants} - {
        (result.module, result.mutant.where, result.mutant.what) for result in results
    }
    stale = [key for key in reasons if key[0] in scores and key not in survivors and key not in not_sampled]
    for module, where, what in stale:
        write_line(f"explained in survivors.toml, but killed or removed: {module} {where}: {what}")
    unexplained = [key for key in survivors if key not in reasons]
    killed = sum(result.killed for result in results)
    sample_note = f" of {len(runner.all_mutants)}, sampled {runner.sample} per module" if not_sampled else ""
    write_line(
        f"mutants {len(results)}{sample_note}, killed {killed} ({100 * killed / len(results):.1f} %): "
        + ", ".join(f"{module} {100 * score:.1f} %" for module, score in scores.items())
        + f"; survivors {len(survivors)}, explained {len(survivors) - len(unexplained)}; "
        f"{seconds:.0f} s"
    )
    return 1 if unexplained or stale or min(scores.values()) < MIN_SCORE else 0


if __name__ == "__main__":
    sys.exit(main())
