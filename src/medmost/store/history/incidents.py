"""What went wrong and until when, for whoever comes on duty next. Nothing of a record is in it."""

from __future__ import annotations

import msgspec

from medmost.store.rows import insert, rows_of
from medmost.store.transaction import Transaction

LASTING = frozenset(("unreachable", "token", "brake", "page", "drift", "stale", "audit", "still", "registry"))
"""Events that last until another one ends them. All others are over at once."""
ENDS = {"reachable": "unreachable"} | {f"{event}-ok": event for event in LASTING}
TOGETHER = 3600.0
"""Seconds between two single events of a sort that still count as one trouble."""


class Trouble(msgspec.Struct, frozen=True):
    """One trouble. `until`: None while it lasts; `count`: how many events of its sort there were."""

    event: str
    system: str
    kind: str
    code: str
    since: float
    until: float | None
    count: int


def note(tx: Transaction, at: float, event: str, system: str, kind: str, code: str) -> None:
    """Begins a trouble, counts one more event of a trouble that is there, or ends it."""
    place = (system, kind)
    if event in ENDS:  # where the end names no code, it ends whatever there was
        query = "UPDATE trouble SET until = ? WHERE event = ? AND system = ? AND kind = ? AND until IS NULL"
        alike = " AND code = ?" if code else ""
        tx.execute(query + alike, (at, ENDS[event], *place, *([code] if code else [])))
        return
    lasts = event in LASTING
    same = (
        "UPDATE trouble SET count = count + 1, until = ? WHERE event = ? AND system = ? AND kind "
        "= ? AND code = ?"
    )
    still = "until IS NULL" if lasts else "until > ?"
    values = (None if lasts else at, event, *place, code, *(() if lasts else (at - TOGETHER,)))
    if tx.execute(f"{same} AND {still}", values).rowcount:
        return
    until = None if lasts else at
    insert(tx, "trouble", event=event, system=system, kind=kind, code=code, since=at, until=until, count=1)


def since(tx: Transaction, moment: float, limit: int) -> list[Trouble]:
    """Returns the troubles that were there at or after a moment, the newest first."""
    which = "WHERE until IS NULL OR until >= ? ORDER BY since DESC LIMIT ?"
    return rows_of(tx, Trouble, "trouble", which, (moment, limit))
