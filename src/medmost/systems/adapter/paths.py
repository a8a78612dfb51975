"""Reading at the places that a system's file names, and signs: what an answer shows where something holds."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from functools import cache
from typing import Any

from medmost.domain.values import path_writer, paths
from medmost.domain.values.path_writer import Keys

Value = str | int | bool
Values = Mapping[str, Value | tuple[Value, ...]]
"""Place -> what stands there, or one of several things that may stand there."""
ReaderAt = Callable[[str], Callable[[Any], Any]]
"""Makes a function that reads a place, as `place_reader` does."""


@cache
def keys_at(place: str) -> Keys:
    """The keys of a place that was checked when its file was loaded."""
    return path_writer.keys_of(paths.parse(place) or ())


@cache
def place_reader(place: str) -> Callable[[Any], Any]:
    """Returns a function that reads the place of a document, None where the document does not show it."""
    keys = keys_at(place)
    if len(keys) == 1 and isinstance(keys[0], str):
        name = keys[0]
        return lambda doc: doc.get(name) if doc.__class__ is dict else None
    names = tuple(key for key in keys if isinstance(key, str))
    if len(names) < len(keys):
        return lambda doc: path_writer.value_at(doc, keys)

    def read(doc: Any) -> Any:
        value = path_writer.value_at(doc, keys)
        return _under_names_with_points(doc, names) if value is None else value

    return read


def _under_names_with_points(doc: Any, names: tuple[str, ...]) -> Any:
    """Reads a place where the system's own names hold points, such as `odata.error` and `@odata.nextLink`."""
    if not names:
        return doc
    if not isinstance(doc, dict):
        return None
    found = (
        _under_names_with_points(doc[name], names[end:])
        for end in range(len(names), 0, -1)
        if (name := ".".join(names[:end])) in doc
    )
    return next((value for value in found if value is not None), None)


def holds(doc: Any, values: Values, reader_at: ReaderAt = place_reader) -> bool:
    """Does the document show all these values at their places?"""
    return all(
        reader_at(place)(doc) in (value if isinstance(value, tuple) else (value,))
        for place, value in values.items()
    )


def sign_reader(sign: str | Values, reader_at: ReaderAt = place_reader) -> Callable[[Any], Any]:
    """Returns a function that is true where a document shows a sign: something at a place, or values."""
    return reader_at(sign) if isinstance(sign, str) else lambda doc: holds(doc, sign, reader_at)
