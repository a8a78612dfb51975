"""Loading of system definitions. A file in the configuration overrides the built-in file."""

from __future__ import annotations

from functools import cache
from pathlib import Path
from typing import Any

from medmost.domain.errors import Fatal
from medmost.files.validation import combine_errors, validate_file
from medmost.files.yaml_source import SYSTEM_FILE, YamlSource
from medmost.systems.adapter.custom_class import find_class
from medmost.systems.adapter.definition.check import errors_in
from medmost.systems.adapter.definition.language import ClassFile, SystemFile
from medmost.translation import Message
from medmost.translation import gettext as _

SHIPPED = Path(__file__).parents[2]
"""The directory of the built-in definitions."""


def load_system(path: Path) -> SystemFile:
    """Parse and validate a definition. Raises a single Fatal MM-SYSTEM-… that lists all errors."""
    source = YamlSource(path, SYSTEM_FILE)
    if "extends" in source.plain:
        _extend(source)
    if "python" in source.plain:
        return _of_class(source)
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
            _('extends: unknown built-in system "{name}"; allowed: {allowed}').format(
                name=name, allowed=allowed
            ),
        )
    base = YamlSource(SHIPPED / f"{name}.yaml", SYSTEM_FILE)
    if "extends" in base.plain:
        _extend(base)
    # A login and a set of collections are replaced, because a mixture of two makes no sense.
    replaced = {"login", "collections"} & source.plain.keys()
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
    custom = folder / f"{name}.yaml" if folder is not None else None
    if custom is not None and custom.is_file():
        return load_system(custom)
    if name in shipped_names():
        return shipped(name)
    custom_names = [path.stem for path in folder.glob("*.yaml")] if folder is not None else []
    available = ", ".join(sorted({*shipped_names(), *custom_names}))
    raise Fatal(
        "MM-SYSTEM-UNKNOWN",
        _('systems.toml: unknown system "{name}"; allowed: {available}').format(
            name=name, available=available
        ),
    )
