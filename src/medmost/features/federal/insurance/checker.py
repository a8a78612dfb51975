"""A background job that queries ФЕРЗЛ sequentially at a limited rate. It never blocks other work."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from functools import partial
from typing import Final
from uuid import uuid4

import structlog

from medmost.domain import routes
from medmost.domain.errors import Fatal, MedmostError, Refused, Transient, Unusable
from medmost.domain.routes import Streak
from medmost.features.federal.insurance.client import DeferredResponse, FerzlClient
from medmost.features.federal.insurance.results import apply_response, records_to_read, store_token
from medmost.features.federal.insurance.schedule import (
    PolicyQuery,
    next_query,
    schedule_new_links,
    sweep_next_page,
)
from medmost.store.channels.policy_checks import DAY
from medmost.store.database import Database
from medmost.store.history import streaks
from medmost.sync.inbound.poll import Poller
from medmost.sync.pairs.context import Context

log = structlog.get_logger()
IDLE_POLL_SECONDS: Final = 30.0
"""Seconds between checks for due queries."""
SWEEP_PAGES: Final = 10
"""The pages of the daily sweep per `IDLE_POLL_SECONDS`, which is enough for about 28 million links."""
RECHECK_SECONDS: Final = 600.0
MAX_BACKOFF_SECONDS: Final = 3600.0
"""The maximum delay between queries, in seconds. The delay doubles with each consecutive failure."""


class PolicyChecker:
    """The policy verification job.

    Args:
        poller: The poller for EMIAS.
        every: The interval in seconds within which every linked patient is checked.
    """

    def __init__(
        self,
        context: Context,
        database: Database,
        poller: Poller,
        register: FerzlClient,
        *,
        every: float,
        per_minute: int,
    ) -> None:
        self._context = context
        self._database = database
        self._poller = poller
        self._client = register
        self._check_interval = every
        self._base_delay_seconds = 60.0 / per_minute
        self._failures = 0
        self._planned_at = 0.0
        self._swept_at: float | None = None
        self._is_idle = True

    async def run_next_query(self) -> bool:
        """Send the next query or poll for a deferred response. Return False if nothing is due."""
        await self._schedule_checks()
        while (query := await self._database.write(partial(next_query, context=self._context))) == "again":
            continue
        self._is_idle = query is None
        if query is None:
            await self._recheck_after_failure()
            return False
        try:
            await self._run_query(query)
            self._failures = 0
        except Unusable:  # a local database error, not a registry error
            raise
        except MedmostError as error:  # the query is retried after a day
            self._failures += 1
            log.warning("policy check failed; will retry in a day", code=error.code)
        return True

    async def _recheck_after_failure(self) -> None:
        """Send an empty query, because the failed ones wait for a day and cannot show an outage's end.

        If the empty query has worked all along, it proves nothing, and only a real query ends the failure.
        """
        streak = await self._database.read(partial(streaks.of_route, route=routes.FERZL))
        if _is_outage(streak) and abs(self._context.clock.now() - streak.last_at) >= RECHECK_SECONDS:
            await self._report(await self._probe())

    async def _probe(self) -> str | None:
        """Send an empty query. Return its error code, or None if the registry responds."""
        try:
            await self._client.probe(str(uuid4()))
        except (Transient, Fatal) as error:
            return error.code
        return None

    @asynccontextmanager
    async def _counting_result(self) -> AsyncIterator[None]:
        """Count a request to the registry. The rejection of one query is a response too."""
        try:
            yield
        except Refused:
            await self._report(None)
            raise
        except MedmostError as error:
            await self._count_failure(error.code)
            raise
        await self._report(None)

    async def _count_failure(self, code: str) -> None:
        """Count a failed query, and find out whether an empty one fails too."""
        streak = await self._database.read(partial(streaks.of_route, route=routes.FERZL))
        responds = not _is_outage(streak) and await self._probe() is None
        change = partial(Streak.failed, now=self._context.clock.now(), code=code, may_be_bad_record=responds)
        await self._database.write(partial(streaks.update, seen=streak, change=change))

    async def _report(self, code: str | None) -> None:
        await streaks.report(self._database, routes.FERZL, self._context.clock.now(), code)

    async def _schedule_checks(self) -> None:
        now = self._context.clock.now()
        if 0 <= now - self._planned_at < IDLE_POLL_SECONDS:
            return
        await self._database.write(lambda tx: schedule_new_links(tx, self._context, self._check_interval))
        # A new process sweeps too, because ФЕРЗЛ may have been disabled until now.
        if self._swept_at is None or self._swept_at // DAY != now // DAY:
            await self._continue_sweep(now)
        self._planned_at = now

    async def _continue_sweep(self, now: float) -> None:
        sweep = partial(sweep_next_page, context=self._context, every=self._check_interval)
        for _ in range(SWEEP_PAGES):
            if not await self._database.write(sweep):
                self._swept_at = now
                return

    async def _run_query(self, query: PolicyQuery) -> None:
        """Send a query and process the response. Errors from ФЕРЗЛ and EMIAS propagate to the caller."""
        request_id = query.request
        async with self._counting_result():
            if query.token is None:
                response = await self._client.query_policy(query.number, request_id)
            else:
                response = await self._client.fetch(query.token, request_id)
        if isinstance(response, DeferredResponse):
            await self._database.write(
                partial(store_token, context=self._context, request=request_id, token=response.token)
            )
            return
        refs = await self._database.read(lambda tx: records_to_read(tx, self._context, request_id, response))
        if refs:
            await self._poller.read_records(refs)
        await self._database.write(
            lambda tx: apply_response(tx, self._context, request_id, response, self._check_interval)
        )

    def next_delay(self) -> float | None:
        """Return the delay before the next query in seconds, or None if no query is due."""
        if self._is_idle:
            return None
        return min(self._base_delay_seconds * 2.0 ** min(self._failures, 20), MAX_BACKOFF_SECONDS)


def _is_outage(streak: Streak) -> bool:
    """Return whether an empty query has failed too."""
    return bool(streak.failures) and not streak.may_be_bad_record
