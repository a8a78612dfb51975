"""Translation between a system's record IDs and the numbers that the mappings use.

For example, an appointment has `patient_id: 82`, but the mapping needs a policy number. On a read, the
referenced record's number is added under `medmost`. On a write, the number is replaced with the ID.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Mapping
from typing import Any

from medmost.domain.record import Doc, Observation
from medmost.domain.values import path_writer
from medmost.systems.adapter.calls import RequestBuilder
from medmost.systems.adapter.composite_fields import CompositeFields
from medmost.systems.adapter.definition.language import NamedRecord
from medmost.systems.adapter.paths import keys_at, path_reader
from medmost.systems.adapter.record import ADDED
from medmost.systems.contract import Page
from medmost.systems.error_mapping import RemoteError, rejection_error
from medmost.translation import gettext as _

CACHE_SECONDS = 3600.0
"""The cache lifetime of a number, in seconds. A write always verifies the number."""
BETWEEN_LISTS = 60.0
"""The minimum interval, in seconds, between full scans of a collection for an unknown number."""

ListAll = Callable[[str], AsyncIterator[Page]]
"""A function that lists every record in a collection."""
ReadRecord = Callable[[str, str, float], Awaitable[Doc | None]]
"""A function that reads a record by collection and ID before a deadline. It returns None if there is none."""


class _NumberCache:
    """The cache for one reference definition."""

    def __init__(self) -> None:
        self.numbers: dict[str, tuple[str | None, float]] = {}  # ID -> number and time cached
        self.listed: float | None = None  # the time of the last full scan
        self.listing = asyncio.Lock()


class NamedRecords:
    """A resolver for references by ID. `definition` maps each name under `medmost` to its definition."""

    def __init__(
        self,
        requests: RequestBuilder,
        definition: Mapping[str, NamedRecord],
        id_value: Callable[[str, str], str | int | None],
        *,
        list_all: ListAll,
        read: ReadRecord,
        now: Callable[[], float],
        composites: CompositeFields,
    ) -> None:
        """Initialize the resolver. `now` is monotonic. `composites` provides the composite fields."""
        self.enabled = bool(definition or composites.names)
        self._composites = composites
        self._requests, self._configs, self._id_value = requests, definition, id_value
        self._list_all, self._read, self._now = list_all, read, now
        self._known = {name: _NumberCache() for name in definition}

    async def expand(self, docs: list[Any], until: float) -> list[Any]:
        """Add the numbers of the referenced records to the documents, and return the documents."""
        for name, config in self._configs.items():
            reader = path_reader(config.id)
            refs = [self._ref(reader(doc)) if isinstance(doc, dict) else None for doc in docs]
            unique_refs = sorted({ref for ref in refs if ref is not None})
            resolved = await asyncio.gather(*(self._number(name, ref, until) for ref in unique_refs))
            numbers = dict(zip(unique_refs, resolved, strict=True))
            for doc, ref in zip(docs, refs, strict=True):
                if ref is not None and numbers[ref] is not None:
                    doc[ADDED] = {**doc.get(ADDED, {}), name: numbers[ref]}
        for doc in docs if self._composites.names else ():
            if isinstance(doc, dict) and (members := dict(self._composites.values_in(doc))):
                doc[ADDED] = {**doc.get(ADDED, {}), **members}
        return docs

    async def written(self, doc: Doc, base: Doc | None, until: float) -> Doc:
        """Return a copy of the document with each number replaced by the record's ID.

        A reference that is the same in `base`, the document that `doc` was derived from, is left unchanged.
        Raises Refused `unknown_parent` if the system has no record with that number.
        """
        added, previous = doc.get(ADDED) or {}, (base or {}).get(ADDED) or {}
        copy = {name: value for name, value in doc.items() if name != ADDED}
        for name, config in self._configs.items():
            number = added.get(name)
            if number == previous.get(name):
                continue
            keys = keys_at(config.writes or config.id)
            if number is None:
                path_writer.drop(copy, keys)
                continue
            ref = await self._find(name, str(number), until)
            if ref is None:
                reason = _("{kind}: there is no record with this number").format(kind=config.of).ru
                raise rejection_error(
                    self._requests.side, RemoteError("unknown_record", reason, name, "unknown_parent")
                )
            path_writer.put(copy, keys, self._id_value(config.of, ref))
        for name in self._composites.names:
            if added.get(name) != previous.get(name):
                self._composites.put(copy, name, added.get(name))
        return copy

    def _ref(self, value: Any) -> str | None:
        """Return the ID from a value that is either an ID or a URL that ends with one."""
        return self._requests.ref_in(value) if isinstance(value, str | int) and value != "" else None

    async def _number(self, name: str, ref: str, until: float) -> str | None:
        number, cached_at = self._known[name].numbers.get(ref, (None, None))
        if cached_at is not None and self._now() - cached_at < CACHE_SECONDS:
            return number
        return await self._fetch_number(name, ref, until)

    async def _fetch_number(self, name: str, ref: str, until: float) -> str | None:
        """Fetch a record and return its current number."""
        return self._cache_number(name, ref, await self._read(self._configs[name].of, ref, until))

    async def _find(self, name: str, number: str, until: float) -> str | None:
        """Return the ID of the record that currently has this number.

        Not every system can search by number, so a cache miss triggers a rate-limited full scan.
        """
        known = self._known[name]
        if (ref := await self._find_known(name, number, until)) is not None:
            return ref
        async with known.listing:  # concurrent callers share one scan
            if known.listed is None or self._now() - known.listed >= BETWEEN_LISTS:
                async for page in self._list_all(self._configs[name].of):
                    self.cache_numbers(self._configs[name].of, page.observations)
                known.listed = self._now()
        return await self._find_known(name, number, until)

    async def _find_known(self, name: str, number: str, until: float) -> str | None:
        """Search the cache for a number. Each match is fetched again because its number may have changed."""
        for ref in [ref for ref, (cached, __) in self._known[name].numbers.items() if cached == number]:
            if await self._fetch_number(name, ref, until) == number:
                return ref
        return None

    def cache_numbers(self, collection: str, observations: Iterable[Observation]) -> None:
        """Cache the numbers of the records that a list returned in full."""
        for name, config in self._configs.items():
            if config.of == collection:
                for observation in observations:
                    if not observation.known:
                        self._cache_number(name, observation.ref, observation.doc)

    def _cache_number(self, name: str, ref: str, doc: Doc | None) -> str | None:
        value = path_reader(self._configs[name].shows)(doc)
        number = str(value) if isinstance(value, str | int) and value != "" else None
        self._known[name].numbers[ref] = number, self._now()
        return number
