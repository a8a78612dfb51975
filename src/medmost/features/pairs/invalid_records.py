"""Group invalid records by cause, with the received values and possible fixes."""

from __future__ import annotations

import re
from typing import Any, Final

from msgspec import UNSET

from medmost.app import App
from medmost.domain.kinds import Style
from medmost.domain.record import BOTH, Problem, Side
from medmost.domain.states import PairState
from medmost.features.common.service import field_title, masked_key, resolve_kinds
from medmost.features.pairs.schemas import ListCauses, ProposedChange, UnreadCause, UnreadRecord
from medmost.mapping.amendments import Amendment
from medmost.mapping.compiler import KindMapping
from medmost.mapping.language import FieldRule, RowField
from medmost.mapping.preview import found_at
from medmost.store.controls import drift
from medmost.store.records import pairs
from medmost.store.records.pairs import PairRow
from medmost.store.transaction import Transaction
from medmost.sync.engine.mapping_amendments import amendments

MAX_RECORDS_READ: Final = 5000
"""The maximum number of records to examine, oldest first."""
MAX_REFS: Final = 200
MAX_EXAMPLES: Final = 5
_ROW_FIELD: Final = re.compile(r"(\w+)\[(\d+)\]\.(\w+)")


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
        ids = pairs.ids_in_states(tx, kinds, [PairState.INVALID], MAX_RECORDS_READ, after=0)
        for start in range(0, len(ids), pairs.READ_BATCH_SIZE):
            batch = pairs.by_ids(tx, app.context.cipher, ids[start : start + pairs.READ_BATCH_SIZE])
            for row in batch.values():
                for side in BOTH:
                    for problem in row.pair.side(side).problems:
                        _add_to_cause(
                            app, causes, row, side=side, problem=problem, include_values=request.values
                        )
        unknown_codes, changes = drift.unknown_codes(tx), amendments(tx)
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


def _add_to_cause(
    app: App,
    causes: dict[tuple[str, ...], UnreadCause],
    row: PairRow,
    *,
    side: Side,
    problem: Problem,
    include_values: bool,
) -> None:
    """Add a record to the group for its cause, creating the group if necessary."""
    kind, state = row.pair.kind, row.pair.side(side)
    mapping = app.context.mappings[kind]
    field = _ROW_FIELD.sub(r"\1[].\3", problem.field)
    remote_value = wire_value(mapping, side, problem.field, state.doc)
    is_code = problem.reason == "unknown_code" and isinstance(remote_value, str | int)
    code = str(remote_value) if is_code else ""
    cause = causes.setdefault(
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
            codes=_code_labels(mapping, side.other, field) if code else {},
            ordered=_is_forward_only(mapping, field),
        ),
    )
    cause.count += 1
    if state.ref and len(cause.refs) < MAX_REFS:
        cause.refs.append(state.ref)
    if len(cause.rows) < MAX_EXAMPLES:
        value = remote_value if include_values else UNSET
        cause.rows.append(
            UnreadRecord(pair=row.pair.id, ref=state.ref, key=masked_key(app, row), value=value)
        )


def _field_rules(mapping: KindMapping, field: str) -> tuple[FieldRule | None, RowField | None]:
    """Return the rule of a field, and of its row member if `field` is `list[].row` or `list[3].row`."""
    name, _, row = re.sub(r"\[\d*\]\.", "[].", field).partition("[].")
    rule = next((rule for rule in mapping.rule.fields if rule.name == name), None)
    return rule, next((inner for inner in rule.rows if inner.name == row), None) if rule and row else None


def wire_value(mapping: KindMapping, side: Side, field: str, doc: Any) -> Any:
    """Return the raw value of a field in a system's document, or None if it is missing."""
    rule, row_rule = _field_rules(mapping, field)
    path = rule.location(side) if rule else None
    value = found_at(path, doc)[1] if path is not None and isinstance(doc, dict) else None
    if (match := _ROW_FIELD.fullmatch(field)) is None:
        return value
    row_path, index = row_rule.location(side) if row_rule else None, int(match[2])
    if row_path is None or not isinstance(value, list) or index >= len(value):
        return None
    return found_at(row_path, value[index])[1] if isinstance(value[index], dict) else value[index]


def _code_labels(mapping: KindMapping, side: Side, field: str) -> dict[str, str]:
    """Return the display label of each code that a system uses for a field."""
    rule, row_rule = _field_rules(mapping, field)
    field_rule = row_rule or rule
    if field_rule is None:
        return {}
    return {str(code.wire(side)[0]): str(code.wire(Side.GOSUSLUGI)[0]) for code in field_rule.codes.values()}


def _is_forward_only(mapping: KindMapping, field: str) -> bool:
    rule, row_rule = _field_rules(mapping, field)
    return rule is not None and row_rule is None and rule.style is Style.FORWARD


def _pending_amendment(changes: list[Amendment], cause: UnreadCause) -> ProposedChange | None:
    """Return the mapping change that is awaiting approval and would make these records valid, if any."""
    target = (cause.side, cause.kind, cause.field)
    for change in changes:
        fixes_cause = change.value == cause.code if change.what == "code" else bool(cause.moved_to)
        if not change.holds and fixes_cause and (change.side.value, change.kind, change.field) == target:
            return ProposedChange(means=change.means or change.value, by=change.by)
    return None
