"""Finds what the modules of a package declare, so that no list has to name them."""

from __future__ import annotations

import re
from collections.abc import Iterator
from importlib import import_module
from pkgutil import iter_modules
from types import ModuleType


def modules_of(package: ModuleType, pattern: str = ".*") -> Iterator[ModuleType]:
    """Import and yield every module below `package` whose own name matches `pattern`."""
    for found in iter_modules(package.__path__):
        if found.ispkg:
            yield from modules_of(import_module(f"{package.__name__}.{found.name}"), pattern)
        elif re.fullmatch(pattern, found.name):
            yield import_module(f"{package.__name__}.{found.name}")
