"""Planted faults of the federal route. Each restores a defect that a release has had."""

import re
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

import pytest

from medmost.features.citizens.links import create
from medmost.features.federal.documents import drafts
from medmost.sync.pairs import replan
from simulation.federal.histories import generate, play
from simulation.planted import Patch


@dataclass(frozen=True)
class FederalFault:
    name: str
    install: Callable[[Patch], None]
    invariant: str
    pattern: str  # only a history that matches it can expose the fault

    def detect(self, first_seed: int, max_seeds: int) -> str | None:
        """Return the first violation of the invariant in a random history that unmodified medmost passes."""
        seed = first_seed
        for _ in range(max_seeds):
            while not re.search(self.pattern, str(generate(seed))):
                seed += 1
            with pytest.MonkeyPatch.context() as monkeypatch:
                self.install(monkeypatch.setattr)
                problems = play(generate(seed)).problems
            violations = [problem for problem in problems if problem.startswith(f"{self.invariant}: ")]
            if violations and not play(generate(seed)).problems:
                return f"seed {seed}: {violations[0]}"
            seed += 1
        return None


FAULTS: list[FederalFault] = []


def violates(invariant: str, pattern: str) -> Callable[[Callable[[Patch], None]], None]:
    return lambda install: FAULTS.append(FederalFault(install.__name__, install, invariant, pattern))


@violates("not-canceled", r"issue (r\d+) \w, .*(entered-in-error|delete) \1(?!.*(\1|letter|erase|withdraw))")
def retracted_result_gets_no_canceling_version(patch: Patch) -> None:
    build = drafts.DraftBuilder._source_of

    def source_of(builder: Any, tx: Any, row: Any) -> Any:
        if row.pair.emias.doc is None:
            raise drafts.cannot_cancel_error()
        return build(builder, tx, row)

    patch(drafts.DraftBuilder, "_source_of", source_of)


@violates("duplicate", r"r\d+ (\w).*erase \1.*consent \1")
def new_link_starts_new_sets(patch: Patch) -> None:
    patch(create, "find_sets", lambda *_: {})


@violates("not-called", "clinic-moves")
def moved_booking_opens_no_task(patch: Patch) -> None:
    patch(replan, "track_move", lambda *_: None)
