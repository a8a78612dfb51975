"""The task that runs background activity in one system at an adjustable rate."""

import asyncio
import logging
from contextlib import suppress
from typing import Protocol

_LOG = logging.getLogger("medmost_stand.life")


class ActionSource(Protocol):
    """An object that performs one user action at a time, such as `users.UserActivity`."""

    async def act(self) -> None: ...


class ActivityScheduler:
    """The scheduler of background activity. `rate` is in actions per second, and 0 means stopped.

    If an action fails, the exception type is logged and the activity continues.
    """

    def __init__(self, source: ActionSource) -> None:
        self._source = source
        self._task: asyncio.Task[None] | None = None
        self.rate = 0.0
        self.action_count = 0
        self.failed = 0

    async def set(self, rate: float) -> None:
        """Change the rate. Any action started at the previous rate has ended when this returns."""
        await self.stop()
        self.rate = rate
        if rate > 0:
            self._task = asyncio.create_task(self._run(1 / rate))

    async def stop(self) -> None:
        """Stop the activity."""
        self.rate = 0.0
        task = self._task
        self._task = None
        if task is not None:
            task.cancel()
            with suppress(asyncio.CancelledError):
                await task

    async def _run(self, interval_seconds: float) -> None:
        loop = asyncio.get_running_loop()
        due = loop.time()
        while True:
            try:
                await self._source.act()
                self.action_count += 1
            # A failed action must not stop the loop. Log only the exception type, not any data.
            except Exception as error:
                self.failed += 1
                _LOG.warning(
                    "background activity: an action failed with %s, continuing", type(error).__name__
                )
            due = max(due + interval_seconds, loop.time() - 1)  # limit the catch-up burst after a stall
            await asyncio.sleep(max(0.0, due - loop.time()))
