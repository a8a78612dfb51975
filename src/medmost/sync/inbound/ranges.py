"""Ingest a part of a list whose position the caller stores, such as one slice of a migration."""

from collections.abc import AsyncIterator, Callable
from functools import partial
from typing import Literal

from medmost.store.history import journal
from medmost.store.leader import Leadership
from medmost.sync.inbound.poll import Poller, PollResult, ProgressCallback
from medmost.systems.contract import Page, reading
from medmost.systems.http.pacing import as_history


class RangePoller(Poller):
    """A poller that ingests the caller's pages and leaves the list's cursor and polling cycle unchanged.

    `pages` is called again after a transient error, and must continue after the last page that was ingested.
    """

    def __init__(self, poller: Poller, pages: Callable[[], AsyncIterator[Page]]) -> None:
        super().__init__(poller.context, poller.database, poller.system, poller.wakeup)
        self._pages = pages

    async def _run_cycle(
        self,
        kind: str,
        mode: Literal["changes", "everything"],
        leadership: Leadership,
        result: PollResult,
        on_progress: ProgressCallback,
    ) -> None:
        age = await self.database.read(partial(journal.age_seconds, now=self.context.clock.now()))
        with reading(known_for_seconds=age):
            await self._ingest_pages(
                kind,
                as_history(self._pages()),
                result,
                f"poll.{mode}",
                self.context.new_correlation_id(),
                save_cursor=False,
                leadership=leadership,
                on_progress=on_progress,
            )
