"""Lets deliveries wait: after a failure, or until the records that they name are there (rule: parents-first).

Deliveries go by rank, so a refusal for an unknown parent is rare: the parent is waiting itself. Then the
child waits for just that pair and is woken by it, however long that takes.
"""

from __future__ import annotations

from medmost.domain.record import BOTH, Pair, Side
from medmost.domain.states import DeliveryState, Hold, Presence
from medmost.domain.wait_reasons import WaitReason
from medmost.store.records import deliveries
from medmost.store.records.deliveries import Delivery
from medmost.store.records.pairs import PairRow
from medmost.sync.pairs import slot_waits
from medmost.sync.pairs.unit_of_work import UnitOfWork

WAITS_FOR = f"{WaitReason.PARENT}:"
MANY = 50
"""Changed pairs for which it pays to ask first whether anybody waits at all."""
PATIENCE = 3600.0
"""Seconds after which a child asks again by itself, though nobody woke it."""


def parent_under_way(work: UnitOfWork, row: PairRow, side: Side) -> int | None:
    """Returns the pair that this record names and that is not at `side` yet; None where there is none.

    It may be on its way, or a person may have to mend it first:
    then its children need no attention of their own.
    """
    kind = work.context.kind(row.pair.kind)
    fields = row.pair.side(side.other).now or {}
    for name, parent_kind in kind.parents.items():
        if parent_kind not in work.context.mappings:
            continue
        parent = work.context.kind(parent_kind)
        key = work.context.key_index(parent, {parent.key[0]: fields.get(name)})
        for one in work.with_key(parent_kind, key):
            if one is not row and one.pair.side(side).presence != Presence.HERE:
                return one.pair.id
    return None


def _makes_way(pair: Pair, side: Side, kinds: set[str]) -> bool:
    """Tells whether others may go on: the record is there, or was taken from a wrong patient."""
    here = pair.side(side).presence == Presence.HERE
    return not here if pair.hold == Hold.REASSIGNED else here and pair.kind in kinds


def release_children(work: UnitOfWork) -> None:
    """Makes the deliveries due that have waited for a record which is there now, however we heard of it."""
    kinds = {parent for mapping in work.context.mappings.values() for parent in mapping.kind.parents.values()}
    changed = [work.rows[id_].pair for id_ in sorted(work.dirty)]
    if len(changed) > MANY and not deliveries.any_waiting_for(work.tx, WAITS_FOR):
        return
    for side in BOTH:
        there = [pair.id for pair in changed if _makes_way(pair, side, kinds)]
        woken = deliveries.release_waiting(work.tx, side.value, [f"{WAITS_FOR}{id_}" for id_ in there])
        if any(rows.rowcount for rows in woken):
            work.owed.add(side)


# ---------------------------------------------------------------- how long a delivery waits
GIVE_UP_AFTER = 72 * 3600.0
PASSING = {
    "unknown_parent": WaitReason.PARENT,
    # Booked at both systems for two people: EMIAS rules, and the portal's own visit is about to be rejected.
    slot_waits.TAKEN: WaitReason.HOUR,
}
"""Why a row waits whose refusal may pass by itself, by the refusal's meaning.

A person is called after a minute of tries.
"""
PASSING_TRIES = 8


def wait(work: UnitOfWork, row: PairRow, delivery: Delivery, until: float, reason: str) -> None:
    """Sends nothing of this delivery before `until` (UTC seconds); after three days a person has to look."""
    delivery.state, delivery.not_before, delivery.reason = DeliveryState.WAITING, until, reason
    if work.now - delivery.first_at > GIVE_UP_AFTER:
        delivery.state = DeliveryState.DEAD
        work.emit_event("dead", delivery.side, delivery.kind, "MM-DELIVERY-DEAD")
    work.put_row(delivery)
    work.dirty.add(row.pair.id)


def wait_longer(
    work: UnitOfWork, row: PairRow, delivery: Delivery, reason: str, most: int, *, least: float = 0.0
) -> bool:
    """Waits twice as long as the last time for the same reason. Returns False after `most` tries.

    `least` are the seconds that the system itself asks for. Tries that ended in something else, such as a
    lost answer, do not count.
    """
    if delivery.reason != reason:
        delivery.attempts = 1
    if delivery.attempts >= most:
        return False
    wait(work, row, delivery, work.now + max(0.25 * 2**delivery.attempts, least), reason)
    return True
