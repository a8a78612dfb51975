"""Generation of the Python source for one side's reader and writer.

Names and keys are embedded with `repr`. Functions are referenced by field number.
"""

from collections.abc import Sequence
from textwrap import fill

import msgspec

from medmost.domain.values.path_writer import Keys, keys_of
from medmost.domain.values.paths import Path, PathStep

_NEXT = "\n" + " " * 12
"""The line break and indentation that continue a condition."""


class FieldPlan(msgspec.Struct, frozen=True, kw_only=True):
    """The information needed to generate code for one field on one side.

    `paths` contains the primary path, followed by the alternative paths to read.
    """

    number: int
    name: str
    required: bool
    paths: tuple[Path, ...]
    writes: bool
    blanks: bool  # a cleared field is written as an empty string (Gosuslugi) instead of being removed
    rows: bool
    grows: bool
    copies: tuple[Path, ...] = ()  # additional paths that are written but never read
    amounts: bool = False  # trailing zeros are ignored when numbers are compared
    fills: bool = False  # a placeholder is written if there is no value
    plain: bool = False  # the wire value is the same as the canonical value

    @property
    def needed(self) -> bool:
        """Whether a missing value is an error."""
        return self.required and not self.fills


def reader_source(parts: list[FieldPlan], absent: list[str], *, is_record: bool) -> str:
    """Return the source of a reader for all fields. Fields in `absent` are None.

    If `is_record` is true, the function is ``read(doc) -> Reading`` for a record. Otherwise it is
    ``read(doc) -> (fields, problems)`` for a list row.

    The fast path reads all fields in one expression. If a value is invalid or missing, `slow_path` reads the
    fields separately and collects the errors.
    """
    sections: dict[Path, str] = {}
    lines = [line for part in parts if not part.rows for line in _find(part, sections)]
    conditions = [
        f"fields[{part.name!r}]{'' if part.rows else ' is not None'}" for part in parts if part.needed
    ]
    if any(part.rows for part in parts):
        lines.append("problems = []")
        conditions.append("not problems")
    arguments = ", ".join("doc" if part.rows else f"found_{part.number}" for part in parts)
    lines += [
        "try:",
        "    fields = {",
        *(f"        {part.name!r}: {_read(part)}," for part in parts),
        *(f"        {name!r}: None," for name in absent),
        "    }",
        f"    if ({f'{_NEXT}and '.join(conditions) or True}):",
        f"        return {'Reading(fields)' if is_record else 'fields, []'}",
        "except (BadValue, TypeError):",
        "    pass",
        f"return slow_path({fill(arguments, 90, subsequent_indent=' ' * 8)})",
    ]
    return "\n".join(["def read(doc):", *("    " + line for line in lines)])


def _read(part: FieldPlan) -> str:
    if part.rows:
        return f"read_list(doc, list_{part.number}, problems)"
    return f"read_{part.number}(found_{part.number})"


def _find(part: FieldPlan, sections: dict[Path, str]) -> list[str]:
    """Return the statements that extract a value from the document."""
    found = f"found_{part.number}"
    lines = [*_sections(part.paths[0], sections), f"{found} = {_get(part.paths[0], sections)}"]
    for depth, other in enumerate(part.paths[1:]):
        lines += [
            "    " * depth + f"if {found} is None or {found} == '':",
            "    " * depth + f"    {found} = {_inline(other)}",
        ]
    if part.required and part.fills:  # the value may be empty, but the key must be present
        *parent, last = part.paths[0]
        section = sections[tuple(parent)] if parent else "doc"
        lines += [f"if {found} is None and {last.key!r} not in {section}:", f"    {found} = ABSENT"]
    return lines


def _sections(path: Path, sections: dict[Path, str]) -> list[str]:
    """Return the statements that look up the sections along a path, once for each reader."""
    lines = []
    for depth in range(1, len(path)):
        inside = path[:depth]
        if inside not in sections:
            parent = sections.get(path[: depth - 1], "doc")
            step = inside[-1]
            here = sections[inside] = f"s{len(sections)}"
            if step.picks:
                lines.append(f"{here} = {_open(parent, step)}")
            else:
                lines += [f"{here} = {parent}.get({step.key!r})", f"if type({here}) is not dict:"]
                lines.append(f"    {here} = section({here})")
    return lines


def _open(parent: str, step: PathStep) -> str:
    if step.place is not None:
        return f"section({_value(parent, step)})"
    if "." in step.name:
        return f"pick_deep({parent}.get({step.key!r}), {tuple(step.name.split('.'))!r}, {step.value!r})"
    if step.name:
        return f"pick({parent}.get({step.key!r}), {step.name!r}, {step.value!r})"
    return f"section({parent}.get({step.key!r}))"


def _get(path: Path, sections: dict[Path, str]) -> str:
    return _value(sections[path[:-1]] if len(path) > 1 else "doc", path[-1])


def _value(parent: str, step: PathStep) -> str:
    """Return the expression for a section's value at the last step of a path."""
    expression = f"{parent}.get({step.key!r})"
    return expression if step.place is None else f"item({expression}, {step.place})"


def _inline(path: Path) -> str:
    parent = "doc"
    for step in path[:-1]:
        parent = _open(parent, step)
    return _value(parent, path[-1])


def writer_source(parts: list[FieldPlan], constants: Sequence[tuple[Keys, str | int | bool]]) -> str:
    """Return the source of ``write(fields, onto) -> doc``.

    It changes only the specified fields, and only if `onto` has a different value. For a new document, it
    calls `make`, which writes every value.
    """
    written = [part for part in parts if part.writes]
    lines = ["def make(fields):", "    doc = {}"]
    lines += [f"    {_put(keys, repr(value))}" for keys, value in constants]
    lines += ["    " + line for part in written for line in _make_part(part)]
    lines += ["    return doc", "", "def write(fields, onto):"]
    lines += ["    if onto is None:", "        return make(fields)", "    doc = dict(onto)"]
    lines += [line for part in written for line in _write_part(part)]
    return "\n".join([*lines, "    return doc", ""])


def _make_part(part: FieldPlan) -> list[str]:
    """Return the statements that write a field to a new document."""
    if part.rows:
        return [f"if {part.name!r} in fields:", f"    {_write_rows(part)}"]
    if part.fills:
        test = [f"if {part.name!r} in fields:", f"    value = fields[{part.name!r}]"]
    else:
        test = [f"value = fields.get({part.name!r})", "if value is not None:"]
    return [*test, *("    " + line for line in _put_all(part, _put(keys_of(part.paths[0]), _written(part))))]


def _put_all(part: FieldPlan, statement: str) -> list[str]:
    """Return the statement that writes a value, followed by the statements for its copies."""
    copies = enumerate(part.copies)
    return [
        statement,
        *(_put(keys_of(path), f"write_{part.number}_{other}(value)") for other, path in copies),
    ]


def _write_rows(part: FieldPlan) -> str:
    verb = "append_rows" if part.grows else "replace_list"
    return f"{verb}(doc, list_{part.number}, fields[{part.name!r}] or [])"


def _written(part: FieldPlan) -> str:
    return "value" if part.plain else f"write_{part.number}(value)"


def _write_part(part: FieldPlan) -> list[str]:
    """Return the statements that update a field if the document has a different value."""
    lines = [f"    if {part.name!r} in fields:"]
    if part.rows:
        return [*lines, f"        {_write_rows(part)}"]
    keys = [keys_of(path) for path in part.paths]
    if len(keys) > 1:
        lines.append(f"        keys = {keys[0]!r}")
    lines.append(f"        value, found = fields[{part.name!r}], {_inline(part.paths[0])}")
    for path, other in zip(part.paths[1:], keys[1:], strict=True):
        lines += [
            "        if found is None or found == '':",
            f"            also = {_inline(path)}",
            "            if also is not None and also != '':",
            f"                keys, found = {other!r}, also",
        ]
    expression = f"read_{part.number}(found)"
    same = f"{expression} == value"
    if part.amounts:
        same += f" or amount({expression}) == amount(value)"
    lines += [
        "        try:",
        f"            same = {same}",
        "        except (BadValue, TypeError):",
        "            same = False",
    ]
    writes = _put_all(part, _put_selected(keys, _written(part)))
    if part.fills:
        return [*lines, "        if not same:", *("            " + line for line in writes)]
    clears = [_empty(path, blanks=part.blanks) for path in (*part.paths, *part.copies)]
    return [
        *lines,
        "        if not same:",
        "            if value is None:",
        *("                " + line for line in clears),
        "            else:",
        *("                " + line for line in writes),
    ]


def _put_selected(paths: Sequence[Keys], value: str) -> str:
    """Return the statement that writes a field to the path selected by the generated `keys` variable."""
    if len(paths) == 1:
        return _put(paths[0], value)
    plain = all(isinstance(key, str) for keys in paths for key in keys)
    return f"put_plain(doc, keys, {value})" if plain else f"put(doc, keys, {value}, in_rows)"


def _put(keys: Keys, value: str) -> str:
    """Return the statement that writes a value. Plain paths skip row selection, which would cost a third."""
    if not all(isinstance(key, str) for key in keys):
        return f"put(doc, {keys!r}, {value}, in_rows)"
    return f"doc[{keys[0]!r}] = {value}" if len(keys) == 1 else f"put_plain(doc, {keys!r}, {value})"


def _empty(path: Path, *, blanks: bool) -> str:
    return f"{'blank' if blanks else 'drop'}(doc, {keys_of(path)!r}, in_rows)"
