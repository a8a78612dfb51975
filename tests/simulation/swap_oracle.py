"""Detect visits that have exchanged their time slots at EMIAS (rule: swaps-make-way).

Random moves occasionally form such a cycle. medmost may then delete one copy at Gosuslugi and create it
again. The invariants at the end of the run check that it was created.
"""

from __future__ import annotations

from collections import defaultdict
from dataclasses import dataclass, field

Key = tuple[str, str, str, str]
"""The patient, clinic, doctor and start time of a visit. The last three identify its time slot."""


@dataclass
class VisitMoves:
    """The current key of each visit, and the keys that EMIAS visits had before."""

    _current: dict[tuple[str, str], Key] = field(default_factory=dict)
    _emias_refs: dict[Key, set[str]] = field(default_factory=lambda: defaultdict(set))

    def record(self, side: str, ref: str, key: Key | None) -> None:
        """Record a write. `key` is None if the visit was deleted or has released its slot."""
        if key is None:
            self._current.pop((side, ref), None)
            return
        self._current[side, ref] = key
        if side == "emias":
            self._emias_refs[key].add(ref)

    def is_swapped(self, ref: str) -> bool:
        """Return whether this Gosuslugi visit must move to a slot whose occupants lead back to it."""
        pending, seen = self._blockers(ref), set()
        while pending:
            seen.add(blocker := pending.pop())
            pending |= self._blockers(blocker) - seen
        return ref in seen

    def _blockers(self, ref: str) -> set[str]:
        """Return the other Gosuslugi visits that occupy the slot to which EMIAS has moved this visit."""
        key = self._current.get(("gosuslugi", ref))
        moved_to = [self._current.get(("emias", other)) for other in self._emias_refs[key]] if key else []
        slots = {target[1:] for target in moved_to if target is not None}
        return {
            other
            for (side, other), occupied in self._current.items()
            if side == "gosuslugi" and other != ref and occupied[1:] in slots
        }
