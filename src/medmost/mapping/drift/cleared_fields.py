"""A statistical test that distinguishes users clearing a field from a system dropping it.

A single record is not evidence. The test compares how often updates removed the field in the last hour with
how often they did so before. It does no I/O.
"""

import math
from collections.abc import Iterable

import msgspec

WINDOW_SECONDS = 3600.0
WINDOW_CHANGES = 100
MIN_CLEARED = 4
"""The minimum number of distinct records that must lose the field within the window."""
SIGNIFICANCE = 1e-4
"""The significance level. Losses that are less likely than this are attributed to the system."""
LOST_AT_FIRST = 1
CHANGED_AT_FIRST = 20
"""The prior estimate: one update in twenty clears the field."""


class FieldUpdate(msgspec.Struct, array_like=True):
    """An update to a record that had the field. `at` is in UTC seconds. `lost` means it was cleared."""

    at: float
    lost: bool
    edit: int = 0  # identifies a loss without a new version, which every later read shows again


class ClearedCounts(msgspec.Struct):
    """Counters of how often updates cleared one field. The totals do not include `recent`."""

    changed: int = 0
    lost: int = 0
    recent: list[FieldUpdate] = []

    def add(self, changed: int, lost: int, now: float) -> None:
        """Record a page's `changed` updates to records that had the field, of which `lost` cleared it.

        Entries that leave the window are added to the totals. If the page is larger than the window, the
        window retains a subset with the same proportion of losses.
        """
        part = min(changed, WINDOW_CHANGES)
        lost_of_part = lost * part // changed
        self.changed += changed - part
        self.lost += lost - lost_of_part
        while self.recent and (
            len(self.recent) + part > WINDOW_CHANGES or now - self.recent[0].at >= WINDOW_SECONDS
        ):
            if not (update := self.recent.pop(0)).edit:  # other unannounced edits are not counted either
                self.changed += 1
                self.lost += update.lost
        self.recent += [FieldUpdate(now, index < lost_of_part) for index in range(part)]

    def add_unannounced(self, edits: Iterable[int], now: float) -> None:
        """Record the losses without a new version, each only once."""
        counted = {update.edit for update in self.recent if now - update.at < WINDOW_SECONDS}
        if new := sorted(set(edits) - counted)[: WINDOW_CHANGES - len(counted - {0})]:
            self.add(len(new), len(new), now)
            self.recent[-len(new) :] = [FieldUpdate(now, True, edit) for edit in new]

    def forget_unannounced(self) -> None:
        """Drop the losses that a hold explains, so that they do not start another one."""
        self.recent = [update for update in self.recent if not update.edit]

    def by_system(self, *, with_unannounced: bool = True) -> bool:
        """Return whether the window contains too many losses to attribute to users.

        The usual rate excuses no losses without a new version, because it describes announced edits.
        """
        updates = [update for update in self.recent if with_unannounced or not update.edit]
        without_announced_losses = [update for update in updates if update.edit or not update.lost]
        usual_rate = (self.lost + LOST_AT_FIRST) / (self.changed + CHANGED_AT_FIRST)
        prior_rate = LOST_AT_FIRST / CHANGED_AT_FIRST
        return _exceeds(updates, usual_rate) or _exceeds(without_announced_losses, prior_rate)


def _exceeds(updates: list[FieldUpdate], rate: float) -> bool:
    """Return whether significantly more updates have cleared the field than `rate` explains."""
    lost = sum(update.lost for update in updates)
    total = len(updates)
    chances = (math.comb(total, n) * rate**n * (1 - rate) ** (total - n) for n in range(lost, total + 1))
    return lost >= MIN_CLEARED and sum(chances) < SIGNIFICANCE
