"""Run the pending upgrade steps, and log their progress."""

import time
from functools import partial
from typing import Final

import structlog

from medmost.store.controls import upgrade_steps
from medmost.store.database import Database
from medmost.store.records import pairs
from medmost.store.transaction import Transaction, lock_exclusive
from medmost.sync.drift.held_fields import reload_holds
from medmost.sync.pairs.context import Context
from medmost.upgrades import steps
from medmost.upgrades.steps import Step

log = structlog.get_logger()
PAUSE_SECONDS: Final = 0.05
"""The time between two background batches, in which the process's other writes do not wait."""
IDLE_SECONDS: Final = 15.0
LOG_SECONDS: Final = 10.0


class Upgrade:
    """The steps that one process has yet to see finished. Another process may be running them too."""

    def __init__(self, context: Context, database: Database) -> None:
        self._context = context
        self._database = database
        self._pending: list[Step] | None = None
        self._logged_at: float | None = None

    async def run_before_start(self) -> None:
        """Finish the steps that the main path relies on."""
        if pending := await self._database.read(steps.pending):
            await self._database.write(partial(upgrade_steps.announce, settings=[s.setting for s in pending]))
        for step in pending:
            while step.delays_start and await self._run(step):
                continue

    async def run_next_batch(self) -> bool:
        """Run one batch of the first pending step, and return whether more remain."""
        if self._pending is None:
            self._pending = await self._database.read(steps.pending)
        if self._pending and not await self._run(self._pending[0]):
            del self._pending[0]
        return bool(self._pending)

    async def run_all(self) -> None:
        while await self.run_next_batch():
            continue

    def busy_delay(self) -> float | None:
        return PAUSE_SECONDS if self._pending else None

    async def _run(self, step: Step) -> bool:
        """Run one batch, and return whether the step has more. A step with one batch is not logged."""
        position = await self._database.write(partial(self._write_batch, step=step))
        fields = {"step": f"{steps.STEPS.index(step) + 1}/{len(steps.STEPS)}", "name": step.setting}
        if position is None:
            if self._logged_at is not None:
                log.info("an upgrade step has finished", **fields)
            self._logged_at = None
        elif self._logged_at is None or time.monotonic() - self._logged_at >= LOG_SECONDS:
            self._logged_at = time.monotonic()
            if position:
                share = await self._database.read(partial(pairs.share_up_to, id_=position))
                fields["done"] = f"{share:.0%}"
            log.info("upgrading stored data", **fields, delays_start=step.delays_start)
        return position is not None

    def _write_batch(self, tx: Transaction, step: Step) -> int | None:
        if step.delays_start:
            lock_exclusive(tx)  # workers start together, and no lease exists yet
            reload_holds(tx, self._context)
        return steps.run_batch(tx, self._context, step)
