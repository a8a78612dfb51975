"""Loading of system definitions. A file in the configuration overrides the built-in file."""

from functools import cache
from pathlib import Path
from typing import Any

import msgspec

from medmost.domain.errors import Fatal
from medmost.files.validation import combine_errors, validate_file
from medmost.files.yaml_source import SYSTEM_FILE, YamlSource
from medmost.systems.adapter.custom_class import find_class
from medmost.systems.adapter.definition.check import errors_in
from medmost.systems.adapter.definition.language import ClassFile, KindSettings, SystemFile
from medmost.translation import Message
from medmost.translation import gettext as _

SHIPPED = Path(__file__).parents[2]
"""The directory of the built-in definitions."""


def load_system(path: Path) -> SystemFile:
    """Parse and validate a definition. Raises a single Fatal MM-SYSTEM-… that lists all errors."""
    source = _extended(path)
    if "python" in source.plain:
        return _of_class(source)
    return _with_kinds(source) if source.plain.get("kinds") else _validated(source)


def effective_keys(path: Path, kind: str | None = None) -> dict[str, Any]:
    """Return the keys of a valid file after `extends` and, optionally, the settings of a kind are applied."""
    plain = {key: value for key, value in _extended(path).plain.items() if key != "extends"}
    return plain if kind is None else _keys_of_kind(plain, kind)


def _extended(path: Path) -> YamlSource:
    source = YamlSource(path, SYSTEM_FILE)
    if "extends" in source.plain:
        _extend(source)
    return source


class _Kinds(msgspec.Struct, forbid_unknown_fields=True):
    kinds: dict[str, KindSettings]


class _DerivedSource(YamlSource):
    """Keys that are derived from a file. An error refers to the line under `kinds` that overrides its key."""

    def __init__(self, file: YamlSource, plain: dict[str, Any], kind: str | None = None) -> None:
        self.path = file.path
        self.codes = file.codes
        self.plain = plain
        self._file = file
        self._kind = kind

    def _in_file(self, path: str, child: str = "") -> str:
        overriding = f"$.kinds.{self._kind}{path[1:]}"
        is_shared = self._file.has(path + child) and not self._file.has(overriding + child)
        return path if self._kind is None or is_shared else overriding

    def line(self, path: str) -> int:
        return self._file.line(self._in_file(path))

    def line_of_key(self, path: str, key: str) -> int:
        return self._file.line_of_key(self._in_file(path, f".{key}"), key)

    def has(self, path: str) -> bool:
        return self._file.has(self._in_file(path))


def _keys_of_kind(plain: dict[str, Any], kind: str) -> dict[str, Any]:
    own = plain.get("kinds", {}).get(kind, {})
    merged: dict[str, Any] = _merged(plain, own | {"kinds": None})
    pages = (own.get("list") or {}).get("pages")
    if isinstance(pages, dict) and "by" in pages:  # the paths of another pagination method do not apply
        merged["list"] = merged["list"] | {"pages": _merged({}, pages)}
    return merged


def _with_kinds(source: YamlSource) -> SystemFile:
    """Validate the settings of each kind. The top level may be incomplete if no kind uses it as it is."""
    names = validate_file(_DerivedSource(source, {"kinds": source.plain["kinds"]}), _Kinds).kinds
    keys = {kind: _keys_of_kind(source.plain, kind) for kind in names}
    errors = []
    for kind, plain in keys.items():
        try:
            _validated(_DerivedSource(source, plain, kind))
        except Fatal as error:
            errors.append(error)
    if errors:
        raise combine_errors(errors)
    shared = _merged(source.plain, {"kinds": None})
    try:
        system = _validated(_DerivedSource(source, shared))
    except Fatal:
        if not shared.get("collections") or shared["collections"].keys() - keys.keys():
            raise
        shared = keys.get("policy") or next(iter(keys.values()))
        system = msgspec.convert(shared, SystemFile)
    differences = {}
    for kind, plain in keys.items():
        own: dict[str, Any] = {
            key: plain.get(key)
            for key in plain | shared
            if plain.get(key) != shared.get(key) or key in source.plain["kinds"][kind]
        }
        differences[kind] = KindSettings(**own)
    return msgspec.structs.replace(system, kinds=differences)


def _validated(source: YamlSource) -> SystemFile:
    system = validate_file(source, SystemFile)
    if errors := errors_in(system, source):
        raise combine_errors(errors)
    return system


def _extend(source: YamlSource) -> None:
    """Merge a file into the shipped file that it extends. Errors still refer to the lines of this file."""
    name = source.plain["extends"]
    if name not in shipped_names():
        allowed = ", ".join(shipped_names())
        raise source.error(
            source.codes.rule,
            source.line("$.extends"),
            "",
            _(t'extends: unknown built-in system "{name}"; allowed: {allowed}'),
        )
    base = _extended(SHIPPED / f"{name}.yaml")
    # A login and a set of collections are replaced, because a mixture of two makes no sense.
    replaced = {"login", "collections"} & source.plain.keys()
    # Assurances about the built-in API say nothing about another one.
    replaced.add("announces_changes")
    if isinstance(listing := source.plain.get("list"), dict) and listing.keys() & {"pages", "next"}:
        base.plain = _merged(base.plain, {"list": {"pages": {"stable": None}}})
    source.plain = _merged({key: v for key, v in base.plain.items() if key not in replaced}, source.plain)


def _merged(base: Any, override: Any) -> Any:
    """Merge mappings recursively. A null removes a key."""
    if not isinstance(base, dict) or not isinstance(override, dict):
        return override
    merged = base | {key: _merged(base.get(key), value) for key, value in override.items()}
    return {key: value for key, value in merged.items() if value is not None}


def _of_class(source: YamlSource) -> SystemFile:
    described = validate_file(source, ClassFile).described()
    try:
        find_class(described.python)
    except Fatal as error:
        line = source.line("$.python")
        raise source.error(error.code, line, "", Message.of(error)) from None
    return described


@cache
def shipped(name: str) -> SystemFile:
    """Return the built-in definition with this name."""
    return load_system(SHIPPED / f"{name}.yaml")


def shipped_names() -> list[str]:
    return sorted(path.stem for path in SHIPPED.glob("*.yaml"))


def find_system(name: str, folder: Path | None) -> SystemFile:
    """Return the definition from `folder` (the configuration's `systems/`), or else the built-in one.

    Raises Fatal MM-SYSTEM-… if the file is invalid, and MM-SYSTEM-UNKNOWN if it does not exist.
    """
    path = system_path(name, folder)
    return shipped(name) if path.parent == SHIPPED else load_system(path)


def system_path(name: str, folder: Path | None) -> Path:
    """Return the file that `find_system` loads."""
    custom = folder / f"{name}.yaml" if folder is not None else None
    if custom is not None and custom.is_file():
        return custom
    if name in shipped_names():
        return SHIPPED / f"{name}.yaml"
    custom_names = [path.stem for path in folder.glob("*.yaml")] if folder is not None else []
    available = ", ".join(sorted({*shipped_names(), *custom_names}))
    raise Fatal("MM-SYSTEM-UNKNOWN", _(t'systems.toml: unknown system "{name}"; allowed: {available}'))
