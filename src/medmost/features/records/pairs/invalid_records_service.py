"""Group invalid records by cause, with the received values and possible fixes."""

from collections.abc import Iterator
from typing import Final

from msgspec import UNSET

from medmost.app import App
from medmost.domain.kinds import Style
from medmost.domain.record import BOTH, Problem, Side
from medmost.domain.states import View
from medmost.features.common.service import field_title, masked_key, resolve_kinds
from medmost.features.records.pairs.schemas import ListCauses, ProposedChange, UnreadCause, UnreadRecord
from medmost.mapping.amendments import Amendment
from medmost.mapping.compiler import KindMapping
from medmost.mapping.invalid_values import field_rules, unknown_code, wire_value, without_row_numbers
from medmost.operations.viewer import disclose
from medmost.store.controls import drift
from medmost.store.records import pairs
from medmost.store.records.indexes import causes as cause_index
from medmost.store.records.pairs import PairRow
from medmost.store.transaction import Transaction
from medmost.sync.remapping.mapping_amendments import amendments

MAX_REFS: Final = 200
MAX_EXAMPLES: Final = 5
MAX_VARIANTS: Final = 200


async def list_causes(app: App, request: ListCauses) -> list[UnreadCause]:
    """Return the causes of validation failures with their records, most frequent first."""
    kinds = resolve_kinds(app, request.kind or None)

    def read(tx: Transaction) -> list[UnreadCause]:
        renamed_fields = {
            (change.system, change.kind, change.field): change.moved_to
            for change in drift.active(tx)
            if change.what == "renamed"
        }
        causes: dict[tuple[str, ...], UnreadCause] = {}
        for examples, refs, count in _groups(tx, app, kinds):
            for side in BOTH:
                seen = set[int]()  # several rows of one record can have the same error
                for position, problem in enumerate(examples[0].pair.side(side).problems):
                    cause = _cause_of(app, causes, examples[0], side, problem)
                    if id(cause) in seen:
                        continue
                    seen.add(id(cause))
                    cause.count += count
                    cause.refs = [*cause.refs, *filter(None, (ref[side] for ref in refs))][:MAX_REFS]
                    cause.rows += [
                        _example(app, row, side, error, request.values)
                        for row in examples[: MAX_EXAMPLES - len(cause.rows)]
                        for error in row.pair.side(side).problems[position : position + 1]
                    ]
        unknown_codes = drift.unknown_codes(tx)
        changes = amendments(tx)
        for (side_name, kind, field, *_), cause in causes.items():
            cause.moved_to = renamed_fields.get((side_name, kind, field), "")
            cause.proposed = _pending_amendment(changes, cause)
            if cause.code:
                other_field = (Side(side_name).other.value, kind, field)
                cause.new_codes = [
                    entry.code
                    for entry in unknown_codes
                    if (entry.system, entry.kind, entry.field) == other_field
                ]
        return sorted(causes.values(), key=lambda cause: -cause.count)

    return await app.database.read(read)


def _groups(
    tx: Transaction, app: App, kinds: list[str]
) -> Iterator[tuple[list[PairRow], list[dict[Side, str | None]], int]]:
    """Yield a few examples, the remote IDs and the size of each group of records with the same errors."""
    for kind, variant, count in cause_index.invalid_variants(tx, kinds, MAX_VARIANTS):
        refs = cause_index.invalid_refs(tx, kind, variant, MAX_REFS)
        if examples := pairs.by_ids(tx, app.context.cipher, list(refs)[:MAX_EXAMPLES]):
            yield list(examples.values()), list(refs.values()), count


def _example(app: App, row: PairRow, side: Side, problem: Problem, include_value: bool) -> UnreadRecord:
    state = row.pair.side(side)
    mapping = app.context.mappings[row.pair.kind]
    value = wire_value(mapping, side, problem.field, state.doc) if include_value else UNSET
    if include_value:
        disclose(View.LIST, row.pair.id)
    return UnreadRecord(pair=row.pair.id, ref=state.ref, key=masked_key(app, row), value=value)


def _cause_of(
    app: App, causes: dict[tuple[str, ...], UnreadCause], row: PairRow, side: Side, problem: Problem
) -> UnreadCause:
    """Return the entry in `causes` for an error, creating it if necessary."""
    kind = row.pair.kind
    mapping = app.context.mappings[row.pair.kind]
    field = without_row_numbers(problem.field)
    state = row.pair.side(side)
    code = unknown_code(mapping, side, state, problem)
    # The FHIR connector itself holds an unconfirmed Appointment, so mapping its status would release nothing.
    is_mappable = code and sum(other.field == problem.field for other in state.problems) == 1
    return causes.setdefault(
        (side.value, kind, field, problem.reason, code or problem.value_class),
        UnreadCause(
            side=side.value,
            kind=kind,
            field=field,
            title=field_title(app, kind, field.partition("[]")[0]),
            reason=problem.reason,
            value_class=problem.value_class,
            allowed=problem.allowed,
            count=0,
            code=code,
            codes=_code_labels(mapping, side.other, field) if is_mappable else {},
            ordered=_is_forward_only(mapping, field),
        ),
    )


def _code_labels(mapping: KindMapping, side: Side, field: str) -> dict[str, str]:
    """Return the display label of each code that a system uses for a field."""
    rule, row_rule = field_rules(mapping, field)
    field_rule = row_rule or rule
    if field_rule is None:
        return {}
    return {str(code.wire(side)[0]): str(code.wire(Side.GOSUSLUGI)[0]) for code in field_rule.codes.values()}


def _is_forward_only(mapping: KindMapping, field: str) -> bool:
    rule, row_rule = field_rules(mapping, field)
    return rule is not None and row_rule is None and rule.style is Style.FORWARD


def _pending_amendment(changes: list[Amendment], cause: UnreadCause) -> ProposedChange | None:
    """Return the mapping change that is awaiting approval and would make these records valid, if any."""
    target = (cause.side, cause.kind, cause.field)
    for change in changes:
        fixes_cause = change.value == cause.code if change.what == "code" else bool(cause.moved_to)
        if not change.holds and fixes_cause and (change.side.value, change.kind, change.field) == target:
            return ProposedChange(means=change.means or change.value, by=change.by)
    return None
