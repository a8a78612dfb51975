"""Choose the part of a list that a nightly audit reads, so that every range is verified again in time.

A rotation moves from the oldest modification times to the newest, while the list grows at its end. A night's
share is the remaining records divided by the remaining nights, for the deadline that needs the most.
"""

import math
from dataclasses import dataclass
from functools import partial
from typing import Final

from medmost.domain.horizon import DAY_SECONDS
from medmost.domain.record import Side
from medmost.features.reconciliation.audit import coverage
from medmost.store.database import Database
from medmost.store.history import journal
from medmost.store.records import pair_counts

DAYS_PER_SPARE_NIGHT: Final = 15
"""A rotation ends one night early for so many of its days, so that a missed night does not make it late."""
START_TOLERANCE_DAYS: Final = 0.25
"""The time by which the starts of nightly audits may vary."""
MAX_SHARES: Final = 3
MAX_GROWTH_DAYS: Final = 4
"""A night reads at most so many even shares, plus the changes of so many days.

An overdue rotation therefore catches up over several nights. In a punctual one, the last night has 1/n of the
records that were new n nights earlier, which adds up to about four days.
"""
GROWTH_SAMPLE_DAYS: Final = 7


@dataclass(frozen=True, kw_only=True)
class Rotation:
    """One night of one list, which extends from `since_ms` to `until_ms` in the system's time."""

    kind: str
    side: Side
    days: int
    now: float
    since_ms: int
    until_ms: int

    @property
    def _nights(self) -> int:
        return self.days - self.days // DAYS_PER_SPARE_NIGHT

    async def ranges(self, database: Database) -> list[tuple[int, int]]:
        """Return the rotating range and the range of the recent changes."""
        recent_ms = await database.read(
            lambda tx: coverage.recent_since(tx, self.kind, self.side, self.until_ms)
        )
        recent_ms = max(self.since_ms, recent_ms)
        start_ms = await database.read(lambda tx: coverage.rotation_start(tx, self.kind, self.side))
        if not self.since_ms <= start_ms < recent_ms:
            start_ms = self.since_ms
        share = await self._share(database, start_ms, recent_ms)
        end_after = partial(
            pair_counts.end_after, database, self.kind, self.side, since_ms=start_ms, until_ms=recent_ms
        )
        # The range extends to the next record, because a part without records can be due too.
        end_ms = await end_after(size=share + 1)
        if end_ms < recent_ms:
            end_ms = max(await end_after(size=share), end_ms - 1)
        return [(start_ms, end_ms), (recent_ms, self.until_ms)]

    async def _share(self, database: Database, start_ms: int, recent_ms: int) -> int:
        count = partial(pair_counts.count_between, database, self.kind, self.side)
        even_share = await count(self.since_ms, self.until_ms) / self._nights
        sample_ms = int(GROWTH_SAMPLE_DAYS * DAY_SECONDS * 1000)
        daily_changes = await count(self.until_ms - sample_ms, self.until_ms) / GROWTH_SAMPLE_DAYS
        max_share = MAX_SHARES * even_share + MAX_GROWTH_DAYS * daily_changes
        needed_share = await self._needed_share(database, start_ms, recent_ms)
        return math.ceil(max(1, even_share, min(needed_share, max_share)))

    async def _needed_share(self, database: Database, start_ms: int, recent_ms: int) -> float:
        """Return the share that reaches each range by its last night, also those of the next rotation."""
        installed_at = await database.read(journal.first_entry_at) or self.now
        verified = await database.read(lambda tx: coverage.ranges(tx, self.kind, self.side))
        nights_to_end = self._nights
        remaining = 0
        share = 0.0
        for since_ms, until_ms, verified_at in verified:
            age_days = (self.now - (verified_at or installed_at)) / DAY_SECONDS
            nights = self._nights + 1 - math.ceil(age_days - START_TOLERANCE_DAYS)
            if until_ms > start_ms:
                part = (max(since_ms, start_ms), min(until_ms, recent_ms))
                remaining += await pair_counts.count_between(database, self.kind, self.side, *part)
                share = max(share, remaining / max(1, nights))
            elif until_ms > self.since_ms:
                nights_to_end = min(nights_to_end, nights - 1)
        return max(share, remaining / max(1, nights_to_end))
