"""`make mutants`: every small change to the pure heart, and every branch on the way of a record, must be
noticed by a test; says which are not.

MODULE…       only these: merge, pairing, decisions, identity, guard, history (every change; the default);
              way: the branches on the way of a record, or one module of it (WAY below has their names)
--jobs N      processes at once (one for each core)
--seconds S   processor time of the tests that one branch is given (10): those in which its condition had the
              answer that matters, the quick ones first
--sample N    only N mutants of each module, always the same ones for one N; the last line says so
--survivors   print all that survived in the form of survivors.toml, to be given reasons
A survivor that survivors.toml does not explain, an explained one that is gone, or a score below 90 % ends
with 1.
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
LEAST, PATIENCE = 0.90, 30  # share killed; seconds of work after which a mutant counts as hanging
ORACLE = [f"unit/domain/test_merge_oracle.py::{name}" for name in (
    "test_a_pair_is_over_once_nothing_is_unanswered", "test_what_may_not_be_judged_is_left_alone",
    "test_three_fields_agree_in_a_million_samples", "test_a_record_at_one_side_agrees")]  # fmt: skip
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
WAY = {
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
"""The way of a record: here only branches are mutated, and a mutant gets the tests that can notice it."""
PATHS = {**WAY, "guard": "domain/brakes"}
WAY_TESTS = [
    *(find_test_file(name) for name in (
        "finding_pairs", "absorbing", "claiming", "settle", "exchange_rules", "first_request_at_work",
        "refusal_meanings", "hours", "visit_hours", "receive", "deliverer", "orders_put_off", "backlog",
        "churning", "reassigned_pairs", "reassigning",
        "sealing", "held_patients", "brakes", "own_clock", "departures", "made_records")),
    *(find_test_file(name, "e2e") for name in ("moves", "new_policy", "booked_slots", "refused_meanwhile")),
]  # fmt: skip
BY_HAND = [find_test_file(name) for name in (
    "settle", "claiming", "absorbing", "finding_pairs", "exchange_rules")]  # fmt: skip
"""Tests that play one record's way step by step over a real state: each takes a moment."""
FEW_TESTS = {
    **dict.fromkeys(("settle", "claim", "absorb", "find_pair"), BY_HAND),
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
"""Modules of the way whose own tests need every branch: no others are asked about them."""
TESTED |= {module: FEW_TESTS.get(module, WAY_TESTS) for module in WAY}
OWN_TESTS = {
    "absorb": "absorbing",
    "find_pair": "finding_pairs",
    "claim": "claiming",
    "settle": "settle",
    "visit_hours": "visit_hours",
    "patient_guard": "held_patients",
    "quarantined": "held_patients",
}
"""The file of tests that was written for a module of the way: its tests are asked first."""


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
    told: int  # a pipe from which the number of the test comes that noticed it
    folder: Path  # what its tests write


def say(line: str) -> None:
    sys.stdout.write(line + "\n")
    sys.stdout.flush()


# ---------------------------------------------------------------- one mutant
class Hunt:
    """A pytest plugin: the tests are collected once, and run for every mutant in a child of this process.

    Tests that noticed a mutant of the same function are asked first: most mutants
    fall to the first few of them.
    """

    def __init__(self, modules: Sequence[str], jobs: int, sample: int, seconds: float) -> None:
        self.modules, self.jobs, self.sample, self.seconds = modules, jobs, sample, seconds
        self.every: list[tuple[str, Mutant]] = []  # those that were left out by the sample, too
        self.results: list[Result] = []
        self.sick: list[str] = []  # modules whose tests fail without a mutant
        # place of the mutants -> tests, by number
        self.noticed: dict[str, Counter[int]] = defaultdict(Counter)

    def pytest_runtestloop(self, session: pytest.Session) -> bool:
        items = {module: _items(session, TESTED[module]) for module in self.modules}
        of_the_way = dict.fromkeys(
            name for module in self.modules if module in WAY for name in TESTED[module]
        )
        items |= {module: _items(session, of_the_way) for module in self.modules if module in WAY}
        answers = Answers([module for module in self.modules if module in WAY])
        answers.measure(items[answers.modules[0]] if answers.modules else [])
        self.sick = [
            *answers.failed,
            *(module for module in self.modules if module not in WAY and not _well(session, items, module)),
        ]
        work = [one for module in self.modules for one in self._drawn(module)]
        running: dict[int, Trial] = {}
        for module, mutant in [] if self.sick else work:
            noticed = self.noticed[f"{module} {mutant.where}"]
            if module in WAY:
                order = answers.noticing(module, mutant, noticed, self.seconds)
                if not order:
                    self._end_with(module, mutant, killed=False, how="no test goes the other way")
                    continue
            else:
                order = sorted(range(len(items[module])), key=lambda test: -noticed[test])
            patience = PATIENCE if module not in WAY else int(2 * self.seconds) + 4
            trial = _start(session, items[module], order, module, mutant, patience)
            running[trial.pid] = trial
            if len(running) >= self.jobs:
                self._end_one(running)
        while running:
            self._end_one(running)
        return True

    def _drawn(self, module: str) -> list[tuple[str, Mutant]]:
        found = [(module, one) for one in mutants(path_of(module).read_text("utf-8"), branches=module in WAY)]
        self.every += found
        if not self.sample or len(found) <= self.sample:
            return found
        return random.Random(f"{module} {self.sample}").sample(found, self.sample)  # a draw that repeats

    def _end_one(self, running: dict[int, Trial]) -> None:
        child, status = os.wait()
        _, module, mutant, told, folder = running.pop(child)
        shutil.rmtree(folder, ignore_errors=True)
        assert mutant is not None
        with os.fdopen(told) as line:
            self.noticed[f"{module} {mutant.where}"].update(map(int, line.read().split()))
        self._end_with(module, mutant, killed=status != 0, how="survived")

    def _end_with(self, module: str, mutant: Mutant, *, killed: bool, how: str) -> None:
        self.results.append(Result(module, mutant, killed))
        if not killed:
            sys.stderr.write(f"{how}: {module}:{mutant.line} {mutant.where}: {mutant.what}\n")
        if len(self.results) % 50 == 0:
            sys.stderr.write(f"{len(self.results)} tried, now {module}\n")


class Answers:
    """Says which tests saw which answers of the conditions in these modules, and how long each test takes.

    Only a test in which a condition had the other answer can notice that the condition is gone.
    """

    def __init__(self, modules: Sequence[str]) -> None:
        self.modules = modules
        self.seconds: list[float] = []
        self.files: list[str] = []
        self.tests: dict[tuple[str, str, bool], set[int]] = defaultdict(set)
        self.rarest: dict[tuple[str, str, int], int] = {}
        """For a function and a test: how few tests share the rarest answer that this one sees there."""
        self.failed: list[str] = []

    def measure(self, items: Sequence[pytest.Item]) -> None:
        """Runs each test once, without a mutant."""
        for module in self.modules:
            setattr(module_of(module), PROBE, partial(self._saw, module))
            self._plant_all(module, probes=True)
        for item in items:
            self.seconds.append(0.0)
            self.files.append(item.path.stem.removeprefix("test_"))
            began = time.process_time()
            reports = runtestprotocol(item, nextitem=None, log=False)
            self.seconds[-1] = time.process_time() - began
            self.failed += [item.nodeid for one in reports if one.failed]
        for module in self.modules:
            self._plant_all(module, probes=False)
        for (module, condition, _), tests in self.tests.items():
            for test in tests:
                place = module, condition.partition(" ")[0], test
                self.rarest[place] = min(len(tests), self.rarest.get(place, len(tests)))

    def noticing(self, module: str, mutant: Mutant, noticed: Counter[int], seconds: float) -> list[int]:
        """Returns the tests that may notice a mutant, within `seconds` of work.

        First come those written for its module, then those that noticed another mutant of its function,
        those that go where few others go in it, and the quick ones.
        """
        answers = (True, False) if mutant.answer is None else (mutant.answer,)
        able = set().union(*(self.tests[module, mutant.condition, answer] for answer in answers))
        chosen, took = [], 0.0

        def promise(test: int) -> tuple[bool, int, int, float]:
            foreign = self.files[test] != OWN_TESTS.get(module)
            return foreign, -noticed[test], self.rarest[module, mutant.where, test], self.seconds[test]

        for test in sorted(able, key=promise):
            if took < seconds:
                chosen.append(test)
                took += self.seconds[test]
        return chosen

    def _saw(self, module: str, condition: str, answer: Any) -> Any:
        self.tests[module, condition, bool(answer)].add(len(self.seconds) - 1)
        return answer

    def _plant_all(self, module: str, *, probes: bool) -> None:
        for where, tree in probed(path_of(module).read_text("utf-8"), probes=probes):
            plant(module_of(module), where, tree)


def _well(session: pytest.Session, items: Mapping[str, Sequence[pytest.Item]], module: str) -> bool:
    """Whether the module's tests pass without a mutant."""
    trial = _start(session, items[module], range(len(items[module])), module, None)
    return os.waitpid(trial.pid, 0)[1] == 0


def _items(session: pytest.Session, names: Iterable[str]) -> list[pytest.Item]:
    """The tests of these files, in this order: the quick ones first."""
    found = []
    for name in names:
        file, _, test = name.partition("::")
        found += [one for one in session.items if one.path == TESTS / file and (not test or one.name == test)]
    return found


def _start(
    session: pytest.Session,
    items: Sequence[pytest.Item],
    order: Sequence[int],
    module: str,
    mutant: Mutant | None,
    patience: int = PATIENCE,
) -> Trial:
    """A child that ends with 0 where no test notices the mutant. None: the module as it is."""
    told, telling = os.pipe()
    folder = Path(tempfile.mkdtemp(prefix="mutant-"))
    child = os.fork()
    if child:
        os.close(telling)
        return Trial(child, module, mutant, told, folder)
    session.config._tmp_path_factory._basetemp = folder  # type: ignore[attr-defined]  # `tmp_path` of its own
    signal.alarm(20 * patience)  # a test may wait for what a mutant never does
    resource.setrlimit(resource.RLIMIT_CPU, (patience, patience))  # a mutant may go round for ever
    os.dup2(os.open(os.devnull, os.O_WRONLY), 1)
    os.dup2(1, 2)
    try:
        if mutant is not None:
            plant(module_of(module), mutant.where, mutant.tree)
        for number in order:
            items[number].config.hook.pytest_runtest_protocol(item=items[number], nextitem=None)
            if session.testsfailed:
                os.write(telling, str(number).encode())
                os._exit(1)
    except BaseException:  # a mutant that cannot even be put in place is noticed
        os._exit(1)
    os._exit(0 if items else 2)


def plant(module: ModuleType, where: str, tree: ast.Module) -> None:
    """Puts changed code into a function that others have imported already."""
    changed = {**vars(module)}
    exec(compile(tree, str(module.__file__), "exec"), changed)  # noqa: S102  # a function of ours, changed a little
    name, _, method = where.partition(".")
    old, new = getattr(module, name), changed[name]
    if method:
        old, new = vars(old)[method], vars(new)[method]
    old, new = (one.fget if isinstance(one, property) else one for one in (old, new))
    if isinstance(old, FunctionType):
        old.__code__, old.__defaults__, old.__kwdefaults__ = (
            new.__code__,
            new.__defaults__,
            new.__kwdefaults__,
        )
        return
    for user in [one for key, one in sys.modules.items() if key.startswith(("medmost.", "unit."))]:
        for alias, value in list(vars(user).items()):
            if value is old:
                setattr(user, alias, new)
    for one in vars(module).values():  # what a default argument has kept
        if isinstance(one, FunctionType) and one.__defaults__:
            one.__defaults__ = tuple(new if value is old else value for value in one.__defaults__)


# ---------------------------------------------------------------- all of them
def explained() -> dict[tuple[str, str, str], str]:
    told = tomllib.loads(EXPLAINED.read_text(encoding="utf-8")) if EXPLAINED.exists() else {}
    return {(one["module"], one["where"], one["what"]): one["why"] for one in told.get("survivor", [])}


def main() -> int:
    asked = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    asked.add_argument("modules", nargs="*", choices=[*TESTED, "way", []], metavar="MODULE")
    asked.add_argument("--jobs", type=int, default=os.cpu_count() or 1)
    asked.add_argument("--sample", type=int, default=0)
    asked.add_argument("--seconds", type=float, default=10.0)
    asked.add_argument("--survivors", action="store_true")
    given = asked.parse_args()
    chosen = given.modules or [module for module in TESTED if module not in WAY]
    chosen = list(WAY) if "way" in chosen else chosen
    hunt, began = Hunt(chosen, given.jobs, given.sample, given.seconds), time.monotonic()
    prepare()
    files = sorted({name.partition("::")[0] for module in hunt.modules for name in TESTED[module]})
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
    pytest.main([*quiet, *(str(TESTS / file) for file in files)], [hunt])
    if hunt.sick or not hunt.results:
        say(f"tests fail without a mutant: {', '.join(hunt.sick) or 'they could not be collected'}")
        return 1
    return report(hunt, time.monotonic() - began, every=given.survivors)


def prepare() -> None:
    """The same examples every time, and what is slow to import only once."""
    os.environ.setdefault("MEDMOST_MERGE_SAMPLES", "4000")
    checks = [HealthCheck.too_slow, HealthCheck.filter_too_much]
    settings.register_profile("mutants", max_examples=40, derandomize=True, database=None, deadline=None,
                              suppress_health_check=checks, phases=[Phase.generate])  # fmt: skip
    os.chdir(TESTS.parent)


def report(hunt: Hunt, seconds: float, *, every: bool) -> int:
    reasons, results = explained(), hunt.results
    alive = [(one.module, one.mutant.where, one.mutant.what) for one in results if not one.killed]
    scores = {}
    for module in dict.fromkeys(one.module for one in results):
        mine = [one.killed for one in results if one.module == module]
        scores[module] = sum(mine) / len(mine)
    for key in alive:
        if every or key not in reasons:
            module, where, what = (one.replace("\\", "\\\\").replace('"', '\\"') for one in key)
            why = reasons.get(key, "")
            say(f'[[survivor]]\nmodule = "{module}"\nwhere = "{where}"\nwhat = "{what}"\nwhy = "{why}"\n')
    left_out = {(module, one.where, one.what) for module, one in hunt.every} - {
        (one.module, one.mutant.where, one.mutant.what) for one in results
    }
    stale = [key for key in reasons if key[0] in scores and key not in alive and key not in left_out]
    for module, where, what in stale:
        say(f"explained in survivors.toml, yet killed or gone: {module} {where}: {what}")
    unknown = [key for key in alive if key not in reasons]
    killed = sum(one.killed for one in results)
    drawn = f" of {len(hunt.every)}, drawn {hunt.sample} for a module" if left_out else ""
    say(f"mutants {len(results)}{drawn}, killed {killed} ({100 * killed / len(results):.1f} %): "
        + ", ".join(f"{module} {100 * score:.1f} %" for module, score in scores.items())
        + f"; survivors {len(alive)}, explained {len(alive) - len(unknown)}; {seconds:.0f} s")  # fmt: skip
    return 1 if unknown or stale or min(scores.values()) < LEAST else 0


if __name__ == "__main__":
    sys.exit(main())
