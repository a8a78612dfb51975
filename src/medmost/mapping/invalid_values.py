"""Finds the rule and the received value behind a validation error."""

import re
from typing import Any, Final

from medmost.domain.record import Problem, Side, SideState
from medmost.mapping.compiler import KindMapping
from medmost.mapping.language import FieldRule, RowField
from medmost.mapping.preview import found_at

_ROW_FIELD: Final = re.compile(r"(\w+)\[(\d+)\]\.(\w+)")


def field_rules(mapping: KindMapping, field: str) -> tuple[FieldRule | None, RowField | None]:
    """Return the rule of a field, and of its row member if `field` is `list[].row` or `list[3].row`."""
    name, _, row = re.sub(r"\[\d*\]\.", "[].", field).partition("[].")
    rule = next((rule for rule in mapping.rule.fields if rule.name == name), None)
    return rule, next((inner for inner in rule.rows if inner.name == row), None) if rule and row else None


def wire_value(mapping: KindMapping, side: Side, field: str, doc: Any) -> Any:
    """Return the raw value of a field in a system's document, or None if it is missing."""
    rule, row_rule = field_rules(mapping, field)
    path = rule.location(side) if rule else None
    value = found_at(path, doc)[1] if path is not None and isinstance(doc, dict) else None
    if (match := _ROW_FIELD.fullmatch(field)) is None:
        return value
    row_path = row_rule.location(side) if row_rule else None
    index = int(match[2])
    if row_path is None or not isinstance(value, list) or index >= len(value):
        return None
    return found_at(row_path, value[index])[1] if isinstance(value[index], dict) else value[index]


def without_row_numbers(field: str) -> str:
    return re.sub(r"\[\d+\]", "[]", field)


def unknown_code(mapping: KindMapping, side: Side, state: SideState, problem: Problem) -> str:
    """Return the code that is missing from the field's dictionary, or an empty string for another error."""
    value = wire_value(mapping, side, problem.field, state.doc) if problem.reason == "unknown_code" else None
    return str(value) if isinstance(value, str | int) else ""
