"""Caches for parsed values, because the same dates, names and codes occur in thousands of records."""

from collections.abc import Callable
from typing import Any
from weakref import WeakValueDictionary

MAX_ENTRIES = 50_000
"""Maximum number of entries. A full cache is cleared. This is enough for all birth dates in a city."""
MAX_KEY_LENGTH = 100
"""Maximum length of a cached string. Longer strings are free text and rarely repeat."""


class MemoDict(dict[Any, Any]):
    """A memoizing dictionary: `memory[value]` returns the cached result of `read(value)`.

    Exceptions are not cached. A list or an object is not hashable, so it raises TypeError.
    """

    def __init__(self, read: Callable[[Any], Any]) -> None:
        super().__init__()
        self._read = read
        _CACHES[id(self)] = self

    def __missing__(self, wire: Any) -> Any:
        value = self._read(wire)
        # Numbers are not cached because 1, 1.0 and True are equal as keys.
        if wire is None or (wire.__class__ is str and len(wire) <= MAX_KEY_LENGTH):
            if len(self) >= MAX_ENTRIES:
                self.clear()
            self[wire] = value
        return value


_CACHES: WeakValueDictionary[int, MemoDict] = WeakValueDictionary()


def clear_caches() -> None:
    """Clear every cache in this process so that it retains no personal data."""
    for cache in list(_CACHES.values()):
        cache.clear()
