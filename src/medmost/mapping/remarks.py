"""State in words the part of a code's meaning that the receiving system's dictionary cannot express.

Gosuslugi has one flag for "high" and "critically high", and none for "resistant". It also has no field for
the specimen.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from functools import partial

from msgspec.structs import replace

from medmost.domain import marks
from medmost.domain.record import Doc, Reading, Side
from medmost.domain.values import path_writer, paths
from medmost.mapping.language import FieldRule, KindRule, RowField

_BLOOD = re.compile(
    r"(?!.*(пуповин|артериал)).*\b(кров[ьи]|сыворотка|плазма|blood|serum|plasma)\b", re.IGNORECASE
)
"""The specimens that a reader assumes if none is named."""


def with_remarks(read: Callable[[Doc], Reading], rule: KindRule, side: Side) -> Callable[[Doc], Reading]:
    """Wrap the source's reader so that it appends each row's `remarks` to the field `remarks_in`."""
    delivered = {field.name for field in rule.fields if field.location(side) and field.location(side.other)}
    for field in rule.fields if side is rule.source else ():
        for column in field.rows if field.remarks_in in delivered else ():
            if column.remarks and (rows := field.location(side)) and (cell := column.location(side)):
                cells = [path_writer.keys_of(paths.parse(path) or ()) for path in (cell.at, *cell.also)]
                read = partial(
                    _read, read, field=field, column=column, rows_at=tuple(rows.at.split(".")), cells=cells
                )
    if side is rule.source and rule.kind == marks.RESULT and marks.CONCLUSION in delivered:
        read = read if "specimen" in delivered else partial(_name_specimen, read)
    return read


def _name_specimen(read: Callable[[Doc], Reading], doc: Doc) -> Reading:
    """Add the specimen to the conclusion, unless the result implies it or its connector has worded it."""
    reading = read(doc)
    fields = reading.fields
    specimen = " ".join(str(fields.get("specimen") or "").split())  # a mark is one line
    text = str(fields.get(marks.CONCLUSION) or "")
    if (
        not specimen
        or marks.is_worded(doc)
        or marks.SPECIMEN + specimen in text.splitlines()
        or _BLOOD.match(specimen)
        or marks.mentions(str(fields.get("title")), specimen)
    ):
        return reading
    return replace(reading, fields=marks.with_lines(fields, [text, marks.SPECIMEN + specimen]))


def _read(
    read: Callable[[Doc], Reading],
    doc: Doc,
    *,
    field: FieldRule,
    column: RowField,
    rows_at: tuple[str, ...],
    cells: list[path_writer.Keys],
) -> Reading:
    reading = read(doc)
    rows = reading.fields[field.name]
    wire_rows = paths.value_at(doc, rows_at)
    if not isinstance(wire_rows, list) or len(rows) != len(wire_rows):
        return reading
    lines = {}
    headlines = []
    marked_rows = list(rows)
    for index, (row, wire_row) in enumerate(zip(rows, wire_rows, strict=True)):
        code = next(filter(None, (path_writer.value_at(wire_row, keys) for keys in cells)), "")
        if remark := column.remarks.get(str(code).strip()):
            lines[f"{field.name}[{index}].{column.name}"] = f"{row[field.row_key[-1]]}: {remark}"
            if remark.startswith(marks.CRITICAL) and field.name == marks.ROWS and row.get("name"):
                marked_rows[index] = row | {"name": marks.critical_name(row["name"], remark)}
                headlines.append(
                    marks.headline(row["name"], str(row.get("value") or ""), row.get("unit") or "")
                )
    if not lines:
        return reading
    target = str(field.remarks_in)
    text = reading.fields[target] or ""
    added = [line for line in lines.values() if line not in text.splitlines()]
    text = "\n".join(filter(None, [*headlines, text, *added])).strip()
    problems = tuple(problem for problem in reading.problems if problem.field not in lines)
    return Reading(reading.fields | {field.name: marked_rows, target: text}, problems)
