"""State in words the part of a code's meaning that the receiving system's dictionary cannot express.

Gosuslugi has one flag for "high" and "critically high", and none for "resistant". It also has no field for
the specimen.
"""

import re
from collections import Counter
from collections.abc import Callable
from typing import Final, NamedTuple

from medmost.domain.record import Doc, Fields, Reading, Side
from medmost.domain.results import findings, marks
from medmost.domain.results.findings import STATED, Statement
from medmost.domain.results.pair_part import Findings
from medmost.domain.summaries import CANCELLED, STATUS
from medmost.domain.values import path_writer, paths
from medmost.mapping import ranges
from medmost.mapping.language import FieldRule, KindRule, RowField

_WORDED_BY_CONNECTOR: Final = frozenset({STATED, "findings"})  # release 0.5.0 stored the second one
_BLOOD = re.compile(
    r"(?!.*(пуповин|артериал)).*\b(кров[ьи]|сыворотка|плазма|blood|serum|plasma)\b", re.IGNORECASE
)
"""The specimens that a reader assumes if none is named."""


class _Column(NamedTuple):
    """A column whose codes have remarks, and where a document has its rows and the cell of each row."""

    field: FieldRule
    column: RowField
    rows_at: tuple[str, ...]
    cells: list[path_writer.Keys]
    is_range: bool

    def remark_on(self, wire_row: Doc) -> str | None:
        values = [path_writer.value_at(wire_row, keys) for keys in self.cells]
        if not self.is_range:
            return self.column.remarks.get(str(next(filter(None, values), "")).strip())
        text = next(filter(None, map(ranges.other_text, values)), None)
        return text and marks.RANGE + text


class _Remark(NamedTuple):
    of: _Column
    position: int
    text: str

    @property
    def is_critical(self) -> bool:
        return self.text.startswith(marks.CRITICAL) and self.of.field.name == marks.ROWS

    @property
    def is_shown_in_row(self) -> bool:
        return self.is_critical or (self.text in marks.SUSCEPTIBILITIES and self.of.field.name == marks.ROWS)


class Remarks:
    """A reader that adds remarks and marks to the readings of a kind's source."""

    def __init__(self, read: Callable[[Doc], Reading], rule: KindRule, side: Side) -> None:
        self._read = read
        delivered = {
            field.name for field in rule.fields if field.location(side) and field.location(side.other)
        }
        self._columns = [
            _Column(field, column, tuple(rows.at.split(".")), _keys_of(cell.at, *cell.also), is_range)
            for field in (rule.fields if side is rule.source else ())
            for column in (field.rows if field.remarks_in in delivered else ())
            if (rows := field.location(side)) and (cell := column.location(side))
            if (is_range := cell.form in ranges.FORMATS.values()) or column.remarks
        ]
        self.has_marks = side is rule.source and rule.kind == marks.RESULT and marks.CONCLUSION in delivered
        self._names_specimen = self.has_marks and "specimen" not in delivered
        self.reader = self._read_marked if self._columns or self._names_specimen else read

    def statement(self, doc: Doc) -> Statement:
        """Return the findings of a result as its fields and the remarks of its rows state them."""
        fields = self._read(doc).fields
        remarks = self._remarks(doc, fields)
        by_row = {remark.position: remark.text for remark in remarks if remark.of.field.name == marks.ROWS}
        rows = [
            [row.get("name"), *findings.cells_of(row), by_row.get(position)]
            for position, row in enumerate(fields.get(marks.ROWS) or ())
            if row.get("value") is not None or row.get("flag") or position in by_row
        ]
        digests = sorted(map(findings.digest, filter(None, [*rows, _specimen(fields)])))
        return Statement(
            Findings(tuple(digests), findings.line_digests(marks.lines_of(fields))),
            headlines=len(_headlines(fields, remarks)),
            unmarked=_with_remark_lines(fields, remarks),
        )

    def _read_marked(self, doc: Doc) -> Reading:
        reading = self._read(doc)
        fields = reading.fields
        problems = reading.problems
        if remarks := self._remarks(doc, fields):
            explained = {f"{item.of.field.name}[{item.position}].{item.of.column.name}" for item in remarks}
            problems = tuple(problem for problem in problems if problem.field not in explained)
            fields = _with_marks(fields, remarks)
        if self._names_specimen and not _is_worded(doc):
            fields = _with_specimen(fields)
        return reading if fields is reading.fields else Reading(fields, problems)

    def _remarks(self, doc: Doc, fields: Fields) -> list[_Remark]:
        remarks = []
        for column in self._columns:
            wire_rows = paths.value_at(doc, column.rows_at)
            if not isinstance(wire_rows, list) or len(fields[column.field.name]) != len(wire_rows):
                continue
            for position, wire_row in enumerate(wire_rows):
                if text := column.remark_on(wire_row):
                    remarks.append(_Remark(column, position, text))
        return remarks


def _keys_of(*locations: str) -> list[path_writer.Keys]:
    return [path_writer.keys_of(paths.parse(path) or ()) for path in locations]


def _is_worded(doc: Doc) -> bool:
    added = doc.get("medmost")
    return isinstance(added, dict) and not _WORDED_BY_CONNECTOR.isdisjoint(added)


def _specimen(fields: Fields) -> str:
    return " ".join(str(fields.get("specimen") or "").split())


def _with_specimen(fields: Fields) -> Fields:
    """Add the specimen to the conclusion, unless the result implies it."""
    specimen = _specimen(fields)
    if not specimen or _BLOOD.match(specimen) or marks.mentions(str(fields.get("title")), specimen):
        return fields
    return marks.with_lines(fields, _followed_by(marks.lines_of(fields), [marks.SPECIMEN + specimen]))


def _with_marks(fields: Fields, remarks: list[_Remark]) -> Fields:
    """Add the remarks. One that is shown in its row gets no line if another row has the same name."""
    rows = list(fields.get(marks.ROWS) or ())
    names = Counter(row.get("name") for row in rows)
    listed = []
    for remark in remarks:
        name = rows[remark.position].get("name") if remark.is_shown_in_row else None
        if name:
            rows[remark.position] = rows[remark.position] | {"name": marks.marked_name(name, remark.text)}
        if not name or names[name] == 1 or remark.is_critical:
            listed.append(remark)
    marked = _with_remark_lines(fields, listed) | ({marks.ROWS: rows} if rows else {})
    headlines = _headlines(fields, remarks)
    return marks.with_lines(marked, [*headlines, *marks.lines_of(marked)]) if headlines else marked


def _headlines(fields: Fields, remarks: list[_Remark]) -> list[str]:
    """Return the warnings about critical values. A canceled result has none."""
    if fields.get(STATUS) == CANCELLED or marks.CONCLUSION not in fields:
        return []
    rows = (fields[marks.ROWS][remark.position] for remark in remarks if remark.is_critical)
    return [
        marks.headline(row["name"], str(row.get("value") or ""), row.get("unit") or "")
        for row in rows
        if row.get("name")
    ]


def _with_remark_lines(fields: Fields, remarks: list[_Remark]) -> Fields:
    by_target: dict[str, list[str]] = {}
    for remark in remarks:
        field = remark.of.field
        name = fields[field.name][remark.position][field.row_key[-1]]
        lines = by_target.setdefault(str(field.remarks_in), [])
        line = f"{name}: {remark.text}"
        if not (remark.of.is_range and line in lines):  # both bounds have the same remark
            lines.append(line)
    return fields | {
        target: "\n".join(_followed_by((fields[target] or "").split("\n"), lines)).strip()
        for target, lines in by_target.items()
    }


def _followed_by(lines: list[str], added: list[str]) -> list[str]:
    """Append the lines that would not repeat an existing one."""
    return [*lines, *(line for line in added if line not in lines)]
