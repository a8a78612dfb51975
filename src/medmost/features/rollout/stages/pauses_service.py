"""Pause and resume deliveries, and end timed pauses when they expire."""

from medmost.app import App
from medmost.domain.errors import Fatal
from medmost.domain.record import Side
from medmost.features.common.service import kind_heading, resolve_kinds
from medmost.features.rollout.stages import pause_store
from medmost.features.rollout.stages.pause_store import Pause
from medmost.features.rollout.stages.schemas import SetPause
from medmost.i18n.names import system_label
from medmost.logging import mask_user_text
from medmost.operations.effects import Effect
from medmost.store.history import journal
from medmost.store.transaction import Transaction
from medmost.translation import gettext as _
from medmost.translation import join

MAX_REASON_LENGTH = 500
MIN_EXTENSION_SECONDS = 60

MAX_PAUSE_MINUTES = 30 * 1440  # minutes


async def set_pause(app: App, request: SetPause) -> dict[str, list[str]]:
    """Pause or resume deliveries for one kind, one system or everything. Polling is not affected.

    A pause is never refused as outdated.

    Raises:
        Fatal: MM-PAUSE-END if the duration is out of range, or MM-CLI-KIND if the kind is unknown.
    """
    if request.minutes is not None and not 1 <= request.minutes <= MAX_PAUSE_MINUTES:
        raise Fatal("MM-PAUSE-END", _("a pause must last between 1 minute and 30 days"))

    def write(tx: Transaction) -> None:
        pauses = _affected_pauses(tx, app, request)
        effect = _describe(app, pauses, paused=request.paused)
        if request.paused:
            request.applied.append(effect)
        else:
            request.confirm(effect)
        if not pauses:
            return
        for pause in pauses:
            if request.paused:
                pause_store.start_pause(tx, pause)
            else:
                pause_store.end(tx, pause.of)
        systems = [pause.of for pause in pauses if pause.of in tuple(Side)]
        kinds = [pause.of for pause in pauses if pause.of not in systems]
        entry = {"act": "pause" if request.paused else "resume", "kinds": kinds, "actor": request.actor}
        entry |= {"systems": systems} if systems else {}
        entry |= {"reason": reason} if (reason := _reason(request)) else {}
        journal.append(tx, app.context.writer, app.context.clock.now(), entry, [])

    await app.database.write(write)
    app.wakeup.notify("deliver.gosuslugi", "deliver.emias")
    return {"paused" if request.paused else "resumed": _selected(app, request)}


def pause_effect(tx: Transaction, app: App, request: SetPause) -> Effect:
    return _describe(app, _affected_pauses(tx, app, request), paused=request.paused)


def _selected(app: App, request: SetPause) -> list[str]:
    """Return the systems and kinds of a request. Resuming everything includes the systems."""
    if request.kind in tuple(Side):
        return [str(request.kind)]
    systems = [] if request.kind or request.paused else [side.value for side in Side]
    return [*systems, *resolve_kinds(app, request.kind)]


def _reason(request: SetPause) -> str:
    return mask_user_text(request.reason.strip()[:MAX_REASON_LENGTH])


def _affected_pauses(tx: Transaction, app: App, request: SetPause) -> list[Pause]:
    """Return the pauses that a request starts or ends."""
    active = pause_store.active(tx)
    names = _selected(app, request)
    if not request.paused:
        return [active[name] for name in names if name in active]
    now = app.context.clock.now()
    until = None if request.minutes is None else now + request.minutes * 60
    pauses = [
        Pause(of=name, by=request.actor, since=now, until=until, reason=_reason(request)) for name in names
    ]
    return [
        pause
        for pause in pauses
        if not request.only_extends or pause.of not in active or _extends(pause, active[pause.of])
    ]


def _extends(new: Pause, old: Pause) -> bool:
    """Return whether a pause ends later than the active one. A repeated click does not count."""
    if old.until is None or new.until is None:
        return old.until is not None
    return new.until >= old.until + MIN_EXTENSION_SECONDS


def _describe(app: App, pauses: list[Pause], *, paused: bool) -> Effect:
    if paused:
        return Effect(targets=tuple(f"pause {pause.of}" for pause in pauses))
    sentences = [
        _("Ends the pause of {name}: {reason} ({user}).").format(
            name=system_label(pause.of) if pause.of in tuple(Side) else kind_heading(app, pause.of),
            reason=pause.reason or "–",
            user=pause.by or "–",
        )
        for pause in pauses
    ]
    return Effect(
        targets=tuple(f"resume {pause.of}, paused by {pause.by} at {pause.since}" for pause in pauses),
        summary=join(" ", sentences),
    )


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
