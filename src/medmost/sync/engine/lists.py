"""Read the lists of one system so that a long or slow list does not delay the others."""

import asyncio
from collections.abc import Awaitable, Callable, Collection
from contextlib import suppress
from typing import Final, Self

from medmost.sync.inbound.poll import ProgressCallback

HEAD_START_PAGES: Final = 5
HEAD_START_SECONDS: Final = 5.0
"""The next list starts when the previous one has ended, read this many pages or run for this long."""


class ListReaders[T]:
    """The running polling cycles of one system, by kind. Leaving the context cancels them.

    Short lists are read one after another, so parents are usually stored before their children. A longer list
    continues in the background, and its pages are interleaved with those of the following lists. Cancellation
    loses nothing, because each page is committed together with its cursor.
    """

    def __init__(self, on_finish: Callable[[], None] = lambda: None) -> None:
        self._tasks: dict[str, asyncio.Task[T]] = {}
        self._on_finish = on_finish

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        for task in self._tasks.values():
            task.cancel()
        await asyncio.gather(*self._tasks.values(), return_exceptions=True)

    async def start(self, kind: str, poll: Callable[[ProgressCallback], Awaitable[T]]) -> None:
        """Start a cycle, and return when the next one may start. `poll` must report each page."""
        may_continue = asyncio.Event()
        pages = 0

        def on_page(_read: int, _total: int | None) -> None:
            nonlocal pages
            pages += 1
            if pages >= HEAD_START_PAGES:
                may_continue.set()

        async def run() -> T:
            try:
                return await poll(on_page)
            finally:
                may_continue.set()
                self._on_finish()

        self._tasks[kind] = asyncio.create_task(run())
        with suppress(TimeoutError):
            async with asyncio.timeout(HEAD_START_SECONDS):
                await may_continue.wait()

    def running(self) -> Collection[str]:
        """Return the kinds that are being read. Raise the exception of a cycle that has failed."""
        for kind in [kind for kind, task in self._tasks.items() if task.done()]:
            self._tasks.pop(kind).result()
        return set(self._tasks)

    async def results(self) -> dict[str, T]:
        """Wait for all cycles, and return their results in the order in which they started."""
        return dict(zip(self._tasks, await asyncio.gather(*self._tasks.values()), strict=True))
