"""When the systems are read, how much is asked of them, when they rest: shown, and changed live."""

from __future__ import annotations

import msgspec

from medmost.app import App
from medmost.config import limits
from medmost.domain.errors import Fatal
from medmost.domain.record import BOTH, Side
from medmost.features.common.service import known_kinds, note
from medmost.features.schedule.schemas import (
    LimitsChange,
    PlaceLimits,
    Reading,
    ReadNow,
    ResetLimits,
    Schedule,
    SetLimits,
    ShowSchedule,
    SystemLimits,
)
from medmost.features.stages import pause_store
from medmost.features.stages.pause_store import pause_told
from medmost.logging import mask
from medmost.store.records import cursors, inbox
from medmost.store.transaction import Transaction
from medmost.sync.engine import live_settings
from medmost.sync.engine.live_settings import Change


async def show_schedule(app: App, _: ShowSchedule) -> Schedule:
    """Returns when each kind is read next, the limits that are kept, and when a system rests."""
    now, plan = app.context.clock.now(), app.engine
    await app.agreed.look()
    passes, standing, heard, paused = await app.database.read(
        lambda tx: (
            cursors.cycle_finish_times(tx),
            live_settings.changes(tx),
            {side: inbox.last_received_at(tx, side) for side in BOTH},
            pause_store.standing(tx),
        )
    )

    def reading(side: Side, kind: str) -> Reading:
        ended, at = passes.get((side.value, kind)), plan.next_poll.get((side, kind))
        return Reading(
            None if ended is None else max(0.0, now - ended),
            None if at is None else max(0.0, at - now),
            plan.schedule.intervals.get((side, kind)),
        )

    config = app.agreed.config
    ends = {Side.GOSUSLUGI: config.systems.gosuslugi, Side.EMIAS: config.systems.emias}
    return Schedule(
        kinds={kind: {side.value: reading(side, kind) for side in BOTH} for kind in app.context.mappings},
        poll=msgspec.to_builtins(config.poll),
        brakes=msgspec.to_builtins(config.brakes),
        systems={
            side.value: SystemLimits(
                address=end.base_url, environment=end.environment, per_minute=end.per_minute,
                in_flight=end.in_flight, deadline=end.deadline, maintenance=list(end.maintenance),
                resting=app.context.in_maintenance(side), heard=heard[side],
                pause=pause_told(paused[side.value]) if side.value in paused else None,
            )
            for side, end in ends.items()
        },
        changed={name: LimitsChange(change.by, change.at, change.why) for name, change in standing.items()},
    )  # fmt: skip


async def read_now(app: App, request: ReadNow) -> dict[str, list[str]]:
    """Has both systems read again at the next turn, whichever process reads them: one kind, or all."""
    kinds = known_kinds(app, request.kind or None)

    def write(tx: Transaction) -> None:
        live_settings.request_poll(tx, kinds, app.context.clock.now())
        note(tx, app, {"act": "schedule.hurry", "kinds": kinds, "actor": request.actor})

    await app.database.write(write)
    await app.agreed.look()
    return {"hurried": kinds}


async def set_limits(app: App, request: SetLimits) -> PlaceLimits:
    """Changes the limits of one place (poll, brakes, gosuslugi, emias);
    they hold at once and after a restart.

    Raises:
        Fatal MM-LIMIT-VALUE: out of bounds, or no such place.
    """
    place, why = request.place, mask(request.reason[:500])
    values = msgspec.to_builtins(limits.checked(app.config, place, request.values))
    change = Change(values=values, by=request.actor, at=app.context.clock.now(), why=why)

    def write(tx: Transaction) -> None:
        live_settings.store_override(tx, place, change)
        reason = {"reason": why} if why else {}
        note(tx, app, {"act": "limits.set", "place": place, **values, **reason, "actor": request.actor})

    await app.database.write(write)
    await app.agreed.look()
    return PlaceLimits(place, values)


async def reset_limits(app: App, request: ResetLimits) -> dict[str, str]:
    """Lets the configuration's limits hold again. Raises Fatal MM-LIMIT-NONE where they do already."""

    def write(tx: Transaction) -> None:
        if not live_settings.store_override(tx, request.place, None):
            raise Fatal(
                "MM-LIMIT-NONE",
                "Этот предел не меняли: возвращать нечего",
                "this limit was not changed: nothing to reset",
            )
        note(tx, app, {"act": "limits.reset", "place": request.place, "actor": request.actor})

    await app.database.write(write)
    await app.agreed.look()
    return {"place": request.place}
