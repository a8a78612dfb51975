"""Store the position of a verification pass, so that it resumes after an error or a restart.

A checkpoint also lists the earlier records that still need attention: those that the list has omitted, and
the findings that are not ingested yet. The resumed pass reads them by ID, so an interruption loses none.
"""

from collections.abc import Collection
from functools import partial
from typing import Final

import msgspec

from medmost.domain.reads.rereads import confirmation_wait
from medmost.store import settings
from medmost.store.clock import StoreClock
from medmost.store.database import Database
from medmost.store.records import pair_queries
from medmost.store.transaction import Transaction
from medmost.sync.rereads.promises import Promise
from medmost.systems.contract import Cursor, Page

MAX_INTERVAL_SECONDS: Final = 60.0
MAX_AGE_SECONDS: Final = 3600.0
MAX_REFS: Final = 2000
"""The most records that a resumed pass reads by ID. With more, reading the list again is cheaper."""
END_MS: Final = 2**62


class Checkpoint(msgspec.Struct, frozen=True):
    """Every stored record that was modified before `reached_ms` is verified, except those in `refs`."""

    started_at: float  # identifies the pass
    saved_at: float
    cursor: Cursor
    reached_ms: int
    refs: list[str]


def _name(promise: Promise) -> str:
    return f"verified.{promise.kind}.{promise.group}.checkpoint"


def load(tx: Transaction, promise: Promise, started_at: float | None, now: float) -> Checkpoint | None:
    """Return the checkpoint of the pass that started at a time, unless it is too old."""
    if (stored := settings.setting(tx, _name(promise))) is None:
        return None
    checkpoint = msgspec.json.decode(stored, type=Checkpoint)
    is_recent = 0 <= now - checkpoint.saved_at < max(MAX_AGE_SECONDS, promise.seconds or 0.0)
    return checkpoint if is_recent and checkpoint.started_at == started_at else None


def delete(tx: Transaction, promise: Promise) -> None:
    settings.delete(tx, _name(promise))


class RangeProgress:
    """The progress of one attempt at one range of a pass."""

    def __init__(
        self,
        database: Database,
        clock: StoreClock,
        promise: Promise,
        started_at: float,
        resumed: Checkpoint | None,
    ) -> None:
        self._database = database
        self._clock = clock
        self._promise = promise
        self._started_at = started_at
        self._saved = resumed
        self._saved_at = clock.now()
        self._resumed_ms = resumed.reached_ms if resumed else 0
        self._reached_ms = self._resumed_ms
        self._cursor: Cursor = {}
        self._unlisted: set[str] = set()

    def advance(self, page: Page, unlisted: set[str]) -> bool:
        """Record a page that was compared, and return whether a checkpoint is due."""
        times = [record.modified_ms for record in page.observations if record.modified_ms]
        self._reached_ms = max(self._reached_ms, min(times, default=0))
        self._cursor = page.cursor
        self._unlisted = unlisted
        interval = min(MAX_INTERVAL_SECONDS, confirmation_wait(self._promise.seconds or 0.0))
        return not 0 <= self._clock.now() - self._saved_at < interval

    async def save(self, findings: Collection[str], until_ms: int | None) -> None:
        self._saved_at = self._clock.now()
        later = await self._database.read(
            partial(
                pair_queries.refs_to_verify,
                kind=self._promise.kind,
                since_ms=self._reached_ms,
                until_ms=until_ms or END_MS,
            )
        )
        refs = sorted({*(self._unlisted - later), *findings})
        if self._cursor and len(refs) + len(later - self._unlisted) <= MAX_REFS:
            self._saved = Checkpoint(self._started_at, self._saved_at, self._cursor, self._reached_ms, refs)
            value = msgspec.json.encode(self._saved).decode()
            await self._database.write(lambda tx: settings.set_setting(tx, _name(self._promise), value))

    async def interrupt(self, findings: Collection[str], until_ms: int | None) -> None:
        """Save the position after an error. A pass that is stuck starts again when the next one is due.

        Otherwise, one failing page would end the verification of all records before it.
        """
        if self._reached_ms > self._resumed_ms:
            await self.save(findings, until_ms)
        has_advanced = self._saved is not None and self._saved.reached_ms > self._resumed_ms
        if not has_advanced and self._clock.now() - self._started_at >= (self._promise.seconds or 0.0) / 2:
            await self.clear()

    async def clear(self) -> None:
        if self._saved is not None:
            await self._database.write(partial(delete, promise=self._promise))
