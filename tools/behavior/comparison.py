"""Classify the scenarios of two trees, and describe a difference."""

import difflib
import re
from dataclasses import dataclass, field
from itertools import zip_longest

from tools.behavior.trees import Traces


@dataclass
class Comparison:
    """The names of the base's scenarios, by outcome. A scenario that only the working tree has is ignored."""

    same: list[str] = field(default_factory=list)
    different: list[str] = field(default_factory=list)
    missing: list[str] = field(default_factory=list)
    varying: list[str] = field(default_factory=list)

    @classmethod
    def of(cls, before: Traces, after: Traces, before_again: Traces, after_again: Traces) -> Comparison:
        """Count a difference if both trees repeat their traces, or if a test's result has changed."""
        result = cls()
        for name in before:
            if name not in after:
                result.missing.append(name)
                continue
            old = (before[name], before_again[name])
            new = (after[name], after_again[name])
            is_repeatable = old[0] == old[1] and new[0] == new[1]
            has_other_result = {_failed(events) for events in old}.isdisjoint(map(_failed, new))
            if any(events in new for events in old):
                result.same.append(name)
            elif is_repeatable or has_other_result:
                result.different.append(name)
            else:
                result.varying.append(name)
        return result


def _failed(events: list[str]) -> bool:
    return any(f"{phase} failed" in events for phase in ("setup", "call", "teardown"))


def first_difference(before: list[str], after: list[str]) -> str:
    """Return the start of the first event that differs, and a diff of its values."""
    old, new = next(pair for pair in zip_longest(before, after, fillvalue="(no event)") if pair[0] != pair[1])
    parts = list(difflib.unified_diff(re.split(r"(?<=,)", old), re.split(r"(?<=,)", new), n=2, lineterm=""))
    return "\n".join(f"    {part[:150]}" for part in [old[:60], *parts[3:15]])
