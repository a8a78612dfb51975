"""Module discovery, so that the declarations in a package can be found without maintaining a list."""

import re
from collections.abc import Iterator
from importlib import import_module
from pkgutil import iter_modules
from types import ModuleType


def modules_of(package: ModuleType, pattern: str = ".*") -> Iterator[ModuleType]:
    """Import and yield every module below `package` whose own name matches `pattern`."""
    for module_info in iter_modules(package.__path__):
        if module_info.ispkg:
            yield from modules_of(import_module(f"{package.__name__}.{module_info.name}"), pattern)
        elif re.fullmatch(pattern, module_info.name):
            yield import_module(f"{package.__name__}.{module_info.name}")
