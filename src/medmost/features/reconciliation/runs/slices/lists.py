"""The systems whose lists can be divided into ranges of modification times."""

from collections.abc import Mapping

from medmost.app import App
from medmost.config.system_files import systems_of
from medmost.domain.record import Side
from medmost.systems.adapter.definition.capabilities import is_sorted

SortedLists = Mapping[Side, float]
"""The systems whose lists are sorted by modification time, each with its polling overlap in seconds."""


def sorted_lists(app: App) -> SortedLists:
    """Return the systems whose lists can be read in ranges."""
    return {
        side: getattr(app.config.systems, side.value).overlap
        for side, system in systems_of(app.config).items()
        if all(is_sorted(system.for_kind(kind)) for kind in app.context.mappings)
    }
