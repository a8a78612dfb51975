"""Read and ingest the last few seconds of one list (rule: quick-read-is-no-cycle).

Like a webhook, a quick read only makes a change arrive sooner. It leaves the stored cursor, the cycle's times
and the counters of the safety stops alone, so the next polling cycle finds any change that it has missed.
"""

from collections.abc import AsyncIterator
from typing import Literal

from msgspec.structs import replace

from medmost.domain.record import POLICY
from medmost.store.leader import Leadership
from medmost.sync.inbound.poll import Poller, PollResult, ProgressCallback
from medmost.systems.contract import ListsRecentChanges, Page, reading
from medmost.systems.http.limits import request_purpose


class QuickRead(Poller):
    """A read of the changes of the last `seconds`. `poll_once` runs it."""

    def __init__(self, poller: Poller, source: ListsRecentChanges, seconds: float) -> None:
        super().__init__(poller.context, poller.database, poller.system, poller.wakeup)
        self._source = source
        self._seconds = seconds

    async def _run_cycle(
        self,
        kind: str,
        mode: Literal["changes", "everything"],
        leadership: Leadership,
        result: PollResult,
        on_progress: ProgressCallback,
    ) -> None:
        with request_purpose("quick"), reading(known=self._unchanged):
            await self._ingest_pages(
                kind,
                self._pages(kind),
                result,
                f"poll.{mode}",
                self.context.new_correlation_id(),
                save_cursor=False,
                leadership=leadership,
                on_progress=on_progress,
            )

    async def _pages(self, kind: str) -> AsyncIterator[Page]:
        """Yield the pages that have records, so that an idle list causes no write transaction.

        An invalid card is not omitted, because it can show that a number has passed to another person.
        """
        async for listed in self._source.recent_changes(kind, self._seconds):
            page = listed if kind == POLICY else self._without_invalid(listed)
            if page.observations:
                yield page

    def _without_invalid(self, page: Page) -> Page:
        """Leave the invalid records to a later read, because the clinic may still be saving their parts.

        Such a record would open a task, withdraw its copy, and count toward holding a field.
        """
        records = self.context.map_page(page.observations, indexed=False)
        valid = (record for record in records if record.reading is None or not record.reading.problems)
        return replace(page, observations=tuple(record.observation for record in valid))
