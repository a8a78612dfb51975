"""Reading the part of a list whose modification times are in a range."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import UTC, datetime
from typing import Final

from medmost.app import App
from medmost.config.system_files import systems_of
from medmost.domain.record import Observation, Side
from medmost.features.runs.slices.store import Slice
from medmost.systems.adapter.definition.language import SystemFile
from medmost.systems.contract import Cursor, Page, System

ROUNDING_MS: Final = 1000
"""The margin at both ends of a range, because some responses omit fractions of a second."""
SortedLists = Mapping[Side, float]
"""The systems whose lists are sorted by modification time, each with its polling overlap in seconds."""


def sorted_lists(app: App) -> SortedLists:
    """Return the systems whose lists can be read in ranges.

    A custom class promises no order, and a FHIR record is assembled from resources with different times.
    """
    return {
        side: getattr(app.config.systems, side.value).overlap
        for side, system in systems_of(app.config).items()
        if all(_is_sorted(system.for_kind(kind)) for kind in app.context.mappings)
        and not (system.python or system.fhir or system.system == "fhir-r4")
    }


def _is_sorted(system: SystemFile) -> bool:
    return system.lists_changes and system.list.order == "changed" and system.list.pages.by != "whole"


def start_of(part: Slice, system: System, overlap_seconds: float) -> Cursor | None:
    """Return the cursor from which a list starts just before the range. The list subtracts the overlap."""
    if not part.since_ms:
        return None
    at = (part.since_ms - ROUNDING_MS) / 1000 + overlap_seconds
    return system.position_at(datetime.fromtimestamp(at, UTC))


def contains(part: Slice, observation: Observation) -> bool:
    """Return whether a record is in the range. A record without a modification time is in every range."""
    time = observation.modified_ms
    return time is None or (part.since_ms <= time and (part.until_ms is None or time < part.until_ms))


def latest_time(page: Page) -> int:
    """Return the latest modification time on a page in milliseconds, or 0 if it has none."""
    return max((observation.modified_ms or 0 for observation in page.observations), default=0)


def is_passed(part: Slice, page: Page) -> bool:
    """Return whether no later page can contain a record in the range."""
    return part.until_ms is not None and latest_time(page) >= part.until_ms + ROUNDING_MS
