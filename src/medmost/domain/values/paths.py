"""Places inside a wire document, and what it shows there: ``insurer.code``,
``identifier[system=urn:oms].value``, ``given[0]``. `picked` writes to them.
"""

from __future__ import annotations

import re
from typing import Any

import msgspec

_STEP = re.compile(r"([^.\[\]=]+)(?:\[(?:([0-9]{1,3})|([^\[\]=]+)=([^\]]+))\])?(?:\.(?=.)|\Z)")


class PathStep(msgspec.Struct, frozen=True):
    """A key, and for a list the row to take: the one whose `name` is `value`, or the one at a `place` from 0.

    `name` may lie deeper in the row: ``actor.type``.
    """

    key: str
    name: str = ""
    value: str = ""
    place: int | None = None

    @property
    def picks(self) -> bool:
        """Does it take one row of a list?"""
        return bool(self.name) or self.place is not None


Path = tuple[PathStep, ...]


def parse(text: str) -> Path | None:
    """The steps of a path, or None where it is not one.

    A path ends at a value: not at a row known by its key.
    """
    steps: list[PathStep] = []
    end = 0
    while end < len(text):
        found = _STEP.match(text, end)
        if found is None:
            return None
        key, place, name, value = found.groups(default="")
        if any(not word or word != word.strip() for word in (key, *(name.split(".") if name else ()))):
            return None
        steps.append(PathStep(key, name, value, int(place) if place else None))
        end = found.end()
    return tuple(steps) if steps and not steps[-1].name else None


class NotASection:
    """Stands for a value where an object was expected; every lookup in it gives a type error."""

    def get(self, _key: str) -> NotASection:
        return self

    def __contains__(self, _key: str) -> bool:
        return True


_NOTHING: dict[str, Any] = {}
_MISPLACED = NotASection()


def section(found: Any) -> Any:
    """The part of a document that `found` is: nothing where it is not shown."""
    if isinstance(found, dict):
        return found
    return _NOTHING if found is None or found == "" else _MISPLACED


def is_called(shown: Any, value: str) -> bool:
    """Does a row call itself so? It may do it by a number."""
    return shown == value or (shown.__class__ is int and str(shown) == value)


def pick(found: Any, name: str, value: str) -> Any:
    """The first row of a list that calls itself so."""
    if found is None or found == "":
        return _NOTHING
    if not isinstance(found, list):
        return _MISPLACED
    return next((row for row in found if isinstance(row, dict) and is_called(row.get(name), value)), _NOTHING)


def pick_deep(found: Any, names: tuple[str, ...], value: str) -> Any:
    """The same where the row says deeper inside what it is."""
    if not isinstance(found, list):
        return pick(found, "", value)
    return next(
        (row for row in found if isinstance(row, dict) and is_called(shown(row, names), value)), _NOTHING
    )


def item(found: Any, place: int) -> Any:
    """What stands at a place of a list, None where it is shorter."""
    if found is None or found == "":
        return None
    if not isinstance(found, list):
        return _MISPLACED
    return found[place] if place < len(found) else None


def shown(doc: dict[str, Any], keys: tuple[str, ...]) -> Any:
    """What a document shows at a place."""
    for key in keys[:-1]:
        doc = section(doc.get(key))
    return doc.get(keys[-1])
