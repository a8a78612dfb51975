"""A deployment's own file laid over a shipped one: ``extends:
policy`` and only the words and fields that differ.

Words are laid over words, fields, rows and codes by their names; a list of plain values takes the place of
the old one, and null takes a word away. An error names the file and line that said it: the overlay's where it
speaks, else the shipped file's.
"""

from __future__ import annotations

import re
from typing import Any

from medmost.domain.errors import Fatal
from medmost.domain.record import BOTH
from medmost.files.yaml_source import Located

_NAMED = ("fields", "rows")
"""Lists whose members are known by name."""
_MEMBER = re.compile(r"\.(fields|rows)\[(\d+)\]")


class Layered(Located):
    """Two files as one (yaml_lines.Located)."""

    def __init__(self, over: Located, base: Located) -> None:
        self.path = over.path
        self._over, self._base = over, base
        own = {name: value for name, value in over.plain.items() if name != "extends"}
        self.plain = _laid(_inherited(base.plain, own), own)

    def line(self, path: str) -> int:
        over, base = self._in(self._over, path), self._in(self._base, path)
        if over is not None and (self._over.has(over) or base is None or not self._base.has(base)):
            return self._over.line(over)
        return self._base.line(base or path)

    def line_of_key(self, path: str, key: str) -> int:
        over, base = self._in(self._over, path), self._in(self._base, path)
        if over is not None and self._over.has(f"{over}.{key}"):
            return self._over.line_of_key(over, key)
        return self._base.line_of_key(base or path, key)

    def has(self, path: str) -> bool:
        return any(self._in(file, path) is not None for file in (self._over, self._base))

    def own(self, path: str) -> bool:
        over = self._in(self._over, path)
        return over is not None and self._over.has(over)

    def _in(self, file: Located, path: str) -> str | None:
        """A path of the whole as a path of one of its files; None where that file lacks the field."""
        done, whole, part = "$", self.plain, file.plain
        place = 1
        for found in _MEMBER.finditer(path):
            between = path[place : found.start()]
            done += between
            for word in re.findall(r"\.([^.\[\]]+)", between):
                whole, part = whole.get(word) or {}, part.get(word) or {}
            word, number = found.group(1), int(found.group(2))
            name = _name(whole[word][number])
            names = [_name(one) for one in part.get(word) or ()]
            if name is None or name not in names:
                return None
            index = names.index(name)
            done += f".{word}[{index}]"
            whole, part, place = whole[word][number], part[word][index], found.end()
        return done + path[place:]


def layered(over: Located, base: Located) -> Layered:
    """`base` with `over` laid on it. Raises Fatal MM-MAP-RULE where `extends` names another kind."""
    wanted = base.path.stem
    if over.plain["extends"] != wanted:
        raise _of_another(over, wanted)
    fields = over.plain.get("fields")
    names = [_name(one) for one in fields] if isinstance(fields, list) else []
    for number, name in enumerate(names):
        if name is not None and name in names[:number]:
            where = over.line(f"$.fields[{number}]")
            raise over.wrong(
                "MM-MAP-RULE", where, name, "поле описано дважды", "the field is described twice"
            )
    return Layered(over, base)


def _of_another(over: Located, wanted: str) -> Fatal:
    return over.wrong(
        "MM-MAP-RULE",
        over.line("$.extends"),
        "",
        f"накладка «{over.path.name}» меняет только одноимённый тип данных; допустимо: {wanted}",
        f'the overlay "{over.path.name}" changes the data type of its own name only; allowed: {wanted}',
    )


def _inherited(base: dict[str, Any], over: dict[str, Any]) -> dict[str, Any]:
    """Return `base` without the `clinical_parts` that do not describe the overlay's records.

    An overlay that changes paths on a side describes records with different members. It inherits the
    declaration for that side only if it has its own `clinical_parts` there, which then extend the base's.
    """
    parts, declared = base.get("clinical_parts"), over.get("clinical_parts")
    if not isinstance(parts, dict):
        return base
    extended = declared if isinstance(declared, dict) else {}
    valid = {
        side: part for side, part in parts.items() if side in extended or not _moves(over.get("fields"), side)
    }
    return base | {"clinical_parts": valid}


def _moves(fields: Any, side: str) -> bool:
    """Return whether any of an overlay's fields sets or removes its path on this side."""
    for field in fields if isinstance(fields, list) else ():
        if isinstance(field, dict):
            place = field.get(side, {})
            if (
                place is None
                or (isinstance(place, dict) and "at" in place)
                or _moves(field.get("rows"), side)
            ):
                return True
    return False


_VALUES = {"sample": 0, "on_refused": 1}
"""Words below which null is a value of its own, and so many levels further down."""


def _laid(base: Any, over: Any, words: int = 99) -> Any:
    """`over` laid on `base`. `words`: levels from here on that hold words, of which null takes one away."""
    if not isinstance(base, dict) or not isinstance(over, dict):
        return over
    laid = dict(base)
    for word, value in over.items():
        if value is None and words > 0:
            laid.pop(word, None)
        elif word in _NAMED and isinstance(laid.get(word), list) and isinstance(value, list):
            laid[word] = _by_name(laid[word], value)
        elif word == "ignore" and words > 0 and isinstance(laid.get(word), list) and isinstance(value, list):
            laid[word] = [*laid[word], *value]
        else:
            laid[word] = _laid(laid.get(word), value, min(words - 1, _VALUES.get(word, words)))
    return laid


def _by_name(base: list[Any], over: list[Any]) -> list[Any]:
    own = {_name(one): one for one in over}
    changed = [_field(one, own[_name(one)]) if _name(one) in own else one for one in base]
    known = {_name(one) for one in base}
    return changed + [one for one in over if _name(one) is None or _name(one) not in known]


def _field(base: Any, over: Any) -> Any:
    """Lays a field. One that `over` takes from a system has no owner any more, unless `over` names one."""
    field = _laid(base, over)
    taken_away = isinstance(over, dict) and any(over.get(side, "") is None for side in BOTH)
    if taken_away and "owner" not in over:
        field.pop("owner", None)
    return field


def _name(member: Any) -> str | None:
    name = member.get("name") if isinstance(member, dict) else None
    return str(name) if name is not None else None
