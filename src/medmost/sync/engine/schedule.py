"""Schedule the polling of each kind and system, by default every 5 to 15 minutes depending on load.

A cycle that a rate limit (HTTP 429) ends multiplies the interval by 1.5, and a complete one shortens it by a
tenth of the range. An outage does not affect the interval, because the polls that it interrupts are
repeated when it ends. A list that fails while its system is reachable is retried with exponential backoff.
"""

import math
from collections.abc import Collection, Mapping
from types import MappingProxyType

import msgspec

from medmost.domain.errors import MedmostError, Transient
from medmost.domain.record import BOTH, Side
from medmost.domain.rollout.stages import Stage
from medmost.domain.traffic.rate_limits import next_interval, next_start
from medmost.store.controls import stages as kind_stages
from medmost.store.database import Database
from medmost.store.history import events as event_log
from medmost.store.history import incidents, stale_lists
from medmost.store.history.stale_lists import STALE, StaleList
from medmost.store.records.reads import cursors
from medmost.store.transaction import Transaction
from medmost.sync.pairs.context import Context
from medmost.systems.http.page_sizes import PageTimeout

RETRY_SECONDS = 5.0
"""The initial retry delay for a failed list. It is short because the next attempt usually succeeds.

The delay doubles with each consecutive failure.
"""
RATE_LIMIT_CODES = ("MM-SYS-LIMIT", "MM-SYS-BUSY", "MM-SYS-WAIT")
"""Error codes for a remote or local rate limit. The next polling cycle uses the regular interval."""
RETRY_AFTER_CODES = (*RATE_LIMIT_CODES, "MM-SYS-DOWN")
ACCESS = ("MM-SYS-TOKEN", "MM-SYS-CREDENTIALS")
"""Authentication error codes. Retries are cheap because no list is requested without a token."""


class PollInterval(msgspec.Struct, frozen=True):
    """The bounds of the adaptive polling interval, in seconds. Equal bounds give a fixed interval."""

    min_seconds: float = 300.0
    max_seconds: float = 900.0


class PollSchedule:
    """The polling interval and the next poll time (UTC seconds) of each system and kind."""

    def __init__(self, context: Context, poll_interval: PollInterval) -> None:
        self.context = context
        self.poll_interval = poll_interval
        self.next_poll: dict[tuple[Side, str], float] = {}
        self._delays: dict[tuple[Side, str], float] = {}
        self.intervals: dict[tuple[Side, str], float] = {}
        self._failures: dict[tuple[Side, str], int] = {}  # consecutive failures while reachable
        self._interrupted: set[tuple[Side, str]] = set()  # the last poll failed during an outage

    def start(self) -> None:
        """Make every kind due immediately."""
        now = self.context.clock.now()
        for side in BOTH:
            for kind in self.context.mappings:
                self.next_poll[side, kind] = now

    def due(
        self, side: Side, completed_at: Mapping[tuple[str, str], float | None] = MappingProxyType({})
    ) -> list[str]:
        """Return the kinds that are due, least recently polled first.

        This order lets a process that restarts repeatedly still reach every kind. `completed_at` contains the
        completion time of the last polling cycle by (system, kind). Among kinds that were never polled,
        parents come first.
        """
        due = [kind for kind in self.context.mappings if self._is_due(side, kind)]
        return sorted(due, key=lambda kind: completed_at.get((side.value, kind)) or 0.0)

    def _is_due(self, side: Side, kind: str) -> bool:
        """Return whether a kind is due.

        A remaining wait that exceeds the scheduled delay means that the clock was set back, so the kind is
        treated as due (rule: own-clock-prolongs-nothing).
        """
        wait = self.next_poll[side, kind] - self.context.clock.now()
        return wait <= 0 or wait > self._delays.get((side, kind), 0.0) + 1.0

    def wait(self, side: Side, ignored: Collection[str] = ()) -> float:
        """Return the number of seconds until the next kind that is not in `ignored` is due."""
        times = (self.next_poll[side, kind] for kind in self.context.mappings if kind not in ignored)
        return min(times, default=math.inf) - self.context.clock.now()

    def reschedule(
        self,
        side: Side,
        kind: str,
        error: MedmostError | None,
        overloaded: bool,
        *,
        reachable: bool = True,
        cycle_seconds: float = 0.0,
    ) -> None:
        """Schedule the next poll of a kind after a successful or failed polling cycle.

        `overloaded` is whether a custom class reports overload, and `reachable` is whether the
        system is currently available.
        """
        retry_after = (
            error.retry_after if isinstance(error, Transient) and error.code in RETRY_AFTER_CODES else None
        )
        is_overloaded = error.code in RATE_LIMIT_CODES if error is not None else overloaded
        interval = self.intervals.get((side, kind))
        if error is None or is_overloaded:
            base_interval = self.poll_interval.min_seconds if interval is None and is_overloaded else interval
            interval = next_interval(
                base_interval, is_overloaded, self.poll_interval.min_seconds, self.poll_interval.max_seconds
            )
            self.intervals[side, kind] = interval
        delay = next_start(
            interval or self.poll_interval.min_seconds,
            self.context.jitter(),
            retry_after,
            self.poll_interval.max_seconds,
        )
        # The repeats within a throttled cycle count toward its longer interval.
        remaining = (delay if is_overloaded else self.poll_interval.max_seconds) - cycle_seconds
        delay = min(delay, max(remaining, self.poll_interval.min_seconds, retry_after or 0.0))
        self._interrupted.discard((side, kind))
        if error is not None and not reachable:
            self._interrupted.add((side, kind))
        if error is None or not reachable:
            self._failures.pop((side, kind), None)
        elif error.code not in RATE_LIMIT_CODES:
            failures = self._failures.get((side, kind), 0) + 1
            if not isinstance(error, PageTimeout):  # otherwise, the next attempt asks for less
                self._failures[side, kind] = failures
            retry_delay = RETRY_SECONDS if error.code in ACCESS else _backoff_seconds(failures)
            delay = min(delay, max(retry_delay, retry_after or 0.0))
        self._schedule_in(side, kind, delay)

    def after_lost_lease(self, side: Side, kind: str) -> None:
        """Retry a cycle that has lost its lease. After a stall, no other process may have taken it over."""
        failures = self._failures[side, kind] = self._failures.get((side, kind), 0) + 1
        self._schedule_in(side, kind, min(_backoff_seconds(failures), self.poll_interval.min_seconds))

    def record_progress(self, side: Side, kind: str) -> None:
        """Restart the backoff of a list whose cycle has stored records, even if it has then failed."""
        self._failures.pop((side, kind), None)

    def _schedule_in(self, side: Side, kind: str, delay: float) -> None:
        self._delays[side, kind] = delay
        self.next_poll[side, kind] = self.context.clock.now() + delay

    def postpone(self, side: Side, kind: str) -> None:
        """Skip the poll of a kind and schedule the next poll after the minimum interval."""
        self._schedule_in(side, kind, self.poll_interval.min_seconds)

    def set_interval(self, poll_interval: PollInterval) -> None:
        """Set new interval bounds, and shorten any wait that exceeds the new maximum."""
        self.poll_interval = poll_interval
        latest = self.context.clock.now() + poll_interval.max_seconds
        for (side, kind), at in self.next_poll.items():
            if at > latest:
                self._schedule_in(side, kind, poll_interval.max_seconds)

    def make_due(self, side: Side, kinds: list[str] | None = None) -> None:
        """Make `kinds` (by default, all) due now. This has no effect in a process without the `poll` role."""
        for kind in kinds or list(self.context.mappings):
            if (side, kind) in self.next_poll:
                self.next_poll[side, kind] = 0.0

    def after_outage(self, side: Side) -> None:
        """Make the kinds due that have missed a poll. Other failing lists follow their own backoff."""
        if kinds := [kind for kind in self.context.mappings if (side, kind) in self._interrupted]:
            self.make_due(side, kinds)

    def clock_set_back(self, seconds: float) -> None:
        """Adjust the poll times after the clock was set back.

        The times use the wall clock, so the waits would otherwise be prolonged
        (rule: own-clock-prolongs-nothing).
        """
        for key in self.next_poll:
            self.next_poll[key] -= seconds


def _backoff_seconds(failures: int) -> float:
    return RETRY_SECONDS * 2.0 ** min(failures - 1, 10)


# ---------------------------------------------------------------- data freshness
FRESHNESS_TARGET_SECONDS = 900.0
"""The freshness target: the maximum age of data from a reachable system, in seconds."""


class Freshness:
    """A monitor that detects kinds that have not been polled recently enough.

    `stale_grace_seconds` is the grace period before an alert. It is added to the freshness target or to the
    maximum polling interval (plus 10%), whichever is greater.
    """

    def __init__(
        self,
        context: Context,
        database: Database,
        poll_interval: PollInterval,
        stale_grace_seconds: float = 300.0,
    ) -> None:
        self.context = context
        self.database = database
        self.poll_interval = poll_interval
        self._grace_seconds = stale_grace_seconds
        self.stale: set[tuple[Side, str]] = set()
        self._has_checked = False
        self._unavailable_at: dict[Side, float] = {}  # the previous check, if the system was unavailable then
        self._excused: dict[tuple[Side, str], tuple[float, float]] = {}  # see `_excuse`

    @property
    def limit(self) -> float:
        """Return the age in seconds at which polled data is considered stale."""
        return max(FRESHNESS_TARGET_SECONDS, 1.1 * self.poll_interval.max_seconds) + self._grace_seconds

    async def check(self, since: Mapping[Side, float | None]) -> bool:
        """Emit an event for each kind that became stale or fresh. Return whether any event was emitted.

        `since` contains the time since which each system has been polled. The value is None for an
        unavailable system, which has its own alert. An outage postpones this one by its own length.
        """
        passes, stages = await self.database.read(
            lambda tx: (cursors.cycle_finish_times(tx), kind_stages.stages(tx))
        )
        if not self._has_checked:
            stored = await self.database.read(stale_lists.load)
            self.stale |= {(Side(entry.system), entry.kind) for entry in stored if entry.code == STALE}
        now = self.context.clock.now()
        events: list[tuple[str, Side, str]] = []
        read_at: dict[tuple[str, str], float] = {}
        reported = await self.database.read(incidents.unavailable_systems)
        for side in BOTH:
            available_since = None if side in reported else since[side]
            outage_start = self._unavailable_at.pop(side, now)
            if available_since is None:
                self._unavailable_at[side] = now
            for kind in self.context.mappings:
                last_read = passes.get((side.value, kind)) or 0.0
                excused_seconds = self._excuse(side, kind, last_read, now - max(outage_start, last_read))
                if available_since is None or stages[kind].stage == Stage.STOPPED:
                    if (side, kind) in self.stale and (at := passes.get((side.value, kind))):
                        read_at[side.value, kind] = at  # the outage may end before the next check
                    continue
                was_stale = (side, kind) in self.stale
                # A restart or an outage excuses a late list, but only reading it makes a stale one fresh.
                age = now - (last_read if was_stale else max(last_read, available_since) + excused_seconds)
                is_stale = age > self.limit
                # The first check also clears alerts that a previous process raised.
                if is_stale != was_stale or not (self._has_checked or is_stale):
                    events.append(("stale" if is_stale else "stale-ok", side, kind))
                (self.stale.add if is_stale else self.stale.discard)((side, kind))
                if is_stale:
                    read_at[side.value, kind] = passes.get((side.value, kind)) or available_since
        self._has_checked = True
        if events or self.stale:
            await self.database.write(lambda tx: _record(tx, now, events, read_at))
        return bool(events)

    def _excuse(self, side: Side, kind: str, last_read: float, seconds: float) -> float:
        """Add to the time for which a list has been unavailable since its last read, and return the total."""
        counted_read, total = self._excused.get((side, kind), (last_read, 0.0))
        total = max(0.0, seconds) + (total if counted_read == last_read else 0.0)
        self._excused[side, kind] = (last_read, total)
        return total


def _record(
    tx: Transaction, now: float, events: list[tuple[str, Side, str]], read_at: Mapping[tuple[str, str], float]
) -> None:
    lists = [
        StaleList(system, kind, STALE, at, stale_lists.poll_error(tx, system, kind, at))
        for (system, kind), at in read_at.items()
    ]
    stale_lists.save(tx, STALE, lists)
    for event, side, kind in events:
        event_log.add_event(tx, now, event, system=side.value, kind=kind, code=STALE)
