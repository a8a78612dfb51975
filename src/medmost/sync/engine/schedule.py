"""When each kind of each system is read next: every 5 to 15 minutes by how the system fares.

Overload (429, 5xx) makes the interval half as long again, a clean pass shortens it by a tenth of the range.
An outage changes nothing: the watch tells of its end, and everything is read then. A list that fails though
its system is there is tried again soon, then ever more seldom.
"""

from __future__ import annotations

from collections.abc import Mapping
from types import MappingProxyType

import msgspec

from medmost.domain.errors import MedmostError, Transient
from medmost.domain.rate_limits import next_interval, next_start
from medmost.domain.record import BOTH, Side
from medmost.domain.stages import Stage
from medmost.store.controls import stages as kind_stages
from medmost.store.database import Database
from medmost.store.history import events as event_log
from medmost.store.records import cursors
from medmost.store.transaction import Transaction
from medmost.sync.pairs.context import Context

AGAIN_SECONDS = 5.0
"""A list that failed is asked for again soon: mostly the next answer is right.

Each further failure doubles this.
"""
OVERLOAD = ("MM-SYS-LIMIT", "MM-SYS-DOWN", "MM-SYS-BUSY", "MM-SYS-WAIT")
LATER = ("MM-SYS-LIMIT", "MM-SYS-BUSY", "MM-SYS-WAIT")
"""The system, or our own limit, wants fewer calls: the next pass keeps to its interval."""
ACCESS = ("MM-SYS-TOKEN", "MM-SYS-CREDENTIALS")
"""No list is asked for without a token, so each try costs the system little."""


class Pace(msgspec.Struct, frozen=True):
    """Seconds between two polls of a kind: adaptive between the two, fixed where they are equal."""

    least: float = 300.0
    most: float = 900.0


class Schedule:
    """Per system and kind: how often, and when next (UTC seconds)."""

    def __init__(self, context: Context, pace: Pace) -> None:
        self.context, self.pace = context, pace
        self.next_poll: dict[tuple[Side, str], float] = {}
        self._pauses: dict[tuple[Side, str], float] = {}
        self.intervals: dict[tuple[Side, str], float] = {}
        self._failures: dict[tuple[Side, str], int] = {}  # in a row, of lists whose system was there

    def begin(self) -> None:
        """Everything at once, and each at the shortest interval."""
        now = self.context.clock.now()
        for side in BOTH:
            for kind in self.context.mappings:
                self.next_poll[side, kind] = now

    def due(
        self, side: Side, ended: Mapping[tuple[str, str], float | None] = MappingProxyType({})
    ) -> list[str]:
        """What has waited longest comes first,
        so that a process that is stopped again and again gets to every kind.

        `ended`: when the last pass over each (system, kind) did. Of those that had none, parents come first.
        """
        due = [kind for kind in self.context.mappings if self._is_due(side, kind)]
        return sorted(due, key=lambda kind: ended.get((side.value, kind)) or 0.0)

    def _is_due(self, side: Side, kind: str) -> bool:
        """A wait longer than the one we gave ourselves means that our clock was set back
        (rule: own-clock-prolongs-nothing): it is over."""
        wait = self.next_poll[side, kind] - self.context.clock.now()
        return wait <= 0 or wait > self._pauses.get((side, kind), 0.0) + 1.0

    def wait(self, side: Side) -> float:
        """Seconds until the next kind is due."""
        return min(self.next_poll[side, kind] for kind in self.context.mappings) - self.context.clock.now()

    def after(
        self, side: Side, kind: str, error: MedmostError | None, overloaded: bool, *, reachable: bool = True
    ) -> None:
        """Sets when a kind is read next, after a pass that ended well or with an error.

        `overloaded` is what the system's answers tell by themselves, `reachable` whether it is there now.
        """
        wish = error.retry_after if isinstance(error, Transient) and error.code in OVERLOAD else None
        strained = error.code in OVERLOAD if error is not None else overloaded
        interval = self.intervals.get((side, kind))
        if error is None or strained:
            begun = self.pace.least if interval is None and strained else interval
            interval = next_interval(begun, strained, self.pace.least, self.pace.most)
            self.intervals[side, kind] = interval
        pause = next_start(interval or self.pace.least, self.context.jitter(), wish, self.pace.most)
        if error is None or not reachable:
            self._failures.pop((side, kind), None)
        elif error.code not in LATER:
            failures = self._failures[side, kind] = self._failures.get((side, kind), 0) + 1
            soon = AGAIN_SECONDS if error.code in ACCESS else AGAIN_SECONDS * 2.0 ** min(failures - 1, 10)
            pause = min(pause, max(soon, wish or 0.0))
        self._wait(side, kind, pause)

    def _wait(self, side: Side, kind: str, pause: float) -> None:
        self._pauses[side, kind] = pause
        self.next_poll[side, kind] = self.context.clock.now() + pause

    def postpone(self, side: Side, kind: str) -> None:
        """Not read now, and not to be asked about at once again."""
        self._wait(side, kind, self.pace.least)

    def keep_to(self, pace: Pace) -> None:
        """Another pace from now on; nobody waits longer than it allows."""
        self.pace, latest = pace, self.context.clock.now() + pace.most
        for (side, kind), at in self.next_poll.items():
            if at > latest:
                self._wait(side, kind, pace.most)

    def hurry(self, side: Side, kinds: list[str] | None = None) -> None:
        """Does nothing in a process without the `poll` role."""
        for kind in kinds or list(self.context.mappings):
            if (side, kind) in self.next_poll:
                self.next_poll[side, kind] = 0.0

    def after_outage(self, side: Side) -> None:
        """Everything at once, but for lists that fail by themselves: those have a time of their own."""
        if kinds := [kind for kind in self.context.mappings if (side, kind) not in self._failures]:
            self.hurry(side, kinds)

    def clock_set_back(self, seconds: float) -> None:
        """Waits are written in wall time: a clock set back must not prolong them
        (rule: own-clock-prolongs-nothing)."""
        for place in self.next_poll:
            self.next_poll[place] -= seconds


# ---------------------------------------------------------------- how old is what we know
STALE = "MM-STALE"
PROMISE = 900.0
"""Seconds: nothing that a reachable system tells is older."""


class Freshness:
    """`alarm`: seconds beyond the promise, or beyond the longest interval, after which a person is told."""

    def __init__(self, context: Context, database: Database, pace: Pace, alarm: float = 300.0) -> None:
        self.context, self.database = context, database
        self.pace, self._alarm = pace, alarm
        self.stale: set[tuple[Side, str]] = set()
        self._asked = False

    @property
    def limit(self) -> float:
        """Seconds after which what was read is out of date."""
        return max(PROMISE, 1.1 * self.pace.most) + self._alarm

    async def look(self, since: Mapping[Side, float | None]) -> bool:
        """Tells what has grown stale and what is fresh again. Returns whether there was anything to tell.

        `since`: from when on each system has been there to be read;
        None for one that is away, which has its own alarm.
        """
        passes, stages = await self.database.read(lambda tx: (cursors.passes(tx), kind_stages.stages(tx)))
        now = self.context.clock.now()
        events: list[tuple[str, Side, str]] = []
        for side in BOTH:
            there = since[side]
            for kind in self.context.mappings:
                if there is None or stages[kind].stage == Stage.STOPPED:
                    continue
                age = now - max(passes.get((side.value, kind)) or 0.0, there)
                was, is_stale = (side, kind) in self.stale, age > self.limit
                # a first look ends what a former process began
                if is_stale != was or not (self._asked or is_stale):
                    events.append(("stale" if is_stale else "stale-ok", side, kind))
                (self.stale.add if is_stale else self.stale.discard)((side, kind))
        self._asked = True
        if events:
            await self.database.write(lambda tx: _tell(tx, now, events))
        return bool(events)


def _tell(tx: Transaction, now: float, events: list[tuple[str, Side, str]]) -> None:
    for what, side, kind in events:
        event_log.add_event(tx, now, what, side.value, kind, STALE)
