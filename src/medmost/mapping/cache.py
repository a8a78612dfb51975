"""What formats remember: dates, names and codes come again in thousands of records."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any
from weakref import WeakValueDictionary

MOST = 50_000
"""Texts that one memory holds; then it begins anew. The days of birth of a whole city fit in."""
LONGEST = 100
"""Characters of a text that is remembered: longer ones are somebody's own words."""


class Memory(dict[Any, Any]):
    """Reads each text once: `memory[shown]` is what `read` has made of it.

    What `read` raises is raised each time. A list or an object is no key, so it raises TypeError.
    """

    def __init__(self, read: Callable[[Any], Any]) -> None:
        super().__init__()
        self._read = read
        _MEMORIES[id(self)] = self

    def __missing__(self, shown: Any) -> Any:
        value = self._read(shown)
        # Numbers are not remembered: as keys, 1, 1.0 and True are the same.
        if shown is None or (shown.__class__ is str and len(shown) <= LONGEST):
            if len(self) >= MOST:
                self.clear()
            self[shown] = value
        return value


_MEMORIES: WeakValueDictionary[int, Memory] = WeakValueDictionary()


def forget() -> None:
    """Empties every memory of this process, because somebody's texts among them are not to be kept."""
    for memory in list(_MEMORIES.values()):
        memory.clear()
