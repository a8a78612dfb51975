"""The reader of the records that were listed before their patients were linked.

Its reads take history's turns and can last for hours, so it has its own loop.
"""

import asyncio

import structlog

from medmost import failures
from medmost.domain.errors import Unusable
from medmost.store.leader import Leaders
from medmost.store.records import pairs
from medmost.store.records.consents import links
from medmost.sync.inbound.poll import Poller
from medmost.sync.rereads.patient_links import read_unread_links

log = structlog.get_logger()
LEASE_RETRY_SECONDS = 1.0


class BacklogReader:
    """The reader for one system. Only one task of one process reads at a time."""

    def __init__(self, poller: Poller, leaders: Leaders) -> None:
        self._poller = poller
        self._leaders = leaders
        self._due = asyncio.Event()
        self._reading = asyncio.Lock()

    def wake(self) -> None:
        self._due.set()

    async def run(self, stop: asyncio.Event) -> None:
        """Read the backlog after each call of `wake`, which must also follow `stop`."""
        while await self._due.wait() and not stop.is_set():
            self._due.clear()
            await self._read()

    async def finish(self) -> None:
        """Read the backlog, after waiting for any other process that is reading it."""
        while not await self._read():  # noqa: ASYNC110  # another process cannot set an event
            await asyncio.sleep(LEASE_RETRY_SECONDS)

    async def _read(self) -> bool:
        """Read the backlog, or return False if another process is reading it. A failure schedules a retry."""
        side = self._poller.side
        try:
            async with self._reading:
                return await self._read_as_leader()
        except Unusable:
            raise
        except Exception as error:
            self._poller.context.schema_watch.to_read.add(side)
            code = failures.contained(error, "reading single records failed", system=side.value).code
            log.warning("reading single records failed, will retry", system=side.value, code=code)
            return True

    async def _read_as_leader(self) -> bool:
        poller = self._poller
        if not await poller.database.read(lambda tx: pairs.ids_newly_linked(tx, limit=1)):
            return True
        leader = self._leaders.leader_for(f"backlog.{poller.side}")
        try:
            while not poller.database.shared or await leader.is_leader():
                await read_unread_links(poller.context, poller.database, poller, set())
                if not await poller.database.write(links.mark_read):
                    return True
                # The next batch of links can have records in the other system too.
                poller.context.schema_watch.to_read.add(poller.side.other)
            return False
        finally:
            await leader.release()
