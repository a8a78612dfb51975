"""Polling of the collections that a kind's records embed, such as the values of a result.

Saving such a row usually leaves the record's own modification time unchanged. Each cycle therefore lists the
changed rows first, and then reads the records that they affect, unless the kind's own list has returned them.
"""

from collections.abc import AsyncIterator, Iterable, Sequence
from dataclasses import dataclass, field
from datetime import timedelta
from functools import partial
from typing import Final, NamedTuple

import orjson
from msgspec.structs import replace

from medmost.domain.errors import MedmostError
from medmost.domain.placeholders import unreadable_record
from medmost.domain.record import Doc, Observation
from medmost.systems.adapter.definition.language import Dependency, SystemFile, Version
from medmost.systems.adapter.system import DeclarativeSystem
from medmost.systems.contract import Cursor, Page, StoredDocuments, read_options, reading
from medmost.systems.isolation import RecentReads

POSITIONS: Final = "depends"
"""The member of a cursor that has the position in each embedded collection."""
READS_PER_PAGE: Final = 16
MAX_REFERRERS: Final = 200
"""The number of records to read after a change to one shared row. Verification finds the older ones."""
INDEX_SECONDS: Final = 3600.0
"""The lifetime of the index of references, to which other processes do not add their records."""


def definition_of_rows(base: SystemFile, dependency: Dependency) -> SystemFile:
    """Return the definition for listing an embedded collection. A deleted row stays a row with a parent."""
    record = replace(base.record, deleted=None)
    if dependency.changed is not None:
        version = Version(at=dependency.changed, order="time")
        record = replace(record, version=version, changed=replace(record.changed, at=dependency.changed))
    listing = base.list if dependency.ask is None else replace(base.list, ask=dependency.ask)
    return replace(
        base,
        records=dependency.records or base.records,
        record=record,
        list=listing,
        tombstones=None,
        ids={},
        depends=(),
        kinds={},
    )


class Embedded(NamedTuple):
    """An embedded collection and the client that lists it."""

    config: Dependency
    collection: str
    client: DeclarativeSystem


@dataclass
class _Changes:
    """The changed rows of one cycle."""

    positions: dict[str, Cursor]
    refs: dict[str, None] = field(default_factory=dict)  # the affected records, in order
    rows: set[int] = field(default_factory=set)  # hashes of the rows' contents
    skipped: int = 0
    error: MedmostError | None = None


class EmbeddedChanges:
    """The list of changes of a kind that declares `depends`."""

    def __init__(self, client: DeclarativeSystem, embedded: Sequence[Embedded]) -> None:
        self._client = client
        self.embedded = embedded
        self._clock = client.remote_clock
        self._recent = RecentReads()
        self._handled = _Changes({})  # the previous cycle, whose rows the overlap repeats
        self._paths = {entry.config.at for entry in embedded if entry.config.at is not None}
        self._targets: dict[str, dict[str, str]] = {path: {} for path in self._paths}  # record -> row
        self._indexed_at: float | None = None

    async def changes(self, kind: str, cursor: Cursor | None) -> AsyncIterator[Page]:
        """Yield the kind's changed records, then those whose rows have changed.

        A failure to list the rows does not delay the kind's own changes. It is raised after the last page.
        """
        own = {name: value for name, value in (cursor or {}).items() if name != POSITIONS}
        if (stored := read_options().stored) is None:
            async for page in self._client.changes(kind, own or None):
                yield page
            return
        began = self._clock.clock.monotonic()
        positions: dict[str, Cursor] = dict((cursor or {}).get(POSITIONS) or {})
        with reading(known=None):
            changed = await self._changed_rows(kind, positions, stored)
            async for page in self._client.changes(kind, own or None):
                for entry in self.embedded:  # the first response has shown the system's time
                    started = self._clock.now() - timedelta(seconds=self._clock.clock.monotonic() - began)
                    positions.setdefault(entry.collection, entry.client.position_at(started))
                self.index((record.ref, record.doc) for record in page.observations)
                for record in page.observations:
                    changed.refs.pop(record.ref, None)
                    self._recent.add(kind, record.ref)
                own = page.cursor
                revised = _revised(page.observations)
                yield replace(page, observations=revised, cursor=own | {POSITIONS: dict(positions)})
        refs = list(changed.refs)
        for start in range(0, len(refs), READS_PER_PAGE):
            batch = refs[start : start + READS_PER_PAGE]
            read = await self._recent.read_each(kind, batch, partial(self._client.read, kind))
            # A deletion also needs the evidence of a list, which verification has.
            records = [record for ref, record in read.items() if _is_live(record, ref)]
            records += [unreadable_record(self._client.side, kind, ref) for ref in batch if ref not in read]
            yield Page(_revised(filter(None, records)), own | {POSITIONS: positions}, scanned=len(batch))
        changed.positions = positions | changed.positions
        if changed.positions != positions or changed.skipped:
            yield Page((), own | {POSITIONS: changed.positions}, skipped=changed.skipped)
        self._handled = changed
        if changed.error is not None:
            raise changed.error

    async def _changed_rows(
        self, kind: str, positions: dict[str, Cursor], stored: StoredDocuments
    ) -> _Changes:
        changed = _Changes({})
        handled = self._handled.rows if self._handled.positions == positions else set()
        if self._handled.positions != positions:  # another process may have polled in the meantime
            self._indexed_at = None
        for config, collection, client in self.embedded:
            if collection not in positions:  # the records that this cycle reads are current
                continue
            rows: list[Observation] = []
            try:
                async for page in client.raw_changes(collection, positions[collection]):
                    client.cache_references(collection, page.observations)
                    hashes = [
                        hash((collection, config.parent, config.at, orjson.dumps(row.doc)))
                        for row in page.observations
                    ]
                    rows += [
                        row for row, key in zip(page.observations, hashes, strict=True) if key not in handled
                    ]
                    changed.skipped += page.skipped
                    changed.rows.update(hashes)
                    changed.positions[collection] = page.cursor
            except MedmostError as error:
                changed.error = changed.error or error
            changed.refs |= dict.fromkeys(await self._affected(kind, config, rows, stored))
        return changed

    async def _affected(
        self, kind: str, config: Dependency, rows: list[Observation], stored: StoredDocuments
    ) -> list[str]:
        """Return the IDs of the records that contain these rows or refer to them."""
        if config.at is None or not rows:
            parents = (self._client.ref_at(config.parent or "", row.doc) for row in rows)
            return [ref for ref in parents if ref is not None]
        now = self._clock.clock.monotonic()
        if self._indexed_at is None or now - self._indexed_at > INDEX_SECONDS:
            self._targets = {path: {} for path in self._paths}
            async for batch in stored(kind):
                self.index(batch)
            self._indexed_at = now
        referrers: dict[str, list[str]] = {row.ref: [] for row in rows}
        for ref, target in self._targets[config.at].items():
            if target in referrers:
                referrers[target].append(ref)
        return [ref for refs in referrers.values() for ref in refs[-MAX_REFERRERS:]]

    def index(self, records: Iterable[tuple[str, Doc | None]]) -> None:
        """Record the rows to which these records refer."""
        for ref, doc in records if self._paths else ():
            for path, targets in self._targets.items():
                targets.pop(ref, None)
                if (target := self._client.ref_at(path, doc)) is not None:
                    targets[ref] = target


def _is_live(record: Observation | None, ref: str) -> bool:
    return record is not None and record.ref == ref and not record.gone


def _revised(records: Iterable[Observation]) -> tuple[Observation, ...]:
    return tuple(replace(record, may_be_revised=True) for record in records)
