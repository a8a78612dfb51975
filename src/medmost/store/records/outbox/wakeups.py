"""Mark waiting deliveries as due after an outage, a hold on a field or a stop of an organization ends.

Hundreds of thousands of deliveries may be affected. Each transaction handles one batch, so that other writers
are not blocked for long. Progress is stored in the database and survives a restart.
"""

from collections.abc import Sequence
from typing import Final

import msgspec

from medmost.store import settings
from medmost.store.transaction import Transaction

PENDING_KEY: Final = "deliveries.ended_waits"
BATCH_SIZE: Final = 5_000
"""Deliveries per transaction. A batch blocks other writers for a few tens of milliseconds."""


class EndedWait(msgspec.Struct, frozen=True):
    """The deliveries to `side` that wait for one of `reasons`, with pair IDs above `after`."""

    side: str
    reasons: tuple[str, ...]
    after: int = 0


def release(tx: Transaction, side: str, reasons: Sequence[str]) -> None:
    """Mark the first batch as due immediately and store the remainder for `release_next_batch`."""
    if remainder := _release_batch(tx, EndedWait(side, tuple(reasons))):
        others = [
            wait
            for wait in _load_pending(tx)
            if (wait.side, wait.reasons) != (remainder.side, remainder.reasons)
        ]
        _save_pending(tx, [*others, remainder])


def release_next_batch(tx: Transaction) -> bool:
    """Mark the next batch of waiting deliveries as due. Return False if no batch is pending.

    A delivery that has since started waiting for the same reason again may become due too early. This is
    harmless, because claiming it checks the reason again.
    """
    waits = _load_pending(tx)
    if not waits:
        return False
    first, *others = waits
    remainder = _release_batch(tx, first)
    _save_pending(tx, [remainder, *others] if remainder else others)
    return True


def _load_pending(tx: Transaction) -> list[EndedWait]:
    stored = settings.setting(tx, PENDING_KEY)
    return msgspec.json.decode(stored, type=list[EndedWait]) if stored else []


def _save_pending(tx: Transaction, waits: list[EndedWait]) -> None:
    settings.set_setting(tx, PENDING_KEY, msgspec.json.encode(waits).decode())


def _release_batch(tx: Transaction, wait: EndedWait) -> EndedWait | None:
    """Mark one batch as due. Return the remainder, or None if this was the last batch."""
    placeholders = ",".join("?" * len(wait.reasons))
    condition = f"state = 'waiting' AND side = ? AND reason IN ({placeholders}) AND pair > ?"
    values = (wait.side, *wait.reasons, wait.after)
    last = tx.execute(
        f"SELECT pair FROM delivery WHERE {condition} ORDER BY pair LIMIT 1 OFFSET ?",
        (*values, BATCH_SIZE - 1),
    ).fetchone()
    bound_clause, bound_values = ("", ()) if last is None else (" AND pair <= ?", (last[0],))
    tx.execute(f"UPDATE delivery SET state = 'due' WHERE {condition}{bound_clause}", (*values, *bound_values))
    return None if last is None else EndedWait(wait.side, wait.reasons, last[0])
