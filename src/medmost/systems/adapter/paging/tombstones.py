"""Reads the list of deletes of a system whose ordinary list leaves deleted records out."""

from __future__ import annotations

import re
from datetime import datetime
from typing import Any

from medmost.domain.record import Doc, Observation
from medmost.systems.adapter.calls import Requests
from medmost.systems.adapter.definition import language
from medmost.systems.adapter.paths import holds, place_reader
from medmost.systems.adapter.record import LAST_VERSION, RecordForm
from medmost.systems.adapter.templates import names_in_body
from medmost.systems.adapter.times import BEGINNING
from medmost.systems.error_mapping import page_error

_TAG = re.compile(r'(?:W/)?"(.*)"')


class Tombstones:
    """Reads the list to its end. The newest delete of each record counts."""

    def __init__(
        self, requests: Requests, words: language.Tombstones, form: RecordForm, size: int, first: int
    ) -> None:
        """`size` rows are asked for; `first` is the number of the first page."""
        self._requests = requests
        self._words = words
        self._form = form
        self._size = size
        self._first = first
        self._by_number = not {"page", "offset"}.isdisjoint(names_in_body(words.ask))

    async def since(self, kind: str, since: datetime | None, until: float) -> list[Observation]:
        """Returns the records deleted since then, None: ever.

        The list is always asked since a moment: without one, HAPI FHIR takes its length from a minute ago and
        names no next page where that has ended.
        """
        values = {"since": self._form.time.write(since or BEGINNING), "size": self._size}
        return await self._read(kind, self._words.at, values, until)

    async def of_record(self, kind: str, ref: str, until: float) -> Observation | None:
        """Returns the tombstone of one record, None where no delete of it is listed."""
        at = self._words.at
        if at.endswith("/_history"):  # FHIR keeps one for each record
            at = at.replace("{records}", "{records}/{id}")
        values = {"since": self._form.time.write(BEGINNING), "size": self._size}
        found = await self._read(kind, at, values, until, ref)
        return next((seen for seen in found if seen.ref == ref), None)

    async def _read(
        self, kind: str, at: str, values: dict[str, Any], until: float, ref: str | None = None
    ) -> list[Observation]:
        words, requests = self._words, self._requests
        newest: dict[str, Observation] = {}
        path: str | None = None
        paths: set[str] = set()
        page = read = 0
        former: list[Any] = []
        while True:
            values = {**values, "page": page + self._first, "offset": read + self._first}
            answer = await requests.search(
                kind, until, at=at, method=words.method, ask=words.ask, values=values, path=path, ref=ref
            )
            body = requests.page_of(answer)
            rows = requests.rows(kind, body, words.items, None)
            for row in rows:
                if holds(row, words.where):
                    seen = self._tombstone(kind, row)
                    if seen.ref not in newest or newest[seen.ref].version < seen.version:
                        newest[seen.ref] = seen
            if self._by_number:
                if not rows or rows == former:  # some systems show the last page again
                    return list(newest.values())
                page, read, former = page + 1, read + len(rows), rows
                continue
            path = self._next(body)
            if path is None:
                return list(newest.values())
            if path in paths:
                raise page_error(
                    requests.side, "the next page was read already", "следующая страница уже прочитана"
                )
            paths.add(path)

    def _next(self, body: Doc) -> str | None:
        link = place_reader(self._words.next)(body) if self._words.next is not None else None
        return None if link is None else self._requests.within(link)

    def _tombstone(self, kind: str, row: Any) -> Observation:
        ref = self._requests.ref_in(place_reader(self._words.id)(row))
        version: int | None = LAST_VERSION
        if self._words.version is not None:
            shown = place_reader(self._words.version)(row)
            tag = _TAG.fullmatch(shown) if isinstance(shown, str) else None
            version = self._form.version(tag[1] if tag is not None else shown)
        if version is None:
            raise page_error(self._requests.side, "a delete has no version", "у удаления нет версии")
        return Observation(side=self._requests.side, kind=kind, ref=ref, version=version, doc=None)
