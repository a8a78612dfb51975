"""Support for custom connector classes, for systems that a definition file cannot describe."""

from importlib import import_module
from typing import Any

from medmost.domain.errors import Fatal
from medmost.systems.clock import Clock
from medmost.systems.contract import System
from medmost.systems.settings import SystemSettings
from medmost.translation import gettext as _


def find_class(class_path: str) -> Any:
    """Import the class `package.module:Class`.

    Raises Fatal MM-SYSTEM-RULE if it does not exist or does not implement `System`.
    """
    module, __, name = class_path.partition(":")
    try:
        connector_class = getattr(import_module(module), name)
    except (ImportError, AttributeError, ValueError) as error:
        raise Fatal("MM-SYSTEM-RULE", _(t"cannot import the class {class_path} ({error})")) from None
    required = [method for method in vars(System) if not method.startswith("_")]
    if missing := ", ".join(
        method for method in required if not callable(getattr(connector_class, method, None))
    ):
        raise Fatal("MM-SYSTEM-RULE", _(t"the class {class_path} is missing the methods {missing}"))
    return connector_class


def connect_by_class(class_path: str, settings: SystemSettings, clock: Clock) -> System:
    """Instantiate the connector class with the side's settings and a clock."""
    system: System = find_class(class_path)(settings, clock)
    return system
