"""State in words the part of a code's meaning that the receiving system's dictionary cannot express.

Gosuslugi has one flag for "high" and "critically high", and none for "resistant".
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from medmost.domain.record import Doc, Reading, Side
from medmost.domain.values import path_writer, paths
from medmost.mapping.language import FieldRule, KindRule, RowField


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
    return read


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
    rows, wire_rows = reading.fields[field.name], paths.value_at(doc, rows_at)
    if not isinstance(wire_rows, list) or len(rows) != len(wire_rows):
        return reading
    lines = {}
    for index, (row, wire_row) in enumerate(zip(rows, wire_rows, strict=True)):
        code = next(filter(None, (path_writer.value_at(wire_row, keys) for keys in cells)), "")
        if remark := column.remarks.get(str(code).strip()):
            lines[f"{field.name}[{index}].{column.name}"] = f"{row[field.row_key[-1]]}: {remark}"
    if not lines:
        return reading
    target = str(field.remarks_in)
    text = reading.fields[target] or ""
    added = [line for line in lines.values() if line not in text.splitlines()]
    problems = tuple(problem for problem in reading.problems if problem.field not in lines)
    return Reading(reading.fields | {target: "\n".join([text, *added]).strip()}, problems)
