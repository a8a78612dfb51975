from __future__ import annotations

from medmost.app import App
from medmost.domain.errors import Fatal
from medmost.domain.record import Side
from medmost.features.common.service import known_kinds
from medmost.features.stages import pause_store
from medmost.features.stages.schemas import SetPause
from medmost.logging import mask
from medmost.store.history import journal
from medmost.store.transaction import Transaction

REASON_LENGTH = 500


LONGEST_PAUSE = 30 * 1440  # minutes


async def set_pause(app: App, request: SetPause) -> dict[str, list[str]]:
    """Sends nothing of a kind, to a system, or at all; or goes on. Polling goes on in any case."""
    what, paused, minutes, now = request.kind, request.paused, request.minutes, app.context.clock.now()
    systems = [what] if what in tuple(Side) else [] if what or paused else list(Side)
    kinds = [] if what in tuple(Side) else known_kinds(app, what)
    reason = mask(request.reason.strip()[:REASON_LENGTH])
    if minutes is not None and not 1 <= minutes <= LONGEST_PAUSE:
        raise Fatal(
            "MM-PAUSE-END", "Пауза длится от минуты до 30 суток", "a pause lasts from a minute to 30 days"
        )
    until = now + minutes * 60 if minutes is not None else None

    def write(tx: Transaction) -> None:
        for of in [*map(str, systems), *kinds]:
            if paused:
                pause_store.begin(
                    tx, pause_store.Pause(of=of, by=request.actor, since=now, until=until, reason=reason)
                )
            else:
                pause_store.end(tx, of)
        entry = {"act": "pause" if paused else "resume", "kinds": kinds, "actor": request.actor}
        entry |= {"systems": [str(system) for system in systems]} if systems else {}
        entry |= {"reason": reason} if reason else {}
        journal.append(tx, app.context.writer, now, entry, [])

    await app.database.write(write)
    app.bell.ring("deliver.gosuslugi", "deliver.emias")
    return {"paused" if paused else "resumed": [*map(str, systems), *kinds]}


async def end_pauses(app: App) -> list[str]:
    """Ends every pause whose time has come; which kinds and systems go on."""
    now = app.context.clock.now()

    def write(tx: Transaction) -> list[str]:
        over = [
            one.of for one in pause_store.standing(tx).values() if one.until is not None and one.until <= now
        ]
        for of in over:
            pause_store.end(tx, of)
            name = "systems" if of in tuple(Side) else "kinds"
            journal.append(tx, app.context.writer, now, {"act": "resume", name: [of], "actor": "medmost"}, [])
        return over

    if not await app.database.read(lambda tx: any(one.until for one in pause_store.standing(tx).values())):
        return []
    over = await app.database.write(write)
    if over:
        app.bell.ring("deliver.gosuslugi", "deliver.emias")
    return over
