"""Finds and loads the file of a system: the configuration's own before the shipped one."""

from __future__ import annotations

from functools import cache
from pathlib import Path

from medmost.domain.errors import Fatal
from medmost.files.validation import together, understood
from medmost.files.yaml_source import SYSTEM_FILE, Located
from medmost.systems.adapter.custom_class import find_class
from medmost.systems.adapter.definition.check import errors_in
from medmost.systems.adapter.definition.language import ClassFile, SystemFile

SHIPPED = Path(__file__).parents[2]
"""The folder of the files that come with medmost."""


def load_system(path: Path) -> SystemFile:
    """Returns the file as the language has it.

    Raises one Fatal MM-SYSTEM-… that tells every mistake in it.
    """
    located = Located(path, SYSTEM_FILE)
    if "python" in located.plain:
        return _of_class(located)
    system = understood(located, SystemFile)
    if errors := errors_in(system, located):
        raise together(errors)
    return system


def _of_class(located: Located) -> SystemFile:
    described = understood(located, ClassFile).described()
    try:
        find_class(described.python)
    except Fatal as error:
        line = located.line("$.python")
        raise located.wrong(error.code, line, "", error.ru, error.en) from None
    return described


@cache
def shipped(name: str) -> SystemFile:
    """Returns the file of that name that comes with medmost."""
    return load_system(SHIPPED / f"{name}.yaml")


def shipped_names() -> list[str]:
    return sorted(path.stem for path in SHIPPED.glob("*.yaml"))


def find_system(name: str, folder: Path | None) -> SystemFile:
    """Returns the system of that name: from `folder`, the configuration's `systems/`, else the shipped one.

    Raises Fatal MM-SYSTEM-… for a file with mistakes, MM-SYSTEM-UNKNOWN where there is none.
    """
    own = folder / f"{name}.yaml" if folder is not None else None
    if own is not None and own.is_file():
        return load_system(own)
    if name in shipped_names():
        return shipped(name)
    own_names = [path.stem for path in folder.glob("*.yaml")] if folder is not None else []
    listed = ", ".join(sorted({*shipped_names(), *own_names}))
    raise Fatal(
        "MM-SYSTEM-UNKNOWN",
        f"systems.toml: нет системы «{name}», допустимо: {listed}",
        f'systems.toml: there is no system "{name}", allowed: {listed}',
    )
