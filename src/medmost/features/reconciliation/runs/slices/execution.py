"""Execution of slices under a lease."""

import asyncio
import contextlib
from collections.abc import Awaitable, Callable
from functools import partial
from typing import Final

from medmost.domain.errors import Fatal, MedmostError, StatementTimeout, Transient, Unusable
from medmost.features.reconciliation.runs.slices import store as slices
from medmost.features.reconciliation.runs.slices.store import Selection, Slice
from medmost.store.clock import StoreClock
from medmost.store.database import Database
from medmost.store.leader import LEASE_SECONDS, RENEW_INTERVAL_SECONDS

Execute = Callable[[Slice], Awaitable[None]]
"""A function that does the work of a slice and sets its `result`."""
WAIT_SECONDS: Final = 0.5
"""The interval at which a run checks the slices that other workers hold."""


async def execute_next(database: Database, clock: StoreClock, selection: Selection, execute: Execute) -> bool:
    """Claim and execute one slice, and store its result or error. Return False if none is available."""
    claimed = await database.write(lambda tx: slices.claim(tx, selection, clock.now()))
    if claimed is None:
        return False
    renewal = asyncio.create_task(_renew(database, clock, claimed))
    try:
        await execute(claimed)
        claimed.state = "done"
    except MedmostError as error:
        if isinstance(error, Unusable) and not isinstance(error, StatementTimeout):
            raise
        claimed.state = "failed"
        claimed.result["error"] = [error.code, error.ru, error.en, isinstance(error, Transient)]
    finally:
        renewal.cancel()
        with contextlib.suppress(asyncio.CancelledError):
            await renewal
    claimed.finished_at = clock.now()
    await database.write(partial(slices.save, claimed=claimed))
    return True


async def _renew(database: Database, clock: StoreClock, claimed: Slice) -> None:
    while True:
        await asyncio.sleep(RENEW_INTERVAL_SECONDS)
        if not await database.write(lambda tx: slices.renew(tx, claimed, clock.now() + LEASE_SECONDS)):
            return


async def execute_all(
    database: Database,
    clock: StoreClock,
    selection: Selection,
    execute: Execute,
    on_progress: Callable[[], Awaitable[object]],
) -> MedmostError | None:
    """Execute slices together with the other workers until all are done or one has failed.

    `on_progress` is called between slices and while waiting. Return the error of a failed slice.
    """
    while True:
        counts = await database.read(partial(slices.count_by_state, selection=selection))
        done = counts.get("done", 0)
        total = sum(counts.values())
        await on_progress()
        if counts.get("failed") and (
            failed := await database.read(partial(slices.first_failed, selection=selection))
        ):
            code, ru, en, transient = failed.result["error"]
            return Transient(code, ru, en) if transient else Fatal(code, ru, en)
        if done == total:
            return None
        if not await execute_next(database, clock, selection, execute):
            await asyncio.sleep(WAIT_SECONDS)
