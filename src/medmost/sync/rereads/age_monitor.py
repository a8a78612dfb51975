"""Report the kinds whose records have not been verified within their stated time (rule: bounded-error)."""

from collections.abc import Mapping
from functools import partial
from typing import Final

from medmost.domain.record import Side
from medmost.domain.rollout.stages import Stage
from medmost.store import settings
from medmost.store.controls import stages
from medmost.store.database import Database
from medmost.store.history import events, incidents, stale_lists
from medmost.store.history.stale_lists import ROWS_SKIPPED, UNVERIFIED, StaleList
from medmost.store.records.reads.passes import load_passes
from medmost.store.repeated_reads import sharing_reads
from medmost.store.transaction import Transaction
from medmost.sync.inbound.skipped_entries import has_skipped
from medmost.sync.pairs.context import Context
from medmost.sync.rereads import promises
from medmost.sync.rereads.promises import Age, Promise

SIDE: Final = Side.EMIAS
CATCH_UP_SECONDS: Final = 900.0


class AgeMonitor:
    """The alerts of all kinds. A skipped row is reported for `skip_seconds`."""

    def __init__(
        self, context: Context, database: Database, by_kind: Mapping[str, list[Promise]], skip_seconds: float
    ) -> None:
        self._context = context
        self._database = database
        self._promises = by_kind
        self._skip_seconds = skip_seconds
        self._reported: list[StaleList] | None = None
        self._excused_until = 0.0

    def ages(self, tx: Transaction) -> list[Age]:
        windows = self._context.limits.windows.get(SIDE, ())
        return promises.ages(sharing_reads(tx), self._promises, self._context.clock.now(), windows)

    async def check(self) -> bool:
        """Raise or end each kind's alert, and return whether anything has changed."""
        if await self._is_access_denied():
            return False
        unverified = await self._database.read(self._unverified)
        if unverified == self._reported:
            return False
        await self._database.write(partial(self._record, unverified=unverified))
        self._reported = unverified
        return True

    async def _is_access_denied(self) -> bool:
        """Return whether denied access, which has its own alert, explains the delay, also just after it."""
        now = self._context.clock.now()
        for incident in await self._database.read(partial(incidents.ongoing, events=["token"])):
            if incident.system == SIDE:
                self._excused_until = now + min(now - incident.since, CATCH_UP_SECONDS)
        return 0 <= self._excused_until - now <= CATCH_UP_SECONDS

    def _unverified(self, tx: Transaction) -> list[StaleList]:
        now = self._context.clock.now()
        statuses = stages.stages(tx)
        found: dict[str, StaleList] = {}
        for age in sorted(self.ages(tx), key=lambda age: not age.overdue):
            if age.kind in found or statuses[age.kind].stage == Stage.STOPPED:
                continue
            if age.overdue:
                error = load_passes(tx, age.kind, age.group).last_error
            elif has_skipped(tx, age.kind, now - self._skip_seconds):
                error = ROWS_SKIPPED
            else:
                continue
            found[age.kind] = StaleList(SIDE.value, age.kind, UNVERIFIED, round(now - age.seconds), error)
        return list(found.values())

    def _record(self, tx: Transaction, unverified: list[StaleList]) -> None:
        now = self._context.clock.now()
        if settings.setting(tx, promises.TRACKED_SINCE) is None:
            settings.set_setting(tx, promises.TRACKED_SINCE, str(now))
        stale_lists.save(tx, UNVERIFIED, unverified)
        for kind in self._promises:
            name = f"verified.{kind}.overdue"
            is_overdue = any(entry.kind == kind for entry in unverified)
            if is_overdue != (settings.setting(tx, name) == "1"):
                settings.set_setting(tx, name, str(int(is_overdue)))
                event = "stale" if is_overdue else "stale-ok"
                events.add_event(tx, now, event, system=SIDE.value, kind=kind, code=UNVERIFIED)
