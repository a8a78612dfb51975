"""The first stage of a migration: the last 90 days of patients' records, which citizens need first."""

import asyncio
from collections.abc import Sequence
from datetime import UTC, datetime
from functools import partial
from typing import Final

from medmost.app import App
from medmost.domain.horizon import DAY_SECONDS
from medmost.domain.record import Side
from medmost.domain.traffic.priorities import RECENT_DAYS
from medmost.features.common.service import append_journal_entry
from medmost.features.reconciliation.migration.store import count_recent
from medmost.features.reconciliation.runs import store as runs
from medmost.features.reconciliation.runs.progress import RunTracker
from medmost.store.controls import connection_scans
from medmost.store.controls import stages as kind_stages
from medmost.store.database import timed_read
from medmost.store.records import pairs
from medmost.store.transaction import Transaction

STEP: Final = "recent"
CHECK_SECONDS = 0.5


class RecentRecords:
    """The progress of the recent records of a migration, from reading to delivery.

    Attributes:
        kinds: The kinds of patients' records that are copied to Gosuslugi. No other kind depends on them.
        completed_at: The time at which every recent record had been delivered or was held.
    """

    def __init__(self, app: App, kinds: Sequence[str], run: RunTracker) -> None:
        self._app = app
        self._run = run
        parents = {name: set(app.context.kind(name).parents.values()) for name in kinds}
        self.kinds = [
            name
            for name in kinds
            if (kind := app.context.kind(name)).personal
            and Side.GOSUSLUGI in kind.creates
            and not any(name in names for names in parents.values())
        ]
        self._parents = sorted({parent for name in self.kinds for parent in parents[name]})
        # Ranks count whole days, so the range starts at midnight UTC.
        self.since_ms = int(app.context.clock.now() // DAY_SECONDS - RECENT_DAYS) * DAY_SECONDS * 1000
        self.completed_at: str | None = run.summary.get("recent_at")
        self._unread = {(side, kind) for side in Side for kind in self.kinds}
        self._sources_read = asyncio.Event()
        self._read_at: float | None = None
        self._has_failed = False
        self._peak = 0

    def mark_read(self, side: Side, kind: str, *, failed: bool = False) -> None:
        """Record that the recent part of a list has been read. Further calls for the list have no effect."""
        if (side, kind) not in self._unread:
            return
        self._unread.remove((side, kind))
        self._has_failed |= failed
        if all(unread_side is not Side.EMIAS for unread_side, _ in self._unread):
            self._sources_read.set()
        if not self._unread and not self._has_failed:
            self._read_at = self._app.context.clock.now()

    async def wait_for_other_kinds(self, kind: str) -> None:
        """Record that EMIAS has returned a kind's recent records, and wait for those of the other kinds."""
        self.mark_read(Side.EMIAS, kind)
        await self._sources_read.wait()

    async def watch(self) -> None:
        """Report the progress until the recent records are complete."""
        while self.completed_at is None:  # noqa: ASYNC110  # other processes deliver too
            await asyncio.sleep(await self.check())

    async def check(self) -> float:
        """Report the progress or the completion. Return the pause before the next check, in seconds."""
        if self._read_at is None or self.completed_at is not None:
            return CHECK_SECONDS
        app = self._app
        count = partial(self._count_pending, read_at=self._read_at)
        pending, pause_seconds = await timed_read(app.database, count, CHECK_SECONDS)
        if pending is None:
            return pause_seconds
        self._peak = max(self._peak, pending, 1)
        self._run(STEP, self._peak - pending, self._peak)
        if not pending:
            now = datetime.fromtimestamp(app.context.clock.now(), UTC)
            self.completed_at = self._run.summary["recent_at"] = now.strftime("%Y-%m-%dT%H:%M:%SZ")
            await app.database.write(self._record_completion)
        return pause_seconds

    def _count_pending(self, tx: Transaction, read_at: float) -> int | None:
        """Count the recent deliveries that are not held.

        Return None if no such kind is being written, or a connected clinic's records are not all queued.
        """
        if connection_scans.connecting_kinds(tx).intersection(self.kinds):
            return None
        stages = kind_stages.stages(tx)
        if not any(stages[kind].stage.share for kind in self.kinds):
            return None
        kinds = [kind for kind in (*self.kinds, *self._parents) if stages[kind].stage.share]
        # Records that were listed before their patient was linked have no deliveries until they are read.
        return count_recent(tx, kinds, read_at) or len(pairs.ids_unread(tx))

    def _record_completion(self, tx: Transaction) -> None:
        runs.save_summary(tx, self._run.id, self._run.summary)
        append_journal_entry(tx, self._app, {"act": "migration.recent", "run": self._run.id})
