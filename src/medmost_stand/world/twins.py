"""Builders for twins that are in sync, exist in one system only, or need exactly one write to sync."""

from __future__ import annotations

import math
from collections.abc import Callable
from datetime import date, datetime, time, timedelta
from random import Random

from medmost_stand.world.model import MOSCOW, Body, Mark, Record, System, Twin

ONLY_EMIAS = 0.09
"""The fraction of a one-way collection that is new in EMIAS, not counting newcomers and new schedules."""
DIFFERING = 0.085

Stale = Callable[[Random, Record], Record]
"""A function that returns an older version of a record, for the system that is out of date."""


def share(count: int, fraction: float) -> int:
    """Return a fraction of `count`, rounded up and at least 1, so that even the smallest world has one."""
    return max(1, math.ceil(count * fraction))


def handful(people: int, maximum: int) -> int:
    """Return how many cases of one type to plant: 1 for fewer than 100 people, otherwise 2 to `maximum`."""
    return 1 if people < 100 else min(maximum, 2 + people // 250)


class Maker:
    """A builder of twins with plausible modification times, all before the start of `today` in Moscow."""

    def __init__(self, rng: Random, today: date) -> None:
        self.rng = rng
        self.midnight = datetime.combine(today, time(0), MOSCOW)

    def level(self, record: Record, since: datetime | None = None) -> Twin:
        """Build a twin that is in sync, modified on Gosuslugi a few minutes after EMIAS."""
        emias_time = self._old_timestamp(since)
        gosuslugi_time = min(emias_time + timedelta(seconds=self.rng.randrange(20, 2000)), self.midnight)
        return Twin(
            {"emias": record, "gosuslugi": record}, {"emias": emias_time, "gosuslugi": gosuslugi_time}
        )

    def only(self, system: System, record: Record, mark: Mark, overlay: Body | None = None) -> Twin:
        """Build a twin that exists in one system only and was modified recently."""
        twin = Twin({system: record}, {system: self._recent_timestamp()}, mark)
        if overlay:
            twin.overlay[system] = overlay
        return twin

    def differing(self, ahead: System, record: Record, behind: Record, mark: Mark = "differing") -> Twin:
        """Build a twin with the recently modified `record` in system `ahead`, and `behind` in the other."""
        other: System = "gosuslugi" if ahead == "emias" else "emias"
        timestamps = {ahead: self._recent_timestamp(), other: self._old_timestamp(None)}
        return Twin({ahead: record, other: behind}, timestamps, mark, ahead)

    def one_way(self, records: list[Record], stale: Stale) -> list[Twin]:
        """Build the twins of a one-way collection: new in EMIAS, changed in EMIAS, or in sync."""
        indexes = list(range(len(records)))
        self.rng.shuffle(indexes)
        new_count = share(len(indexes), ONLY_EMIAS)
        changed_count = share(len(indexes), DIFFERING)
        new, changed = set(indexes[:new_count]), set(indexes[new_count : new_count + changed_count])
        twins = []
        for index, record in enumerate(records):
            if index in new:
                twins.append(self.only("emias", record, "one_sided"))
            elif index in changed:
                twins.append(self.differing("emias", record, stale(self.rng, record)))
            else:
                twins.append(self.level(record))
        return twins

    def _old_timestamp(self, since: datetime | None) -> datetime:
        """Return a time at least 80 hours ago, or `since` if that is later and not in the future."""
        timestamp = self.midnight - timedelta(seconds=self.rng.randrange(80 * 3600, 380 * 86400))
        return timestamp if since is None or since > self.midnight else max(timestamp, since)

    def _recent_timestamp(self) -> datetime:
        return self.midnight - timedelta(seconds=self.rng.randrange(3600, 60 * 3600))
