"""Assign each delivery its place in the order of work (rule: order-of-work)."""

from medmost.domain.horizon import DAY_SECONDS, starts_at
from medmost.domain.pair import Pair
from medmost.domain.record import Side
from medmost.domain.states import Hold, Presence
from medmost.domain.traffic.priorities import URGENT_RANK, history_rank
from medmost.sync.pairs.context import Context

CURRENT_SECONDS = DAY_SECONDS
"""The age at which a change becomes history."""


def rank_of(context: Context, pair: Pair, side: Side, now: float, *, retracts: bool) -> int:
    """Return the rank of the write that `side` needs."""
    kind = context.kind(pair.kind)
    source = pair.side(side.other)
    target = pair.side(side)
    start = starts_at(kind, pair.gosuslugi.current or pair.emias.current or {}) or 0.0
    is_upcoming = kind.is_appointment and start > now
    is_booking = is_upcoming and (side is Side.EMIAS or pair.emias.presence == Presence.NEVER)
    if retracts or is_booking or Hold.REASSIGNED in pair.holds:
        return URGENT_RANK
    modified_ms = source.modified_ms
    if source.presence != Presence.HERE or modified_ms is None or pair.pending_decisions:
        return context.kind_order(pair.kind)
    changed_at = max(modified_ms, target.modified_ms or 0) / 1000
    if now - changed_at <= CURRENT_SECONDS:
        return context.kind_order(pair.kind)
    # Only the first copy of a patient's record can wait for its day. Other records refer to the remaining
    # kinds, and a copy that is on display must not stay outdated.
    is_first_copy = target.presence == Presence.NEVER and not target.incarnation
    return history_rank(min(now, max(changed_at, start)) if kind.personal and is_first_copy else now)
