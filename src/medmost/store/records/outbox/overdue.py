"""The age of the oldest delivery that should have been sent already."""

from collections.abc import Collection, Iterable
from typing import Final

from medmost.domain.record import BOTH
from medmost.domain.traffic.priorities import FIRST_HISTORY_RANK, LAST_RANK, URGENT_RANK
from medmost.store import settings
from medmost.store.controls import stages
from medmost.store.history import throughput
from medmost.store.transaction import Transaction

SHORT_QUEUE: Final = 1000
"""A queue up to this length is read in full. A longer one is searched in the order of `first_at`."""
_CURRENT: Final = (URGENT_RANK, FIRST_HISTORY_RANK - 1)
_HISTORY: Final = (FIRST_HISTORY_RANK, LAST_RANK)
_DUE = "state = 'due' AND side = ? AND kind = ? AND rank BETWEEN ? AND ?"
_SHORT = f"SELECT COUNT(*), MIN(first_at) FROM (SELECT first_at FROM delivery WHERE {_DUE} LIMIT ?) AS head"
# The concatenation prevents the use of the claim index, which would require sorting the whole queue.
_LONG = (
    "SELECT first_at FROM delivery WHERE state || ' ' || side || ' ' || kind = ? AND rank BETWEEN ? AND ? "
    "ORDER BY first_at LIMIT 1"
)
_EXPIRED = (
    "SELECT side, kind, MIN(lease_until) FROM delivery WHERE state = 'in_flight' AND lease_until <= ? "
    "GROUP BY side, kind UNION ALL SELECT side, kind, MIN(not_before) FROM delivery "
    "WHERE state IN ('waiting', 'awaiting_answer') AND not_before <= ? AND not_before > 0 GROUP BY side, kind"
)
"""Only a delivery worker marks an expired wait or lease as due, so these rows remain if there is none."""


def oldest_due_seconds(
    tx: Transaction, kinds: Iterable[str], now: float, in_maintenance: Collection[str] = ()
) -> dict[str, float]:
    """Return the age of each system's oldest due delivery, or 0 if it has none.

    Deliveries that a stage, a pause, a safety stop or a maintenance window holds back are not counted.
    History can take days, as after a migration or the connection of a clinic, so its age counts only from
    the last write to its system.
    """
    open_kinds = stages.stages(tx).open_kinds(kinds)
    held = {*settings.paused_systems(tx), *in_maintenance}
    queues = [(side.value, kind) for side in BOTH if side.value not in held for kind in open_kinds]
    since = dict.fromkeys((side.value for side in BOTH), now)
    lanes = [(side, kind, ranks) for side, kind in queues for ranks in (_CURRENT, _HISTORY)]
    heads = [tx.execute(_SHORT, (side, kind, *ranks, SHORT_QUEUE)) for side, kind, ranks in lanes]
    for (side, kind, ranks), head in zip(lanes, heads, strict=True):
        count, first_at = head.fetchone()
        if count == SHORT_QUEUE:
            (first_at,) = tx.execute(_LONG, (f"due {side} {kind}", *ranks)).fetchone()
        if count and ranks == _HISTORY:
            first_at = max(first_at, throughput.last_write_at(tx, side))
        if count:
            since[side] = min(since[side], first_at)
    for side, kind, expired_at in tx.execute(_EXPIRED, (now, now)):
        if (side, kind) in queues:
            since[side] = min(since[side], expired_at)
    return {side: now - at for side, at in since.items()}
