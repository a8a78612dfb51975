"""Postpone a visit while another visit occupies its time slot, and resume it when the slot is free.

EMIAS can give a slot to another patient before Gosuslugi is notified that the previous visit has ended, and a
system can be unavailable for a long time. The visit therefore waits for the slot itself, which is identified
by a blind index. The same patient can also book the slot again, and the new visit can arrive before the
cancellation.
"""

from collections import defaultdict
from collections.abc import Iterable

from medmost.domain.kinds import Kind
from medmost.domain.record import BOTH, Fields, Side
from medmost.domain.states import DeliveryState
from medmost.domain.summaries import digest_of, summary_of
from medmost.domain.wait_reasons import WaitReason
from medmost.store.records import refs
from medmost.store.records.pairs import PairRow
from medmost.sync.pairs.context import MappedObservation
from medmost.sync.pairs.replan import identifying_fields, release_key_duplicates, replan
from medmost.sync.pairs.unit_of_work import UnitOfWork

SLOT_TAKEN = "slot_taken"
"""The rejection meaning that makes a delivery wait for its time slot.

EMIAS is authoritative for its slots, so a rejection by EMIAS declines the request instead. This is configured
by `on_refused` in the kind's mapping file.
"""


def wait_for_slot(work: UnitOfWork, row: PairRow, side: Side) -> None:
    """Record that this visit is waiting for its time slot on `side`."""
    kind = work.context.kind(row.pair.kind)
    fields = row.pair.side(side.other).current or {}
    if kind.slot_key_of(fields) is not None:
        work.add_previous_key(
            _wait_namespace(kind, side), _slot_index(work, kind, digest_of(kind, fields)), row.pair.id
        )


def release_waiting_visits(work: UnitOfWork, fresh: Iterable[MappedObservation] = ()) -> None:
    """Mark visits as due if they were waiting for a time slot that this transaction freed.

    A slot is also free if the visit that occupied it was permanently rejected or is held. `fresh` contains
    the observations that were just ingested. For an unlinked patient, they are the only source of a visit's
    time.
    """
    released: list[tuple[Kind, Side, Fields]] = []  # fields of each visit before it freed its slot
    keys: defaultdict[str, set[bytes | None]] = defaultdict(set)
    free_slots: defaultdict[tuple[str, Side], set[bytes]] = defaultdict(set)
    for id_ in work.fields_at_load.keys() & work.dirty:
        row = work.rows[id_]
        before = work.fields_at_load[id_]
        previous_key = work.key_at_load(id_)
        kind = work.context.kind(row.pair.kind)
        released += [
            (kind, side, _released_visit(kind, before[side], row.pair.side(side).current)) for side in BOTH
        ]
        for side, summary in work.summaries_at_load[id_].items():  # the records whose values are not stored
            current = summary_of(kind, row.pair.side(side))
            if (
                summary
                and not summary.is_cancelled
                and (not current or current.is_cancelled or current.digest != summary.digest)
            ):
                free_slots[kind.name, side].add(summary.digest)
        # The pair may have been held because of the slot that it left, or it may have blocked other pairs
        # with a slot that it never obtained.
        # An ended visit blocks them only while it may be their other half.
        has_new_side = not row.key_live and any(
            row.pair.side(side).current and not before[side] for side in BOTH
        )
        if row.key_index != previous_key or identifying_fields(row.pair) is None or has_new_side:
            keys[kind.name].update((previous_key, row.key_index))
    for mapped in fresh:
        kind = work.context.kind(mapped.observation.kind)
        if mapped.reading is not None and kind.key_released(mapped.reading.fields):
            released.append((kind, mapped.observation.side, mapped.reading.fields))
    for kind, side, fields in released:
        keys[kind.name].add(work.context.key_index(kind, fields))
        if kind.slot_key_of(fields) is not None:
            free_slots[kind.name, side].add(digest_of(kind, fields))
    for kind_name, released_keys in keys.items():
        sorted_keys = sorted(filter(None, released_keys))
        work.preload_keys(kind_name, sorted_keys)
        for key in sorted_keys:
            release_key_duplicates(work, kind_name, key)
    for (kind_name, side), slots in free_slots.items():
        kind = work.context.kind(kind_name)
        waiting = refs.by_previous_keys(
            work.tx,
            _wait_namespace(kind, side),
            [_slot_index(work, kind, slot) for slot in sorted(slots)],
        )
        work.load(waiting.values())
        for id_ in sorted(work.rows.keys() & waiting.values()):
            _resume_visit(work, work.rows[id_], side)


def _resume_visit(work: UnitOfWork, row: PairRow, side: Side) -> None:
    delivery = work.delivery(row.pair.id, side)
    if delivery is not None and delivery.reason == WaitReason.SLOT_TAKEN:
        # Also reset requests in flight, which may be rejected because the slot was occupied a moment ago.
        delivery.attempts = 0
        if delivery.state == DeliveryState.WAITING:
            delivery.state = DeliveryState.DUE
        work.save_delivery(delivery)
    elif row.pair.is_rejected_by(side):
        # The rejected write was waiting for this slot.
        row.pair.rejection = None
        replan(work, row)


def _released_visit(kind: Kind, before: Fields | None, current: Fields | None) -> Fields:
    """Return the previous fields of a visit that freed its slot by ending, moving or being deleted.

    Otherwise, return an empty dictionary, which has no time slot.
    """
    if before is None or kind.key_released(before):
        return {}
    same_slot = (
        current is not None
        and not kind.key_released(current)
        and kind.slot_key_of(current) == kind.slot_key_of(before)
    )
    return {} if same_slot else before


def _wait_namespace(kind: Kind, side: Side) -> str:
    return f"{kind.name} for {side.value}"


def _slot_index(work: UnitOfWork, kind: Kind, digest: bytes) -> bytes:
    return work.context.cipher.blind(f"hour {kind.name}", digest.hex())


# ---------------------------------------------------------------- slots that visits occupy and free
SLOT = "slot"


def refresh_affected_slots(
    work: UnitOfWork, kind: Kind, side: Side, before: Fields | None, after: Fields | None
) -> None:
    """Schedule a read of the slots that a visit has occupied or freed on `side`.

    Otherwise, the portal would offer an occupied slot as free until the next poll of the slots.
    """
    if kind.releases_key and _slot_source(work) is side:
        for key in _occupied_slots(work, kind, before) ^ _occupied_slots(work, kind, after):
            for row in work.with_key(SLOT, key):
                _schedule_reread(work, row, side)


def refresh_stale_slots(work: UnitOfWork, observations: Iterable[MappedObservation]) -> None:
    """Schedule a read of the slots whose stored status contradicts these visits.

    A slot is stale if it is stored as free although it is booked, or as busy although its visit has ended.
    This happens because visits are often polled before slots.
    """
    source_side = _slot_source(work)
    outdated: dict[bytes | None, tuple[Side, str]] = {}  # slot key -> status that is now stale
    for mapped in observations:
        observation = mapped.observation
        kind = work.context.kind(mapped.observation.kind)
        if observation.side is not source_side or not kind.releases_key:
            continue
        after = mapped.reading.fields if mapped.reading is not None else None
        id_, _ = work.alias(observation.kind, observation.side, observation.ref)
        before = work.fields_at_load[id_][observation.side] if id_ in work.fields_at_load else None
        occupied = _occupied_slots(work, kind, after)
        freed = {*_occupied_slots(work, kind, before), _slot_key(work, after)} - occupied
        outdated |= dict.fromkeys(occupied, (observation.side, "free")) | dict.fromkeys(
            freed, (observation.side, "busy")
        )
    work.preload_keys(SLOT, sorted(filter(None, outdated)))
    for key, (side, stale_status) in outdated.items():
        for row in work.with_key(SLOT, key):
            if (row.pair.side(side).current or {}).get("status") == stale_status:
                _schedule_reread(work, row, side)


def _slot_source(work: UnitOfWork) -> Side | None:
    """Return the side that is authoritative for slots, or None if slots are not synchronized."""
    return work.context.kind(SLOT).source if SLOT in work.context.mappings else None


def _schedule_reread(work: UnitOfWork, row: PairRow, side: Side) -> None:
    state = row.pair.side(side)
    state.doc = None
    state.current = None
    state.problems = ()
    work.context.schema_watch.to_read.add(side)
    replan(work, row)


def _occupied_slots(work: UnitOfWork, kind: Kind, fields: Fields | None) -> set[bytes | None]:
    """Return a set with the key of the visit's slot, or an empty set if the visit has ended."""
    return set() if kind.key_released(fields) else {_slot_key(work, fields)}


def _slot_key(work: UnitOfWork, fields: Fields | None) -> bytes | None:
    """Return the blind index of the slot at a visit's time, or None if the visit is outside the schedule."""
    return work.context.key_index(work.context.kind(SLOT), fields or {})
