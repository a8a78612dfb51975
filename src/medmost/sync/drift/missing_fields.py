"""Distinguish a field that a user cleared from a field that the system no longer returns.

If a field that was always present is missing from one record, the cause is unknown, and webhooks deliver
records individually. That record therefore retains its last known value until more records arrive.

If a later record contains the field, the field is optional. The affected records are then fetched again, and
the empty value is propagated. If enough consecutive records omit the field, it is considered lost and is held
(`sync.drift.omissions`).
"""

from __future__ import annotations

from medmost.domain.record import BOTH, Side
from medmost.mapping.drift.lost_values import lost_member
from medmost.mapping.drift.profile import NULL, LearnedSchema
from medmost.store.controls import drift
from medmost.sync.drift.learned_schemas import load_profile
from medmost.sync.pairs.replan import replan
from medmost.sync.pairs.schema_profiles import SideKind
from medmost.sync.pairs.unit_of_work import UnitOfWork


def always_had_value(schema: LearnedSchema, paths: tuple[str, ...]) -> bool:
    """Return whether every record in the learned schema had a value at one of these paths."""
    leaves = [schema.leaves[path] for path in paths if path in schema.leaves]
    return any(leaf.seen >= schema.records and NULL not in leaf.types for leaf in leaves)


def accept_missing(work: UnitOfWork, side_kind: SideKind, field: str) -> None:
    """Accept that a field is optional, and schedule a read of the records that retained its value."""
    (side, kind) = side_kind
    watch = work.context.schema_watch
    was_unedited = watch.unedited_paths.pop((side, kind, field), None) is not None
    for ref in sorted(watch.suspect_refs.pop((side, kind, field), ())):
        id_, _ = work.alias(kind, side, ref)
        row = work.rows.get(id_) if id_ is not None else None
        if row is None:
            continue
        state = row.pair.side(side)
        doc = state.doc
        if state.ref != ref or doc is None or state.current is None or state.sent is not None:
            # The record is deleted or has no consent, or a pending response will return it anyway.
            continue
        # A loss without a new version leaves the earlier document stored.
        stated = work.context.mappings[kind].read(side, doc).fields
        if side is Side.EMIAS:
            stated = work.context.marks(kind).without_own_lines(stated, doc)
        value = stated.get(field)
        has_value = value is not None and lost_member(state.current.get(field), value) is None
        if has_value and not was_unedited:
            # The value was always present, under a name that has since been added to the mapping.
            continue
        if field in state.dropped_fields:  # medmost's write lost the value; no user cleared it
            state.omitted_fields = (*state.omitted_fields, field)
        # A document without the field is also unsafe as the basis of an update.
        state.doc = None
        state.current = None
        state.problems = ()
        watch.to_read.add(side)
        replan(work, row)


def restore(work: UnitOfWork) -> None:
    """Restore the unconfirmed missing fields at startup, so that counting and sampling resume."""
    watch = work.context.schema_watch
    for kind, mapping in work.context.mappings.items():
        for side in BOTH:
            stored = drift.unconfirmed_missing(work.tx, side.value, kind)
            watch.saved_suspects[side, kind] = {field: set(refs) for field, refs in stored.items()}
            for field in sorted(stored.keys() & {rule.name for rule in mapping.rule.fields}):
                watch.suspect_refs[side, kind, field] = set(stored[field])
                watch.missing_refs[side, kind, field] = set(stored[field])
                if field in load_profile(work, (side, kind)).schema.asked:  # or the next record decides
                    watch.request_sample((side, kind), field, frozenset(), work.now)
