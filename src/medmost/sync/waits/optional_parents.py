"""Deliver a record without an optional reference that the target cannot resolve, and add the reference later.

A laboratory that is unlisted or held for review must not block its results (rule: gap-changes-nothing).
"""

from medmost.domain.record import BOTH, UNKNOWN_PARENT, Problem, Side
from medmost.domain.states import PairState, Presence
from medmost.mapping.value_errors import value_class
from medmost.store.records.indexes import gaps
from medmost.store.records.pairs import PairRow
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.replan import replan
from medmost.sync.pairs.unit_of_work import UnitOfWork

BATCH_SIZE = 250


def omit_unknown_parents(work: UnitOfWork, row: PairRow, target: Side) -> bool:
    """Omit the optional references whose parents are not on their way. Return whether there were any."""
    context = work.context
    source = row.pair.side(target.other)
    kind = context.kind(row.pair.kind)
    fields = source.current or {}
    omitted = [
        Problem(name, UNKNOWN_PARENT, value_class(fields[name]))
        for name, parent in kind.parents.items()
        if kind.field(name).omissible and fields.get(name) is not None and source.gap_in(name) is None
        if _is_directory(context, parent)
        and not any(
            other.pair.side(target).presence == Presence.HERE or other.state == PairState.BEHIND
            for other in _parents(work, row, name, target)
        )
    ]
    source.gaps += tuple(omitted)
    return bool(omitted)


def restore_references(work: UnitOfWork) -> bool:
    """Plan a batch of omitted references whose parent has arrived. Return False if there are none."""
    samples = dict(gaps.one_pair_per_parent(work.tx))
    work.load(samples.values())
    for parent, id_ in samples.items():
        if id_ in work.rows and _close_gaps(work, work.rows[id_]):
            ids = gaps.referring_to(work.tx, parent, BATCH_SIZE)
            work.load(ids)
            for other in ids:
                _close_gaps(work, work.rows[other])
            return True
    return False


def _close_gaps(work: UnitOfWork, row: PairRow) -> bool:
    closed = False
    for target in BOTH:
        source = row.pair.side(target.other)
        for gap in source.gaps:
            parents = _parents(work, row, gap.field, target) if gap.reason == UNKNOWN_PARENT else []
            if any(parent.pair.side(target).presence == Presence.HERE for parent in parents):
                source.gaps = tuple(other for other in source.gaps if other != gap)
                closed = True
    if closed:
        replan(work, row)
    return closed


def _is_directory(context: Context, name: str) -> bool:
    """Return whether a kind's keys are not personal data, so that the index of gaps may contain them."""
    return name in context.mappings and not (context.kind(name).personal or context.kind(name).is_policy)


def _parents(work: UnitOfWork, row: PairRow, field: str, target: Side) -> list[PairRow]:
    context = work.context
    child = context.mappings.get(row.pair.kind)
    if child is None or child.kind.parents.get(field) not in context.mappings:
        return []
    parent = context.kind(child.kind.parents[field])
    key = context.key_index(parent, {parent.key[0]: (row.pair.side(target.other).current or {}).get(field)})
    return [other for other in work.with_key(parent.name, key) if other is not row]
