"""Evaluation of the paths and conditions in a system definition."""

from collections.abc import Callable, Iterator, Mapping
from functools import cache
from typing import Any

from medmost.domain.values import path_writer, paths
from medmost.domain.values.path_writer import Keys

Value = str | int | bool
Values = Mapping[str, Value | tuple[Value, ...]]
"""A map from a path to its expected value, or to a tuple of alternatives."""
ReaderAt = Callable[[str], Callable[[Any], Any]]
"""A factory for path readers, such as `path_reader`."""
MAX_JOINED_KEYS = 8
"""The length up to which a path may have periods in its names. Each key doubles the number of spellings."""


@cache
def keys_at(path: str) -> Keys:
    """Return the keys of a path that was validated when its file was loaded."""
    return path_writer.keys_of(paths.parse(path) or ())


@cache
def spellings(path: str) -> tuple[Keys, ...]:
    """Return every sequence of keys that a path can stand for, starting with `keys_at(path)`.

    A period either separates two keys or is part of a name, as in `odata.error` and `@odata.nextLink`.
    """
    return tuple(_joined(keys_at(path)))


def _joined(keys: Keys) -> Iterator[Keys]:
    if len(keys) < 2 or len(keys) > MAX_JOINED_KEYS:
        yield keys
        return
    first = keys[0]
    for rest in _joined(keys[1:]):
        yield (first, *rest)
        if isinstance(first, str):
            second: Any = rest[0]
            is_name = isinstance(second, str)
            name: Any = f"{first}.{second}" if is_name else (f"{first}.{second[0]}", *second[1:])
            yield (name, *rest[1:])


def members_of(path: str) -> frozenset[str]:
    """Return the top-level members of a document that `path_reader(path)` may read."""
    first_keys = (keys[0] for keys in spellings(path) if keys)
    return frozenset(key if isinstance(key, str) else key[0] for key in first_keys)


def keys_in(doc: Any, path: str) -> Keys:
    """Return the keys at which a document has the value of a path, or `keys_at(path)` if it has none."""
    present = (keys for keys in spellings(path) if path_writer.value_at(doc, keys) is not None)
    return next(present, keys_at(path))


def has_path(doc: Any, path: str) -> bool:
    """Return whether a document has a member at a path, even if its value is null."""
    for *parents, last in spellings(path):
        section = path_writer.value_at(doc, tuple(parents))
        if isinstance(section, dict) and (last if isinstance(last, str) else last[0]) in section:
            return True
    return False


@cache
def path_reader(path: str) -> Callable[[Any], Any]:
    """Return a function that reads a path from a document, or returns None if it is missing."""
    keys = keys_at(path)
    candidates = spellings(path)
    if len(keys) == 1 and isinstance(keys[0], str):
        name = keys[0]
        return lambda doc: doc.get(name) if doc.__class__ is dict else None

    def read(doc: Any) -> Any:
        for candidate in candidates:
            if (value := path_writer.value_at(doc, candidate)) is not None:
                return value
        return None

    return read


def holds(doc: Any, values: Values, reader_at: ReaderAt = path_reader) -> bool:
    """Return whether the document has all of the expected values."""
    return all(
        reader_at(path)(doc) in (value if isinstance(value, tuple) else (value,))
        for path, value in values.items()
    )


def sign_reader(sign: str | Values, reader_at: ReaderAt = path_reader) -> Callable[[Any], Any]:
    """Return a predicate for a condition, which is either a non-empty path or a set of expected values."""
    return reader_at(sign) if isinstance(sign, str) else lambda doc: holds(doc, sign, reader_at)
