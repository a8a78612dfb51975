"""Lets a visit wait for an hour that another one still has, and go on as soon as it is free.

EMIAS may give an hour to somebody else before Gosuslugi has heard that the former visit is over, and the
other system may be away for long. So the visit waits for the hour itself, by a blind index of it. The same
patient may get the hour again, too, and we may hear of that first.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable

from medmost.domain.kinds import Kind
from medmost.domain.record import BOTH, Fields, Side
from medmost.domain.states import DeliveryState
from medmost.domain.wait_reasons import WaitReason
from medmost.store.records import refs
from medmost.store.records.pairs import PairRow
from medmost.sync.pairs.context import MappedObservation
from medmost.sync.pairs.replan import release_key_rivals, replan, shown_fields
from medmost.sync.pairs.unit_of_work import UnitOfWork

TAKEN = "slot_taken"
"""The meaning of a refusal that waits for the hour.

EMIAS rules over its hours, so there the visit ends instead: `on_refused` in the kind's file says so.
"""


def wait_for_hour(work: UnitOfWork, row: PairRow, side: Side) -> None:
    """Remembers that this record waits for its hour at a side."""
    kind = work.context.kind(row.pair.kind)
    hour = kind.hour_of(row.pair.side(side.other).now or {})
    if hour is not None:
        work.former_key(_waiting(kind, side), _index(work, kind, hour), row.pair.id)


def release_waiting_visits(work: UnitOfWork, fresh: Iterable[MappedObservation] = ()) -> None:
    """Makes the visits due that have waited for an hour which this transaction has freed.

    An hour is also free when its holder was refused for good or is held. `fresh` are the observations just
    seen: of an unlinked policy's visits nothing else says which hour they had.
    """
    given_up: list[tuple[Kind, Side, Fields]] = []  # visits as they were while they had their hour
    keys: defaultdict[str, set[bytes | None]] = defaultdict(set)
    for id_ in work.shown.keys() & work.dirty:
        row, before, former = work.rows[id_], work.shown[id_], work.key_was(id_)
        kind = work.context.kind(row.pair.kind)
        given_up += [(kind, side, _given_up(kind, before[side], row.pair.side(side).now)) for side in BOTH]
        # It may have been held for the hour that it has left, or have held others for one that it never got.
        if row.key_index != former or shown_fields(row.pair) is None:
            keys[kind.name].update((former, row.key_index))
    for one in fresh:
        kind = work.context.kind(one.observation.kind)
        if one.reading is not None and kind.key_released(one.reading.fields):
            given_up.append((kind, one.observation.side, one.reading.fields))
    free: defaultdict[tuple[str, Side], set[str]] = defaultdict(set)
    for kind, side, fields in given_up:
        keys[kind.name].add(work.context.key_index(kind, fields))
        if (hour := kind.hour_of(fields)) is not None:
            free[kind.name, side].add(hour)
    for name, former_keys in keys.items():
        known = sorted(filter(None, former_keys))
        work.preload_keys(name, known)
        for key in known:
            release_key_rivals(work, name, key)
    for (name, side), hours in free.items():
        kind = work.context.kind(name)
        waiting = refs.former(
            work.tx, _waiting(kind, side), [_index(work, kind, hour) for hour in sorted(hours)]
        )
        work.load(waiting.values())
        for id_ in sorted(work.rows.keys() & waiting.values()):
            _due(work, work.rows[id_], side)


def _due(work: UnitOfWork, row: PairRow, side: Side) -> None:
    delivery = work.delivery(row.pair.id, side)
    if delivery is not None and delivery.reason == WaitReason.HOUR:
        delivery.attempts = (
            0  # also for requests in flight: they may be refused because the hour was taken a moment ago
        )
        if delivery.state == DeliveryState.WAITING:
            delivery.state = DeliveryState.DUE
        work.put_row(delivery)
    elif row.pair.refused is not None and row.pair.refused.startswith(
        f"{side.value} "
    ):  # it waited for this hour
        row.pair.refused = None
        replan(work, row)


def _given_up(kind: Kind, before: Fields | None, now: Fields | None) -> Fields:
    """Returns a record as it was, if it has given up its hour since by ending, moving or being deleted.

    Else an empty one, which has no hour.
    """
    if before is None or kind.key_released(before):
        return {}
    stays = now is not None and not kind.key_released(now) and kind.hour_of(now) == kind.hour_of(before)
    return {} if stays else before


def _waiting(kind: Kind, side: Side) -> str:
    return f"{kind.name} for {side.value}"


def _index(work: UnitOfWork, kind: Kind, hour: str) -> bytes:
    return work.context.cipher.blind(f"hour {kind.name}", hour)


# ---------------------------------------------------------------- slots that visits take and leave
SLOT = "slot"


def read_slots_again(
    work: UnitOfWork, kind: Kind, side: Side, before: Fields | None, after: Fields | None
) -> None:
    """Has the slots read again that a visit has taken or left at a side.

    Else the portal would offer the hour as free until the next pass over the slots.
    """
    if kind.releases_key and _registry(work) is side:
        for key in _taken(work, kind, before) ^ _taken(work, kind, after):
            for row in work.with_key(SLOT, key):
                _read_again(work, row, side)


def read_slots_that_disagree(work: UnitOfWork, seen: Iterable[MappedObservation]) -> None:
    """Has the slots read again that are known as free though the registry has booked them, or as taken though
    their visit is over.

    The list of visits is often read before that of slots.
    """
    registry = _registry(work)
    outdated: dict[bytes | None, tuple[Side, str]] = {}  # slot -> the state that cannot be true any more
    for one in seen:
        o, kind = one.observation, work.context.kind(one.observation.kind)
        if o.side is not registry or not kind.releases_key:
            continue
        after = one.reading.fields if one.reading is not None else None
        id_, _ = work.alias(o.kind, o.side, o.ref)
        before = work.shown[id_][o.side] if id_ in work.shown else None
        taken = _taken(work, kind, after)
        left = {*_taken(work, kind, before), _slot(work, after)} - taken
        outdated |= dict.fromkeys(taken, (o.side, "free")) | dict.fromkeys(left, (o.side, "busy"))
    work.preload_keys(SLOT, sorted(filter(None, outdated)))
    for key, (side, state) in outdated.items():
        for row in work.with_key(SLOT, key):
            if (row.pair.side(side).now or {}).get("status") == state:
                _read_again(work, row, side)


def _registry(work: UnitOfWork) -> Side | None:
    """Returns the side that rules over the slots, if there are any."""
    return work.context.kind(SLOT).source if SLOT in work.context.mappings else None


def _read_again(work: UnitOfWork, row: PairRow, side: Side) -> None:
    state = row.pair.side(side)
    state.doc, state.now, state.problems = None, None, ()
    work.context.watch.to_read.add(side)
    replan(work, row)


def _taken(work: UnitOfWork, kind: Kind, fields: Fields | None) -> set[bytes | None]:
    """Returns the slot that a visit holds: none once it is over."""
    return set() if kind.key_released(fields) else {_slot(work, fields)}


def _slot(work: UnitOfWork, fields: Fields | None) -> bytes | None:
    """Returns the blind key of the slot at a visit's hour; None outside the grid."""
    return work.context.key_index(work.context.kind(SLOT), fields or {})
