"""Records that must not reach the patient: the `withhold` keyword and `legal.in_person_services`."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any

from msgspec.structs import replace

from medmost.domain.record import Doc, Reading
from medmost.mapping.language import KindRule, RowField

_SERVICE_FIELDS = ("code", "study_code")
"""The fields of a result, and of its rows, that identify the service or the test."""


def with_restrictions(read: Callable[[Doc], Reading], rule: KindRule) -> Callable[[Doc], Reading]:
    """Wrap a reader so that it marks a record as restricted if a field has one of its `withhold` values."""
    fields = [field for field in rule.fields if field.withhold]
    columns = [(field.name, column) for field in rule.fields for column in field.rows if column.withhold]
    if not fields and not columns:
        return read

    def read_restriction(doc: Doc) -> Reading:
        reading = read(doc)
        values = reading.fields
        restricted = any(_is_listed(values.get(field.name), field) for field in fields) or any(
            _is_listed(row[column.name], column) for name, column in columns for row in values.get(name) or ()
        )
        return replace(reading, restricted=True) if restricted else reading

    return read_restriction


def _is_listed(value: Any, field: RowField) -> bool:
    """Return whether a value is withheld. A code includes its subcodes: A26.06.049 covers A26.06.049.001."""
    return value is not None and any(
        _comparable(value).startswith(_comparable(code)) for code in field.withhold
    )


def _comparable(code: Any) -> str:
    """Normalize a code. Service codes are often typed with a Cyrillic first letter."""
    return f"{code}.".strip().upper().replace("А", "A").replace("В", "B")


def withholding_services(rule: KindRule, services: Sequence[str]) -> KindRule:
    """Return a result's rule that also withholds these services and tests."""

    def listed(field: RowField) -> tuple[str, ...]:
        return (
            tuple(sorted({*field.withhold, *services})) if field.name in _SERVICE_FIELDS else field.withhold
        )

    fields = (
        replace(
            field,
            withhold=listed(field),
            rows=tuple(replace(row, withhold=listed(row)) for row in field.rows),
        )
        for field in rule.fields
    )
    return replace(rule, fields=tuple(fields))
