"""Plan a clinic's records again after it was connected or disconnected (rule: connected-clinics-only).

This can take days in a city, so it has its own loop. A batch and its position are committed together, and
processes that share a database take turns.
"""

import asyncio
from collections.abc import Callable
from typing import Final

from medmost.domain.record import Side
from medmost.sleep import sleep_unless_stopped
from medmost.store.controls import connection_scans
from medmost.store.database import Database
from medmost.store.transaction import Transaction
from medmost.sync.pairs.context import Context
from medmost.sync.rereads.due_pairs import recheck

POLL_SECONDS: Final = 5.0
PAUSE_SECONDS: Final = 0.1
"""The time between two batches, in which the process's other writes do not wait."""


async def plan_until_stopped(
    context: Context, database: Database, notify: Callable[[str], object], stop: asyncio.Event
) -> None:
    """Plan the pending batches until `stop` is set. `notify` wakes the loop with the given topic."""
    while not stop.is_set():
        if has_planned := await plan_next_batch(context, database):
            notify("deliver.gosuslugi")
        await sleep_unless_stopped(stop, PAUSE_SECONDS if has_planned else POLL_SECONDS)


async def plan_all(context: Context, database: Database) -> bool:
    """Plan all pending batches, and return whether there were any."""
    was_pending = False
    while await plan_next_batch(context, database):
        was_pending = True
    return was_pending


async def plan_next_batch(context: Context, database: Database) -> bool:
    """Plan the next batch, and return False if none is pending."""

    def plan(tx: Transaction) -> None:
        if ids := connection_scans.take_batch(tx, context.mappings):
            recheck(tx, context, [(id_, "") for id_ in sorted(ids)])

    if not await database.read(lambda tx: connection_scans.is_pending(tx, context.mappings)):
        return False
    await database.write(plan)
    context.schema_watch.to_read.add(Side.EMIAS)  # a withheld record may have no stored body
    return True
