"""Read the clinic's records again, to find the changes that its lists do not announce (rule: bounded-error).

A pass reads a range of the list as an audit does, and then the stored records that the list omitted. It
starts when half of the promised time has passed, which leaves the other half for reading.
"""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import dataclass
from functools import partial
from typing import Final

import structlog

from medmost.config.settings import AuditSettings
from medmost.domain.errors import MedmostError, Transient, Unusable
from medmost.domain.horizon import starts_at
from medmost.domain.record import Observation, Side
from medmost.domain.rollout.stages import Stage
from medmost.store import settings
from medmost.store.controls import stages
from medmost.store.history import events
from medmost.store.records import cursors, pair_queries
from medmost.store.transaction import Transaction
from medmost.sync.inbound.poll import Poller
from medmost.sync.rereads import promises
from medmost.sync.rereads.current_versions import CurrentVersions
from medmost.sync.rereads.list_ranges import read_range
from medmost.sync.rereads.promises import DAY, Age, Group, Passes, Promise
from medmost.sync.stops.safety_stops import count_pairs
from medmost.systems.adapter.definition.capabilities import is_sorted, reports_deletes
from medmost.systems.adapter.definition.language import SystemFile
from medmost.systems.adapter.id_lookups import FRESH_SINCE
from medmost.systems.clock import MachineClock
from medmost.systems.contract import Cursor
from medmost.systems.http.context_vars import set_temporarily
from medmost.systems.http.limits import VERIFY_SHARE, request_purpose
from medmost.systems.settings import EmiasSettings
from medmost.translation import gettext as _

log = structlog.get_logger()
SIDE: Final = Side.EMIAS
UNVERIFIED: Final = "MM-UNVERIFIED"
RANGE_RECORDS: Final = 50_000
"""The size of the parts of a sorted list, after each of which an interrupted pass can resume."""
BOOKING_DAYS: Final = 90
"""The age of the appointments among which upcoming ones are sought, unless an older one is known."""
MAX_RETRY_SECONDS: Final = 300.0
MAX_SMALL_KIND_PAIRS: Final = 1_000
END_MS: Final = 2**62


@dataclass
class _Range:
    kind: str
    since_ms: int
    until_ms: int | None = None
    position: Cursor | None = None


class Verification:
    """The passes over the kinds whose changes the clinic system may not announce."""

    def __init__(
        self, poller: Poller, system: SystemFile, connection: EmiasSettings, audit: AuditSettings
    ) -> None:
        self._poller = poller
        self._context = poller.context
        self._database = poller.database
        self._audit = audit
        self._settings = connection
        self.definitions = {name: system.for_kind(name) for name in self._context.mappings}
        self.promises = {
            name: promises.promises_for(self._context.kind(name), definition, audit)
            for name, definition in self.definitions.items()
        }
        self._retry_at: dict[Promise, float] = {}
        self._overdue: dict[str, bool] = {}

    def of_group(self, group: Group) -> list[Promise]:
        every = (promise for of_kind in self.promises.values() for promise in of_kind)
        return [promise for promise in every if (promise.method, promise.group) == ("verification", group)]

    def collector(self, kind: str) -> CurrentVersions:
        return CurrentVersions(self._poller, kind, infers_deletes=self.definitions[kind].infers_deletes)

    async def run_due(self, group: Group) -> None:
        """Run the due passes of a group within the configured share of the rate limit."""
        for promise in self.of_group(group):
            now = self._context.clock.now()
            if now < self._retry_at.get(promise, 0.0) <= now + MAX_RETRY_SECONDS:
                continue
            if await self._database.read(partial(self._is_due, promise=promise)):
                with request_purpose("verify"), set_temporarily(VERIFY_SHARE, self._audit.verify_share):
                    await self._attempt(promise)

    async def run_for_command(self, kinds: Collection[str], *, in_service: bool) -> dict[str, MedmostError]:
        """Run the passes that belong to `medmost sync`, and return the error of each kind that failed.

        These are the due passes, unless the service runs them, and a pass over each small list whose
        deletions nothing else reveals.
        """
        errors = {}
        for kind in kinds:
            for promise in reversed(self.promises[kind]):
                is_due = partial(self._is_due, promise=promise, if_small=True, if_old=not in_service)
                if promise.method == "verification" and await self._database.read(is_due):
                    with request_purpose("audit"):
                        if error := await self._attempt(promise):
                            errors[kind] = error
                    break
        return errors

    def _is_due(
        self, tx: Transaction, promise: Promise, *, if_small: bool = False, if_old: bool = True
    ) -> bool:
        kind = promise.kind
        now = self._context.clock.now()
        is_polled = cursors.cycle_finish_times(tx).get((SIDE.value, kind)) is not None
        if not is_polled or stages.stages(tx)[kind].stage == Stage.STOPPED:
            return False
        if (
            if_small
            and self.definitions[kind].infers_deletes
            and count_pairs(tx, kind) <= MAX_SMALL_KIND_PAIRS
        ):
            return True
        age = now - promises.verified_at(tx, promise, now)
        return if_old and (age < 0 or age >= (promise.seconds or 0.0) / 2)

    async def _attempt(self, promise: Promise) -> MedmostError | None:
        try:
            with set_temporarily(FRESH_SINCE, MachineClock().monotonic()):
                await self._verify(promise)
        except Unusable:
            raise
        except MedmostError as error:
            log.warning(
                "verification failed, will retry", kind=promise.kind, group=promise.group, code=error.code
            )
            delay = min(MAX_RETRY_SECONDS, (promise.seconds or 0.0) / 8)
            self._retry_at[promise] = self._context.clock.now() + delay
            return error
        return None

    # ------------------------------------------------------------ one pass
    async def _verify(self, promise: Promise) -> None:
        kind = promise.kind
        group = promise.group
        clock = self._context.clock
        passes = await self._database.read(partial(promises.load, kind=kind, group=group))
        started_at = passes.started_at = passes.started_at or clock.now()
        records = self.collector(kind)
        try:
            if group == "upcoming":
                await self._verify_upcoming(kind, passes, records)
            elif group == "recent":
                since_ms = self._context.system_time_ms(SIDE, started_at - self._audit.recent_days * DAY)
                await self._read(_Range(kind, since_ms), passes, records)
            else:
                await self._verify_all(kind, passes, records)
        except MedmostError:
            await records.flush()
            raise
        await records.finish()
        done = Passes(started_at, clock.now() - started_at, passes.rows_per_page, passes.oldest_ms)
        await self._database.write(partial(promises.save, kind=kind, group=group, passes=done))

    async def _verify_all(self, kind: str, passes: Passes, records: CurrentVersions) -> None:
        while is_sorted(self.definitions[kind]):
            end_after = partial(
                pair_queries.end_after, kind=kind, side=SIDE, until_ms=END_MS, size=RANGE_RECORDS
            )
            end_ms = await self._database.read(partial(end_after, since_ms=passes.resume_ms))
            if end_ms == END_MS:
                break
            await self._read(_Range(kind, passes.resume_ms, end_ms), passes, records)
            await records.finish()
            passes.resume_ms = end_ms
            await self._database.write(partial(promises.save, kind=kind, group="all", passes=passes))
        await self._read(_Range(kind, passes.resume_ms), passes, records)
        if self._context.kind(kind).is_appointment:
            passes.oldest_ms = min((await self._upcoming(kind, 0)).values(), default=None)

    async def _verify_upcoming(self, kind: str, passes: Passes, records: CurrentVersions) -> None:
        """Read the upcoming appointments by their IDs, or in a list if that takes fewer requests."""
        of_all = await self._database.read(partial(promises.load, kind=kind, group="all"))
        since_ms = self._context.system_time_ms(SIDE, self._context.clock.now() - BOOKING_DAYS * DAY)
        known_ms = [time for time in (passes.oldest_ms, of_all.oldest_ms) if time is not None]
        is_first = passes.verified_at is None and of_all.verified_at is None
        upcoming = await self._upcoming(kind, 0 if is_first else min([since_ms, *known_ms]))
        passes.oldest_ms = min(upcoming.values(), default=None)
        if passes.oldest_ms is None:
            return
        listed_ms = passes.oldest_ms if self.definitions[kind].lists_changes else 0
        count = await self._database.read(
            partial(pair_queries.count_since, kind=kind, side=SIDE, since_ms=listed_ms)
        )
        rows_per_page = max(passes.rows_per_page, of_all.rows_per_page) or self._settings.page_size
        if len(upcoming) <= count / rows_per_page:
            await records.read(sorted(upcoming))
        else:
            await self._read(_Range(kind, passes.oldest_ms), passes, records)

    async def _upcoming(self, kind: str, since_ms: int) -> dict[str, int]:
        """Return the modification time of each upcoming appointment that has changed since a time, by ID."""
        definition = self._context.kind(kind)
        now = self._context.clock.now()
        ids = await self._database.read(partial(pair_queries.ids_with_copies, kind=kind, since_ms=since_ms))
        upcoming = {}
        for start in range(0, len(ids), 500):
            rows = await self._database.read(partial(self._context.load_pairs, ids=ids[start : start + 500]))
            for row in rows.values():
                state = row.pair.emias
                times = [starts_at(definition, side.current or {}) for side in (state, row.pair.gosuslugi)]
                times.append(state.summary.booked_until if state.summary else None)
                if state.ref and any(time is not None and time > now for time in times):
                    upcoming[state.ref] = state.modified_ms or 0
        return upcoming

    async def _read(self, part: _Range, passes: Passes, records: CurrentVersions) -> None:
        clock = self._context.clock
        requested_at = clock.now()

        async def on_page(page: list[Observation]) -> None:
            nonlocal requested_at
            if self._context.in_maintenance(SIDE):
                raise Transient("MM-SYS-WAIT", _("the system is in a maintenance window"))
            passes.rows_per_page = max(passes.rows_per_page, len(page))
            await records.add(page, requested_at)
            requested_at = clock.now()

        def stored_refs(tx: Transaction) -> set[str]:
            if not reports_deletes(self.definitions[part.kind]):  # a read could not confirm a deletion
                return set()
            return pair_queries.refs_to_verify(tx, part.kind, part.since_ms, part.until_ms or END_MS)

        unlisted = await read_range(
            self._poller.system,
            part,
            self._settings.overlap,
            stored_refs=partial(self._database.read, stored_refs),
            on_page=on_page,
        )
        await records.read(unlisted)

    # ------------------------------------------------------------ ages
    async def ages(self) -> list[Age]:
        return await self._database.read(
            partial(promises.ages, promises=self.promises, now=self._context.clock.now())
        )

    async def check_ages(self) -> None:
        """Raise or end the alert of each kind whose oldest unverified record has crossed its limit."""
        ages = await self.ages()
        now = self._context.clock.now()
        statuses = await self._database.read(stages.stages)
        overdue = {age.kind: False for age in ages}
        overdue |= {age.kind: statuses[age.kind].stage != Stage.STOPPED for age in ages if age.overdue}

        def record(tx: Transaction) -> None:
            if settings.setting(tx, promises.TRACKED_SINCE) is None:
                settings.set_setting(tx, promises.TRACKED_SINCE, str(now))
            for kind, is_overdue in overdue.items():
                name = f"verified.{kind}.overdue"
                if is_overdue != (settings.setting(tx, name) == "1"):
                    settings.set_setting(tx, name, str(int(is_overdue)))
                    event = "stale" if is_overdue else "stale-ok"
                    events.add_event(tx, now, event, system=SIDE.value, kind=kind, code=UNVERIFIED)

        if overdue != self._overdue:
            await self._database.write(record)
            self._overdue = overdue
            self._poller.wakeup.notify("notify")
