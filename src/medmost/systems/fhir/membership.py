"""A persistent index of the reports and panels that have included each Observation.

It also schedules rechecks: later reads of the Observations that are waiting for their report.
"""

from collections.abc import AsyncIterator, Collection, Iterable, Mapping
from datetime import datetime, timedelta
from functools import partial
from typing import Protocol

from medmost.domain.errors import MedmostError
from medmost.domain.record import Doc
from medmost.systems.adapter.times import BEGINNING
from medmost.systems.fhir.bundles import Parameters, member
from medmost.systems.fhir.client import PER_REQUEST, FhirClient
from medmost.systems.fhir.datatypes import instant
from medmost.systems.fhir.graph import Graph
from medmost.systems.fhir.listing import ListScanner
from medmost.systems.fhir.loader import GraphLoader
from medmost.systems.fhir.normalize.owners import (
    MAX_PANEL_DEPTH,
    REF_PREFIX,
    keys_of,
    logical_members,
    member_keys,
    ref_of,
)
from medmost.systems.fhir.read_log import RowStore
from medmost.systems.isolation import attempt

REPORT = "DiagnosticReport"
MAX_CATCH_UP_PAGES = 20
"""Pages of reports for each call of `catch_up`, so that a long history does not delay new results."""
PAGE_SIZE = 200
END = "end"
SKIPPED = "skipped"
"""The member of the position which records that a report could not be indexed."""
OVERLAP = timedelta(minutes=5)

Inclusion = tuple[str, str]
"""The key of an Observation and the record ID of a report or a panel that includes it."""


class MembershipStore(RowStore, Protocol):
    """The storage of the index. Times are in seconds since 1970, on the server's clock."""

    async def add(self, inclusions: Collection[Inclusion]) -> set[Inclusion]:
        """Store inclusions, and return the new ones."""

    async def position(self) -> dict[str, str]: ...

    async def save_position(self, position: Mapping[str, str]) -> None: ...

    async def schedule(self, due_times: Mapping[str, float]) -> None:
        """Schedule a recheck of each record, replacing any earlier one."""

    async def claim(self, due_by: float, token: str) -> list[str]:
        """Mark the next due rechecks that do not have `token` yet, and return their record IDs."""

    async def finish(self, due_by: float, token: str) -> None:
        """Delete the due rechecks that are still marked with `token`."""


class MembershipIndex:
    """The index of one server."""

    def __init__(self, client: FhirClient, loader: GraphLoader, store: MembershipStore) -> None:
        self.store = store
        self._client = client
        self._loader = loader
        self._scanner = ListScanner(client)

    async def add(self, resources: Iterable[Doc], graph: Graph, until: float) -> set[Inclusion]:
        """Index the members of these reports and panels, and return the new inclusions."""
        owners = [resource for resource in resources if member_keys(resource)]
        inclusions = _inclusions(owners)
        for owner in owners:
            logical_members(owner, graph)
        requested = graph.wanted
        graph.wanted = {query for query in graph.wanted if query.by == "identifier"}
        await self._loader.load(graph, until, has_coverage=False)
        graph.wanted = requested - graph.loaded.keys()
        for owner in owners:
            inclusions |= {(ref_of(member), ref_of(owner)) for member in logical_members(owner, graph)}
        return await self.store.add(inclusions)

    async def fill(self, graph: Graph, until: float) -> bool:
        """Index the graph's new resources, and set the owners of its Observations.

        Return whether an Observation that was loaded earlier has gained an owner.
        """
        loaded = {
            ref_of(resource): resource
            for query, resources in graph.loaded.items()
            if query.type in (REPORT, "Observation") and query.by != "version"
            for resource in resources
        }
        fresh = {ref: resource for ref, resource in loaded.items() if ref not in graph.owners}
        gained = [
            (key, owner) for key, owner in await self.add(fresh.values(), graph, until) if key in graph.owners
        ]
        for key, owner in gained:
            graph.owners[key].add(owner)
        keys = {ref: keys_of(resource) for ref, resource in fresh.items() if ref.startswith(REF_PREFIX)}
        owners: dict[str, set[str]] = {}
        for key, owner in await self.store.by_members(set().union(*keys.values())):
            owners.setdefault(key, set()).add(owner)
        for ref in fresh:
            graph.owners[ref] = {owner for key in keys.get(ref, ()) for owner in owners.get(key, ())}
        return bool(gained)

    async def related(self, refs: Collection[str]) -> set[str]:
        """Return these records, their members at any depth, and the owners of all of them."""
        found = set(refs)
        level = set(refs)
        while level:
            level = {key for key, _ in await self.store.by_owners(level)} - found
            found |= level
        level = set(found)
        while level:
            level = {owner for _, owner in await self.store.by_members(level)} - found
            found |= level
        return {ref for ref in found if ref.startswith(REF_PREFIX) or ":" not in ref}

    async def in_reports(self, refs: Collection[str]) -> set[str]:
        """Return those of the Observations that a report has included, directly or in a panel."""
        found: set[str] = set()
        below = {ref: {ref} for ref in refs}
        for __ in range(MAX_PANEL_DEPTH):
            panels: dict[str, set[str]] = {}
            for key, owner in await self.store.by_members(below):
                if owner.startswith(REF_PREFIX):
                    panels.setdefault(owner, set()).update(below[key])
                else:
                    found |= below[key]
            below = panels
        return found

    async def covers(self, moment: datetime) -> bool:
        """Return whether every report that the server stored until `moment` has been indexed."""
        indexed_until = instant((await self.store.position()).get("until"))
        return indexed_until is not None and indexed_until >= moment

    async def add_skipped(self, observations: list[Doc], graph: Graph, until: float) -> tuple[set[str], bool]:
        """Index the reports of these Observations' patients, if a list has ever skipped a report.

        Return the record IDs of those whose patient has an unreadable report, and whether the index changed.
        """
        if not observations or SKIPPED not in await self.store.position():
            return set(), False
        by_patient: dict[str, set[str]] = {}
        for observation in observations:
            if target := graph.target({"reference": str(member(observation, "subject", "reference"))}):
                by_patient.setdefault(f"{target.type}/{target.id}", set()).add(ref_of(observation))
        doubtful: set[str] = set()
        added: set[Inclusion] = set()
        for patient, refs in by_patient.items():
            reports = await attempt(partial(self._client.search, REPORT, until=until), {"subject": patient})
            if isinstance(reports, MedmostError):
                doubtful |= refs
            else:
                added |= await self.add(reports, graph, until)
        return doubtful, bool(added)

    async def is_catching_up(self) -> bool:
        return "started" in await self.store.position()

    async def catch_up(self, history_path: str | None) -> AsyncIterator[set[Inclusion]]:
        """Index all reports that have changed since the last time, including deleted and earlier versions.

        Polling does not see the reports outside its filter, or those from before the first cycle or release.
        Yield the new inclusions of each page. If there are too many pages, the next call continues.
        """
        position = await self.store.position()
        resumable_pages = 0
        previous = dict(position)
        async for reports in self._reports(position, history_path):
            yield await self.store.add(_inclusions(reports))
            # A scan of an unsorted list has no checkpoints, so stopping it would lose its progress.
            resumable_pages += position != previous
            previous = dict(position)
            if resumable_pages == MAX_CATCH_UP_PAGES:
                await self.store.save_position(position)
                return
        skipped = {SKIPPED: "yes"} if SKIPPED in position else {}
        await self.store.save_position({"until": position["started"]} | skipped)

    async def _reports(self, position: dict[str, str], history_path: str | None) -> AsyncIterator[list[Doc]]:
        """Yield the pages of current reports and then those of the history, updating `position`."""
        indexed_until = instant(position.get("until"))
        since = indexed_until and indexed_until - OVERLAP
        if "link" not in position:
            start = instant(position.get("from")) or since
            async for batch in self._scanner.scan(REPORT, _changed_since, start, to_the_end=False):
                position.setdefault("started", batch.time.isoformat())
                position["from"] = batch.checkpoint.isoformat() if batch.checkpoint else ""
                if batch.skipped:
                    position[SKIPPED] = "yes"
                yield batch.resources
            position["link"] = ""
        if history_path is not None and position["link"] != END:
            parameters = {"_since": (since or BEGINNING).isoformat(), "_count": str(PAGE_SIZE)}
            link = position["link"] or None
            async for page in self._client.history(history_path, parameters, PER_REQUEST, link):
                position["link"] = page.next or END
                yield page.resources(REPORT)


def _changed_since(since: datetime | None) -> Parameters:
    return {"_lastUpdated": since and f"ge{since.isoformat()}", "_sort": "_lastUpdated", "_count": PAGE_SIZE}


def _inclusions(owners: Iterable[Doc]) -> set[Inclusion]:
    return {(key, ref_of(owner)) for owner in owners for key in member_keys(owner)}
