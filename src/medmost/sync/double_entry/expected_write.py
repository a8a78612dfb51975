"""Compare the record that medmost would have written with a user's entry. No remote record is modified.

The expected record is computed by applying the kind's mapping to the target system's own record and then
reading the result back. This exposes mapping errors but ignores differences in formatting.
"""

from typing import NamedTuple

from msgspec.structs import replace

from medmost.domain.kinds import SLOT_DESCRIPTION
from medmost.domain.record import Fields, Side, SideState
from medmost.domain.rollout import double_entry
from medmost.domain.rollout.criteria import ComparisonVerdict
from medmost.domain.rollout.double_entry import RECORD
from medmost.domain.states import Hold, Presence
from medmost.mapping.compiler import KindMapping
from medmost.store.controls import comparisons
from medmost.store.controls.comparisons import ComparedValues, EntryComparison
from medmost.store.history import monthly_counts
from medmost.store.history.monthly_counts import Figure, Key
from medmost.store.records.pairs import PairRow
from medmost.store.transaction import Transaction
from medmost.sync.pairs.confirmed_writes import has_counted_bookings
from medmost.sync.pairs.context import Context


class ComparedEntry(NamedTuple):
    """The result of a comparison: the compared fields, the differing fields, and the values of the latter."""

    fields: tuple[str, ...]
    differing: tuple[str, ...]
    values: ComparedValues


def compare_entry(context: Context, row: PairRow, comparison: EntryComparison) -> ComparedEntry | None:
    """Compare the current state of the two records.

    Return None if there is nothing to compare because the entry was undone or its data is not available. If a
    record fails validation, its invalid fields count as differing.
    """
    source = row.pair.side(comparison.source)
    target = row.pair.side(comparison.target)
    if comparison.operation == "delete":
        if source.presence == Presence.HERE:
            return None
        return ComparedEntry((), (RECORD,) if target.presence == Presence.HERE else (), ComparedValues())
    if source.presence != Presence.HERE or row.pair.closed:
        return None
    if row.pair.hold == Hold.QUARANTINED:  # the second entry refers to a different patient
        return ComparedEntry(
            comparison.fields, (context.kind(comparison.kind).patient or RECORD,), ComparedValues()
        )
    if invalid_fields := invalid_field_names(source) or invalid_field_names(target):
        return ComparedEntry(comparison.fields, tuple(invalid_fields), ComparedValues())
    is_canceled = source.current is not None and context.kind(comparison.kind).key_released(source.current)
    if source.current is None or (is_canceled and target.presence == Presence.NEVER):
        return None
    if target.presence != Presence.HERE:
        return ComparedEntry(comparison.fields, (RECORD,), ComparedValues())
    return None if target.current is None else compare_values(context, comparison, source.current, target)


def is_undone(context: Context, row: PairRow, comparison: EntryComparison) -> bool:
    """Return whether a compared record has joined another pair, or has ended without a second entry."""
    source = row.pair.side(comparison.source)
    is_canceled = source.current is not None and context.kind(comparison.kind).key_released(source.current)
    has_ended = is_canceled or source.presence != Presence.HERE
    return row.pair.closed or (has_ended and row.pair.side(comparison.target).presence != Presence.HERE)


def compare_values(
    context: Context, comparison: EntryComparison, entered: Fields, target: SideState
) -> ComparedEntry:
    """Compare the first entry, as medmost would have written it, with the second entry.

    `target` must be readable.
    """
    kind = context.kind(comparison.kind)
    actual = target.current or {}
    names = comparison.fields
    if comparison.operation == "create":
        names = tuple(double_entry.non_empty(context.compared_fields(comparison.kind), entered, actual))
    if kind.channel == "fer":  # the hub's request has no descriptions, so they are no part of the entry
        names = tuple(name for name in names if name not in SLOT_DESCRIPTION)
    compared = {name: entered.get(name) for name in names}
    written = round_trip(context.mappings[comparison.kind], comparison, compared, target)
    expected = double_entry.with_current_status(kind, written, compared)
    differing = tuple(double_entry.differing(kind, names, expected, actual))
    values = ComparedValues(
        expected={name: expected.get(name) for name in differing},
        shown={name: actual.get(name) for name in differing},
    )
    return ComparedEntry(names, differing, values)


def round_trip(mapping: KindMapping, comparison: EntryComparison, fields: Fields, state: SideState) -> Fields:
    """Return the fields that the target system would report after medmost wrote `fields` to its record."""
    return mapping.read(comparison.target, mapping.write(comparison.target, fields, state.doc)).fields


def invalid_field_names(state: SideState) -> list[str]:
    """Return the names of the fields that fail validation."""
    return list(dict.fromkeys(problem.field.split("[")[0] for problem in state.problems))


def close(
    tx: Transaction, context: Context, comparison: EntryComparison, result: ComparedEntry
) -> EntryComparison:
    """Record the result of a comparison. A difference blocks the promotion until a clerk reviews it."""
    previous = comparisons.by_id(tx, comparison.id)
    verdict = ComparisonVerdict.UNDECIDED if result.differing else ComparisonVerdict.EQUAL
    comparison = replace(
        comparison,
        verdict=verdict.value,
        fields=result.fields,
        differing=result.differing,
        closed_at=comparison.closed_at or context.clock.now(),
    )
    comparisons.save(tx, comparison, previous)
    count_entered_booking(tx, context, comparison, previous)
    comparisons.store_values(tx, context.cipher, comparison, result.values if result.differing else None)
    return comparison


def count_entered_booking(
    tx: Transaction, context: Context, comparison: EntryComparison, previous: EntryComparison | None
) -> None:
    """Count a citizen's booking for the monthly report once a comparison shows the staff's entry."""
    # The change is negative if a similar visit had been mistaken for the entry.
    change = _shows_entered_booking(comparison) - _shows_entered_booking(previous)
    if not change or not has_counted_bookings(context.declared_kind(comparison.kind)):
        return
    # Staff can cancel a mistyped visit and book it again, which opens a second comparison.
    others = [other for other in comparisons.of_pairs(tx, [comparison.pair]) if other.id != comparison.id]
    if not any(map(_shows_entered_booking, others)):
        monthly_counts.add(tx, context.clock.now(), {Key(Figure.BOOKINGS): change}, context.writer)


def _shows_entered_booking(state: EntryComparison | None) -> bool:
    if state is None or (state.source, state.operation) != (Side.GOSUSLUGI, "create"):
        return False
    is_entered = state.verdict == ComparisonVerdict.EQUAL or state.answered or state.mended_at is not None
    return is_entered and state.verdict != comparisons.WAITING
