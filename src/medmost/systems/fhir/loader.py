"""Load the resources that records refer to, so that one that fails affects only its own records.

A server may reject a whole search because of one match. The lookups are then repeated one by one.
"""

import math
from collections.abc import Collection, Mapping
from functools import partial

from medmost.domain.errors import MedmostError, Refused
from medmost.domain.record import Doc
from medmost.systems.error_mapping import invalid_response_error, may_be_rejection
from medmost.systems.fhir.bundles import BATCH_SIZE, UNUSED_ID
from medmost.systems.fhir.client import FORBIDDEN, GONE, UNSUPPORTED, FhirClient
from medmost.systems.fhir.graph import EPISODE_TYPES, RESTRICTING_TYPES, Graph, Lookup
from medmost.systems.fhir.normalize.owners import objects
from medmost.systems.fhir.read_log import ReadLog
from medmost.systems.fhir.versions import version_of
from medmost.systems.http.urls import segment
from medmost.systems.isolation import (
    MAX_WITNESSES,
    TOKEN_REJECTED,
    RecentReads,
    attempt,
    may_concern_one_record,
    read_each,
    reads_any,
)
from medmost.translation import gettext as _

REFUSAL_RETRY_SECONDS = 60.0
_NO_MATCH = {"_id": UNUSED_ID, "_count": "1"}
_BY_ID = ("id", "origin")
_NOT_DENIED = tuple(status for status in UNSUPPORTED if status != FORBIDDEN)
_ESSENTIAL_TYPES = ("Observation", "Patient")
"""The types without which a record is invalid, so that losing all of them would withdraw every copy."""


class GraphLoader:
    """The lookups on one server. `until` is a monotonic deadline."""

    def __init__(self, client: FhirClient) -> None:
        self.log = ReadLog()
        self._client = client
        self._recent = RecentReads()
        self._refused_until: dict[str, float] = {}  # by type, on the monotonic clock

    async def refuses(self, type_: str, until: float) -> bool:
        """Return whether the server has a restricting type, but rejects every search for it.

        Raise an error if that is not known now.
        """
        client = self._client
        if not await self._has_type(type_, until):
            return False
        if client.clock.monotonic() < self._refused_until.get(type_, -math.inf):
            return True
        for __ in range(2):  # the second request has a token that has just read patients
            try:
                if await client.accepts_search(type_, _NO_MATCH, until):
                    self._refused_until.pop(type_, None)
                    return False
            except MedmostError as error:
                if not _is_refusal(error):
                    raise
            # A rejection of every request says nothing about this type, so this one must succeed.
            await client.search("Patient", _NO_MATCH, until)
        self._refused_until[type_] = client.clock.monotonic() + REFUSAL_RETRY_SECONDS
        return True

    async def _has_type(self, type_: str, until: float) -> bool:
        if type_ in self._client.unavailable:
            return False
        return (await self._client.capabilities(until)).has_type(type_) or await self.log.has_type(type_)

    async def load(self, graph: Graph, until: float, *, has_coverage: bool) -> None:
        """Load the resources in `graph.wanted`, and record the lookups that fail.

        Encounters stay wanted while anything else is, because that can refer to more of them.
        """
        others = {lookup for lookup in graph.wanted if lookup.type not in EPISODE_TYPES}
        wanted = sorted(others or graph.wanted)
        graph.wanted = graph.wanted.difference(wanted)
        graph.loaded |= {lookup: [] for lookup in wanted}
        for by, type_ in dict.fromkeys((lookup.by, lookup.type) for lookup in wanted):
            group = [lookup for lookup in wanted if (lookup.by, lookup.type) == (by, type_)]
            if by == "flag":
                found = await self._client.find_optional(
                    type_, [lookup.value for lookup in group], until, self.log
                )
                graph.loaded |= {Lookup(by, type_, str(entry.get("id"))): [entry] for entry in found}
                continue
            if type_ in RESTRICTING_TYPES:
                await self._load_restricting(graph, group, until)
                continue
            if (type_ == "Coverage" and not has_coverage) or not await self._is_provided(group[0], until):
                continue
            try:
                await self.load_group(graph, group, until)
            except Refused:  # the server rejects the whole type
                if not _is_optional(group[0]):
                    raise
            if type_ == "Slot":  # only visits refer to Slots
                await self.log.add_used_slots(_schedules_of(group, graph))
            if type_ in _ESSENTIAL_TYPES and any(graph.loaded[lookup] for lookup in group):
                await self.log.add_type(type_)
            elif type_ in _ESSENTIAL_TYPES and by == "id" and graph.deleted.isdisjoint(group):
                await self._require_access(type_, group, until)

    async def _load_restricting(self, graph: Graph, group: list[Lookup], until: float) -> None:
        """Load a restricting type. If the server refuses all of it, only their own records wait."""
        type_ = group[0].type
        if not await self._has_type(type_, until):
            return
        is_refused = type_ in self._refused_until and await self.refuses(type_, until)
        if not is_refused:
            try:
                await self.load_group(graph, group, until)
            except MedmostError as error:
                if not (is_refused := may_concern_one_record(error) and await self.refuses(type_, until)):
                    raise
        if is_refused:
            graph.denied.update(group)
            graph.refused.update(group)
            graph.refused_types.add(type_)
        elif any(graph.loaded[lookup] for lookup in group):
            await self.log.add_type(type_)

    async def load_group(self, graph: Graph, group: list[Lookup], until: float) -> None:
        """Load lookups that differ only in their values."""
        graph.loaded |= {lookup: [] for lookup in group}
        # Nearly every result has its own Encounter, so one search loads those of a whole page.
        size = self._client.max_batch_size if group and group[0].type in EPISODE_TYPES else BATCH_SIZE
        load_batch = partial(self._load_batch, graph, until=until)
        async for __, pending in self._client.in_batches(group, load_batch, size):
            await self._load_each(graph, pending, until)

    async def _is_provided(self, lookup: Lookup, until: float) -> bool:
        client = self._client
        if lookup.type in client.unavailable:
            return False
        if lookup.by == "reference":
            return (await client.capabilities(until)).has_type(lookup.type)
        return lookup.by != "origin" or await client.provides(lookup.type, until)

    async def _load_batch(self, graph: Graph, batch: list[Lookup], until: float) -> list[Lookup]:
        """Load lookups with one search, and return those that need a request of their own."""
        first = batch[0]
        if (first.by, first.type) == ("deleted", "Slot"):  # clinics purge too many Slots to read each history
            lookups = {f"Slot/{lookup.value}": lookup for lookup in batch}
            for slot, schedule in await self.log.last_schedules(lookups):
                graph.loaded[lookups[slot]].append({"schedule": {"reference": schedule}})
            return []
        if first.by in ("identifier", "version", "deleted"):
            return batch
        error = await attempt(partial(self._search, graph, until=until), batch)
        if isinstance(error, MedmostError):  # it must work if it has no match
            prefix = first.value.rpartition("/")[0] + "/" if first.by == "reference" else ""
            is_logical = first.by == "identifiers"
            nothing = first._replace(by="id" if is_logical else first.by, value=prefix + UNUSED_ID)
            await self._search(Graph({}, graph.today), [nothing], until)
            if len(batch) <= BATCH_SIZE:
                return batch
            smaller = self._client.in_batches(batch, partial(self._load_batch, graph, until=until))
            return [lookup async for __, pending in smaller for lookup in pending]
        # A search index may lag behind, but a read does not.
        return [lookup for lookup in batch if first.by in _BY_ID and not graph.loaded[lookup]]

    async def _load_each(self, graph: Graph, pending: list[Lookup], until: float) -> None:
        __, errors = await read_each(
            pending, partial(self._load_one, graph, until=until), partial(self._is_available, until=until)
        )
        graph.denied.update(errors)
        for lookup, error in errors.items():
            is_missing = isinstance(error, Refused) and _is_optional(lookup)
            if lookup.type in RESTRICTING_TYPES and _is_refusal(error):
                graph.refused.add(lookup)
            elif not is_missing and lookup.type not in RESTRICTING_TYPES and lookup.by != "origin":
                graph.failed[lookup] = error

    async def _search(self, graph: Graph, batch: list[Lookup], until: float) -> bool:
        """Load resources by their IDs or by a reference in them. Return whether there was a match."""
        by, type_, __, name = batch[0]
        if by == "identifiers":
            matches = await self._client.find_each(batch, until)
            graph.loaded |= matches
            return any(matches.values())
        name = "_id" if by in _BY_ID else name or by
        prefix = "Patient/" if by == "beneficiary" else ""
        wanted = {prefix + lookup.value: lookup for lookup in batch}
        parameter = "has-member" if name == "hasMember" else name
        parameters = {parameter: ",".join(wanted), "_count": max(len(wanted), BATCH_SIZE)}
        found = await self._client.search(type_, parameters, until)
        for id_, resource in {str(resource.get("id")): resource for resource in found}.items():
            self._recent.add(type_, id_)
            references = ({"reference": str(entry.get("reference"))} for entry in objects(resource.get(name)))
            targets = [f"{target.type}/{target.id}" for target in map(graph.target, references) if target]
            for key in wanted.keys() & ([id_] if by in _BY_ID else targets):
                graph.loaded.setdefault(wanted[key], []).append(resource)
        return bool(found)

    async def _load_one(self, graph: Graph, lookup: Lookup, until: float) -> None:
        if lookup.by in _BY_ID:
            missing = (GONE, *_NOT_DENIED) if lookup.by == "origin" else (GONE, 404)
            resource, response = await self._client.read(lookup.type, lookup.value, until, missing=missing)
            if resource is not None and resource.get("id") == lookup.value:
                graph.loaded[lookup] = [resource]
                self._recent.add(lookup.type, lookup.value)
            elif response.status == GONE:
                graph.deleted.add(lookup)
            elif lookup.type in RESTRICTING_TYPES:  # a server may deny access with status 404
                graph.refused.add(lookup)
        elif lookup.by == "deleted":
            graph.loaded[lookup] = await self._last_schedule(lookup.value, until)
        elif lookup.by in ("identifier", "identifiers", "version"):
            graph.loaded[lookup] = await self._client.find(lookup, until, unsupported=_NOT_DENIED)
            for resource in graph.loaded[lookup]:
                self._recent.add(lookup.type, str(resource.get("id")))
        else:
            await self._search(graph, [lookup], until)

    async def _last_schedule(self, id_: str, until: float) -> list[Doc]:
        """Return the last version of a deleted Schedule, if the server provides its history."""
        page = await self._client.optional_page(f"/Schedule/{segment(id_)}/_history", {}, until)
        versions = page.resources("Schedule") if page else []
        complete = [version for version in versions if version.get("id") == id_ and "actor" in version]
        return sorted(complete, key=lambda version: version_of(version, by_time=True) or 0, reverse=True)[:1]

    async def _is_available(self, errors: Mapping[Lookup, MedmostError], until: float) -> bool:
        """Return whether a type can be read in general. A server's own denial needs only an empty search."""
        type_ = next(iter(errors)).type
        await self._client.search(type_, _NO_MATCH, until)
        is_denial = all(
            _is_refusal(error) if type_ in RESTRICTING_TYPES else isinstance(error, Refused)
            for error in errors.values()
        )
        return is_denial or not await self._is_lost(type_, errors, until)

    async def _require_access(self, type_: str, missing: list[Lookup], until: float) -> None:
        if await self.log.has_type(type_) and await self._is_lost(type_, missing, until):
            message = _(t"no record of {type_} can be read")
            raise invalid_response_error(self._client.side, message)

    async def _is_lost(self, type_: str, failed: Collection[Lookup], until: float) -> bool:
        """Return whether several resources of a type fail, and no other can be read."""

        async def read(id_: str) -> bool:
            resource, response = await self._client.read(type_, id_, until)
            return resource is not None or response.status == GONE

        ids = {lookup.value for lookup in failed}
        others = self._recent.other_than(type_, ids)
        if await reads_any(others, read):
            return False
        for order in ("_lastUpdated", "-_lastUpdated"):
            parameters = {"_count": MAX_WITNESSES, "_sort": order}
            page = await attempt(partial(self._client.page, f"/{type_}", until=until), parameters)
            listed = [] if isinstance(page, MedmostError) else page.resources(type_)
            candidates = sorted({str(resource.get("id")) for resource in listed} - ids)
            if await reads_any(candidates, read):
                return False
            others += candidates
        return len(ids.union(others)) > 1


def _is_refusal(error: MedmostError) -> bool:
    """Return whether an error can mean a missing permission. Some servers report that with status 401."""
    return may_be_rejection(error) or error.code == TOKEN_REJECTED


def _is_optional(lookup: Lookup) -> bool:
    """Return whether a denied resource counts as missing.

    The others could hide a restriction, a patient's policy or the report that a value belongs to.
    """
    if lookup.by == "reference":
        return lookup.type == "PractitionerRole"
    return lookup.by not in ("origin", "beneficiary") and lookup.type != "DiagnosticReport"


def _schedules_of(slots: list[Lookup], graph: Graph) -> set[tuple[str, str]]:
    """Return pairs of a Slot that was loaded by its ID, and its Schedule."""
    return {
        (f"Slot/{lookup.value}", f"Schedule/{target.id}")
        for lookup in slots
        if lookup.by in ("id", "deleted")
        for slot in graph.loaded[lookup]
        for reference in objects(slot.get("schedule"))
        if (target := graph.target({"reference": str(reference.get("reference"))}))
        and target.type == "Schedule"
    }
