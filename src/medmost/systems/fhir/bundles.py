"""The pages of FHIR searches and histories."""

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime
from typing import Any

from medmost.domain.record import Doc
from medmost.systems.fhir.datatypes import instant

BATCH_SIZE = 50
"""The number of values in one search. Some servers return no more than this on a page."""
UNUSED_ID = "00000000-0000-4000-8000-000000000000"
"""The ID in a search that must have no match. Some servers reject an ID that is not a UUID."""

Parameters = Mapping[str, Any]


@dataclass(frozen=True)
class Bundle:
    """One page of a search or of a history."""

    entries: list[Doc]
    next: str | None
    total: int | None
    time: datetime  # the server's clock
    is_assembled: bool = False  # from several responses, between which the list may have changed
    skipped: int = 0  # the number of entries that the server fails to return
    created_at: datetime | None = None  # the Bundle's own time, which no gateway replaces

    @property
    def matches(self) -> list[Doc]:
        """The entries that count toward an offset."""
        return [
            entry
            for entry in self.entries
            if member(entry, "resource", "resourceType") != "OperationOutcome"
            and member(entry, "search", "mode") not in ("include", "outcome")
        ]

    def resources(self, type_: str) -> list[Doc]:
        """Return the matches, without included resources and OperationOutcomes."""
        return [
            entry["resource"] for entry in self.matches if member(entry, "resource", "resourceType") == type_
        ]


def member(value: Any, *names: str) -> Any:
    """Return a nested member of a JSON value, or None."""
    for name in names:
        value = value.get(name) if isinstance(value, dict) else None
    return value


def is_identified(resource: Doc) -> bool:
    """Return whether a resource has the ID and the timestamp that a list needs."""
    return (
        isinstance(resource.get("id"), str) and instant(member(resource, "meta", "lastUpdated")) is not None
    )
