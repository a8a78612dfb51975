"""Takes in records that nothing is known of yet, which most of a first reading are.

`absorb_one` asks of each record whether it is known, moved, corrected, deleted, disputed or the answer to a
write. A newcomer is none of these: its pair is made at once, and what follows from it is the same.
"""

from __future__ import annotations

from medmost.domain.pairing import apply_version
from medmost.domain.states import Presence
from medmost.sync.double_entry import compare
from medmost.sync.pairs.context import MappedObservation
from medmost.sync.pairs.replan import plan_newcomer
from medmost.sync.pairs.unit_of_work import UnitOfWork


def is_newcomer(work: UnitOfWork, seen: MappedObservation) -> bool:
    """Tells whether a record is readable, and no pair has or had its id, its natural key or our mark."""
    o, reading, context = seen.observation, seen.reading, work.context
    return (
        reading is not None
        and not reading.problems
        and seen.key_index is not None
        and work.is_unmet(o.kind, o.side, o.ref, seen.key_index)
        and seen.moved_from is None
        and seen.moved_to is None
        and context.cipher.marked(o.origin) is None
        and not context.cipher.knows_erased
    )


def take_in(work: UnitOfWork, seen: MappedObservation) -> None:
    """Makes the pair of a newcomer, and its delivery where the other side is to get the record."""
    o, reading = seen.observation, seen.reading
    assert reading is not None  # `is_newcomer` says so
    kind = work.context.kind(o.kind)
    row = work.new_pair(o.kind)
    row.pair.side(o.side).ref, row.pair.asked = o.ref, seen.asked
    work.bind(o.kind, o.side, o.ref, row.pair.id)
    work.index_patient(row, seen.patient_index)
    work.index_key(row, seen.key_index, live=not kind.key_released(reading.fields))
    readable = not kind.personal or seen.asked or work.linked(seen.patient_index)
    apply_version(row.pair, kind, o, reading if readable else None)
    row.seen[o.side.value] = work.now
    plan_newcomer(work, row, kind, o.side, readable=readable)
    compare.note(work, row, o, None, Presence.NEVER)
    work.count(o.side, o.kind, "detected")
    work.count(o.side, o.kind, row.state)
