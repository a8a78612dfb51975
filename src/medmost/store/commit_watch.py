"""Detect that commits have stopped although the database still responds to reads."""

import asyncio
import time
from collections.abc import Callable
from typing import Final

import structlog

from medmost.sleep import sleep_unless_stopped
from medmost.store import settings
from medmost.store.database import Database

log = structlog.get_logger()
PROBE_SECONDS: Final = 10.0
STALL_SECONDS: Final = 25.0
DIAGNOSIS_SECONDS: Final = 5.0


class CommitWatch:
    """A periodic write that queues behind the process's other writes. It sets `Database.stalled`."""

    def __init__(self, database: Database, stall_seconds: float = STALL_SECONDS) -> None:
        self._database = database
        self._stall_seconds = stall_seconds

    async def run(self, stop: asyncio.Event, on_change: Callable[[str | None], None]) -> None:
        on_change(None)
        while not stop.is_set():
            await self.probe(on_change)
            await sleep_unless_stopped(stop, PROBE_SECONDS)

    async def probe(self, on_change: Callable[[str | None], None]) -> None:
        """Commit once, and report the cause for as long as that is overdue."""
        database = self._database
        name = f"alive.{self._database.writer}"
        commit = asyncio.ensure_future(
            database.write(lambda tx: settings.set_setting(tx, name, str(time.time())))
        )
        try:
            while not (await asyncio.wait([commit], timeout=self._stall_seconds))[0]:
                if (cause := await self._cause()) != database.stalled:
                    log.error("commits have stopped, nothing is sent", code=cause)
                    database.stalled = cause
                    on_change(cause)
            commit.result()
        finally:
            commit.cancel()
        if database.stalled:
            log.info("commits have resumed", after=database.stalled)
            database.stalled = None
            on_change(None)

    async def _cause(self) -> str:
        try:
            return await asyncio.wait_for(self._database.stall_cause(), DIAGNOSIS_SECONDS)
        except TimeoutError:
            return "MM-STATE-SERVER"
