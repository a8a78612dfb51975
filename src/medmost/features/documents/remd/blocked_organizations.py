"""Keeps back the documents of an organisation that РЭМД refuses as a whole, until it takes them again.

Every other document of it would be refused, too. One of them tries it after a minute, then ever more seldom,
at least each quarter of an hour; all others wait. As soon as РЭМД registers one, they go on by themselves.
"""

from __future__ import annotations

from typing import Final

import msgspec

from medmost.domain.record import Side
from medmost.domain.wait_reasons import WaitReason
from medmost.store import settings
from medmost.store.history import events, journal
from medmost.store.records import wakeups
from medmost.store.transaction import Transaction
from medmost.sync.pairs.context import Context

FIRST_TRY: Final = 60.0
"""Seconds after which one document tries whether the organisation is taken again. Later pauses are longer."""
LONGEST: Final = 900.0
EVENT, CODE = "registry", "MM-REMD-ORGANIZATION"
_SETTING: Final = "remd.stopped"


class Stop(msgspec.Struct):
    """Why nothing of an organisation is registered; times are UTC seconds. `ended`: 0.0 while it lasts."""

    code: str  # of РЭМД
    since: float
    next_try: float
    pause: float = FIRST_TRY
    ended: float = 0.0


def _all(tx: Transaction) -> dict[str, Stop]:
    kept = settings.setting(tx, _SETTING)
    return msgspec.json.decode(kept, type=dict[str, Stop]) if kept else {}


def _keep(tx: Transaction, stops: dict[str, Stop]) -> None:
    settings.set_setting(tx, _SETTING, msgspec.json.encode(stops).decode())


def stopped(tx: Transaction) -> dict[str, Stop]:
    """Returns the organisations (OID) of which nothing is registered now."""
    return {organization: stop for organization, stop in _all(tx).items() if not stop.ended}


def take_turn(tx: Transaction, organization: str, now: float) -> float:
    """Returns the seconds that a document of this organisation has to wait; 0.0 for the one that may try."""
    stops = _all(tx)
    stop = stops.get(organization)
    if stop is None or stop.ended:
        return 0.0
    if now < stop.next_try:
        return stop.next_try - now
    stop.pause = min(2 * stop.pause, LONGEST)
    stop.next_try = now + stop.pause
    _keep(tx, stops)
    return 0.0


def stop(tx: Transaction, context: Context, organization: str, code: str, sent_at: float) -> None:
    """Stops an organisation, and calls a person once.

    `sent_at`: when the refused document had left. A refusal from before the cause was mended stops nothing.
    """
    stops, now = _all(tx), context.clock.now()
    known = stops.get(organization)
    if known is not None and (not known.ended or sent_at <= known.ended):
        return
    if all(one.ended for one in stops.values()):
        events.add_event(tx, now, EVENT, Side.GOSUSLUGI, "", CODE)
    stops[organization] = Stop(code=code, since=now, next_try=now + FIRST_TRY)
    _keep(tx, stops)
    journal.append(tx, context.writer, now, {"act": "document.stopped", "code": code}, [])


def go_on(tx: Transaction, context: Context, organization: str, sent_at: float) -> None:
    """Lets the documents of an organisation go on: РЭМД has registered one that left after the stop."""
    stops, now = _all(tx), context.clock.now()
    known = stops.get(organization)
    if known is None or known.ended or sent_at < known.since:
        return
    known.ended = now
    _keep(tx, stops)
    wakeups.release(tx, Side.GOSUSLUGI, [WaitReason.ORGANIZATION])
    if all(one.ended for one in stops.values()):
        events.add_event(tx, now, f"{EVENT}-ok", Side.GOSUSLUGI, "", CODE)
    journal.append(tx, context.writer, now, {"act": "document.go_on"}, [])
