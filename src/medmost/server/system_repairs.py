"""Background jobs that finish the work which a temporary failure of a system interrupted."""

from __future__ import annotations

import asyncio
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

import structlog

from medmost.app import App
from medmost.domain.errors import MedmostError, Unusable
from medmost.domain.record import Side
from medmost.domain.rollout.stages import Stage
from medmost.features.audit.reservations import may_write_slots
from medmost.sleep import sleep_unless_stopped
from medmost.store.controls import stages
from medmost.sync.rereads.held_records import HeldRereads
from medmost.systems.contract import ComposesRecords, ReservesSlots

log = structlog.get_logger()
SIDE: Final = Side.EMIAS
RESERVATIONS_SECONDS: Final = 15.0
REREAD_SECONDS: Final = 30.0


async def finish_reservations(app: App, stop: asyncio.Event) -> None:
    """Free the slots of interrupted bookings and cancellations."""
    system = app.systems[SIDE]
    while isinstance(system, ReservesSlots) and not stop.is_set():
        if await _is_responsible(app) and await may_write_slots(app.context, app.database):
            with _retried_later("slot reservations could not be checked, will retry"):
                if freed := await system.finish_reservations():
                    log.info("freed the slots of interrupted bookings and cancellations", slots=freed)
        await sleep_unless_stopped(stop, RESERVATIONS_SECONDS)


async def reread_held_records(app: App, stop: asyncio.Event) -> None:
    """Read a batch of each kind's held records periodically."""
    system = app.systems[SIDE]
    if not isinstance(system, ComposesRecords):
        return
    rereads = HeldRereads(app.engine.pollers[SIDE], system)
    while not stop.is_set():
        if await _is_responsible(app):
            statuses = await app.database.read(stages.stages)
            for kind in list(app.context.mappings):
                if statuses[kind].stage != Stage.STOPPED:
                    with _retried_later("held records could not be read again, will retry"):
                        await rereads.read_batch(kind)
        await sleep_unless_stopped(stop, REREAD_SECONDS)


async def _is_responsible(app: App) -> bool:
    is_available = app.engine.reachable[SIDE] and not app.context.in_maintenance(SIDE)
    return is_available and await app.engine.leaders.leader_for("schedule").is_leader()


@contextmanager
def _retried_later(event: str) -> Iterator[None]:
    try:
        yield
    except Unusable:
        raise
    except MedmostError as error:
        log.warning(event, system=SIDE.value, code=error.code)
