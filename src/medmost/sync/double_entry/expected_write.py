"""What medmost would have written, beside what a person entered there. Nothing is written.

What it would have written is worked out by the kind's own mapping, on the other system's own record, and read
back as that system would show it: a mapping that is wrong shows here, and another spelling of the same does
not.
"""

from __future__ import annotations

from typing import NamedTuple

from msgspec.structs import replace

from medmost.domain import double_entry
from medmost.domain.double_entry import RECORD
from medmost.domain.record import Fields, SideState
from medmost.domain.rollout import Judged
from medmost.domain.states import Hold, Presence
from medmost.mapping.compiler import KindMapping
from medmost.store.controls import comparisons
from medmost.store.controls.comparisons import Comparison, Values
from medmost.store.records.pairs import PairRow
from medmost.store.transaction import Transaction
from medmost.sync.pairs.context import Context


class ComparedEntry(NamedTuple):
    """The fields that were compared and those that differ, none where the two agree; values of the latter."""

    fields: tuple[str, ...]
    differing: tuple[str, ...]
    values: Values


def compare_entry(context: Context, row: PairRow, one: Comparison) -> ComparedEntry | None:
    """Compares the two records as they are now.

    None where there is nothing to compare: taken back, or not ours to see. A record that does not fit the
    mapping differs in the fields that do not.
    """
    source, target = row.pair.side(one.source), row.pair.side(one.target)
    if one.operation == "delete":
        if source.presence == Presence.HERE:
            return None
        return ComparedEntry((), (RECORD,) if target.presence == Presence.HERE else (), Values())
    if source.presence != Presence.HERE or row.pair.closed:
        return None
    if row.pair.hold == Hold.QUARANTINED:  # the second entry names another patient
        return ComparedEntry(one.fields, (context.kind(one.kind).patient or RECORD,), Values())
    if wrong := unfit(source) or unfit(target):
        return ComparedEntry(one.fields, tuple(wrong), Values())
    if source.now is None:
        return None
    if target.presence != Presence.HERE:
        return ComparedEntry(one.fields, (RECORD,), Values())
    return None if target.now is None else compare_values(context, one, source.now, target)


def compare_values(context: Context, one: Comparison, entered: Fields, target: SideState) -> ComparedEntry:
    """What was entered first, carried over by medmost, against the second entry.

    `target` must be readable.
    """
    kind, shown = context.kind(one.kind), target.now or {}
    names = one.fields
    if one.operation == "create":
        names = tuple(double_entry.non_empty(context.compared(one.kind), entered, shown))
    expected = as_shown(context.mappings[one.kind], one, {name: entered.get(name) for name in names}, target)
    wrong = tuple(double_entry.differing(kind, names, expected, shown))
    values = Values(
        expected={name: expected.get(name) for name in wrong}, shown={name: shown.get(name) for name in wrong}
    )
    return ComparedEntry(names, wrong, values)


def as_shown(mapping: KindMapping, one: Comparison, fields: Fields, state: SideState) -> Fields:
    """What the second side would show after medmost had written these fields onto its record."""
    return mapping.read(one.target, mapping.write(one.target, fields, state.doc)).fields


def unfit(state: SideState) -> list[str]:
    """The fields that keep a record from being understood."""
    return list(dict.fromkeys(problem.field.split("[")[0] for problem in state.problems))


def close(tx: Transaction, context: Context, one: Comparison, found: ComparedEntry) -> Comparison:
    """Records the result of a comparison. A difference counts as medmost's error until a clerk decides."""
    was = comparisons.by_id(tx, one.id)
    verdict = Judged.UNDECIDED if found.differing else Judged.EQUAL
    one = replace(
        one, verdict=verdict.value, fields=found.fields, differing=found.differing,
        closed_at=one.closed_at or context.clock.now(),
    )  # fmt: skip
    comparisons.save(tx, one, was)
    comparisons.seal(tx, context.cipher, one, found.values if found.differing else None)
    return one
