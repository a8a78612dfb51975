"""Builders for entities that are in sync, exist in one system only, or need exactly one write to sync."""

import math
from collections.abc import Callable
from datetime import date, datetime, time, timedelta
from random import Random

from medmost_stand.world.model import MOSCOW, Body, Entity, Mark, Record, System

ONLY_EMIAS = 0.09
"""The fraction of a one-way collection that is new in EMIAS, not counting newcomers and new schedules."""
DIFFERING = 0.085

Stale = Callable[[Random, Record], Record]
"""A function that returns an older version of a record, for the system that is out of date."""


def share(count: int, fraction: float) -> int:
    """Return a fraction of `count`, rounded up and at least 1, so that even the smallest world has one."""
    return max(1, math.ceil(count * fraction))


def case_count(people: int, maximum: int) -> int:
    """Return how many cases of one type to plant: 1 for fewer than 100 people, otherwise 2 to `maximum`."""
    return 1 if people < 100 else min(maximum, 2 + people // 250)


class EntityBuilder:
    """A builder of entities with plausible modification times, all before the start of `today` in Moscow."""

    def __init__(self, rng: Random, today: date) -> None:
        self.rng = rng
        self.midnight = datetime.combine(today, time(0), MOSCOW)

    def in_sync(self, record: Record, since: datetime | None = None) -> Entity:
        """Build an entity that is in sync, modified on Gosuslugi a few minutes after EMIAS."""
        emias_time = self._old_timestamp(since)
        gosuslugi_time = min(emias_time + timedelta(seconds=self.rng.randrange(20, 2000)), self.midnight)
        return Entity(
            {"emias": record, "gosuslugi": record}, {"emias": emias_time, "gosuslugi": gosuslugi_time}
        )

    def only(self, system: System, record: Record, mark: Mark, overlay: Body | None = None) -> Entity:
        """Build an entity that exists in one system only and was modified recently."""
        entity = Entity({system: record}, {system: self._recent_timestamp()}, mark)
        if overlay:
            entity.overlay[system] = overlay
        return entity

    def differing(self, ahead: System, record: Record, behind: Record, mark: Mark = "differing") -> Entity:
        """Build an entity with a recent `record` in system `ahead`, and `behind` in the other."""
        other: System = "gosuslugi" if ahead == "emias" else "emias"
        timestamps = {ahead: self._recent_timestamp(), other: self._old_timestamp(None)}
        return Entity({ahead: record, other: behind}, timestamps, mark, ahead)

    def one_way(self, records: list[Record], stale: Stale) -> list[Entity]:
        """Build the entities of a one-way collection: new in EMIAS, changed in EMIAS, or in sync."""
        indexes = list(range(len(records)))
        self.rng.shuffle(indexes)
        new_count = share(len(indexes), ONLY_EMIAS)
        changed_count = share(len(indexes), DIFFERING)
        new = set(indexes[:new_count])
        changed = set(indexes[new_count : new_count + changed_count])
        entities = []
        for index, record in enumerate(records):
            if index in new:
                entities.append(self.only("emias", record, "one_sided"))
            elif index in changed:
                entities.append(self.differing("emias", record, stale(self.rng, record)))
            else:
                entities.append(self.in_sync(record))
        return entities

    def _old_timestamp(self, since: datetime | None) -> datetime:
        """Return a time at least 80 hours ago, or `since` if that is later and not in the future."""
        timestamp = self.midnight - timedelta(seconds=self.rng.randrange(80 * 3600, 380 * 86400))
        return timestamp if since is None or since > self.midnight else max(timestamp, since)

    def _recent_timestamp(self) -> datetime:
        return self.midnight - timedelta(seconds=self.rng.randrange(3600, 60 * 3600))
