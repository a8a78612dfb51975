"""The commands of `make simulate` for the federal route."""

import gc
import time
from collections import Counter
from collections.abc import Callable, Iterable

from simulation.federal.histories import History, play, shrink

type Report = Callable[[str], None]


def run_campaign(histories: dict[int, History], report: Report, *, shrinks: bool) -> int:
    """Play the histories of several seeds, and print the shortest one that violates each invariant."""
    gc.set_threshold(100_000, 50, 1000)  # most objects are needed until the run ends
    started = time.process_time()
    faults = Counter[str]()
    failing: dict[str, list[History]] = {}
    failed = documents = 0
    for seed, history in histories.items():
        outcome = play(history)
        faults += outcome.faults
        documents += outcome.documents
        failed += bool(outcome.problems)
        if outcome.problems:
            _print(report, f"seed {seed}: {history}", outcome.problems)
        for invariant in sorted(outcome.invariants):
            failing.setdefault(invariant, []).append(history)
        gc.collect()
    seconds = (time.process_time() - started) / len(histories)
    for invariant, examples in failing.items():
        shortest = min(examples, key=lambda history: len(history.events))
        report(f"{invariant} in {len(examples)}: {shrink(shortest, invariant) if shrinks else shortest}")
    report(f"faults: {dict(faults.most_common())}")
    report(
        f"histories {len(histories)}, {seconds:.1f} CPU seconds each, documents {documents}, failed {failed}"
    )
    return 1 if failed else 0


def replay(history: History, report: Report, *, shrinks: bool) -> int:
    outcome = play(history)
    report("\n".join(outcome.story))
    _print(report, str(history), outcome.problems)
    for invariant in sorted(outcome.invariants) if shrinks else ():
        report(f"{invariant}: {shrink(history, invariant)}")
    return 1 if outcome.problems else 0


def _print(report: Report, title: str, problems: Iterable[str]) -> None:
    report("\n    ".join([title, *problems]))
