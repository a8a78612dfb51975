"""Makes deliveries due whose common reason to wait is over: an outage, a held field, a stopped organisation.

There may be hundreds of thousands. A transaction takes a part of them, so that others can write in between;
the state keeps where to go on, also after a restart.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

import msgspec

from medmost.store import settings
from medmost.store.transaction import Transaction

REST: Final = "deliveries.ended_waits"
PART: Final = 5_000
"""Deliveries in a transaction: others who write wait a few hundredths of a second."""


class EndedWait(msgspec.Struct, frozen=True):
    """Names the deliveries to a side that waited for one of these reasons, of pairs behind `after`."""

    side: str
    reasons: tuple[str, ...]
    after: int = 0


def end(tx: Transaction, side: str, reasons: Sequence[str]) -> None:
    """Makes the first part due at once and notes the rest, which `go_on` continues."""
    if rest := _do_part(tx, EndedWait(side, tuple(reasons))):
        others = [one for one in _left(tx) if (one.side, one.reasons) != (rest.side, rest.reasons)]
        _keep(tx, [*others, rest])


def go_on(tx: Transaction) -> bool:
    """Does the next part. Returns whether there was one.

    Who has begun to wait for the same again meanwhile may be made due once too often: its claim looks anew.
    """
    waits = _left(tx)
    if not waits:
        return False
    first, *others = waits
    rest = _do_part(tx, first)
    _keep(tx, [rest, *others] if rest else others)
    return True


def _left(tx: Transaction) -> list[EndedWait]:
    kept = settings.setting(tx, REST)
    return msgspec.json.decode(kept, type=list[EndedWait]) if kept else []


def _keep(tx: Transaction, waits: list[EndedWait]) -> None:
    settings.set_setting(tx, REST, msgspec.json.encode(waits).decode())


def _do_part(tx: Transaction, wait: EndedWait) -> EndedWait | None:
    """Returns what is left to do, None where that was all."""
    marks = ",".join("?" * len(wait.reasons))
    chosen = f"state = 'waiting' AND side = ? AND reason IN ({marks}) AND pair > ?"
    values = (wait.side, *wait.reasons, wait.after)
    last = tx.execute(
        f"SELECT pair FROM delivery WHERE {chosen} ORDER BY pair LIMIT 1 OFFSET ?",  # noqa: S608  # marks
        (*values, PART - 1),
    ).fetchone()
    upto, until = ("", ()) if last is None else (" AND pair <= ?", (last[0],))
    tx.execute(f"UPDATE delivery SET state = 'due' WHERE {chosen}{upto}", (*values, *until))  # noqa: S608  # marks
    return None if last is None else EndedWait(wait.side, wait.reasons, last[0])
