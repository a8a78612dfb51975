"""Records that must not reach the patient: the `withhold` keyword and `legal.in_person_services`."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from itertools import accumulate
from typing import Any, Protocol

from msgspec.structs import replace

from medmost.domain.record import Doc, Fields, Reading, Side
from medmost.mapping.clinical_parts import ADDED
from medmost.mapping.language import KindRule, RowField

CONNECTOR_LABEL = f"{ADDED}.confidentiality"
"""The path at which the FHIR connector puts the strictest security label of a visit."""
_SERVICE_FIELDS = ("code", "study_code")
"""The fields of a result, and of its rows, that identify the service or the test."""
_CODE_SEPARATOR = re.compile("[;,]")
_FOREIGN_COLUMNS = ("LOINC", "SNOMED_CT")
ASSIGNING_DICTIONARIES = ("1.2.643.5.1.13.13.11.1080", "1.2.643.5.1.13.13.11.1471")
"""The dictionaries of tests and studies. Their column NMU assigns each entry to services."""


class CodeTable(Protocol):
    @property
    def codes(self) -> list[str]: ...

    def value(self, code: str, column: str) -> str: ...


class CodeList:
    """Withheld values. A code includes its subcodes: A26.06.049 covers A26.06.049.001."""

    def __init__(self, codes: Iterable[str]) -> None:
        self._codes = frozenset(map(_comparable, codes))

    def includes(self, value: Any) -> bool:
        """Return whether a value is listed. It can consist of several codes, such as "A09.05.118; A12.06"."""
        text = "" if value is None else _comparable(value)
        return any(
            not self._codes.isdisjoint(accumulate(code.split("."), "{}.{}".format))
            for code in {text, *_CODE_SEPARATOR.split(text)}
        )


def can_withhold(rule: KindRule) -> bool:
    """Return whether the clinic decides about the records. It does for a visit, although both can edit it."""
    return rule.source is Side.EMIAS or (rule.source is None and rule.kind == "visit")


def label_fields(rule: KindRule) -> set[str]:
    """Return the names of the fields whose own values can withhold a record."""
    return {field.name for field in rule.fields if field.withhold and can_withhold(rule)}


def with_restrictions(read: Callable[[Doc], Reading], rule: KindRule) -> Callable[[Doc], Reading]:
    """Wrap a reader so that it marks a record as restricted if a field has one of its `withhold` values.

    A field holds one code. A connector lists all others in `medmost.codes`, and they are compared too.
    """
    fields = {field.name: CodeList(field.withhold) for field in rule.fields if field.withhold}
    columns = {
        (field.name, column.name): CodeList(column.withhold)
        for field in rule.fields
        for column in field.rows
        if column.withhold
    }
    if not (fields or columns) or not can_withhold(rule):
        return read
    services = [listed for name, listed in fields.items() if name in _SERVICE_FIELDS]
    services += [listed for (_, name), listed in columns.items() if name in _SERVICE_FIELDS]

    def comparisons(doc: Doc, reading: Reading) -> Iterator[tuple[CodeList, Any]]:
        for name, listed in fields.items():
            yield listed, reading.fields.get(name)
        for (name, column), listed in columns.items():
            yield from ((listed, row[column]) for row in reading.fields.get(name) or ())
        added = doc.get(ADDED)
        codes = added.get("codes") if isinstance(added, dict) else None
        for code in codes if isinstance(codes, list) else ():
            yield from ((listed, code) for listed in services)

    def read_restriction(doc: Doc) -> Reading:
        reading = read(doc)
        restricted = any(listed.includes(value) for listed, value in comparisons(doc, reading))
        return replace(reading, restricted=True) if restricted else reading

    return read_restriction


def withholds(rule: KindRule, fields: Fields) -> bool:
    """Return whether canonical values restrict a record, without regard to its document."""
    return with_restrictions(lambda _: Reading(fields), rule)({}).restricted


def _comparable(code: Any) -> str:
    """Normalize a code. Service codes are often typed with a Cyrillic first letter or a space."""
    return "".join(str(code).split()).upper().replace("А", "A").replace("В", "B")


def assigned_codes(services: Sequence[str], dictionaries: Mapping[str, CodeTable]) -> list[str]:
    """Return all codes of the tests and studies that are listed or that belong to a listed service."""
    listed = CodeList(services)
    found = set()
    for table in dictionaries.values():
        for code in table.codes:
            foreign = ";".join(table.value(code, column) for column in _FOREIGN_COLUMNS)
            own = {code, *(text.strip() for text in foreign.split(";"))} - {"", "0"}
            if listed.includes(table.value(code, "NMU")) or any(map(listed.includes, own)):
                found |= own
    return sorted(found)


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
