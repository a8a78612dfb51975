"""Python source for a reader and a writer of one side.

Names and keys come in by `repr`, functions by number.
"""

from __future__ import annotations

from collections.abc import Sequence
from textwrap import fill

import msgspec

from medmost.domain.values.path_writer import Keys, keys_of
from medmost.domain.values.paths import Path, PathStep

_NEXT = "\n" + " " * 12
"""Begins another line of a condition."""


class Part(msgspec.Struct, frozen=True, kw_only=True):
    """One field at one side, as the source needs it.

    `paths`: where it is written, then where else it is read.
    """

    number: int
    name: str
    required: bool
    paths: tuple[Path, ...]
    writes: bool
    blanks: bool  # an emptied field stays with empty text (Gosuslugi), else its key goes
    rows: bool
    grows: bool
    copies: tuple[Path, ...] = ()  # places that are written with the value and never read
    amounts: bool = False  # its numbers are the same with and without zeros at their end
    fills: bool = False  # where there is no value a sign is written that says so
    plain: bool = False  # the system shows the canonical value itself

    @property
    def needed(self) -> bool:
        """Is a record without a value wrong?"""
        return self.required and not self.fills


def reader_source(parts: list[Part], absent: list[str], *, whole: bool) -> str:
    """Makes a reader of every field of the kind, in order; those that the side lacks are None.

    `whole`: ``read(doc) -> Reading`` for a record,
    else ``read(doc) -> (fields, problems)`` for a row of a list.

    All fields are read in one go. Where one does not fit or is missing, `one_by_one` reads each by itself and
    collects the problems.
    """
    sections: dict[Path, str] = {}
    lines = [line for part in parts if not part.rows for line in _find(part, sections)]
    sound = [f"fields[{part.name!r}]{'' if part.rows else ' is not None'}" for part in parts if part.needed]
    if any(part.rows for part in parts):
        lines.append("problems = []")
        sound.append("not problems")
    shown = ", ".join("doc" if part.rows else f"found_{part.number}" for part in parts)
    lines += [
        "try:",
        "    fields = {",
        *(f"        {part.name!r}: {_read(part)}," for part in parts),
        *(f"        {name!r}: None," for name in absent),
        "    }",
        f"    if ({f'{_NEXT}and '.join(sound) or True}):",
        f"        return {'Reading(fields)' if whole else 'fields, []'}",
        "except (BadValue, TypeError):",
        "    pass",
        f"return one_by_one({fill(shown, 90, subsequent_indent=' ' * 8)})",
    ]
    return "\n".join(["def read(doc):", *("    " + line for line in lines)])


def _read(part: Part) -> str:
    if part.rows:
        return f"read_list(doc, list_{part.number}, problems)"
    return f"read_{part.number}(found_{part.number})"


def _find(part: Part, sections: dict[Path, str]) -> list[str]:
    """Statements that take a value out of the document."""
    found = f"found_{part.number}"
    lines = [*_sections(part.paths[0], sections), f"{found} = {_get(part.paths[0], sections)}"]
    for depth, other in enumerate(part.paths[1:]):
        lines += [
            "    " * depth + f"if {found} is None or {found} == '':",
            "    " * depth + f"    {found} = {_inline(other)}",
        ]
    if part.required and part.fills:  # it may be empty, but it has to be there
        *above, last = part.paths[0]
        section = sections[tuple(above)] if above else "doc"
        lines += [f"if {found} is None and {last.key!r} not in {section}:", f"    {found} = ABSENT"]
    return lines


def _sections(path: Path, sections: dict[Path, str]) -> list[str]:
    """Statements that open the sections on the way to a value, each once in a reader."""
    lines = []
    for depth in range(1, len(path)):
        inside = path[:depth]
        if inside not in sections:
            above, step = sections.get(path[: depth - 1], "doc"), inside[-1]
            here = sections[inside] = f"s{len(sections)}"
            if step.picks:
                lines.append(f"{here} = {_open(above, step)}")
            else:
                lines += [f"{here} = {above}.get({step.key!r})", f"if type({here}) is not dict:"]
                lines.append(f"    {here} = section({here})")
    return lines


def _open(above: str, step: PathStep) -> str:
    if step.place is not None:
        return f"section({_value(above, step)})"
    if "." in step.name:
        return f"pick_deep({above}.get({step.key!r}), {tuple(step.name.split('.'))!r}, {step.value!r})"
    if step.name:
        return f"pick({above}.get({step.key!r}), {step.name!r}, {step.value!r})"
    return f"section({above}.get({step.key!r}))"


def _get(path: Path, sections: dict[Path, str]) -> str:
    return _value(sections[path[:-1]] if len(path) > 1 else "doc", path[-1])


def _value(above: str, step: PathStep) -> str:
    """What a section shows under the last step of a path."""
    shown = f"{above}.get({step.key!r})"
    return shown if step.place is None else f"item({shown}, {step.place})"


def _inline(path: Path) -> str:
    above = "doc"
    for step in path[:-1]:
        above = _open(above, step)
    return _value(above, path[-1])


def writer_source(parts: list[Part], constants: Sequence[tuple[Keys, str | int | bool]]) -> str:
    """Makes ``write(fields, onto) -> doc``, which changes only fields given, and only where `onto` shows
    something else. A new document shows nothing yet: `make` puts all values there.
    """
    written = [part for part in parts if part.writes]
    lines = ["def make(fields):", "    doc = {}"]
    lines += [f"    {_put(keys, repr(value))}" for keys, value in constants]
    lines += ["    " + line for part in written for line in _make_part(part)]
    lines += ["    return doc", "", "def write(fields, onto):"]
    lines += ["    if onto is None:", "        return make(fields)", "    doc = dict(onto)"]
    lines += [line for part in written for line in _write_part(part)]
    return "\n".join([*lines, "    return doc", ""])


def _make_part(part: Part) -> list[str]:
    """Statements that put a field into a new document."""
    if part.rows:
        return [f"if {part.name!r} in fields:", f"    {_write_rows(part)}"]
    if part.fills:
        test = [f"if {part.name!r} in fields:", f"    value = fields[{part.name!r}]"]
    else:
        test = [f"value = fields.get({part.name!r})", "if value is not None:"]
    return [*test, *("    " + line for line in _put_all(part, _put(keys_of(part.paths[0]), _written(part))))]


def _put_all(part: Part, shown: str) -> list[str]:
    """The statement that shows a value, and those for its copies."""
    copies = enumerate(part.copies)
    return [shown, *(_put(keys_of(path), f"write_{part.number}_{other}(value)") for other, path in copies)]


def _write_rows(part: Part) -> str:
    verb = "append_rows" if part.grows else "replace_list"
    return f"{verb}(doc, list_{part.number}, fields[{part.name!r}] or [])"


def _written(part: Part) -> str:
    return "value" if part.plain else f"write_{part.number}(value)"


def _write_part(part: Part) -> list[str]:
    """Statements that change a field of a document, where it shows another value."""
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
    shown = f"read_{part.number}(found)"
    same = f"{shown} == value"
    if part.amounts:
        same += f" or amount({shown}) == amount(value)"
    lines += [
        "        try:",
        f"            same = {same}",
        "        except (BadValue, TypeError):",
        "            same = False",
    ]
    shows = _put_all(part, _show(keys, _written(part)))
    if part.fills:
        return [*lines, "        if not same:", *("            " + line for line in shows)]
    empties = [_empty(path, blanks=part.blanks) for path in (*part.paths, *part.copies)]
    return [
        *lines,
        "        if not same:",
        "            if value is None:",
        *("                " + line for line in empties),
        "            else:",
        *("                " + line for line in shows),
    ]


def _show(places: Sequence[Keys], value: str) -> str:
    """The statement that writes a field to the place of `places` that `keys` names."""
    if len(places) == 1:
        return _put(places[0], value)
    plain = all(isinstance(key, str) for keys in places for key in keys)
    return f"put_plain(doc, keys, {value})" if plain else f"put(doc, keys, {value}, in_rows)"


def _put(keys: Keys, value: str) -> str:
    """The statement that writes a value. Most places are plain, and picked rows would cost them a third."""
    if not all(isinstance(key, str) for key in keys):
        return f"put(doc, {keys!r}, {value}, in_rows)"
    return f"doc[{keys[0]!r}] = {value}" if len(keys) == 1 else f"put_plain(doc, {keys!r}, {value})"


def _empty(path: Path, *, blanks: bool) -> str:
    return f"{'blank' if blanks else 'drop'}(doc, {keys_of(path)!r}, in_rows)"
