"""Page through the resources of one type that changed since a point in time.

`next` links are the only paging that R4 defines, but many servers implement them with offsets, which skip a
resource if an earlier one changes during the scan. If the server sorts by `_lastUpdated`, each page therefore
starts a new search from the last timestamp, which is also a durable checkpoint. Links are followed if that
cannot make progress, and those pages are read again until they contain nothing new.
"""

from collections.abc import AsyncIterator, Callable
from dataclasses import dataclass
from datetime import datetime, timedelta

from medmost.domain.errors import MedmostError, Refused
from medmost.domain.record import Doc
from medmost.systems.adapter.paging.guards import EmptyPages, halved
from medmost.systems.error_mapping import invalid_response_error
from medmost.systems.fhir.bundles import BATCH_SIZE, Bundle, Parameters, is_identified, member
from medmost.systems.fhir.client import PER_REQUEST, FhirClient
from medmost.systems.fhir.datatypes import instant
from medmost.translation import gettext as _

MAX_TRAVERSALS = 4
SECOND = timedelta(seconds=1)

Query = Callable[[datetime | None], Parameters]
"""Returns the search parameters for the resources that changed at or after a time."""


@dataclass(frozen=True)
class ScanBatch:
    resources: list[Doc]
    checkpoint: datetime | None  # a scan that resumes from here misses nothing
    time: datetime  # the server's clock
    total: int | None
    skipped: int = 0  # the number of entries that cannot be read


class ListScanner:
    """Scans of one server."""

    def __init__(self, client: FhirClient) -> None:
        self._client = client
        self._sorted_types: set[str] = set()

    async def scan(
        self, type_: str, parameters: Query, since: datetime | None, *, to_the_end: bool
    ) -> AsyncIterator[ScanBatch]:
        """Yield at least one batch. Unless `to_the_end` is set, leave later changes to the next scan."""
        seen: dict[tuple[str, str], datetime] = {}
        started: datetime | None = None
        while True:
            border = None
            reported_skips = 0
            for traversal in range(MAX_TRAVERSALS):
                skipped_in_traversal = 0
                known = len(seen)
                pages = 0
                is_assembled = False
                first = None
                border = None
                async for bundle, has_more in self._pages(type_, parameters(since)):
                    resources = await self._identified(type_, bundle)
                    skipped_in_traversal += bundle.skipped + len(bundle.resources(type_)) - len(resources)
                    skipped = max(0, skipped_in_traversal - reported_skips)
                    reported_skips += skipped
                    is_assembled = is_assembled or bundle.is_assembled
                    stamps = self._stamps(resources, since)
                    started = started or bundle.time
                    pages = pages + 1
                    first = first or min(stamps, default=None)
                    fresh = [resource for resource in resources if version_key(resource) not in seen]
                    seen |= zip(map(version_key, resources), stamps, strict=True)
                    if fresh or skipped or pages + traversal == 1:
                        yield ScanBatch(fresh, since, bundle.time, None if since else bundle.total, skipped)
                    advances = bool(first and stamps and stamps[-1] > max(first, since or first))
                    if has_more and advances and await self._is_sorted(type_, parameters(since), stamps):
                        border = stamps[-1]
                        break
                if (pages == 1 and not is_assembled) or (traversal and len(seen) == known):
                    break
            if border is None or (not to_the_end and started and border > started + SECOND):
                return
            since = border
            seen = {key: stamp for key, stamp in seen.items() if stamp >= border - SECOND}

    async def _identified(self, type_: str, bundle: Bundle) -> list[Doc]:
        """Return the resources that have an ID and a timestamp. Raise an error if none of the type does."""
        client = self._client
        listed = bundle.resources(type_)
        resources = list(filter(is_identified, listed))
        if listed and not resources and not await client.lists_any(type_, PER_REQUEST):
            if instant(member(listed[0], "meta", "lastUpdated")) is None:
                raise invalid_response_error(client.side, _("a resource has no meta.lastUpdated"))
            raise invalid_response_error(client.side, _("a record in the response has no ID or version"))
        client.skips.add(type_, len(listed) - len(resources))
        return resources

    async def _pages(self, type_: str, parameters: Parameters) -> AsyncIterator[tuple[Bundle, bool]]:
        """Yield each page of a search, and whether another one follows.

        If a page is too large, the search starts again with smaller pages, because a link has a fixed size.
        """
        parameters = self._client.limited(f"/{type_}", parameters)
        empty_pages = EmptyPages(self._client.side)
        while True:
            try:
                async for bundle, has_more in self._follow(type_, parameters):
                    yield bundle, has_more
                    empty_pages.count(len(bundle.resources(type_)))
                return
            except MedmostError as error:
                if (smaller := halved(int(parameters.get("_count", BATCH_SIZE)), error)) is None:
                    raise
                parameters = {**parameters, "_count": smaller}

    async def _follow(self, type_: str, parameters: Parameters) -> AsyncIterator[tuple[Bundle, bool]]:
        client = self._client
        route = f"/{type_}"
        bundle = await client.list_page(route, parameters, PER_REQUEST)
        received: set[tuple[str, str]] = set()
        links: set[str] = set()
        offset = 0
        is_assembled = False
        while True:
            if bundle.is_assembled and not is_assembled:  # the search has started again
                is_assembled = True
                received.clear()
            keys = {version_key(resource) for resource in bundle.resources(type_)}
            if bundle.next in links or (keys and keys <= received):
                raise invalid_response_error(
                    client.side,
                    _("the link to the next page points to a page that was already read"),
                )
            received |= keys
            offset += len(keys)
            # A few servers report a total but provide no links. They accept the non-standard `_offset`.
            by_offset = not links and len(keys) == int(parameters.get("_count", 0))
            by_offset = by_offset and (bundle.total or 0) > offset
            yield bundle, bundle.next is not None or by_offset
            if bundle.next is not None:
                links.add(bundle.next)
                bundle = await client.list_page(route, parameters, PER_REQUEST, bundle.next)
            elif by_offset:
                bundle = await client.list_page(route, {**parameters, "_offset": offset}, PER_REQUEST)
            else:
                return

    async def _is_sorted(self, type_: str, parameters: Parameters, stamps: list[datetime]) -> bool:
        """Return whether the server honors `_sort`. One ascending page could be a coincidence."""
        if stamps != sorted(stamps) or not str(parameters.get("_sort")).startswith("_lastUpdated"):
            return False
        if type_ not in self._sorted_types:
            descending = {**parameters, "_sort": "-_lastUpdated", "_count": 1}
            try:
                newest = (await self._client.list_page(f"/{type_}", descending, PER_REQUEST)).resources(type_)
            except Refused:
                return False
            if any(stamp >= stamps[-1] for stamp in self._stamps(newest[:1], None)):
                self._sorted_types.add(type_)
        return type_ in self._sorted_types

    def _stamps(self, resources: list[Doc], since: datetime | None) -> list[datetime]:
        side = self._client.side
        stamps = [stamp for r in resources if (stamp := instant(member(r, "meta", "lastUpdated")))]
        if since is not None and any(stamp < since - SECOND for stamp in stamps):
            raise invalid_response_error(side, _("the server ignores _lastUpdated"))
        return stamps


def version_key(resource: Doc) -> tuple[str, str]:
    meta = resource["meta"] if isinstance(resource.get("meta"), dict) else {}
    return str(resource.get("id")), f"{meta.get('versionId')} {meta.get('lastUpdated')}"
