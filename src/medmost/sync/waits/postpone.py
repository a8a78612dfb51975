"""Postpone deliveries after a failure or until their parent records exist (rule: parents-first).

A rejection for an unknown parent usually means that the parent is still queued. The child then waits for that
specific pair, without a time limit, and is resumed when the parent arrives.
"""

from medmost.domain.pair import Pair
from medmost.domain.record import BOTH, Side
from medmost.domain.states import DeliveryState, Hold, Presence
from medmost.domain.traffic.priorities import FIRST_HISTORY_RANK
from medmost.domain.wait_reasons import WaitReason
from medmost.store.records.outbox import deliveries
from medmost.store.records.outbox.deliveries import Delivery
from medmost.store.records.pairs import PairRow
from medmost.sync.pairs.unit_of_work import UnitOfWork
from medmost.sync.waits import slot_waits

PARENT_REASON_PREFIX = f"{WaitReason.PARENT}:"
PRECHECK_THRESHOLD = 50
"""Number of changed pairs above which it is cheaper to check first whether any delivery is waiting."""
PARENT_RETRY_SECONDS = 3600.0
"""Seconds after which a waiting child is retried even if its parent has not resumed it."""


def pending_parent(work: UnitOfWork, row: PairRow, side: Side) -> int | None:
    """Return the ID of a parent pair that `side` does not have under the referenced key yet, or None.

    The parent may be in transit or may need a manual fix. In both cases, its children need no separate
    attention. The parent's delivery inherits the priority of this pair.
    """
    kind = work.context.kind(row.pair.kind)
    fields = row.pair.side(side.other).current or {}
    for name, parent_kind in kind.parents.items():
        if parent_kind not in work.context.mappings or row.pair.side(side.other).gap_in(name):
            continue
        parent = work.context.kind(parent_kind)
        key = work.context.key_index(parent, {parent.key[0]: fields.get(name)})
        for candidate in work.with_key(parent_kind, key):
            state = candidate.pair.side(side)
            has_old_key = state.current is not None and work.context.key_index(parent, state.current) != key
            if candidate is not row and (state.presence != Presence.HERE or has_old_key):
                _inherit_priority(work, row, candidate, side)
                return candidate.pair.id
    return None


def _inherit_priority(work: UnitOfWork, child: PairRow, parent: PairRow, side: Side) -> None:
    """Move a parent out of the history if a current change waits for it."""
    waiting = work.delivery(child.pair.id, side)
    needed = work.delivery(parent.pair.id, side)
    if waiting is not None and needed is not None and waiting.rank < FIRST_HISTORY_RANK:
        work.promote_delivery(needed, min(waiting.rank, work.context.kind_order(needed.kind)))


def _unblocks_others(pair: Pair, side: Side, parent_kinds: set[str]) -> bool:
    """Return whether the record is a parent that now exists, or was removed from the wrong patient."""
    exists = pair.side(side).presence == Presence.HERE
    return not exists if pair.hold == Hold.REASSIGNED else exists and pair.kind in parent_kinds


def release_children(work: UnitOfWork) -> None:
    """Mark deliveries as due if the record that they wait for now exists, regardless of how it arrived."""
    parent_kinds = {
        parent for mapping in work.context.mappings.values() for parent in mapping.kind.parents.values()
    }
    changed = [work.rows[id_].pair for id_ in sorted(work.dirty)]
    if len(changed) > PRECHECK_THRESHOLD and not deliveries.any_waiting_for(work.tx, PARENT_REASON_PREFIX):
        return
    for side in BOTH:
        ready_ids = [pair.id for pair in changed if _unblocks_others(pair, side, parent_kinds)]
        results = deliveries.release_waiting(
            work.tx, side.value, [f"{PARENT_REASON_PREFIX}{id_}" for id_ in ready_ids]
        )
        if any(result.rowcount for result in results):
            work.due_sides.add(side)


# ---------------------------------------------------------------- retry delays
FAIL_AFTER_SECONDS = 72 * 3600.0
TEMPORARY_REJECTIONS = {
    "unknown_parent": WaitReason.PARENT,
    # The slot was booked for a different patient in each system. EMIAS is authoritative, so the portal's own
    # visit is about to be rejected.
    slot_waits.SLOT_TAKEN: WaitReason.SLOT_TAKEN,
}
"""Wait reason for each rejection meaning that may be temporary.

An operator is notified after about a minute of retries.
"""
MAX_TEMPORARY_ATTEMPTS = 8


def wait(
    work: UnitOfWork, row: PairRow, delivery: Delivery, until: float, reason: str, *, may_fail: bool = True
) -> None:
    """Postpone a delivery until the Unix timestamp `until`.

    If `may_fail` is true, a delivery whose retry period of three days has ended becomes a failed delivery and
    requires manual review. The update or deletion of a record is still retried (rule: failing-writes-age).
    """
    delivery.state = DeliveryState.WAITING
    delivery.not_before = until
    delivery.reason = reason
    if may_fail and is_overdue(work, row.pair, delivery):
        if not delivery.is_failed:
            work.emit_event("dead", delivery.side, delivery.kind, "MM-DELIVERY-DEAD")
        has_record = row.pair.side(Side(delivery.side)).presence == Presence.HERE
        if delivery.keeps_failing or has_record or row.pair.booking.notice:
            delivery.keeps_failing = 1
        else:
            delivery.state = DeliveryState.FAILED
    work.save_delivery(delivery)
    work.dirty.add(row.pair.id)


def is_overdue(work: UnitOfWork, pair: Pair, delivery: Delivery) -> bool:
    """Return whether a delivery's retry period has ended. Call this only after a failed attempt."""
    return work.now - _start_retry_period(work, pair, delivery) > FAIL_AFTER_SECONDS


def _start_retry_period(work: UnitOfWork, pair: Pair, delivery: Delivery) -> float:
    """Return the start of a delivery's retry period, and store it if it starts now.

    The period of a current change starts when it is queued. History can be queued for days, so its period
    starts with the first failed attempt. A stored time before `first_at` belongs to an earlier delivery.
    """
    is_first_failure = delivery.rank >= FIRST_HISTORY_RANK and pair.delivery.retries_since < delivery.first_at
    if is_first_failure or pair.delivery.retries_since > work.now:  # rule: own-clock-prolongs-nothing
        pair.delivery.retries_since = work.now
    return max(pair.delivery.retries_since, delivery.first_at)


def wait_with_backoff(
    work: UnitOfWork,
    row: PairRow,
    delivery: Delivery,
    reason: str,
    max_attempts: int,
    *,
    min_delay_seconds: float = 0.0,
) -> bool:
    """Postpone a delivery with exponential backoff. Return False after `max_attempts` attempts.

    `min_delay_seconds` is the delay in seconds that the remote system requested. Attempts that failed for a
    different reason, such as a lost response, do not count.
    """
    if delivery.reason != reason:
        delivery.attempts = 1
    if delivery.attempts >= max_attempts:
        return False
    wait(work, row, delivery, work.now + max(0.25 * 2**delivery.attempts, min_delay_seconds), reason)
    return True
