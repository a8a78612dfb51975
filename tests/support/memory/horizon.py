"""Dated records on both sides of the history horizon."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from medmost.config.horizons import horizons_of
from medmost.domain.record import Doc, Side
from medmost.store.leader import SoleProcess
from medmost.sync.engine.housekeeping import run_housekeeping
from medmost.sync.engine.pruning import apply_horizons
from support.memory.app import ManualClock, MemoryEnv, mappings, memory_env
from support.memory.samples import POLICY_NUMBER, document, iso_time
from support.memory.systems import MemorySystem

DAY = 86400
START = ManualClock().at
TIMES = {
    "result": ("taken_at", "issued_at"),
    "visit": ("starts_at", "ends_at"),
    "slot": ("starts_at", "ends_at"),
}


def dated(kind: str, side: Side, days: float, **changes: Any) -> Doc:
    """Return a record that is dated `days` after the start of the test."""
    first, last = TIMES[kind]
    at = START + days * DAY
    return document(kind, side, **{first: iso_time(at - 600), last: iso_time(at)}, **changes)


@asynccontextmanager
async def started(
    directory: Path, clock: ManualClock, days: int, previous: MemoryEnv | None = None, **options: Any
) -> AsyncIterator[MemoryEnv]:
    horizons = horizons_of({"result": days, "visit": days}, mappings())
    systems = {side: MemorySystem(side, lambda: datetime.fromtimestamp(clock.at, UTC)) for side in Side}
    systems = previous.systems if previous else systems
    async with memory_env(directory, clock=clock, horizons=horizons, systems=systems, **options) as env:
        await env.database.write(lambda tx: apply_horizons(tx, env.context))
        if previous is None:
            await env.link(POLICY_NUMBER)
        yield env


async def prune(env: MemoryEnv) -> None:
    await run_housekeeping(env.context, env.database, SoleProcess())
