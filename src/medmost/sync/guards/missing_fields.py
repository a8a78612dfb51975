"""A field that every record had so far is missing in one: emptied by somebody, or lost by the system?

Nobody can tell from one record, and by webhook records come singly. So that record alone keeps the value last
known until the next ones decide: one that shows the field means that it may be missing, and what was kept
back is read again and carried as emptied; enough in a row without it mean that it is lost, and the field is
held (`sync.guards.schema_drift`).
"""

from __future__ import annotations

from medmost.domain.record import BOTH, Side
from medmost.mapping.drift.profile import NULL, Shape
from medmost.store.controls import drift
from medmost.sync.pairs.replan import replan
from medmost.sync.pairs.schema_profiles import SchemaWatch, Where
from medmost.sync.pairs.unit_of_work import UnitOfWork


def never_missed(shape: Shape, places: tuple[str, ...]) -> bool:
    """Tells whether every record learned so far had a value there."""
    leaves = [shape.leaves[at] for at in places if at in shape.leaves]
    return any(leaf.seen >= shape.records and NULL not in leaf.types for leaf in leaves)


def missing_refs(watch: SchemaWatch, where: Where) -> dict[str, list[str]]:
    """Returns field -> refs that keep its value, as it is written down with the shape."""
    return {name[2]: sorted(refs) for name, refs in watch.doubts.items() if name[:2] == where and refs}


def accept_missing(work: UnitOfWork, where: Where, field: str) -> None:
    """Accepts that a field may be missing: reads again the records that kept it."""
    (side, kind), watch = where, work.context.watch
    for ref in sorted(watch.doubts.pop((side, kind, field), ())):
        id_, _ = work.alias(kind, side, ref)
        row = work.rows.get(id_) if id_ is not None else None
        if row is None:
            continue
        state = row.pair.side(side)
        doc = state.doc
        if state.ref != ref or doc is None or state.now is None or state.sent is not None:
            continue  # deleted, no consent, or a pending answer will bring the record anyway
        if work.context.mappings[kind].read(side, doc).fields.get(field) is not None:
            continue  # it was there all the time, under a name that the mapping has learned since
        if field in state.unkept:  # it was our write that lost it: that is nobody's emptying
            state.unshown = (*state.unshown, field)
        # a body without it is none to write upon, either
        state.doc, state.now, state.problems = None, None, ()
        watch.to_read.add(side)
        replan(work, row)


def restore(work: UnitOfWork) -> None:
    """Restores at start what was in doubt; its run goes on."""
    watch = work.context.watch
    for kind in work.context.mappings:
        for side in BOTH:
            for field, refs in drift.doubts(work.tx, side.value, kind).items():
                name: tuple[Side, str, str] = (side, kind, field)
                watch.doubts[name], watch.lacking[name] = set(refs), set(refs)
