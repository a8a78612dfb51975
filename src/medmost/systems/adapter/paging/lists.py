"""Pages of a system's lists, as its file describes them."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Mapping, Sequence
from datetime import datetime, timedelta
from email.utils import parsedate_to_datetime
from typing import Any

import msgspec

from medmost.domain.record import Doc, ListedVersions, Observation, epoch_ms
from medmost.systems.adapter.calls import Requests
from medmost.systems.adapter.definition.language import WHOLE, Body, SystemFile
from medmost.systems.adapter.id_lookups import NamedRecords
from medmost.systems.adapter.paging.tombstones import Tombstones
from medmost.systems.adapter.paths import place_reader, sign_reader
from medmost.systems.adapter.record import RecordForm, Row
from medmost.systems.adapter.record_headers import KNOWN, HeadReader, decoded
from medmost.systems.adapter.references import References
from medmost.systems.adapter.times import BEGINNING
from medmost.systems.clock import Clock
from medmost.systems.clock_skew import Timekeeper
from medmost.systems.contract import Cursor, KnownRecords, Page
from medmost.systems.error_mapping import page_error
from medmost.systems.settings import SystemSettings

TimedRow = tuple[datetime, str, int, Observation | None]
"""A row that says when its record was changed."""
ReadRecord = Callable[[str, str, float], Awaitable[Observation | None]]
"""Reads a record by its kind and id until a moment."""


class ListPage(msgspec.Struct, frozen=True):
    rows: list[Row]
    body: Doc
    time: datetime  # the system's clock

    @property
    def records(self) -> list[Observation | None]:
        """The record of each row; None for one that the state holds in this version."""
        return [row[3] for row in self.rows]


class Lists:
    """Reads pages, and holds what both ways of going through them need."""

    def __init__(
        self,
        requests: Requests,
        system: SystemFile,
        form: RecordForm,
        references: References | NamedRecords,
        settings: SystemSettings,
        clock: Clock,
        read: ReadRecord,
    ) -> None:
        """`read`: for a list whose rows say no more than which record has changed."""
        self.side = requests.side
        self.words = system.list
        self.form = form.time
        self.clock = clock
        self.their_time = Timekeeper(clock)
        size = system.list.pages.size
        self.page_size = size if isinstance(size, int) else settings.page_size
        self.overlap = timedelta(seconds=settings.overlap)
        self.within = requests.within
        self.tombstones = (
            None
            if system.tombstones is None
            else Tombstones(requests, system.tombstones, form, self.page_size, system.list.pages.first)
        )
        self._requests = requests
        self._record = form
        self._references = references
        self._heads = HeadReader(system)
        self._head_form = RecordForm(self.side, system.record, self._heads.reader_at)
        self._seconds = settings.list_deadline
        self._read = read
        self._time = place_reader(system.list.clock) if system.list.clock is not None else None
        more = system.list.pages.more
        self.more = sign_reader(more) if more is not None else None

    def end(self) -> float:
        """Until when a page that is asked for now may take."""
        return self.clock.monotonic() + self._seconds

    async def page(
        self, kind: str, ask: Body, values: Mapping[str, Any], until: float, *, path: str | None = None
    ) -> ListPage:
        """Returns a page of what is asked; `path`: where the system itself says that the page is."""
        requests, words = self._requests, self.words
        if words.since is not None and values.get("since") is None:
            values = {**values, "since": self.form.write(BEGINNING)}
        answer = await requests.search(
            kind, until, at=words.at, method=words.method, ask=ask, values=values, path=path
        )
        known = KNOWN.get()
        page = None if known is None else self._heads.page(answer)
        if known is not None and page is not None:
            body, records, heads = page
            body = requests.with_headers(body, answer)
            listed = await self._read_new(kind, records, heads, known, until)
        else:
            body = requests.page_of(answer)
            rows = requests.rows(kind, body, words.items, words.record)
            if words.rows == "whole":
                listed = _rows_of(await self._whole(kind, rows, until))
            else:
                listed = _rows_of(await self._read_each(kind, rows, until))
        try:
            theirs = self._moment(body, answer.headers.get("Date"))
        except (TypeError, ValueError):
            raise self._without_time() from None
        self.their_time.heard(theirs)
        return ListPage(listed, body, theirs)

    async def _whole(self, kind: str, rows: list[Any], until: float) -> list[Observation]:
        if self._references.kept:
            rows = await self._references.shown(rows, until)
        return [self._record.observation(kind, row) for row in rows]

    async def _read_new(
        self, kind: str, records: list[msgspec.Raw], heads: list[Any], known: KnownRecords, until: float
    ) -> list[Row]:
        """Returns the rows of a page, of which only those are read whole that are not known."""
        form = self._head_form
        rows: list[Row] = [
            (form.moment(changed), ref, version, None) for changed, ref, version, _ in map(form.head, heads)
        ]
        versions = ListedVersions()
        for (stamp, ref, version, _), head in zip(rows, heads, strict=True):
            if not form.is_deleted(head):
                versions.add(ref, version, epoch_ms(stamp))
        held = await known(kind, versions)
        new = [
            place
            for place, (_, ref, version, _) in enumerate(rows)
            if ref not in held or version != versions[ref]
        ]
        whole = await self._whole(kind, [decoded(records[place]) for place in new], until)
        for place, row in zip(new, _rows_of(whole), strict=True):
            rows[place] = row
        return rows

    async def _read_each(self, kind: str, rows: list[Any], until: float) -> list[Observation]:
        """Returns the records that short rows name, with the time of change that the list shows.

        A record that was changed again meanwhile would else stand out of order.
        """

        async def read(row: Any) -> Observation:
            ref, form = self._record.ref_of(row), self._record
            if ref is not None and form.is_deleted(row):
                return form.gone(kind, ref, row)
            seen = None if ref is None else await self._read(kind, ref, until)
            if seen is None:
                raise page_error(self.side, "a listed record is not there", "записи из списка нет")
            return msgspec.structs.replace(seen, stamp=form.stamp(row) or seen.stamp)

        return list(await asyncio.gather(*map(read, rows)))

    async def deleted_since(self, kind: str, since: datetime | None) -> list[Observation]:
        """Returns what was deleted since then, None: ever, where deletes have a list of their own."""
        return [] if self.tombstones is None else await self.tombstones.since(kind, since, self.end())

    def goes_on(self, body: Doc, rows: int) -> bool:
        """Returns whether the system says that it has found more than it shows."""
        total = self.number(self.words.pages.total, body)
        return (total is not None and total > rows) or bool(self.more is not None and self.more(body))

    def number(self, place: str | int | None, body: Doc) -> int | None:
        """A number that a page says of itself."""
        if not isinstance(place, str):
            return place
        shown = place_reader(place)(body)
        return int(shown) if isinstance(shown, int) or (isinstance(shown, str) and shown.isdigit()) else None

    def timed(self, rows: Sequence[Row]) -> list[TimedRow]:
        """Returns the same rows. Raises Transient MM-SYS-PAGE where one does not say when it was changed."""
        moment = self._record.moment
        timed = [
            (at, ref, version, one)
            for changed, ref, version, one in rows
            if (at := moment(changed)) is not None
        ]
        if len(timed) < len(rows):
            raise self._without_time()
        return timed

    def _without_time(self) -> Exception:
        return page_error(self.side, "a page or an item has no time", "у страницы или записи нет времени")

    def _moment(self, body: Doc, date: str | None) -> datetime:
        """Returns the system's time. An answer that has found nothing may lack what others show."""
        if self._time is not None and (shown := self._time(body)) is not None:
            return self.form.read(shown)
        found_nothing = body.get(WHOLE) == []
        if self._time is not None and not found_nothing:
            raise ValueError("the page has no time")
        return self.their_time.now() if found_nothing and date is None else parsedate_to_datetime(date or "")


def page_of(records: Sequence[Observation | None], cursor: Cursor, total: int | None = None) -> Page:
    """Returns a page of those records that are there, and counts the others."""
    shown = tuple(one for one in records if one is not None)
    return Page(shown, cursor, total, len(records) - len(shown))


def _rows_of(records: list[Observation]) -> list[Row]:
    return [(one.stamp, one.ref, one.version, one) for one in records]
