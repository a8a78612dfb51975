"""Reading of the deletion list, for systems whose record list omits deleted records."""

import re
from collections.abc import Callable
from contextlib import nullcontext
from datetime import datetime
from typing import Any

from medmost.domain.record import Doc, Observation
from medmost.systems.adapter.calls import RequestBuilder
from medmost.systems.adapter.definition import language
from medmost.systems.adapter.paging.guards import EmptyPages
from medmost.systems.adapter.paging.links import next_link
from medmost.systems.adapter.paths import holds, path_reader
from medmost.systems.adapter.record import LAST_VERSION, RecordForm
from medmost.systems.adapter.templates import names_in_body
from medmost.systems.adapter.times import BEGINNING
from medmost.systems.error_mapping import invalid_response_error
from medmost.translation import gettext as _

_TAG = re.compile(r'(?:W/)?"(.*)"')


class TombstoneReader:
    """A reader that scans the entire deletion list and returns the latest deletion of each record."""

    def __init__(
        self,
        requests: RequestBuilder,
        definition: language.Tombstones,
        form: RecordForm,
        size: int,
        first: int,
    ) -> None:
        """Initialize the reader. `size` is the page size, and `first` is the number of the first page."""
        self._requests = requests
        self._config = definition
        self._form = form
        self._size = size
        self._first = first
        self._by_number = not {"page", "offset"}.isdisjoint(names_in_body(definition.ask))

    async def since(
        self, kind: str, since: datetime | None, deadline: Callable[[], float]
    ) -> list[Observation]:
        """Return the records deleted since a time, or all deleted records if it is None.

        The request always has a lower bound. Without one, HAPI FHIR uses a total that is up to a minute old
        and omits the next page link when it reaches that total.
        """
        values = {"since": self._form.time.write(since or BEGINNING)}
        return await self._read(kind, self._config.at, values, deadline)

    async def of_record(self, kind: str, ref: str, until: float) -> Observation | None:
        """Return the tombstone of one record, or None if no deletion is listed for it."""
        at = self._config.at
        if at.endswith("/_history"):  # FHIR has a history for each record
            at = at.replace("{records}", "{records}/{id}")
        values = {"since": self._form.time.write(BEGINNING)}
        tombstones = await self._read(kind, at, values, lambda: until, ref)
        return next((tombstone for tombstone in tombstones if tombstone.ref == ref), None)

    async def _read(
        self,
        kind: str,
        at: str,
        values: dict[str, Any],
        deadline: Callable[[], float],
        ref: str | None = None,
    ) -> list[Observation]:
        config = self._config
        requests = self._requests
        name = f"{kind} tombstones"
        # Without pages, the size limits the entire result.
        is_resizable = "size" in names_in_body(config.ask) and (self._by_number or config.next is not None)
        values = {**values, "size": requests.page_sizes.limit(name, self._size)}
        newest: dict[str, Observation] = {}
        path: str | None = None
        paths: set[str] = set()
        page = read = 0
        previous_rows: list[Any] = []
        empty_pages = EmptyPages(requests.side)
        while True:
            values = {**values, "page": page + self._first, "offset": read + self._first}
            with requests.page_sizes.requesting(name, values["size"]) if is_resizable else nullcontext():
                response = await requests.search(
                    kind,
                    deadline(),
                    at=at,
                    defined_by="tombstones",
                    method=config.method,
                    parameters=config.ask,
                    values=values,
                    link=path,
                    ref=ref,
                )
            body = requests.page_of(response)
            rows = requests.rows(kind, body, config.items, None)
            for row in rows:
                if holds(row, config.where):
                    tombstone = self._tombstone(kind, row)
                    if tombstone.ref not in newest or newest[tombstone.ref].version < tombstone.version:
                        newest[tombstone.ref] = tombstone
            if self._by_number:
                if not rows or rows == previous_rows:  # some systems repeat the last page
                    return list(newest.values())
                page = page + 1
                read = read + len(rows)
                previous_rows = rows
                continue
            path = self._next(body)
            if path is None:
                return list(newest.values())
            if path in paths:
                raise invalid_response_error(
                    requests.side, _("the link to the next page points to a page that was already read")
                )
            paths.add(path)
            empty_pages.count(len(rows))

    def _next(self, body: Doc) -> str | None:
        link = path_reader(self._config.next)(body) if self._config.next is not None else None
        return next_link(str(link)) if link else None

    def _tombstone(self, kind: str, row: Any) -> Observation:
        ref = self._requests.ref_in(path_reader(self._config.id)(row))
        version: int | None = LAST_VERSION
        if self._config.version is not None:
            value = path_reader(self._config.version)(row)
            tag = _TAG.fullmatch(value) if isinstance(value, str) else None
            version = self._form.version(tag[1] if tag is not None else value)
        if version is None:
            raise invalid_response_error(self._requests.side, _("a deletion in the response has no version"))
        return Observation(side=self._requests.side, kind=kind, ref=ref, version=version, doc=None)
