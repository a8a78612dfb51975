"""Operations that return the polling schedule and limits, and update them at runtime."""

import msgspec

from medmost.app import App
from medmost.config import limits
from medmost.domain.errors import Fatal
from medmost.domain.record import BOTH, Side
from medmost.features.common.service import append_journal_entry, resolve_kinds
from medmost.features.daily_work.schedule.schemas import (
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
from medmost.features.rollout.stages import pause_store
from medmost.features.rollout.stages.pause_store import pause_details
from medmost.logging import mask_user_text
from medmost.operations.effects import Effect
from medmost.store.records.reads import cursors, inbox
from medmost.store.transaction import Transaction
from medmost.sync.engine import live_settings
from medmost.sync.engine.live_settings import Override
from medmost.translation import gettext as _


async def show_schedule(app: App, _: ShowSchedule) -> Schedule:
    """Return the next poll time of each kind, the current limits and the maintenance windows."""
    now = app.context.clock.now()
    engine = app.engine
    await app.live_settings.check()
    finish_times, overrides, last_webhooks, paused = await app.database.read(
        lambda tx: (
            cursors.cycle_finish_times(tx),
            live_settings.changes(tx),
            {side: inbox.last_received_at(tx, side) for side in BOTH},
            pause_store.active(tx),
        )
    )

    def poll_times(side: Side, kind: str) -> Reading:
        finished_at = finish_times.get((side.value, kind))
        next_at = engine.next_poll.get((side, kind))
        return Reading(
            None if finished_at is None else max(0.0, now - finished_at),
            None if next_at is None else max(0.0, next_at - now),
            engine.schedule.intervals.get((side, kind)),
        )

    config = app.live_settings.config
    systems = {Side.GOSUSLUGI: config.systems.gosuslugi, Side.EMIAS: config.systems.emias}
    return Schedule(
        kinds={kind: {side.value: poll_times(side, kind) for side in BOTH} for kind in app.context.mappings},
        poll=msgspec.to_builtins(config.poll),
        brakes=limits.values_of(config.brakes),
        systems={
            side.value: SystemLimits(
                address=system.base_url,
                environment=system.environment,
                per_minute=system.per_minute,
                in_flight=system.in_flight,
                deadline=system.deadline,
                maintenance=list(system.maintenance),
                resting=app.context.in_maintenance(side),
                heard=last_webhooks[side],
                pause=pause_details(paused[side.value]) if side.value in paused else None,
            )
            for side, system in systems.items()
        },
        changed={name: LimitsChange(change.by, change.at, change.why) for name, change in overrides.items()},
    )


async def read_now(app: App, request: ReadNow) -> dict[str, list[str]]:
    """Request an immediate poll of both systems for one kind or all kinds, from whichever process polls."""
    kinds = resolve_kinds(app, request.kind or None)

    def write(tx: Transaction) -> None:
        live_settings.request_poll(tx, kinds, app.context.clock.now())
        append_journal_entry(tx, app, {"act": "schedule.hurry", "kinds": kinds, "actor": request.actor})

    await app.database.write(write)
    await app.live_settings.check()
    return {"hurried": kinds}


def limits_effect(tx: Transaction, app: App, request: SetLimits | ResetLimits) -> Effect:
    """Return the effect on a section. It names the replaced version, because the new values are typed in."""
    override = live_settings.changes(tx).get(request.place)
    if isinstance(request, SetLimits):
        new = limits.validate_limits(app.config, request.place, request.values)
        if override is None:
            is_unchanged = limits.apply_overrides(app.config, {request.place: new}) == app.config
        else:
            is_unchanged = msgspec.json.encode(limits.values_of(new)) == msgspec.json.encode(override.values)
        if is_unchanged:
            return Effect()
    version = f"set by {override.by} at {override.at}" if override else "configured"
    return Effect(targets=(f"limits {request.place}, {version}",))


async def set_limits(app: App, request: SetLimits) -> PlaceLimits:
    """Override the limits of one section: poll, brakes, gosuslugi or emias.

    The new limits apply immediately and persist across restarts.

    Raises:
        Fatal: MM-LIMIT-VALUE if a value is out of range or the section does not exist.
    """
    section = request.place
    reason = mask_user_text(request.reason[:500])
    values = limits.values_of(limits.validate_limits(app.config, section, request.values))
    change = Override(values=values, by=request.actor, at=app.context.clock.now(), why=reason)

    def write(tx: Transaction) -> None:
        if not request.confirm(limits_effect(tx, app, request)):
            return
        live_settings.store_override(tx, section, change)
        reason_entry = {"reason": reason} if reason else {}
        append_journal_entry(
            tx, app, {"act": "limits.set", "place": section, **values, **reason_entry, "actor": request.actor}
        )

    await app.database.write(write)
    await app.live_settings.check()
    return PlaceLimits(section, values)


async def reset_limits(app: App, request: ResetLimits) -> dict[str, str]:
    """Delete an override, so that the configured limits apply again.

    Raises:
        Fatal: MM-LIMIT-NONE if the section has no override.
    """

    def write(tx: Transaction) -> None:
        if request.place not in live_settings.changes(tx):
            raise Fatal("MM-LIMIT-NONE", _("this limit was not changed: nothing to reset"))
        request.confirm(limits_effect(tx, app, request))
        live_settings.store_override(tx, request.place, None)
        append_journal_entry(tx, app, {"act": "limits.reset", "place": request.place, "actor": request.actor})

    await app.database.write(write)
    await app.live_settings.check()
    return {"place": request.place}
