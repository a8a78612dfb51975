"""Pause and resume deliveries, and end timed pauses when they expire."""

from __future__ import annotations

from medmost.app import App
from medmost.domain.errors import Fatal
from medmost.domain.record import Side
from medmost.features.common.service import resolve_kinds
from medmost.features.rollout.stages import pause_store
from medmost.features.rollout.stages.schemas import SetPause
from medmost.logging import mask_user_text
from medmost.store.history import journal
from medmost.store.transaction import Transaction
from medmost.translation import gettext as _

MAX_REASON_LENGTH = 500


MAX_PAUSE_MINUTES = 30 * 1440  # minutes


async def set_pause(app: App, request: SetPause) -> dict[str, list[str]]:
    """Pause or resume deliveries for one kind, one system or everything. Polling is not affected.

    Raises:
        Fatal: MM-PAUSE-END if the duration is out of range, or MM-CLI-KIND if the kind is unknown.
    """
    target = request.kind
    paused = request.paused
    minutes = request.minutes
    now = app.context.clock.now()
    systems = [target] if target in tuple(Side) else [] if target or paused else list(Side)
    kinds = [] if target in tuple(Side) else resolve_kinds(app, target)
    reason = mask_user_text(request.reason.strip()[:MAX_REASON_LENGTH])
    if minutes is not None and not 1 <= minutes <= MAX_PAUSE_MINUTES:
        raise Fatal("MM-PAUSE-END", _("a pause must last between 1 minute and 30 days"))
    until = now + minutes * 60 if minutes is not None else None

    def write(tx: Transaction) -> None:
        for name in [*map(str, systems), *kinds]:
            if paused:
                pause_store.start_pause(
                    tx, pause_store.Pause(of=name, by=request.actor, since=now, until=until, reason=reason)
                )
            else:
                pause_store.end(tx, name)
        entry = {"act": "pause" if paused else "resume", "kinds": kinds, "actor": request.actor}
        entry |= {"systems": [str(system) for system in systems]} if systems else {}
        entry |= {"reason": reason} if reason else {}
        journal.append(tx, app.context.writer, now, entry, [])

    await app.database.write(write)
    app.wakeup.notify("deliver.gosuslugi", "deliver.emias")
    return {"paused" if paused else "resumed": [*map(str, systems), *kinds]}


async def end_expired_pauses(app: App) -> list[str]:
    """End all expired pauses, and return the kinds and systems that were resumed."""
    now = app.context.clock.now()

    def write(tx: Transaction) -> list[str]:
        expired = [
            pause.of
            for pause in pause_store.active(tx).values()
            if pause.until is not None and pause.until <= now
        ]
        for target in expired:
            pause_store.end(tx, target)
            entry_key = "systems" if target in tuple(Side) else "kinds"
            journal.append(
                tx, app.context.writer, now, {"act": "resume", entry_key: [target], "actor": "medmost"}, []
            )
        return expired

    if not await app.database.read(lambda tx: any(pause.until for pause in pause_store.active(tx).values())):
        return []
    expired = await app.database.write(write)
    if expired:
        app.wakeup.notify("deliver.gosuslugi", "deliver.emias")
    return expired
