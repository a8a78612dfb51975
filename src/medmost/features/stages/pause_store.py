"""Who has paused a kind or a system, why and until when, beside the pause that older releases know."""

from __future__ import annotations

import msgspec

from medmost.domain.record import Side
from medmost.i18n.names import iso
from medmost.store import settings
from medmost.store.controls import stages
from medmost.store.transaction import Transaction

_NAME = "pause-note."


class Pause(msgspec.Struct, frozen=True, kw_only=True):
    """`of`: a kind or a system.

    `until`: seconds since 1970 when it ends by itself; None: a person ends it.
    """

    of: str
    by: str = ""
    since: float | None = None
    until: float | None = None
    reason: str = ""


def begin(tx: Transaction, pause: Pause) -> None:
    _switch(tx, pause.of, paused=True)
    settings.set_setting(tx, _NAME + pause.of, msgspec.json.encode(pause).decode())


def end(tx: Transaction, of: str) -> None:
    _switch(tx, of, paused=False)
    tx.execute("DELETE FROM setting WHERE name = ?", (_NAME + of,))


def standing(tx: Transaction) -> dict[str, Pause]:
    """Every kind and system that is paused now; one that an older release has paused has no author."""
    rows = tx.execute("SELECT value FROM setting WHERE name LIKE ?", (f"{_NAME}%",))
    notes = {one.of: one for one in (msgspec.json.decode(row[0], type=Pause) for row in rows.fetchall())}
    paused = [kind for kind, (_, _, stands) in stages.stages(tx).items() if stands]
    return {of: notes.get(of, Pause(of=of)) for of in [*sorted(settings.paused_systems(tx)), *paused]}


def _switch(tx: Transaction, of: str, *, paused: bool) -> None:
    if of in tuple(Side):
        settings.pause_system(tx, of, paused)
    else:
        stages.set_paused(tx, of, paused)


def pause_told(one: Pause) -> dict[str, str]:
    """Who has paused it, since and until when (ISO), and why."""
    return {"by": one.by, "since": iso(one.since), "until": iso(one.until), "reason": one.reason}
