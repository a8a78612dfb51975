"""Carries a record whose patient was corrected for the right patient (rule: patient-stays).

The former pair loses the record as if it had been deleted, so that the other system's copy is taken away by a
write of its own. The record itself goes on in a pair of the right patient. Stages, brakes, links and
conflicts hold for either pair as for any other.
"""

from __future__ import annotations

import msgspec

from medmost.domain.reassignment import give_up, make_again, same_but_for_patient
from medmost.domain.record import Side, SideState
from medmost.domain.states import Hold, Presence
from medmost.store.records.pairs import PairRow
from medmost.sync.double_entry import compare
from medmost.sync.inbound.find_pair import match
from medmost.sync.pairs.context import MappedObservation
from medmost.sync.pairs.replan import replan
from medmost.sync.pairs.unit_of_work import UnitOfWork

CORRECTED = "MM-PATIENT-CORRECTED"


def is_correction(work: UnitOfWork, row: PairRow, seen: MappedObservation) -> bool:
    """Tells whether a record that shows another patient was corrected, and not mixed up with another one.

    A mix-up shows the body of some other record: one that is known already, or one with another name of its
    own. Where two records never were one patient's, a person has to say which is right.

    A person who lets the record go (`seen.vouched`) has looked at it: then more than its patient may have
    been corrected, and two records may have changed places.
    """
    o, kind, state = (
        seen.observation,
        work.context.kind(seen.observation.kind),
        row.pair.side(seen.observation.side),
    )
    if not kind.personal or seen.reading is None or seen.reading.problems:
        return False
    ended = kind.key_released(seen.reading.fields)
    there = [
        one
        for one in work.with_key(o.kind, seen.key_index)
        if one is not row and _stands_there(one, o.side, ended=ended)
    ]
    if any(one.pair.hold != Hold.QUARANTINED or not seen.vouched for one in there):
        return False
    if state.version < 0:
        # made by medmost for the former patient, and corrected since
        marked = work.context.cipher.marked(o.origin)
        ours = marked is not None and marked[0] == row.pair.id
        # moved by its system, and corrected before it was read: it names the record that stood here
        moved = seen.moved_from is not None and work.alias(o.kind, o.side, seen.moved_from)[0] == row.pair.id
        return ours or moved or seen.vouched or row.pair.side(o.side.other).presence == Presence.NEVER
    if seen.vouched:
        return True
    if o.version <= state.version:
        return False
    if state.now is None:  # of an unlinked patient only the blind index of its key is known
        return kind.patient in kind.key or row.key_index == seen.key_index
    return same_but_for_patient(kind, state.now, seen.reading.fields)


def _stands_there(other: PairRow, side: Side, *, ended: bool) -> bool:
    """Tells whether the body may be that of another known record.

    `ended`: the body has given up its key, as a cancelled visit leaves its hour. The other may have, too.
    """
    claims = other.key_live or other.pair.hold is not None or ended
    return claims and other.pair.side(side).presence == Presence.HERE


def hand_over(work: UnitOfWork, row: PairRow, seen: MappedObservation) -> PairRow | None:
    """Takes a corrected record out of its pair.

    Returns the pair of the right patient, which has yet to learn it; None where that person was erased.
    """
    o, pair = seen.observation, row.pair
    kind, known, other = work.context.kind(o.kind), pair.side(o.side).now, pair.side(o.side.other)
    work.emit_event("reassigned", o.side.value, o.kind, CORRECTED)
    work.note("incident", f"{CORRECTED} {o.side.value}")
    if other.presence == Presence.HERE:
        work.count_for_brakes(o.side, o.kind, delete=True)
    if kind.source is o.side.other:
        right = _stray_copy(work, o.kind, o.side)
        make_again(pair, o.side)
        replan(work, row)
    else:
        give_up(pair, o.side, copied=work.context.cipher.marked(other.origin) is not None)
        replan(work, row)
        compare.note(work, row, msgspec.structs.replace(o, doc=None), known, Presence.HERE)
        found = match(work, seen, None)
        if found is None:
            work.bind(o.kind, o.side, o.ref, None)
            return None
        right = found
    right.pair.side(o.side).ref = o.ref
    work.bind(o.kind, o.side, o.ref, right.pair.id)
    return right


def _stray_copy(work: UnitOfWork, kind: str, side: Side) -> PairRow:
    """Returns a new pair for a copy that was wrongly given to somebody else: it is taken away there."""
    stray = work.new_pair(kind)
    stray.pair.put(side.other, SideState(presence=Presence.GONE))
    stray.pair.hold = Hold.REASSIGNED
    return stray
