"""Purge expired data, sign the journal's chain heads and adjust deadlines if the clock is set back."""

import asyncio
from collections.abc import Awaitable, Callable
from functools import partial

import structlog

from medmost.store import retention
from medmost.store.channels import bookings, policy_checks
from medmost.store.controls import drift, task_notes
from medmost.store.database import Database
from medmost.store.history import clinic_activity, journal, monthly_counts
from medmost.store.leader import Leader, Leadership
from medmost.store.records import pairs
from medmost.store.records.appointments import slot_log
from medmost.store.records.outbox import deliveries
from medmost.store.retention import DAY
from medmost.store.timeouts import TimeoutGuard
from medmost.store.transaction import Transaction
from medmost.sync.engine.pruning import prune_batch
from medmost.sync.pairs.context import Context

STEP_SECONDS = 5.0
"""The time after which a step starts no further batch in the same round."""


async def run_housekeeping(
    context: Context, database: Database, leadership: Leadership, timeouts: TimeoutGuard | None = None
) -> bool:
    """Run one round of purges, one batch per transaction, while this process holds the leader lease.

    Return whether a step has run out of time. With `timeouts`, a statement timeout ends only its own step.
    """
    now = context.clock.now()
    periods = context.retention
    journal_cutoff = now - periods.journal * DAY
    monotonic = asyncio.get_running_loop().time
    has_backlog = False

    async def run_step(name: str, step: Callable[[], Awaitable[None]]) -> None:
        await (step() if timeouts is None else timeouts.attempt(f"housekeeping.{name}", step))

    async def in_batches(purge: Callable[[Transaction], int]) -> None:
        nonlocal has_backlog
        deadline = monotonic() + STEP_SECONDS
        while await database.write(lambda tx: purge(tx) if leadership.holds(tx) else 0):
            if monotonic() >= deadline:
                has_backlog = True
                return

    def purge_old(tx: Transaction) -> int:
        retention.purge_checkpoints(tx, now, journal_cutoff)
        monthly_counts.purge(tx, now)
        return sum(
            retention.purge(tx, policy, now - getattr(periods, policy.setting, policy.days) * DAY)
            for policy in retention.SIMPLE
        )

    await run_step("activity", lambda: database.write(lambda tx: clinic_activity.start_counting(tx, now)))
    batches: dict[str, Callable[[Transaction], int]] = {
        "notes": lambda tx: task_notes.purge(tx, now - periods.decided * DAY),
        "expired_pairs": lambda tx: _purge_expired_pairs(tx, context.elapsed_time()),
        "slot_log": lambda tx: slot_log.purge(tx, context.elapsed_time()),
        **{f"horizon.{kind}": partial(prune_batch, context=context, kind=kind) for kind in context.horizons},
        "journal": lambda tx: retention.purge_journal(tx, context.cipher, journal_cutoff),
        "retention": purge_old,
    }
    for name, batch in batches.items():
        await run_step(name, partial(in_batches, batch))
    return has_backlog


async def checkpoint(context: Context, database: Database) -> None:
    """Sign the current chain heads of the journal."""
    await database.write(lambda tx: journal.checkpoint(tx, context.cipher, context.clock.now()))


def _purge_expired_pairs(tx: Transaction, now: float) -> int:
    ids = pairs.expired(tx, now)
    pairs.delete(tx, ids)
    return len(ids)


# ---------------------------------------------------------------- local clock
log = structlog.get_logger()
MAX_CLOCK_LAG_SECONDS = 5.0
"""How many seconds the wall clock may fall behind the monotonic clock between two checks."""
CLOCK_PROPAGATION_SECONDS = 60.0
"""Seconds until all processes that share the database use the server's new time (`ServerClock.AGAIN`).

Until then, some processes may still store deadlines that are based on the old time.
"""


class ClockMonitor:
    """A monitor that prevents a clock rollback from prolonging waits (rule: own-clock-prolongs-nothing).

    If several processes share the database, only `leader` adjusts the stored deadlines. If the clock is set
    back while this process is running, `on_set_back` is called with the offset in seconds.
    """

    def __init__(
        self, context: Context, database: Database, leader: Leader, on_set_back: Callable[[float], None]
    ) -> None:
        self._context = context
        self._database = database
        self._leader = leader
        self._on_set_back = on_set_back
        self._last_check: tuple[float, float] | None = None  # (wall time, monotonic time)
        # The size of the last rollback and the monotonic time at which it was detected.
        self._offset_seconds = 0.0
        self._detected_at = -CLOCK_PROPAGATION_SECONDS

    async def check(self) -> None:
        """Compare the wall clock with the monotonic clock, or on the first call with the last stored time."""
        now = self._context.clock.now()
        monotonic = asyncio.get_running_loop().time()
        last_check = self._last_check
        self._last_check = (now, monotonic)
        if last_check is None:
            seconds = await self._database.read(self._latest_timestamp) - now
        else:
            seconds = (monotonic - last_check[1]) - (now - last_check[0])
        if seconds > MAX_CLOCK_LAG_SECONDS:
            log.warning("local clock was set back, adjusting deadlines", seconds=round(seconds))
            self._offset_seconds = seconds
            self._detected_at = monotonic
            if last_check is not None:
                self._on_set_back(seconds)
        elif not self._database.shared or monotonic - self._detected_at > CLOCK_PROPAGATION_SECONDS:
            return
        if not self._database.shared or await self._leader.is_leader():
            await self._database.write(
                partial(self._adjust_deadlines, detected=seconds > MAX_CLOCK_LAG_SECONDS)
            )

    def _latest_timestamp(self, tx: Transaction) -> float:
        """Return the latest timestamp in the journal or the deliveries.

        Both are checked because a journal entry may have been written between a clock rollback and the
        shutdown.
        """
        return max(journal.last_at(tx, self._context.writer) or 0.0, deliveries.latest(tx))

    def _adjust_deadlines(self, tx: Transaction, *, detected: bool) -> None:
        """Adjust the deadlines that were stored before the clock was set back.

        If the rollback was just `detected`, also write a journal entry. The next startup compares its clock
        with the timestamp of that entry.
        """
        now = self._context.clock.now()
        deliveries.clock_set_back(tx, self._offset_seconds, now, self._context.lease)
        bookings.clock_set_back(tx, self._offset_seconds, now)
        policy_checks.clock_set_back(tx, self._offset_seconds, now)
        drift.clock_set_back(tx, now)
        if detected:
            entry = {"act": "clock.back", "seconds": round(self._offset_seconds)}
            journal.append(tx, self._context.writer, now, entry, [])
