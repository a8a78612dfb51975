"""Prevent updates that are based on a document with an outdated schema.

An update replaces the entire record and is based on the last document that was read. That document may
predate a release of the remote system that renamed a field. The system then accepts only the new name, so
sending the old name would clear the field. The record version does not reflect such a change. For this
reason, the record is read before the update unless the system has recently returned all of the document's
paths.
"""

import asyncio
from collections import defaultdict
from collections.abc import Callable, Hashable
from typing import Any

from medmost.domain.errors import Transient
from medmost.domain.record import Doc, Observation
from medmost.mapping.drift.profile import NULL, typed_paths
from medmost.systems.adapter.record import ADDED
from medmost.systems.contract import System

SCHEMA_TTL_SECONDS = 5.0
"""How long a path is assumed to exist after the system returned it.

During heavy writing, about one record is read per interval.
"""

TypedPath = tuple[str, str]
"""The path of a value in a document and the name of its type."""


class SchemaCheck:
    """A cache of the paths that one system has returned, with their timestamps.

    `now` returns the current time in UTC seconds.
    """

    def __init__(self, system: System, now: Callable[[], float]) -> None:
        self._system = system
        self._now = now
        self._observed_at: dict[str, dict[TypedPath, float]] = defaultdict(dict)
        self._validity: dict[tuple[str, Hashable], tuple[float, float]] = {}
        """The time range in which all paths are assumed to exist, by kind and document structure."""
        self._pending_reads: dict[str, asyncio.Event] = {}

    async def read_if_unverified(self, kind: str, ref: str, base: Doc) -> Observation | None:
        """Read the record unless the system has recently returned all paths of `base`."""
        while not self.is_verified(kind, base):
            read_done = self._pending_reads.get(kind)
            if read_done is None:
                read_done = self._pending_reads[kind] = asyncio.Event()
                try:
                    return await self.read(kind, ref, base)
                finally:
                    del self._pending_reads[kind]
                    read_done.set()
            await read_done.wait()  # concurrent writes share one read and then continue together
        return None

    async def read(self, kind: str, ref: str, base: Doc) -> Observation | None:
        """Read the record and update the cache. Nothing has been written if this raises an error."""
        try:
            record = await self._system.read(kind, ref)
        except Transient as error:
            error.arrived = False
            raise
        if record is None or record.doc is None:
            return record
        present = _typed_paths(record.doc)
        now = self._now()
        for missing in _typed_paths(base) - present:
            self._observed_at[kind].pop(missing, None)
        self._observed_at[kind].update(dict.fromkeys(present, now))
        self._validity.clear()
        return record

    def is_verified(self, kind: str, base: Doc) -> bool:
        """Return whether the system has recently returned all paths of `base`."""
        cache_key = (kind, _structure(base))
        now = self._now()
        if cache_key not in self._validity:
            timestamps = [self._observed_at[kind].get(path, 0.0) for path in _typed_paths(base)] or [now]
            self._validity[cache_key] = max(timestamps), min(timestamps) + SCHEMA_TTL_SECONDS
        since, until = self._validity[cache_key]
        return since <= now < until


def is_outdated(base: Doc, current: Observation) -> bool:
    """Return whether the current record lacks a path of the document on which an update is based."""
    return current.doc is None or not _typed_paths(base) <= _typed_paths(current.doc)


def _structure(value: Any) -> Hashable:
    """Return the keys and types of a value. Documents with the same result have the same paths."""
    if isinstance(value, dict):
        return tuple(value), tuple(map(_structure, value.values()))
    if isinstance(value, list) and value:
        return list, _structure(value[0])
    return type(value).__name__


def _typed_paths(doc: Doc) -> frozenset[TypedPath]:
    """Return the paths of the system's own members. Those that medmost adds are never sent."""
    own = {name: value for name, value in doc.items() if name != ADDED}
    return frozenset((path, type_) for path, type_ in typed_paths(own).items() if type_ != NULL)
