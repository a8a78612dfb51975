"""Forgets what has run out, signs the journal's heads, mends waits when our clock was set back."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from functools import partial

import structlog

from medmost.store import retention
from medmost.store.channels import bookings, policy_checks
from medmost.store.database import Database
from medmost.store.history import journal
from medmost.store.leader import Leader, Leadership
from medmost.store.records import counts, deliveries, pairs
from medmost.store.retention import DAY
from medmost.store.transaction import Transaction
from medmost.sync.pairs.clinics import prepare_clinics
from medmost.sync.pairs.context import Context


async def keep_house(context: Context, database: Database, leads: Leadership) -> None:
    """Forgets what has run out, a page of it in a transaction, as long as this process may."""
    now, keep = context.clock.now(), context.keep
    journal_from = now - keep.journal * DAY

    async def in_pages(forget: Callable[[Transaction], int]) -> None:
        while await database.write(lambda tx: forget(tx) if leads.holds(tx) else 0):
            continue

    await prepare_clinics(context, database)
    await in_pages(lambda tx: _forget_expired(tx, now))
    await in_pages(lambda tx: retention.forget_journal(tx, context.cipher, journal_from))

    def forget_old(tx: Transaction) -> int:
        retention.forget_checkpoints(tx, now, journal_from)
        for one in retention.SIMPLE:
            retention.forget(tx, one, now - getattr(keep, one.setting, one.days) * DAY)
        if database.shared:
            counts.compact(tx)
        return 0

    await in_pages(forget_old)


async def checkpoint(context: Context, database: Database) -> None:
    await database.write(lambda tx: journal.checkpoint(tx, context.cipher, context.clock.now()))


def _forget_expired(tx: Transaction, now: float) -> int:
    ids = pairs.expired(tx, now)
    pairs.delete(tx, ids)
    return len(ids)


# ---------------------------------------------------------------- our own clock
log = structlog.get_logger()
CLOCK_STEP = 5.0
"""Seconds by which our wall clock may fall behind the steady one between two looks."""
LATE_NOTICE = 60.0
"""Seconds after which all processes that share the state go by the server's new time (`ServerClock.AGAIN`).

Until then some of them still store waits by the former time."""


class OwnClock:
    """A clock that is set back must not prolong any wait (rule: own-clock-prolongs-nothing).

    Of those who share the state, `leader` moves the stored waits. `on_set_back` is called with the seconds by
    which the clock was set back while this process ran.
    """

    def __init__(
        self, context: Context, database: Database, leader: Leader, on_set_back: Callable[[float], None]
    ) -> None:
        self._context, self._database, self._leader = context, database, leader
        self._on_set_back = on_set_back
        self._last_look: tuple[float, float] | None = None  # wall and steady time
        self._step, self._noticed_at = 0.0, -LATE_NOTICE  # seconds set back last, and the steady time of that

    async def look(self) -> None:
        """Compares the wall clock with the steady one, or at the first look with what was written last."""
        now, steady = self._context.clock.now(), asyncio.get_running_loop().time()
        last_look, self._last_look = self._last_look, (now, steady)
        if last_look is None:
            seconds = await self._database.read(self._last_written) - now
        else:
            seconds = (steady - last_look[1]) - (now - last_look[0])
        if seconds > CLOCK_STEP:
            log.warning("our clock was set back", seconds=round(seconds))
            self._step, self._noticed_at = seconds, steady
            if last_look is not None:
                self._on_set_back(seconds)
        elif not self._database.shared or steady - self._noticed_at > LATE_NOTICE:
            return
        if not self._database.shared or await self._leader.leads():
            await self._database.write(partial(self._move_waits, noticed=seconds > CLOCK_STEP))

    def _last_written(self, tx: Transaction) -> float:
        """Both are asked: after a clock set back, one more entry may have been written before the stop."""
        return max(journal.last_at(tx, self._context.writer) or 0.0, deliveries.latest(tx))

    def _move_waits(self, tx: Transaction, *, noticed: bool) -> None:
        """Moves what was stored before the step; where it was `noticed` just now, the journal gets an entry.

        The next start compares its clock with the time of that entry.
        """
        now = self._context.clock.now()
        deliveries.clock_set_back(tx, self._step, now, self._context.lease)
        bookings.clock_set_back(tx, self._step, now)
        policy_checks.clock_set_back(tx, self._step, now)
        if noticed:
            entry = {"act": "clock.back", "seconds": round(self._step)}
            journal.append(tx, self._context.writer, now, entry, [])
