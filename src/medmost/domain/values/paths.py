"""Parse paths into a wire document and read the values at those paths.

Examples are ``insurer.code``, ``identifier[system=urn:oms].value`` and ``given[0]``. See `path_writer` for
writing.
"""

import re
from typing import Any

import msgspec

_STEP = re.compile(r"([^.\[\]=]+)(?:\[(?:([0-9]{1,3})|([^\[\]=]+)=([^\]]+))\])?(?:\.(?=.)|\Z)")


class PathStep(msgspec.Struct, frozen=True):
    """One step of a path: a key and, for a list, a row selector.

    The row is either the one whose field `name` equals `value` or the one at the zero-based index `place`.
    `name` may be a nested path, such as ``actor.type``.
    """

    key: str
    name: str = ""
    value: str = ""
    place: int | None = None

    @property
    def picks(self) -> bool:
        """Return whether this step selects a row of a list."""
        return bool(self.name) or self.place is not None


Path = tuple[PathStep, ...]


def parse(text: str) -> Path | None:
    """Parse a path into steps, or return None if it is invalid.

    A path must end at a value, not at a row that is selected by a field.
    """
    steps: list[PathStep] = []
    end = 0
    while end < len(text):
        match = _STEP.match(text, end)
        if match is None:
            return None
        key, index, name, value = match.groups(default="")
        if any(not part or part != part.strip() for part in (key, *(name.split(".") if name else ()))):
            return None
        steps.append(PathStep(key, name, value, int(index) if index else None))
        end = match.end()
    return tuple(steps) if steps and not steps[-1].name else None


class NotASection:
    """A sentinel for a value that is not the expected container. Any lookup in it leads to a type error."""

    def get(self, _key: str) -> NotASection:
        return self

    def __contains__(self, _key: str) -> bool:
        return True


_EMPTY: dict[str, Any] = {}
_WRONG_TYPE = NotASection()


def section(node: Any) -> Any:
    """Return `node` if it is an object, an empty object if it is missing, or else a `NotASection`."""
    if isinstance(node, dict):
        return node
    return _EMPTY if node is None or node == "" else _WRONG_TYPE


def is_called(actual: Any, value: str) -> bool:
    """Return whether a row's identifying field equals `value`. The field may be an integer."""
    return actual == value or (actual.__class__ is int and str(actual) == value)


def pick(node: Any, name: str, value: str) -> Any:
    """Return the first row of a list whose field `name` equals `value`."""
    if node is None or node == "":
        return _EMPTY
    if not isinstance(node, list):
        return _WRONG_TYPE
    return next((row for row in node if isinstance(row, dict) and is_called(row.get(name), value)), _EMPTY)


def pick_deep(node: Any, names: tuple[str, ...], value: str) -> Any:
    """Return the first row of a list whose nested field at `names` equals `value`."""
    if not isinstance(node, list):
        return pick(node, "", value)
    return next(
        (row for row in node if isinstance(row, dict) and is_called(value_at(row, names), value)), _EMPTY
    )


def item(node: Any, index: int) -> Any:
    """Return the list element at `index`, or None if the list is too short."""
    if node is None or node == "":
        return None
    if not isinstance(node, list):
        return _WRONG_TYPE
    return node[index] if index < len(node) else None


def value_at(doc: dict[str, Any], keys: tuple[str, ...]) -> Any:
    """Return the value at a path of plain keys."""
    for key in keys[:-1]:
        doc = section(doc.get(key))
    return doc.get(keys[-1])
