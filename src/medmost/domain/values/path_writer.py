"""Writes to places inside a wire document, also in rows of a list that a path picks (`paths`).

What is on the way to a changed value is copied, all else is shared. A picked row is made, with its key and
its constants, where it is missing. It goes when nothing else is left in it, and so do lists and sections that
are empty then: FHIR allows neither.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from types import MappingProxyType
from typing import Any, Final

from medmost.domain.values import paths
from medmost.domain.values.paths import Path

Row = tuple[str, tuple[str, ...], str]
"""A list, where in a row it stands what the row is, and what stands there."""
Key = str | Row | tuple[str, int]
Keys = tuple[Key, ...]
Constants = Mapping[Keys, Sequence[tuple[Keys, Any]]]
"""Of a picked row: what it holds whenever we make it."""
NONE: Final[Constants] = MappingProxyType({})


def keys_of(path: Path) -> Keys:
    """A path as plain values, which the compiled writer holds as constants of its code."""
    keys: list[Key] = []
    for step in path:
        if step.place is not None:
            keys.append((step.key, step.place))
        else:
            keys.append((step.key, tuple(step.name.split(".")), step.value) if step.name else step.key)
    return tuple(keys)


def value_at(doc: Any, keys: Keys) -> Any:
    """What a document shows at a place, None where it shows nothing."""
    for key in keys:
        doc = doc.get(key if isinstance(key, str) else key[0]) if isinstance(doc, dict) else None
        if not isinstance(key, str):
            number = _number(doc, key) if isinstance(doc, list) else 0
            doc = doc[number] if isinstance(doc, list) and number < len(doc) else None
    return doc


def put(doc: dict[str, Any], keys: Keys, wire: Any, constants: Constants = NONE) -> None:
    """Sets a value in `doc`, which is ours. A place beyond the end of a list leaves null before it."""
    for depth, key in enumerate(keys):
        last = depth == len(keys) - 1
        if isinstance(key, str):
            inner = doc.get(key)
            doc[key] = wire if last else dict(inner) if isinstance(inner, dict) else {}
            doc = doc[key]
            continue
        shown = doc.get(key[0])
        rows = doc[key[0]] = list(shown) if isinstance(shown, list) else []
        number = _number(rows, key)
        rows += [None] * (number + 1 - len(rows))
        if last:
            rows[number] = wire
            return
        row = rows[number]
        doc = rows[number] = dict(row) if isinstance(row, dict) else _made(keys[: depth + 1], constants)


def put_plain(doc: dict[str, Any], keys: Sequence[str], wire: Any) -> None:
    """Does what `put` does, for a place without picked rows."""
    for key in keys[:-1]:
        inner = doc.get(key)
        doc[key] = dict(inner) if isinstance(inner, dict) else {}
        doc = doc[key]
    doc[keys[-1]] = wire


def drop(doc: dict[str, Any], keys: Keys, constants: Constants = NONE, above: Keys = ()) -> None:
    """Takes a value out, and each row, list and section that says nothing more then."""
    key, below = keys[0], keys[1:]
    here = (*above, key)
    if isinstance(key, str):
        inner = doc.get(key)
        left = dict(inner) if below and isinstance(inner, dict) else {}
        if left:
            drop(left, below, constants, here)
        _keep(doc, key, left)
        return
    shown = doc.get(key[0])
    rows = list(shown) if isinstance(shown, list) else []
    number = _number(rows, key)
    if number >= len(rows):
        return
    row = dict(rows[number]) if below and isinstance(rows[number], dict) else {}
    if row:
        drop(row, below, constants, here)
    if _within(row, _made(here, constants)):
        del rows[number]
    else:
        rows[number] = row
    _keep(doc, key[0], rows)


def blank(doc: dict[str, Any], keys: Keys, constants: Constants = NONE) -> None:
    """Empties a value as a form does: the field stays, with nothing in it."""
    if value_at(doc, keys) is not None:
        put(doc, keys, "", constants)


def _keep(doc: dict[str, Any], key: str, left: Any) -> None:
    if left:
        doc[key] = left
    else:
        doc.pop(key, None)


def _number(rows: list[Any], key: Row | tuple[str, int]) -> int:
    """Where the row stands; the end of the list where it is missing."""
    if len(key) == 2:
        return key[1]
    same = (
        number
        for number, row in enumerate(rows)
        if isinstance(row, dict) and paths.is_called(paths.shown(row, key[1]), key[2])
    )
    return next(same, len(rows))


def _made(keys: Keys, constants: Constants) -> dict[str, Any]:
    """A new row with what says which it is, and its constants."""
    row: dict[str, Any] = {}
    key = keys[-1]
    if len(key) == 3 and not isinstance(key, str):
        put(row, key[1], key[2])
    for place, value in constants.get(keys, ()):
        put(row, place, value)
    return row


def _within(row: dict[str, Any], other: dict[str, Any]) -> bool:
    """Does `other` hold all that the row says?"""
    return all(
        key in other
        and (
            value == other[key]
            or (isinstance(value, dict) and isinstance(other[key], dict) and _within(value, other[key]))
        )
        for key, value in row.items()
    )


def divided(
    constants: Sequence[tuple[Keys, Any]], written: Sequence[Keys]
) -> tuple[list[tuple[Keys, Any]], Constants]:
    """Constants of the record itself, and of the rows that hold a written field: they belong together."""
    own: list[tuple[Keys, Any]] = []
    of_rows: dict[Keys, list[tuple[Keys, Any]]] = {}
    for keys, value in constants:
        picks = [depth for depth in range(len(keys) - 1, 0, -1) if not isinstance(keys[depth - 1], str)]
        depth = next((one for one in picks if any(other[:one] == keys[:one] for other in written)), 0)
        if depth:
            of_rows.setdefault(keys[:depth], []).append((keys[depth:], value))
        else:
            own.append((keys, value))
    return own, of_rows
