"""Tells people who empty a field from a system that drops it, record by record and without a new name.

Pure. One record proves nothing, so the changes of the last hour are compared with all before them: of the
changed records that had the field, how many lost it?
"""

from __future__ import annotations

import math

import msgspec

WINDOW_SECONDS, WINDOW_CHANGES = 3600.0, 100
LEAST = 4
"""Different records that lost the field within the window, at least."""
CHANCE = 1e-4
"""Losses that people who empty fields now and then would cause more rarely than this are no chance."""
LOST_AT_FIRST, CHANGED_AT_FIRST = 1, 20
"""What is taken for known before anything was seen: one change in twenty empties the field."""


class Change(msgspec.Struct, array_like=True):
    """A changed record that had the field before. `at`: UTC seconds; `lost`: it has the field no more."""

    at: float
    lost: bool


class Emptyings(msgspec.Struct):
    """What became of one field where records that had it were changed.

    `recent` is not in the two sums yet.
    """

    changed: int = 0
    lost: int = 0
    recent: list[Change] = []

    def add(self, changed: int, lost: int, now: float) -> None:
        """Counts the changed records of a page that had the field; `lost` of them have it no more.

        What is older than the window moves into the sums. Of a page that is longer than the window
        a part with the same share of losses stays in it.
        """
        part = min(changed, WINDOW_CHANGES)
        lost_of_part = lost * part // changed
        self.changed += changed - part
        self.lost += lost - lost_of_part
        while self.recent and (
            len(self.recent) + part > WINDOW_CHANGES or now - self.recent[0].at >= WINDOW_SECONDS
        ):
            self.changed += 1
            self.lost += self.recent.pop(0).lost
        self.recent += [Change(now, place < lost_of_part) for place in range(part)]

    def by_system(self) -> bool:
        """Returns whether the losses of the window are too many to be people's."""
        lost, of = sum(one.lost for one in self.recent), len(self.recent)
        if lost < LEAST:
            return False
        usual = (self.lost + LOST_AT_FIRST) / (self.changed + CHANGED_AT_FIRST)
        return (
            sum(math.comb(of, n) * usual**n * (1 - usual) ** (of - n) for n in range(lost, of + 1)) < CHANCE
        )
