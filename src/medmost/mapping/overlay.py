"""Overlays: deployment files that use ``extends: policy`` and specify only what differs from the base file.

Keywords, fields, rows and codes are merged by name. A list of scalars replaces the base list, and null
removes a keyword. An error refers to the overlay's line if the overlay defines the value, and to the base
file's line otherwise.
"""

import re
from typing import Any

from medmost.domain.errors import Fatal
from medmost.domain.record import BOTH, Side
from medmost.files.yaml_source import YamlSource
from medmost.mapping.changed_formats import inherited_examples, obsolete_sample_values
from medmost.mapping.later_fields import replaced_fields, without_clashes
from medmost.translation import gettext as _

ONLY_REMARKS = "medmost.remarks"
"""The path of a removed field that still receives the remarks of a list. No document has a value there."""
_NAMED = ("fields", "rows")
"""The lists whose items are merged by name."""
_MEMBER = re.compile(r"\.(fields|rows)\[(\d+)\]")


class LayeredSource(YamlSource):
    """An overlay and its base file, presented as a single `YamlSource`."""

    def __init__(self, over: YamlSource, base: YamlSource) -> None:
        self.path = over.path
        self._over = over
        self._base = base
        own = {name: value for name, value in over.plain.items() if name != "extends"}
        inherited = _inherited(base.plain, own)
        replaced = replaced_fields(inherited, own)
        if replaced:
            inherited = inherited | {"fields": [f for f in inherited["fields"] if _name(f) not in replaced]}
        self._replaced: set[str] = replaced | (base._replaced if isinstance(base, LayeredSource) else set())
        self.plain = without_clashes(_merge(inherited, own), self._replaced)
        self.obsolete_sample_values: set[tuple[Side, str]] = obsolete_sample_values(
            inherited,
            own,
            self.plain,
            base.obsolete_sample_values if isinstance(base, LayeredSource) else set(),
        )

    def line(self, path: str) -> int:
        over = self._in(self._over, path)
        base = self._in(self._base, path)
        if over is not None and (self._over.has(over) or base is None or not self._base.has(base)):
            return self._over.line(over)
        return self._base.line(base or path)

    def line_of_key(self, path: str, key: str) -> int:
        over = self._in(self._over, path)
        base = self._in(self._base, path)
        if over is not None and self._over.has(f"{over}.{key}"):
            return self._over.line_of_key(over, key)
        return self._base.line_of_key(base or path, key)

    def has(self, path: str) -> bool:
        return any(self._in(file, path) is not None for file in (self._over, self._base))

    def own(self, path: str) -> bool:
        over = self._in(self._over, path)
        return over is not None and self._over.has(over)

    def _in(self, file: YamlSource, path: str) -> str | None:
        """Translate a merged path to a path in `file`. Return None if the file does not have the field."""
        prefix = "$"
        merged = self.plain
        part = file.plain
        position = 1
        for match in _MEMBER.finditer(path):
            between = path[position : match.start()]
            prefix += between
            for keyword in re.findall(r"\.([^.\[\]]+)", between):
                merged = merged.get(keyword) or {}
                part = part.get(keyword) or {}
            keyword = match.group(1)
            number = int(match.group(2))
            name = _name(merged[keyword][number])
            names = [_name(item) for item in part.get(keyword) or ()]
            if name is None or name not in names:
                return None
            index = names.index(name)
            prefix += f".{keyword}[{index}]"
            merged = merged[keyword][number]
            part = part[keyword][index]
            position = match.end()
        return prefix + path[position:]


def layered(over: YamlSource, base: YamlSource) -> LayeredSource:
    """Merge `over` into `base`. Raises Fatal MM-MAP-RULE if `extends` refers to a different kind."""
    expected = base.path.stem
    if over.plain["extends"] != expected:
        raise _wrong_base_error(over, expected)
    fields = over.plain.get("fields")
    names = [_name(item) for item in fields] if isinstance(fields, list) else []
    for position, name in enumerate(names):
        if name is not None and name in names[:position]:
            where = over.line(f"$.fields[{position}]")
            raise over.error("MM-MAP-RULE", where, name, _("the field is defined twice"))
    return LayeredSource(over, base)


def _wrong_base_error(over: YamlSource, expected: str) -> Fatal:
    return over.error(
        "MM-MAP-RULE",
        over.line("$.extends"),
        "",
        _(
            t'the overlay "{over.path.name}" can extend only the data type with the same name; allowed: '
            t"{expected}"
        ),
    )


def _inherited(base: dict[str, Any], over: dict[str, Any]) -> dict[str, Any]:
    """Return `base` without the `clinical_parts` that do not describe the overlay's records.

    An overlay that changes paths on a side describes records with different members. It inherits the
    declaration for that side only if it has its own `clinical_parts` there, which then extend the base's.
    """
    parts = base.get("clinical_parts")
    declared = over.get("clinical_parts")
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
            location = field.get(side, {})
            if (
                location is None
                or (isinstance(location, dict) and "at" in location)
                or _moves(field.get("rows"), side)
            ):
                return True
    return False


_VALUES = {"sample": 0, "on_refused": 1}
"""Keywords under which null is an ordinary value, and the depth at which that starts."""


def _merge(base: Any, over: Any, depth: int = 99) -> Any:
    """Merge `over` into `base`. Within the next `depth` levels, null removes a keyword."""
    if not isinstance(base, dict) or not isinstance(over, dict):
        return over
    merged = dict(base)
    for keyword, value in over.items():
        if value is None and depth > 0:
            merged.pop(keyword, None)
        elif keyword in _NAMED and isinstance(merged.get(keyword), list) and isinstance(value, list):
            merged[keyword] = _merge_by_name(merged[keyword], value)
        elif (
            keyword == "ignore"
            and depth > 0
            and isinstance(merged.get(keyword), list)
            and isinstance(value, list)
        ):
            merged[keyword] = [*merged[keyword], *value]
        else:
            merged[keyword] = _merge(merged.get(keyword), value, min(depth - 1, _VALUES.get(keyword, depth)))
    return merged


def _merge_by_name(base: list[Any], over: list[Any]) -> list[Any]:
    own = {_name(item): item for item in over}
    changed = [_merge_field(item, own[_name(item)]) if _name(item) in own else item for item in base]
    known = {_name(item) for item in base}
    remark_targets = {item.get("remarks_in") for item in changed if isinstance(item, dict)}
    for index, item in enumerate(base):
        removal = own.get(_name(item))
        if not isinstance(removal, dict) or removal.get(Side.EMIAS, "") is not None:
            continue
        if _name(item) in remark_targets and Side.EMIAS in item:
            changed[index] = changed[index] | {Side.EMIAS.value: {"at": ONLY_REMARKS, "as": "text"}}
        elif Side.GOSUSLUGI not in item and not item.get("required"):  # no system has the field any more
            changed[index] = None
    changed = [
        item for item, original in zip(changed, base, strict=True) if item is not None or original is None
    ]
    return changed + [item for item in over if _name(item) is None or _name(item) not in known]


def _merge_field(base: Any, over: Any) -> Any:
    """Merge one field. If `over` removes it from a system, drop its owner unless `over` specifies one."""
    field = _merge(base, over)
    removed = isinstance(over, dict) and any(over.get(side, "") is None for side in BOTH)
    if removed and "owner" not in over:
        field.pop("owner", None)
    if isinstance(over, dict) and "examples" in field and "examples" not in over:
        field["examples"] = inherited_examples(base, field)
    if isinstance(over, dict) and (over.get("codes") or over.get("crosswalk")):
        # The overlay's own dictionary takes precedence over the inherited placeholder and remarks.
        if "empty" not in over:
            field.pop("empty", None)
        if "remarks" in field and "remarks" not in over:
            redefined = _leaves(over.get("codes")) - _leaves(base.get("codes"))
            field["remarks"] = {
                code: text for code, text in field["remarks"].items() if code not in redefined
            }
    return field


def _leaves(value: Any) -> set[str]:
    members = list(value.values()) if isinstance(value, dict) else value
    return set().union(*map(_leaves, members)) if isinstance(members, list) else {str(value)}


def _name(member: Any) -> str | None:
    name = member.get("name") if isinstance(member, dict) else None
    return str(name) if name is not None else None
