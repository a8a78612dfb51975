"""Distinguish a field that a user cleared from a field that the system no longer returns.

If a field that was always present is missing from one record, the cause is unknown, and webhooks deliver
records individually. That record therefore retains its last known value until more records arrive.

If a later record contains the field, the field is optional. The affected records are then fetched again, and
the empty value is propagated. If enough consecutive records omit the field, it is considered lost and is held
(`sync.guards.schema_drift`).
"""

from __future__ import annotations

from medmost.domain.record import BOTH, Side
from medmost.mapping.drift.profile import NULL, LearnedSchema
from medmost.store.controls import drift
from medmost.sync.pairs.replan import replan
from medmost.sync.pairs.schema_profiles import SchemaWatch, SideKind
from medmost.sync.pairs.unit_of_work import UnitOfWork


def always_had_value(shape: LearnedSchema, places: tuple[str, ...]) -> bool:
    """Return whether every record in the learned schema had a value at one of these paths."""
    leaves = [shape.leaves[path] for path in places if path in shape.leaves]
    return any(leaf.seen >= shape.records and NULL not in leaf.types for leaf in leaves)


def missing_refs(watch: SchemaWatch, where: SideKind) -> dict[str, list[str]]:
    """Return the refs that retain each field's value, in the format that is stored with the schema."""
    return {key[2]: sorted(refs) for key, refs in watch.doubts.items() if key[:2] == where and refs}


def accept_missing(work: UnitOfWork, where: SideKind, field: str) -> None:
    """Accept that a field is optional, and schedule a read of the records that retained its value."""
    (side, kind), watch = where, work.context.watch
    for ref in sorted(watch.doubts.pop((side, kind, field), ())):
        id_, _ = work.alias(kind, side, ref)
        row = work.rows.get(id_) if id_ is not None else None
        if row is None:
            continue
        state = row.pair.side(side)
        doc = state.doc
        if state.ref != ref or doc is None or state.now is None or state.sent is not None:
            # The record is deleted or has no consent, or a pending response will return it anyway.
            continue
        if work.context.mappings[kind].read(side, doc).fields.get(field) is not None:
            # The value was always present, under a name that has since been added to the mapping.
            continue
        if field in state.unkept:  # medmost's write lost the value; no user cleared it
            state.unshown = (*state.unshown, field)
        # A document without the field is also unsafe as the basis of an update.
        state.doc, state.now, state.problems = None, None, ()
        watch.to_read.add(side)
        replan(work, row)


def restore(work: UnitOfWork) -> None:
    """Restore the unconfirmed missing fields at startup, so that counting resumes."""
    watch = work.context.watch
    for kind in work.context.mappings:
        for side in BOTH:
            for field, refs in drift.unconfirmed_missing(work.tx, side.value, kind).items():
                key: tuple[Side, str, str] = (side, kind, field)
                watch.doubts[key], watch.lacking[key] = set(refs), set(refs)
