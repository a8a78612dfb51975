"""A system that no file can describe: a class of the deployment speaks to it."""

from __future__ import annotations

from importlib import import_module
from typing import Any

from medmost.domain.errors import Fatal
from medmost.systems.clock import Clock
from medmost.systems.contract import System
from medmost.systems.settings import SystemSettings


def find_class(place: str) -> Any:
    """Returns the class at `package.module:Class`.

    Raises Fatal MM-SYSTEM-RULE where there is none that fits.
    """
    module, _, name = place.partition(":")
    try:
        found = getattr(import_module(module), name)
    except (ImportError, AttributeError, ValueError) as error:
        ru, en = f"класс {place} не найден ({error})", f"there is no class {place} ({error})"
        raise Fatal("MM-SYSTEM-RULE", ru, en) from None
    wanted = [method for method in vars(System) if not method.startswith("_")]
    if missing := ", ".join(method for method in wanted if not callable(getattr(found, method, None))):
        ru, en = f"в классе {place} нет методов {missing}", f"the class {place} lacks the methods {missing}"
        raise Fatal("MM-SYSTEM-RULE", ru, en)
    return found


def connect_by_class(place: str, settings: SystemSettings, clock: Clock) -> System:
    """Returns the system that the class makes of the side's settings and a clock."""
    system: System = find_class(place)(settings, clock)
    return system
