"""Evaluation of the paths and conditions in a system definition."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from functools import cache
from typing import Any

from medmost.domain.values import path_writer, paths
from medmost.domain.values.path_writer import Keys

Value = str | int | bool
Values = Mapping[str, Value | tuple[Value, ...]]
"""A map from a path to its expected value, or to a tuple of alternatives."""
ReaderAt = Callable[[str], Callable[[Any], Any]]
"""A factory for path readers, such as `path_reader`."""


@cache
def keys_at(path: str) -> Keys:
    """Return the keys of a path that was validated when its file was loaded."""
    return path_writer.keys_of(paths.parse(path) or ())


@cache
def path_reader(path: str) -> Callable[[Any], Any]:
    """Return a function that reads a path from a document, or returns None if it is missing."""
    keys = keys_at(path)
    if len(keys) == 1 and isinstance(keys[0], str):
        name = keys[0]
        return lambda doc: doc.get(name) if doc.__class__ is dict else None
    names = tuple(key for key in keys if isinstance(key, str))
    if len(names) < len(keys):
        return lambda doc: path_writer.value_at(doc, keys)

    def read(doc: Any) -> Any:
        value = path_writer.value_at(doc, keys)
        return _read_dotted_keys(doc, names) if value is None else value

    return read


def _read_dotted_keys(doc: Any, names: tuple[str, ...]) -> Any:
    """Read a path whose keys may contain dots, such as `odata.error` and `@odata.nextLink`."""
    if not names:
        return doc
    if not isinstance(doc, dict):
        return None
    found = (
        _read_dotted_keys(doc[name], names[end:])
        for end in range(len(names), 0, -1)
        if (name := ".".join(names[:end])) in doc
    )
    return next((value for value in found if value is not None), None)


def holds(doc: Any, values: Values, reader_at: ReaderAt = path_reader) -> bool:
    """Return whether the document has all of the expected values."""
    return all(
        reader_at(path)(doc) in (value if isinstance(value, tuple) else (value,))
        for path, value in values.items()
    )


def sign_reader(sign: str | Values, reader_at: ReaderAt = path_reader) -> Callable[[Any], Any]:
    """Return a predicate for a condition, which is either a non-empty path or a set of expected values."""
    return reader_at(sign) if isinstance(sign, str) else lambda doc: holds(doc, sign, reader_at)
