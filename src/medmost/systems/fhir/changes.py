"""Polling cycles of a FHIR server: changed records, then changed and deleted parts, then deleted records.

Last come the Observations whose wait for a report has ended.

The cursor extends that of `TimestampPaginator` with a position in each of these lists, so an interrupted
cycle resumes all of them. The lower bound advances only after every list has been read to its end.
"""

import secrets
from collections.abc import AsyncGenerator, AsyncIterator, Collection, Hashable, Iterable, Mapping
from contextlib import aclosing
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from functools import partial
from typing import Any

from msgspec.structs import replace

from medmost.domain.errors import MedmostError
from medmost.domain.reads.rereads import MAX_WAIT_SECONDS
from medmost.domain.record import Doc, ListedVersions, Observation, epoch_ms
from medmost.systems.adapter.paging.lists import PageReader
from medmost.systems.adapter.templates import filled_all
from medmost.systems.contract import Cursor, Page, read_options
from medmost.systems.fhir.bundles import BATCH_SIZE, Parameters, member
from medmost.systems.fhir.client import PER_REQUEST, FhirClient
from medmost.systems.fhir.datatypes import instant
from medmost.systems.fhir.joined_pages import joined
from medmost.systems.fhir.listing import ListScanner, ScanBatch, version_key
from medmost.systems.fhir.membership import REPORT
from medmost.systems.fhir.normalize.owners import REF_PREFIX, keys_of, ref_of
from medmost.systems.fhir.normalize.standalone import is_laboratory
from medmost.systems.fhir.reader import PART_TYPES, FhirReader
from medmost.systems.fhir.versions import microseconds
from medmost.systems.http.limits import is_quick_read

BY_TIME = {"_lastUpdated": "ge{since}", "_sort": "_lastUpdated", "_count": "{size}"}
CLOCK_ROUNDING = timedelta(seconds=2)
MAX_CACHED_VERSIONS = 500_000
MAX_QUICK_VALUE_PAGES = 3
"""A quick read leaves further pages of Observations to the next cycle, so that new reports do not wait."""
_LOADED = "loaded"
"""Marks the version of a part whose indexed owners have been read with it."""


@dataclass
class _Cycle:
    """One cycle. `earlier` and `handled` contain hashes of the versions whose records have been yielded.

    The version of a record with parts is unknown until all of them are loaded, so the state database cannot
    identify the unchanged ones in the overlap. The previous cycle can.
    """

    kind: str
    type: str
    cursor: Cursor
    earlier: set[int]
    began: float = 0.0  # on the monotonic clock
    handled: set[int] = field(default_factory=set)
    history_has_versions: bool = False

    def is_handled(self, version: Hashable) -> bool:
        return hash(version) in self.earlier or hash(version) in self.handled

    def add(self, versions: Iterable[Hashable]) -> None:
        if len(self.handled) < MAX_CACHED_VERSIONS:
            self.handled.update(map(hash, versions))

    def advance(self, name: str, position: str) -> Cursor:
        self.cursor = self.cursor | {name: position}
        return self.cursor


def _version(resource: Doc) -> Hashable:
    return resource.get("resourceType"), version_key(resource)


def _is_empty(page: Page) -> bool:
    return not (page.observations or page.unchanged or page.scanned or page.skipped)


async def _first_pages(pages: AsyncIterator[Page]) -> AsyncIterator[Page]:
    for __ in range(MAX_QUICK_VALUE_PAGES):
        if (page := await anext(pages, None)) is not None:
            yield page


class ChangeFeed:
    """The lists of one server. `types` maps each kind to its resource type."""

    def __init__(
        self, client: FhirClient, reader: FhirReader, lists: PageReader, types: Mapping[str, str]
    ) -> None:
        self._client = client
        self._reader = reader
        self._lists = lists
        self._types = types
        self._scanner = ListScanner(client)
        self._last_cycles: dict[str, tuple[Cursor, set[int]]] = {}
        self._last_quick_reads: dict[str, tuple[Cursor, set[int]]] = {}

    def query(self, template: dict[str, Any], since: datetime | None) -> Parameters:
        values = {"since": since and self._lists.form.write(since), "size": self._lists.page_size}
        return filled_all(template, values)

    def scan(
        self, type_: str, template: dict[str, Any], since: datetime | None, *, to_the_end: bool = False
    ) -> AsyncIterator[ScanBatch]:
        return self._scanner.scan(type_, partial(self.query, template), since, to_the_end=to_the_end)

    async def everything(self, kind: str) -> AsyncIterator[Page]:
        type_ = self._types[kind]
        await self._reader.prepare(PER_REQUEST, force=type_ == "Patient")
        cycle = _Cycle(kind, type_, read_options().resume_at or {}, set())
        if "parts" not in cycle.cursor:
            since = instant(cycle.cursor.get("from"))
            async for batch in self.scan(type_, self._lists.definition.ask, since, to_the_end=True):
                cursor = {"from": self._text(batch.checkpoint)}
                yield await self._page(_Cycle(kind, type_, cursor, set()), batch)
        async for page in self._all_standalone(cycle, to_the_end=True):
            yield page

    async def changes(self, kind: str, cursor: Cursor | None) -> AsyncIterator[Page]:
        began = self._client.clock.monotonic()
        is_stored = read_options().known is not None
        # The cached versions are valid only for the reader that stored them, and not after a rewind.
        # Quick reads have their own, so that a cycle still reads every record that they have omitted.
        last_reads = self._last_quick_reads if is_quick_read() else self._last_cycles
        last_cursor, versions = last_reads.get(kind, (None, set()))
        continues = is_quick_read() or cursor == last_cursor
        earlier = versions if is_stored and continues else set()
        cycle = _Cycle(kind, self._types[kind], self._start(cursor or {}), earlier, began)
        await self._reader.prepare(PER_REQUEST, force=cycle.type == "Patient")
        await self._finish_rechecks(cursor or {})
        pending: Page | None = None  # held back, so that a short cycle needs only one commit
        try:
            async for page in self._pages(cycle):
                if pending is not None and _is_empty(page):
                    pending = replace(pending, cursor=page.cursor)
                    continue
                if pending is not None and not _is_empty(pending):
                    yield pending
                pending = page
                if read_options().is_verifying and not _is_empty(page):  # the next request may take long
                    yield page
                    pending = Page((), page.cursor)
        except MedmostError:
            if pending is not None:
                # Values that were read with their reports make empty pages, but passing them is progress.
                yield replace(pending, checkpoint=pending.cursor.get("parts", ""))
                if is_stored:
                    has_room = len(cycle.earlier) < MAX_CACHED_VERSIONS
                    last_reads[kind] = (
                        pending.cursor,
                        cycle.handled.union(cycle.earlier if has_room else ()),
                    )
            raise
        started = instant(cycle.cursor["started"])
        assert pending is not None
        assert started is not None
        self._lists.remote_clock.finished(kind, started, began)
        finished = {"after": cycle.cursor["started"], "number": cycle.cursor["number"]}
        finished |= {name: cycle.cursor[name] for name in ("rechecked",) if name in cycle.cursor}
        yield replace(pending, cursor=finished)
        if is_stored:
            last_reads[kind] = finished, cycle.handled

    def _start(self, cursor: Cursor) -> Cursor:
        """Return the position to read from. `deletes` is the cycle's lower bound, unless it reads all."""
        number = cursor.get("number")
        number = number if isinstance(number, int) else 0
        if (finished := instant(cursor.get("after") or cursor.get("since"))) is not None:
            since = self._text(finished - self._lists.overlap - self._client.lag)
            return {"from": since, "deletes": since, "number": number + 1}
        return cursor | {"number": number} if instant(cursor.get("started")) else {"number": 1}

    def _text(self, time: datetime | None) -> str:
        return self._lists.form.text(time) if time else ""

    async def _pages(self, cycle: _Cycle) -> AsyncIterator[Page]:
        is_verifying_reports = cycle.type == REPORT and read_options().is_verifying
        async for page in self._joined_reports(cycle) if is_verifying_reports else self._listed(cycle):
            yield page
        if cycle.type in (REPORT, "Slot") and read_options().is_verifying and "deletes" in cycle.cursor:
            return  # the caller reads the stored records that this list omits by their IDs
        since = instant(cycle.cursor.get("history") or cycle.cursor.get("deletes") or cycle.cursor["started"])
        assert since is not None
        has_parts = self._reader.has_parts(cycle.type)
        has_parts = has_parts and await self._client.provides(PART_TYPES[cycle.type], PER_REQUEST)
        if has_parts and "deletes" not in cycle.cursor:
            async for page in self._all_standalone(cycle):
                yield page
        elif has_parts:
            async for page in self._changed_and_deleted_parts(cycle, since):
                yield page
        async for page in self._deleted(cycle, cycle.type, since):
            yield page
        async for page in self._rechecked(cycle):
            yield page

    async def _changed_and_deleted_parts(self, cycle: _Cycle, since: datetime) -> AsyncIterator[Page]:
        """Yield the records whose parts have changed or were deleted.

        A quick read omits most Observations of a burst. One of them may be a panel that restricts a result,
        so it does that only if their history has listed versions, which are indexed too.
        """
        is_shortened = is_quick_read() and cycle.type == REPORT
        changed_since = instant(cycle.cursor.get("parts")) or since
        async with aclosing(self._with_changed_parts(cycle, changed_since)) as changed:
            async for page in _first_pages(changed) if is_shortened else changed:
                yield page
            async for page in self._deleted(cycle, PART_TYPES[cycle.type], since):
                yield page
            if not cycle.history_has_versions:
                async for page in changed:
                    yield page

    async def _listed(self, cycle: _Cycle) -> AsyncIterator[Page]:
        async for batch in self._changed(cycle):
            yield Page((), cycle.advance("from", self._text(batch.checkpoint)), batch.total)
            yield await self._page(cycle, batch)

    async def _joined_reports(self, cycle: _Cycle) -> AsyncIterator[Page]:
        async with aclosing(joined(self._changed(cycle), self._client.clock)) as groups:
            async for group in groups:
                batch = group.as_batch()
                yield Page((), cycle.advance("from", self._text(group.pages[0].checkpoint)), batch.total)
                page = await self._page(cycle, batch)
                page = await self._without_outdated(cycle, page, batch.resources, group.pages[0].time)
                cursor = cycle.advance("from", self._text(batch.checkpoint))
                yield replace(page, cursor=cursor, joined=len(group.pages), lead_seconds=group.lead_seconds)

    async def _without_outdated(
        self, cycle: _Cycle, page: Page, reports: list[Doc], listed_at: datetime
    ) -> Page:
        """Omit the reports that have changed together with a part since they were listed.

        The new part would give the old report a version that replaces the current one, even a retraction.
        """
        listed = {ref_of(report): _version(report) for report in reports}
        since = microseconds(listed_at - self._client.lag - CLOCK_ROUNDING)
        doubtful = {record.ref for record in page.observations if record.version >= since} & listed.keys()
        current = set(map(_version, await self._reader.find_all(cycle.kind, doubtful, failed=set())))
        outdated = {ref for ref in doubtful if listed[ref] not in current}
        records = tuple(record for record in page.observations if record.ref not in outdated)
        return replace(page, observations=records)

    async def _changed(self, cycle: _Cycle) -> AsyncIterator[ScanBatch]:
        """Yield the changed resources. The first response of a cycle determines its bounds."""
        since = instant(cycle.cursor.get("from"))
        template = self._lists.definition.ask
        batches = self.scan(cycle.type, template, since)
        first = await anext(batches)
        if "started" not in cycle.cursor:
            clock = self._lists.remote_clock
            if since and (lost := clock.backward_jump(cycle.kind, first.time, cycle.began)):
                since -= lost
                cycle.advance("deletes", self._text(since))
                cycle.earlier = set()
                batches = self.scan(cycle.type, template, since)
                first = await anext(batches)
            cycle.advance("started", self._text(first.time))
            if (seconds := read_options().known_for_seconds) is not None or since is None:
                known_since = first.time - timedelta(seconds=round(seconds or 0)) - self._lists.overlap
                cycle.advance("history", self._text(max(known_since, since or known_since)))
        yield first
        async for batch in batches:
            yield batch

    async def _page(self, cycle: _Cycle, batch: ScanBatch) -> Page:
        """Normalize the resources, except those whose version is already stored."""
        changed = resources = batch.resources
        known = read_options().known
        has_parts = self._reader.has_parts(cycle.type)
        if has_parts:
            changed = [resource for resource in resources if not cycle.is_handled(_version(resource))]
        elif known is not None:
            unchanged = await known(cycle.kind, self._listed_versions(resources))
            changed = [resource for resource in resources if resource.get("id") not in unchanged]
        parts: list[Doc] = []
        needed, headers = await self._split_unlinked(cycle, changed)
        records = await self._reader.records(cycle.kind, needed, PER_REQUEST, parts) + headers
        related = await self._related(cycle, {ref_of(report) for report in needed}, records)
        if has_parts:
            # A later version of a part can also change other records that share it. The first cannot,
            # except for records that are held because it was missing, and those are read again anyway.
            new_parts = [part for part in parts if member(part, "meta", "versionId") == "1"]
            cycle.add(map(_version, (*resources, *new_parts)))
        if cycle.type == REPORT and self._reader.index is not None and not related:
            cycle.add((_LOADED, version) for version in map(_version, parts) if not cycle.is_handled(version))
        unchanged_count = len(resources) - len(changed)
        return Page((*records, *related), cycle.cursor, batch.total, unchanged_count, skipped=batch.skipped)

    def _listed_versions(self, resources: list[Doc]) -> ListedVersions:
        versions = ListedVersions()
        for resource in resources:
            id_ = str(resource.get("id"))
            versions[id_] = self._reader.own_version(resource) or 0
            versions.modified_ms[id_] = epoch_ms(instant(member(resource, "meta", "lastUpdated")))
        return versions

    async def _split_unlinked(
        self, cycle: _Cycle, resources: list[Doc]
    ) -> tuple[list[Doc], list[Observation]]:
        """Return the resources whose parts are needed, and the headers of the others.

        Polling needs all parts, because a restriction outlives an order that is deleted before the link.
        """
        if not read_options().is_verifying:
            return resources, []
        headers = await self._reader.unlinked(cycle.kind, resources)
        await self._index(cycle, [resource for resource in resources if ref_of(resource) in headers])
        return [resource for resource in resources if ref_of(resource) not in headers], [*headers.values()]

    async def _without_loaded(self, cycle: _Cycle, parts: list[Doc]) -> list[Doc]:
        """Omit the parts that were loaded with their reports, unless the server knows another owner."""
        loaded = {part["id"]: part for part in parts if cycle.is_handled((_LOADED, _version(part)))}
        owners = await self._reader.owners(cycle.type, [*loaded.values()], PER_REQUEST)
        if all(cycle.is_handled(_version(owner)) for owner in owners):
            return [part for part in parts if part is not loaded.get(part["id"])]
        return parts

    async def _with_changed_parts(self, cycle: _Cycle, since: datetime) -> AsyncGenerator[Page]:
        async for batch in self.scan(PART_TYPES[cycle.type], BY_TIME, since):
            unseen = [part for part in batch.resources if not cycle.is_handled(_version(part))]
            changed = await self._without_loaded(cycle, unseen)
            await self._index(cycle, changed)
            failed: set[str] = set()
            owners = await self._reader.owners(cycle.type, changed, PER_REQUEST, failed)
            loaded: list[Doc] = []
            records = await self._records_within_filter(cycle, owners, loaded)
            records += await self._reader.placeholders(cycle.kind, failed)
            # A lagging replica may have returned an earlier version than the listed one.
            used = {part.get("id"): part for part in loaded}
            records += await self._standalone(cycle, [part for part in changed if part.get("id") not in used])
            records += await self._related(cycle, {key for part in changed for key in keys_of(part)}, records)
            cycle.add(
                _version(part)
                for part in batch.resources
                if _version(used.get(part.get("id"), part)) == _version(part)
            )
            cursor = cycle.advance("parts", self._text(batch.checkpoint))
            yield Page(tuple(records), cursor, scanned=len(unseen), skipped=batch.skipped)

    async def _all_standalone(self, cycle: _Cycle, *, to_the_end: bool = False) -> AsyncIterator[Page]:
        """Yield every laboratory Observation that belongs to no report."""
        is_enabled = cycle.type == "DiagnosticReport" and self._reader.reads_standalone
        if not is_enabled or not await self._client.provides("Observation", PER_REQUEST):
            return
        since = instant(cycle.cursor.get("parts"))
        async for batch in self.scan("Observation", BY_TIME, since, to_the_end=to_the_end):
            unused = [part for part in batch.resources if not cycle.is_handled(_version(part))]
            panels = await self._index(cycle, unused)
            records = await self._as_results(cycle, unused)
            records += await self._related(cycle, panels, records)
            cursor = cycle.advance("parts", self._text(batch.checkpoint))
            yield Page(tuple(records), cursor, scanned=len(unused), skipped=batch.skipped)

    async def _standalone(
        self, cycle: _Cycle, changed: list[Doc], deleted: Iterable[str] = ()
    ) -> list[Observation]:
        """Return the standalone results that changed and deleted Observations affect."""
        if cycle.type != "DiagnosticReport":
            return []
        panels = await self._reader.panels_above([*changed, *({"id": id_} for id_ in deleted)], PER_REQUEST)
        return await self._as_results(cycle, [*changed, *panels])

    async def _as_results(self, cycle: _Cycle, observations: list[Doc]) -> list[Observation]:
        """Return the records of the standalone Observations, and tombstones for those that no longer are."""
        reader = self._reader
        by_id = {str(entry.get("id")): entry for entry in observations}
        paired = await reader.standalone_ids(cycle.kind, by_id)
        candidates = [
            entry
            for id_, entry in by_id.items()
            if id_ in paired or (reader.reads_standalone and is_laboratory(entry))
        ]
        unpaired = [ref_of(entry) for entry in candidates if entry.get("id") not in paired]
        used = await reader.index.in_reports(unpaired) if reader.index else set()
        needed, headers = await self._split_unlinked(cycle, [e for e in candidates if ref_of(e) not in used])
        records = await self._records_within_filter(cycle, needed) + headers
        return [r for r in records if not r.gone or r.ref.removeprefix(REF_PREFIX) in paired]

    async def _index(self, cycle: _Cycle, resources: list[Doc]) -> set[str]:
        """Index the members of reports and panels, and return the record IDs of those with a new member."""
        index = self._reader.index
        if index is None or cycle.type != REPORT:
            return set()
        return {owner for __, owner in await index.add(resources, self._reader.graph(), PER_REQUEST)}

    async def _related(
        self, cycle: _Cycle, changed: Collection[str], read: list[Observation]
    ) -> list[Observation]:
        """Return the other results that share a value with the changed reports and Observations.

        They are yielded on the same page, so no value is sent after its restriction has been read. `read` are
        the records that are on the page already.
        """
        reader = self._reader
        if reader.index is None or cycle.type != REPORT:
            return []
        related = await reader.index.related(changed) - {record.ref for record in read}
        reports = {ref for ref in related if not ref.startswith(REF_PREFIX)}
        paired = await reader.standalone_ids(
            cycle.kind, [ref.removeprefix(REF_PREFIX) for ref in related - reports]
        )
        failed: set[str] = set()
        standalone = await reader.find_all(cycle.kind, [REF_PREFIX + id_ for id_ in paired], failed)
        records = await self._records_within_filter(cycle, await reader.find_all(cycle.kind, reports, failed))
        records += await reader.placeholders(cycle.kind, failed)
        return records + await reader.records(cycle.kind, standalone, PER_REQUEST)

    async def _rechecked(self, cycle: _Cycle) -> AsyncIterator[Page]:
        """Yield the Observations whose wait ended before the cycle. It has read all reports until then."""
        reader = self._reader
        index = self._reader.index
        if index is None or cycle.type != REPORT or is_quick_read():
            return
        if await index.is_catching_up():
            await reader.catch_up(cycle.kind)
        token = secrets.token_hex(8)
        started = instant(cycle.cursor["started"])
        assert started is not None
        seen: set[str] = set()
        while not await index.is_catching_up():
            if not (refs := await index.store.claim(started.timestamp(), token)):
                return
            failed: set[str] = set()
            records = await self._as_results(cycle, await reader.find_all(cycle.kind, refs, failed))
            await index.store.schedule(dict.fromkeys(failed, started.timestamp() + MAX_WAIT_SECONDS))
            yield Page(tuple(records), cycle.advance("rechecked", token), scanned=len(refs))
            if seen.issuperset(refs):  # they were scheduled again, for example after the clock was set back
                return
            seen.update(refs)

    async def _finish_rechecks(self, cursor: Cursor) -> None:
        """Delete the rechecks of the previous cycle. Its final cursor proves that its pages were stored."""
        finished = instant(cursor.get("after"))
        index = self._reader.index
        if index is not None and finished is not None and "rechecked" in cursor:
            await index.store.finish(finished.timestamp(), cursor["rechecked"])

    async def _deleted(self, cycle: _Cycle, type_: str, since: datetime) -> AsyncIterator[Page]:
        """Yield the records that were deleted or, if `type_` is the type of their parts, that lost one."""
        reader = self._reader
        position = f"{type_}/_history"
        path = await reader.history_path(type_, PER_REQUEST)
        link = cycle.cursor.get(position)
        if path is None or link == "":  # an empty link marks the end
            return
        async for page in reader.history(path, since, PER_REQUEST, link):
            deleted = reader.deletions(type_, page)
            if type_ == cycle.type:
                records = await reader.tombstones(cycle.kind, deleted, PER_REQUEST)
                changed = set(deleted)
            else:
                failed: set[str] = set()
                owners = await reader.owners_of_deleted(cycle.type, deleted, PER_REQUEST, failed)
                records = await self._records_within_filter(cycle, owners)
                records += await reader.placeholders(cycle.kind, failed)
                own = {
                    REF_PREFIX + id_: deleted[id_] for id_ in await reader.standalone_ids(cycle.kind, deleted)
                }
                records += await reader.tombstones(cycle.kind, own, PER_REQUEST)
                records += await self._standalone(cycle, [], deleted)
                changed = {REF_PREFIX + id_ for id_ in deleted}
            # A version that was replaced or deleted between two cycles appears only here.
            versions = page.resources(type_)
            cycle.history_has_versions |= bool(versions)
            unseen = [entry for entry in versions if not cycle.is_handled(_version(entry))]
            records += await self._related(cycle, changed | await self._index(cycle, unseen), records)
            cursor = cycle.advance(position, page.next or "")
            scanned = len(page.entries) if page.next else 0
            yield Page(tuple(records), cursor, scanned=scanned, skipped=page.skipped)

    async def _records_within_filter(
        self, cycle: _Cycle, owners: list[Doc], parts: list[Doc] | None = None
    ) -> list[Observation]:
        """Apply the file's own search filter, such as `_tag`, to resources that were found through a part."""
        filters = filled_all(self._lists.definition.ask, {})
        filters.pop("_sort", None)
        if filters and owners:
            type_ = owners[0]["resourceType"]
            ids = [str(owner["id"]) for owner in owners]
            owners = []
            for start in range(0, len(ids), BATCH_SIZE):
                selected = {"_id": ",".join(ids[start : start + BATCH_SIZE])}
                owners += await self._client.search(type_, filters | selected, PER_REQUEST)
        return await self._reader.records(cycle.kind, owners, PER_REQUEST, parts)
