"""The failures of each route since its last success, which all processes share (see `domain.routes`)."""

from collections.abc import Callable
from functools import partial
from typing import Final

import msgspec

from medmost.domain.routes import Route, Streak
from medmost.store import settings
from medmost.store.database import Database
from medmost.store.transaction import Deferred, Transaction

Change = Callable[[Streak], Streak]
_DECODER: Final = msgspec.json.Decoder(Streak)


def defer_load(tx: Transaction) -> Deferred[dict[Route, Streak]]:
    rows = tx.execute("SELECT value FROM setting WHERE name LIKE 'route.%' ORDER BY name")
    return lambda: {streak.route: streak for streak in (_DECODER.decode(value) for (value,) in rows)}


def load(tx: Transaction) -> dict[Route, Streak]:
    return defer_load(tx)()


def of_route(tx: Transaction, route: Route) -> Streak:
    return _decode(route, settings.setting(tx, _name(route)))


def stalled(tx: Transaction) -> list[Streak]:
    return [streak for streak in load(tx).values() if streak.cause is not None]


def failing_since(tx: Transaction) -> dict[str, float]:
    """Return since when the calls on each type of route have been failing, with or without an incident."""
    failing = (streak for streak in load(tx).values() if streak.is_failing)
    return {streak.route.name: streak.since for streak in sorted(failing, key=lambda streak: -streak.since)}


def update(tx: Transaction, seen: Streak, change: Change) -> None:
    """Apply a change to the current streak. Nothing is locked or written unless it would alter `seen`."""
    if change(seen) == seen:
        return
    save(tx, change(_decode(seen.route, settings.lock(tx, _name(seen.route)))))


def save(tx: Transaction, streak: Streak) -> None:
    if streak == Streak(streak.route):
        settings.delete(tx, _name(streak.route))
    else:
        settings.set_setting(tx, _name(streak.route), msgspec.json.encode(streak).decode())


def add_result(tx: Transaction, route: Route, now: float, error_code: str | None) -> None:
    """Record a failure, or a success if there is no error, on a route that has no deliveries."""
    update(tx, of_route(tx, route), _result(now, error_code))


def add_rejection(tx: Transaction, route: Route, now: float, error_code: str, policy: int) -> None:
    """Record that a request of a policy's holder was rejected. `policy` is the pair ID."""
    update(tx, of_route(tx, route), partial(Streak.rejected, now=now, code=error_code, policy=policy))


async def report(database: Database, route: Route, now: float, error_code: str | None) -> None:
    """Like `add_result`, but start a write transaction only if the streak changes."""
    seen = await database.read(partial(of_route, route=route))
    change = _result(now, error_code)
    if change(seen) != seen:
        await database.write(partial(update, seen=seen, change=change))


def _result(now: float, error_code: str | None) -> Change:
    return Streak.succeeded if error_code is None else partial(Streak.failed, now=now, code=error_code)


def _name(route: Route) -> str:
    return f"route.{route.name}.{route.system}.{route.kind}.{route.address}.{route.is_confirmation:d}"


def _decode(route: Route, value: str | None) -> Streak:
    return _DECODER.decode(value) if value else Streak(route)
