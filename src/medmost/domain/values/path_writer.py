"""Write values at paths in a wire document, including list rows that a path selects (see `paths`).

Writes are copy-on-write: containers along the path are copied, and everything else is shared. A missing row
is created with its selector and constants. A row is removed when it contains nothing else. Lists and objects
that become empty are removed too, because FHIR allows neither.
"""

from collections.abc import Mapping, Sequence
from types import MappingProxyType
from typing import Any, Final

from medmost.domain.values import paths
from medmost.domain.values.paths import Path

Row = tuple[str, tuple[str, ...], str]
"""A row selector: the key of the list, the path of the identifying field in a row, and its value."""
Key = str | Row | tuple[str, int]
Keys = tuple[Key, ...]
Constants = Mapping[Keys, Sequence[tuple[Keys, Any]]]
"""The constant values that each selected row receives when it is created."""
NONE: Final[Constants] = MappingProxyType({})


def keys_of(path: Path) -> Keys:
    """Convert a path to plain values that the compiled writer can embed as literals."""
    keys: list[Key] = []
    for step in path:
        if step.place is not None:
            keys.append((step.key, step.place))
        else:
            keys.append((step.key, tuple(step.name.split(".")), step.value) if step.name else step.key)
    return tuple(keys)


def value_at(doc: Any, keys: Keys) -> Any:
    """Return the value at a path, or None if it is missing."""
    for key in keys:
        doc = doc.get(key if isinstance(key, str) else key[0]) if isinstance(doc, dict) else None
        if not isinstance(key, str):
            index = _row_index(doc, key) if isinstance(doc, list) else 0
            doc = doc[index] if isinstance(doc, list) and index < len(doc) else None
    return doc


def put(doc: dict[str, Any], keys: Keys, value: Any, constants: Constants = NONE) -> None:
    """Set a value in `doc`, which is modified in place. An index beyond a list's end pads it with null."""
    for depth, key in enumerate(keys):
        last = depth == len(keys) - 1
        if isinstance(key, str):
            inner = doc.get(key)
            doc[key] = value if last else dict(inner) if isinstance(inner, dict) else {}
            doc = doc[key]
            continue
        existing = doc.get(key[0])
        rows = doc[key[0]] = list(existing) if isinstance(existing, list) else []
        index = _row_index(rows, key)
        rows += [None] * (index + 1 - len(rows))
        if last:
            rows[index] = value
            return
        row = rows[index]
        doc = rows[index] = dict(row) if isinstance(row, dict) else _new_row(keys[: depth + 1], constants)


def put_plain(doc: dict[str, Any], keys: Sequence[str], value: Any) -> None:
    """Set a value like `put`, for a path without row selectors."""
    for key in keys[:-1]:
        inner = doc.get(key)
        doc[key] = dict(inner) if isinstance(inner, dict) else {}
        doc = doc[key]
    doc[keys[-1]] = value


def drop(doc: dict[str, Any], keys: Keys, constants: Constants = NONE, prefix: Keys = ()) -> None:
    """Remove a value, and any row, list or object that has no data left as a result."""
    key = keys[0]
    rest = keys[1:]
    current_path = (*prefix, key)
    if isinstance(key, str):
        inner = doc.get(key)
        remaining = dict(inner) if rest and isinstance(inner, dict) else {}
        if remaining:
            drop(remaining, rest, constants, current_path)
        _set_or_remove(doc, key, remaining)
        return
    existing = doc.get(key[0])
    rows = list(existing) if isinstance(existing, list) else []
    index = _row_index(rows, key)
    if index >= len(rows):
        return
    row = dict(rows[index]) if rest and isinstance(rows[index], dict) else {}
    if row:
        drop(row, rest, constants, current_path)
    if _is_subset(row, _new_row(current_path, constants)):
        del rows[index]
    else:
        rows[index] = row
    _set_or_remove(doc, key[0], rows)


def blank(doc: dict[str, Any], keys: Keys, constants: Constants = NONE) -> None:
    """Set an existing value to an empty string, as a web form does, instead of removing the field."""
    if value_at(doc, keys) is not None:
        put(doc, keys, "", constants)


def _set_or_remove(doc: dict[str, Any], key: str, value: Any) -> None:
    if value:
        doc[key] = value
    else:
        doc.pop(key, None)


def _row_index(rows: list[Any], key: Row | tuple[str, int]) -> int:
    """Return the index of the selected row, or the length of the list if no row matches."""
    if len(key) == 2:
        return key[1]
    matches = (
        index
        for index, row in enumerate(rows)
        if isinstance(row, dict) and paths.is_called(paths.value_at(row, key[1]), key[2])
    )
    return next(matches, len(rows))


def _new_row(keys: Keys, constants: Constants) -> dict[str, Any]:
    """Return a new row that contains its identifying field and its constants."""
    row: dict[str, Any] = {}
    key = keys[-1]
    if len(key) == 3 and not isinstance(key, str):
        put(row, key[1], key[2])
    for path, value in constants.get(keys, ()):
        put(row, path, value)
    return row


def _is_subset(row: dict[str, Any], other: dict[str, Any]) -> bool:
    """Return whether `other` contains every value in `row`, recursively."""
    return all(
        key in other
        and (
            value == other[key]
            or (isinstance(value, dict) and isinstance(other[key], dict) and _is_subset(value, other[key]))
        )
        for key, value in row.items()
    )


def split_constants(
    constants: Sequence[tuple[Keys, Any]], written: Sequence[Keys]
) -> tuple[list[tuple[Keys, Any]], Constants]:
    """Split constants into those of the record and those of the rows that contain a written field.

    The constants of such a row are written and removed together with the row.
    """
    record_constants: list[tuple[Keys, Any]] = []
    row_constants: dict[Keys, list[tuple[Keys, Any]]] = {}
    for keys, value in constants:
        row_depths = [depth for depth in range(len(keys) - 1, 0, -1) if not isinstance(keys[depth - 1], str)]
        depth = next((n for n in row_depths if any(other[:n] == keys[:n] for other in written)), 0)
        if depth:
            row_constants.setdefault(keys[:depth], []).append((keys[depth:], value))
        else:
            record_constants.append((keys, value))
    return record_constants, row_constants


def overlaps(first: Keys, second: Keys) -> bool:
    """Return whether one path equals or contains the other. A list overlaps each of its rows."""
    for a, b in zip(first, second, strict=False):
        if a != b:
            return _key_name(a) == _key_name(b) and (isinstance(a, str) or isinstance(b, str))
    return True


def _key_name(key: Key) -> str:
    return key if isinstance(key, str) else key[0]
