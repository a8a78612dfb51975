"""Parsing and validation of the fields in a collection file, with line numbers for errors."""

from collections.abc import Mapping, Sequence
from typing import Any

from medmost_stand.added.generators import parse_generator
from medmost_stand.added.model import Column
from medmost_stand.added.types import TYPES, Type, code
from medmost_stand.data.schema import StatusField
from medmost_stand.world.model import SYSTEMS, System

_ROW = ("type", "emias", "gosuslugi", "required", "refers", "codes", "onward", "make", "share")


class YamlReader:
    """Reads values from a parsed YAML file and collects the validation errors."""

    def __init__(self, name: str) -> None:
        self._name = name
        self.errors: list[str] = []

    def error(self, node: Any, key: str, text: str) -> None:
        """Record an error at the line of `key`, or at the line of its mapping if the key is missing."""
        line = node.lc.key(key)[0] if key in node else node.lc.line
        self.errors.append(f"{self._name}:{line + 1}: {text}")

    def check_keys(self, node: Any, allowed: Sequence[str], field_name: str) -> None:
        """Record an error for each key that is not in `allowed`."""
        for key in node:
            if key not in allowed:
                where = f"«{field_name}»: " if field_name else ""
                self.error(node, key, f"{where}слово «{key}» неизвестно; можно: {', '.join(allowed)}")

    def text(self, node: Any, key: str, field_name: str, *, required: bool = False) -> str | None:
        """Return a non-empty string, or None if it is missing or invalid."""
        value = node.get(key)
        if value is None and not required:
            return None
        if not isinstance(value, str) or not value.strip():
            self.error(node, key, f"{_named(field_name, key)}: нужна непустая строка")
            return None
        return value

    def flag(self, node: Any, key: str, field_name: str, *, default: bool = False) -> bool:
        """Return a Boolean, or `default` if it is missing or invalid."""
        value = node.get(key, default)
        if not isinstance(value, bool):
            self.error(node, key, f"{_named(field_name, key)}: нужно true или false")
            return default
        return value

    def mapping(self, node: Any, key: str, field_name: str, *, required: bool = False) -> Any:
        """Return a nested mapping, or an empty one if it is missing or invalid."""
        value = node.get(key)
        if value is None and not required:
            return {}
        if not isinstance(value, Mapping) or not value:
            self.error(node, key, f"{_named(field_name, key)}: нужно непустое отображение")
            return {}
        return value


def column_of(reader: YamlReader, name: str, row: Any) -> Column | None:
    """Parse the definition of a field. Return None if it has an error."""
    if not row:
        return None
    error_count = len(reader.errors)
    reader.check_keys(row, _ROW, name)
    at: dict[System, str] = {
        system: reader.text(row, system, name, required=True) or "" for system in SYSTEMS
    }
    kind = row.get("type")
    found = _type(reader, name, row, kind)
    part = row.get("share", 1.0)
    if isinstance(part, bool) or not isinstance(part, int | float) or not 0 <= part <= 1:
        reader.error(row, "share", f"поле «{name}»: share — число от 0 до 1")
    make = None
    if "make" in row:
        try:
            make, _ = parse_generator(row["make"], str(kind))
        except ValueError as error:
            reader.error(row, "make", f"поле «{name}»: {error}")
    if found is None or len(reader.errors) > error_count:
        return None
    return Column(name, found, at, make, float(part))


def _type(reader: YamlReader, name: str, row: Any, kind: Any) -> Type | None:
    if kind == "code":
        codes = reader.mapping(row, "codes", name, required=True)
        for neutral in codes:
            values = codes[neutral]
            if not isinstance(values, Mapping) or not all(
                isinstance(values.get(system), str) for system in SYSTEMS
            ):
                reader.error(
                    codes, neutral, f"поле «{name}»: у кода «{neutral}» нужны слова emias и gosuslugi"
                )
                return None
        return code(codes) if codes else None
    if kind not in TYPES:
        allowed = ", ".join((*TYPES, "code"))
        reader.error(row, "type", f"поле «{name}»: тип «{kind}» неизвестен; можно: {allowed}")
        return None
    if "codes" in row:
        reader.error(row, "codes", f"поле «{name}»: codes бывает только у типа code")
    return TYPES[kind]


def status_of(
    reader: YamlReader, fields: Any, columns: Sequence[Column], system: System
) -> StatusField | None:
    """Return a collection's forward-only status in one system's codes, or None if no field has `onward`."""
    for column in columns:
        row = fields[column.name]
        onward = reader.mapping(row, "onward", column.name)
        if not onward:
            continue
        codes = row.get("codes") or {}
        system_codes = {neutral: codes[neutral][system] for neutral in codes}
        for neutral, following in onward.items():
            if (
                neutral not in system_codes
                or not isinstance(following, list)
                or not set(following) <= set(system_codes)
            ):
                known = ", ".join(system_codes)
                text = f"поле «{column.name}»: onward ведёт от кода к списку кодов; есть: {known}"
                reader.error(onward, neutral, text)
                return None
        steps = {
            system_codes[old]: frozenset(system_codes[new] for new in new_codes)
            for old, new_codes in onward.items()
        }
        return StatusField(column.at[system], steps)
    return None


def _named(field_name: str, key: str) -> str:
    return f"поле «{field_name}», {key}" if field_name else key
