"""Read a page of a search or a history that the server rejects because of a few of its entries.

The page is assembled from ever smaller ranges, by `_offset`. An entry is skipped if it fails on its own while
another resource of the type, the witness, can be listed. The next verification pass tries it again.
"""

from collections.abc import Awaitable, Callable
from datetime import datetime, timedelta

from medmost.domain.errors import MedmostError, Refused, Stale
from medmost.domain.record import Doc
from medmost.systems.error_mapping import RESPONSE_TOO_LARGE
from medmost.systems.fhir.bundles import BATCH_SIZE, UNUSED_ID, Bundle, Parameters, is_identified
from medmost.systems.isolation import ATTEMPTS, may_concern_one_record

OFFSET_LINK = "offset:"
"""The prefix of the `next` link of an assembled page."""
MAX_FAILURES = 200
"""The number of consecutive failed ranges at which the whole list counts as failed."""
_WITNESSES = [
    {"_sort": f"{order},_id", "_count": 1, "_offset": offset}
    for offset in (0, 1, BATCH_SIZE)
    for order in ("_lastUpdated", "-_lastUpdated")
]

Fetch = Callable[[str, Parameters], Awaitable[Bundle]]


def may_concern_one_entry(error: MedmostError) -> bool:
    return may_concern_one_record(error) and not isinstance(error, Stale) and error.code != RESPONSE_TOO_LARGE


class RejectedList:
    """One search or history. `now` is the server's time."""

    def __init__(self, fetch: Fetch, path: str, parameters: Parameters, now: datetime) -> None:
        self._fetch = fetch
        self._path = path
        self._type_path = path.removesuffix("/_history") or "/Patient"
        self._parameters = dict(parameters)
        self._witness: Parameters | None = None
        if path == self._type_path:
            self._no_match = {**parameters, "_id": UNUSED_ID}
            # Without `_id`, the order of resources with the same timestamp differs between requests.
            order = str(parameters.get("_sort") or "_lastUpdated").removesuffix(",_id")
            self._parameters["_sort"] = f"{order},_id"
        else:
            tomorrow = now.replace(microsecond=0) + timedelta(days=1)
            self._no_match = {**parameters, "_since": tomorrow.isoformat()}

    async def can_be_split(self) -> bool:
        """Return whether the list works if it is empty, has a witness and supports `_offset`."""
        if isinstance(await self._attempt(self._path, self._no_match), MedmostError):
            return False
        witness = await self.witness()
        return (
            witness is not None
            and not await self._ignores_offset(self._type_path, witness)
            and not await self._ignores_offset(self._path, self._parameters | {"_count": 1, "_offset": 0})
        )

    async def witness(self) -> Parameters | None:
        """Return a search that has just listed a valid resource of the type."""
        for query in [self._witness] if self._witness else _WITNESSES:
            page = await self._range(self._type_path, query)
            if isinstance(page, Bundle) and any(map(is_identified, page.resources(self._type_path[1:]))):
                self._witness = query
                return query
        return None

    async def page(self, offset: int) -> Bundle:
        """Return a full page of the readable entries from `offset` on."""
        full_size = int(self._parameters.get("_count") or BATCH_SIZE)
        size = full_size
        entries: list[Doc] = []
        times: list[datetime] = []
        skipped = 0
        failures = 0
        attempts = 0
        follows_skip = False
        while True:
            part = await self._range(self._path, self._parameters | {"_count": size, "_offset": offset})
            if isinstance(part, MedmostError):
                failures += 1
                if failures == MAX_FAILURES or await self.witness() is None:
                    raise part
                attempts += size == 1
                size = max(size // 4, 1)
                if attempts >= (1 if isinstance(part, Refused) else ATTEMPTS):
                    offset += 1
                    skipped += 1
                    attempts = 0
                    follows_skip = True
                continue
            entries += part.matches
            times.append(part.time)
            offset += len(part.matches) or size  # a server may filter a range after it has selected it
            has_more = part.next is not None or (part.total or 0) > offset
            if not has_more or not part.matches or len(entries) >= full_size:
                link = f"{OFFSET_LINK}{offset}" if has_more else None
                return Bundle(entries, link, None, times[0], is_assembled=True, skipped=skipped)
            size = min(full_size if follows_skip else size, full_size - len(entries))
            failures = 0
            attempts = 0
            follows_skip = False

    async def _ignores_offset(self, path: str, query: Parameters) -> bool:
        first = await self._range(path, query)
        if isinstance(first, MedmostError) or not first.matches:
            return False
        second = await self._range(path, {**query, "_offset": query["_offset"] + 1})
        return isinstance(second, Bundle) and second.matches == first.matches

    async def _range(self, path: str, query: Parameters) -> Bundle | MedmostError:
        """Return a range or its error. Raise an error if the list also fails without any entry."""
        result = await self._attempt(path, query)
        if isinstance(result, MedmostError):
            await self._fetch(self._path, self._no_match)
        return result

    async def _attempt(self, path: str, query: Parameters) -> Bundle | MedmostError:
        try:
            return await self._fetch(path, query)
        except MedmostError as error:
            if not may_concern_one_entry(error):
                raise
            return error
